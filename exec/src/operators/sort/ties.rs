//! The threshold of a top-N sort by all of its keys, for scans in which the first key leaves many rows, as a status or a year does.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, UInt32Array};
use arrow::datatypes::UInt32Type;
use parking_lot::Mutex;

use super::{Order, least};
use crate::batch::columns::gather_batch;
use crate::{Batch, CancelToken, Result};

/// See the module.
pub(crate) struct Ties {
    /// Of batches that begin with the keys.
    order: Order,
    wanted: usize,
    /// The keys of the last of `wanted` rows, in the row format and as columns.
    last: Mutex<Option<(Box<[u8]>, Batch)>>,
}

impl Ties {
    pub fn new(order: Order, wanted: usize) -> Ties {
        Ties { order, wanted, last: Mutex::new(None) }
    }

    /// The number of keys.
    pub fn keys(&self) -> usize {
        self.order.keys.len()
    }

    /// Takes the keys of the last of `wanted` rows.
    pub fn lower(&self, last: Batch) -> Result<()> {
        let key: Box<[u8]> = self.order.rows(&last, &CancelToken::default())?.row(0).as_ref().into();
        let mut known = self.last.lock();
        if known.as_ref().is_none_or(|(known, _)| key < *known) {
            *known = Some((key, last));
        }
        Ok(())
    }

    /// Keeps of the selected rows, which have these keys, no more than may be wanted. Only for rows that all reach the sort: they lower the
    /// threshold.
    pub fn select(&self, mut keys: Vec<ArrayRef>, selection: &mut Vec<u32>) -> Result<()> {
        let (count, last) = (selection.len(), self.last.lock().as_ref().map(|(_, last)| last.clone()));
        keys.push(Arc::new(UInt32Array::from(std::mem::take(selection))));
        let mut rows = Batch { columns: keys, rows: count };
        if let Some(last) = last {
            rows = self.order.before(&rows, &last)?;
        }
        if rows.rows > self.wanted {
            let first = least(&self.order.local_keys(&rows, &CancelToken::default())?, self.wanted);
            rows = gather_batch(&rows, &first.into_iter().map(|(_, row)| row).collect())?;
            self.lower(rows.slice(self.wanted - 1, 1))?;
        }
        selection.extend_from_slice(rows.columns[self.keys()].as_primitive::<UInt32Type>().values());
        selection.sort_unstable();
        Ok(())
    }
}
