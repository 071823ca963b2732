//! Plans and retries the queries of ALTER TABLE over one version of a table.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::{DataType, Query};
use stoa_sql::{RowQuery, RowSelection, RowValue};

use crate::names::view::table_info;
use crate::writes::Writes;
use crate::{Error, Result};

/// See the module.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    pub writes: &'a Writes,
    pub table: &'a Arc<TableDef>,
    pub cancel: &'a CancelToken,
}

impl Scan<'_> {
    /// The maximum of an integer value over all rows.
    pub fn largest(&self, query: &RowQuery, value: &RowValue) -> Result<Option<i64>> {
        let mut query = query.clone();
        let slot = query.push(value.clone().cast(DataType::Int64));
        let plan = self.plan(&query, RowSelection::Largest(slot), &[slot])?;
        let result = self.retrying(None, || self.writes.queries().collect_committed(&plan, self.cancel).map(Some))?;
        Ok(result.batches.iter().find_map(|rows| rows.column(0).as_primitive_opt::<Int64Type>()?.iter().next()?))
    }

    pub(super) fn plan(&self, query: &RowQuery, selection: RowSelection, output: &[usize]) -> Result<Query> {
        let (bound, _) = query.bind_in(&table_info(self.table), &self.writes.queries().view(), selection, output)?;
        self.writes.queries().physical(bound)
    }

    /// Retries work while a node fails or does not show this version yet. The whole statement starts again if the work returns `None`,
    /// or if recovery has unlocked the table or dropped the `staged` one.
    pub(super) fn retrying<T>(&self, staged: Option<&TableDef>, mut work: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        let Scan { writes, table, cancel } = *self;
        let is_current = |def: &TableDef| writes.store().table(&def.name).is_some_and(|now| now.revision() == def.revision());
        let mut attempt = || match work() {
            Err(_) if !is_current(table) || !staged.is_none_or(is_current) => Ok(None),
            Err(error @ Error::Delivered(_)) => Err(error),
            done => done.map_err(Error::after_delivery),
        };
        writes.cx().with_replan(cancel, || writes.rewriting(cancel, &mut attempt))?.ok_or_else(|| self.restart())
    }

    /// The error after which the session runs the statement again.
    pub(super) fn restart(&self) -> Error {
        stoa_columnstore::Error::Altered(self.table.name.clone()).into()
    }
}

pub(super) fn has_nulls(def: &TableDef, ordinal: usize) -> Error {
    Error::Known(Cause::NullValue, format!("column '{}' of table '{}' contains NULL values", def.columns[ordinal].name, def.name))
}
