//! The header of a CSV file. It either maps the cells to fields or rejects the file: skipping it as a bad record would load the other
//! records by position, into the wrong columns.

use memchr::memmem;
use stoa_files::decode::{Kind, Records, is_blank};

use super::clauses::Clauses;
use super::{Csv, Reader};
use crate::format::fields::{Fields, Target};
use crate::format::text::{Cursor, TextFormat};

/// The characters of a name that an error quotes.
const MAX_QUOTED: usize = 64;

/// A line that may be a header.
struct Line {
    /// Counted from 1.
    number: u64,
    /// Only blank lines precede it.
    is_first: bool,
    has_prefix: bool,
    record: Records,
}

impl Line {
    /// Its cells, except an empty one after a trailing delimiter.
    fn names(&self) -> Vec<&[u8]> {
        let mut names: Vec<&[u8]> = (0..self.record.fields()).map(|at| self.record.field(at).0).collect();
        if matches!(names[..], [_, .., []]) {
            names.pop();
        }
        names
    }
}

/// How much a line looks like a header. Case, spaces and punctuation in names do not count.
struct Resemblance {
    /// It names several fields that make up half of the line or of a record, or it names a field and has no number.
    is_likely: bool,
    /// It names that many fields, and one of them is not at its position.
    is_reordered: bool,
}

impl Resemblance {
    /// The names in `fields` are already simplified.
    fn of(names: &[&[u8]], fields: &[String], width: usize) -> Resemblance {
        let names: Vec<String> = names.iter().map(|name| simplified(&String::from_utf8_lossy(name))).collect();
        let (mut named, mut is_moved) = (0, false);
        for (at, name) in fields.iter().enumerate() {
            if name.contains(char::is_alphabetic) && names.contains(name) {
                named += 1;
                is_moved |= names.get(at) != Some(name);
            }
        }
        let has_many = named >= 2 && 2 * named >= names.len().min(width);
        let has_number = names.iter().any(|name| !name.is_empty() && name.chars().all(char::is_numeric));
        Resemblance { is_likely: has_many || (named > 0 && !has_number), is_reordered: has_many && is_moved }
    }
}

