//! CREATE, DROP and SHOW ROW POLICY.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_functions::Zone;

use super::cursor::{Cursor, is_word};
use super::{computed, copy, users};
use crate::statement::row_policy::{DumpedPolicy, PolicyCondition, RowPolicyStatement};
use crate::token::{Lines, is_one_of};
use crate::{SqlError, Statement};

const STARTS: [&[&str]; 5] =
    [&["CREATE", "ROW"], &["CREATE", "OR", "REPLACE", "ROW"], &["DROP", "ROW"], &["SHOW", "ROW"], &["SHOW", "CREATE", "ROW"]];

/// Whether a statement is about row policies.
pub(super) fn begins(tokens: &[TokenWithSpan]) -> bool {
    let cursor = Cursor::new(tokens);
    STARTS.iter().any(|words| (0..).zip(*words).all(|(at, word)| is_word(cursor.peek_at(at), word)))
}

/// A statement that [`begins`] so.
pub(super) fn statement(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let mut cursor = Cursor::new(tokens);
    if cursor.take("CREATE") {
        return Ok(Statement::RowPolicy(Box::new(create(cursor, lines)?)));
    }
    let statement = if cursor.take_two("DROP", "ROW") {
        cursor.expect("POLICY")?;
        let if_exists = cursor.take_two("IF", "EXISTS");
        let (name, table) = name_on_table(&mut cursor)?;
        RowPolicyStatement::Drop { name, table, if_exists }
    } else if cursor.take_two("SHOW", "ROW") {
        cursor.expect("POLICIES")?;
        RowPolicyStatement::Show { table: cursor.take("ON").then(|| cursor.table()).transpose()? }
    } else {
        ["SHOW", "CREATE", "ROW", "POLICY"].into_iter().try_for_each(|word| cursor.expect(word))?;
        let (name, table) = name_on_table(&mut cursor)?;
        RowPolicyStatement::ShowCreate { name, table }
    };
    cursor.expect_end()?;
    Ok(Statement::RowPolicy(Box::new(statement)))
}

fn name_on_table(cursor: &mut Cursor<'_>) -> Result<(String, String), SqlError> {
    let name = cursor.name()?;
    cursor.expect("ON")?;
    Ok((name, cursor.table()?))
}

