//! Writes the staged rows of a stream to a table that was altered while they arrived.

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use stoa_columnstore::internal::carried_columns;
use stoa_columnstore::{RowSet, TableDef};
use stoa_exec::write::WriteTarget;

use crate::writes::target::{Located, table_batch};
use crate::{Error, Result};

/// Shows a target with an earlier definition, which carries over to its own.
pub(super) struct Carried<'a> {
    pub target: Located<'a>,
    pub earlier: &'a TableDef,
}

impl Carried<'_> {
    fn convert(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        table_batch(self.target.def(), carried_columns(rows.columns(), self.earlier, self.target.def())?)
    }
}

impl WriteTarget for Carried<'_> {
    type Error = Error;

    fn def(&self) -> &TableDef {
        self.earlier
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.target.duplicates(&self.convert(rows)?)
    }

    /// A stream reads rows only to compare their keys. A value that is too large for the earlier type equals none, as NULL does.
    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        let columns = carried_columns(&self.target.read(addresses)?, self.target.def(), self.earlier)?;
        let narrowed = columns.iter().zip(&self.earlier.columns).map(|(values, column)| cast(values, &column.ty));
        Ok(narrowed.collect::<std::result::Result<_, _>>().map_err(stoa_exec::Error::from)?)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.target.delete(rows)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        self.target.insert(&self.convert(rows)?, numbers)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.target.reinsert(&self.convert(rows)?)
    }
}
