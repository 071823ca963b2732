//! Views, generated columns and CHECK constraints keep the `native_types` setting that they were created with.

use crate::dialect::StoredSql;
use crate::{AlterTable, ColumnDef, Computed, Statement};

fn mark(text: &mut String) {
    *text = StoredSql { native_types: true, ..StoredSql::decode(text) }.encode();
}

impl Statement {
    /// Records `native_types = ON` in the expressions of a table definition.
    pub fn record_native_types(&mut self) {
        match self {
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                table.columns.iter_mut().for_each(mark_column);
                table.checks.iter_mut().for_each(|check| mark(&mut check.condition));
            }
            Statement::RowPolicy(policies) => policies.create_table_mut().into_iter().for_each(Statement::record_native_types),
            Statement::Pipeline(statement) => {
                if let crate::PipelineStatement::Create { definition, .. } = &mut **statement {
                    definition.native_types = true;
                }
            }
            Statement::Alter(alter) | Statement::AlterKeys(alter, _) => {
                std::iter::once(&mut alter.change).chain(&mut alter.more).for_each(mark_change);
            }
            _ => {}
        }
    }
}

fn mark_column(column: &mut ColumnDef) {
    if let Some(Computed::Generated(text)) = &mut column.computed {
        mark(text);
    }
}

fn mark_change(change: &mut AlterTable) {
    match change {
        AlterTable::IfNeeded(change) => mark_change(change),
        AlterTable::Compound(changes) => changes.iter_mut().for_each(mark_change),
        AlterTable::AddColumn(column) => mark_column(column),
        AlterTable::Modify { to, .. } => mark_column(to),
        AlterTable::AddCheck(check) => mark(&mut check.condition),
        AlterTable::SetType { using: Some(text), .. } => mark(text),
        _ => {}
    }
}
