//! Statements of a text that comes bit by bit: those that are whole are run before the next bit is there, so that a pipe may stay open and
//! a dump need not fit into memory.

use std::io::{self, Read};
use std::path::PathBuf;

use stoa_error::internal::Position;
use stoa_error::{Failure, FailureKind};
use stoa_sql::internal::awaits_function_end;

use crate::copied_rows::CopiedRows;
use crate::{Error, Result};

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
    over: bool,
    /// Lines in front of the buffer, and characters on its first line.
    place: (u64, u64),
}

/// Some statements, with the place of their text in the whole one.
pub(crate) struct Part {
    pub text: String,
    place: (u64, u64),
}

impl Statements {
    /// Reads from a file, whose text is there.
    pub fn of_file(input: Box<dyn Read>, name: PathBuf) -> Statements {
        let input = Box::new(CopiedRows::new(input));
        Statements { input, name, piped: vec![], buffer: vec![], scan: Scan::default(), over: false, place: (0, 0) }
    }

    /// Reads what others write, as they do.
    pub fn of_pipe(input: Box<dyn Read>) -> Statements {
        Statements { piped: vec![0; PIPED], ..Statements::of_file(input, "standard input".into()) }
    }

    /// The next statements that are whole, as many as there are; at the end what is left.
    pub fn next(&mut self) -> Result<Option<Part>> {
        while !self.over {
            let (before, mut end) = (self.buffer.len(), None);
            self.fill()?;
            if !self.over {
                end = self.scan.go_on(&self.buffer[before..]).map(|end| before + end);
            }
            let is_in_function = |end: &usize| std::str::from_utf8(&self.buffer[..*end]).is_ok_and(awaits_function_end);
            if let Some(end) = end.filter(|end| !is_in_function(end)) {
                return self.part(end).map(Some);
            }
        }
        if self.buffer.trim_ascii().is_empty() { Ok(None) } else { self.part(self.buffer.len()).map(Some) }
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

    fn part(&mut self, end: usize) -> Result<Part> {
        let rest = self.buffer.split_off(end);
        let text = String::from_utf8(std::mem::replace(&mut self.buffer, rest)).map_err(|_| {
            let what = io::Error::new(io::ErrorKind::InvalidData, "the text is not UTF-8");
            Error::File { path: self.name.clone(), source: what }
        })?;
        let text = without_restrictions(text);
        let place = self.place;
        let (last, lines) = (text.rsplit('\n').next().unwrap_or_default(), text.matches('\n').count() as u64);
        let before = if lines > 0 { 0 } else { place.1 };
        self.place = (place.0 + lines, before + last.chars().count() as u64);
        Ok(Part { text, place })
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

/// What the scan of a text is in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Inside {
    /// Words and signs.
    #[default]
    Statement,
    /// Quotes of this kind. One that is written twice ends them and begins them again.
    Quotes(u8),
    /// `E'...'`, where a backslash makes text of a quote.
    Escapes {
        escaped: bool,
    },
    /// Behind the quote that ended them, unless it comes twice.
    EscapesEnded,
    Line,
    Comment {
        depth: u32,
    },
    /// `$name`, which a `$` makes the beginning of a text.
    Dollar {
        name: Vec<u8>,
    },
    /// `$name$...`: until the same comes again.
    Dollars {
        name: Vec<u8>,
        last: Vec<u8>,
    },
}

/// Finds the ends of statements: semicolons that are in no quotes and no comment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scan {
    inside: Inside,
    /// The last byte, 0 once it has had its part.
    last: u8,
    /// Letters of the word that the last byte is of.
    word: usize,
}

impl Scan {
    /// Goes on over more text. The end of the last statement that ends there, if one does.
    pub fn go_on(&mut self, text: &[u8]) -> Option<usize> {
        let mut end = None;
        for (at, byte) in text.iter().enumerate() {
            if self.step(*byte) {
                end = Some(at + 1);
            }
        }
        end
    }

