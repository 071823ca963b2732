//! Names of the columns of a result in MySQL: the texts of the SELECT list as they were written, since programs look for them.

use sqlparser::ast::{Expr, Select, Value};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::bind::Queries;

/// Words that end a SELECT list.
const ENDS: [Keyword; 12] = [
    Keyword::FROM,
    Keyword::WHERE,
    Keyword::GROUP,
    Keyword::HAVING,
    Keyword::WINDOW,
    Keyword::QUALIFY,
    Keyword::UNION,
    Keyword::INTERSECT,
    Keyword::EXCEPT,
    Keyword::MINUS,
    Keyword::ORDER,
    Keyword::LIMIT,
];

impl Queries<'_, '_> {
    /// The names of the items of a SELECT list that have no alias; `None` in Stoa's dialect.
    pub(in crate::bind) fn written_names(&self, select: &Select) -> Option<Vec<String>> {
        let tokens = self.context.tokens.as_deref()?;
        let place = select.select_token.0.span.start;
        let at = tokens.iter().position(|token| token.span.start == place)?;
        let is_quantifier = |token: &TokenWithSpan| matches!(&token.token, Token::Word(word) if matches!(word.keyword, Keyword::DISTINCT | Keyword::ALL));
        let first = at + 1 + usize::from(tokens.get(at + 1).is_some_and(is_quantifier));
        let names = items(&tokens[first..]);
        (names.len() == select.projection.len()).then_some(names)
    }

    /// Whether an item is a column of a system table whose name does not follow the text of the query.
    pub(in crate::bind) fn has_fixed_name(&self, written: &Expr, value: &stoa_plan::Expr) -> bool {
        matches!(written, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            && value.as_column().is_some_and(|id| self.columns.fixed_names.contains(&id))
    }
}

/// The name that a value has by itself, if it is one.
pub(in crate::bind) fn of_value(written: &Expr) -> Option<String> {
    match written {
        Expr::Nested(inner) => of_value(inner),
        Expr::Identifier(name) => Some(name.value.clone()),
        Expr::CompoundIdentifier(parts) => parts.last().map(|name| name.value.clone()),
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) => Some(text.clone()),
            _ => None,
        },
        _ => None,
    }
}

/// The texts of the items, with their white space.
fn items(tokens: &[TokenWithSpan]) -> Vec<String> {
    let (mut items, mut depth) = (vec![String::new()], 0usize);
    let mut last: Option<&TokenWithSpan> = None;
    let mut skipped = 0;
    for (at, token) in tokens.iter().enumerate() {
        match &token.token {
            _ if at < skipped => {}
            Token::LBracket if depth == 0 => skipped = at + comprehension_length(&tokens[at..]),
            Token::LParen => depth += 1,
            Token::RParen | Token::SemiColon if depth == 0 => break,
            Token::RParen => depth -= 1,
            Token::Word(word) if depth == 0 && word.quote_style.is_none() && ENDS.contains(&word.keyword) => break,
            Token::Comma if depth == 0 => {
                items.push(String::new());
                last = None;
                continue;
            }
            _ => {}
        }
        let Some(item) = items.last_mut() else { break };
        if let Some(last) = last.map(|last| last.span.end) {
            let space = if last.line == token.span.start.line { token.span.start.column.saturating_sub(last.column) } else { 1 };
            item.extend(std::iter::repeat_n(' ', space as usize));
        }
        item.push_str(&token.token.to_string());
        last = Some(token);
    }
    items
}

/// The number of tokens of the list comprehension that a bracket opens; 0 for other brackets.
fn comprehension_length(tokens: &[TokenWithSpan]) -> usize {
    let (mut depth, mut has_for) = (0, false);
    let end = tokens.iter().position(|token| {
        match &token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Word(word) => has_for |= depth == 1 && word.keyword == Keyword::FOR,
            _ => {}
        }
        depth == 0
    });
    end.filter(|_| has_for).map_or(0, |end| end + 1)
}
