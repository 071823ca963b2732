//! Applies COPY's detection to what the clauses leave open. A file is detected anew whenever it has grown, so one that is still being
//! written is not read while its start is ambiguous.

use std::io::Read;

use arrow::datatypes::DataType as Arrow;
use memchr::memmem;
use stoa_files::decode::{Syntax, line_end};
use stoa_files::internal::{Spacing, TextStorage, Unpadded, candidates, has_spreadsheet_start, may_group_with_points, spacing};

use super::header::{Head, Header, Start};
use super::{Csv, Dialect};
use crate::format::fields::Fields;
use crate::format::part::{HEAD_BYTES, OpenText, Part};
use crate::format::text::{Chunk, Cursor, TextFormat, ignoring};

/// The bytes at the start of a file that decide its delimiter.
const SAMPLE_BYTES: usize = 16 << 10;
/// The lines in which a header may overrule the delimiter that the records suggest.
const HEADER_LINES: u64 = 32;

const LOST_HEADER: &str = "it was truncated, and lost a header that had the columns in another order: restore the header, or \
                           use a field list and ALTER PIPELINE ... DROP FILE";

/// A dialect, the start of the file in it, and whether more records may change them.
type Detected = (Csv, Start, bool);

impl Csv {
    /// The format of a file that starts with `text`, or the reason why it is rejected. `None`: more text must decide.
    pub fn for_file(&self, fields: &Fields, text: &[u8], part: Part<'_>) -> Result<Option<Csv>, String> {
        let is_final = part.is_complete || text.len() as u64 >= HEAD_BYTES;
        let head = Head { text: if is_final { text } else { self.whole_lines(text) }, is_final };
        let (uses_terminator, may_follow) = match self.clauses.terminator() {
            b"\n" => (line_end(text, false).is_none_or(|end| text[end - 1] == b'\n'), false),
            terminator => (memmem::find(text, terminator).is_some(), self.has_strict_lines),
        };
        let csv = Csv { has_strict_lines: self.has_strict_lines && uses_terminator, ..self.clone() };
        let (mut csv, start, is_tentative) = csv.detect(fields, head);
        let is_open = match start {
            Start::Record(_) => is_tentative,
            Start::Unknown => true,
            Start::Header(_) | Start::Misfit(..) => false,
        };
        let may_wait = !is_final && !part.is_prefix && part.from.text == 0;
        if may_wait && ((is_open && head.text.len() < SAMPLE_BYTES) || (may_follow && !uses_terminator)) {
            return Ok(None);
        }
        match start {
            Start::Header(header) => csv.use_header(fields, header, head),
            Start::Misfit(_, reason) => return Err(reason),
            Start::Record(_) | Start::Unknown if part.from.needs_header => return Err(LOST_HEADER.to_owned()),
            Start::Record(_) | Start::Unknown => {
                csv.report_unused_header(fields, head);
                csv.checks_headers |= csv.ignores_fitting_header(fields, head);
            }
        }
        csv.check_number_format(fields, head).map(|()| Some(csv))
    }

    /// Whether a header has moved a field from its position.
    pub fn is_reordered(&self) -> bool {
        self.cells.iter().enumerate().any(|(at, cell)| cell.is_some_and(|cell| cell != at))
    }

    fn with_syntax(&self, syntax: Syntax) -> Csv {
        Csv { dialect: Dialect::new(syntax, &self.clauses), commas: None, ..self.clone() }
    }

