//! The header of a CSV file, by COPY's rules for titles and names. A header that does not fit rejects the file: skipping it as a bad
//! record would load the other records by position, into the wrong columns. So does a later header with another order.

use arrow::array::new_null_array;
use arrow::datatypes::DataType as Arrow;
use memchr::memmem;
use stoa_files::decode::{Kind, Records, is_blank};
use stoa_files::internal::{
    Resemblance, TITLE_ROWS, is_other_header, is_title, match_names, name_position, names_columns, simplified,
};
use stoa_files::{Column, Table};

use super::{Csv, Reader};
use crate::format::fields::{Fields, IfAbsent, Target};
use crate::format::notices::quoted;
use crate::format::text::{Cursor, TextFormat};

/// The first lines of a file.
#[derive(Clone, Copy)]
pub(super) struct Head<'a> {
    pub text: &'a [u8],
    /// No more text will be added to them.
    pub is_final: bool,
}

/// What a file starts with.
pub(super) enum Start {
    Header(Header),
    /// The line of a header that does not fit, and the error.
    Misfit(u64, String),
    /// The line of the first record.
    Record(u64),
    /// Only bad records or possible titles.
    Unknown,
}

pub(super) struct Header {
    pub line: u64,
    pub offset: usize,
    pub has_titles: bool,
    pub names: Vec<String>,
    pub mapping: Mapping,
}

/// The cells of the records below a header.
pub(super) struct Mapping {
    pub width: usize,
    /// The cell of each field.
    pub cells: Vec<Option<usize>>,
    /// The names of the other cells.
    pub unmapped: Vec<String>,
}

/// A line that may be a header.
struct Line {
    /// Counted from 1.
    number: u64,
    offset: usize,
    /// Only blank lines precede it.
    is_first: bool,
    has_prefix: bool,
    /// Its fields continue on later lines.
    is_continued: bool,
    record: Records,
}

impl Line {
    /// Its cells, except an empty one after a trailing delimiter.
    fn names(&self) -> Vec<String> {
        let mut names =
            Vec::from_iter((0..self.record.fields()).map(|at| String::from_utf8_lossy(self.record.field(at).0).into_owned()));
        if matches!(&names[..], [_, .., last] if last.is_empty()) {
            names.pop();
        }
        names
    }
}

fn simplified_names(fields: &Fields) -> Vec<String> {
    fields.targets.iter().map(|target| simplified(target.name())).collect()
}

fn position(names: &[String], target: &Target) -> Option<usize> {
    name_position(names.iter(), target.name())
}

impl Csv {
    /// Searches up to `last_line` for a header: a line of field names that could not be loaded as a record, below titles at most.
    pub(super) fn find_start(&self, fields: &Fields, head: Head<'_>, last_line: u64) -> Start {
        if self.clauses.skip.is_some() {
            return Start::Record(1);
        }
        let (field_names, width) = (simplified_names(fields), self.width.fields);
        // A spreadsheet pads its titles with delimiters, which can make records of them.
        let (mut follows_titles, mut first_record) = (true, None);
        for (count, line) in self.leading_lines(head).take_while(|line| line.number <= last_line).enumerate() {
            let (names, Line { number, offset, is_first, .. }) = (line.names(), &line);
            let has_values = self.is_record(fields, &line, names.len());
            let is_record = has_values || self.is_record(fields, &line, line.record.fields());
            let Resemblance { is_likely, is_reordered, hints_at_reordering, .. } = Resemblance::of(&names, &field_names, width);
            let is_placed = !line.is_continued && (*is_first || (follows_titles && names.len() > 1 && !is_record));
            if is_placed
                && !has_values
                && let Ok(mapping) = self.mapping(fields, &names)
                && (is_likely || mapping.unmapped.is_empty())
            {
                return Start::Header(Header { line: *number, offset: *offset, has_titles: !is_first, names, mapping });
            }
            if !line.has_prefix {
                continue;
            }
            let may_be_header = !is_record && first_record.is_none() && (*is_first || names.len() == width);
            let is_suspect = is_likely || (hints_at_reordering && *is_first && names.len() == width);
            if is_reordered || (is_suspect && may_be_header && self.mapping(fields, &names).is_err()) {
                return Start::Misfit(*number, self.misfit(fields, &line, is_record));
            }
            let is_short = !is_record && names.iter().filter(|name| !name.is_empty()).count() < width;
            follows_titles &= is_short || (!is_record && names[0].starts_with('#')) || is_title(&names, width);
            first_record = first_record.or(is_record.then_some(*number));
            if let Some(first) = first_record.filter(|_| !follows_titles || count + 1 >= TITLE_ROWS) {
                return Start::Record(first);
            }
        }
        first_record.filter(|_| head.is_final).map_or(Start::Unknown, Start::Record)
    }

