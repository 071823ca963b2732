//! Statements of a text that comes bit by bit: those that are whole are run before the next bit is there, so that a pipe may stay open and
//! a dump need not fit into memory.
//!
//! A statement ends with `;`, `\g` or `\G`. A request for help also ends with its line.

mod scan;

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::PathBuf;

use stoa_error::internal::Position;
use stoa_error::{Failure, FailureKind};
use stoa_sql::Source;
use stoa_sql::internal::awaits_function_end;

use self::scan::Scan;
pub(crate) use self::scan::ends_statement;
use crate::copied_rows::CopiedRows;
use crate::{Error, Result, help};

/// Bytes that are read at once.
const BLOCK: usize = 1 << 20;
/// The same from a pipe, which holds no more.
const PIPED: usize = 1 << 16;

/// A text of statements.
pub(crate) struct Statements {
    input: Box<dyn Read>,
    name: PathBuf,
    /// Room for one read from a pipe. A file has none: it is read in whole blocks.
    piped: Vec<u8>,
    buffer: Vec<u8>,
    scan: Scan,
    /// Where the complete statements in the buffer end.
    complete: usize,
    /// Where the first word of the statement after them is.
    start: usize,
    ready: VecDeque<Result<Part>>,
    over: bool,
    /// Lines in front of the buffer, and characters on its first line.
    place: (u64, u64),
}

/// Some statements, with the place of their text in the whole one.
pub(crate) struct Part {
    pub text: String,
    pub kind: Kind,
    place: (u64, u64),
}

/// What a part asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Statements that end with `;` or `\g`.
    Plain,
    /// One statement that ends with `\G`.
    Vertical,
    /// One `help` command.
    Help,
}

impl Statements {
    fn new(input: Box<dyn Read>, name: PathBuf) -> Statements {
        let (piped, buffer, scan, ready) = Default::default();
        Statements { input, name, piped, buffer, scan, complete: 0, start: 0, ready, over: false, place: (0, 0) }
    }

    /// Reads from a file, whose text is there.
    pub fn of_file(input: Box<dyn Read>, name: PathBuf) -> Statements {
        Statements::new(Box::new(CopiedRows::new(input)), name)
    }

    /// Reads an entry of the shell, which no rows of COPY can follow.
    pub fn of_entry(text: &str) -> Statements {
        Statements::new(Box::new(io::Cursor::new(text.to_owned())), "standard input".into())
    }

    /// Reads what others write, as they do.
    pub fn of_pipe(input: Box<dyn Read>) -> Statements {
        Statements { piped: vec![0; PIPED], ..Statements::of_file(input, "standard input".into()) }
    }

    /// The next statements that are whole, as many as there are; at the end what is left.
    pub fn next(&mut self) -> Result<Option<Part>> {
        while self.ready.is_empty() && !self.over {
            let before = self.buffer.len();
            self.fill()?;
            let ends = self.find_parts(before);
            self.take_parts(&ends);
        }
        self.ready.pop_front().transpose()
    }

    /// Scans the new text of the buffer, and returns where its parts end. Backslash terminators become semicolons.
    fn find_parts(&mut self, from: usize) -> Vec<(usize, Kind)> {
        let mut ends = vec![];
        for at in from..self.buffer.len() {
            if self.scan.is_between_statements() {
                self.start = at;
            }
            let byte = self.buffer[at];
            let is_end = self.scan.step(byte);
            if is_end && byte != b';' {
                self.buffer[at.saturating_sub(1)] = b';';
                self.buffer[at] = b' ';
            }
            if (is_end || byte == b'\n') && self.ends_help(at + 1, &mut ends) {
                continue;
            }
            if is_end && !std::str::from_utf8(&self.buffer[self.complete..=at]).is_ok_and(awaits_function_end) {
                if byte == b'G' {
                    ends.extend([(self.complete, Kind::Plain), (at + 1, Kind::Vertical)]);
                }
                self.complete = at + 1;
            }
        }
        if self.over && !self.ends_help(self.buffer.len(), &mut ends) {
            self.complete = self.buffer.len();
        }
        ends.push((self.complete, Kind::Plain));
        ends
    }

