//! Queries that begin with FROM and have no SELECT list get one, so that clauses may follow: `FROM t WHERE a > 1`.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// What has been read of a statement, or within parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// A query may begin here.
    Start,
    /// The words between a set operation and a second query that begins with FROM.
    Operation,
    /// The queries of WITH, or the table of an INSERT, behind which one may begin.
    Head,
    /// Anything else.
    Other,
}

/// The tokens of a text with these lists.
pub(crate) fn with_lists(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut levels = vec![Part::Start];
    let mut places = vec![];
    for (at, token) in tokens.iter().enumerate() {
        let level = levels.len() - 1;
        match (&token.token, keyword(Some(token))) {
            // `trim(FROM x)` is a call.
            (Token::LParen, _) => {
                let is_call = at > 0 && keyword(tokens.get(at - 1)) == Keyword::TRIM;
                levels.push(if is_call { Part::Other } else { Part::Start });
            }
            (Token::RParen, _) if level > 0 => drop(levels.pop()),
            (Token::SemiColon, _) => levels[level] = Part::Start,
            // `* EXCEPT (a)` is no set operation.
            (_, Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT) => {
                let next = tokens[at + 1..].iter().map(|next| keyword(Some(next))).find(|next| !belongs_to_operation(*next));
                levels[level] = if next == Some(Keyword::FROM) { Part::Operation } else { Part::Other };
            }
            (_, word) if level == 0 && levels[level] == Part::Start && explains(word) => {}
            // MySQL's function `insert(...)` begins no statement.
            (_, Keyword::INSERT) if levels[level] == Part::Start && keyword(tokens.get(at + 1)) != Keyword::INTO && level > 0 => {
                levels[level] = Part::Other;
            }
            // The name of a query of WITH.
            _ if levels[level] == Part::Head && keyword(tokens.get(at + 1)) == Keyword::AS => {}
            (_, Keyword::WITH | Keyword::INSERT) if levels[level] == Part::Start => levels[level] = Part::Head,
            (_, Keyword::SELECT | Keyword::VALUES | Keyword::SET | Keyword::DELETE | Keyword::UPDATE) => {
                levels[level] = Part::Other;
            }
            (_, Keyword::FROM) => {
                let begins = levels[level] != Part::Other || at > 0 && keyword(tokens.get(at - 1)) == Keyword::AS;
                if begins && !has_select(&tokens[at..]) {
                    places.push(at);
                }
                levels[level] = Part::Other;
            }
            _ if levels[level] == Part::Start => levels[level] = Part::Other,
            _ => {}
        }
    }
    if places.is_empty() {
        return tokens;
    }
    let mut out = Vec::with_capacity(tokens.len() + 2 * places.len());
    for (at, token) in tokens.into_iter().enumerate() {
        if places.binary_search(&at).is_ok() {
            out.extend([Token::make_keyword("SELECT"), Token::Mul].map(|part| TokenWithSpan::new(part, token.span)));
        }
        out.push(token);
    }
    out
}

/// `TABLE t ORDER BY ...`, of which the parser takes the name alone.
pub(crate) fn whole_table(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let head = [Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM")];
    [&head.map(|token| TokenWithSpan::new(token, tokens[0].span)), &tokens[1..]].concat()
}

/// Whether a word may stand between a set operation and its second query.
fn belongs_to_operation(word: Keyword) -> bool {
    matches!(word, Keyword::ALL | Keyword::DISTINCT | Keyword::BY | Keyword::NAME)
}

/// Whether a query may stand behind a word.
fn explains(word: Keyword) -> bool {
    matches!(word, Keyword::EXPLAIN | Keyword::ANALYZE | Keyword::DESCRIBE)
}

/// Whether the query that the tokens begin with has a SELECT behind its FROM.
fn has_select(tokens: &[TokenWithSpan]) -> bool {
    let mut depth = 0;
    for token in tokens {
        match (&token.token, keyword(Some(token))) {
            (Token::LParen, _) => depth += 1,
            (Token::RParen, _) if depth == 0 => return false,
            (Token::RParen, _) => depth -= 1,
            (Token::SemiColon, _) => return false,
            (_, Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT) if depth == 0 => return false,
            (_, Keyword::SELECT) if depth == 0 => return true,
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    #[test]
    fn queries_without_a_list_have_all_columns() {
        for (text, wanted) in [
            ("FROM t WHERE a", "SELECT * FROM t WHERE a"),
            ("FROM t SELECT a", "FROM t SELECT a"),
            ("SELECT a FROM t UNION ALL FROM u LIMIT 1", "SELECT a FROM t UNION ALL SELECT * FROM u LIMIT 1"),
            ("WITH a AS ( FROM t ) FROM a", "WITH a AS ( SELECT * FROM t ) SELECT * FROM a"),
            ("CREATE VIEW v AS FROM t", "CREATE VIEW v AS SELECT * FROM t"),
            ("INSERT INTO t FROM u", "INSERT INTO t SELECT * FROM u"),
            ("DELETE FROM t", "DELETE FROM t"),
            ("SELECT * EXCEPT ( a ) FROM t", "SELECT * EXCEPT ( a ) FROM t"),
            ("COPY t FROM 'a'", "COPY t FROM 'a'"),
            (
                "SELECT extract ( year FROM a ) , trim ( FROM b ) FROM t",
                "SELECT extract ( year FROM a ) , trim ( FROM b ) FROM t",
            ),
            ("UPDATE t SET a = 1 FROM u", "UPDATE t SET a = 1 FROM u"),
        ] {
            let tokens = crate::rewrite::tokenize(text).unwrap();
            let shown: Vec<String> = tokens.iter().map(|token| token.token.to_string()).collect();
            assert_eq!(shown.join(" "), wanted);
        }
    }
}
