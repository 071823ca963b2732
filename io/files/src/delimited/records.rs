//! Splits delimited text into records, which keep what the values depend on beside their text, that is whether a field was in quotes, and
//! the line where its record begins.

use super::scan::Scan;
use super::separators::Separators;

/// Columns of a text file.
pub(crate) const MAX_COLUMNS: usize = 1 << 16;
/// Fields that are parsed at a time. Sparse rows are padded, so a short text can have very many.
pub(super) const MAX_FIELDS: usize = 1 << 22;

/// How fields are separated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Syntax {
    /// Between two fields.
    pub delimiter: u8,
    /// Encloses a field that contains delimiters, line breaks or quotes, which are written twice there. None: quotes are text.
    pub quote: Option<u8>,
    /// Within quotes it makes text of a quote or of itself. Where there are no quotes it makes text of any character, and `\n`, `\t` and
    /// their like stand for control characters.
    pub escape: Option<u8>,
    /// Where there are no quotes, an escape in front of a letter that stands for nothing is left out.
    pub any_escape: bool,
    /// See [`crate::Options::mysql_fields`].
    pub mysql_fields: bool,
    /// See [`crate::Options::keep_cr`].
    pub keep_cr: bool,
    /// Fields that are NULL if they are not in quotes, as they are written.
    pub nulls: Vec<Vec<u8>>,
    /// Lines that begin with it are none.
    pub comment: Option<u8>,
    /// Comments also follow the last field of a row.
    pub inline_comments: bool,
    /// Blanks around a field are not part of it.
    pub trim: bool,
}

impl Syntax {
    /// What begins a comment behind a field.
    pub fn inline_comment(&self) -> Option<u8> {
        self.comment.filter(|_| self.inline_comments)
    }

    /// Whether a text without quotes has delimiters that are text.
    pub fn has_escaped_delimiters(&self, text: &[u8]) -> bool {
        let escape = self.escape.filter(|_| self.quote.is_none());
        escape.is_some_and(|escape| memchr::memmem::find(text, &[escape, self.delimiter]).is_some())
    }

    /// The escape character of fields without quotes.
    pub fn bare_escape(&self) -> Option<u8> {
        self.escape.filter(|_| self.quote.is_none() || self.mysql_fields)
    }

    /// Whether only delimiters and line breaks end a field without quotes.
    fn has_plain_ends(&self) -> bool {
        self.bare_escape().is_none() && self.inline_comment().is_none()
    }

    /// By byte: whether it ends a field without quotes, or has a meaning in it.
    fn special(&self) -> [bool; 256] {
        let mut special = [false; 256];
        let escape = self.bare_escape();
        for byte in [self.delimiter, b'\n', b'\r'].into_iter().chain(escape).chain(self.inline_comment()) {
            special[usize::from(byte)] = true;
        }
        special
    }
}

/// What a field is beside its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Without quotes.
    Plain,
    /// In quotes.
    Quoted,
    /// One of [`Syntax::nulls`].
    Null,
}

/// What is wrong with a record.
#[derive(Debug)]
pub struct Flaw {
    /// Where it begins.
    pub line: u64,
    /// The reason.
    pub what: String,
}

/// Where the text of a field is.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its first byte.
    pub start: u32,
    /// The byte after its last one.
    pub end: u32,
    /// Whether it is quoted or NULL.
    pub kind: Kind,
    /// In [`Records::unescaped`].
    pub unescaped: bool,
}

/// Records, all of the same width once they are accepted.
#[derive(Debug, Default)]
pub struct Records {
    /// The records as they are in the file, one after the other.
    pub raw: Vec<u8>,
    /// Texts of fields that are others than those in the file.
    pub unescaped: Vec<u8>,
    /// The fields of all records, in order.
    pub fields: Vec<Field>,
    /// Where each record begins: its line, and its place in `raw`.
    lines: Vec<u64>,
    starts: Vec<u32>,
}

impl Records {
    /// Number of records.
    #[inline]
    pub fn rows(&self) -> usize {
        self.lines.len()
    }

