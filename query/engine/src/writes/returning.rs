//! RETURNING: collects its result from the rows that a statement has written or deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, new_null_array};
use arrow::datatypes::{Field, Schema};
use stoa_columnstore::{BitmapIndex, ColumnDef, Table, TableDef};
use stoa_exec::Reservation;
use stoa_plan::{DataType, ROW_ADDRESS};

use super::host::SessionHost;
use crate::write_plan::Returning;
use crate::{Outcome, Result};

/// Rows from the leaves that are evaluated at a time.
const PROJECTED_ROWS: usize = 8192;

impl Returning {
    /// The ordinals of the columns that it reads. There is at least one, which carries the number of rows.
    pub fn columns(&self) -> Vec<u32> {
        let read = self.rows.query().scans().into_iter().flat_map(|scan| scan.columns.iter().chain(&scan.filter_columns));
        let read: BTreeSet<u32> = read.map(|column| column.ordinal).filter(|ordinal| *ordinal != ROW_ADDRESS).collect();
        if read.is_empty() { vec![0] } else { read.into_iter().collect() }
    }
}

/// The result of a statement's RETURNING, if it has one, within the memory limit.
pub(super) struct Returned<'a> {
    returning: Option<(&'a Returning, Reservation)>,
    host: &'a SessionHost<'a>,
    /// Each with its rank in the result.
    batches: Vec<(usize, RecordBatch)>,
}

impl<'a> Returned<'a> {
    pub fn new(returning: Option<&'a Returning>, host: &'a SessionHost<'a>) -> Returned<'a> {
        Returned {
            returning: returning.map(|returning| (returning, host.ctx.memory.reserve("RETURNING"))),
            host,
            batches: vec![],
        }
    }

    /// Adds rows of the table, after those of the same or a lower rank.
    pub fn push(&mut self, rank: usize, rows: &[ArrayRef]) -> Result<()> {
        let Some((returning, memory)) = &mut self.returning else { return Ok(()) };
        let columns = returning.rows.run(rows, self.host)?;
        let batch = RecordBatch::try_new(returning.schema.clone(), columns).map_err(stoa_exec::Error::from)?;
        memory.grow(stoa_exec::row_bytes(&batch))?;
        self.batches.extend((batch.num_rows() > 0).then_some((rank, batch)));
        Ok(())
    }

    /// Adds rows that have only the [`Returning::columns`].
    pub fn push_projected(&mut self, rows: &RecordBatch) -> Result<()> {
        let Some(read) = self.returning.as_ref().map(|(returning, _)| returning.columns()) else { return Ok(()) };
        for first in (0..rows.num_rows()).step_by(PROJECTED_ROWS) {
            let rows = rows.slice(first, PROJECTED_ROWS.min(rows.num_rows() - first));
            let columns = (0u32..).zip(&self.host.def.columns).map(|(ordinal, column)| {
                let values = read.binary_search(&ordinal).ok().and_then(|at| rows.columns().get(at).cloned());
                values.unwrap_or_else(|| new_null_array(&column.ty, rows.num_rows()))
            });
            self.push(0, &Vec::from_iter(columns))?;
        }
        Ok(())
    }

    /// `None` without RETURNING.
    pub fn finish(mut self) -> Result<Option<Outcome>> {
        let Some((returning, _)) = self.returning else { return Ok(None) };
        self.batches.sort_by_key(|(rank, _)| *rank);
        let field = |(at, (declared, field)): (usize, (&stoa_plan::Field, &Arc<Field>))| {
            let has_nulls = || self.batches.iter().any(|(_, batch)| batch.column(at).null_count() > 0);
            Field::clone(field).with_nullable(declared.nullable || declared.ty == DataType::Null || has_nulls())
        };
        let fields = returning.rows.query().output.iter().zip(returning.schema.fields()).enumerate().map(field);
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let batches = self.batches.iter().map(|(_, batch)| RecordBatch::try_new(schema.clone(), batch.columns().to_vec()));
        let batches = batches.collect::<std::result::Result<_, _>>().map_err(stoa_exec::Error::from)?;
        Ok(Some(Outcome::Rows { schema, batches }))
    }
}

/// A table of rows in memory, for queries that a statement on the table `def` makes.
pub(crate) fn rows_table(
    def: &TableDef,
    name: &str,
    columns: Vec<(String, arrow::datatypes::DataType)>,
    rows: Vec<ArrayRef>,
) -> Result<Table> {
    let column = |(name, ty)| ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::None, sql_type: String::new() };
    let columns = columns.into_iter().map(column).collect();
    // Plans over these rows carry the revision of `def`, which lags behind its version after a change of indexes.
    let table = TableDef { name: name.into(), columns, partitions: 1, ..TableDef::default() }.with_version(def.revision() - 1);
    Ok(Table::of_rows(Arc::new(table), rows)?)
}
