//! Looks up the rows of a transaction by unique key or by address.

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use stoa_columnstore::{RowNames, TableDef};
use stoa_engine::{Result, conform};
use stoa_rpc::internal::{Output, Step};
use stoa_rpc::{Failure, FailureKind};

use super::global_keys::{Routed, with_conflicting_partitions};
use super::participants::{Calls, Purpose};
use super::{ClusterTransaction, ROWS_AT_ONCE, numbered};
use crate::cluster::reader::rows_of;

impl ClusterTransaction {
    pub(super) fn find_duplicates(&self, table: &str, batch: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.usable()?;
        let def = self.def(table)?;
        let batch = def.marked(&conform(&def.for_lookup(batch), batch, RowNames::default())?)?;
        if def.unique_keys.is_empty() {
            return Ok(vec![]);
        }
        let parts = self.split_for_reading(&def, &batch)?;
        self.note_read(&self.participants.database, &def.name)?;
        self.probe(with_conflicting_partitions(self, Routed { def, rows: batch, parts })?)
    }

    /// Looks up the unique keys of rows in their places. Returns pairs of a position and the address of an existing row, in order.
    pub(super) fn probe(&self, Routed { def, rows: batch, mut parts }: Routed) -> Result<Vec<(usize, u64)>> {
        parts.sort_unstable();
        self.participants.will_read(parts.iter().map(|((address, _), _)| address))?;
        let (mut calls, mut found) = (Calls::new(), vec![]);
        for ((address, ordinal), rows) in &parts {
            let step = Step::Duplicates {
                table: def.name.clone(),
                ordinal: *ordinal,
                rows: numbered(&self.participants, &batch, rows, 1)?,
            };
            calls.entry(address.clone()).or_default().push(step);
        }
        for (output, (_, rows)) in self.participants.run(&calls, Purpose::Statement)?.into_iter().zip(&parts) {
            let Output::Duplicates(pairs) = output else { return Err(Output::unexpected().into()) };
            for (row, address) in pairs {
                found.push((*rows.get(row as usize).ok_or_else(Output::unexpected)? as usize, address));
            }
        }
        found.sort_unstable();
        Ok(found)
    }

    pub(super) fn read_rows(&self, def: &TableDef, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.usable()?;
        let (places, mut calls) = (self.by_place(def, addresses)?, Calls::new());
        for ((leaf, ordinal), asked) in &places {
            calls.entry(leaf.clone()).or_default().extend(asked.chunks(ROWS_AT_ONCE).map(|rows| Step::Read {
                table: def.name.clone(),
                ordinal: *ordinal,
                addresses: rows.iter().map(|(_, address)| *address).collect(),
            }));
        }
        let rows = rows_read(def, self.participants.run(&calls, Purpose::Statement)?, addresses.len())?;
        let mut order = vec![0u32; addresses.len()];
        for (at, (asked, _)) in (0u32..).zip(places.values().flatten()) {
            order[*asked] = at;
        }
        let rows = take_record_batch(&rows, &UInt32Array::from(order)).map_err(stoa_exec::Error::from)?;
        Ok(rows.columns().to_vec())
    }
}

/// The `count` rows that some [`Step::Read`] returned.
pub(super) fn rows_read(def: &TableDef, outputs: Vec<Output>, count: usize) -> stoa_rpc::Result<RecordBatch> {
    let mut batches = Vec::new();
    for output in outputs {
        if let Output::Rows(chunk) = output {
            batches.extend(rows_of(chunk)?);
        }
    }
    if batches.iter().any(|rows| def.check_rows(rows).is_err()) {
        return Err(Failure::new(FailureKind::Altered, format!("table '{}' was altered concurrently", def.name)));
    }
    concat_batches(&def.schema(), &batches).ok().filter(|rows| rows.num_rows() == count).ok_or_else(Output::unexpected)
}
