//! Calls about sequences, which give numbers of the session: `nextval('s')`, `currval('s')`, `lastval()`, `last_insert_id()`.
//!
//! Calls that are evaluated exactly once are replaced by their values before binding, so that a plain INSERT needs no plan. The binder
//! turns the others into functions that the executor evaluates for each row.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::sequence_calls::{NumberCall, call_at};
use crate::token::is_one_of;
use crate::{QueryText, SqlError, Statement};

/// Words that a text with such a call has, in lower case.
const WORDS: [&str; 6] = ["nextval", "currval", "setval", "lastval", "last_insert_id", "next value"];

impl QueryText {
    /// Whether it may have calls about sequences, or others that the session evaluates.
    #[must_use]
    pub fn calls_numbers(&self) -> bool {
        let text = self.sql().to_ascii_lowercase();
        // The words of NEXT VALUE may be separated by any white space.
        WORDS.iter().any(|word| text.contains(word))
            || self.has_tokens() && self.tokens().iter().any(|token| is_one_of(&token.token, &["NEXTVAL"]))
            || self.has_tokens() && self.dialect().is_mysql() && self.tokens().iter().any(uses_session_state)
    }
}

fn uses_session_state(token: &TokenWithSpan) -> bool {
    token.token == Token::Assignment
        || is_one_of(&token.token, &["GET_LOCK", "RELEASE_LOCK", "RELEASE_ALL_LOCKS", "IS_FREE_LOCK", "IS_USED_LOCK"])
}

impl Statement {
    /// Whether it may call a sequence function.
    #[must_use]
    pub fn may_use_sequences(&self) -> bool {
        self.query_text().is_some_and(QueryText::calls_numbers)
    }

    /// The same statement with numbers in the place of calls about sequences; `None` if it has none.
    ///
    /// # Errors
    /// Those of `number`.
    pub fn with_numbers<E: From<SqlError>>(
        &self,
        number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
    ) -> Result<Option<Statement>, E> {
        self.numbered(true, number)
    }

    /// As [`Statement::with_numbers`], but leaves `last_insert_id()` to the binder, which makes it a parameter.
    ///
    /// # Errors
    /// Those of `number`.
    #[doc(hidden)]
    pub fn with_sequence_values<E: From<SqlError>>(
        &self,
        number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
    ) -> Result<Option<Statement>, E> {
        self.numbered(false, number)
    }

    fn numbered<E: From<SqlError>>(
        &self,
        has_insert_id: bool,
        number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
    ) -> Result<Option<Statement>, E> {
        let Some(text) = self.query_text().filter(|text| text.calls_numbers()) else { return Ok(None) };
        let tokens = text.tokens();
        let writes: Vec<usize> = (0..tokens.len()).filter(|at| is_write(&tokens[*at..])).collect();
        let runs_once = match self {
            Statement::Query(_) => is_list_of_calls(tokens),
            Statement::Insert(_) => are_plain_values(tokens, &writes),
            _ => false,
        };
        let advances_other = |at: &usize, name: &str| matches!(call_at(&tokens[*at..]), Some((NumberCall::Next(other), _)) if !other.eq_ignore_ascii_case(name));
        let runs = !matches!(self, Statement::DescribeQuery(_) | Statement::Explain { analyze: false, .. });
        let is_constant = |call: &NumberCall| match call {
            NumberCall::LastInsertId => has_insert_id,
            NumberCall::Next(_) | NumberCall::Set { .. } => runs_once,
            NumberCall::Current(name) => runs_once || runs && writes.iter().all(|at| advances_other(at, name)),
            NumberCall::Last => runs_once || runs && writes.is_empty(),
        };
        let tokens = replaced(tokens, matches!(self, Statement::Query(_)), is_constant, number)?;
        Ok(tokens.map(|tokens| self.with_query_text(text.with_tokens(tokens))))
    }
}

