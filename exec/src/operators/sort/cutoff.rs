//! A cutoff filter for limits that are too large for top-k in memory (Chronis et al., "External Merge Sort for Top-K Queries", SIGMOD 2020).
//!
//! The rows take the way of a full sort, which can spill. Only their first keys are kept here, and whenever these are twice as many as are
//! wanted, the threshold is lowered by them. Of rows in random order, about `wanted * log2(rows / wanted)` pass.

use std::sync::Arc;

use arrow::array::ArrayRef;
use parking_lot::Mutex;
use stoa_plan::DataType;

use super::ROOM;
use crate::batch::columns::{concat_arrays, gather_batch, own_bytes};
use crate::operators::threshold::Threshold;
use crate::{Batch, QueryContext, Reservation, Result};

/// The largest limit that has one: a selection among its keys is not cancelled.
const MOST_WANTED: usize = 2 << 20;

/// Rows for each one that is wanted, from which on it drops enough of them.
const WORTHWHILE: f64 = 12.0;

/// See the module.
pub(crate) struct Cutoff<'a> {
    threshold: Arc<Threshold>,
    ctx: &'a QueryContext,
    kept: Mutex<KeptKeys>,
}

/// The first keys of some of the rows that have passed.
struct KeptKeys {
    keys: Vec<ArrayRef>,
    rows: usize,
    memory: Reservation,
}

impl KeptKeys {
    fn new(ctx: &QueryContext) -> KeptKeys {
        KeptKeys { keys: vec![], rows: 0, memory: ctx.memory.reserve("a sort") }
    }
}

impl<'a> Cutoff<'a> {
    /// One that lowers a threshold, unless that wants too many of about so many rows.
    pub fn new(threshold: Arc<Threshold>, rows: f64, ctx: &'a QueryContext) -> Option<Cutoff<'a>> {
        let pays = threshold.wanted() <= MOST_WANTED && rows >= WORTHWHILE * threshold.wanted() as f64;
        pays.then(|| Cutoff { threshold, ctx, kept: Mutex::new(KeptKeys::new(ctx)) })
    }

    /// The rows of a batch that may be among the first ones by the key at a position, of a type.
    pub fn passing(&self, batch: Batch, (at, ty): (usize, DataType)) -> Result<Batch> {
        let batch = match self.threshold.passing(&batch.columns[at])? {
            Some(rows) => gather_batch(&batch, &rows)?,
            None => batch,
        };
        let mut keys = self.threshold.before(&batch.columns[at])?.unwrap_or_else(|| batch.columns[at].clone());
        // Other workers go on meanwhile: the keys of any `wanted` rows give a threshold.
        while let Some(full) = self.keep(keys)? {
            keys = self.threshold.least(&concat_arrays(&full.keys, ty)?)?;
        }
        Ok(batch)
    }

    /// Adds keys: all of them, if they are enough to lower the threshold. They are dropped if memory is refused.
    fn keep(&self, keys: ArrayRef) -> Result<Option<KeptKeys>> {
        let mut kept = self.kept.lock();
        let bytes = kept.memory.bytes() + ROOM * own_bytes(&keys);
        if !self.ctx.hold(&mut kept.memory, bytes)? {
            *kept = KeptKeys::new(self.ctx);
            return Ok(None);
        }
        kept.rows += keys.len();
        kept.keys.push(keys);
        Ok((kept.rows >= 2 * self.threshold.wanted()).then(|| std::mem::replace(&mut *kept, KeptKeys::new(self.ctx))))
    }
}
