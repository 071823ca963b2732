//! The lineage of updated rows in memory. With it, the log and the next flush write only the columns that have changed.

use std::sync::Arc;

use super::Partition;
use super::address::RowLocation;
use crate::Error;
use crate::segment::Segment;

/// The row of which a row in memory is a newer version. Only wide rows have one.
#[derive(Clone)]
pub(crate) struct BaseRow {
    /// For a committed row, a place in a segment. For one of a transaction, any committed row.
    pub place: RowLocation,
    /// The numbers of the columns that may differ, ascending.
    pub changed: Arc<[u32]>,
    /// Crash recovery reads the other columns from this segment, so its files stay until the row is flushed.
    pub segment: Option<Arc<Segment>>,
    /// Why recovery could not read them. The row then only holds its place, until a later record flushes or deletes it.
    pub lost: Option<Arc<Error>>,
}

/// Base rows by the position or number of their newer versions, ascending.
pub(crate) type BaseRows = Vec<(u64, BaseRow)>;

impl BaseRow {
    pub fn new(place: RowLocation, changed: &Arc<[u32]>) -> BaseRow {
        BaseRow { place, changed: Arc::clone(changed), segment: None, lost: None }
    }

    /// The base of the next version, which changes these columns.
    pub fn changed_again(&self, more: &[u32]) -> BaseRow {
        if more.iter().all(|number| self.changed.contains(number)) {
            return self.clone();
        }
        let mut changed = [&self.changed, more].concat();
        changed.sort_unstable();
        changed.dedup();
        BaseRow { changed: changed.into(), ..self.clone() }
    }
}

impl Partition {
    /// Whether the values of a committed row are still at this place, even if the row is deleted.
    pub(crate) fn holds(&self, place: RowLocation) -> bool {
        match place {
            RowLocation::Memory(number) => (self.memory.first()..self.memory.next()).contains(&number),
            RowLocation::Segment { id, row } => self.stored(id).is_some_and(|stored| (row as usize) < stored.segment.rows()),
        }
    }

    /// The base of a committed row that replaces the one at a place.
    pub(crate) fn base_of_next(&self, place: RowLocation, changed: &Arc<[u32]>) -> Option<BaseRow> {
        match place {
            RowLocation::Memory(number) => Some(self.memory.base(number)?.changed_again(changed)),
            RowLocation::Segment { id, .. } => {
                Some(BaseRow { segment: Some(Arc::clone(&self.stored(id)?.segment)), ..BaseRow::new(place, changed) })
            }
        }
    }

    /// The deleted rows of a segment that have a newer version in memory, which a flush may move back.
    pub(crate) fn versions_in_memory(&self, segment: u64) -> u64 {
        let is_there = |base: &BaseRow| matches!(base.place, RowLocation::Segment { id, .. } if id == segment);
        self.memory.bases().filter(|(number, base)| is_there(base) && self.memory.is_live(*number)).count() as u64
    }
}
