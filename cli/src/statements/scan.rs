//! Finds the ends of statements byte by byte, without parsing them.

use stoa_sql::internal::awaits_function_end;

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

/// Finds the ends of statements: `;`, `\g` and `\G` outside quotes and comments.
#[derive(Clone, Debug, Default)]
pub(super) struct Scan {
    inside: Inside,
    /// The last byte, 0 once it has had its part.
    last: u8,
    /// Letters of the word that the last byte is of.
    word: usize,
    /// Zero until a statement has anything but spaces and comments.
    pending: usize,
}

/// Whether a text ends with a complete statement, apart from spaces and comments.
pub(crate) fn ends_statement(text: &str) -> bool {
    let mut scan = Scan::default();
    let ends = text.bytes().filter(|byte| scan.step(*byte)).count();
    let is_outside = scan.is_between_statements() && matches!(scan.inside, Inside::Statement | Inside::Line);
    ends > 0 && is_outside && !awaits_function_end(text)
}

impl Scan {
    /// Whether the next statement has not begun.
    pub fn is_between_statements(&self) -> bool {
        self.pending == 0
    }

    /// Takes the next byte, and returns whether a statement ends with it.
    pub fn step(&mut self, byte: u8) -> bool {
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

    /// The two bytes that open a comment begin no statement.
    fn enter_comment(&mut self, comment: Inside) {
        (self.inside, self.last, self.pending) = (comment, 0, self.pending.saturating_sub(2));
    }

    fn leave(&mut self) {
        (self.inside, self.last, self.word) = (Inside::Statement, 0, 0);
    }

    fn statement(&mut self, last: u8, byte: u8) -> bool {
        let word = std::mem::replace(&mut self.word, 0);
        self.last = byte;
        self.pending += usize::from(!byte.is_ascii_whitespace());
        match (last, byte) {
            (_, b';') | (b'\\', b'g' | b'G') => {
                self.pending = 0;
                return true;
            }
            (b'\\', b'\\') => self.last = 0,
            (b'e' | b'E', b'\'') if word == 1 => self.inside = Inside::Escapes { escaped: false },
            (_, b'\'' | b'"' | b'`') => self.inside = Inside::Quotes(byte),
            (b'-', b'-') => self.enter_comment(Inside::Line),
            (b'/', b'*') => self.enter_comment(Inside::Comment { depth: 1 }),
            (_, b'$') if word == 0 => self.inside = Inside::Dollar { name: vec![b'$'] },
            (_, byte) if is_word(byte) || byte == b'$' => self.word = word + 1,
            _ => {}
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

    #[test]
    fn terminators_in_quotes_and_comments_end_nothing() {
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
            (r"select 1\G x", Some(10)),
            (r"select $1\g x", Some(11)),
            (r#"select '\G', "\G", `\g`, E'\\\G', $$\G$$ /* \G */ \\G -- \G"#, None),
        ] {
            let mut scan = Scan::default();
            assert_eq!(text.bytes().zip(1..).filter_map(|(byte, at)| scan.step(byte).then_some(at)).last(), end, "{text}");
        }
    }

    #[test]
    fn a_statement_ends_with_a_terminator_outside_quotes_and_comments() {
        assert!(ends_statement("select 1;"));
        assert!(ends_statement("select ';' ; -- done;"));
        assert!(!ends_statement("select 1"));
        assert!(!ends_statement("create function f() returns int as begin return 1;"));
        assert!(ends_statement("create function f() returns int as begin return 1;\nend;"));
        assert!(!ends_statement("select ';"));
        assert!(!ends_statement("select 1 -- ;"));
        assert!(ends_statement("select 1 /* don't; */; /**/"));
        assert!(!ends_statement("select 1 /* ; */"));
        assert!(!ends_statement("select 1; /*/"));
        assert!(ends_statement(r"select 1\G -- done") && ends_statement(r"select $$'$$\g"));
        for text in ["select 1; -", "select 1; ''", "select 1; select 2", "-- note", "select $$;"] {
            assert!(!ends_statement(text), "{text}");
        }
    }
}
