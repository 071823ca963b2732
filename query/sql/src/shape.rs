//! The shape of a text: what is left of it without the values of its literals and parameters. Statements of one shape share a plan.
//!
//! A shape is found without the parser's tokenizer, in a fraction of a microsecond. What may not be read so has no literals: its shape is the
//! whole text. Comments and a final semicolon are not part of a shape, and the sign of a number belongs to its value.

mod list;
mod rows;

use std::borrow::Cow;
use std::ops::Range;

use sqlparser::tokenizer::Location;
use stoa_plan::{DataType, Literal, Value};

use crate::{Dialect, Source};

/// Stands in the place of a literal: no text has it.
const LITERAL: char = '\u{1}';
/// A longer shape is seldom asked again with other values.
const MAX_KEY: usize = 1 << 14;
/// Copying the values of a longer text takes more time than compiling it.
const MAX_TEXT: usize = 1 << 20;
/// The most literals that become parameters. A long INSERT with more is decoded faster from its text.
pub(crate) const MAX_LITERALS: usize = 256;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shape {
    key: String,
    dialect: Dialect,
    /// The literals, in their order. Those of parameters are NULL until they are given.
    pub(crate) literals: Vec<Literal>,
    /// Where each begins in the text behind the name of its dialect, in bytes.
    places: Vec<usize>,
    /// Which of them are parameters.
    parameters: Vec<usize>,
    /// Whether the parameters still lack their values.
    unbound: bool,
    /// The text of the numbers that their value does not determine, such as `1e3`, `007` and `-1`, by their index.
    pub(crate) spellings: Vec<(usize, String)>,
    /// Whether it comes from [`Shape::under`].
    internal: bool,
    /// How many of the first literals are the cells of a VALUES list of constants. The key has only its first row.
    pub(crate) cells: usize,
    /// The literals of an IN list whose exact length is not in the key.
    pub(crate) list: Range<usize>,
    /// The text was not taken apart.
    pub(crate) is_whole: bool,
}

impl Source<'_> {
    /// As [`Shape::of`].
    #[must_use]
    pub fn shape(self) -> Shape {
        Shape::beginning(self, &["SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "REPLACE", "MERGE"])
    }

    /// As [`Shape::of_change`].
    pub(crate) fn shape_of_change(self) -> Shape {
        Shape::beginning(self, &["UPDATE", "DELETE"])
    }
}

impl Shape {
    /// The shape of a text that is a query or DML.
    #[must_use]
    pub fn of(text: &str) -> Shape {
        Source::of(text).shape()
    }

    /// The shape of a text that changes rows where they are.
    #[must_use]
    pub fn of_change(text: &str) -> Shape {
        Source::of(text).shape_of_change()
    }

    /// The same for another use of the text.
    #[must_use]
    pub fn under(&self, name: &str) -> Shape {
        Shape { key: format!("{name} {}", self.key), internal: true, ..self.clone() }
    }

    /// Whether it comes from [`Shape::under`]. A statement whose text equals such a key must not find its plans.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.internal
    }

    /// Whether it has parameters without values.
    #[must_use]
    pub fn is_unbound(&self) -> bool {
        self.unbound
    }

    fn beginning(source: Source<'_>, words: &[&str]) -> Shape {
        let Source { text, dialect, .. } = source;
        let whole = || Shape { key: text.to_owned(), dialect, is_whole: true, ..Shape::default() };
        let mut reader =
            Reader { text, at: 0, copied: 0, is_insert: false, first_list: None, shape: Shape { dialect, ..Shape::default() } };
        if text.len() <= MAX_TEXT && reader.read(words).is_some() { reader.shape } else { whole() }
    }

    /// The dialect of the text.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Identifies the plans of this shape, together with [`Shape::dialect`].
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The shape of a prepared statement with values for its parameters; `None` if it has another number of them.
    #[must_use]
    pub fn with_values(&self, values: &[Literal]) -> Option<Shape> {
        // The key of a text that was not taken apart would not have the values of its parameters.
        if self.literals.is_empty() && self.key.contains('?') {
            return None;
        }
        let literals = self.literals_with(values)?.into_owned();
        Some(Shape { literals, unbound: false, ..self.clone() })
    }

    /// Its literals, in their order.
    #[must_use]
    pub fn literals(&self) -> &[Literal] {
        &self.literals
    }

    /// The literals of [`Shape::with_values`], without a copy of the rest.
    #[must_use]
    pub fn literals_with<'a>(&self, values: &'a [Literal]) -> Option<Cow<'a, [Literal]>> {
        if self.parameters.len() != values.len() {
            return None;
        }
        if self.literals.len() == values.len() {
            return Some(Cow::Borrowed(values));
        }
        let mut literals = self.literals.clone();
        self.parameters.iter().zip(values).for_each(|(at, value)| literals[*at] = value.clone());
        Some(Cow::Owned(literals))
    }

    /// The shape of the text after its VALUES list of constants.
    pub(crate) fn without_cells(&self) -> Shape {
        let spellings = self.spellings.iter().map(|(at, spelling)| (at - self.cells, spelling.clone())).collect();
        Shape { literals: self.literals[self.cells..].to_vec(), spellings, dialect: self.dialect, ..Shape::default() }
    }

    /// Where the literals are for the parser, which counts lines and characters.
    pub(crate) fn locations(&self, text: &str) -> Vec<Location> {
        let text = Source::of(text).text;
        let mut found = Vec::with_capacity(self.places.len());
        let (mut line, mut column, mut places) = (1, 1, self.places.iter().peekable());
        for (at, character) in text.char_indices() {
            let Some(place) = places.peek() else { break };
            if at == **place {
                found.push(Location { line, column });
                places.next();
            }
            (line, column) = if character == '\n' { (line + 1, 1) } else { (line, column + 1) };
        }
        found
    }
}

