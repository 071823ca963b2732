//! `WITH moved AS (DELETE ... RETURNING ...) INSERT ...`: queries of WITH that change rows, as statements of their own. The engine runs them
//! first, in one transaction, and offers their rows as tables. CTEs and subqueries with FOR UPDATE run in the same way.

use std::ops::Range;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::names::LocalName;

use crate::parse::statement;
use crate::rewrite::locks::{is_for_share, is_for_update};
use crate::rewrite::respelled;
use crate::token::{Lines, behind_with, closing, fold, keyword, on_deep_stack};
use crate::{QueryText, SqlError, Statement};

/// A part of a statement that changes rows, and the table that its RETURNING is.
#[derive(Clone, Debug, PartialEq)]
pub struct Changing {
    /// The name of the table.
    pub name: String,
    /// Other names for its first columns.
    pub columns: Vec<String>,
    /// What makes its rows.
    pub statement: Statement,
}

/// A statement as several.
pub struct Parts {
    /// Those that run first, in their order.
    pub first: Vec<Changing>,
    /// The statement without them.
    pub last: Statement,
    /// The CTEs that run as parts only if they are volatile, in their order.
    pub locked: Vec<LockedCte>,
}

/// A plain CTE whose rows a part locks.
pub struct LockedCte {
    /// How many parts run before its place. It can be bound after them.
    pub place: usize,
    /// The query of its rows.
    pub query: Statement,
}

/// How often a plain CTE runs.
#[derive(Clone, Copy, PartialEq)]
enum Evaluation {
    /// As the binder decides for its single reader.
    InReader,
    /// As a part of its own.
    Once,
    /// Otherwise in each reader, because the result of a part has no rows to lock.
    OnceIfVolatile,
}

impl Evaluation {
    /// That of a CTE whose rows a part locks.
    fn under_locks(body: &[TokenWithSpan]) -> Evaluation {
        if is_materialized(body) { Evaluation::Once } else { Evaluation::OnceIfVolatile }
    }
}

fn changes(token: Option<&TokenWithSpan>) -> bool {
    matches!(keyword(token), Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE | Keyword::MERGE | Keyword::REPLACE)
}

impl QueryText {
    /// Whether a query of its WITH changes rows, or a CTE or subquery locks rows.
    #[must_use]
    pub fn changes_rows(&self) -> bool {
        self.has_tokens() && (has_changing_cte(self.tokens()) || locking_subquery(self.tokens()).is_some())
    }

    /// Whether it contains a locking clause.
    #[must_use]
    pub fn locks_rows(&self) -> bool {
        self.has_tokens() && locks(self.tokens()) || self.shares_rows()
    }

    /// Whether it contains MySQL's FOR SHARE or LOCK IN SHARE MODE.
    #[must_use]
    pub fn shares_rows(&self) -> bool {
        self.dialect().is_mysql() && self.has_tokens() && (0..self.tokens().len()).any(|at| is_for_share(self.tokens(), at))
    }
}

fn locks(tokens: &[TokenWithSpan]) -> bool {
    (0..tokens.len()).any(|at| is_for_update(tokens, at))
}

fn has_changing_cte(tokens: &[TokenWithSpan]) -> bool {
    let begins = |three: &[TokenWithSpan]| {
        keyword(three.first()) == Keyword::AS && three[1].token == Token::LParen && changes(three.last())
    };
    keyword(tokens.first()) == Keyword::WITH && (tokens.windows(3).any(begins) || locks(&tokens[..behind_with(tokens)]))
}

/// The first subquery with FOR UPDATE, with its parentheses. One that is in the scope of a nested WITH cannot run by itself.
fn locking_subquery(tokens: &[TokenWithSpan]) -> Option<Range<usize>> {
    let clause = (0..tokens.len()).find(|at| is_for_update(tokens, *at))?;
    let (start, mut around) = (behind_with(tokens), vec![]);
    for (at, token) in tokens.iter().enumerate().take(clause).skip(start) {
        match token.token {
            Token::LParen => around.push(at),
            Token::RParen => drop(around.pop()),
            _ => {}
        }
    }
    let open = around.pop()?;
    let end = closing(tokens, open)? + 1;
    let is_whole = open - start == around.len() && tokens.len() - end == around.len();
    let in_with =
        (start..open).any(|at| keyword(tokens.get(at)) == Keyword::WITH && keyword(tokens.get(at + 1)) != Keyword::TIME);
    (!is_whole && !in_with).then_some(open..end)
}

