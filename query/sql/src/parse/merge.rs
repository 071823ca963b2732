//! MERGE: its syntax is the parser's, its clauses are checked here.

use sqlparser::ast::{MergeAction, MergeUpdateExpr, OutputClause, Statement as Ast};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_error::Cause;

use super::change::{column_names, set_targets};
use super::cursor::table_name;
use super::insert::column_name;
use super::target::Target;
use crate::parse::tree;
use crate::rewrite::dml::{does_nothing, without_nothing};
use crate::token::Lines;
use crate::{Merge, QueryText, SqlError, Statement};

/// `MERGE INTO t [AS a] USING s ON c WHEN ...`.
pub(super) fn merge(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Statement, SqlError> {
    let place = tokens[0].span.start;
    let parsed = without_nothing(tokens);
    let (Ast::Merge(merge), with) = tree::parse_change(&parsed)? else {
        return Err(SqlError::at("expected MERGE INTO", place));
    };
    if let Some(OutputClause::Output { .. }) = merge.output {
        return Err(SqlError::at("OUTPUT is not supported in MERGE: use RETURNING", place).because(Cause::NotSupported));
    }
    if merge.clauses.is_empty() {
        return Err(SqlError::at("MERGE requires WHEN MATCHED or WHEN NOT MATCHED", place));
    }
    let target = Target::of_merge(&merge)?;
    let table = table_name(&target.name, place)?;
    let source = QueryText::new(parsed, lines.slice(tokens)).of(lines.dialect);
    let returning = merge.output.is_some();
    let mut found = Merge { table, assigned: vec![], inserts: false, inserted: vec![], deletes: false, returning, source };
    for clause in &merge.clauses {
        match &clause.action {
            action if does_nothing(action) => {}
            MergeAction::Insert(insert) => {
                found.inserts = true;
                found.inserted.push(insert.columns.iter().filter_map(column_name).collect());
            }
            MergeAction::Delete { .. } => found.deletes = true,
            MergeAction::Update(MergeUpdateExpr { assignments, update_predicate: None, delete_predicate: None, .. }) => {
                found.assigned.extend(column_names(set_targets(assignments, &target.alias)?));
            }
            MergeAction::Update(_) => {
                let message = "WHERE in a MERGE clause is not supported: use WHEN MATCHED AND condition";
                return Err(SqlError::at(message, clause.when_token.0.span.start).because(Cause::NotSupported));
            }
        }
    }
    Ok(Statement::Merge(Merge { source: found.source.parsed_dml(Ast::Merge(merge), with), ..found }))
}
