//! The calls of one round: which leaf cuts and uploads which logs.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use serde::de::DeserializeOwned;
use stoa_backup::internal::{Anchor, Assignment, Capture, Captured, Head, LeafRequest, Stream, Upload};
use stoa_catalog::internal::{Archive, Metadata, Replaced};
use stoa_catalog::{Catalog, Database, NodeId};
use stoa_rpc::{Failure, FailureKind, Result};

use super::{followed, online};
use crate::cluster::read_time::ReadTime;
use crate::cluster::{Shared, at, in_parallel};

/// The copies of the REFERENCE tables that are archived, so that the loss of one leaf leaves no gap. More with a higher redundancy.
const REFERENCE_COPIES: usize = 2;

/// See the module.
pub(super) struct Plan {
    pub storage: String,
    pub partitions: u32,
    /// The time of the split that has replaced these partitions.
    pub retired_at: Option<Anchor>,
    number: u64,
    leaves: Vec<Part>,
    reference_copies: usize,
    /// The streams of the previous head, if it has these partitions.
    previous: Vec<Stream>,
    from_origins: bool,
}

/// An online leaf, and the partitions that it uploads.
struct Part {
    id: NodeId,
    address: String,
    ordinals: Vec<u32>,
    /// Its REFERENCE tables are current.
    has_reference: bool,
}

pub(super) fn changed(what: &str) -> Failure {
    Failure::new(FailureKind::Retryable, what)
}

fn has_reference(catalog: &Catalog, id: NodeId) -> bool {
    catalog.is_online(id) && catalog.leaves.get(&id).is_some_and(|leaf| !leaf.behind && !leaf.receives)
}

pub(super) fn ask<T: DeserializeOwned>(shared: &Shared, address: &str, request: &LeafRequest) -> Result<T> {
    let malformed = |error: serde_json::Error| Failure::new(FailureKind::Fatal, format!("malformed archive message: {error}"));
    let reply = shared.leaves.leaf(address)?.archive(&serde_json::to_vec(request).map_err(malformed)?);
    serde_json::from_slice(&reply.map_err(|failure| at(address, failure))?).map_err(malformed)
}

impl Plan {
    /// The storage name whose logs follow a head, and whether the head ends at the split that created it.
    pub fn storage_after(previous: Option<&Head>, database: &Database) -> (String, bool) {
        let current = database.name.to_lowercase();
        match previous.and_then(|head| head.layout.as_ref()) {
            Some(layout) if layout.is_split => {
                let names = database.splits.committed.iter().map(|(_, name)| name).chain([&current]);
                let next = names.skip_while(|name| **name != layout.storage).nth(1);
                (next.unwrap_or(&current).clone(), next.is_some())
            }
            layout => (layout.map_or(current, |layout| layout.storage.clone()), false),
        }
    }

    /// For the present partitions.
    pub fn current(catalog: &Catalog, database: &Database, previous: Option<&Head>, from_origins: bool) -> Result<Plan> {
        let masters = database.partitions.iter().map(|partition| partition.copies.master.filter(|id| catalog.is_online(*id)));
        let masters = masters.collect::<Option<Vec<_>>>().ok_or_else(|| changed("a partition is offline"))?;
        let plan = Plan::new(catalog, &database.name.to_lowercase(), &masters, previous, from_origins);
        Ok(Plan { reference_copies: REFERENCE_COPIES.max(database.redundancy.into()), ..plan })
    }

    /// For partitions that a split has replaced, if online leaves may still have them.
    pub fn retired(
        catalog: &Catalog,
        archive: &Archive,
        storage: &str,
        previous: Option<&Head>,
        from_origins: bool,
    ) -> Option<Plan> {
        let ((time, utc), copies) = archive.changes.iter().find_map(|change| match &change.before {
            Replaced::Partitions(name, copies) if name == storage => Some((change.at, copies)),
            _ => None,
        })?;
        let holders =
            copies.iter().map(|all| all.iter().copied().find(|id| catalog.is_online(*id))).collect::<Option<Vec<_>>>()?;
        Some(Plan { retired_at: Some(Anchor { time, utc }), ..Plan::new(catalog, storage, &holders, previous, from_origins) })
    }

    fn new(catalog: &Catalog, storage: &str, holders: &[NodeId], previous: Option<&Head>, from_origins: bool) -> Plan {
        let part = |(id, leaf): (NodeId, &stoa_catalog::Leaf)| Part {
            id,
            address: leaf.address.clone(),
            ordinals: (0u32..).zip(holders).filter(|(_, holder)| **holder == id).map(|(ordinal, _)| ordinal).collect(),
            has_reference: has_reference(catalog, id),
        };
        let previous = previous.filter(|head| head.layout.as_ref().is_some_and(|layout| layout.storage == storage));
        Plan {
            storage: storage.to_owned(),
            partitions: holders.len() as u32,
            retired_at: None,
            number: RandomState::new().hash_one(0),
            leaves: online(catalog).map(part).collect(),
            reference_copies: REFERENCE_COPIES,
            previous: previous.map(|head| head.streams.clone()).unwrap_or_default(),
            from_origins,
        }
    }