    /// A file has the delimiter of its header, or else the one that suits its records.
    fn detect(self, fields: &Fields, head: Head<'_>) -> Detected {
        let Some(commas) = &self.commas else {
            let start = self.find_start(fields, head, u64::MAX);
            return (self, start, false);
        };
        let (sample, is_whole) = sample(head, 0);
        let found = candidates(sample, is_whole, [&commas.full, &self.dialect.full], self.width.fields, self.width.null_padding);
        let mut best = found.best.map_or_else(|| self.clone(), |at| self.with_syntax(found.syntaxes[at].clone()));
        let mut start = best.find_start(fields, head, u64::MAX);
        let last_line = match &start {
            Start::Record(line) => line - 1,
            Start::Header(Header { line, .. }) | Start::Misfit(line, _) => *line,
            Start::Unknown => HEADER_LINES,
        };
        for csv in found.syntaxes.into_iter().filter(|_| last_line > 0).map(|syntax| self.with_syntax(syntax)) {
            match csv.find_start(fields, head, last_line) {
                // One name shows no delimiter, and is a title if a wider header follows.
                Start::Header(own) if own.line < last_line && matches!(start, Start::Header(_)) => {}
                header @ Start::Header(_) => return (csv, header, false),
                misfit @ Start::Misfit(..) if matches!(start, Start::Unknown) && found.best.is_none() => start = misfit,
                _ => {}
            }
        }
        best.clauses.skip = self.clauses.skip.or((found.hint_lines > 0).then_some(found.hint_lines));
        (best, start, found.is_tentative)
    }

    fn use_header(&mut self, fields: &Fields, header: Header, head: Head<'_>) {
        let Header { line, offset, has_titles, names, mapping } = header;
        mapping.unmapped.iter().for_each(|name| fields.notices.unmapped(name));
        if has_titles {
            fields.notices.add("lines above a header are skipped");
        }
        (self.clauses.skip, self.has_titles) = (Some(line), has_titles);
        (self.width.fields, self.cells, self.header) = (mapping.width, mapping.cells, Some(names));
        if self.clauses.delimiter.is_none() {
            let (sample, is_whole) = sample(head, offset);
            let trim = spacing(sample, is_whole, &self.dialect.full, mapping.width) == Spacing::Layout;
            self.dialect = Dialect::new(Syntax { trim, ..self.dialect.full.clone() }, &self.clauses);
        }
    }

    /// Semicolons often come with `1.234` for 1234, which would load as another number.
    fn check_number_format(&self, fields: &Fields, head: Head<'_>) -> Result<(), String> {
        if self.clauses.delimiter.is_some() || self.dialect.full.delimiter != b';' {
            return Ok(());
        }
        let (mut chunk, mut cursor) = (Chunk::default(), Cursor { state: ignoring(self.ignored_lines()), ..Cursor::default() });
        self.split(fields, head.text, head.is_final, &mut cursor, &mut chunk);
        let mut types = vec![Arrow::Null; self.width.fields];
        for (cell, target) in self.cells.iter().zip(&fields.targets).filter_map(|(cell, target)| Some(((*cell)?, target))) {
            types[cell] = target.column.ty.clone();
        }
        if may_group_with_points(&chunk.records, &types) {
            return Err(
                "its numbers may have thousands separators: convert them with SET, or use FIELDS TERMINATED BY ';'".into()
            );
        }
        Ok(())
    }

    /// The text of a part without the rows of bare delimiters that end a spreadsheet export. They load once data follows them.
    pub fn without_padding(&self, fields: &Fields, open: OpenText, is_complete: bool) -> Box<dyn Read + Send> {
        let (clauses, syntax) = (&self.clauses, &self.commas.as_ref().unwrap_or(&self.dialect).full);
        let is_declared = clauses.delimiter.is_some() || clauses.terminator.is_some() || clauses.null.is_some();
        if is_declared || self.has_custom_separators || self.width.fields == 1 {
            return open.text;
        }
        let is_encoded = matches!(open.storage, TextStorage::Plain(1..) | TextStorage::Encoded);
        let (mut text, notices) = (Unpadded::new(open.text, syntax.delimiter), fields.notices.clone());
        text.needs_run = is_complete && !has_spreadsheet_start(&open.head, syntax.quote, is_encoded, self.has_titles);
        text.max_held = text.max_held.min(fields.memory.max_record);
        if is_complete {
            text.on_drop =
                Box::new(move || notices.add("empty rows at the end of a file are skipped: NULL DEFINED BY '' keeps them"));
        }
        Box::new(text)
    }
}

/// The sample from an offset, and whether the file ends with it.
fn sample(head: Head<'_>, offset: usize) -> (&[u8], bool) {
    let text = &head.text[offset..];
    (&text[..text.len().min(SAMPLE_BYTES)], head.is_final && text.len() <= SAMPLE_BYTES)
}
