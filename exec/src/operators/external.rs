//! Tables whose rows are not in storage, those of a file for example: a stream that the workers of a pipeline share.

use std::sync::Arc;
use std::time::Instant;

use arrow::array::{ArrayRef, RecordBatch};
use parking_lot::Mutex;
use stoa_files::{ColumnRequest, Files};
use stoa_plan::{DataType, NodeId, Scan};

use super::parquet::ParquetScan;
use super::pushed_key::PushedKey;
use super::sink::RowOrder;
use super::threshold::Threshold;
use crate::batch::canonical;
use crate::batch::codes::is_coded;
use crate::context::OperatorContext;
use crate::context::profile::{LocalCounts, Recorder};
use crate::{Batch, Error, Result};

/// A table whose rows are not in storage.
pub trait ExternalTable: Send + Sync {
    /// Begins to read these columns, by their positions in the table.
    ///
    /// # Errors
    /// If the rows are not there.
    fn open(&self, columns: &[u32]) -> Result<Box<dyn ExternalRows>>;

    /// The same for a scan: rows that do not pass its filters may be left out.
    ///
    /// # Errors
    /// As [`ExternalTable::open`].
    fn open_for(&self, columns: &[u32], scan: &Scan) -> Result<Box<dyn ExternalRows>> {
        let _ = scan;
        self.open(columns)
    }

    /// The files whose rows it has, if the executor may read them directly.
    fn files(&self) -> Option<&Arc<Files>> {
        None
    }

    /// The types of its columns under `native_types`, if it can provide them.
    fn native_types(&self) -> Option<Vec<DataType>> {
        None
    }

    /// The positions of the TEXT columns that hold decimals too wide for DECIMAL.
    #[doc(hidden)]
    fn wide_decimals(&self) -> Vec<usize> {
        vec![]
    }

    /// As [`ExternalTable::open_for`], with the type in which each column is read.
    ///
    /// # Errors
    /// As [`ExternalTable::open`].
    fn open_as(&self, columns: Vec<ColumnRequest>, scan: Option<&Scan>) -> Result<Box<dyn ExternalRows>> {
        let ordinals: Vec<u32> = columns.iter().map(|column| column.ordinal).collect();
        scan.map_or_else(|| self.open(&ordinals), |scan| self.open_for(&ordinals, scan))
    }
}

/// Its rows.
pub trait ExternalRows: Send + Sync {
    /// The next rows, of the columns that were asked for; `None`: there are no more. Several threads ask.
    ///
    /// # Errors
    /// If they cannot be read.
    fn next(&self) -> Result<Option<RecordBatch>>;

    /// The same for threads that take rows in any order, and never ask for the next ones. `None`: there are no more but those that
    /// threads get which are reading and will ask again.
    ///
    /// # Errors
    /// If they cannot be read.
    fn any(&self) -> Result<Option<RecordBatch>> {
        self.next()
    }
}

/// What reads the rows.
pub(crate) enum Reader {
    Table(Box<dyn ExternalRows>),
    Parquet(Box<ParquetScan>),
}

/// The rows as a source of a pipeline.
pub(crate) struct ExternalSource {
    rows: Reader,
    /// Types of the columns.
    types: Vec<DataType>,
    /// The scan.
    node: NodeId,
    /// Batches that were taken in order.
    taken: Mutex<usize>,
}

impl ExternalSource {
    pub fn new(rows: Reader, types: Vec<DataType>, node: NodeId) -> ExternalSource {
        ExternalSource { rows, types, node, taken: Mutex::new(0) }
    }

    /// Lets a sort with a limit exclude rows by its first key.
    pub fn set_top(&mut self, keys: &[PushedKey], threshold: &Arc<Threshold>) {
        if let (Reader::Parquet(scan), [PushedKey::Column(at), ..]) = (&mut self.rows, keys) {
            scan.set_top(*at, threshold);
        }
    }

    /// Notes what was read and skipped.
    pub fn describe(&self, recorder: &Recorder) {
        if let Reader::Parquet(scan) = &self.rows {
            scan.describe(self.node, recorder);
        }
    }

    fn read(&self, order: RowOrder) -> Result<Option<(usize, RecordBatch)>> {
        let next_number = || {
            let mut taken = self.taken.try_lock().unwrap_or_else(|| {
                stoa_scheduler::release();
                self.taken.lock()
            });
            *taken += 1;
            taken
        };
        match (&self.rows, order) {
            (Reader::Parquet(scan), RowOrder::Sequential) => {
                let number = next_number();
                Ok(scan.next(order)?.map(|(_, rows)| (*number, rows)))
            }
            (Reader::Parquet(scan), _) => scan.next(order),
            (Reader::Table(rows), RowOrder::Any) => Ok(rows.any()?.map(|rows| (0, rows))),
            (Reader::Table(rows), _) => {
                let number = next_number();
                Ok(rows.next()?.map(|rows| (*number, rows)))
            }
        }
    }

    /// Some rows, with the number of their batch.
    pub fn next(&self, context: OperatorContext<'_>, order: RowOrder) -> Result<Option<(usize, Batch)>> {
        let started = Instant::now();
        let Some((number, rows)) = self.read(order)? else { return Ok(None) };
        if rows.num_columns() != self.types.len() {
            return Err(Error::Internal("an external table returned unexpected columns".into()));
        }
        let column = |(column, ty): (&ArrayRef, &DataType)| {
            if *ty == DataType::Utf8 && is_coded(column) { Ok(column.clone()) } else { canonical(column, *ty) }
        };
        let columns = rows.columns().iter().zip(&self.types).map(column).collect::<Result<_>>()?;
        let batch = Batch { columns, rows: rows.num_rows() };
        if let Reader::Parquet(scan) = &self.rows {
            scan.verify(&batch)?;
        }
        let nanos = started.elapsed().as_nanos() as u64;
        context.recorder.add(self.node, &LocalCounts { rows: rows.num_rows() as u64, batches: 1, nanos });
        Ok(Some((number, batch)))
    }
}
