//! Rejects accidental aliases: the rest of `1_000`, and the second string of `'a' 'b'`, which the parser takes for one.

use std::ops::ControlFlow;

use sqlparser::ast::{Ident, Query, SelectItem, SetExpr, TableFactor, Visit, Visitor};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::{SqlError, walk};

/// Rejects an alias that directly follows a number, and a string alias that follows a string. With `needs_as`, rejects every
/// string alias without AS, which only MySQL allows. `parsed` is the result for these tokens.
pub(crate) fn check(tokens: &[TokenWithSpan], parsed: &impl Visit, needs_as: bool) -> Result<(), SqlError> {
    let mut strings = Vec::new();
    for pair in tokens.windows(2) {
        let [before, token] = pair else { continue };
        match (&before.token, &token.token) {
            // MySQL's `||` is read as the keyword OR.
            (_, Token::Word(word)) if word.keyword == Keyword::OR && word.value == "||" => {}
            (Token::Number(digits, _), Token::Word(word)) if before.span.end == token.span.start && token.span.start.line > 0 => {
                let message = format!("'{digits}{}' is neither a number nor a name", word.value);
                return Err(SqlError::at(message, before.span.start));
            }
            (Token::Word(word), Token::SingleQuotedString(_)) if word.keyword == Keyword::AS => {}
            (
                Token::Word(_) | Token::Number(..) | Token::SingleQuotedString(_) | Token::RParen,
                Token::SingleQuotedString(text),
            ) if needs_as || matches!(before.token, Token::SingleQuotedString(_)) => {
                strings.push((text, token.span.start));
            }
            _ => {}
        }
    }
    if strings.is_empty() {
        return Ok(());
    }
    let mut aliases = Aliases(vec![]);
    // Visits never break off.
    let _ = walk::visit(parsed, &mut aliases);
    // Those behind AS have the same names, and are no fewer than the aliases unless there are others.
    let behind_as = |text: &str| {
        let is_as = |t: &Token| matches!(t, Token::Word(word) if word.keyword == Keyword::AS);
        tokens
            .windows(2)
            .filter(|pair| is_as(&pair[0].token) && pair[1].token == Token::SingleQuotedString(text.to_owned()))
            .count()
    };
    for (text, place) in strings {
        if aliases.0.iter().filter(|alias| *alias == text).count() > behind_as(text) {
            let message = format!("expected an identifier, found string '{text}': use AS before an alias, or || between strings");
            return Err(SqlError::at(message, place));
        }
    }
    Ok(())
}

/// The aliases that are written as strings.
struct Aliases(Vec<String>);

impl Aliases {
    fn add(&mut self, alias: &Ident) {
        if alias.quote_style == Some('\'') {
            self.0.push(alias.value.clone());
        }
    }

    fn of_body(&mut self, body: &SetExpr) {
        match body {
            SetExpr::Select(select) => {
                for item in &select.projection {
                    if let SelectItem::ExprWithAlias { alias, .. } = item {
                        self.add(alias);
                    }
                }
            }
            SetExpr::SetOperation { left, right, .. } => {
                self.of_body(left);
                self.of_body(right);
            }
            _ => {}
        }
    }
}

impl Visitor for Aliases {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.of_body(&query.body);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. } | TableFactor::Derived { alias: Some(alias), .. } = factor {
            self.add(&alias.name);
        }
        ControlFlow::Continue(())
    }
}
