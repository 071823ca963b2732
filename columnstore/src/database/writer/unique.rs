//! Unique keys of loaded rows: no two of them share one, and none is there already.
//!
//! The load is checked against a snapshot, and then only against the rows that have arrived since. So the check under the commit lock does
//! not grow with the load.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_error::internal::{Place, Problem};

use super::origin::Origins;
use crate::segment::Segment;
use crate::table::key_conflict::AddedRows;
use crate::table::keys::SoughtKeys;
use crate::table::{Partition, Stored, Table};
use crate::{Reads, Result};

/// The state of the check of a load.
pub(super) struct Checked {
    /// The last published partitions that it was checked against.
    partitions: Mutex<Vec<Arc<Partition>>>,
    /// Where the rows of the segments came from, by the segment's number, as far as that is known.
    origins: BTreeMap<u64, Origins>,
}

/// Checks the keys of new segments, given with their partitions, against each other and against a snapshot of the table.
pub(super) fn check(now: &Arc<Table>, segments: &[(usize, Arc<Segment>)], origins: BTreeMap<u64, Origins>) -> Result<Checked> {
    if !now.def.unique_keys.is_empty() {
        let reads = Reads::of(now);
        for part in segments.chunk_by(|a, b| a.0 == b.0) {
            let mut loaded = Partition::default();
            for (partition, segment) in part {
                look(now, segment, &[&now.partitions[*partition], &loaded], &origins)?;
                loaded.segments.push(Stored::new(Arc::clone(segment), Default::default()));
            }
        }
        reads.check()?;
    }
    Ok(Checked { partitions: Mutex::new(now.partitions.clone()), origins })
}

impl Checked {
    /// As [`Checked::again`], and later checks start from this state. It must be published, since others can be rolled back.
    pub(super) fn advance(&self, now: &Arc<Table>, segments: &[(usize, Arc<Segment>)]) -> Result<()> {
        self.again(now, segments)?;
        self.partitions.lock().clone_from(&now.partitions);
        Ok(())
    }

    /// Checks the rows that have arrived since the last check.
    pub(super) fn again(&self, now: &Arc<Table>, segments: &[(usize, Arc<Segment>)]) -> Result<()> {
        if now.def.unique_keys.is_empty() {
            return Ok(());
        }
        let reads = Reads::of(now);
        let checked = self.partitions.lock();
        for loaded in segments.chunk_by(|a, b| a.0 == b.0) {
            let (since, part) = (checked.get(loaded[0].0).map(Arc::as_ref), &*now.partitions[loaded[0].0]);
            let segments = loaded.iter().map(|(_, segment)| Stored::new(Arc::clone(segment), Default::default())).collect();
            let (ours, theirs) = (Partition { segments, ..Partition::default() }, AddedRows { since, ..AddedRows::all(part) });
            if AddedRows::all(&ours).conflict(theirs, &now.def)?.is_some() {
                // Finds the row for the error.
                loaded.iter().try_for_each(|(_, segment)| look(now, segment, &[part], &self.origins))?;
            }
        }
        reads.check()
    }
}

fn look(table: &Arc<Table>, segment: &Arc<Segment>, others: &[&Partition], origins: &BTreeMap<u64, Origins>) -> Result<()> {
    for (number, key) in table.def.unique_keys.iter().enumerate() {
        let sought = SoughtKeys::of_key(&table.def, &key.columns, segment.whole(&key.columns)?);
        let mut row = sought.repeated()?.map(|(row, _)| row);
        for other in others {
            if row.is_none() {
                row = sought.find(&table.def, number, other)?.first().map(|(row, _)| *row);
            }
        }
        if let Some(row) = row {
            let place = origins.get(&segment.id()).and_then(|origins| origins.place(&table.def, row));
            let unknown = Place::table(table.shown_name()).message(Problem::Other("rows cannot be loaded"));
            return Err(sought.duplicate(row, &key.name, place.unwrap_or(Place { context: &unknown, ..Place::default() })));
        }
    }
    Ok(())
}
