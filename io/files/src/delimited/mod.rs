//! CSV and its relatives. How a file is written is found out from its beginning, as far as no option says it; then records become columns
//! in the types of the table, block by block. A bad row is an error that names file, line and column.

mod blocks;
mod detect;
mod dialect;
mod header;
mod marks;
mod padding;
mod ranges;
mod records;
mod resemblance;
mod rows;
mod scan;
mod separators;
mod types;
mod width;

use std::ops::Range;
use std::path::{Path, PathBuf};

use stoa_functions::internal::CastRules;
use stoa_plan::DataType;

pub use self::blocks::end_of_records;
pub use self::detect::Spacing;
pub use self::detect::tolerant::{Candidates, candidates, spacing};
pub use self::header::{TITLE_ROWS, is_title};
pub use self::marks::may_group_with_points;
pub use self::padding::{Unpadded, has_spreadsheet_start};
use self::records::MAX_FIELDS;
pub use self::records::{Field, Flaw, Kind, Records, Splitter, Syntax, is_blank, line_end};
pub use self::resemblance::{Resemblance, is_other_header, simplified};
pub use self::scan::control;
pub use self::separators::Separators;
pub use self::types::Note;
pub use self::width::{Fit, Trailing, Width};
use crate::input::Text;
use crate::many::Found;
use crate::names::unique;
use crate::table::Known;
use crate::values::without_currency;
use crate::{Error, Options, Sink, Table, evidence, pasted};

pub(crate) use self::blocks::{Cutter, read};
pub(crate) use self::dialect::{Dialect, extension};
pub(crate) use self::records::MAX_COLUMNS;
pub(crate) use self::rows::Layout;
pub(crate) use self::scan::line_breaks;
pub(crate) use self::types::{Sample, Types};

/// A file whose dialect is known.
pub(crate) struct File {
    path: PathBuf,
    text: Text,
    dialect: Dialect,
    /// What the dialect would be by the file's name and the options alone.
    usual: Dialect,
    names: Vec<String>,
    types: Types,
    /// Where each column of the table is in the file, if it was known.
    columns: Option<Known>,
    /// Where the first row begins, and its line.
    from: usize,
    line: u64,
    /// The header has no quotes.
    bare_header: bool,
    /// See [`Layout::typed_cells`].
    typed_cells: bool,
    /// Rows of bare delimiters at the end are dropped.
    skips_padding: bool,
    /// See [`File::restrict`].
    range: Option<Range<u64>>,
}

impl File {
    /// Finds out how a text is written. `table`: the one that its rows are for.
    pub fn open(path: &Path, mut text: Text, options: &Options, table: Option<&Table>) -> crate::Result<File> {
        let may_be_drawn = text.whole && options.delimiter.is_none_or(|delimiter| delimiter == b'|');
        let options = &match pasted::table(&text.head).filter(|_| may_be_drawn) {
            _ if text.sheet.is_some() => options.for_cells(),
            Some(rows) => {
                // MySQL draws so, and writes NULL as a word.
                let nulls = if text.head.starts_with(b"+") { &["NULL", ""][..] } else { &[] };
                text.head = rows;
                options.for_drawn(nulls)
            }
            None => options.clone(),
        };
        let usual = Dialect::usual(path, options)?;
        let dialect = detect::detect(&text.head, text.whole, &usual, options, table);
        let start = Start::find(&text, dialect, options, table).map_err(|what| Error::content(path, what))?;
        let names = unique(&start.names.iter().map(|name| name.trim()).collect::<Vec<_>>());
        let columns = match table {
            Some(table) if names.is_empty() => Some(table.known(&[])),
            Some(table) if start.dialect.header => Some(table.known(&table.positions(path, &names)?)),
            Some(table) => Some(table.known(&table.positions(path, &table.names())?)),
            None => None,
        };
        let Start { dialect, from, line, bare_header, .. } = start;
        // An explicit NULL marker or number format overrides the conventions of spreadsheets.
        let skips_padding = names.len() > 1
            && options.nulls.is_empty()
            && padding::is_from_spreadsheet(&text, &dialect, dialect.skip > 0 && options.skip.is_none());
        let is_padded = skips_padding && padding::remove(&mut text, from, dialect.syntax.delimiter);
        let is_inferred = table.is_none_or(|table| table.inferred) && options.decimal.is_none() && options.thousands.is_none();
        let (types, typed_cells) = (Types::default(), text.sheet.is_some() && is_inferred);
        let mut file = File {
            path: path.to_owned(),
            text,
            dialect,
            usual,
            names,
            types,
            columns,
            from,
            line,
            bare_header,
            typed_cells,
            skips_padding,
            range: None,
        };
        file.find_types(options, table)?;
        if is_padded {
            file.types.notes.push(Note::Skipped("empty rows at the end of the file are skipped: --null '' keeps them".into()));
        }
        Ok(file)
    }

