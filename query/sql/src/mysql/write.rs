//! Statements in MySQL's dialect, written as Stoa reads them.

use std::ops::Range;

use stoa_admin::backquote_identifier;
use stoa_plan::types::internal::push_hex;

use super::{MySqlPart, MySqlStatement, MySqlToken};
use crate::dialect::StoredSql;

impl MySqlStatement<'_> {
    /// Its text, as the client wrote it.
    #[must_use]
    pub fn source(&self) -> String {
        let (first, last) = (self.parts.first().map_or(0, |part| part.place.start), self.end());
        String::from_utf8_lossy(&self.text[first..last]).into_owned()
    }

    fn end(&self) -> usize {
        self.parts.last().map_or(0, |part| part.place.end)
    }

    /// The statement in the engine's quoting. Variables stay references, which the binder resolves when it runs.
    #[must_use]
    pub fn to_sql(&self) -> String {
        self.normalized(|_| ())
    }

    /// As [`Self::to_sql`]; `ended` gets the offset at which each part ends.
    pub(super) fn normalized(&self, ended: impl FnMut(usize)) -> String {
        let loads = self.parts.first().is_some_and(|part| part.token.is("LOAD"));
        let is_plain = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let Ok(sql) = self.print(0..self.parts.len(), ended, &mut |token| {
            let mut out = String::new();
            match token {
                // In LOAD DATA it names a field that no column gets.
                MySqlToken::User(name) if loads => put_name(&mut out, "", &format!("@{name}")),
                MySqlToken::User(name) if is_plain(name) => out = format!("@{name}"),
                MySqlToken::User(name) => put_name(&mut out, "@", name),
                MySqlToken::System { scope: "", name } if is_plain(name) => out = format!("@@{name}"),
                MySqlToken::System { scope, name } if is_plain(scope) && is_plain(name) => out = format!("@@{scope}.{name}"),
                MySqlToken::System { name, .. } => put_name(&mut out, "@@session.", name),
                MySqlToken::Function(name) => out = format!("{name}()"),
                _ => {}
            }
            Ok::<_, std::convert::Infallible>(out)
        });
        let creates = self.parts.first().is_some_and(|part| part.token.is("CREATE") || part.token.is("ALTER"));
        sql + &creates.then(|| StoredSql::leading_settings(&self.text[self.end()..])).flatten().unwrap_or_default()
    }

    /// Writes some of its parts in Stoa's dialect; `value` writes variables and functions of the session.
    ///
    /// # Errors
    /// Those of `value`.
    pub fn sql<E>(&self, parts: Range<usize>, value: &mut dyn FnMut(&MySqlToken<'_>) -> Result<String, E>) -> Result<String, E> {
        self.print(parts, |_| (), value)
    }

    fn print<E>(
        &self,
        parts: Range<usize>,
        mut ended: impl FnMut(usize),
        value: &mut dyn FnMut(&MySqlToken<'_>) -> Result<String, E>,
    ) -> Result<String, E> {
        let mut out = String::with_capacity(self.end() - self.parts.first().map_or(0, |part| part.place.start) + 16);
        let mut last = parts.start.checked_sub(1).map_or(0, |before| self.parts[before].place.end);
        let (mut depth, mut in_list) = (0, parts.start == 0 && self.parts.first().is_some_and(|part| part.token.is("SELECT")));
        for (at, part) in self.parts.iter().enumerate().take(parts.end).skip(parts.start) {
            self.put_gap(&mut out, last, part);
            last = part.place.end;
            match &part.token {
                MySqlToken::Symbol(b'(') => depth += 1,
                MySqlToken::Symbol(b')') => depth -= 1,
                word @ MySqlToken::Word(_) if in_list => {
                    in_list = !["FROM", "INTO", "ORDER", "GROUP", "LIMIT"].iter().any(|end| word.is(end));
                }
                _ => {}
            }
            match &part.token {
                MySqlToken::System { .. } | MySqlToken::User(_) | MySqlToken::Function(_) => {
                    out.push_str(&value(&part.token)?);
                    if in_list && depth == 0 && self.is_item(at) {
                        put_name(&mut out, " AS ", &String::from_utf8_lossy(&self.text[part.place.clone()]));
                    }
                }
                // `x :> type`, as SingleStore casts.
                MySqlToken::Symbol(b':') if self.is_cast(at) => out.push_str("::"),
                MySqlToken::Symbol(b'>') if at > parts.start && self.is_cast(at - 1) => {}
                token => put(&mut out, token),
            }
            ended(out.len());
        }
        Ok(out)
    }

    /// Whether `:>` begins here.
    fn is_cast(&self, at: usize) -> bool {
        let symbol = |at: usize, symbol| self.parts.get(at).filter(|part| part.token == MySqlToken::Symbol(symbol));
        let before = at.checked_sub(1).and_then(|at| symbol(at, b'!'));
        let ends = symbol(at, b':').map(|part| part.place.end);
        ends.is_some() && before.is_none() && ends == symbol(at + 1, b'>').map(|part| part.place.start)
    }

    /// What was between two parts, as white space: lines and the settings of definitions are kept, other comments are left out.
    /// Parts that would be read as one are parted.
    fn put_gap(&self, out: &mut String, last: usize, part: &MySqlPart<'_>) {
        let gap = &self.text[last..part.place.start];
        let settings = StoredSql::leading_settings(gap).unwrap_or_default();
        out.push_str(&settings);
        out.extend(gap.iter().skip(settings.len()).map(|byte| if *byte == b'\n' { '\n' } else { ' ' }));
        let quoted = matches!(part.token, MySqlToken::Text(_) | MySqlToken::Bytes(_) | MySqlToken::Name(_));
        let glued = match (out.as_bytes().last(), &part.token) {
            (Some(b'-'), MySqlToken::Symbol(b'-')) => true,
            // `<@` and `^@` are operators.
            (Some(byte), MySqlToken::User(_) | MySqlToken::System { .. }) => !b" \n(,=+-*/".contains(byte),
            (Some(byte), _) => quoted && (byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'&' | b'\'') || *byte >= 0x80),
            (None, _) => false,
        };
        if glued {
            out.push(' ');
        }
    }

    /// Whether a part is a whole item of a SELECT list, which is shown under its own text.
    fn is_item(&self, at: usize) -> bool {
        let begins = at > 0
            && self.parts.iter().take(at).rev().find(|part| !part.token.is("ALL")).is_some_and(|part| is_start(&part.token));
        let ends = self.parts.get(at + 1).is_none_or(|part| {
            matches!(part.token, MySqlToken::Symbol(b','))
                || ["FROM", "LIMIT", "WHERE", "UNION"].iter().any(|word| part.token.is(word))
        });
        begins && ends
    }
}

