//! What the commits of this master have written: by table, and by unique key once a transaction validates its reads.

use std::collections::{BTreeMap, VecDeque};

use crate::catalog::Catalog;
use crate::log::Change;
use crate::table::footprint::{Footprint, KeyHash};

/// The keys that are remembered, in about a megabyte. A transaction that is older than all of them is validated by table.
const MAX_KEYS: usize = 1 << 15;

/// Footprints by table ID.
pub(super) type Footprints = BTreeMap<u64, Footprint>;

/// A prepare counts as the commit.
#[derive(Default)]
pub(super) struct WriteHistory {
    /// By table, the LSN of the last commit that changed its contents.
    modified: BTreeMap<u64, u64>,
    keys: Option<WrittenKeys>,
}

struct WrittenKeys {
    /// The LSN, table and key of each write, oldest first.
    recent: VecDeque<(u64, u64, KeyHash)>,
    /// By table, the LSN of the last commit whose keys are not all in `recent`.
    unknown: BTreeMap<u64, u64>,
}

impl WriteHistory {
    /// Records keys from now on. Until then, commits do not pay for reading them.
    pub fn record_keys(&mut self) {
        self.keys.get_or_insert_with(|| WrittenKeys { recent: VecDeque::new(), unknown: self.modified.clone() });
    }

    /// Records the commit with this LSN. `before` is the state that it changes.
    pub fn note(&mut self, before: &Catalog, changes: &[Change], lsn: u64) {
        self.note_tables(changes, lsn);
        let Some(keys) = &mut self.keys else { return };
        for (table, footprint) in footprints(before, changes) {
            match footprint {
                Footprint::Keys(written) => keys.recent.extend(written.into_iter().map(|key| (lsn, table, key))),
                Footprint::Table => drop(keys.unknown.insert(table, lsn)),
            }
        }
        for (lsn, table, _) in keys.recent.drain(..keys.recent.len().saturating_sub(MAX_KEYS)) {
            let unknown = keys.unknown.entry(table).or_default();
            *unknown = lsn.max(*unknown);
        }
    }

    fn note_tables(&mut self, changes: &[Change], lsn: u64) {
        for change in changes {
            match change {
                Change::Prepare { changes, .. } => self.note_tables(changes, lsn),
                Change::DropTable(table) => {
                    self.modified.remove(table);
                    if let Some(keys) = &mut self.keys {
                        keys.unknown.remove(table);
                    }
                }
                _ => self.modified.extend(change.modified_table().map(|table| (table, lsn))),
            }
        }
    }

    /// Whether a committed or prepared transaction may have changed the contents of a table since a snapshot of the same term.
    pub fn is_modified_since(&self, snapshot: &Catalog, table: u64) -> bool {
        self.modified.get(&table).is_some_and(|lsn| *lsn > snapshot.sequence) || snapshot.prepared_on(table).next().is_some()
    }

    /// The same for the part of the table that was read.
    pub fn affects(&self, snapshot: &Catalog, table: u64, read: &Footprint) -> bool {
        if !self.is_modified_since(snapshot, table) || !read.is_affected_by(&Footprint::Table) {
            return false;
        }
        let (Footprint::Keys(sought), Some(keys)) = (read, &self.keys) else { return true };
        let mut later = keys.recent.iter().rev().take_while(|(lsn, ..)| *lsn > snapshot.sequence);
        let prepared = snapshot.prepared.values().flat_map(|prepared| &prepared.changes);
        keys.unknown.get(&table).is_some_and(|lsn| *lsn > snapshot.sequence)
            || later.any(|(_, written, key)| *written == table && sought.contains(key))
            || footprints(snapshot, prepared.filter(|change| change.modified_table() == Some(table)))
                .values()
                .any(|write| read.is_affected_by(write))
    }
}

/// What changes of a state write.
pub(super) fn footprints<'a>(state: &Catalog, changes: impl IntoIterator<Item = &'a Change>) -> Footprints {
    let mut all = Footprints::new();
    let unwrapped = changes.into_iter().flat_map(|change| match change {
        // A flush or merge prepares it again with new addresses.
        Change::Prepare { transaction, .. } if state.prepared.contains_key(transaction) => &[][..],
        Change::Prepare { changes, .. } => &changes[..],
        change => std::slice::from_ref(change),
    });
    for change in unwrapped {
        let Some(id) = change.modified_table() else { continue };
        let footprint = all.entry(id).or_default();
        match (change, state.table_of(id).filter(|table| !table.def.unique_keys.is_empty())) {
            (Change::Delete { rows, .. }, Some(table)) => footprint.add_addresses(table, rows),
            (Change::Insert { rows, .. }, Some(table)) => match rows.columns(&table.def) {
                Ok(columns) => footprint.add_rows(&table.def, &columns),
                Err(_) => *footprint = Footprint::Table,
            },
            _ => *footprint = Footprint::Table,
        }
    }
    all
}