/// Makes each locking subquery a part, and has the statement read the rows of that part instead.
fn without_locking_subqueries(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Parts, SqlError> {
    let parse = |part: &[TokenWithSpan]| on_deep_stack(part, || statement(part, lines));
    let (with, mut tokens, mut parts) = (&tokens[..behind_with(tokens)], tokens.to_vec(), vec![]);
    while let Some(subquery) = locking_subquery(&tokens) {
        let name = LocalName::of_statement(&format!("$locked {}", parts.len())).encode();
        let span = tokens[subquery.start].span;
        let read = all_of(TokenWithSpan::new(Token::make_word(&name, Some('"')), span));
        parts.push(Changing { name, columns: vec![], statement: parse(&[with, &tokens[subquery.clone()]].concat())? });
        tokens.splice(subquery.start + 1..subquery.end - 1, read);
    }
    Ok(Parts { first: parts, last: parse(&tokens)?, locked: vec![] })
}

fn is_materialized(query: &[TokenWithSpan]) -> bool {
    matches!(query.last().map(|last| &last.token), Some(Token::Word(word)) if word.quote_style.is_none() && word.value == respelled::ONCE)
}

/// Whether a part of a statement may read a table.
fn reads(name: &str, part: &[TokenWithSpan]) -> bool {
    use Keyword as K;
    (1..part.len()).any(|at| {
        let begins_table = matches!(
            keyword(part.get(at - 1)),
            K::FROM | K::JOIN | K::STRAIGHT_JOIN | K::USING | K::TABLE | K::ONLY | K::IN | K::PIVOT | K::UNPIVOT
        ) || matches!(part[at - 1].token, Token::Comma | Token::LParen);
        let is_qualifier = part.get(at + 1).is_some_and(|next| next.token == Token::Period);
        begins_table && !is_qualifier && matches!(&part[at].token, Token::Word(word) if word.value.eq_ignore_ascii_case(name))
    })
}

/// As [`reads`], without the subqueries of conditions, which FOR UPDATE does not cover.
fn returns_rows_of(name: &str, part: &[TokenWithSpan]) -> bool {
    let (mut covered, mut at) = (vec![], 0);
    while let Some(token) = part.get(at) {
        covered.push(token.clone());
        at += 1;
        let compares = matches!(token.token, Token::Eq | Token::Neq | Token::Lt | Token::LtEq | Token::Gt | Token::GtEq);
        if (compares || matches!(keyword(Some(token)), Keyword::IN | Keyword::EXISTS | Keyword::ANY))
            && let Some(close) = closing(part, at).filter(|close| !locks(&part[at..*close]))
        {
            at = close;
        }
    }
    reads(name, &covered)
}

/// A CTE or the main statement, as its name and body.
type Part<'t> = (Option<&'t str>, &'t [TokenWithSpan]);

/// The names of a CTE and of the plain CTEs that use it, also through each other.
fn with_users<'t>(name: &'t str, later: &[Part<'t>], uses: fn(&str, &[TokenWithSpan]) -> bool) -> Vec<&'t str> {
    let mut names = vec![name];
    for (user, part) in later {
        if !changes(part.first()) && !locks(part) && names.iter().any(|name| uses(name, part)) {
            names.extend(user);
        }
    }
    names
}

/// Whether a later part may lock the rows behind a CTE.
fn is_locked(name: &str, later: &[Part<'_>]) -> bool {
    let names = with_users(name, later, returns_rows_of);
    later.iter().any(|(_, part)| locks(part) && names.iter().any(|name| returns_rows_of(name, part)))
}

/// The CTEs after a CTE and then the main statement.
fn later_parts(mut rest: &[TokenWithSpan]) -> Vec<Part<'_>> {
    let mut parts = vec![];
    while rest.first().is_some_and(|first| first.token == Token::Comma)
        && let Some(open) = (0..rest.len()).find(|at| keyword(rest.get(*at)) == Keyword::AS).map(|at| at + 1)
        && let Some(close) = closing(rest, open)
    {
        let name = if let Token::Word(word) = &rest[1].token { Some(word.value.as_str()) } else { None };
        parts.extend(rest.get(open + 1..close).map(|body| (name, body)));
        rest = &rest[close + 1..];
    }
    parts.push((None, rest));
    parts
}

/// How a plain CTE runs among changes. No plan is repeatable while other parts change its tables, so this depends on its readers.
fn among_changes(name: &str, body: &[TokenWithSpan], rest: &[TokenWithSpan]) -> Evaluation {
    let later = later_parts(rest);
    let Some(last) = later.iter().rposition(|(_, part)| reads(name, part)) else { return Evaluation::InReader };
    if is_locked(name, &later) {
        Evaluation::under_locks(body)
    } else if later[..last].iter().any(|(_, part)| reads(name, part) || changes(part.first())) {
        Evaluation::Once
    } else {
        Evaluation::InReader
    }
}

/// How a plain CTE runs if locking subqueries may split its readers among several statements.
fn among_locking_subqueries(name: &str, body: &[TokenWithSpan], rest: &[TokenWithSpan]) -> Evaluation {
    let mut later = later_parts(rest);
    let mut main = later.pop().map_or(vec![], |(_, main)| main.to_vec());
    let names = with_users(name, &later, reads);
    let mut readers: Vec<Vec<TokenWithSpan>> = vec![];
    while let Some(subquery) = locking_subquery(&main) {
        readers.push(main.drain(subquery.start + 1..subquery.end - 1).collect());
    }
    readers.push(main);
    readers.retain(|part| names.iter().any(|name| reads(name, part)));
    later.extend(readers.iter().map(|part| (None, &part[..])));
    match readers.len() {
        ..=1 => Evaluation::InReader,
        _ if is_locked(name, &later) => Evaluation::under_locks(body),
        _ => Evaluation::Once,
    }
}

/// `name AS (SELECT * FROM table)`.
fn alias_of(name: &TokenWithSpan, table: &str) -> Vec<TokenWithSpan> {
    let placed = |token| TokenWithSpan::new(token, name.span);
    let start = [name.clone(), placed(Token::make_keyword("AS")), placed(Token::LParen)];
    start.into_iter().chain(all_of(placed(Token::make_word(table, Some('"'))))).chain([placed(Token::RParen)]).collect()
}

/// `SELECT * FROM table`.
fn all_of(table: TokenWithSpan) -> Vec<TokenWithSpan> {
    let start = [Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM")];
    start.map(|token| TokenWithSpan::new(token, table.span)).into_iter().chain([table]).collect()
}

/// The parts of a statement that change rows, in their order, and the statement without them; `None` if it has none.
///
/// # Errors
/// What is wrong with one of them.
pub fn with_changes(whole: &Statement) -> Result<Option<(Vec<Changing>, Statement)>, SqlError> {
    Ok(parts_of(whole, &[])?.map(|parts| (parts.first, parts.last)))
}

/// As [`with_changes`]. `volatile` has the positions in [`Parts::locked`] of the CTEs that the binder has found volatile.
///
/// # Errors
/// What is wrong with a part.
pub fn parts_of(whole: &Statement, volatile: &[usize]) -> Result<Option<Parts>, SqlError> {
    let text = match whole {
        Statement::Query(query) => query,
        Statement::Insert(insert) => &insert.source,
        Statement::Update(update) => &update.source,
        Statement::Delete(delete) => &delete.source,
        _ => return Ok(None),
    };
    if !text.changes_rows() {
        return Ok(None);
    }
    let tokens = text.tokens();
    // Places are those of the whole text, of which this is a part.
    let start = tokens[0].span.start;
    let lines = start.line.saturating_sub(1).min(1 << 20) as usize;
    let padded = "\n".repeat(lines) + &" ".repeat(start.column.saturating_sub(1).min(1 << 20) as usize) + text.sql();
    let lines = Lines::new(&padded).of(text.dialect());
    if !has_changing_cte(tokens) && behind_with(tokens) == 0 {
        return without_locking_subqueries(tokens, &lines).map(Some);
    }
    without_changing_ctes(tokens, &lines, volatile).map(Some)
}

/// Makes a part of each CTE that changes or locks rows, or that must be evaluated once.
fn without_changing_ctes(tokens: &[TokenWithSpan], lines: &Lines<'_>, volatile: &[usize]) -> Result<Parts, SqlError> {
    let recursive = keyword(tokens.get(1)) == Keyword::RECURSIVE;
    let first = 1 + usize::from(recursive);
    let behind = |plain: &[TokenWithSpan], rest: &[TokenWithSpan]| {
        let with = if plain.is_empty() { &[][..] } else { &tokens[..first] };
        let part = [with, plain, rest].concat();
        on_deep_stack(&part, || statement(&part, lines))
    };
    let (mut found, mut plain, mut at): (Vec<Changing>, Vec<TokenWithSpan>, usize) = (vec![], vec![], first);
    let (mut has_changes, only_subqueries, mut locked) = (false, !has_changing_cte(tokens), vec![]);
    loop {
        let end = || SqlError::at("expected a CTE", tokens[at.min(tokens.len() - 1)].span.start);
        let Some(Token::Word(name)) = tokens.get(at).map(|token| &token.token) else { return Err(end()) };
        let behind_names = match tokens.get(at + 1).map(|token| &token.token) {
            Some(Token::LParen) => closing(tokens, at + 1).ok_or_else(end)? + 1,
            _ => at + 1,
        };
        let open = behind_names + usize::from(keyword(tokens.get(behind_names)) == Keyword::AS);
        let close = closing(tokens, open).ok_or_else(end)?;
        let body = tokens.get(open + 1..close).ok_or_else(end)?;
        let (parts, comma) = (found.len(), (!plain.is_empty()).then(|| TokenWithSpan::new(Token::Comma, tokens[at].span)));
        if changes(body.first()) || locks(body) {
            let names = tokens[at + 1..behind_names].iter().filter_map(|token| match &token.token {
                Token::Word(word) => Some(fold(&word.value, word.quote_style)),
                _ => None,
            });
            let statement = behind(&plain, if changes(body.first()) { body } else { &tokens[open..=close] })?;
            found.push(Changing { name: fold(&name.value, name.quote_style), columns: names.collect(), statement });
            has_changes = true;
        } else {
            let before = plain.len();
            plain.extend(comma.clone());
            plain.extend_from_slice(&tokens[at..=close]);
            let evaluation = if only_subqueries { among_locking_subqueries } else { among_changes };
            // The text of a statement ends at its last token, and must include the body.
            let query = || behind(&plain, &all_of(TokenWithSpan::new(tokens[at].token.clone(), tokens[close].span)));
            let runs_once = match evaluation(&name.value, body, &tokens[close + 1..]) {
                Evaluation::OnceIfVolatile => {
                    locked.push(LockedCte { place: parts, query: query()? });
                    volatile.contains(&(locked.len() - 1))
                }
                other => other == Evaluation::Once,
            };
            if runs_once {
                found.push(Changing { name: fold(&name.value, name.quote_style), columns: vec![], statement: query()? });
                plain.truncate(before);
            }
        }
        // Under its own name, the part would hide a table from earlier CTEs.
        if let Some(part) = found.get_mut(parts).filter(|_| reads(&name.value, &plain)) {
            part.name = LocalName::of_statement(&format!("$part {parts}")).encode();
            plain.extend(comma.into_iter().chain(alias_of(&tokens[at], &part.name)));
        }
        at = close + 1;
        if tokens.get(at).is_none_or(|token| token.token != Token::Comma) {
            break;
        }
        at += 1;
    }
    if only_subqueries {
        let with = if plain.is_empty() { &[][..] } else { &tokens[..first] };
        let Parts { first, last, .. } = without_locking_subqueries(&[with, &plain[..], &tokens[at..]].concat(), lines)?;
        found.extend(first);
        return Ok(Parts { first: found, last, locked });
    }
    if !has_changes {
        return Err(SqlError::unsupported("a data-modifying CTE below the top level").placed(tokens[0].span.start));
    }
    Ok(Parts { first: found, last: behind(&plain, &tokens[at..])?, locked })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    #[test]
    fn changes_are_statements_of_their_own() {
        let sql = "SELECT 1;\n WITH a AS (SELECT 1 AS x), b (y) AS (DELETE FROM t USING a WHERE t.x = a.x RETURNING t.x),
            c AS (SELECT y FROM b) INSERT INTO u SELECT y FROM c";
        let (found, last) = with_changes(&parse(sql).unwrap()[1]).unwrap().unwrap();
        let [Changing { name, columns, statement: Statement::Delete(delete) }] = &found[..] else { panic!("{found:?}") };
        assert_eq!((name.as_str(), &columns[..], delete.table.as_str()), ("b", &["y".to_owned()][..], "t"));
        assert!(matches!(last, Statement::Insert(insert) if insert.table == "u"));
        assert_eq!(with_changes(&parse("WITH a AS (SELECT 1) SELECT * FROM a").unwrap()[0]).unwrap(), None);
    }

    #[test]
    fn a_cte_stays_in_the_query_that_locks_its_rows() {
        for (from, parts) in [("c", 1), ("(SELECT * FROM c) d", 1), ("t WHERE x IN (SELECT x FROM c)", 2)] {
            let sql = format!("WITH c AS (SELECT x FROM t), l AS (SELECT x FROM {from} FOR UPDATE) SELECT * FROM c, l");
            assert_eq!(with_changes(&parse(&sql).unwrap()[0]).unwrap().unwrap().0.len(), parts, "{sql}");
        }
    }

    #[test]
    fn locks_reach_through_other_ctes() {
        let cases = [
            ("SELECT x FROM t", "SELECT x FROM a", 1),
            ("SELECT x FROM t", "SELECT x FROM t WHERE x IN (SELECT x FROM a)", 2),
            ("SELECT x FROM t WHERE EXISTS (WITH m AS MATERIALIZED (SELECT 1) SELECT * FROM m)", "SELECT x FROM a", 1),
        ];
        for (a, c, parts) in cases {
            let locking = "(SELECT x FROM c FOR UPDATE)";
            for rest in [format!(", l AS {locking} SELECT * FROM a, l"), format!(" SELECT * FROM a, {locking} l")] {
                let sql = format!("WITH a AS ({a}), c AS ({c}){rest}");
                assert_eq!(with_changes(&parse(&sql).unwrap()[0]).unwrap().unwrap().0.len(), parts, "{sql}");
            }
        }
    }
}
