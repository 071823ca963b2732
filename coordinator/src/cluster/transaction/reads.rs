//! Looks up the rows of a transaction by unique key or by address.

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use stoa_columnstore::{RowNames, TableDef};
use stoa_engine::{Result, conform};
use stoa_rpc::{Failure, FailureKind};

use super::{ClusterTransaction, Place, ROWS_AT_ONCE, numbered};
use crate::cluster::fragments::{at, in_parallel};
use crate::cluster::reader::rows_of;

impl ClusterTransaction {
    pub(super) fn find_duplicates(&self, table: &str, batch: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.usable()?;
        let def = self.def(table)?;
        let batch = def.marked(&conform(&def, batch, RowNames::default())?)?;
        if def.unique_keys.is_empty() {
            return Ok(vec![]);
        }
        let parts =
            if def.reference { vec![(self.home()?, (0..batch.num_rows() as u32).collect())] } else { self.split(&def, &batch)? };
        self.note_read(&self.participants.database, &def.name)?;
        self.participants.will_read(parts.iter().map(|((address, _), _)| address))?;
        let found = self.in_lock_order(&parts, |((address, ordinal), rows)| {
            let sent = numbered(&batch, rows, 1)?;
            let found = self.participants.leaf(address)?.duplicates(&def.name, *ordinal, sent).map_err(|e| at(address, e))?;
            let strange = || Failure::new(FailureKind::Fatal, format!("leaf {address} returned rows that were not requested"));
            let whole = |(row, there): (u32, u64)| Ok((*rows.get(row as usize).ok_or_else(strange)? as usize, there));
            found.into_iter().map(whole).collect::<std::result::Result<Vec<_>, Failure>>()
        })?;
        let mut found: Vec<(usize, u64)> = found.into_iter().flatten().collect();
        found.sort_unstable();
        Ok(found)
    }

    pub(super) fn read_rows(&self, table: &str, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.usable()?;
        let def = self.def(table)?;
        let places: Vec<(Place, Vec<(usize, u64)>)> = self.by_place(&def, addresses)?.into_iter().collect();
        let parts = in_parallel(&places, |(place, asked)| {
            self.read_from(&def, place, &asked.iter().map(|(_, address)| *address).collect::<Vec<_>>())
        })?;
        let rows = concat_batches(&def.schema(), &parts).map_err(stoa_exec::Error::from)?;
        let mut order = vec![0u32; addresses.len()];
        for (at, (asked, _)) in (0u32..).zip(places.iter().flat_map(|(_, asked)| asked)) {
            order[*asked] = at;
        }
        let rows = take_record_batch(&rows, &UInt32Array::from(order)).map_err(stoa_exec::Error::from)?;
        Ok(rows.columns().to_vec())
    }

    /// Rows by their addresses, which are all of one place.
    pub(super) fn read_from(
        &self,
        def: &TableDef,
        place: &Place,
        addresses: &[u64],
    ) -> std::result::Result<RecordBatch, Failure> {
        let leaf = self.participants.leaf(&place.0)?;
        let mut batches = Vec::new();
        for part in addresses.chunks(ROWS_AT_ONCE) {
            let read = leaf.read(&def.name, place.1, part).and_then(rows_of);
            batches.extend(read.map_err(|e| at(&place.0, e))?);
        }
        if batches.iter().any(|rows| def.check_rows(rows).is_err()) {
            return Err(Failure::new(FailureKind::Altered, format!("table '{}' was altered concurrently", def.name)));
        }
        let broken = |why: String| Failure::new(FailureKind::Fatal, format!("leaf {}: {why}", place.0));
        let rows = concat_batches(&def.schema(), &batches).map_err(|e| broken(e.to_string()))?;
        if rows.num_rows() != addresses.len() {
            return Err(broken(format!("received {} rows for {} addresses", rows.num_rows(), addresses.len())));
        }
        Ok(rows)
    }
}
