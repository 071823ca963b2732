//! A session as the host of a write operator: it supplies parameter values and ids, and takes warnings.

use std::borrow::Cow;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::concat_batches;
use stoa_columnstore::TableDef;
use stoa_exec::QueryContext;
use stoa_exec::write::IdRange;
use stoa_exec::write::internal::WriteHost;
use stoa_plan::{Literal, ParameterId, Query};

use super::returning::rows_table;
use super::{Writes, numbers};
use crate::{Error, Result};

/// See the module.
#[derive(Clone, Copy)]
pub(crate) struct SessionHost<'a> {
    pub writes: &'a Writes,
    pub def: &'a TableDef,
    pub values: &'a [(ParameterId, Literal)],
    pub ctx: &'a QueryContext,
}

/// A query of a plan with the values of its parameters.
fn with_values<'q>(query: &'q Query, values: &[(ParameterId, Literal)]) -> Cow<'q, Query> {
    if values.is_empty() { Cow::Borrowed(query) } else { Cow::Owned(query.with_values(values)) }
}

impl WriteHost<Error> for SessionHost<'_> {
    fn context(&self) -> &QueryContext {
        self.ctx
    }

    fn values(&self) -> &[(ParameterId, Literal)] {
        self.values
    }

    fn run_query(&self, query: &Query, table: &[ArrayRef]) -> Result<RecordBatch> {
        let name = query.scans().first().map_or(stoa_sql::CHANGED, |scan| scan.table.as_str());
        let columns = table.iter().enumerate().map(|(at, values)| (at.to_string(), values.data_type().clone())).collect();
        let table = rows_table(self.def, name, columns, table.to_vec())?;
        let result = self.writes.store().execute_over(&with_values(query, self.values), table, &self.ctx.cancel)?;
        Ok(concat_batches(&result.schema, &result.batches).map_err(stoa_exec::Error::from)?)
    }

    fn fill_ids(&self, ordinal: usize, values: &ArrayRef) -> Result<ArrayRef> {
        numbers::filled(self.writes, self.def, ordinal, values, &self.ctx.cancel)
    }

    fn pass_ids(&self, ordinal: usize, values: &ArrayRef) -> Result<()> {
        numbers::pass(self.writes, self.def, ordinal, values, &self.ctx.cancel)
    }

    fn allocated_ids(&self) -> Vec<(usize, IdRange)> {
        self.writes.cx().diagnostics.current().allocated.clone()
    }

    fn id_collision(&self, ordinal: usize, id: i64) -> Error {
        numbers::restart(self.writes, self.def, ordinal, id)
    }

    /// Dumps of MariaDB have the values of generated columns.
    fn ignores_generated(&self, ordinal: usize) -> bool {
        let (cx, name) = (self.writes.cx(), &self.def.columns[ordinal].name);
        if cx.client.mysql {
            cx.diagnostics.warn(format!("column '{name}' is a generated column: the supplied values were ignored"));
        }
        cx.client.mysql
    }
}
