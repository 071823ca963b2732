//! The rows of a result that its reader takes later: the first in memory, all others on disk.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array, RecordBatch};

use crate::context::disk::{TemporaryFile, TemporarySpace};
use crate::context::held::Held;
use crate::{Batch, Error, Result};

/// Rows that are together on disk, and so in memory when they are read.
const TOGETHER: usize = 8 * 1024;

/// See the module.
pub struct KeptRows {
    space: Option<Arc<TemporarySpace>>,
    file: Option<Arc<TemporaryFile>>,
    batches: VecDeque<Held>,
    /// Bytes that may be in memory still.
    room: usize,
}

impl KeptRows {
    /// Keeps so many bytes in memory at most, and what is more in `space`.
    #[must_use]
    pub fn new(memory: usize, space: Option<Arc<TemporarySpace>>) -> KeptRows {
        KeptRows { space, file: None, batches: VecDeque::new(), room: memory }
    }

    /// Takes rows.
    ///
    /// # Errors
    /// If there is no room for them on disk.
    pub fn push(&mut self, rows: &RecordBatch) -> Result<()> {
        let bytes = rows.columns().iter().map(Array::get_array_memory_size).sum();
        let room = self.room.checked_sub(bytes).filter(|_| self.file.is_none());
        self.room = room.unwrap_or(0);
        for at in (0..rows.num_rows()).step_by(TOGETHER) {
            let part = rows.slice(at, TOGETHER.min(rows.num_rows() - at));
            let batch = Batch { columns: part.columns().to_vec(), rows: part.num_rows() };
            let held = if room.is_some() { batch.into() } else { Held::store(&self.file()?, &batch)? };
            self.batches.push_back(held);
        }
        Ok(())
    }

    fn file(&mut self) -> Result<Arc<TemporaryFile>> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }
        let space = self.space.as_ref().ok_or_else(|| Error::Disk("no temporary directory is available".into()))?;
        Ok(self.file.insert(Arc::new(TemporaryFile::new(space))).clone())
    }

    /// The next rows, in the order in which they came. Columns of dictionaries may have become strings.
    ///
    /// # Errors
    /// If they cannot be read back.
    pub fn pop(&mut self) -> Result<Option<Batch>> {
        self.batches.pop_front().map(|held| held.load()).transpose()
    }

    /// Whether all rows were taken.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, AsArray, Int64Array};
    use arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn rows_come_back_in_order_from_memory_and_disk() {
        let folder = tempfile::tempdir().unwrap();
        let space = TemporarySpace::new(folder.path());
        let mut kept = KeptRows::new(100_000, Some(space.clone()));
        for from in (0..100_000).step_by(10_000) {
            let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(from..from + 10_000));
            kept.push(&RecordBatch::try_from_iter([("n", numbers)]).unwrap()).unwrap();
        }
        assert!(space.used() > 0);
        let mut all = vec![];
        while let Some(batch) = kept.pop().unwrap() {
            assert!(batch.rows <= TOGETHER);
            all.extend_from_slice(batch.columns[0].as_primitive::<Int64Type>().values());
        }
        assert!(kept.is_empty() && all == (0..100_000).collect::<Vec<_>>());
        drop(kept);
        assert_eq!(space.used(), 0);
        let mut none = KeptRows::new(0, None);
        let one: ArrayRef = Arc::new(Int64Array::from(vec![1]));
        assert!(none.push(&RecordBatch::try_from_iter([("n", one)]).unwrap()).is_err());
    }
}
