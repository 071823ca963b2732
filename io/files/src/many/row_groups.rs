//! Parquet files that the workers of a query decode themselves, a row group each: no thread waits for another, and rows are in the
//! cache of the one that goes on with them.
//!
//! Dictionary-encoded strings stay encoded. The optimizer gets row counts and bounds from the footers.

use std::sync::Arc;
use std::thread::ThreadId;

use arrow::array::RecordBatch;
use parking_lot::Mutex;

use super::Files;
use crate::parquet::{Part, Projected, Scanner};
use crate::{Filters, Result};

/// The low bits of a position count the batches of a row group.
const BATCH_BITS: u32 = 32;

/// The row groups that are left, each with the position of its next batch.
pub(super) struct RowGroups {
    workers_per_file: usize,
    left: Mutex<Left>,
    /// Those that are begun, by the thread that has read them last.
    begun: Mutex<Vec<(ThreadId, usize, Scanner)>>,
}

struct Left {
    files: std::vec::IntoIter<usize>,
    /// How many row groups were taken.
    taken: usize,
    /// Of the file that was opened last, the last one first.
    parts: Vec<(Arc<Projected>, Part)>,
}

impl RowGroups {
    /// Those of the files with these numbers.
    pub fn new(files: Vec<usize>, workers: usize) -> RowGroups {
        RowGroups {
            workers_per_file: workers.div_ceil(files.len().max(1)),
            left: Mutex::new(Left { files: files.into_iter(), taken: 0, parts: vec![] }),
            begun: Mutex::default(),
        }
    }

    /// Some rows with their position in the files; `None`: all that are left are of row groups that other threads have begun.
    pub fn any(&self, files: &Files, columns: &[u32], filters: &Filters) -> Result<Option<(usize, RecordBatch)>> {
        let thread = std::thread::current().id();
        let mut finished = None;
        loop {
            let own = self.begun.lock().extract_if(.., |(of, ..)| *of == thread).next();
            let (position, mut decoder) = match own {
                Some((_, position, decoder)) => (position, decoder),
                None => match self.next_part(files, columns, filters)? {
                    Some((position, projected, part)) => (position, Scanner::new(&projected, &part)?.reusing(finished.take())),
                    None => return Ok(None),
                },
            };
            if let Some(rows) = decoder.next()? {
                self.begun.lock().push((thread, position + 1, decoder));
                return Ok(Some((position, rows)));
            }
            finished = Some(decoder);
        }
    }

    fn next_part(&self, files: &Files, columns: &[u32], filters: &Filters) -> Result<Option<(usize, Arc<Projected>, Part)>> {
        while let Some((position, projected, part)) = self.pop(files, columns, filters)? {
            if !projected.skips(&part) {
                projected.begin(&part);
                return Ok(Some((position, projected, part)));
            }
        }
        Ok(None)
    }

    fn pop(&self, files: &Files, columns: &[u32], filters: &Filters) -> Result<Option<(usize, Arc<Projected>, Part)>> {
        let mut left = self.left.lock();
        while left.parts.is_empty()
            && let Some(file) = left.files.next()
        {
            if let Some((source, table)) = files.wanted_of(file, columns, filters)?
                && let Some(parquet) = source.into_parquet()
            {
                let (projected, mut parts) = parquet.projected(table)?;
                projected.sort_for_top(&mut parts);
                let parts = projected.split(parts, self.workers_per_file);
                left.parts.extend(parts.into_iter().rev().map(|part| (projected.clone(), part)));
            }
        }
        left.taken += 1;
        Ok(left.parts.pop().map(|(projected, part)| (left.taken << BATCH_BITS, projected, part)))
    }
}
