//! Reads an INSERT whose rows are constants, without the parser.

use std::borrow::Cow;

use stoa_plan::{DataType, Literal, Value};

use crate::lexeme::{ClockCall, Lexeme, Lexemes};

/// A name as it was written.
pub(crate) struct Word<'a> {
    value: &'a str,
    quoted: bool,
}

impl Word<'_> {
    /// The name that it stands for; `None` where folding it is not for here.
    pub(crate) fn folded(&self) -> Option<Cow<'_, str>> {
        match self.quoted {
            true => Some(Cow::Borrowed(self.value)),
            false => self.value.is_ascii().then(|| Cow::Owned(self.value.to_ascii_lowercase())),
        }
    }
}

/// The parts of an INSERT or REPLACE of plain literals.
pub(crate) struct Literals<'a> {
    /// It is a REPLACE.
    pub(crate) replace: bool,
    /// `None` if it is qualified or follows IGNORE. The parser reads such a statement.
    pub(crate) table: Option<Word<'a>>,
    pub(crate) columns: Vec<Word<'a>>,
    pub(super) rows: Vec<Vec<Constant<'a>>>,
    /// What follows the first row.
    pub(crate) after_first_row: Lexemes<'a>,
    /// What follows the rows.
    pub(crate) rest: Lexemes<'a>,
}

/// Makes a literal of its text.
type OfText<'a> = fn(&'a str) -> Constant<'a>;

/// A literal.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Constant<'a> {
    Null,
    Bool(bool),
    /// The digits, and whether a minus is before them.
    Number(&'a str, bool),
    /// The text, and whether the quotes in it are doubled yet.
    Text(&'a str, bool),
    Date(&'a str),
    Timestamp(&'a str),
    Time(&'a str),
    /// The digits of bytes.
    Bytes(&'a str),
    Clock(ClockCall),
    /// One that has been decoded, and is none of the above.
    Typed(&'a Literal),
}

impl<'a> Constant<'a> {
    pub(super) fn of(literal: &'a Literal) -> Constant<'a> {
        match &literal.value {
            Value::Null => Constant::Null,
            Value::Bool(value) => Constant::Bool(*value),
            Value::Str(text) if literal.ty == DataType::Utf8 => Constant::Text(text, false),
            _ => Constant::Typed(literal),
        }
    }
}

impl<'a> Literals<'a> {
    /// `INSERT INTO table [(columns)] VALUES (literal, ...), ...`; `None` if it begins otherwise.
    pub(crate) fn read(lexemes: Lexemes<'a>) -> Option<Literals<'a>> {
        let mut reader = Reader { rest: lexemes };
        let replace = reader.takes_word("REPLACE");
        if !replace && !reader.takes_word("INSERT") {
            return None;
        }
        let ignores = reader.takes_word("IGNORE");
        reader.takes_word("INTO").then_some(())?;
        let mut table = (!ignores).then_some(reader.name()?);
        if reader.takes(b'.') {
            reader.name()?;
            table = None;
        }
        let mut columns = Vec::new();
        if reader.takes(b'(') {
            columns = reader.list(Reader::name)?;
        }
        reader.takes_word("VALUES").then_some(())?;
        reader.takes(b'(').then_some(())?;
        let mut rows = vec![reader.list(Reader::constant)?];
        let after_first_row = reader.rest;
        while reader.takes(b',') {
            reader.takes(b'(').then_some(())?;
            rows.push(reader.list(Reader::constant)?);
        }
        Some(Literals { replace, table, columns, rows, after_first_row, rest: reader.rest })
    }
}

/// What is still to be read.
struct Reader<'a> {
    rest: Lexemes<'a>,
}

impl<'a> Reader<'a> {
    fn takes_if(&mut self, is_it: impl FnOnce(Lexeme<'a>) -> bool) -> bool {
        let mut rest = self.rest;
        let taken = rest.next().is_some_and(is_it);
        if taken {
            self.rest = rest;
        }
        taken
    }

    fn takes(&mut self, symbol: u8) -> bool {
        self.takes_if(|next| next == Lexeme::Symbol(symbol))
    }

    fn takes_word(&mut self, word: &str) -> bool {
        self.takes_if(|next| next.is(word))
    }

    /// What follows an opening parenthesis, up to the closing one.
    fn list<T>(&mut self, element: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut list = vec![element(self)?];
        while self.takes(b',') {
            list.push(element(self)?);
        }
        self.takes(b')').then_some(list)
    }

    /// A name that the parser takes for nothing else.
    fn name(&mut self) -> Option<Word<'a>> {
        const OTHERS: [&str; 9] = ["DEFAULT", "DIRECTORY", "FROM", "FUNCTION", "LOCAL", "SELECT", "TABLE", "VALUES", "WITH"];
        match self.rest.next()? {
            Lexeme::Name(value) => Some(Word { value, quoted: true }),
            Lexeme::Word(value) if !OTHERS.iter().any(|other| value.eq_ignore_ascii_case(other)) => {
                Some(Word { value, quoted: false })
            }
            _ => None,
        }
    }

    fn constant(&mut self) -> Option<Constant<'a>> {
        match self.rest.next()? {
            Lexeme::Text(text, doubled) => Some(Constant::Text(text, doubled)),
            Lexeme::Bytes(digits) => Some(Constant::Bytes(digits)),
            Lexeme::Number(digits) => Some(Constant::Number(digits, false)),
            Lexeme::Symbol(b'-') => match self.rest.next()? {
                Lexeme::Number(digits) => Some(Constant::Number(digits, true)),
                _ => None,
            },
            Lexeme::Symbol(b'(') => {
                let negative = self.takes(b'-');
                let Lexeme::Number(digits) = self.rest.next()? else { return None };
                self.takes(b')').then_some(Constant::Number(digits, negative))
            }
            word @ Lexeme::Word(_) => self.word(word),
            _ => None,
        }
    }

    fn word(&mut self, word: Lexeme<'a>) -> Option<Constant<'a>> {
        let plain = [("NULL", Constant::Null), ("TRUE", Constant::Bool(true)), ("FALSE", Constant::Bool(false))];
        if let Some((_, constant)) = plain.iter().find(|(name, _)| word.is(name)) {
            return Some(*constant);
        }
        let typed: [(&str, OfText<'a>); 3] =
            [("DATE", Constant::Date), ("TIMESTAMP", Constant::Timestamp), ("TIME", Constant::Time)];
        let Some((_, constant)) = typed.iter().find(|(name, _)| word.is(name)) else {
            return ClockCall::read(word, &mut self.rest).map(Constant::Clock);
        };
        match self.rest.next()? {
            Lexeme::Text(text, false) => Some(constant(text)),
            _ => None,
        }
    }
}
