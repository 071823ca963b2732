//! Orders the spilled build rows of an ASOF join that is made in chunks, so that the first chunk with a match has the nearest row.
//!
//! This is a quicksort of pieces on disk. The rows within a piece stay unordered.

use std::cmp::Ordering;

use arrow::array::UInt32Array;
use arrow::row::RowConverter;

use super::nearest::AsofOrder;
use crate::batch::columns::{concat_batches, distinct_bytes, gather_batch};
use crate::context::disk::Stored;
use crate::operators::sort::order::OrderKeys;
use crate::{Batch, Layout, QueryContext, Result};

/// See the module.
pub(super) struct NearestFirst<'a> {
    pub ctx: &'a QueryContext,
    pub layout: &'a Layout,
    pub order: AsofOrder,
}

/// Rows on their way into pieces.
#[derive(Default)]
struct Output {
    pieces: Vec<Stored>,
    pending: Vec<Batch>,
    bytes: usize,
}

impl NearestFirst<'_> {
    /// The same rows in pieces, none of which has a nearer value than an earlier one.
    pub fn sort(&self, pieces: Vec<Stored>) -> Result<Vec<Stored>> {
        let (converter, mut sorted) = (self.order.converter()?, vec![]);
        let mut open = vec![(pieces, false)];
        while let Some((mut pieces, are_equal)) = open.pop() {
            if are_equal || pieces.len() <= 1 {
                sorted.append(&mut pieces);
            } else {
                open.extend(self.split(&converter, &pieces)?.into_iter().zip([false, true, false]));
            }
        }
        Ok(sorted)
    }

    fn read(&self, converter: &RowConverter, piece: &Stored) -> Result<(OrderKeys, Batch)> {
        self.ctx.cancel.check()?;
        let rows = self.ctx.file()?.read(piece)?;
        Ok((self.order.keys(converter, &rows.columns[self.order.column], &self.ctx.cancel)?, rows))
    }

    /// The rows that are farther than the median of the middle piece, as near, and nearer.
    fn split(&self, converter: &RowConverter, pieces: &[Stored]) -> Result<[Vec<Stored>; 3]> {
        let (middle, _) = self.read(converter, &pieces[pieces.len() / 2])?;
        let mut rows = middle.all();
        let median = rows.len() / 2;
        // An empty piece is dropped below.
        let pivot = (!rows.is_empty()).then(|| {
            middle.select(&mut rows, median);
            middle.row(rows[median].1)
        });
        let mut outputs: [Output; 3] = Default::default();
        for piece in pieces {
            let (keys, batch) = self.read(converter, piece)?;
            let mut rows: [Vec<u32>; 3] = Default::default();
            for row in 0..batch.rows as u32 {
                let order = pivot.map_or(Ordering::Less, |pivot| keys.row(row).cmp(&pivot));
                rows[(order as isize + 1) as usize].push(row);
            }
            for (output, rows) in outputs.iter_mut().zip(rows).filter(|(_, rows)| !rows.is_empty()) {
                // A gathered batch may share the strings of the whole piece.
                output.bytes += distinct_bytes(&batch) * rows.len() / batch.rows;
                output.pending.push(gather_batch(&batch, &UInt32Array::from(rows))?);
                if output.bytes >= self.ctx.piece() / 2 {
                    self.flush(output)?;
                }
            }
        }
        outputs.iter_mut().try_for_each(|output| self.flush(output))?;
        Ok(outputs.map(|output| output.pieces))
    }

    fn flush(&self, output: &mut Output) -> Result<()> {
        if !output.pending.is_empty() {
            let rows = concat_batches(&std::mem::take(&mut output.pending), self.layout)?;
            output.pieces.push(self.ctx.file()?.store(&rows.columns, rows.rows)?);
            output.bytes = 0;
        }
        Ok(())
    }
}
