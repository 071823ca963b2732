//! UPDATE and DELETE: their syntax is the parser's, their clauses are checked here.

use sqlparser::ast::{
    Assignment, AssignmentTarget, Ident, MergeAction, OnConflict, OnConflictAction, OnInsert, Spanned, Statement as Ast,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, TokenWithSpan};
use stoa_error::Cause;

use super::cursor::{Cursor, table_name};
use super::target::Target;
use crate::parse::tree;
use crate::rewrite::dml;
use crate::syntax;
use crate::token::{self, Lines, folded};
use crate::{Delete, QueryText, SqlError, Statement, Update};

/// `UPDATE t [AS a] SET c = e, ... [FROM b, ...] [WHERE p] [ORDER BY k LIMIT n]`, `UPDATE t JOIN b ... SET ... [WHERE p]`.
pub(super) fn update(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    refuse("UPDATE", &[("IGNORE", has_ignore(tokens, lines))], tokens[0].span.start)?;
    let (written, tokens) = (tokens, dml::joined_tables(tokens));
    let place = written[0].span.start;
    let (Ast::Update(update), with) = tree::parse_change(&tokens)? else {
        return Err(SqlError::at("expected UPDATE", place));
    };
    let target = Target::of_update(&update, None)?;
    let clauses = [
        ("OR", update.or.is_some()),
        ("OUTPUT", update.output.is_some()),
        ("LIMIT with joins", update.limit.is_some() && target.is_joined()),
    ];
    refuse("UPDATE", &clauses, place)?;
    let table = table_name(&target.name, place)?;
    let assigned = column_names(set_targets(&update.assignments, &target.alias)?);
    let source = QueryText::new(tokens.into_owned(), lines.slice(written)).of(lines.dialect);
    let returning = update.returning.is_some();
    let source = source.parsed_dml(Ast::Update(update), with);
    Ok(Statement::Update(Update { table, target: None, assigned, joined: target.is_joined(), returning, source }))
}

/// `DELETE FROM t [AS a] [USING b, ...] [WHERE p] [ORDER BY k LIMIT n]`, `DELETE t FROM t JOIN b ... [WHERE p]`.
pub(super) fn delete(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    refuse("DELETE", &[("IGNORE", has_ignore(tokens, lines))], tokens[0].span.start)?;
    let (written, tokens) = (tokens, dml::joined_tables(tokens));
    let mut cursor = Cursor::new(&tokens[token::behind_with(&tokens)..]);
    cursor.next();
    cursor.expect("FROM")?;
    let place = written[0].span.start;
    let (Ast::Delete(delete), with) = tree::parse_change(&tokens)? else {
        return Err(SqlError::at("expected DELETE FROM", place));
    };
    let target = Target::of_delete(&delete)?;
    target.further(&delete)?;
    let clauses = [("OUTPUT", delete.output.is_some()), ("LIMIT with joins", delete.limit.is_some() && target.is_joined())];
    refuse("DELETE", &clauses, place)?;
    let table = table_name(&target.name, place)?;
    let source = QueryText::new(tokens.into_owned(), lines.slice(written)).of(lines.dialect);
    Ok(Statement::Delete(Delete {
        table,
        returning: delete.returning.is_some(),
        source: source.parsed_dml(Ast::Delete(delete), with),
    }))
}