    /// The replies of the leaves, in order. One that has lost replaced partitions is left out, unless it is needed.
    pub fn capture(&self, shared: &Shared, metadata: &Metadata) -> Result<Vec<Option<Captured>>> {
        let archived = BTreeMap::from_iter(self.previous.iter().map(|stream| (stream.name.clone(), stream.position().lsn)));
        let (follow, is_retired) = (LeafRequest::Follow(followed(metadata)), self.retired_at.is_some());
        let capture = |leaf: &Part| {
            let (database, ordinals, archived) = (self.storage.clone(), leaf.ordinals.clone(), archived.clone());
            ask::<()>(shared, &leaf.address, &follow)?;
            match ask(
                shared,
                &leaf.address,
                &LeafRequest::Capture(Capture { database, round: self.number, ordinals, is_retired, archived }),
            ) {
                Err(_) if is_retired && leaf.ordinals.is_empty() => Ok(None),
                captured => captured.map(Some),
            }
        };
        in_parallel(&self.leaves, capture)
    }

    /// Whether the archive has all records.
    pub fn is_idle(&self, captured: &[Option<Captured>]) -> bool {
        let is_current = |stream: &Stream| {
            let mut references = captured.iter().flatten().map(|captured| &captured.reference);
            references.any(|reference| reference.name == stream.name && reference.lsn == stream.position().lsn)
        };
        let references = Vec::from_iter(self.previous.iter().filter(|stream| stream.is_reference()));
        let wanted = self.leaves.iter().filter(|leaf| leaf.has_reference).count().min(self.reference_copies);
        self.retired_at.is_none()
            && captured.iter().flatten().all(|captured| !captured.has_changed)
            && references.len() >= wanted
            && references.into_iter().all(is_current)
    }

    /// Advances the coordinator's clock past the captured states.
    pub fn read_clocks(&self, shared: &Shared) -> Result<()> {
        let time = ReadTime::pinned(&shared.clock, &shared.leaves, self.leaves.iter().map(|leaf| &leaf.address));
        self.leaves.iter().try_for_each(|leaf| time.freshness(&leaf.address).map(drop))
    }

    pub fn cut(&self, shared: &Shared, time: u64) -> Result<()> {
        let request = LeafRequest::Cut { database: self.storage.clone(), round: self.number, time };
        let cut = |leaf: &Part| match ask(shared, &leaf.address, &request) {
            Err(_) if self.retired_at.is_some() && leaf.ordinals.is_empty() => Ok(()),
            cut => cut,
        };
        in_parallel(&self.leaves, cut).map(drop)
    }

    /// Uploads all partitions, and the copies of the REFERENCE tables that were current throughout the round.
    pub fn upload(
        &self,
        shared: &Shared,
        now: &Catalog,
        captured: &[Option<Captured>],
        head: &Assignment,
    ) -> Result<Vec<Stream>> {
        let all =
            Vec::from_iter(self.leaves.iter().zip(captured).filter_map(|(leaf, captured)| Some((leaf, captured.as_ref()?))));
        let mut references = all.clone();
        references.retain(|(leaf, _)| leaf.has_reference && has_reference(now, leaf.id));
        let is_new = |captured: &Captured| self.previous.iter().all(|stream| stream.name != captured.reference.name);
        references.sort_by_key(|(_, captured)| is_new(captured));
        references.truncate(self.reference_copies.max(references.partition_point(|(_, captured)| !is_new(captured))));
        if references.is_empty() {
            return Err(changed("no online leaf has the current REFERENCE tables"));
        }
        let upload = |(leaf, captured): &(&Part, &Captured)| {
            let with_reference = references.iter().any(|(chosen, _)| chosen.id == leaf.id);
            if !with_reference && leaf.ordinals.is_empty() {
                return Ok(vec![]);
            }
            let is_own = |stream: &&Stream| {
                stream.name == captured.reference.name
                    || stream.name.parse().is_ok_and(|ordinal| leaf.ordinals.contains(&ordinal))
            };
            let request = Upload {
                database: self.storage.clone(),
                round: self.number,
                assignment: head.clone(),
                with_reference,
                from_origins: self.from_origins,
                previous: self.previous.iter().filter(is_own).cloned().collect(),
            };
            ask::<Vec<Stream>>(shared, &leaf.address, &LeafRequest::Upload(request))
        };
        Ok(in_parallel(&all, upload)?.concat())
    }
}
