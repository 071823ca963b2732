//! Materialized rows: in memory, or on disk where they do not fit.

use std::sync::Arc;

use crate::batch::columns::distinct_bytes;
use crate::context::disk::{Stored, TemporaryFile};
use crate::{Batch, Layout, Reservation, Result};

/// Bytes of a column in the mean from which on each is written by itself, so that readers of a few of them load no others.
const APART: usize = 16 << 10;

/// Some rows.
#[derive(Clone, Debug)]
pub(crate) enum Held {
    Memory(Batch),
    Disk(OnDisk),
}

/// Rows in the query's file, or some of them.
#[derive(Clone, Debug)]
pub(crate) struct OnDisk {
    file: Arc<TemporaryFile>,
    /// One for all columns, or one for each that is wanted.
    pieces: Vec<Stored>,
    /// The columns of the one piece that are wanted, in their order; `None`: each has its own.
    columns: Option<Vec<usize>>,
    start: usize,
    rows: usize,
}

impl From<Batch> for Held {
    fn from(batch: Batch) -> Held {
        Held::Memory(batch)
    }
}

impl Held {
    /// Writes a batch to disk.
    pub fn store(file: &Arc<TemporaryFile>, batch: &Batch) -> Result<Held> {
        let all = 0..batch.columns.len();
        let (pieces, columns) = if distinct_bytes(batch) > APART * all.len() {
            (file.store_each(all.map(|at| Ok(batch.columns_at(&[at]))))?, None)
        } else {
            (vec![file.store(&batch.columns, batch.rows)?], Some(all.collect()))
        };
        Ok(Held::Disk(OnDisk { file: file.clone(), pieces, columns, start: 0, rows: batch.rows }))
    }

    pub fn rows(&self) -> usize {
        match self {
            Held::Memory(batch) => batch.rows,
            Held::Disk(disk) => disk.rows,
        }
    }

    /// Bytes that it takes to load what is on disk.
    pub fn bytes_on_disk(&self) -> usize {
        if let Held::Disk(disk) = self { disk.pieces.iter().map(|piece| piece.bytes).sum() } else { 0 }
    }

    pub fn is_on_disk(&self) -> bool {
        matches!(self, Held::Disk(_))
    }

    /// The rows in memory.
    pub fn load(&self) -> Result<Batch> {
        let disk = match self {
            Held::Memory(batch) => return Ok(batch.clone()),
            Held::Disk(disk) => disk,
        };
        let mut batch = Batch { columns: vec![], rows: disk.pieces.first().map_or(disk.rows, |piece| piece.rows) };
        for piece in &disk.pieces {
            batch.columns.append(&mut disk.file.read(piece)?.columns);
        }
        let batch = disk.columns.as_ref().map_or(batch.clone(), |columns| batch.columns_at(columns));
        Ok(if disk.rows < batch.rows { batch.slice(disk.start, disk.rows) } else { batch })
    }

    /// The columns at these positions.
    pub fn columns_at(&self, positions: &[usize]) -> Held {
        match self {
            Held::Memory(batch) => Held::Memory(batch.columns_at(positions)),
            Held::Disk(disk) => Held::Disk(match &disk.columns {
                Some(columns) => OnDisk { columns: Some(positions.iter().map(|at| columns[*at]).collect()), ..disk.clone() },
                None => OnDisk { pieces: positions.iter().map(|at| disk.pieces[*at]).collect(), ..disk.clone() },
            }),
        }
    }

    /// The rows `offset..offset + rows`.
    pub fn slice(&self, offset: usize, rows: usize) -> Held {
        match self {
            Held::Memory(batch) => Held::Memory(batch.slice(offset, rows)),
            Held::Disk(disk) => Held::Disk(OnDisk { start: disk.start + offset, rows, ..disk.clone() }),
        }
    }
}

/// Rows that are there, with the memory that they hold.
pub(crate) struct Rows {
    pub layout: Layout,
    pub batches: Vec<Held>,
    pub reservations: Vec<Reservation>,
}

/// Drops the first `skip` rows and all after the next `fetch`.
pub(crate) fn cut(batches: &mut Vec<Held>, skip: usize, fetch: Option<u64>) {
    let mut skip = skip;
    let mut left = fetch.map_or(usize::MAX, |f| usize::try_from(f).unwrap_or(usize::MAX));
    let all = std::mem::take(batches);
    for batch in all {
        let dropped = skip.min(batch.rows());
        skip -= dropped;
        let rows = left.min(batch.rows() - dropped);
        left -= rows;
        if rows > 0 {
            batches.push(if rows == batch.rows() { batch } else { batch.slice(dropped, rows) });
        }
    }
}

/// How many rows there are.
pub(crate) fn rows(batches: &[Held]) -> usize {
    batches.iter().map(Held::rows).sum()
}

/// All in memory.
pub(crate) fn load(batches: &[Held]) -> Result<Vec<Batch>> {
    batches.iter().map(Held::load).collect()
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array};

    use super::*;
    use crate::TemporarySpace;

    #[test]
    fn of_many_rows_only_the_wanted_columns_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let file = Arc::new(TemporaryFile::new(&TemporarySpace::new(folder.path())));
        for (rows, thirds) in [(10, 3), (10_000, 1)] {
            let column = |first: i64| Arc::new(Int64Array::from_iter_values((first..).take(rows))) as ArrayRef;
            let batch = Batch { columns: [0, 100, 200].map(column).into(), rows };
            let held = Held::store(&file, &batch).unwrap();
            let last = held.columns_at(&[1, 2, 0]).slice(2, 5).columns_at(&[1]);
            assert_eq!(last.load().unwrap().columns, [batch.columns[2].slice(2, 5)]);
            assert_eq!(last.bytes_on_disk() * 3, held.bytes_on_disk() * thirds);
            assert_eq!(last.columns_at(&[]).load().unwrap().rows, 5);
        }
    }
}
