//! Clauses of INSERT, UPDATE, DELETE and MERGE that the parser lacks.

use std::borrow::Cow;

use sqlparser::ast::{AssignmentTarget, Ident, MergeAction, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token;
use crate::token::is_word;

/// The column that stands for all which the query of an `INSERT ... BY NAME` has.
pub(crate) const BY_NAME: &str = "$by name";

/// The column by which a clause that does nothing is known: the parser takes no DO NOTHING.
const NOTHING: &str = "do nothing";

/// The tokens with a list of the column [`BY_NAME`] in the place of these words, and without `BY POSITION`.
pub(crate) fn by_name(tokens: &[TokenWithSpan]) -> Cow<'_, [TokenWithSpan]> {
    let word = |at: usize| token::keyword(tokens.get(at));
    let ends_head = |at: &usize| is_open(&tokens[*at]) || matches!(word(*at), Keyword::BY | Keyword::SELECT | Keyword::VALUES);
    let Some(at) = (token::behind_with(tokens)..tokens.len()).find(ends_head) else { return Cow::Borrowed(tokens) };
    let list = match (word(at), word(at + 1)) {
        (Keyword::BY, Keyword::NAME) => vec![Token::LParen, token::marker(BY_NAME), Token::RParen],
        (Keyword::BY, Keyword::POSITION) => vec![],
        _ => return Cow::Borrowed(tokens),
    };
    let list: Vec<TokenWithSpan> = list.into_iter().map(|token| TokenWithSpan::new(token, tokens[at].span)).collect();
    Cow::Owned([&tokens[..at], &list, &tokens[at + 2..]].concat())
}

/// The tokens as the parser takes them: without a comma behind the last row, and without parentheses around VALUES. A SELECT without FROM gets
/// a condition, or the ON of ON CONFLICT would name its last item.
pub(crate) fn insert_source(tokens: &[TokenWithSpan]) -> Cow<'_, [TokenWithSpan]> {
    let rows = tokens.len() - tokens.iter().rev().take_while(|token| token.token == Token::Comma).count();
    let tokens = &tokens[..rows];
    let (mut depth, mut opened, mut head, mut bare_select) = (0usize, None, true, false);
    for (at, token) in tokens.iter().enumerate() {
        let word = token::keyword(Some(token));
        match &token.token {
            Token::LParen => {
                let has_rows = token::keyword(tokens.get(at + 1)) == Keyword::VALUES && tokens.get(at + 2).is_some_and(is_open);
                if depth == 0 && head && has_rows {
                    opened = Some(at);
                }
                depth += 1;
            }
            Token::RParen => {
                depth = depth.saturating_sub(1);
                if let (0, Some(opened)) = (depth, opened) {
                    return Cow::Owned([&tokens[..opened], &tokens[opened + 1..at], &tokens[at + 1..]].concat());
                }
            }
            Token::Word(_) if depth > 0 => {}
            Token::Word(_) if word == Keyword::SELECT => (head, bare_select) = (false, true),
            Token::Word(_) if word == Keyword::VALUES => head = false,
            Token::Word(_) if word == Keyword::ON && bare_select && token::keyword(tokens.get(at - 1)) != Keyword::DISTINCT => {
                let condition = ["WHERE", "TRUE"].map(|word| TokenWithSpan::new(Token::make_keyword(word), token.span));
                return Cow::Owned([&tokens[..at], &condition[..], &tokens[at..]].concat());
            }
            Token::Word(_) if [Keyword::FROM, Keyword::WHERE, Keyword::GROUP, Keyword::ORDER, Keyword::LIMIT].contains(&word) => {
                bare_select = false;
            }
            _ => {}
        }
    }
    Cow::Borrowed(tokens)
}

fn is_open(token: &TokenWithSpan) -> bool {
    token.token == Token::LParen
}

/// `INSERT INTO t AS a ...` without the alias, which the parser does not take there.
pub(crate) fn without_alias(tokens: &[TokenWithSpan]) -> (Cow<'_, [TokenWithSpan]>, Option<Ident>) {
    let Some(into) = tokens.iter().position(|token| is_word(Some(&token.token), "INTO")) else {
        return (Cow::Borrowed(tokens), None);
    };
    let is_qualified = tokens.get(into + 2).is_some_and(|token| token.token == Token::Period);
    let at = into + if is_qualified { 4 } else { 2 };
    match tokens.get(at + 1) {
        Some(TokenWithSpan { token: Token::Word(word), span }) if token::keyword(tokens.get(at)) == Keyword::AS => {
            let alias = Ident { value: word.value.clone(), quote_style: word.quote_style, span: *span };
            (Cow::Owned([&tokens[..at], &tokens[at + 2..]].concat()), Some(alias))
        }
        _ => (Cow::Borrowed(tokens), None),
    }
}

