//! The state of a scan in one segment. It is released after the segment's last morsel, so that memory does not grow with the table.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use stoa_columnstore::internal::Hold;

use super::predicates::Prepared;
use super::{ScanSource, ScanState, SegmentSource};
use crate::{Error, Result};

/// See the module. Only the release takes the write lock, and it never waits for it.
#[derive(Default)]
pub(super) struct Visit {
    active: RwLock<Active>,
    summary: OnceLock<Box<Summary>>,
}

#[derive(Default)]
struct Active {
    prepared: OnceLock<Prepared>,
    preparing: Mutex<()>,
    hold: OnceLock<Hold>,
}

/// What EXPLAIN ANALYZE shows of a [`Prepared`].
#[derive(Clone)]
pub(super) struct Summary {
    pub none: bool,
    /// The access path that found candidates.
    pub path: Option<usize>,
    /// The kernel of each predicate that needed one, by its index.
    pub kernels: Vec<(usize, &'static str)>,
    pub has_compounds: bool,
    pub path_notes: Vec<String>,
    /// The child and the access method of each path column, by its ordinal.
    pub sources: Vec<(usize, Vec<usize>, Option<&'static str>)>,
}

impl Visit {
    /// The filters in the terms of the segment. One caller prepares them. A failure is not remembered, so each caller gets the
    /// error as storage has classified it.
    pub fn get_or_init(
        &self,
        prepare: impl FnOnce() -> stoa_columnstore::Result<Prepared>,
    ) -> Result<MappedRwLockReadGuard<'_, Prepared>> {
        let active = self.active.read();
        if active.prepared.get().is_none() {
            let _preparing = active.preparing.lock();
            if active.prepared.get().is_none() {
                let _ = active.prepared.set(prepare()?);
            }
        }
        RwLockReadGuard::try_map(active, |active| active.prepared.get())
            .map_err(|_| Error::Internal("a segment was not prepared".into()))
    }

    pub fn has_begun(&self) -> bool {
        self.active.read().prepared.get().is_some() || self.summary.get().is_some()
    }
}

impl ScanSource {
    /// Finishes the worker's previous morsel, and keeps the columns of the next one's segment in the cache.
    pub(super) fn enter(&self, state: &mut ScanState, segment: usize) {
        self.leave(state);
        if self.morsels.len() > 1 {
            let source = &self.segments[segment];
            let _ = source.prepared.active.read().hold.get_or_init(|| source.scanned.segment.hold());
            state.entered = Some(segment);
            state.pins.enter(segment, self.table.def.columns.len());
        }
    }

    /// Finishes the worker's morsel.
    pub(super) fn leave(&self, state: &mut ScanState) {
        let Some(segment) = state.entered.take() else { return };
        let unfinished = self.unfinished.get_or_init(|| {
            let mut counts = vec![0; self.segments.len()];
            self.morsels.iter().for_each(|morsel| counts[morsel.segment] += 1);
            counts.into_iter().map(AtomicUsize::new).collect()
        });
        if unfinished[segment].fetch_sub(1, Ordering::AcqRel) == 1 {
            self.release(segment);
        }
    }

    /// Drops the state of a segment that no worker reads. A later read prepares it again.
    pub(super) fn release(&self, segment: usize) {
        let visit = &self.segments[segment].prepared;
        let Some(active) = visit.active.try_write().map(|mut active| std::mem::take(&mut *active)) else { return };
        if let Some(prepared) = active.prepared.get() {
            visit.summary.get_or_init(|| Box::new(self.summarize(prepared)));
        }
    }

    /// `None` if the scan has not reached the segment.
    pub(super) fn summary<'a>(&self, source: &'a SegmentSource) -> Option<Cow<'a, Summary>> {
        match source.prepared.active.read().prepared.get() {
            Some(prepared) => Some(Cow::Owned(self.summarize(prepared))),
            _ => source.prepared.summary.get().map(|summary| Cow::Borrowed(&**summary)),
        }
    }

    fn summarize(&self, prepared: &Prepared) -> Summary {
        Summary {
            none: prepared.none,
            path: prepared.candidates.as_ref().map(|found| found.path),
            kernels: prepared.open.iter().filter_map(|(index, filter)| Some((*index, filter.kernel()?))).collect(),
            has_compounds: !prepared.compounds.is_empty(),
            path_notes: prepared.paths.describe(&self.paths).collect(),
            sources: prepared.paths.sources(&self.paths).collect(),
        }
    }
}
