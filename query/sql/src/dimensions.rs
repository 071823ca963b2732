//! Columns declared as `T[n][m]` while `native_types` is off.
//!
//! Storage enforces the sizes in DuckDB's order. Schemas written for PostgreSQL have the opposite order and expect no check, so their
//! declarations are stored without the sizes.

use stoa_plan::DataType;
use stoa_plan::types::internal::ColumnType;

use crate::types::parse_type;
use crate::{AlterTable, Statement};

impl Statement {
    /// Declares the multidimensional arrays of a table definition without sizes.
    pub fn ignore_dimension_sizes(&mut self) {
        match self {
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                table.columns.iter_mut().for_each(|column| remove_sizes(column.ty, &mut column.sql_type));
            }
            Statement::RowPolicy(policies) => policies.create_table_mut().into_iter().for_each(Statement::ignore_dimension_sizes),
            Statement::Alter(alter) | Statement::AlterKeys(alter, _) => {
                std::iter::once(&mut alter.change).chain(&mut alter.more).for_each(of_change);
            }
            _ => {}
        }
    }
}

fn of_change(change: &mut AlterTable) {
    match change {
        AlterTable::IfNeeded(change) => of_change(change),
        AlterTable::Compound(changes) => changes.iter_mut().for_each(of_change),
        AlterTable::AddColumn(column) => remove_sizes(column.ty, &mut column.sql_type),
        AlterTable::Modify { to, .. } => remove_sizes(to.ty, &mut to.sql_type),
        AlterTable::SetType { ty, sql_type, .. } => remove_sizes(*ty, sql_type),
        _ => {}
    }
}

fn remove_sizes(ty: DataType, declared: &mut String) {
    let is_float = |name: &str| matches!(parse_type(name), Ok(DataType::Float32));
    *declared = ColumnType::decode(ty, declared).encode_without_dimension_sizes(is_float);
}
