//! Calls about sequences, which give numbers of the session: `nextval('s')`, `currval('s')`, `lastval()`, `last_insert_id()`.
//!
//! They are computed before a statement is bound, and stand in it as literals.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::{QueryText, SqlError, Statement};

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

/// Words that a text with such a call has, in lower case.
const WORDS: [&str; 6] = ["nextval", "currval", "setval", "lastval", "last_insert_id", "next value"];

impl QueryText {
    /// Whether it may have calls about sequences.
    #[must_use]
    pub fn calls_numbers(&self) -> bool {
        let text = self.sql().to_ascii_lowercase();
        WORDS.iter().any(|word| text.contains(word))
    }
}

impl Statement {
    /// The same statement with numbers in the place of calls about sequences; `None` if it has none.
    ///
    /// # Errors
    /// Those of `number`, or that a call would have to give another number for each row of a table.
    pub fn with_numbers<E: From<SqlError>>(
        &self,
        number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
    ) -> Result<Option<Statement>, E> {
        // DESCRIBE takes no numbers.
        let runs = !matches!(self, Statement::DescribeQuery(_));
        let Some(text) = self.query_text().filter(|text| runs && text.calls_numbers()) else { return Ok(None) };
        let tokens = replaced(text.tokens(), matches!(self, Statement::Query(_)), number)?;
        Ok(tokens.map(|tokens| self.with_query_text(text.with_tokens(tokens))))
    }
}

/// The tokens with numbers in the place of calls; `named`: a call that is a column of the result keeps its name.
fn replaced<E: From<SqlError>>(
    tokens: &[TokenWithSpan],
    named: bool,
    number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
) -> Result<Option<Vec<TokenWithSpan>>, E> {
    let reads = tokens.iter().any(|token| is_one_of(&token.token, &["FROM", "UPDATE", "MERGE", "TABLE"]));
    let (mut all, mut at, mut found) = (Vec::with_capacity(tokens.len()), 0, false);
    while at < tokens.len() {
        let Some((call, length)) = call_at(&tokens[at..]) else {
            all.push(tokens[at].clone());
            at += 1;
            continue;
        };
        let span = tokens[at].span;
        if let (NumberCall::Next(sequence), true) = (&call, reads) {
            let way_out = format!("let a column have DEFAULT nextval('{sequence}')");
            let what = "nextval() stands in VALUES and in a SELECT without tables, not where it would be called for each row";
            return Err(SqlError::at(format!("{what}: {way_out}"), span.start).into());
        }
        let value = number(&call)?;
        let digits = Token::Number(value.unsigned_abs().to_string(), false);
        let literal = if value < 0 { vec![Token::LParen, Token::Minus, digits, Token::RParen] } else { vec![digits] };
        all.extend(literal.into_iter().map(|token| TokenWithSpan::new(token, span)));
        let after = tokens.get(at + length).map(|token| &token.token);
        let is_item = at > 0 && (is_one_of(&tokens[at - 1].token, &["SELECT"]) || tokens[at - 1].token == Token::Comma);
        if named
            && is_item
            && after.is_none_or(|after| matches!(after, Token::Comma) || is_one_of(after, &["FROM"]))
            && is_flat(&tokens[..at])
        {
            let name = tokens[at..at + length].iter().map(|token| token.token.to_string()).collect::<String>();
            all.push(TokenWithSpan::new(Token::make_keyword("AS"), span));
            all.push(TokenWithSpan::new(Token::make_word(&name, Some('"')), span));
        }
        (at, found) = (at + length, true);
    }
    Ok(found.then_some(all))
}

/// `NEXT VALUE FOR s`, which the parser does not take everywhere, as `nextval('s')`.
pub(crate) fn as_calls(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_next = |at: usize| is_one_of(&tokens[at].token, &["NEXT"]);
    if !(0..tokens.len()).any(|at| is_next(at) && matches!(call_at(&tokens[at..]), Some((NumberCall::Next(_), 4)))) {
        return tokens;
    }
    let (mut all, mut at) = (Vec::with_capacity(tokens.len() + 1), 0);
    while at < tokens.len() {
        match call_at(&tokens[at..]).filter(|_| is_next(at)) {
            Some((NumberCall::Next(name), length)) => {
                let name = Token::SingleQuotedString(format!("\"{}\"", name.replace('"', "\"\"")));
                let call = [Token::make_word("nextval", None), Token::LParen, name, Token::RParen];
                all.extend(call.into_iter().map(|token| TokenWithSpan::new(token, tokens[at].span)));
                at += length;
            }
            _ => {
                all.push(tokens[at].clone());
                at += 1;
            }
        }
    }
    all
}