    fn misfit(&self, fields: &Fields, line: &Line, is_record: bool) -> String {
        let (number, reason) = (line.number, self.mapping(fields, &line.names()).err());
        let other = if is_record { "it reorders the columns, but could also be a record" } else { "it is not the first line" };
        format!(
            "cannot use the header in line {number}: {}; to load by position, use a field list and \
             IGNORE {number} LINES, or IGNORE 0 LINES if the line is a record",
            reason.as_deref().unwrap_or(other)
        )
    }

    /// See [`is_other_header`].
    pub(super) fn is_other_header(&self, fields: &Fields, text: &[u8]) -> bool {
        let Some(line) = self.leading_lines(Head { text, is_final: true }).next() else { return false };
        let by_position = || fields.targets.iter().take(self.width.fields).map(|target| target.name().to_owned()).collect();
        is_other_header(&line.names(), &self.header.clone().unwrap_or_else(by_position), &self.cells)
    }

    /// Whether IGNORE n LINES skips a header that has the fields in their order.
    pub(super) fn ignores_fitting_header(&self, fields: &Fields, head: Head<'_>) -> bool {
        let field_names = simplified_names(fields);
        self.leading_lines(head).take_while(|line| line.number <= self.ignored_lines()).any(|line| {
            let resemblance = Resemblance::of(&line.names(), &field_names, self.width.fields);
            resemblance.is_likely && !resemblance.is_reordered
        })
    }

    /// Warns of a header in a file that is loaded by position.
    pub(super) fn report_unused_header(&self, fields: &Fields, head: Head<'_>) {
        let field_names = simplified_names(fields);
        for names in
            self.leading_lines(head).take_while(|line| line.number <= self.clauses.skip.unwrap_or(1)).map(|line| line.names())
        {
            if self.clauses.skip.is_none() {
                if names.iter().map(|name| simplified(name)).eq(field_names.iter().cloned()) {
                    fields.notices.add("a line of column names is loaded as a record: use IGNORE 1 LINES if it is a header");
                }
            } else if Resemblance::of(&names, &field_names, self.width.fields).is_reordered {
                fields.notices.add(
                    "IGNORE n LINES skips a header that has the columns in another order, and fields are loaded by position",
                );
            }
        }
    }