    /// Names and types of the columns.
    pub fn columns(&self) -> crate::Result<Vec<(String, DataType)>> {
        if self.names.is_empty() {
            return Err(Error::content(&self.path, "cannot infer a schema: the file is empty"));
        }
        Ok(self.names.iter().cloned().zip(self.types.columns.iter().copied()).collect())
    }

    /// Names and types of the columns, no type where no row has a value.
    pub fn found(&self) -> Vec<Found> {
        let types = self.types.columns.iter().zip(&self.types.empty).map(|(ty, empty)| (!empty).then_some(*ty));
        self.names.iter().cloned().zip(types).collect()
    }

    /// The same with the types of `native_types`.
    pub fn found_native(&self) -> Vec<Found> {
        self.types.with_instants(self.found())
    }

    /// The options with the form of its numbers and dates.
    pub fn forms(&self, options: &Options) -> Options {
        let forms = self.dialect.forms;
        let has_forms = !forms.has_plain_numbers();
        Options {
            decimal: options.decimal.or(has_forms.then_some(forms.decimal)),
            thousands: options.thousands.or(has_forms.then_some(forms.thousands)),
            dates: options.dates.or(forms.dates),
            ..options.clone()
        }
    }

    /// What was understood, as options.
    pub fn options(&self) -> String {
        let encoding = self.text.encoding.map(|encoding| format!("--encoding {} ", encoding.name().to_ascii_lowercase()));
        let said = self.dialect.options(&self.usual);
        match &self.text.sheet {
            Some(sheet) => format!("--sheet {}{}", dialect::argument(sheet), said.trim_start_matches("--delimiter ,")),
            None => encoding.unwrap_or_default() + &said,
        }
    }

    /// Whether anything was understood that the file's name and the options do not say.
    pub fn is_guessed(&self) -> bool {
        self.dialect != self.usual
    }

    /// What people should know of it.
    pub fn notes(&self) -> &[Note] {
        &self.types.notes
    }

    /// Types of the columns, and the form of numbers and dates, by the first rows and others from all over the file.
    fn find_types(&mut self, options: &Options, table: Option<&Table>) -> crate::Result<()> {
        if self.names.is_empty() {
            return Ok(());
        }
        let layout = self.layout(Table::default(), true);
        let mut records = Records::default();
        layout.sample(&self.text.head[self.from..], self.text.whole, self.line, &mut records);
        for sample in &self.text.samples {
            let begin = memchr::memchr2(b'\n', b'\r', sample).map_or(sample.len(), |at| at + 1);
            layout.sample(&sample[begin..], false, 0, &mut records);
        }
        for text in &evidence::of(&self.path) {
            layout.sample(text, false, 0, &mut records);
        }
        let is_text = |at: usize| match table {
            None => false,
            Some(table) => !self.columns.iter().any(|known| known.is_for(at, table, |column| !column.is_text())),
        };
        let texts: Vec<bool> = (0..self.names.len()).map(is_text).collect();
        if table.is_some_and(|table| !table.inferred) {
            // The number format of amounts is detected without their currency symbols.
            for at in (0..records.fields()).filter(|at| !texts[at % texts.len()]) {
                if let Some(number) = without_currency(records.field(at).0) {
                    records.replace(at, &number);
                }
            }
        }
        let is_whole = |at: usize| match table {
            None => true,
            Some(table) => self.columns.iter().any(|known| known.is_for(at, table, |column| column.ty.is_integer())),
        };
        let wholes: Vec<bool> = (0..self.names.len()).map(is_whole).collect();
        let sample = Sample {
            records: &records,
            width: self.names.len(),
            names: &self.names,
            texts: &texts,
            typed: false,
            typed_cells: self.typed_cells,
            semicolons: self.dialect.syntax.delimiter == b';',
            wholes: &wholes,
        };
        self.types = sample.types(options).map_err(|what| Error::content(&self.path, what))?;
        if self.text.whole {
            self.types.notes.extend(sample.ending().map(Note::Ending));
        }
        self.dialect.forms = self.types.forms;
        self.dialect.syntax.nulls.extend(self.types.nulls.iter().map(|null| null.clone().into_bytes()));
        Ok(())
    }

