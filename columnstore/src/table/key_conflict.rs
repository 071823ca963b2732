//! Finds a unique key that two writers both added. The keys of the smaller side are looked up in the larger one, in bounded batches.

use std::collections::HashSet;
use std::sync::Arc;

use roaring::RoaringTreemap;

use super::address::RowLocation;
use super::keys::SoughtKeys;
use super::memory::Run;
use super::{Partition, Stored};
use crate::definition::{TableDef, UniqueKey};
use crate::{BLOCK_ROWS, Result};

/// Keys that are looked up together.
const BATCH_ROWS: usize = 16 * BLOCK_ROWS;
/// Up to this many keys are looked up without counting the other side.
const FEW_ROWS: usize = 64;

/// The rows that a writer added to a partition.
#[derive(Clone, Copy)]
pub(crate) struct AddedRows<'a> {
    pub part: &'a Partition,
    /// An earlier state, whose rows need no check.
    pub since: Option<&'a Partition>,
    /// Addresses of rows that count as deleted, and the ordinal of the partition.
    pub except: Option<(&'a RoaringTreemap, u32)>,
}

impl<'a> AddedRows<'a> {
    pub fn all(part: &'a Partition) -> AddedRows<'a> {
        AddedRows { part, since: None, except: None }
    }

    /// A unique key on which a row of each side agrees.
    pub fn conflict(self, other: AddedRows<'a>, def: &'a Arc<TableDef>) -> Result<Option<&'a UniqueKey>> {
        let rows = self.rows();
        let (smaller, larger) = if rows > FEW_ROWS && rows > other.rows() { (other, self) } else { (self, other) };
        for (number, key) in def.unique_keys.iter().enumerate() {
            if smaller.is_found_in(larger, def, number)? {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    fn is_found_in(self, other: AddedRows<'_>, def: &Arc<TableDef>, number: usize) -> Result<bool> {
        let key = &def.unique_keys[number].columns;
        let found = |columns, first: RowLocation| -> Result<bool> {
            let pairs = SoughtKeys::of_key(def, key, columns).find_since(other.since, def, number, other.part)?;
            let here = |row: usize| RowLocation::of(first.address(0) + row as u64).1;
            Ok(pairs.into_iter().any(|(row, there)| self.counts(here(row)) && other.counts(there)))
        };
        for (run, skip) in self.runs() {
            let columns = key.iter().map(|column| run.columns[*column as usize].slice(skip, run.rows - skip)).collect();
            if found(columns, RowLocation::Memory(run.first + skip as u64))? {
                return Ok(true);
            }
        }
        for Stored { segment, .. } in self.segments() {
            let _hold = segment.hold();
            for first in (0..segment.rows()).step_by(BATCH_ROWS) {
                let rows = BATCH_ROWS.min(segment.rows() - first);
                let columns =
                    key.iter().map(|column| segment.values(*column as usize, first, rows, None)).collect::<Result<_>>()?;
                if found(columns, RowLocation::Segment { id: segment.id(), row: first as u32 })? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn counts(self, row: RowLocation) -> bool {
        self.except.is_none_or(|(rows, ordinal)| !rows.contains(row.address(ordinal))) && self.part.is_live(row)
    }

    fn rows(self) -> usize {
        self.runs().map(|(run, skip)| run.rows - skip).chain(self.segments().map(|stored| stored.segment.rows())).sum()
    }

    /// The runs with new rows, each with the number of its older rows.
    fn runs(self) -> impl Iterator<Item = (&'a Run, usize)> {
        let seen = self.since.map_or(0, |since| since.memory.next());
        let runs = self.part.memory.runs().iter().chain(self.part.own.runs());
        runs.filter(move |run| run.end() > seen).map(move |run| (&**run, seen.saturating_sub(run.first) as usize))
    }

    fn segments(self) -> impl Iterator<Item = &'a Stored> {
        let seen: HashSet<u64> = self.since.iter().flat_map(|since| &since.segments).map(|stored| stored.segment.id()).collect();
        self.part.segments.iter().filter(move |stored| !seen.contains(&stored.segment.id()))
    }
}