/// `DO NOTHING` as an assignment of a column that no table has, or an insertion into it.
pub(crate) fn without_nothing(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let word = |at: usize, word: &str| is_word(tokens.get(at).map(|token| &token.token), word);

    let (mut all, mut inserts, mut at) = (Vec::with_capacity(tokens.len()), false, 0);
    while at < tokens.len() {
        if word(at, "WHEN") && (word(at + 1, "MATCHED") || word(at + 1, "NOT")) {
            inserts = word(at + 1, "NOT") && !word(at + 4, "SOURCE");
        }
        if !(at > 0 && word(at - 1, "THEN") && word(at, "DO") && word(at + 1, "NOTHING")) {
            all.push(tokens[at].clone());
            at += 1;
            continue;
        }
        let column = token::marker(NOTHING);
        let zero = || Token::Number("0".to_owned(), false);
        let keyword = Token::make_keyword;
        let written = if inserts {
            let values = [keyword("VALUES"), Token::LParen, zero(), Token::RParen];
            [keyword("INSERT"), Token::LParen, column, Token::RParen].into_iter().chain(values).collect::<Vec<_>>()
        } else {
            vec![keyword("UPDATE"), keyword("SET"), column, Token::Eq, zero()]
        };
        all.extend(written.into_iter().map(|token| TokenWithSpan::new(token, tokens[at].span)));
        at += 2;
    }
    all
}

/// Whether an action of MERGE was written as `DO NOTHING`.
pub(crate) fn does_nothing(action: &MergeAction) -> bool {
    let is_nothing =
        |name: &ObjectName| name.0.iter().all(|part| part.as_ident().is_some_and(|name| token::is_marker(name, NOTHING)));
    match action {
        MergeAction::Update(update) => {
            update.assignments.iter().any(|set| matches!(&set.target, AssignmentTarget::ColumnName(name) if is_nothing(name)))
        }
        MergeAction::Insert(insert) => insert.columns.iter().any(is_nothing),
        MergeAction::Delete { .. } => false,
    }
}

/// The spellings of an UPDATE or DELETE of several tables that the parser does not take, in ones that it takes: `UPDATE a, b` becomes
/// `UPDATE a CROSS JOIN b`, `DELETE a FROM a JOIN b` becomes `DELETE FROM a USING a JOIN b`.
pub(crate) fn joined_tables(tokens: &[TokenWithSpan]) -> Cow<'_, [TokenWithSpan]> {
    let (with, change) = tokens.split_at(token::behind_with(tokens));
    let respelled = match change {
        [first, _, ..] if is_word(Some(&first.token), "UPDATE") => cross_joins(change),
        [_, second, ..] if !is_word(Some(&second.token), "FROM") => using(change),
        _ => None,
    };
    respelled.map_or(Cow::Borrowed(tokens), |change| Cow::Owned([with, &change].concat()))
}

fn using(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    let from = position(tokens, "FROM")?;
    let mut names: Vec<TokenWithSpan> = vec![];
    for token in &tokens[1..from] {
        // `t.*` is the same as `t`.
        if token.token != Token::Mul || names.pop_if(|last| last.token == Token::Period).is_none() {
            names.push(token.clone());
        }
    }
    if names
        .split(|token| token.token == Token::Comma)
        .any(|name| name.len() != 1 && (name.len() != 3 || name[1].token != Token::Period))
    {
        return None;
    }
    let keyword = |word| TokenWithSpan::new(Token::make_keyword(word), tokens[from].span);
    let mut all = [&[tokens[0].clone(), keyword("FROM")], &names[..], &[keyword("USING")]].concat();
    all.extend_from_slice(&tokens[from + 1..]);
    Some(all)
}

fn cross_joins(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    let end = position(tokens, "SET").unwrap_or(0);
    let mut depth = 0;
    let mut all = Vec::with_capacity(tokens.len() + 1);
    for token in &tokens[..end] {
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::Comma if depth == 0 => {
                all.extend(["CROSS", "JOIN"].map(|word| TokenWithSpan::new(Token::make_keyword(word), token.span)));
                continue;
            }
            _ => {}
        }
        all.push(token.clone());
    }
    if all.len() == end {
        return None;
    }
    all.extend_from_slice(&tokens[end..]);
    Some(all)
}

/// Where a word is that is not in parentheses.
fn position(tokens: &[TokenWithSpan], word: &str) -> Option<usize> {
    let mut depth = 0;
    tokens.iter().position(|token| {
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0 && is_word(Some(&token.token), word)
    })
}