/// Whether the tokens start with a call that changes a sequence.
fn is_write(tokens: &[TokenWithSpan]) -> bool {
    matches!(tokens, [name, open, ..] if open.token == Token::LParen && is_one_of(&name.token, &["NEXTVAL", "SETVAL"]))
        || matches!(call_at(tokens), Some((NumberCall::Next(_), _)))
}

/// Whether the tokens are `SELECT call [AS name], ...`.
fn is_list_of_calls(mut tokens: &[TokenWithSpan]) -> bool {
    while let [separator, item @ ..] = tokens {
        let is_item = separator.token == Token::Comma || is_one_of(&separator.token, &["SELECT"]);
        let Some((_, length)) = call_at(item).filter(|_| is_item) else { return false };
        tokens = match &item[length..] {
            [word, _, rest @ ..] if is_one_of(&word.token, &["AS"]) => rest,
            rest => rest,
        };
    }
    true
}

/// Whether each call at these ascending positions starts a value in the VALUES of an INSERT.
fn are_plain_values(tokens: &[TokenWithSpan], calls: &[usize]) -> bool {
    let (mut depth, mut in_values, mut found) = (0usize, false, 0);
    for (at, token) in tokens.iter().enumerate() {
        match &token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            word @ Token::Word(_) if depth == 0 => in_values = is_one_of(word, &["VALUES"]),
            _ if in_values && depth == 1 && calls.get(found) == Some(&at) => {
                let starts_value = matches!(tokens[at - 1].token, Token::LParen | Token::Comma);
                found += usize::from(starts_value && call_at(&tokens[at..]).is_some());
            }
            _ => {}
        }
    }
    found == calls.len()
}

/// The tokens with numbers in the place of calls; `named`: a call that is a column of the result keeps its name.
fn replaced<E: From<SqlError>>(
    tokens: &[TokenWithSpan],
    named: bool,
    is_constant: impl Fn(&NumberCall) -> bool,
    number: &mut dyn FnMut(&NumberCall) -> Result<i64, E>,
) -> Result<Option<Vec<TokenWithSpan>>, E> {
    let (mut all, mut at, mut found) = (Vec::with_capacity(tokens.len()), 0, false);
    while at < tokens.len() {
        let Some((call, length)) = call_at(&tokens[at..]).filter(|(call, _)| is_constant(call)) else {
            all.push(tokens[at].clone());
            at += 1;
            continue;
        };
        let span = tokens[at].span;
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

/// Whether no parenthesis is open behind these tokens.
fn is_flat(tokens: &[TokenWithSpan]) -> bool {
    let count = |wanted: &Token| tokens.iter().filter(|token| token.token == *wanted).count();
    count(&Token::LParen) == count(&Token::RParen)
}

/// The sequence of an expression that is `nextval('s')`.
#[must_use]
pub fn sequence_of(expression: &str) -> Option<String> {
    let tokens = crate::rewrite::tokenize(expression).ok()?;
    match call_at(&tokens)? {
        (NumberCall::Next(name), length) if length == tokens.len() => Some(name),
        _ => None,
    }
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
        let select = numbered("SELECT nextval('s'), lastval() AS n").unwrap().unwrap();
        assert_eq!(select, "SELECT 1 AS \"nextval('s')\" , ( - 1 ) AS n");
        let insert = numbered("INSERT INTO t VALUES (NEXT VALUE FOR s, NEXTVAL('public.s'::regclass))").unwrap().unwrap();
        assert_eq!(insert, "INSERT INTO t VALUES ( 1 , 2 )");
        assert_eq!(
            numbered("SELECT setval('s'::regclass, 42, true), setval('s', 7)").unwrap().unwrap(),
            "SELECT 1 AS \"setval('s'::regclass,42,true)\" , 2 AS \"setval('s',7)\""
        );
        assert_eq!(numbered("SELECT nextval('s'), currval('s') FROM t").unwrap(), None);
        assert!(numbered("SELECT * FROM t WHERE a = last_insert_id()").unwrap().unwrap().ends_with("a = 1"));
    }
}