    /// Whether a statement ends here.
    fn step(&mut self, byte: u8) -> bool {
        let last = std::mem::replace(&mut self.last, byte);
        match &mut self.inside {
            Inside::Statement => return self.statement(last, byte),
            Inside::Quotes(quote) if byte == *quote => self.leave(),
            Inside::Quotes(_) => {}
            Inside::Escapes { escaped } if *escaped => *escaped = false,
            Inside::Escapes { escaped } if byte == b'\\' => *escaped = true,
            Inside::Escapes { .. } if byte == b'\'' => self.inside = Inside::EscapesEnded,
            Inside::Escapes { .. } => {}
            Inside::EscapesEnded if byte == b'\'' => self.inside = Inside::Escapes { escaped: false },
            Inside::EscapesEnded => {
                self.leave();
                return self.statement(0, byte);
            }
            Inside::Line if byte == b'\n' => self.leave(),
            Inside::Line => {}
            Inside::Comment { depth } => match (last, byte) {
                (b'*', b'/') if *depth == 1 => self.leave(),
                (b'*', b'/') => (*depth, self.last) = (*depth - 1, 0),
                (b'/', b'*') => (*depth, self.last) = (*depth + 1, 0),
                _ => {}
            },
            Inside::Dollar { name } if byte == b'$' => {
                name.push(b'$');
                self.inside = Inside::Dollars { name: std::mem::take(name), last: vec![] };
            }
            Inside::Dollar { name } if is_word(byte) => name.push(byte),
            Inside::Dollar { .. } => {
                self.leave();
                return self.statement(0, byte);
            }
            Inside::Dollars { name, last } => {
                last.push(byte);
                if last.ends_with(name) {
                    self.leave();
                } else if last.len() > 2 * name.len() {
                    last.drain(..name.len());
                }
            }
        }
        false
    }

    fn leave(&mut self) {
        (self.inside, self.last, self.word) = (Inside::Statement, 0, 0);
    }

    fn statement(&mut self, last: u8, byte: u8) -> bool {
        let word = std::mem::replace(&mut self.word, 0);
        self.last = byte;
        match (last, byte) {
            (b'e' | b'E', b'\'') if word == 1 => self.inside = Inside::Escapes { escaped: false },
            (_, b'\'' | b'"' | b'`') => self.inside = Inside::Quotes(byte),
            (b'-', b'-') => self.inside = Inside::Line,
            (b'/', b'*') => (self.inside, self.last) = (Inside::Comment { depth: 1 }, 0),
            (_, b'$') if word == 0 => self.inside = Inside::Dollar { name: vec![b'$'] },
            (_, byte) if is_word(byte) || byte == b'$' => self.word = word + 1,
            _ => return byte == b';',
        }
        false
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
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
        let part = Part { text: "SELECT a;\nSELECT b".into(), place: (2, 5) };
        let error = |line, column| {
            let message = format!("no column at line {line}, column {column}");
            Error::Node(Failure { place: Some((line, column)), ..Failure::new(FailureKind::User, message) })
        };
        assert_eq!(part.locate(error(1, 8)).to_string(), "no column at line 3, column 13");
        assert_eq!(part.locate(error(2, 8)).to_string(), "no column at line 4, column 8");
    }

    #[test]
    fn semicolons_in_quotes_and_comments_end_nothing() {
        for (text, end) in [
            ("select ';' , \";\", `;`; x", Some(22)),
            ("select 'it''s;'", None),
            (r"select E'a\';' ; x", Some(16)),
            (r"select E'a''b\';'", None),
            (r"select name'\'; x", Some(15)),
            ("/* ; /* ; */ ; */ select 1; x", Some(27)),
            ("select 1 /*/ ; */; x", Some(18)),
            ("select $$ ; $$, $a$ ; $$ ; $a$, $1; x", Some(35)),
            ("select a$b$ ; x", Some(13)),
            ("select 1 -- ; \n ; x", Some(17)),
            ("select 4 - -1 / 2 * 3; x", Some(22)),
        ] {
            assert_eq!(Scan::default().go_on(text.as_bytes()), end, "{text}");
            let mut scan = Scan::default();
            let bytes = text.as_bytes().iter().enumerate();
            let one_by_one = bytes.filter_map(|(at, byte)| scan.go_on(&[*byte]).map(|_| at + 1)).last();
            assert_eq!(one_by_one, end, "{text}");
        }
    }
}
