//! Columns declared as `T[n][m]` while `native_types` is off.
//!
//! Storage enforces the sizes in DuckDB's order. Schemas written for PostgreSQL have the opposite order and expect no check, so their
//! declarations are stored without the sizes.

use stoa_plan::DataType;

use crate::types::parse_type;
use crate::{AlterTable, Statement};

impl Statement {
    /// Declares the multidimensional arrays of a table definition without sizes.
    pub fn ignore_dimension_sizes(&mut self) {
        match self {
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                table.columns.iter_mut().for_each(|column| remove_sizes(&mut column.sql_type));
            }
            Statement::Alter(alter) => std::iter::once(&mut alter.change).chain(&mut alter.more).for_each(of_change),
            _ => {}
        }
    }
}

fn of_change(change: &mut AlterTable) {
    match change {
        AlterTable::IfNeeded(change) => of_change(change),
        AlterTable::Compound(changes) => changes.iter_mut().for_each(of_change),
        AlterTable::AddColumn(column) => remove_sizes(&mut column.sql_type),
        AlterTable::Modify { to, .. } => remove_sizes(&mut to.sql_type),
        AlterTable::SetType { sql_type, .. } => remove_sizes(sql_type),
        _ => {}
    }
}

fn remove_sizes(declared: &mut String) {
    let (mut out, mut rest) = (String::new(), declared.as_str());
    while let Some(at) = rest.find(['[', '\'', '"', '`']) {
        let (before, open) = (&rest[..at], &rest[at..=at]);
        let close = if open == "[" { "]" } else { open };
        let Some((inner, after)) = rest[at + 1..].split_once(close) else { break };
        out.push_str(before);
        // The size in `FLOAT[n]` is part of a vector type.
        let is_vector = || {
            before
                .trim_end()
                .rsplit([' ', '(', '<', ',', ':'])
                .next()
                .is_some_and(|name| matches!(parse_type(name), Ok(DataType::Float32)))
        };
        let is_dimension = open == "[" && (out.trim_end().ends_with(']') || after.trim_start().starts_with('[') && !is_vector());
        out.extend([open, if is_dimension { "" } else { inner }, close]);
        rest = after;
    }
    *declared = out + rest;
}