    fn layout(&self, table: Table, tolerant: bool) -> Layout {
        // The columns of a table that was made for the file have its names.
        let by_name = || table.columns.iter().map(|column| self.names.iter().position(|name| *name == column.name)).collect();
        let (dialect, columns) =
            (self.dialect.clone(), self.columns.as_ref().map_or_else(by_name, |known| known.positions(&table)));
        let File { bare_header, typed_cells, .. } = *self;
        let header = dialect.header.then(|| self.names.clone());
        Layout { dialect, width: self.names.len(), header, table, columns, tolerant, bare_header, typed_cells, keys: None }
    }

    /// Hands all rows to the sink.
    pub fn read<S: Sink>(
        mut self,
        table: &Table,
        tolerant: bool,
        casts: CastRules,
        threads: usize,
        sink: &mut S,
    ) -> Result<(), S::Error> {
        if self.names.is_empty() {
            return Ok(());
        }
        self.dialect.forms.casts = casts;
        self.dialect.forms.raw_bytes =
            self.dialect.syntax.mysql_fields.then_some(self.text.encoding.unwrap_or(encoding_rs::UTF_8));
        let layout = self.layout(table.clone(), tolerant);
        if let (Some(range), Some(file)) = (&self.range, &self.text.seekable) {
            let cutter = self.range_cutter(file, range, &layout).map_err(Error::file(&self.path))?;
            return blocks::read(&self.path, cutter, layout, self.line, threads, sink);
        }
        let newline = if self.text.head.contains(&b'\n') { b'\n' } else { b'\r' };
        let begun = self.text.head.split_off(self.from);
        let cutter = Cutter { input: self.text.rest, begun, quote: self.dialect.syntax.quote, newline, continues: false };
        blocks::read(&self.path, cutter, layout, self.line, threads, sink)
    }
}

/// Where the rows of a text begin, and what is above them.
struct Start {
    dialect: Dialect,
    /// As many as there are columns, empty without a header. None: there is no row.
    names: Vec<String>,
    from: usize,
    line: u64,
    bare_header: bool,
}

impl Start {
    /// The error says why the very first record cannot be read.
    fn find(text: &Text, mut dialect: Dialect, options: &Options, table: Option<&Table>) -> Result<Start, String> {
        let mut first = First::read(text, &dialect)?;
        if dialect.wary && first.records.rows() > 0 && first.rows().texts(0).iter().all(|name| is_quoted(name)) {
            // Where quotes enclose fields the header has them.
            let syntax = Syntax { quote: Some(b'"'), escape: None, ..dialect.syntax.clone() };
            let quoted = Dialect { syntax: syntax.with_nulls(&options.nulls), wary: false, ..dialect.clone() };
            let other = First::read(text, &quoted)?;
            if options.header.unwrap_or_else(|| other.rows().start(table).header) {
                (dialect, first) = (quoted, other);
            }
        }
        if first.records.rows() == 0 {
            return Ok(Start { dialect, names: vec![], from: text.head.len(), line: 1, bare_header: true });
        }
        let start = match options.header {
            Some(header) => header::Start { row: 0, header },
            None if dialect.lines && first.width == 1 => header::Start { row: 0, header: false },
            None => first.rows().start(table),
        };
        let mut names = vec![String::new(); first.width];
        dialect.header = start.header;
        let row = start.row + usize::from(start.header);
        if start.row > 0 {
            dialect.skip = first.begins[start.row].1 - 1;
        }
        if start.header {
            names = first.rows().texts(start.row);
            // As behind each record, there may be one more delimiter.
            if names.len() > 1 && names.last().is_some_and(String::is_empty) && first.is_last_empty(row) {
                names.pop();
            }
        } else if let Some(table) = table {
            names = table.names();
        } else if dialect.trailing_delimiter && names.len() > 1 {
            names.pop();
        }
        let (mut from, mut line) = first.begins[row];
        if row == 0 && names.len() == 1 {
            // An empty line is a row here.
            (from, line) = (detect::skip_lines(&text.head, text.whole, dialect.skip), dialect.skip + 1);
        }
        Ok(Start { bare_header: start.header && !names.iter().any(|name| is_quoted(name)), dialect, names, from, line })
    }
}

