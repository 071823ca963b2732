//! Adaptive pre-aggregation: rows are grouped on their way to a shuffle, as long as that makes them fewer.
//!
//! A worker groups rows in a table. If it has many groups and nearly as many as rows, or does not fit, the groups leave, and further rows
//! pass as groups of their own. The worker tries again after many of them, since the data may have changed. So a wrong estimate of the
//! groups neither sends all rows to the few leaves that have their keys, nor has a leaf group its rows twice.

use std::sync::Arc;

use crate::operators::aggregate::{AggregateState, GroupedAggregation};
use crate::operators::project::{Output, project};
use crate::{Batch, QueryContext, Reservation, Result};

/// Groups, in batches, from which on a table is given up if more than [`MOSTLY_NEW`] of its rows made one.
const MANY: usize = 8;
const MOSTLY_NEW: f64 = 0.85;
/// Groups of a full table, in batches.
const FULL: usize = 64;
/// Rows a group from which on filling further tables costs less than to send the rows.
const WORTHWHILE: usize = 3;
/// Rows that pass for each one that was grouped in vain. It doubles with each further try that fails.
const PAUSE: usize = 32;

/// The operator.
pub(crate) struct PreAggregation {
    pub aggregation: Arc<GroupedAggregation>,
    /// The columns that are read of its groups.
    pub keep: Vec<usize>,
    /// The same columns of a group of one row.
    pub of_row: Vec<Output>,
}

/// What one worker holds.
pub(crate) struct PreGroups {
    state: Option<AggregateState>,
    memory: Reservation,
    /// Rows that made the groups.
    rows: usize,
    /// Rows that pass before the next try.
    passing: usize,
    pause: usize,
}

impl PreGroups {
    pub fn new(ctx: &QueryContext) -> PreGroups {
        PreGroups { state: None, memory: ctx.memory.reserve("an aggregation"), rows: 0, passing: 0, pause: PAUSE }
    }
}

impl PreAggregation {
    /// Takes rows; returns the groups that leave.
    pub fn add(&self, own: &mut PreGroups, batch: &Batch, ctx: &QueryContext) -> Result<Vec<Batch>> {
        if own.passing > 0 {
            own.passing = own.passing.saturating_sub(batch.rows);
            return Ok(vec![project(&self.of_row, batch)?]);
        }
        let state = own.state.get_or_insert_with(|| self.aggregation.new_state());
        state.update(batch)?;
        own.rows += batch.rows;
        let (groups, bytes) = (state.groups(), state.memory());
        let fits = ctx.is_little(bytes) || matches!(ctx.hold(&mut own.memory, bytes), Ok(true));
        // Rows in the order of their keys need no table, and none of the earlier groups.
        let (is_ordered, are_new) = (state.is_ordered(), groups as f64 > MOSTLY_NEW * own.rows as f64);
        let most = if is_ordered || are_new { MANY } else { FULL };
        if fits && groups < most * ctx.settings.vector_size {
            return Ok(vec![]);
        }
        if are_new || !is_ordered && own.rows < WORTHWHILE * groups {
            (own.passing, own.pause) = (own.pause.saturating_mul(own.rows), own.pause.saturating_mul(2));
        } else {
            own.pause = PAUSE;
        }
        self.take(own)
    }

    /// All groups that a worker holds.
    pub fn take(&self, own: &mut PreGroups) -> Result<Vec<Batch>> {
        let Some(state) = own.state.take() else { return Ok(vec![]) };
        own.rows = 0;
        own.memory.resize(0)?;
        Ok(state.finish()?.iter().map(|groups| groups.columns_at(&self.keep)).collect())
    }
}