fn simplified(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

fn is_named(target: &Target, name: &[u8]) -> bool {
    name.trim_ascii().eq_ignore_ascii_case(target.column.name.trim_start_matches('@').as_bytes())
}

fn quoted(name: &[u8]) -> String {
    format!("'{}'", String::from_utf8_lossy(name).chars().take(MAX_QUOTED).collect::<String>())
}

impl Csv {
    /// The format of a file that starts with a header: a line that consists of field names and could not be loaded as a record.
    pub(super) fn with_header(&self, fields: &Fields, head: &[u8]) -> Option<Csv> {
        let line = self.leading_lines(head).next().filter(|line| line.is_first)?;
        let names = line.names();
        let csv = self.mapped(fields, &names).ok()?;
        let names_a_field = fields.targets.iter().any(|target| names.iter().any(|name| is_named(target, name)));
        let clauses = Clauses { skip: Some(line.number), ..self.clauses.clone() };
        (names_a_field && !self.is_record(fields, &line, names.len())).then_some(Csv { clauses, ..csv })
    }

    /// Checks that a file can be loaded by position, after [`Csv::with_header`] has found no usable header.
    /// It searches up to the first record, because a header may follow titles and comments.
    pub(super) fn check_headerless(&self, fields: &Fields, head: &[u8]) -> Result<(), String> {
        let field_names = Vec::from_iter(fields.targets.iter().map(|target| simplified(&target.column.name)));
        for line in self.leading_lines(head).filter(|line| line.has_prefix) {
            let names = line.names();
            let is_record = [names.len(), line.record.fields()].into_iter().any(|cells| self.is_record(fields, &line, cells));
            let Resemblance { is_likely, is_reordered } = Resemblance::of(&names, &field_names, self.width);
            let may_be_header = !is_record && (line.is_first || names.len() == self.width);
            if is_reordered || (is_likely && may_be_header && self.mapped(fields, &names).is_err()) {
                let (number, reason) = (line.number, self.mapped(fields, &names).err());
                let reason = reason.as_deref().unwrap_or(if is_record {
                    "it reorders the columns, but could also be a record"
                } else {
                    "it is not the first line"
                });
                return Err(format!(
                    "cannot use the header in line {number}: {reason}; to load by position, use a field list and \
                     IGNORE {number} LINES, or IGNORE 0 LINES if the line is a record"
                ));
            }
            if is_record {
                break;
            }
        }
        Ok(())
    }

    /// The lines that are neither blank nor malformed. With IGNORE n LINES there are none.
    fn leading_lines(&self, head: &[u8]) -> impl Iterator<Item = Line> {
        let (mut at, mut number, mut is_at_start) = (0, 0, true);
        std::iter::from_fn(move || {
            while self.clauses.skip.is_none() && at < head.len() {
                let rest = &head[at..];
                let (length, end) = self.line(rest, true)?;
                (at, number) = (at + end, number + 1);
                if self.width == 1 || !is_blank(&rest[..length]) {
                    let (mut record, is_first) = (Records::default(), std::mem::take(&mut is_at_start));
                    if let Ok(Some(_)) = Reader::new(self, &rest[..end], true).record(Cursor::default(), &mut record) {
                        let has_prefix = memmem::find(&rest[..length], &self.clauses.prefix).is_some();
                        return Some(Line { number, is_first, has_prefix, record });
                    }
                    // A record may span lines. If it is valid, the search ends before the text in its quoted fields.
                    let mut whole = Records::default();
                    let end = Reader::new(self, rest, true).record(Cursor::default(), &mut whole);
                    if matches!(end, Ok(Some(_))) && self.accepts_width(whole.fields()) {
                        return Some(Line { number, is_first: false, has_prefix: true, record: whole });
                    }
                }
            }
            None
        })
    }

    fn accepts_width(&self, cells: usize) -> bool {
        cells == self.width || (cells < self.width && self.clauses.null_padding)
    }

    /// Whether the first `cells` cells of a line could be loaded by position.
    fn is_record(&self, fields: &Fields, line: &Line, cells: usize) -> bool {
        self.accepts_width(cells)
            && fields.targets.iter().take(cells).enumerate().all(|(at, target)| {
                let (text, kind) = line.record.field(at);
                kind == Kind::Null
                    || target.is_discarded()
                    || self.is_null(target, text)
                    || target.parse(&[Some(text)], fields.casts, self.raw_bytes(target)).is_ok()
            })
    }

    /// The format of the records under a header, or the reason why the header does not fit.
    fn mapped(&self, fields: &Fields, names: &[&[u8]]) -> Result<Csv, String> {
        let is_field = |name: &[u8]| fields.targets.iter().any(|target| is_named(target, name));
        if fields.implicit {
            let cells = Vec::from_iter(fields.targets.iter().map(|target| names.iter().position(|name| is_named(target, name))));
            return match (0..names.len()).find(|at| !cells.contains(&Some(*at))).map(|at| names[at]) {
                Some(name) if is_field(name) => Err(format!("column {} appears more than once", quoted(name))),
                Some(name) => Err(format!("{} is not a column that can be loaded", quoted(name))),
                None => Ok(Csv { width: names.len(), cells, ..self.clone() }),
            };
        }
        if !self.accepts_width(names.len()) {
            return Err(format!("its number of fields is {}, but the field list has {}", names.len(), self.width));
        }
        for (name, target) in names.iter().zip(&fields.targets) {
            // The name of a variable need not come from the file.
            let fits = is_named(target, name) || (target.is_variable && !is_field(name));
            if !fits {
                return Err(format!("it has {} where the field list has '{}'", quoted(name), target.column.name));
            }
        }
        Ok(self.clone())
    }
}