/// The rest after CREATE.
fn create(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<RowPolicyStatement, SqlError> {
    let or_replace = cursor.take_two("OR", "REPLACE");
    cursor.expect("ROW")?;
    cursor.expect("POLICY")?;
    let if_not_exists = cursor.take_two("IF", "NOT");
    if if_not_exists {
        cursor.expect("EXISTS")?;
    }
    if or_replace && if_not_exists {
        return Err(SqlError::at("OR REPLACE cannot be combined with IF NOT EXISTS", cursor.place()));
    }
    let (name, table) = name_on_table(&mut cursor)?;
    let mut restrictive = None;
    options(&mut cursor, &mut restrictive)?;
    cursor.expect("USING")?;
    // The expression parser would take the TO in `INTERVAL 1 DAY TO ALL` for its own.
    let rest = cursor.rest();
    let (before, after) = rest.split_at(rest.iter().rposition(|token| is_word(Some(&token.token), "TO")).unwrap_or(rest.len()));
    if before.is_empty() {
        return Err(cursor.error("expected a condition"));
    }
    let mut cursor = Cursor::new(before);
    cursor.expression()?;
    let written = unparenthesized(&before[..before.len() - cursor.rest().len()]);
    let condition = computed::any_text(&mut Cursor::new(written), lines)?;
    options(&mut cursor, &mut restrictive)?;
    if cursor.take_two("WITH", "CHECK") {
        return Err(SqlError::unsupported("WITH CHECK in a row policy").placed(cursor.place()));
    }
    if cursor.peek().is_some() || after.is_empty() {
        return Err(cursor.error("expected TO with users and roles, or TO ALL"));
    }
    let mut cursor = Cursor::new(after);
    let ((grantees, all_except), restrictive) = (grantees(&mut cursor)?, restrictive.unwrap_or(false));
    cursor.expect_end()?;
    Ok(RowPolicyStatement::Create { name, table, or_replace, if_not_exists, restrictive, condition, grantees, all_except })
}

/// `ROW POLICY name [AS type] USING 'stored condition' TIME ZONE 'zone' TO ...`, any number of times at the end of CREATE TABLE.
pub(super) fn of_table(cursor: &mut Cursor<'_>) -> Result<Vec<DumpedPolicy>, SqlError> {
    let mut policies = vec![];
    while cursor.take_two("ROW", "POLICY") {
        let (name, mut restrictive) = (cursor.name()?, None);
        options(cursor, &mut restrictive)?;
        cursor.expect("USING")?;
        let condition =
            copy::text(cursor).ok_or_else(|| cursor.error("expected a string from SHOW CREATE TABLE: use CREATE ROW POLICY"))?;
        ["TIME", "ZONE"].into_iter().try_for_each(|word| cursor.expect(word))?;
        let zone =
            copy::text(cursor).and_then(|zone| Zone::parse(&zone).ok()).ok_or_else(|| cursor.error("expected a time zone"))?;
        let (grantees, all_except) = grantees(cursor)?;
        let policy = PolicyCondition { name, condition, zone, restrictive: restrictive.unwrap_or(false) };
        policies.push(DumpedPolicy { policy, grantees, all_except });
    }
    Ok(policies)
}

/// CREATE TABLE with the result of [`of_table`].
pub(super) fn with_policies(create: Statement, policies: Vec<DumpedPolicy>) -> Statement {
    if policies.is_empty() {
        return create;
    }
    Statement::RowPolicy(Box::new(RowPolicyStatement::CreateTable { create: Box::new(create), policies }))
}

/// `FOR ALL` and `AS {PERMISSIVE | RESTRICTIVE}`, in any order.
fn options(cursor: &mut Cursor<'_>, restrictive: &mut Option<bool>) -> Result<(), SqlError> {
    loop {
        if cursor.take("FOR") {
            if !cursor.take("ALL") {
                return Err(SqlError::unsupported("a row policy for only one kind of statement").placed(cursor.place()));
            }
        } else if restrictive.is_none() && cursor.take("AS") {
            let is_restrictive = cursor.take("RESTRICTIVE");
            if !is_restrictive && !cursor.take("PERMISSIVE") {
                return Err(cursor.error("expected PERMISSIVE or RESTRICTIVE"));
            }
            *restrictive = Some(is_restrictive);
        } else {
            return Ok(());
        }
    }
}

/// An expression without the parentheses around it, unless they are those of a subquery or a row.
fn unparenthesized(tokens: &[TokenWithSpan]) -> &[TokenWithSpan] {
    let [open, inner @ .., close] = tokens else { return tokens };
    let is_query = inner.first().is_none_or(|first| is_one_of(&first.token, &["SELECT", "WITH", "VALUES", "FROM"]));
    let mut cursor = Cursor::new(inner);
    let is_enclosed = open.token == Token::LParen && close.token == Token::RParen && !is_query;
    if is_enclosed && cursor.expression().is_ok() && cursor.peek().is_none() { inner } else { tokens }
}

/// `TO {name, ... | ALL [EXCEPT name, ...]}`: the names, and whether it is ALL.
fn grantees(cursor: &mut Cursor<'_>) -> Result<(Vec<String>, bool), SqlError> {
    cursor.expect("TO")?;
    let (all, mut names) = (cursor.take("ALL"), vec![]);
    let mut has_more = !all || cursor.take("EXCEPT");
    while has_more {
        names.push(users::user(cursor)?);
        has_more = cursor.take_token(&Token::Comma);
    }
    Ok((names, all))
}