    /// The line where a record begins.
    pub fn line(&self, row: usize) -> u64 {
        self.lines.get(row).copied().unwrap_or(0)
    }

    /// A record as it is in the file.
    pub fn text(&self, row: usize) -> &[u8] {
        let at = |row: usize| self.starts.get(row).map_or(self.raw.len(), |start| *start as usize);
        &self.raw[at(row)..at(row + 1)]
    }

    /// Forgets a record; all have `width` fields.
    pub fn remove(&mut self, row: usize, width: usize) {
        self.fields.drain(row * width..(row + 1) * width);
        self.lines.remove(row);
        self.starts.remove(row);
    }

    /// A field by its position among all.
    #[inline(always)]
    pub fn field(&self, at: usize) -> (&[u8], Kind) {
        let (rest, length, kind) = self.field_and_rest(at);
        (&rest[..length], kind)
    }

    /// A field with the bytes that follow it, and its length.
    #[inline(always)]
    pub(crate) fn field_and_rest(&self, at: usize) -> (&[u8], usize, Kind) {
        let Field { start, end, kind, unescaped } = self.fields[at];
        let texts = if unescaped { &self.unescaped } else { &self.raw };
        (&texts[start as usize..], (end - start) as usize, kind)
    }

    /// Number of fields of all records.
    #[inline]
    pub fn fields(&self) -> usize {
        self.fields.len()
    }

    /// Adds a record whose fields are there already: its line, and its text.
    pub fn add(&mut self, line: u64, text: &[u8]) {
        self.lines.push(line);
        self.starts.push(self.raw.len() as u32);
        self.raw.extend_from_slice(text);
    }

    /// Adds fields without a value to the last record.
    pub fn pad(&mut self, fields: usize) {
        let null = Field { start: 0, end: 0, kind: Kind::Null, unescaped: false };
        self.fields.resize(self.fields.len() + fields, null);
    }

    /// Replaces the text of a field.
    pub fn replace(&mut self, at: usize, text: &[u8]) {
        let start = self.unescaped.len() as u32;
        self.unescaped.extend_from_slice(text);
        self.fields[at] = Field { start, end: self.unescaped.len() as u32, unescaped: true, ..self.fields[at] };
    }

    /// Forgets the last field.
    pub fn drop_field(&mut self) {
        self.fields.pop();
    }

    /// Forgets the last record, whose fields begin at `first`.
    pub fn drop_record(&mut self, first: usize) {
        self.fields.truncate(first);
        self.lines.pop();
        if let Some(start) = self.starts.pop() {
            self.raw.truncate(start as usize);
        }
    }

    /// Keeps the first records only.
    pub fn truncate(&mut self, rows: usize, fields: usize) {
        self.fields.truncate(fields);
        self.lines.truncate(rows);
        self.starts.truncate(rows);
    }

    /// Numbers records from one on by the line where their text begins in the file; 0: it is not known.
    pub fn number(&mut self, from: usize, line: u64) {
        self.lines[from..].iter_mut().for_each(|own| *own = if line == 0 { 0 } else { *own + line - 1 });
    }

    /// Forgets all.
    pub fn clear(&mut self) {
        self.raw.clear();
        self.unescaped.clear();
        self.fields.clear();
        self.lines.clear();
        self.starts.clear();
    }
}

/// Splits a text, or a part of one that begins with a record.
pub struct Splitter<'a> {
    text: &'a [u8],
    syntax: &'a Syntax,
    special: [bool; 256],
    /// Only empty fields are NULL, and blanks are text.
    quick: bool,
    /// Nothing comes after `text`.
    over: bool,
    /// Where the next record begins.
    at: usize,
    line: u64,
}

