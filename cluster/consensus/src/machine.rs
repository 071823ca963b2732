//! The catalog as Raft's state machine, and its snapshots.
//!
//! A snapshot is the catalog in JSON, with fields for the supplement and the tombstones that older releases ignore.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageIOError};
use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};
use stoa_catalog::Catalog;
use stoa_catalog::internal::{Metadata, Supplement, Tombstones};

use super::journal::unreadable;
use super::store::{Entry, Store, StoreError};
use super::{LogId, Reply, SnapshotMeta, StorageError, StoredMembership, Types};

/// The catalog for all readers on the node.
#[derive(Default)]
pub(super) struct Published {
    metadata: Mutex<Metadata>,
    tombstones: Mutex<Arc<Tombstones>>,
    changed: Condvar,
}

impl Published {
    pub fn catalog(&self) -> Arc<Catalog> {
        self.metadata.lock().catalog.clone()
    }

    pub fn metadata(&self) -> Metadata {
        self.metadata.lock().clone()
    }

    pub fn tombstones(&self) -> Arc<Tombstones> {
        self.tombstones.lock().clone()
    }

    /// Waits until the catalog is of another version, at most so long.
    pub fn wait_for_change(&self, version: u64, limit: Duration) {
        let same = |metadata: &mut Metadata| metadata.catalog.version == version;
        self.changed.wait_while_for(&mut self.metadata.lock(), same, limit);
    }
}

/// The state machine. It is in memory; what was applied since the last snapshot is applied again from the log at start.
#[derive(Clone)]
pub(super) struct Machine {
    store: Arc<Store>,
    metadata: Metadata,
    tombstones: Arc<Tombstones>,
    applied: Option<LogId>,
    membership: StoredMembership,
    published: Arc<Published>,
}

impl Machine {
    /// The machine as of the last snapshot.
    pub fn open(store: Arc<Store>) -> Result<Machine, StoreError> {
        let published = Arc::default();
        let mut machine = Machine {
            store,
            metadata: Metadata::default(),
            tombstones: Arc::default(),
            applied: None,
            membership: StoredMembership::default(),
            published,
        };
        if let Some((meta, data)) = machine.store.snapshot()? {
            machine.restore(&meta, decode(&data)?);
        }
        Ok(machine)
    }

    /// Where the catalog can be read.
    pub fn published(&self) -> Arc<Published> {
        self.published.clone()
    }

    fn restore(&mut self, meta: &SnapshotMeta, (metadata, tombstones): (Metadata, Tombstones)) {
        self.tombstones = Arc::new(tombstones);
        self.metadata = metadata;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.publish();
    }

    fn publish(&self) {
        *self.published.tombstones.lock() = self.tombstones.clone();
        *self.published.metadata.lock() = self.metadata.clone();
        self.published.changed.notify_all();
    }
}

/// The content of a snapshot.
#[derive(Serialize)]
struct State<'a> {
    #[serde(flatten)]
    catalog: &'a Catalog,
    supplement: &'a Supplement,
    tombstones: &'a Tombstones,
}

/// Read in a pass of its own, because `flatten` cannot read the catalog's integer keys.
#[derive(Deserialize)]
struct Extension {
    #[serde(default)]
    supplement: Supplement,
    #[serde(default)]
    tombstones: Tombstones,
}

fn decode(data: &[u8]) -> serde_json::Result<(Metadata, Tombstones)> {
    let Extension { supplement, tombstones } = serde_json::from_slice(data)?;
    Ok((Metadata { catalog: Arc::new(serde_json::from_slice(data)?), supplement: Arc::new(supplement) }, tombstones))
}

fn unwritable(error: &StoreError) -> StorageError {
    StorageIOError::write_snapshot(None, AnyError::error(error)).into()
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let position =
            self.applied.map_or_else(|| "empty".to_owned(), |applied| format!("{}-{}", applied.leader_id.term, applied.index));
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone(), snapshot_id: position };
        let machine = self.clone();
        let kept = meta.clone();
        let build = move || {
            let Metadata { catalog, supplement } = &machine.metadata;
            let data =
                serde_json::to_vec(&State { catalog, supplement, tombstones: &machine.tombstones }).map_err(StoreError::from)?;
            machine.store.set_snapshot(&kept, &data)?;
            Ok(data)
        };
        let stopped = |error: tokio::task::JoinError| StorageIOError::write_snapshot(None, AnyError::new(&error));
        let data = tokio::task::spawn_blocking(build).await.map_err(stopped)?.map_err(|error: StoreError| unwritable(&error))?;
        Ok(Snapshot { meta, snapshot: Box::new(Cursor::new(data)) })
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Reply>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut replies = Vec::new();
        for entry in entries {
            self.applied = Some(entry.log_id);
            let mut reply = Reply::default();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(proposal) => {
                    let applied = self.tombstones.apply(&mut self.metadata, &proposal);
                    reply.refused = applied.err().map(|error| error.to_string());
                }
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
            }
            replies.push(reply);
        }
        // A caller whose command was acknowledged finds its effect in the catalog.
        self.publish();
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Box<Cursor<Vec<u8>>>) -> Result<(), StorageError> {
        let data = snapshot.into_inner();
        let state = decode(&data).map_err(|error| unreadable(&error.into()))?;
        let (store, kept) = (self.store.clone(), meta.clone());
        let stopped = |error: tokio::task::JoinError| StorageIOError::write_snapshot(None, AnyError::new(&error));
        let keep = tokio::task::spawn_blocking(move || store.set_snapshot(&kept, &data));
        keep.await.map_err(stopped)?.map_err(|error| unwritable(&error))?;
        self.restore(meta, state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        let snapshot = self.store.snapshot().map_err(|error| unreadable(&error))?;
        Ok(snapshot.map(|(meta, data)| Snapshot { meta, snapshot: Box::new(Cursor::new(data)) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_are_read_with_and_without_tombstones() {
        let (mut catalog, mut tombstones) = (Catalog::default(), Tombstones::default());
        catalog.apply(&stoa_catalog::Command::AddLeaf { address: "a:1".into(), group: None }).unwrap();
        assert_eq!(*decode(&serde_json::to_vec(&catalog).unwrap()).unwrap().0.catalog, catalog);
        tombstones.version = 7;
        let mut supplement = Supplement::default();
        supplement.settings.insert("a".into(), "1".into());
        let state = State { catalog: &catalog, supplement: &supplement, tombstones: &tombstones };
        let read = decode(&serde_json::to_vec(&state).unwrap()).unwrap();
        assert_eq!((&*read.0.catalog, &*read.0.supplement, read.1.version), (&catalog, &supplement, 7));
    }
}