fn has_ignore(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> bool {
    lines.dialect.is_mysql() && token::keyword(tokens.get(1)) == Keyword::IGNORE
}

pub(super) fn text(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> QueryText {
    QueryText::new(tokens.to_vec(), lines.slice(tokens)).of(lines.dialect)
}

/// An error that names the first of `clauses` that is there.
fn refuse(statement: &str, clauses: &[(&str, bool)], place: Location) -> Result<(), SqlError> {
    match clauses.iter().find(|(_, there)| *there) {
        Some((clause, _)) => {
            Err(SqlError::at(format!("{clause} is not supported in {statement}"), place).because(Cause::NotSupported))
        }
        None => Ok(()),
    }
}

/// Makes one assignment a column: `(a, b) = (x, y)` and `(a, b) = (SELECT x, y ...)` are two.
pub(crate) fn part_assignments(statement: &mut Ast) -> Result<(), SqlError> {
    match statement {
        Ast::Update(update) => parted(&mut update.assignments),
        Ast::Insert(insert) => match &mut insert.on {
            Some(OnInsert::DuplicateKeyUpdate(assignments)) => parted(assignments),
            Some(OnInsert::OnConflict(OnConflict { action: OnConflictAction::DoUpdate(update), .. })) => {
                parted(&mut update.assignments)
            }
            _ => Ok(()),
        },
        Ast::Merge(merge) => merge.clauses.iter_mut().try_for_each(|clause| match &mut clause.action {
            MergeAction::Update(update) => parted(&mut update.assignments),
            _ => Ok(()),
        }),
        _ => Ok(()),
    }
}

fn parted(assignments: &mut Vec<Assignment>) -> Result<(), SqlError> {
    crate::rewrite::element_targets::chain_members(assignments);
    if !assignments.iter().any(|assignment| matches!(assignment.target, AssignmentTarget::Tuple(_))) {
        return Ok(());
    }
    for Assignment { target, value } in std::mem::take(assignments) {
        let AssignmentTarget::Tuple(columns) = target else {
            assignments.push(Assignment { target, value });
            continue;
        };
        let Some(values) = syntax::assigned(&value, columns.len()) else {
            let message = format!("cannot assign {} columns from {value}", columns.len());
            return Err(SqlError::at(message, value.span().start));
        };
        let single = |(column, value)| Assignment { target: AssignmentTarget::ColumnName(column), value };
        assignments.extend(columns.into_iter().zip(values).map(single));
    }
    Ok(())
}

/// The left side of an assignment.
pub(crate) struct SetTarget<'a> {
    pub(crate) column: &'a Ident,
    /// The path to a struct field; empty for the whole column.
    pub(crate) fields: Vec<&'a Ident>,
}

impl SetTarget<'_> {
    /// Whether one target is the other or a part of it.
    fn overlaps(&self, other: &Self) -> bool {
        let mut names = std::iter::once((&self.column, &other.column)).chain(self.fields.iter().zip(&other.fields));
        names.all(|(a, b)| a.value.eq_ignore_ascii_case(&b.value))
    }
}

/// The columns of the targets, each once.
pub(super) fn column_names<'a>(targets: impl IntoIterator<Item = SetTarget<'a>>) -> Vec<String> {
    let mut seen = std::collections::HashSet::new();
    targets.into_iter().map(|target| folded(target.column)).filter(|name| seen.insert(name.clone())).collect()
}

/// The target of each assignment. The name of the table takes precedence over a struct column of that name.
pub(crate) fn set_targets<'a>(assignments: &'a [Assignment], table: &Ident) -> Result<Vec<SetTarget<'a>>, SqlError> {
    let mut targets: Vec<SetTarget<'_>> = Vec::new();
    for assignment in assignments {
        let name = match &assignment.target {
            AssignmentTarget::ColumnName(name) => name,
            AssignmentTarget::Tuple(_) => {
                let place = assignment.target.span().start;
                let message = "multi-column assignment is not supported here: assign each column separately";
                return Err(SqlError::at(message, place).because(Cause::NotSupported));
            }
        };
        let parts: Vec<&Ident> = name.0.iter().filter_map(|part| part.as_ident()).collect();
        let (column, fields) = match &parts[..] {
            [_, own, column, fields @ ..] | [own, column, fields @ ..] if folded(own) == folded(table) => (*column, fields),
            [column, fields @ ..] => (*column, fields),
            [] => return Err(SqlError::at(format!("'{name}' is not a column name"), name.span().start)),
        };
        let target = SetTarget { column, fields: fields.to_vec() };
        if targets.iter().any(|known| known.overlaps(&target)) {
            let what = if fields.is_empty() { format!("column '{}'", column.value) } else { format!("field '{name}'") };
            return Err(SqlError::at(format!("{what} is assigned twice"), column.span.start));
        }
        targets.push(target);
    }
    Ok(targets)
}