impl<'a> Splitter<'a> {
    /// Splits `text`, whose first line has the number 1.
    pub fn new(text: &'a [u8], over: bool, syntax: &'a Syntax) -> Splitter<'a> {
        let quick = !syntax.trim && syntax.nulls.iter().all(Vec::is_empty) && syntax.has_plain_ends();
        Splitter { text, syntax, special: syntax.special(), quick, over, at: 0, line: 1 }
    }

    /// Where what is not split yet begins.
    pub fn at(&self) -> usize {
        self.at
    }

    /// Continues with the record at an offset, which is on `line`.
    pub fn seek(&mut self, at: usize, line: u64) {
        (self.at, self.line) = (at, line);
    }

    /// What was split since a place.
    pub fn text_from(&self, from: usize) -> &'a [u8] {
        &self.text[from..self.at]
    }

    /// The line where the next record begins.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Adds the next record to `out`; false if there is none that is whole. An empty line is a record of one empty field.
    pub fn read(&mut self, out: &mut Records) -> Result<bool, Flaw> {
        self.scan::<false>(None, out)
    }

    /// As [`Splitter::read`], with other separators than those of the syntax.
    #[doc(hidden)]
    pub fn read_separated(&mut self, separators: &Separators, out: &mut Records) -> Result<bool, Flaw> {
        self.scan::<true>(Some(separators), out)
    }

    #[inline(always)]
    fn scan<const CUSTOM: bool>(&mut self, separators: Option<&Separators>, out: &mut Records) -> Result<bool, Flaw> {
        while self.syntax.comment.is_some() && self.text.get(self.at) == self.syntax.comment.as_ref() {
            if !self.skip_line() {
                return Ok(false);
            }
        }
        let input = &self.text[self.at..];
        if input.is_empty() {
            return Ok(false);
        }
        let (unescaped, fields, raw) = (out.unescaped.len(), out.fields.len(), out.raw.len());
        let mut scan = Scan::<CUSTOM>::new(self.syntax, &self.special, separators, self.quick, input, self.over);
        let whole = scan.record(out);
        if let Ok(true) = whole {
            out.lines.push(self.line);
            out.starts.push(raw as u32);
            self.line += scan.lines;
            self.at += scan.at;
            return Ok(true);
        }
        out.unescaped.truncate(unescaped);
        out.fields.truncate(fields);
        out.raw.truncate(raw);
        whole.map_err(|what| Flaw { line: self.line, what })
    }

    /// Goes to the next line; false if there is no whole one.
    pub fn skip_line(&mut self) -> bool {
        match line_end(&self.text[self.at..], self.over) {
            Some(length) => {
                self.at += length;
                self.line += 1;
                true
            }
            None => false,
        }
    }
}

/// Whether a text has nothing but blanks, and what DOS and a loss of power leave at the end of a file.
pub fn is_blank(text: &[u8]) -> bool {
    text.iter().all(|byte| byte.is_ascii_whitespace() || matches!(byte, 0 | 0x1a))
}

