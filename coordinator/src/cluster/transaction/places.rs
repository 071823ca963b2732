//! Maps tables, rows and row addresses to the partitions or copies that hold them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use arrow::array::RecordBatch;
use stoa_columnstore::{TableDef, partition_of_address};
use stoa_engine::Result;
use stoa_rpc::leaf::REFERENCE;

use super::{ClusterTransaction, Place};
use crate::cluster::load::placed;

/// Consecutive rows that go to one partition when there is no shard key.
const ROUND_ROBIN_ROWS: u64 = 1 << 16;

impl ClusterTransaction {
    /// Where the rows of a table are: its partitions, by ordinal, or its copies.
    pub fn homes(&self, def: &TableDef) -> Result<Vec<Place>> {
        if def.reference {
            return self.copies();
        }
        (0..self.database().masters.len() as u32).map(|ordinal| self.master(ordinal)).collect()
    }

    /// Identifies the copies that queries read. Terms count because a new master may reuse the addresses of commits that were lost.
    pub(super) fn placement_hash(&self) -> u64 {
        let (seen, catalog) = (self.database(), self.shared.admin.catalog());
        let terms = catalog.database(&seen.name).ok().map(|now| Vec::from_iter(now.partitions.iter().map(|own| own.term)));
        BuildHasherDefault::<DefaultHasher>::default().hash_one((&seen.name, &seen.masters, seen.home().ok(), terms))
    }

    pub(super) fn master(&self, ordinal: u32) -> Result<Place> {
        Ok((self.database().master(ordinal)?, ordinal))
    }

    /// The copy of the REFERENCE tables that queries read: addresses are of that one.
    pub(super) fn home(&self) -> Result<Place> {
        Ok((self.database().home()?.clone(), REFERENCE))
    }

    /// All copies of the REFERENCE tables, the same ones as long as the transaction lives.
    pub(super) fn copies(&self) -> Result<Vec<Place>> {
        if let Some(copies) = self.copies.get() {
            return Ok(copies.clone());
        }
        let now = self.shared.ready_for_reference(&self.database().name)?;
        let copies = now.reference.iter().map(|address| (address.clone(), REFERENCE)).collect();
        Ok(self.copies.get_or_init(|| copies).clone())
    }

    /// Which rows of a batch go where.
    pub(super) fn split(&self, def: &TableDef, batch: &RecordBatch) -> Result<Vec<(Place, Vec<u32>)>> {
        let all = || (0..batch.num_rows() as u32).collect::<Vec<u32>>();
        let partitions = self.database().masters.len().max(1);
        if def.shard_key.is_empty() {
            // A small transaction stays in one partition and commits without the others. A large one spreads its rows.
            let turn = if def.unique_keys.is_empty() { self.inserted / ROUND_ROBIN_ROWS } else { 0 };
            let ordinal = (self.participants.number.wrapping_add(turn) % partitions as u64) as u32;
            return Ok(vec![(self.master(ordinal)?, all())]);
        }
        let parts = placed(def, batch, partitions);
        parts.into_iter().map(|(ordinal, rows)| Ok((self.master(ordinal as u32)?, rows))).collect()
    }

    /// As [`ClusterTransaction::split`], with one copy of a REFERENCE table.
    pub(super) fn split_for_reading(&self, def: &TableDef, batch: &RecordBatch) -> Result<Vec<(Place, Vec<u32>)>> {
        if def.reference { Ok(vec![(self.home()?, (0..batch.num_rows() as u32).collect())]) } else { self.split(def, batch) }
    }

    /// Addresses by the place that they are of, each with its number among all.
    pub(super) fn by_place(&self, def: &TableDef, addresses: &[u64]) -> Result<BTreeMap<Place, Vec<(usize, u64)>>> {
        let mut places: BTreeMap<u32, Vec<(usize, u64)>> = BTreeMap::new();
        for (i, address) in addresses.iter().enumerate() {
            places.entry(partition_of_address(*address)).or_default().push((i, *address));
        }
        let place = |ordinal| if def.reference { self.home() } else { self.master(ordinal) };
        places.into_iter().map(|(ordinal, addresses)| Ok((place(ordinal)?, addresses))).collect()
    }
}
