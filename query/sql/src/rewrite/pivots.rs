//! The statements PIVOT and UNPIVOT become queries with the clauses of these names, wherever a query may stand:
//! `PIVOT t ON c USING sum(x)` is `SELECT * FROM t PIVOT (sum(x) FOR (c) IN (ANY))`.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::positions::precedes_main_query;
use crate::token::{keyword, marker};

/// The alias of a PIVOT whose columns are those of its GROUP BY.
pub(crate) const GROUPS: &str = "pivot groups";

/// Words at which a clause of these statements ends.
const CLAUSES: [Keyword; 8] =
    [Keyword::ON, Keyword::USING, Keyword::INTO, Keyword::GROUP, Keyword::ORDER, Keyword::LIMIT, Keyword::OFFSET, Keyword::UNION];

type Tokens<'t> = &'t [TokenWithSpan];

fn is_word(token: &TokenWithSpan) -> bool {
    matches!(keyword(Some(token)), Keyword::PIVOT | Keyword::UNPIVOT)
}

/// The tokens of a text with these queries.
pub(crate) fn as_queries(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    // From the end, so that the table of one may be another.
    for at in (0..tokens.len()).rev() {
        if is_word(&tokens[at])
            && begins_query(&tokens[..at])
            && let Some((query, length)) = query(&tokens[at..])
        {
            tokens.splice(at..at + length, query);
        }
    }
    tokens
}

/// Whether a query may follow these tokens. Behind a parenthesis that is so at the end of a WITH.
fn begins_query(before: Tokens<'_>) -> bool {
    before.last().is_some_and(|last| matches!(last.token, Token::LParen | Token::RParen)) || precedes_main_query(before)
}

/// Takes the tokens up to one of some words outside of parentheses, or to the end of the query.
fn until<'t>(rest: &mut Tokens<'t>, words: &[Keyword]) -> Tokens<'t> {
    let mut depth = 0usize;
    let ends = |token: &TokenWithSpan| {
        let ends =
            depth == 0 && (matches!(token.token, Token::RParen | Token::SemiColon) || words.contains(&keyword(Some(token))));
        match token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            _ => {}
        }
        ends
    };
    let taken;
    (taken, *rest) = rest.split_at(rest.iter().position(ends).unwrap_or(rest.len()));
    taken
}

/// Takes a clause that begins with these words, if it is next: what follows them.
fn clause<'t>(rest: &mut Tokens<'t>, words: &[Keyword]) -> Option<Tokens<'t>> {
    if !words.iter().enumerate().all(|(at, word)| keyword(rest.get(at)) == *word) {
        return None;
    }
    *rest = &rest[words.len()..];
    Some(until(rest, &CLAUSES))
}

/// Whether tokens are one table. Behind an alias `pivot`, or the clause PIVOT of a table in a join, an ON follows other things.
fn is_table(tokens: Tokens<'_>) -> bool {
    let is_query = [Keyword::SELECT, Keyword::FROM, Keyword::WITH, Keyword::VALUES].contains(&keyword(tokens.get(1)));
    let is_clause = [Keyword::FROM, Keyword::JOIN, Keyword::WHERE].contains(&keyword(tokens.first()));
    match tokens.iter().map(|token| &token.token).collect::<Vec<_>>()[..] {
        [Token::LParen, .., Token::RParen] => is_query,
        [Token::Word(_), Token::LParen, .., Token::RParen] => !is_clause,
        [Token::Word(_) | Token::SingleQuotedString(_)] | [Token::Word(_), Token::Period, Token::Word(_)] => true,
        _ => false,
    }
}

/// The query for the statement that tokens begin with, and how many they are; `None` if they begin with none.
fn query(tokens: Tokens<'_>) -> Option<(Vec<TokenWithSpan>, usize)> {
    let mut rest = &tokens[1..];
    let table = Some(until(&mut rest, &CLAUSES)).filter(|table| is_table(table))?;
    let mut on = clause(&mut rest, &[Keyword::ON])?;
    let (form, parts) = if keyword(tokens.first()) == Keyword::UNPIVOT {
        match clause(&mut rest, &[Keyword::INTO, Keyword::NAME]) {
            Some([name, _, value]) => {
                ("UNPIVOT ( _ FOR _ IN ( _ ) )", vec![std::slice::from_ref(value), std::slice::from_ref(name), on])
            }
            Some(_) => return None,
            None => ("UNPIVOT ( value FOR name IN ( _ ) )", vec![on]),
        }
    } else {
        let keys = until(&mut on, &[Keyword::IN]);
        let calls = clause(&mut rest, &[Keyword::USING]);
        ("PIVOT ( _ FOR ( _ ) _ )", vec![calls.unwrap_or_default(), keys, on])
    };
    let made = |text: &str| -> Vec<TokenWithSpan> {
        text.split(' ').map(|word| TokenWithSpan::new(token(word), tokens[0].span)).collect()
    };
    let mut query = [&made("SELECT * FROM"), table].concat();
    let mut parts = parts.into_iter().zip(["count ( * )", "NULL", "IN ( ANY )"]);
    for word in form.split(' ') {
        query.extend(match word {
            "_" => parts.next().map(|(part, otherwise)| if part.is_empty() { made(otherwise) } else { part.to_vec() })?,
            word => made(word),
        });
    }
    if form.starts_with("PIVOT")
        && let Some(groups) = clause(&mut rest, &[Keyword::GROUP, Keyword::BY])
    {
        query.extend([&made("AS $groups ("), groups, &made(")")].concat());
    }
    // The text of a statement ends where its last token does.
    let length = tokens.len() - rest.len();
    query.last_mut()?.span = tokens[length - 1].span;
    Some((query, length))
}

fn token(word: &str) -> Token {
    match word {
        "(" => Token::LParen,
        ")" => Token::RParen,
        "*" => Token::Mul,
        "$groups" => marker(GROUPS),
        _ => Token::make_keyword(word),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn statements_become_clauses() {
        let read = |text: &str| {
            let tokens = crate::rewrite::tokenize(text).unwrap();
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        for (text, query) in [
            ("PIVOT t ON a, b", "SELECT * FROM t PIVOT ( count ( * ) FOR ( a , b ) IN ( ANY ) )"),
            (
                "(PIVOT t ON a IN (1) USING sum(x) GROUP BY g ORDER BY g)",
                "( SELECT * FROM t PIVOT ( sum ( x ) FOR ( a ) IN ( 1 ) ) AS pivot groups ( g ) ORDER BY g )",
            ),
            ("UNPIVOT t ON a, b INTO NAME k VALUE v;", "SELECT * FROM t UNPIVOT ( v FOR k IN ( a , b ) ) ;"),
        ] {
            assert_eq!(read(text), query);
        }
        for same in [
            "SELECT 1 FROM a JOIN ( SELECT 1 ) PIVOT ( sum ( x ) FOR c IN ( 1 ) ) ON a",
            "SELECT 1 FROM a JOIN b AS pivot ON c",
            "SELECT a AS pivot FROM t JOIN u ON c",
            "SELECT 1 FROM t AS pivot JOIN ( u ) ON c",
        ] {
            assert_eq!(read(same), same);
        }
    }
}
