//! Finds calls of sequence functions among tokens.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::is_one_of;

/// A call about sequences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NumberCall {
    /// `nextval('s')`, `NEXT VALUE FOR s`.
    Next(String),
    /// `currval('s')`: the last number that the session took.
    Current(String),
    /// `setval('s', 42)`: the last number that was taken; not `called`: the next one.
    Set {
        /// The sequence.
        name: String,
        /// The number.
        value: i64,
        /// Whether it was taken.
        called: bool,
    },
    /// `lastval()`: the same of any sequence.
    Last,
    /// `last_insert_id()`: the first number that the last INSERT took for a column.
    LastInsertId,
}

/// The call that begins here, and of how many tokens it is.
pub(crate) fn call_at(tokens: &[TokenWithSpan]) -> Option<(NumberCall, usize)> {
    let token = |at: usize| tokens.get(at).map(|token| &token.token);
    let word = |at: usize, word: &str| token(at).is_some_and(|token| is_one_of(token, &[word]));
    if word(0, "NEXT") && word(1, "VALUE") && word(2, "FOR") && !word(3, "UPDATE") {
        let in_schema = crate::DEFAULT_SCHEMAS.iter().any(|schema| word(3, schema)) && token(4) == Some(&Token::Period);
        let last = if in_schema { 5 } else { 3 };
        let Some(Token::Word(name)) = token(last) else { return None };
        let name = if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() };
        return Some((NumberCall::Next(name), last + 1));
    }
    if token(1) != Some(&Token::LParen) {
        return None;
    }
    if token(2) == Some(&Token::RParen) {
        let call = if word(0, "LASTVAL") { Some(NumberCall::Last) } else { None };
        return Some((call.or_else(|| word(0, "LAST_INSERT_ID").then_some(NumberCall::LastInsertId))?, 3));
    }
    let make = if word(0, "NEXTVAL") { NumberCall::Next } else { NumberCall::Current };
    let is_call = ["NEXTVAL", "CURRVAL", "SETVAL"].iter().any(|name| word(0, name));
    let Some(Token::SingleQuotedString(name)) = token(2).filter(|_| is_call) else { return None };
    let typed = if token(3) == Some(&Token::DoubleColon) && word(4, "REGCLASS") { 2 } else { 0 };
    if word(0, "SETVAL") {
        let (Some(Token::Comma), Some(Token::Number(value, _))) = (token(3 + typed), token(4 + typed)) else { return None };
        let (called, length) = match token(5 + typed) {
            Some(Token::Comma) if word(6 + typed, "TRUE") || word(6 + typed, "FALSE") => (!word(6 + typed, "FALSE"), 8 + typed),
            _ => (true, 6 + typed),
        };
        let call = NumberCall::Set { name: sequence(name), value: value.parse().ok()?, called };
        return (token(length - 1) == Some(&Token::RParen)).then_some((call, length));
    }
    (token(3 + typed) == Some(&Token::RParen)).then(|| (make(sequence(name)), 4 + typed))
}

/// The sequence that a text names, as PostgreSQL writes it: `s`, `public.s`, `"S"`.
pub(crate) fn sequence(text: &str) -> String {
    let name = text.strip_prefix("public.").unwrap_or(text);
    match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => name.to_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_postgresql() {
        for (text, name) in [("s", "s"), ("S", "s"), ("public.s", "s"), ("\"S\"", "S"), ("public.\"a\"\"b\"", "a\"b")] {
            assert_eq!(sequence(text), name);
        }
    }
}