fn is_start(token: &MySqlToken<'_>) -> bool {
    token.is("SELECT") || token.is("DISTINCT") || matches!(token, MySqlToken::Symbol(b','))
}

fn put(out: &mut String, token: &MySqlToken<'_>) {
    match token {
        // A word with a dollar could begin a string in Stoa's dialect.
        MySqlToken::Word(word) if word.bytes().any(|byte| byte == b'$') => put_name(out, "", &word.to_lowercase()),
        MySqlToken::Word(text) | MySqlToken::Number(text) => out.push_str(text),
        MySqlToken::Name(name) => put_name(out, "", name),
        MySqlToken::Text(text) => {
            out.push('\'');
            let mut rest = &text[..];
            while let Some((before, behind)) = rest.split_once('\'') {
                out.push_str(before);
                out.push_str("''");
                rest = behind;
            }
            out.push_str(rest);
            out.push('\'');
        }
        MySqlToken::Bytes(bytes) => {
            out.push_str("X'");
            push_hex(bytes, true, out);
            out.push('\'');
        }
        MySqlToken::Symbol(symbol) => out.push(char::from(*symbol)),
        MySqlToken::System { .. } | MySqlToken::User(_) | MySqlToken::Function(_) => {}
    }
}

fn put_name(out: &mut String, before: &str, name: &str) {
    out.push_str(before);
    out.push_str(&backquote_identifier(name));
}
