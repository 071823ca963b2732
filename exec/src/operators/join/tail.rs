//! The build rows that a join outputs once all probe rows are seen: those of outer, semi, anti and mark joins that build their preserved side.

use std::sync::atomic::Ordering;

use arrow::array::ArrayRef;

use super::Fate;
use super::probe::{Origin, Probe};
use crate::{Batch, Result};

/// Build rows of a morsel.
const TAIL_ROWS: usize = 16 * 1024;

/// Build rows as a source of a pipeline.
#[derive(Clone, Copy)]
pub(crate) struct Tail<'a> {
    pub(super) probe: &'a Probe,
}

impl Tail<'_> {
    /// Rows in all.
    pub fn rows(&self) -> usize {
        self.probe.table.rows
    }

    /// Number of morsels.
    pub fn morsels(&self) -> usize {
        self.rows().div_ceil(TAIL_ROWS)
    }

    /// The rows of a morsel that are output.
    pub fn morsel(&self, index: usize) -> Result<Batch> {
        let table = &self.probe.table;
        let start = index * TAIL_ROWS;
        let rows = TAIL_ROWS.min(table.rows - start);
        let matched = table.matched.range(start, rows);
        let fate = self.probe.how.shape.build;
        let mark = (fate == Fate::Mark).then(|| {
            let any_null = table.probed_null.load(Ordering::Relaxed);
            let unknown = |i: usize| any_null || table.null_rows.as_ref().is_some_and(|n| n.value(start + i));
            self.probe.mark(&matched, table.probed.load(Ordering::Relaxed), unknown)
        });
        let decoded = table.columns.iter().enumerate().map(|(i, column)| table.decode(i, column.slice(start, rows)));
        let decoded = decoded.collect::<Result<Vec<ArrayRef>>>()?;
        let columns = |origin: &Origin| match origin {
            Origin::Build(i) => Some(decoded[*i].clone()),
            Origin::Probe(_) => None,
            Origin::Mark => mark.clone(),
        };
        self.probe.one_sided(columns, fate, matched, rows)
    }
}
