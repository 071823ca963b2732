//! What a write operator needs from the place where it runs, which is a session or a leaf.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_plan::{Literal, ParameterId, Query};

use super::{IdRange, RowProgram, malformed};
use crate::{Error, QueryContext};

/// The errors of hosts and targets.
pub trait WriteError: From<Error> + From<stoa_columnstore::Error> {}

impl<E: From<Error> + From<stoa_columnstore::Error>> WriteError for E {}

/// Serves one execution of a write program. The provided methods are those of a leaf, which has no session.
pub trait WriteHost<E: WriteError> {
    /// The memory budget and cancellation.
    fn context(&self) -> &QueryContext;

    /// The values of the statement's parameters.
    fn values(&self) -> &[(ParameterId, Literal)] {
        &[]
    }

    /// Runs a query over a table that has these columns.
    ///
    /// # Errors
    /// Those of the query.
    fn run_query(&self, _query: &Query, _table: &[ArrayRef]) -> Result<RecordBatch, E> {
        Err(malformed("a row program that does not match its table").into())
    }

    /// Generates the missing values of an auto-increment column, and advances its sequence past the others.
    ///
    /// # Errors
    /// If the sequence is exhausted, or its values do not fit the column.
    fn fill_ids(&self, _ordinal: usize, _values: &ArrayRef) -> Result<ArrayRef, E> {
        Err(malformed("rows without auto-increment values").into())
    }

    /// Advances the sequence of a column past the values that an update assigns.
    ///
    /// # Errors
    /// If the sequence cannot be written.
    fn pass_ids(&self, _ordinal: usize, _values: &ArrayRef) -> Result<(), E> {
        Err(malformed("an update of auto-increment values").into())
    }

    /// The ids generated so far, by column ordinal.
    fn allocated_ids(&self) -> Vec<(usize, IdRange)>;

    /// The error of an upsert whose generated id is in use.
    fn id_collision(&self, ordinal: usize, id: i64) -> E;

    /// Whether the values that a source has for a generated column are discarded, instead of being an error.
    fn ignores_generated(&self, _ordinal: usize) -> bool {
        false
    }
}

/// A query over rows in memory, such as a SET list or RETURNING. The host runs the few that do more than filter and project, or that call
/// back into the session.
pub struct RowMap {
    query: Arc<Query>,
    compiled: Option<RowProgram>,
}

impl RowMap {
    /// Compiles it for any number of executions. An invalid expression is an error only once there are rows.
    #[must_use]
    pub fn compile(query: Arc<Query>, ctx: &QueryContext) -> RowMap {
        RowMap { compiled: RowProgram::shared(&query, ctx).ok().flatten(), query }
    }

    /// Its plan.
    #[must_use]
    pub fn query(&self) -> &Arc<Query> {
        &self.query
    }

    /// `None` if the host runs it.
    pub(super) fn compiled(&self) -> Option<&RowProgram> {
        self.compiled.as_ref()
    }

    /// Runs it over all columns of its table.
    ///
    /// # Errors
    /// Those of its expressions.
    pub fn run<E: WriteError>(&self, table: &[ArrayRef], host: &dyn WriteHost<E>) -> Result<Vec<ArrayRef>, E> {
        match &self.compiled {
            Some(program) => Ok(program.evaluate(table, host.values(), &host.context().budget())?),
            None => Ok(host.run_query(&self.query, table)?.columns().to_vec()),
        }
    }
}