fn is_quoted(name: &str) -> bool {
    name.len() > 1 && name.starts_with('"') && name.ends_with('"')
}

/// The first records of a text that have as many fields as the very first.
struct First {
    records: Records,
    width: usize,
    /// Where each begins, and its line; one more for what follows the last.
    begins: Vec<(usize, u64)>,
}

impl First {
    const ROWS: usize = 500;

    fn read(text: &Text, dialect: &Dialect) -> Result<First, String> {
        let begin = detect::skip_lines(&text.head, text.whole, dialect.skip);
        let mut splitter = Splitter::new(&text.head[begin..], text.whole, &dialect.syntax);
        let widest = if dialect.null_padding { First::widest(&text.head[begin..], text.whole, dialect) } else { 0 };
        let mut first = First { records: Records::default(), width: widest, begins: vec![] };
        while first.records.rows() < First::ROWS && first.records.fields() < MAX_FIELDS {
            let (fields, at) = (first.records.fields(), (begin + splitter.at(), dialect.skip + splitter.line()));
            match splitter.read(&mut first.records) {
                Ok(true) => {}
                Err(Flaw { line, what }) if first.width == 0 => return Err(format!("line {}: {what}", dialect.skip + line)),
                _ => break,
            }
            let mut width = first.records.fields() - fields;
            if first.width > 1 && width == first.width + 1 && first.records.field(fields + width - 1).0.is_empty() {
                first.records.drop_field();
                width -= 1;
            }
            if width == 1 && first.width != 1 && is_blank(first.records.field(fields).0) {
                first.records.drop_record(fields);
                continue;
            }
            if first.width == 0 {
                first.width = width;
            }
            if width < first.width && dialect.null_padding {
                first.records.pad(first.width - width);
                width = first.width;
            }
            if width != first.width {
                first.records.drop_record(fields);
                first.begins.push(at);
                return Ok(first);
            }
            first.begins.push(at);
        }
        if first.width == 0 && !text.whole {
            return Err(format!(
                "line {}: the first record is too long: check for an unterminated quote",
                dialect.skip + splitter.line()
            ));
        }
        first.begins.push((begin + splitter.at(), dialect.skip + splitter.line()));
        Ok(first)
    }

    /// The most fields that a record has.
    fn widest(text: &[u8], whole: bool, dialect: &Dialect) -> usize {
        let (mut splitter, mut records, mut widest) = (Splitter::new(text, whole, &dialect.syntax), Records::default(), 0);
        while let Ok(true) = splitter.read(&mut records) {
            let (last, _) = records.field(records.fields() - 1);
            widest = widest.max(records.fields() - usize::from(last.is_empty()));
            records.clear();
        }
        widest
    }

    fn rows(&self) -> header::Rows<'_> {
        header::Rows { records: &self.records, width: self.width }
    }

    /// Whether the last field of all rows from one on is empty.
    fn is_last_empty(&self, from: usize) -> bool {
        (from..self.records.rows()).all(|row| self.records.field((row + 1) * self.width - 1).0.is_empty())
    }
}