fn in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// The text before this position is in the key.
    copied: usize,
    /// In a query, the spelling of a VALUES list can name a column.
    is_insert: bool,
    /// Where in the key the first list of literals may begin.
    first_list: Option<usize>,
    shape: Shape,
}

impl Reader<'_> {
    /// Reads a text that begins with one of the words; `None` if a part of it could mean something else to the parser.
    fn read(&mut self, words: &[&str]) -> Option<()> {
        self.skip_blanks()?;
        self.copied = self.at;
        let rest = &self.text[self.at..];
        let first = words.iter().find(|word| rest.get(..word.len()).is_some_and(|own| own.eq_ignore_ascii_case(word)))?;
        self.is_insert = matches!(*first, "INSERT" | "REPLACE");
        self.shape.key.reserve(rest.len().min(MAX_KEY));
        while let Some(byte) = self.text.as_bytes().get(self.at) {
            self.part(*byte)?;
            self.is_within_limits().then_some(())?;
        }
        self.shape.key.push_str(self.text[self.copied..].trim_ascii_end());
        if let Some(from) = self.first_list.filter(|_| self.shape.cells == 0) {
            self.shape.fold_list(from);
        }
        Some(())
    }

    /// A long text has a shape if its length comes from a few values, or from rows of `?`.
    fn is_within_limits(&self) -> bool {
        let Shape { key, literals, parameters, .. } = &self.shape;
        self.text.len() <= MAX_KEY
            || key.len() + self.at - self.copied <= MAX_KEY && literals.len() - parameters.len() <= MAX_LITERALS
    }

    fn part(&mut self, byte: u8) -> Option<()> {
        let (bytes, start) = (self.text.as_bytes(), self.at);
        let next = bytes.get(start + 1).copied().unwrap_or_default();
        match byte {
            b'\'' => self.string().map(|value| self.add(value, start, start))?,
            b'x' | b'X' if next == b'\'' => self.bytes().map(|value| self.add(value, start, start))?,
            b'0'..=b'9' => self.number().map(|value| self.add(value, start, start))?,
            b'-' if next.is_ascii_digit() && self.expects_operand() => self.negative_number()?,
            b'.' if next.is_ascii_digit() => return None,
            b'?' => {
                self.at += 1;
                self.shape.unbound = true;
                self.shape.parameters.push(self.shape.literals.len());
                self.add(Literal { ty: DataType::Null, value: Value::Null }, start, start);
            }
            b'"' | b'`' => self.at += 2 + bytes[start + 1..].iter().position(|other| *other == byte)?,
            b'@' if next.is_ascii_alphabetic() || matches!(next, b'@' | b'_') => self.at += 1,
            // Operators, and strings in dollars or with escapes.
            b'$' | b'#' | b'\\' | b'@' | 1 => return None,
            b';' => {
                self.at += 1;
                self.skip_blanks()?;
                (self.at == bytes.len()).then(|| self.end_at(start))?;
            }
            b'-' | b'/' if matches!([byte, next], [b'-', b'-'] | [b'/', b'*']) => self.comments()?,
            byte if in_word(byte) => {
                self.at += bytes[start..].iter().take_while(|byte| in_word(**byte)).count();
                // The mark of another kind of string, such as `e'\n'`.
                (bytes.get(self.at) != Some(&b'\'')).then_some(())?;
                if self.is_insert && self.shape.literals.is_empty() && bytes[start..self.at].eq_ignore_ascii_case(b"VALUES") {
                    self.values();
                }
            }
            _ => self.at += 1,
        }
        Some(())
    }

    /// Adds a literal that began at `start`, and has its token at `place`.
    fn add(&mut self, value: Literal, start: usize, place: usize) {
        self.shape.key.push_str(&self.text[self.copied..start]);
        if self.first_list.is_none() && list::opens_list(&self.shape.key) {
            self.first_list = Some(self.shape.key.len() - 1);
        }
        self.shape.key.push(LITERAL);
        self.copied = self.at;
        self.shape.literals.push(value);
        self.shape.places.push(place);
    }

    fn end_at(&mut self, end: usize) {
        self.shape.key.push_str(self.text[self.copied..end].trim_ascii_end());
        self.copied = self.at;
    }

    /// Skips white space and comments. Versioned and nested comments are left to the parser.
    fn skip_blanks(&mut self) -> Option<()> {
        loop {
            let rest = self.text[self.at..].trim_start_matches([' ', '\t', '\n', '\r']);
            self.at = self.text.len() - rest.len();
            self.at += match rest.as_bytes() {
                [b'/', b'*', b'!', ..] => return None,
                [b'/', b'*', ..] => rest[2..].find("*/").filter(|end| !rest[2..end + 3].contains("/*"))? + 4,
                [b'-', b'-', b' ', ..] => {
                    let line = rest.split('\n').next().unwrap_or(rest);
                    (!line.trim_end_matches('\r').contains('\r')).then_some(line.len())?
                }
                [b'-', b'-', ..] => return None,
                _ => return Some(()),
            };
        }
    }

    fn comments(&mut self) -> Option<()> {
        let start = self.at;
        // After an operator, the tokenizer may take them for a part of it.
        let before = *self.text.as_bytes()[..start].last()?;
        (in_word(before) || before.is_ascii_whitespace() || b"(),'\"`".contains(&before)).then_some(())?;
        self.skip_blanks()?;
        let is_last = self.text.as_bytes().get(self.at).is_none_or(|next| *next == b';');
        // In MySQL's dialect, the distances between the tokens of a select item are part of its name.
        if is_last || !self.shape.dialect.is_mysql() {
            self.end_at(start);
            self.shape.key.extend((!is_last).then_some(' '));
        }
        Some(())
    }

    /// Whether a minus here is a sign.
    fn expects_operand(&self) -> bool {
        match self.text.as_bytes()[self.copied..self.at] {
            [.., b'(' | b','] => true,
            [.., b'(' | b',' | b'=' | b'<' | b'>' | b'+' | b'-' | b'*', b' '] => true,
            [.., before, b'='] => in_word(before) || matches!(before, b' ' | b'`' | b'"'),
            _ => false,
        }
    }

    fn negative_number(&mut self) -> Option<()> {
        let start = self.at;
        self.at += 1;
        let Literal { ty, value } = self.number()?;
        let negated = match value {
            Value::Int(value @ 1..) => Value::Int(-value),
            Value::Decimal(value @ 1..) => Value::Decimal(-value),
            Value::Float(value) if value > 0.0 => Value::Float(-value),
            value => {
                self.add(Literal { ty, value }, start + 1, start + 1);
                return Some(());
            }
        };
        // A negative parameter is bound in parentheses, so `-2 ^ 2` differs from `? ^ 2`.
        self.shape.spellings.retain(|(at, _)| *at != self.shape.literals.len());
        self.shape.spellings.push((self.shape.literals.len(), self.text[start..self.at].to_owned()));
        self.add(Literal { ty, value: negated }, start, start + 1);
        Some(())
    }

    fn bytes(&mut self) -> Option<Literal> {
        let start = self.at;
        let digits = self.text[start + 2..].split_once('\'')?.0;
        let bytes = crate::constants::bytes(digits)?;
        self.at += digits.len() + 3;
        (self.text.as_bytes().get(self.at) != Some(&b'\'')).then_some(())?;
        if self.text[start..self.at].contains(|own: char| own.is_ascii_lowercase()) {
            self.shape.spellings.push((self.shape.literals.len(), self.text[start..self.at].to_owned()));
        }
        Some(Literal { ty: DataType::Binary, value: Value::Bytes(bytes) })
    }

    fn string(&mut self) -> Option<Literal> {
        let rest = &self.text[self.at + 1..];
        let (mut end, mut doubled) = (0, false);
        loop {
            end += rest[end..].find('\'')?;
            if rest.as_bytes().get(end + 1) != Some(&b'\'') {
                break;
            }
            (end, doubled) = (end + 2, true);
        }
        self.at += end + 2;
        let text = if doubled { rest[..end].replace("''", "'") } else { rest[..end].to_owned() };
        Some(Literal { ty: DataType::Utf8, value: Value::Str(text) })
    }

    fn number(&mut self) -> Option<Literal> {
        let bytes = &self.text.as_bytes()[self.at..];
        let is_part = |(at, byte): &(usize, &u8)| {
            byte.is_ascii_digit()
                || matches!(byte, b'.' | b'e' | b'E')
                || matches!((byte, bytes[at - 1]), (b'-' | b'+', b'e' | b'E'))
        };
        let length = 1 + bytes.iter().enumerate().skip(1).take_while(is_part).count();
        // `2.` is a DECIMAL, but a parameter of the same type and value is bound as an integer.
        if bytes.get(length).is_some_and(|byte| in_word(*byte)) || bytes[length - 1] == b'.' {
            return None;
        }
        let digits = &self.text[self.at..self.at + length];
        self.at += length;
        if matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..]) || digits.contains(['e', 'E']) {
            self.shape.spellings.push((self.shape.literals.len(), digits.to_owned()));
        }
        crate::constants::number(digits).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_one_shape_differ_in_literals() {
        let shape = |text: &str| Shape::of(text);
        let one = shape("SELECT a FROM t1 WHERE b = 17 AND c = 'it''s'");
        assert_eq!(one.key(), "SELECT a FROM t1 WHERE b = \u{1} AND c = \u{1}");
        assert_eq!(one.key(), shape("SELECT a FROM t1 WHERE b = 2.5e3 AND c = ''").key());
        assert_eq!(one.literals[1].value, Value::Str("it's".into()));
        let text = "SELECT 'é',\n 12 FROM t";
        let places: Vec<(u64, u64)> = shape(text).locations(text).iter().map(|place| (place.line, place.column)).collect();
        assert_eq!(places, [(1, 8), (2, 2)]);
        for whole in ["SET @a = 1", "SELECT e'0'", "SELECT 1 /*! 2 */", "SELECT 1_000", "SELECT 1; SELECT 2", "SELECT 'a"] {
            assert_eq!((shape(whole).key(), shape(whole).literals.len()), (whole, 0), "{whole}");
        }
        let int = |value| Literal { ty: DataType::Int64, value: Value::Int(value) };
        let prepared = shape("SELECT a FROM t1 WHERE b = ? AND c = 'x'").with_values(&[int(5)]).unwrap();
        assert_eq!((prepared.key(), &prepared.literals[0]), (one.key(), &int(5)));
        assert_eq!(shape("SELECT ?").with_values(&[]), None);
    }

    #[test]
    fn the_rows_of_values_are_not_part_of_a_shape() {
        let one = Shape::of("INSERT INTO t VALUES (1, 'a') ON DUPLICATE KEY UPDATE n = 2");
        let more = Shape::of("INSERT INTO t VALUES(-1.5,null),\n (?, X'00') ON DUPLICATE KEY UPDATE n = 007;");
        assert_eq!((one.key(), one.cells, more.cells), (more.key(), 2, 4));
        assert_eq!(more.without_cells().spellings, [(0, "007".to_owned())]);
        for rows in [
            "(1), (now())",
            "(now())",
            "(1, now()), (2, now(3))",
            "(1), (2, 3)",
            "(-0)",
            "(1 + 2)",
            "(nullif(1, 2))",
            "('a' 'b')",
            "()",
        ] {
            assert_eq!(Shape::of(&format!("INSERT INTO t VALUES {rows}")).cells, 0, "{rows}");
        }
    }

    #[test]
    fn lists_of_similar_length_have_one_shape() {
        let shape =
            |items: usize| Shape::of(&format!("SELECT a FROM t WHERE b = 1 AND c in ({}) LIMIT 3", vec!["7"; items].join(", ")));
        assert_eq!((shape(5).key(), shape(16).list), (shape(16).key(), 1..17));
        for (short, long) in [(1, 2), (4, 5), (16, 17), (300, 301)] {
            assert_ne!(shape(short).key(), shape(long).key());
        }
        for other in ["min(1, 2)", "a IN (1, 2,3)", "a IN (1, 2 + 3)", "a IN (1, NULL)", "\"IN (\u{1}, \u{1})\", 1, 2"] {
            assert_eq!(Shape::of(&format!("SELECT {other}")).list, 0..0, "{other}");
        }
    }

    #[test]
    fn what_drivers_add_is_not_part_of_a_shape() {
        for text in [
            "SELECT a FROM t WHERE b = 1 AND c = @c;",
            " /* trace 17 */ SELECT a FROM t WHERE b = -1 AND c = @c /* it's */ ; -- done",
            "-- one\nSELECT /*+ MAX_EXECUTION_TIME(5) */ a FROM t -- two\r\n WHERE b = -1.5 AND c = @c\n",
            "SELECT a FROM t WHERE b = X'00ff' AND c = @c",
        ] {
            assert_eq!(Shape::of(text).key(), "SELECT a FROM t WHERE b = \u{1} AND c = @c", "{text}");
        }
        assert_eq!(
            Shape::of("SELECT a -1, b - -2").literals.iter().map(|own| &own.value).collect::<Vec<_>>(),
            [&Value::Int(1), &Value::Int(-2)]
        );
    }
}