/// The length of the first line of a text with its end; `None` if that is not known yet, or nothing is there.
pub fn line_end(text: &[u8], over: bool) -> Option<usize> {
    match memchr::memchr2(b'\n', b'\r', text) {
        Some(at) if text[at] == b'\r' => match text.get(at + 1) {
            Some(b'\n') => Some(at + 2),
            None if !over => None,
            _ => Some(at + 1),
        },
        Some(at) => Some(at + 1),
        None => (over && !text.is_empty()).then_some(text.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its line, and its fields.
    type Record = (u64, Vec<Option<String>>);

    fn read(text: &[u8], syntax: &Syntax) -> Result<Vec<Record>, Flaw> {
        read_in_blocks(text, syntax, text.len())
    }

    /// Blocks of so many bytes, each behind what the one before it left.
    fn read_in_blocks(text: &[u8], syntax: &Syntax, block: usize) -> Result<Vec<Record>, Flaw> {
        let (mut records, mut all, mut from, mut to, mut line) = (Records::default(), vec![], 0, 0, 0);
        while to < text.len() {
            to = (to + block).min(text.len());
            let mut splitter = Splitter::new(&text[from..to], to == text.len(), syntax);
            while splitter.read(&mut records)? {
                let field = |at| match records.field(at) {
                    (_, Kind::Null) => None,
                    (text, _) => Some(String::from_utf8(text.to_vec()).unwrap()),
                };
                all.push((line + records.line(0), (0..records.fields()).map(field).collect()));
                records.clear();
            }
            (from, line) = (from + splitter.at(), line + splitter.line() - 1);
        }
        Ok(all)
    }

    fn syntax(quote: Option<u8>, escape: Option<u8>) -> Syntax {
        Syntax {
            delimiter: b',',
            quote,
            escape,
            any_escape: false,
            mysql_fields: false,
            keep_cr: false,
            nulls: vec![b"\\N".to_vec()],
            comment: None,
            inline_comments: false,
            trim: false,
        }
    }

    #[test]
    fn records_go_on_from_block_to_block() {
        let fields = ["", "a", "\"", ",", "\n", "\\", "\r\n", "\"\"", "x,\"y\"\\", "é"];
        let doubled = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
        let escaped = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let bare =
            |text: &str| ["\\", ",", "\n", "\r"].iter().fold(text.to_owned(), |text, c| text.replace(c, &format!("\\{c}")));
        let forms = [
            (syntax(Some(b'"'), None), &doubled as &dyn Fn(&str) -> String),
            (syntax(Some(b'"'), Some(b'\\')), &escaped),
            (syntax(None, Some(b'\\')), &bare),
        ];
        for (syntax, write) in forms {
            let (mut text, mut expected, mut line) = (String::new(), vec![], 1);
            for row in 0..200usize {
                let values = [fields[row % 10], fields[row / 10 % 10], "z"];
                let ends = ["\n", "\r\n"][row % 2];
                text += &format!("{},{},\\N,z{ends}", write(values[0]), write(values[1]));
                let mut record: Vec<Option<String>> = values.iter().map(|value| Some((*value).to_owned())).collect();
                record.insert(2, None);
                expected.push((line, record));
                line += 1 + values.concat().matches('\n').count() as u64;
            }
            for block in 1..100 {
                assert!(read_in_blocks(text.as_bytes(), &syntax, block).unwrap() == expected, "{syntax:?} in blocks of {block}");
            }
        }
    }

    #[test]
    fn lines_end_in_any_way() {
        let record = |line, fields: &[&str]| (line, fields.iter().map(|field| Some((*field).to_owned())).collect::<Vec<_>>());
        let syntax = syntax(Some(b'"'), None);
        let rows = vec![record(1, &["a", "b"]), record(2, &[""]), record(3, &["c", ""])];
        for text in ["a,b\n\nc,\n", "a,b\r\n\r\nc,\r\n", "a,b\r\rc,", "a,\"b\"\n\nc,\"\""] {
            assert_eq!(read(text.as_bytes(), &syntax).unwrap(), rows, "{text:?}");
        }
        assert_eq!(read(b"", &syntax).unwrap(), []);
        assert_eq!(read(b"\"a\" ,b", &syntax).unwrap(), [record(1, &["a ", "b"])]);
        assert!(matches!(read(b"a\n\"b\nc", &syntax), Err(Flaw { line: 2, .. })));
    }

    #[test]
    fn comments_are_lines_and_blanks_are_trimmed() {
        let syntax = Syntax { comment: Some(b'#'), trim: true, ..syntax(Some(b'"'), None) };
        let text = b"# x, y\r\na, \"b, c\" , d \n#\n1,#2,\\N\n#";
        let record =
            |line, fields: &[Option<&str>]| (line, fields.iter().map(|field| field.map(str::to_owned)).collect::<Vec<_>>());
        let rows = [record(2, &[Some("a"), Some("b, c"), Some("d")]), record(4, &[Some("1"), Some("#2"), None])];
        for block in [1, 2, 5, 100] {
            assert_eq!(read_in_blocks(text, &syntax, block).unwrap(), rows);
        }
        let syntax = Syntax { inline_comments: true, trim: false, ..syntax };
        let text = b"a,b # x, \"y\n1,\"2#\"  #3\r\n#,\n4,5#";
        let rows = [record(1, &[Some("a"), Some("b")]), record(2, &[Some("1"), Some("2#")]), record(4, &[Some("4"), Some("5")])];
        for block in [1, 2, 5, 100] {
            assert_eq!(read_in_blocks(text, &syntax, block).unwrap(), rows);
        }
    }
}