    /// Whether a `help` command ends here. If so, it becomes a part.
    fn ends_help(&mut self, end: usize, ends: &mut Vec<(usize, Kind)>) -> bool {
        let is_help = self.start >= self.complete && self.buffer.get(self.start..end).is_some_and(help::is_command);
        if is_help {
            ends.extend([(self.start, Kind::Plain), (end, Kind::Help)]);
            (self.complete, self.scan) = (end, Scan::default());
        }
        is_help
    }

    /// Moves parts out of the buffer. The dialect comment of the first one applies to all.
    fn take_parts(&mut self, ends: &[(usize, Kind)]) {
        let (mut taken, mut dialect) = (0, None);
        for &(end, kind) in ends {
            let mut part = self.part(self.buffer[taken..end].to_vec(), kind);
            taken = end;
            match &mut part {
                Ok(part) if part.text.trim_ascii().is_empty() => continue,
                Ok(Part { text, .. }) if kind != Kind::Help => {
                    let own = text.len() - Source::of(text).text().len();
                    let first: &String = dialect.get_or_insert_with(|| text[..own].to_owned());
                    if own == 0 && !first.is_empty() {
                        text.insert_str(0, first);
                    }
                }
                _ => {}
            }
            self.ready.push_back(part);
        }
        self.buffer.drain(..taken);
        (self.complete, self.start) = (0, self.start.saturating_sub(taken));
    }

    fn fill(&mut self) -> Result<()> {
        let (is_file, first) = (self.piped.is_empty(), self.buffer.is_empty() && self.place == (0, 0));
        let mut input = self.input.by_ref().take(BLOCK as u64);
        let read = if is_file {
            input.read_to_end(&mut self.buffer)
        } else {
            let read = loop {
                match input.read(&mut self.piped) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    read => break read,
                }
            };
            read.inspect(|read| self.buffer.extend_from_slice(&self.piped[..*read]))
        };
        let read = read.map_err(Error::file(&self.name))?;
        self.over = read == 0 || (is_file && read < BLOCK);
        if first && self.buffer.starts_with(b"\xef\xbb\xbf") {
            self.buffer.drain(..3);
        }
        Ok(())
    }

    fn part(&mut self, bytes: Vec<u8>, kind: Kind) -> Result<Part> {
        let text = String::from_utf8(bytes).map_err(|_| {
            let what = io::Error::new(io::ErrorKind::InvalidData, "the text is not UTF-8");
            Error::File { path: self.name.clone(), source: what }
        })?;
        let text = without_restrictions(text);
        let place = self.place;
        let (last, lines) = (text.rsplit('\n').next().unwrap_or_default(), text.matches('\n').count() as u64);
        let before = if lines > 0 { 0 } else { place.1 };
        self.place = (place.0 + lines, before + last.chars().count() as u64);
        Ok(Part { text, kind, place })
    }
}

/// Dumps of PostgreSQL begin and end with a command to its shell, `\restrict key`, which has no meaning here.
fn without_restrictions(mut text: String) -> String {
    const COMMANDS: [&str; 2] = ["\\restrict ", "\\unrestrict "];
    if COMMANDS.iter().any(|command| text.contains(command)) {
        let lines = text.split_inclusive('\n').map(|line| match COMMANDS.iter().any(|command| line.starts_with(command)) {
            true => "\n",
            false => line,
        });
        text = lines.collect();
    }
    text
}

