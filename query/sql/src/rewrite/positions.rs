//! Tells the keyword of a rewriter from a name, by the tokens around it.

use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::{is_one_of, keyword};

/// Whether the query of a statement may follow these tokens: at its start, after EXPLAIN, or after the AS of CREATE, ALTER VIEW or PREPARE.
pub(super) fn precedes_main_query(before: &[TokenWithSpan]) -> bool {
    let Some((last, before)) = before.split_last().filter(|(last, _)| last.token != Token::SemiColon) else { return true };
    let first_words = || head(before).map(|head| [0, 1].map(|at| keyword(head.get(at))));
    match keyword(Some(last)) {
        K::AS => first_words()
            .is_some_and(|words| matches!(words, [K::CREATE | K::PREPARE | K::ALTER, _]) && words != [K::ALTER, K::TABLE]),
        K::EXPLAIN | K::DESCRIBE => before.last().is_none_or(|last| last.token == Token::SemiColon),
        K::ANALYZE => matches!(keyword(before.last()), K::EXPLAIN | K::DESCRIBE),
        _ => false,
    }
}

/// The statement that the tokens end in, if its query has not begun and no parenthesis is open.
fn head(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let mut depth = 0usize;
    for (at, token) in tokens.iter().enumerate().rev() {
        match (&token.token, keyword(Some(token))) {
            (Token::RParen, _) => depth += 1,
            (Token::LParen, _) => depth = depth.checked_sub(1)?,
            (Token::SemiColon, _) => return Some(&tokens[at + 1..]),
            (_, K::AS | K::SELECT | K::FROM) if depth == 0 => return None,
            _ => {}
        }
    }
    Some(tokens)
}

/// Whether the tokens end in a parenthesis that may enclose a query, and not a list of arguments or columns.
pub(super) fn opens_subquery(before: &[TokenWithSpan]) -> bool {
    const WORDS: [&str; 22] = [
        "FROM",
        "JOIN",
        "LATERAL",
        "APPLY",
        "USING",
        "AS",
        "MATERIALIZED",
        "IN",
        "EXISTS",
        "UNION",
        "EXCEPT",
        "INTERSECT",
        "ALL",
        "DISTINCT",
        "NAME",
        "COPY",
        "EXPLAIN",
        "ANALYZE",
        "DESCRIBE",
        "SUMMARIZE",
        "PIVOT",
        "UNPIVOT",
    ];
    let open = before.iter().rev().take_while(|token| token.token == Token::LParen).count();
    match &before[..before.len() - open] {
        _ if open == 0 => false,
        [.., into, _] if keyword(Some(into)) == K::INTO => true,
        // The name of a new table.
        [.., word, _] if matches!(keyword(Some(word)), K::TABLE | K::EXISTS) || word.token == Token::Period => false,
        [.., TokenWithSpan { token: word @ Token::Word(_), .. }] => is_one_of(word, &WORDS),
        _ => true,
    }
}

/// Whether the tokens in a parenthesis begin a list of column names, possibly with types.
pub(super) fn begins_columns(tokens: &[TokenWithSpan]) -> bool {
    let [TokenWithSpan { token: first @ Token::Word(_), .. }, second, ..] = tokens else { return false };
    let statements = [
        "SELECT",
        "WITH",
        "VALUES",
        "FROM",
        "TABLE",
        "SUMMARIZE",
        "PIVOT",
        "UNPIVOT",
        "INSERT",
        "REPLACE",
        "UPDATE",
        "DELETE",
        "MERGE",
    ];
    match second.token {
        Token::Comma | Token::RParen => !is_one_of(first, &["NULL"]),
        Token::Word(_) => !is_one_of(first, &statements),
        _ => false,
    }
}

/// Whether a table or a value must follow a token, so that the next word is a name.
pub(super) fn precedes_name(token: Option<&TokenWithSpan>) -> bool {
    match token.map(|token| &token.token) {
        Some(Token::Word(_)) => matches!(keyword(token), K::AS | K::FROM | K::JOIN | K::USING | K::ON | K::AND | K::OR | K::NOT),
        Some(Token::RParen | Token::RBracket | Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_)) => false,
        _ => true,
    }
}

/// Whether a word begins a join.
pub(super) fn begins_join(word: K) -> bool {
    matches!(word, K::JOIN | K::INNER | K::LEFT | K::RIGHT | K::FULL | K::CROSS | K::NATURAL | K::ASOF | K::STRAIGHT_JOIN)
}

/// Whether a token is an operator or begins a clause, and so follows the name of a column, a table or a window.
pub(super) fn follows_name(token: Option<&TokenWithSpan>) -> bool {
    const CLAUSES: &str = "AS FROM WHERE GROUP HAVING WINDOW QUALIFY ORDER LIMIT OFFSET FETCH FOR UNION EXCEPT INTERSECT ON USING \
        TABLESAMPLE SET WHEN RETURNING PARTITION ROWS RANGE GROUPS ASC DESC";
    const OPERATORS: &str =
        "AND OR XOR NOT IS ISNULL NOTNULL IN BETWEEN LIKE ILIKE SIMILAR REGEXP RLIKE GLOB DIV MOD COLLATE AT MEMBER";
    let is = |word| token.is_some_and(|token| is_one_of(&token.token, &[word]));
    begins_join(keyword(token)) || CLAUSES.split(' ').chain(OPERATORS.split(' ')).any(is)
}
