//! The syntax of format strings: `%-08.2f` as in C and PostgreSQL, and `{:>8.2f}` as in DuckDB.

use crate::SqlError;

/// A part of a format string.
pub(super) enum Part<'a> {
    Text(&'a str),
    /// A specifier with its text.
    Field(Specifier, &'a str),
}

/// A width or precision.
#[derive(Clone, Copy)]
pub(super) enum Count {
    Constant(i64),
    /// The index of the argument that holds it.
    Argument(usize),
}

/// How one argument is formatted.
#[derive(Default)]
pub(super) struct Specifier {
    pub argument: usize,
    pub fill: Option<char>,
    pub alignment: Option<char>,
    /// The prefix of numbers that are not negative.
    pub sign: Option<char>,
    pub zeros: bool,
    pub thousands: bool,
    pub width: Option<Count>,
    pub precision: Option<Count>,
    pub conversion: Option<char>,
    pub in_braces: bool,
}

/// Parses a format string whose specifiers start with `%`, or are in braces.
pub(super) fn parse(format: &str, braces: bool) -> Result<Vec<Part<'_>>, SqlError> {
    let marks: &[char] = if braces { &['{', '}'] } else { &['%'] };
    let (mut parts, mut reader) = (vec![], Reader { rest: format, next: 0 });
    while let Some(at) = reader.rest.find(marks) {
        let (before, field) = reader.rest.split_at(at);
        let (mark, rest) = field.split_at(1);
        reader.rest = rest;
        parts.push(Part::Text(before));
        if reader.take(mark).is_some() || mark == "}" {
            parts.push(Part::Text(mark));
            continue;
        }
        let Some(specifier) = (if braces { reader.braces() } else { reader.percent() }) else {
            let end = field.len() - reader.rest.len() + reader.rest.chars().next().map_or(0, char::len_utf8);
            return Err(SqlError::unsupported(format!("the format specifier '{}'", &field[..end])));
        };
        parts.push(Part::Field(specifier, &field[..field.len() - reader.rest.len()]));
    }
    parts.push(Part::Text(reader.rest));
    Ok(parts)
}

struct Reader<'a> {
    rest: &'a str,
    /// The argument of the next specifier without a position.
    next: usize,
}

impl Reader<'_> {
    /// Consumes the next character if it is one of these.
    fn take(&mut self, any: &str) -> Option<char> {
        let found = self.rest.chars().next().filter(|next| any.contains(*next))?;
        self.rest = &self.rest[found.len_utf8()..];
        Some(found)
    }

    fn number(&mut self) -> Option<u32> {
        let rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = self.rest[..self.rest.len() - rest.len()].parse().ok()?;
        self.rest = rest;
        Some(number)
    }

    fn argument(&mut self, index: Option<u32>) -> usize {
        let index = index.map_or(self.next, |index| index as usize);
        self.next = index + 1;
        index
    }

    /// `2$`, as an index from 0.
    fn position(&mut self) -> Option<u32> {
        let start = self.rest;
        let index = self.number().filter(|_| self.take("$").is_some()).and_then(|position| position.checked_sub(1));
        if index.is_none() {
            self.rest = start;
        }
        index
    }

    /// `8`, `*` or `*2$`.
    fn percent_count(&mut self) -> Option<Count> {
        if self.take("*").is_none() {
            return Some(Count::Constant(self.number()?.into()));
        }
        let position = self.position();
        Some(Count::Argument(self.argument(position)))
    }

    /// `[position$][flags][width][.precision][length]conversion`
    fn percent(&mut self) -> Option<Specifier> {
        let (position, mut specifier) = (self.position(), Specifier::default());
        while let Some(flag) = self.take("-+ 0,'") {
            match flag {
                '-' => specifier.alignment = Some('<'),
                '+' | ' ' => specifier.sign = specifier.sign.max(Some(flag)),
                '0' => specifier.zeros = true,
                _ => specifier.thousands = true,
            }
        }
        specifier.width = self.percent_count();
        specifier.precision = self.take(".").map(|_| self.percent_count().unwrap_or(Count::Constant(0)));
        // Values carry their own size, so C's length modifiers add nothing.
        while self.take("lz").is_some() {}
        specifier.conversion = Some(self.take("diusfFeEgGxXocIL")?);
        Some(Specifier { argument: self.argument(position), ..specifier })
    }

    /// `8`, `{}` or `{2}`.
    fn brace_count(&mut self) -> Option<Count> {
        let Some((inner, rest)) = self.rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) else {
            return Some(Count::Constant(self.number()?.into()));
        };
        let index = if inner.is_empty() { None } else { Some(inner.parse().ok()?) };
        self.rest = rest;
        Some(Count::Argument(self.argument(index)))
    }

    /// `[index][:[[fill]alignment][sign][0][width][,][.precision][conversion]]}`
    fn braces(&mut self) -> Option<Specifier> {
        let index = self.number();
        let mut specifier = Specifier { argument: self.argument(index), in_braces: true, ..Specifier::default() };
        if self.take(":").is_some() {
            let mut characters = self.rest.chars();
            if let Some(fill) = characters.next().filter(|fill| *fill != '}' && characters.as_str().starts_with(['<', '>', '^']))
            {
                (specifier.fill, self.rest) = (Some(fill), characters.as_str());
            }
            specifier.alignment = self.take("<>^");
            specifier.sign = self.take("+- ").filter(|sign| *sign != '-');
            specifier.thousands = self.take(",").is_some();
            specifier.zeros = self.take("0").is_some();
            specifier.width = self.brace_count();
            specifier.thousands |= self.take(",").is_some();
            if self.take(".").is_some() {
                specifier.precision = Some(self.brace_count()?);
            }
            specifier.conversion = self.take("dsfFeEgGxXobc");
        }
        self.take("}").map(|_| specifier)
    }
}