impl Part {
    /// An error of these statements, with its place in the whole text.
    pub fn locate(&self, error: Error) -> Error {
        let moved = |line: u64, column: u64| (line + self.place.0, if line == 1 { column + self.place.1 } else { column });
        match error {
            Error::Statement(stoa_engine::Error::Sql(mut error)) => {
                if let Some(place) = &mut error.location {
                    (place.line, place.column) = moved(place.line, place.column);
                }
                Error::Statement(error.into())
            }
            // A cluster returns the place beside its message, which ends with it.
            Error::Node(Failure { place: Some(old), message, .. }) => {
                let new = moved(old.0, old.1);
                let message = format!("{}{}", Position(old.0, old.1).remove(&message), Position(new.0, new.1));
                Error::Node(Failure { place: Some(new), ..Failure::new(FailureKind::User, message) })
            }
            error => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pieces as a pipe gives them.
    struct Pieces(Vec<&'static str>);

    impl Read for Pieces {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() {
                return Ok(0);
            }
            let piece = self.0.remove(0).as_bytes();
            buffer[..piece.len()].copy_from_slice(piece);
            Ok(piece.len())
        }
    }

    #[test]
    fn statements_come_when_they_are_whole() {
        let pieces = vec!["\u{feff}SELECT ", "1; SELECT 2;\nSEL", "ECT ';", "'; SELECT 4 -- ;\n", "+ 1"];
        let mut statements = Statements::of_pipe(Box::new(Pieces(pieces)));
        let mut parts = vec![];
        while let Some(part) = statements.next().unwrap() {
            parts.push((part.text, part.place));
        }
        let expected = [("SELECT 1; SELECT 2;", (0, 0)), ("\nSELECT ';';", (0, 19)), (" SELECT 4 -- ;\n+ 1", (1, 11))];
        assert_eq!(parts, expected.map(|(text, place)| (text.to_owned(), place)));
        let mut file = Statements::of_file(Box::new(Pieces(vec!["SELECT 1; ", "SELECT 2"])), "x".into());
        assert_eq!(file.next().unwrap().unwrap().text, "SELECT 1; SELECT 2");
        assert!(file.next().unwrap().is_none());
    }

    #[test]
    fn errors_of_a_cluster_have_their_place_in_the_whole_text() {
        let part = Part { text: "SELECT a;\nSELECT b".into(), kind: Kind::Plain, place: (2, 5) };
        let error = |line, column| {
            let message = format!("no column at line {line}, column {column}");
            Error::Node(Failure { place: Some((line, column)), ..Failure::new(FailureKind::User, message) })
        };
        assert_eq!(part.locate(error(1, 8)).to_string(), "no column at line 3, column 13");
        assert_eq!(part.locate(error(2, 8)).to_string(), "no column at line 4, column 8");
    }

    fn parts(mut statements: Statements) -> Vec<(String, Kind)> {
        std::iter::from_fn(|| statements.next().unwrap()).map(|part| (part.text, part.kind)).collect()
    }

    #[test]
    fn backslash_terminators_and_help_are_found_across_pieces() {
        let pieces = vec!["SELECT 1\\g SELECT '\\G' \\", "G\n-- note\nhe", "lp abs\nSELECT 1 AS\nhelp\n; \\?"];
        let expected = [
            ("SELECT 1; ", Kind::Plain),
            (" SELECT '\\G' ; ", Kind::Vertical),
            ("\n-- note\n", Kind::Plain),
            ("help abs\n", Kind::Help),
            ("SELECT 1 AS\nhelp\n;", Kind::Plain),
            ("\\?", Kind::Help),
        ];
        assert_eq!(parts(Statements::of_pipe(Box::new(Pieces(pieces)))), expected.map(|(text, kind)| (text.to_owned(), kind)));
    }

    #[test]
    fn a_function_body_is_not_split() {
        let function = " CREATE FUNCTION f() RETURNS INT AS BEGIN RETURN 1; END";
        let found = parts(Statements::of_entry(&format!("SELECT 1;{function}\\G")));
        assert_eq!(found, [("SELECT 1;".to_owned(), Kind::Plain), (format!("{function}; "), Kind::Vertical)]);
    }
}
