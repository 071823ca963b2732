//! Numbers the rows of a rebuild for a new auto-increment column.
//!
//! A row that an update, a flush or a merge moves is copied again. The new copies take the values of the outdated ones first, so only
//! deleted rows leave gaps.

use std::cell::RefCell;
use std::collections::BTreeMap;

use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch};
use arrow::compute::{cast, concat};
use stoa_exec::QueryContext;
use stoa_exec::write::IdRange;
use stoa_exec::write::internal::WriteHost;
use stoa_plan::Query;

use crate::writes::host::SessionHost;
use crate::{Error, Result};

/// By column ordinal, the values of deleted copies, in descending order.
pub(super) type FreeIds = BTreeMap<usize, Vec<i64>>;

/// A session that uses free values before those of its sequences.
pub(super) struct RecyclingHost<'a> {
    pub session: SessionHost<'a>,
    pub free: RefCell<FreeIds>,
}

impl WriteHost<Error> for RecyclingHost<'_> {
    fn context(&self) -> &QueryContext {
        self.session.context()
    }

    fn run_query(&self, query: &Query, table: &[ArrayRef]) -> Result<RecordBatch> {
        self.session.run_query(query, table)
    }

    /// All values are missing, since the column is new.
    fn fill_ids(&self, ordinal: usize, values: &ArrayRef) -> Result<ArrayRef> {
        let mut all = self.free.borrow_mut();
        let free = all.entry(ordinal).or_default();
        let recycled = Int64Array::from_iter_values(free.drain(free.len().saturating_sub(values.len())..).rev());
        let fresh = self.session.fill_ids(ordinal, &values.slice(recycled.len(), values.len() - recycled.len()))?;
        let joined = cast(&recycled, fresh.data_type()).and_then(|recycled| concat(&[&*recycled, &*fresh]));
        Ok(joined.map_err(stoa_exec::Error::from)?)
    }

    fn allocated_ids(&self) -> Vec<(usize, IdRange)> {
        self.session.allocated_ids()
    }

    fn id_collision(&self, ordinal: usize, id: i64) -> Error {
        self.session.id_collision(ordinal, id)
    }

    fn ignores_generated(&self, ordinal: usize) -> bool {
        self.session.ignores_generated(ordinal)
    }
}
