//! Replays archived records on a manifest, without a data directory. The result is the manifest of a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::backup::{decode, fetch_segment, name};
use super::schema::redefinition;
use super::{BackupSource, FetchFile};
use crate::catalog::{Catalog, Files};
use crate::definition::TableDef;
use crate::disk::LocalDisk;
use crate::error::corrupt;
use crate::log::record_time::record_time;
use crate::log::{Change, decode_changes};
use crate::table::address::RowLocation;
use crate::{Error, Result};

/// See the module.
pub struct Replay {
    state: Catalog,
    /// The segment files in the scratch folder, by ID.
    fetched: BTreeMap<u64, PathBuf>,
    /// When each transaction in doubt was first prepared; 0: before the manifest.
    prepared: BTreeMap<u64, u64>,
}

/// A transaction that is prepared and not resolved.
#[derive(Clone, Copy, Debug)]
pub struct InDoubt {
    /// Its number.
    pub transaction: u64,
    /// The ordinal of the deciding partition.
    pub decider: u32,
    /// Its decision is later than this time.
    pub since: u64,
}

fn changes_of(body: &[u8]) -> Result<Vec<Change>> {
    decode_changes(body).map_err(|what| corrupt(Path::new("log"), &what))
}

/// The transactions that a record decides to commit.
///
/// # Errors
/// [`Error::Corrupt`] if it cannot be decoded.
pub fn commits_decided(body: &[u8]) -> Result<impl Iterator<Item = u64> + use<>> {
    let decided = |change| if let Change::Decide { transaction, commit: true } = change { Some(transaction) } else { None };
    Ok(changes_of(body)?.into_iter().filter_map(decided))
}

impl Replay {
    /// Begins at a manifest. The segments that updates take unchanged columns from are downloaded to the folder `scratch`.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it is damaged.
    pub fn open(manifest: &[u8], scratch: &Path) -> Result<Replay> {
        let state = decode(manifest, &Arc::new(Files::new(Arc::new(LocalDisk), scratch.to_path_buf())))?;
        let prepared = state.prepared.keys().map(|transaction| (*transaction, 0)).collect();
        Ok(Replay { state, fetched: BTreeMap::new(), prepared })
    }

    /// The LSN of the last record.
    #[must_use]
    pub fn lsn(&self) -> u64 {
        self.state.sequence
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it does not fit; those of `fetch`; [`Error::Io`].
    pub fn apply(&mut self, body: &[u8], fetch: &mut FetchFile<'_>) -> Result<()> {
        let (changes, fetched) = (changes_of(body)?, self.fetched.len());
        for change in &changes {
            self.fetch_updated(change, fetch)?;
            self.state.apply(change)?;
        }
        // A flush resolves and prepares a transaction again in one record.
        for change in &changes {
            let (Change::Prepare { transaction, .. } | Change::Resolve { transaction, .. }) = change else { continue };
            if self.state.prepared.contains_key(transaction) {
                self.prepared.entry(*transaction).or_insert(record_time(body).unwrap_or(0));
            } else {
                self.prepared.remove(transaction);
            }
        }
        if self.fetched.len() > fetched {
            let live = BTreeSet::from_iter(self.state.segment_files().map(|file| file.id()));
            self.fetched.retain(|id, path| live.contains(id) || std::fs::remove_file(path).is_err());
        }
        self.state.sequence += 1;
        Ok(())
    }

    /// Downloads the segments of the rows that a change updates.
    fn fetch_updated(&mut self, change: &Change, fetch: &mut FetchFile<'_>) -> Result<()> {
        if let Change::Prepare { changes, .. } = change {
            return changes.iter().try_for_each(|change| self.fetch_updated(change, fetch));
        }
        let Change::Insert { table, partition, rows } = change else { return Ok(()) };
        let Some(part) = self.state.table_of(*table).and_then(|table| table.partitions.get(*partition)) else { return Ok(()) };
        for address in rows.updated().iter().flat_map(|updated| &updated.bases) {
            let RowLocation::Segment { id, .. } = RowLocation::of(*address).1 else { continue };
            for file in part.stored(id).iter().flat_map(|stored| stored.segment.parts()) {
                if self.fetched.insert(file.id(), file.path().to_owned()).is_none() {
                    fetch_segment(&LocalDisk, &name(file), file, false, fetch)?;
                }
            }
        }
        Ok(())
    }

    /// The transactions in doubt.
    #[must_use]
    pub fn in_doubt(&self) -> Vec<InDoubt> {
        let since = |transaction: u64| self.prepared.get(&transaction).copied().unwrap_or(0);
        let all = self.state.in_doubt().into_iter();
        all.map(|(transaction, decider)| InDoubt { transaction, decider, since: since(transaction) }).collect()
    }

    /// Whether the state has the decision to commit a transaction.
    #[must_use]
    pub fn commits(&self, transaction: u64) -> bool {
        self.state.decided.get(&transaction) == Some(&true)
    }

    /// The manifest after the transactions in doubt are resolved: those of `committed` commit. The partition of a cluster gets the
    /// definitions that its catalog had, as a returning leaf would, and keeps no other `tables`.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`] if it lacks one of them, or if what a transaction prepared does not fit.
    pub fn finish(self, committed: &BTreeSet<u64>, tables: Option<&[TableDef]>) -> Result<Vec<u8>> {
        let resolved = BackupSource { catalog: Arc::new(self.state) }.resolve_in_doubt(committed, &|_| true)?;
        let mut state = Arc::unwrap_or_clone(resolved.catalog);
        if let Some(tables) = tables {
            let mut in_order = Vec::from_iter(tables);
            in_order.sort_by_key(|def| def.version());
            for def in in_order {
                match redefinition(&state, def) {
                    Err(Error::NoSuchTable(_)) if def.is_dropped() => {}
                    changes => changes?.iter().try_for_each(|change| state.apply(change))?,
                }
            }
            let names = BTreeSet::from_iter(tables.iter().map(|def| def.name.to_lowercase()));
            state.tables.retain(|table| names.contains(&table.name().to_lowercase()));
        }
        state.encode(0)
    }
}