/// Whether no parenthesis is open behind these tokens.
fn is_flat(tokens: &[TokenWithSpan]) -> bool {
    let count = |wanted: &Token| tokens.iter().filter(|token| token.token == *wanted).count();
    count(&Token::LParen) == count(&Token::RParen)
}

/// The sequence of an expression that is `nextval('s')`.
#[must_use]
pub fn sequence_of(expression: &str) -> Option<String> {
    let tokens = crate::token::tokenize(expression).ok()?;
    match call_at(&tokens)? {
        (NumberCall::Next(name), length) if length == tokens.len() => Some(name),
        _ => None,
    }
}

/// The call that begins here, and of how many tokens it is.
pub(crate) fn call_at(tokens: &[TokenWithSpan]) -> Option<(NumberCall, usize)> {
    let token = |at: usize| tokens.get(at).map(|token| &token.token);
    let word = |at: usize, word: &str| token(at).is_some_and(|token| is_one_of(token, &[word]));
    if word(0, "NEXT") && word(1, "VALUE") && word(2, "FOR") {
        let Some(Token::Word(name)) = token(3) else { return None };
        let name = if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() };
        return Some((NumberCall::Next(name), 4));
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
            Some(Token::Comma) => (!word(6 + typed, "FALSE"), 8 + typed),
            _ => (true, 6 + typed),
        };
        let call = NumberCall::Set { name: sequence(name), value: value.parse().ok()?, called };
        return (token(length - 1) == Some(&Token::RParen)).then_some((call, length));
    }
    (token(3 + typed) == Some(&Token::RParen)).then(|| (make(sequence(name)), 4 + typed))
}

/// The sequence that a text names, as PostgreSQL writes it: `s`, `public.s`, `"S"`.
fn sequence(text: &str) -> String {
    let name = text.strip_prefix("public.").unwrap_or(text);
    match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => name.to_lowercase(),
    }
}

fn is_one_of(token: &Token, words: &[&str]) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && words.iter().any(|other| word.value.eq_ignore_ascii_case(other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbered(sql: &str) -> Result<Option<String>, SqlError> {
        let mut calls = 0;
        let statement = crate::parse(sql)?.remove(0);
        let numbered = statement.with_numbers::<SqlError>(&mut |call| {
            calls += 1;
            Ok(if *call == NumberCall::Last { -1 } else { calls })
        })?;
        let text = |text: &QueryText| text.tokens().iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ");
        Ok(numbered.and_then(|statement| statement.query_text().map(text)))
    }

    #[test]
    fn calls_become_numbers() {
        assert_eq!(numbered("SELECT 1").unwrap(), None);
        assert_eq!(numbered("SELECT nextval FROM t").unwrap(), None);
        let select = numbered("SELECT nextval('s'), lastval() + 1").unwrap().unwrap();
        assert_eq!(select, "SELECT 1 AS \"nextval('s')\" , ( - 1 ) + 1");
        let insert = numbered("INSERT INTO t VALUES (NEXT VALUE FOR s, NEXTVAL('public.s'::regclass))").unwrap().unwrap();
        assert_eq!(insert, "INSERT INTO t VALUES ( 1 , 2 )");
        assert_eq!(
            numbered("SELECT setval('s'::regclass, 42, true), setval('s', 7)").unwrap().unwrap(),
            "SELECT 1 AS \"setval('s'::regclass,42,true)\" , 2 AS \"setval('s',7)\""
        );
        assert!(numbered("SELECT nextval('s') FROM t").unwrap_err().message.contains("DEFAULT nextval('s')"));
        assert!(numbered("SELECT * FROM t WHERE a = last_insert_id()").unwrap().unwrap().ends_with("a = 1"));
    }

    #[test]
    fn names_are_those_of_postgresql() {
        for (text, name) in [("s", "s"), ("S", "s"), ("public.s", "s"), ("\"S\"", "S"), ("public.\"a\"\"b\"", "a\"b")] {
            assert_eq!(sequence(text), name);
        }
    }
}
