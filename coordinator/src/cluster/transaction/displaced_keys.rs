//! Keeps global keys unique in the read view of `innodb_snapshot_isolation = OFF`.
//!
//! A partition hides the older versions of the rows that a transaction writes there. A concurrent commit may have moved a global key,
//! so that the older row is in another partition. The first query after a write asks for such keys, and sends any to all partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::{global_keys, has_global_keys};
use stoa_engine::Result;
use stoa_rpc::internal::{Output, Step};
use stoa_rpc::leaf::REFERENCE;

use super::ClusterTransaction;
use super::participants::{Calls, Purpose};

/// The tables with global keys that a transaction has written since it took its read view.
#[derive(Default)]
pub(super) struct KeyedWrites {
    tables: BTreeMap<String, Arc<TableDef>>,
    /// Their displaced keys are hidden.
    is_settled: bool,
}

impl KeyedWrites {
    pub fn note_write(&mut self, def: &TableDef) {
        if has_global_keys(def) {
            self.tables.entry(def.name.clone()).or_insert_with(|| Arc::new(def.clone()));
            self.is_settled = false;
        }
    }

    /// A rollback to a savepoint also reveals the rows that were hidden after it.
    pub fn note_undo(&mut self) {
        self.is_settled = false;
    }
}

/// Must follow each move to the read view.
pub(super) fn hide(transaction: &mut ClusterTransaction) -> Result<()> {
    let KeyedWrites { tables, is_settled: false } = &transaction.keyed_writes else { return Ok(()) };
    let (mut calls, mut asked) = (Calls::new(), vec![]);
    // Places ascend by address, as the outputs do.
    for (address, ordinal) in transaction.touched.iter().filter(|(_, ordinal)| *ordinal != REFERENCE) {
        for (def, key) in tables.values().flat_map(|def| global_keys(def).map(move |key| (def, key.number as u32))) {
            let step = Step::DisplacedKeys { table: def.name.clone(), ordinal: *ordinal, key };
            calls.entry(address.clone()).or_default().push(step);
            asked.push((def, key));
        }
    }
    let mut hiding = Calls::new();
    for (output, (def, key)) in run(transaction, &calls)?.into_iter().zip(asked) {
        let Output::Rows(chunk) = output else { continue };
        for (address, ordinal) in transaction.homes(def)? {
            let step = Step::HideKeys { table: def.name.clone(), ordinal, key, chunk: chunk.clone() };
            hiding.entry(address).or_default().push(step);
        }
    }
    run(transaction, &hiding)?;
    transaction.keyed_writes.is_settled = true;
    Ok(())
}

fn run(transaction: &ClusterTransaction, calls: &Calls) -> Result<Vec<Output>> {
    if calls.is_empty() {
        return Ok(vec![]);
    }
    transaction.usable()?;
    Ok(transaction.participants.run(calls, Purpose::Statement)?)
}
