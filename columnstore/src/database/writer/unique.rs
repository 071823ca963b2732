//! Unique keys of loaded rows: no two of them share one, and none is there already.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::origin::Origins;
use crate::segment::Segment;
use crate::table::keys::SoughtKeys;
use crate::table::{Partition, Stored, Table};
use crate::{Error, Reads, Result};

/// The partitions that were checked.
pub(super) struct Checked {
    partitions: Vec<Arc<Partition>>,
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
    Ok(Checked { partitions: now.partitions.clone(), origins })
}

impl Checked {
    /// Checks again what has changed.
    pub(super) fn again(&self, now: &Arc<Table>, segments: &[(usize, Arc<Segment>)]) -> Result<()> {
        if now.def.unique_keys.is_empty() {
            return Ok(());
        }
        let reads = Reads::of(now);
        for (partition, segment) in segments {
            let part = &now.partitions[*partition];
            if !self.partitions.get(*partition).is_some_and(|before| Arc::ptr_eq(before, part)) {
                look(now, segment, &[part], &self.origins)?;
            }
        }
        reads.check()
    }
}

fn look(table: &Arc<Table>, segment: &Arc<Segment>, others: &[&Partition], origins: &BTreeMap<u64, Origins>) -> Result<()> {
    for (number, key) in table.def.unique_keys.iter().enumerate() {
        let sought = SoughtKeys::of_key(segment.whole(&key.columns)?);
        let mut row = sought.repeated()?.map(|(row, _)| row);
        for other in others {
            if row.is_none() {
                row = sought.find(&table.def, number, other)?.first().map(|(row, _)| *row);
            }
        }
        if let Some(row) = row {
            let named = origins.get(&segment.id()).and_then(|origins| origins.name(&table.def, row));
            let named = named.unwrap_or_else(|| format!("table '{}': rows cannot be loaded", table.name()));
            let what = format!("{named}: duplicate key {} {} already exists", key.name, sought.text(row));
            return Err(Error::DuplicateKey(what));
        }
    }
    Ok(())
}