    /// The lines that are neither blank nor malformed, nor within the quoted fields of a record.
    fn leading_lines(&self, head: Head<'_>) -> impl Iterator<Item = Line> {
        let (mut at, mut number, mut is_at_start, mut record_end) = (0, 0, true, 0);
        std::iter::from_fn(move || {
            while at < head.text.len() {
                let (offset, rest) = (at, &head.text[at..]);
                let (length, end) = self.line(rest, true)?;
                (at, number) = (at + end, number + 1);
                if offset < record_end || (self.width.fields > 1 && is_blank(&rest[..length])) {
                    continue;
                }
                let (mut record, is_first) = (Records::default(), std::mem::take(&mut is_at_start));
                let is_valid =
                    matches!(Reader::new(self, &rest[..end], true).record(Cursor::default(), &mut record), Ok(Some(_)));
                // Another line break than the terminator is data.
                let is_cut = self.has_strict_lines && self.width.fields > 1 && !rest[..end].ends_with(self.clauses.terminator());
                let mut whole = Records::default();
                if (!is_valid || (is_cut && !is_blank(&rest[end..rest.len().min(end + 2)])))
                    && let Ok(end) = Reader::new(self, rest, head.is_final).record(Cursor::default(), &mut whole).transpose()?
                    && self.width.accepts(whole.fields())
                {
                    record_end = offset + end.at;
                    return Some(Line { number, offset, is_first: false, has_prefix: true, is_continued: true, record: whole });
                }
                if is_valid {
                    let has_prefix = memmem::find(&rest[..length], &self.clauses.prefix).is_some();
                    return Some(Line { number, offset, is_first, has_prefix, is_continued: false, record });
                }
            }
            None
        })
    }

    /// Whether the first `cells` cells of a line could be loaded by position.
    fn is_record(&self, fields: &Fields, line: &Line, cells: usize) -> bool {
        self.width.accepts(cells)
            && fields.targets.iter().take(cells).enumerate().all(|(at, target)| {
                let (text, kind) = line.record.field(at);
                kind == Kind::Null
                    || target.is_discarded()
                    || self.is_null(target, text)
                    || target.parse(&[Some(text)], fields.casts, self.raw_bytes(target)).is_ok()
            })
    }

    /// Maps the cells below a header to fields, or gives the reason why it does not fit.
    fn mapping(&self, fields: &Fields, names: &[String]) -> Result<Mapping, String> {
        if !fields.implicit {
            return self.listed_mapping(fields, names);
        }
        // A column that is newer than the pipeline may be missing, like one with a default.
        let column = |(target, cell): (&Target, &Option<usize>)| {
            let is_optional = cell.is_none() || !matches!(target.if_absent, IfAbsent::Null);
            Column { default: is_optional.then(|| new_null_array(&Arrow::Null, 1)), ..target.column.clone() }
        };
        let columns = fields.targets.iter().zip(&self.cells).map(column).collect();
        let table = Table { name: fields.table.clone(), columns, by_name: true, ..Table::default() };
        let cells = match_names(&table, names)?;
        let unmapped = Vec::from_iter((0..names.len()).filter(|at| !cells.contains(&Some(*at))).map(|at| names[at].clone()));
        if let Some(at) = fields.targets.iter().find_map(|target| position(&unmapped, target)) {
            return Err(format!("column {} appears more than once", quoted(&unmapped[at])));
        }
        if !names_columns(&table, names) {
            return Err("fewer than half of its names are columns".into());
        }
        Ok(Mapping { width: names.len(), cells, unmapped })
    }

    /// A header must follow the field list, but may omit the fields that folders supply.
    fn listed_mapping(&self, fields: &Fields, names: &[String]) -> Result<Mapping, String> {
        let is_omitted =
            |target: &Target| target.has_folder && names.len() < self.width.fields && position(names, target).is_none();
        let (mut width, mut next) = (self.width, 0..);
        let cells = Vec::from_iter(fields.targets.iter().map(|target| if is_omitted(target) { None } else { next.next() }));
        width.fields = next.start;
        if !width.accepts(names.len()) {
            return Err(format!("its number of fields is {}, but the field list has {}", names.len(), width.fields));
        }
        let has_field = |names: &[String]| fields.targets.iter().any(|target| position(names, target).is_some());
        for (name, target) in names.chunks(1).zip(fields.targets.iter().filter(|target| !is_omitted(target))) {
            // The name of a variable need not come from the file.
            if position(name, target).is_none() && (!target.is_variable || has_field(name)) {
                return Err(format!("it has {} where the field list has '{}'", quoted(&name[0]), target.column.name));
            }
        }
        if has_field(names) {
            Ok(Mapping { width: width.fields, cells, unmapped: vec![] })
        } else {
            Err("it names no field".into())
        }
    }
}
