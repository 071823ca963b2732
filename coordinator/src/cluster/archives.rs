//! The continuous archives of a cluster. The catalog has their targets, and the leader runs an archiver for each.

mod round;
mod source;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_backup::internal::{Anchor, Archiver, Demand, Followed, LeafRequest, Target};
use stoa_catalog::internal::{Archive, ArchiveChange, Metadata, Proposal, SupplementChange};
use stoa_catalog::{Catalog, FeatureLevel, LeafState, NodeId, PartitionChange};
use stoa_columnstore::Clock;
use stoa_engine::internal::Archives;
use stoa_engine::{Error, Result};
use stoa_rpc::LeafPool;
use stoa_rpc::replication::split_name;

use super::read_time::ReadTime;
use super::{Cluster, Shared};
use crate::ClusterAdmin;
use crate::admin::leader::leader_term;
use source::ClusterSource;

const INTERVAL: Duration = Duration::from_millis(200);
/// How long a move or a purge waits for an upload. Afterwards it risks a gap.
const PATIENCE: Duration = Duration::from_secs(30);

/// The archivers of this coordinator.
#[derive(Default)]
pub(crate) struct Archivers {
    running: Mutex<Running>,
    moves: Mutex<Vec<AwaitedMove>>,
}

/// A move of a master, and the round of the archive that must end before it.
struct AwaitedMove {
    change: PartitionChange,
    round: u64,
    since: Instant,
}

#[derive(Default)]
struct Running {
    /// The term in which they were started.
    term: Option<u64>,
    by_timeline: BTreeMap<String, Arc<Archiver>>,
}

fn proposal(change: ArchiveChange) -> Proposal {
    Proposal::Supplement(SupplementChange::Archive(change))
}

fn online(catalog: &Catalog) -> impl Iterator<Item = (NodeId, &stoa_catalog::Leaf)> {
    catalog.leaves.iter().filter(|(_, leaf)| leaf.state == LeafState::Online).map(|(id, leaf)| (*id, leaf))
}

/// A time after all records that online leaves have written, and before all that they will write.
pub(crate) fn change_time(clock: &Clock, pool: &LeafPool, catalog: &Catalog) -> (u64, i64) {
    let time = ReadTime::pinned(clock, pool, online(catalog).map(|(_, leaf)| &leaf.address));
    let utc = Anchor::now(clock).utc;
    // A leaf that does not answer gets the clock with its next orders.
    let _ = time.exclude_later_commits(clock, pool);
    (time.timestamp, utc)
}

/// What the leaves must spool, including the partitions that a split is building.
fn followed(Metadata { catalog, supplement }: &Metadata) -> Followed {
    let mut locations = BTreeMap::new();
    for Archive { database, location, .. } in supplement.archives.values() {
        let pending = catalog.databases.get(database).and_then(|database| database.splits.pending);
        let names = pending.map(|attempt| split_name(database, attempt)).into_iter().chain([database.clone()]);
        locations.extend(names.map(|name| (name, location.clone())));
    }
    Followed { version: catalog.version, locations }
}

impl Archivers {
    /// Starts and stops archivers as the catalog says.
    fn follow(&self, shared: &Shared) -> Result<()> {
        let Running { term, by_timeline: running } = &mut *self.running.lock();
        let (now, archives) = (leader_term(&shared.admin), &shared.admin.metadata().supplement.archives);
        running.retain(|timeline, _| now == *term && archives.contains_key(timeline));
        self.forget_moves(|_| now != *term);
        *term = now;
        for (timeline, archive) in archives.iter().filter(|_| now.is_some()) {
            let keep = Duration::from_secs(archive.keep);
            if let Some(archiver) = running.get(timeline) {
                archiver.set_keep(keep);
                continue;
            }
            let target =
                Target { location: archive.location.clone(), timeline: timeline.clone(), follows: archive.follows.clone(), keep };
            let source = Arc::new(ClusterSource::new(shared, timeline));
            running.insert(timeline.clone(), Arc::new(Archiver::start(target, source)?));
        }
        Ok(())
    }

    /// Each with its database.
    fn all<'m>(&self, metadata: &'m Metadata) -> Vec<(&'m stoa_catalog::Database, Arc<Archiver>)> {
        let running = self.running.lock();
        let one = |(timeline, archive): (&String, &Archive)| {
            Some((metadata.catalog.databases.get(&archive.database)?, running.by_timeline.get(timeline)?.clone()))
        };
        metadata.supplement.archives.iter().filter_map(one).collect()
    }

    /// By the SQL name of the database, which is marked if it is in the recycle bin.
    pub fn by_name(&self, admin: &ClusterAdmin) -> Vec<(String, Arc<Archiver>)> {
        let name = |database: &stoa_catalog::Database| match database.dropped() {
            Some(dropped) => format!("{} (dropped)", dropped.name.to_lowercase()),
            None => database.sql_name().to_lowercase(),
        };
        self.all(&admin.metadata()).into_iter().map(|(database, archiver)| (name(database), archiver)).collect()
    }

    fn of(&self, admin: &ClusterAdmin, stored: &str) -> Option<Arc<Archiver>> {
        self.all(&admin.metadata())
            .into_iter()
            .find(|(database, _)| database.name.eq_ignore_ascii_case(stored))
            .map(|found| found.1)
    }

    /// Whether a partition may get a new master whose copy is in sync. Its log must begin before the end of the archive.
    pub fn allows_move(&self, admin: &ClusterAdmin, change: &PartitionChange) -> bool {
        let Some(archiver) = self.of(admin, &change.database) else { return true };
        let mut moves = self.moves.lock();
        let at = moves.iter().position(|awaited| awaited.change == *change).unwrap_or_else(|| {
            moves.push(AwaitedMove { change: change.clone(), round: archiver.request(Demand::Head), since: Instant::now() });
            moves.len() - 1
        });
        archiver.has_ended(moves[at].round) || moves[at].since.elapsed() > PATIENCE
    }

    /// Forgets moves that were made or abandoned. A later move may go to a newer copy, which needs a later round.
    pub fn forget_moves(&self, is_over: impl Fn(&PartitionChange) -> bool) {
        self.moves.lock().retain(|awaited| !is_over(&awaited.change));
    }

    /// Brings all archives up to date before a leaf leaves, so that another one continues their REFERENCE tables.
    pub fn flush_all(&self, admin: &ClusterAdmin) {
        let began = Instant::now();
        for (_, archiver) in self.all(&admin.metadata()) {
            let _ = archiver.flush(Demand::Head, &|| began.elapsed() > PATIENCE);
        }
    }

    /// Uploads the last commits of a database that is dropped, and ends its archive. After a failure the leader keeps trying.
    pub fn close(&self, admin: &ClusterAdmin, stored: &str) {
        let (Some(archiver), began) = (self.of(admin, stored), Instant::now()) else { return };
        match archiver.flush(Demand::Close, &|| began.elapsed() > PATIENCE) {
            Err(failure) if !archiver.is_closed() => {
                tracing::warn!(database = stored, %failure, "the archive lacks the last commits of a dropped database");
            }
            _ => drop(admin.membership.submit(proposal(ArchiveChange::Stop(archiver.status().target.timeline)))),
        }
    }

    /// Ends the archives of dropped databases.
    fn close_dropped(&self, admin: &ClusterAdmin, requested: &mut BTreeMap<String, Instant>) {
        requested.retain(|_, at| at.elapsed() < 10 * INTERVAL);
        for (database, archiver) in self.all(&admin.metadata()) {
            let timeline = archiver.status().target.timeline;
            if archiver.is_closed() {
                let _ = admin.membership.submit(proposal(ArchiveChange::Stop(timeline)));
            } else if database.dropped().is_some() && !requested.contains_key(&timeline) {
                let _ = archiver.request(Demand::Close);
                requested.insert(timeline, Instant::now());
            }
        }
    }
}

/// Runs until `ended` is set.
pub(crate) fn run(shared: &Shared, ended: &AtomicBool) {
    let (admin, mut told, mut closing) = (&*shared.admin, BTreeMap::new(), BTreeMap::new());
    while !ended.load(Ordering::Relaxed) {
        if let Err(error) = admin.archivers.follow(shared) {
            tracing::warn!(%error, "cannot start an archiver");
        }
        admin.archivers.close_dropped(admin, &mut closing);
        let metadata = admin.metadata();
        let (followed, is_telling) = (followed(&metadata), admin.leads() && metadata.catalog.feature_level >= FeatureLevel::V2);
        told.retain(|id, locations| is_telling && metadata.catalog.is_online(*id) && *locations == followed.locations);
        let untold = Vec::from_iter(online(&metadata.catalog).filter(|(id, _)| is_telling && !told.contains_key(id)));
        // A new leader may not have applied the start of an archive yet.
        if !untold.is_empty() && admin.confirm().is_ok() && admin.catalog().version == followed.version {
            for (id, leaf) in untold {
                if round::ask::<()>(shared, &leaf.address, &LeafRequest::Follow(followed.clone())).is_ok() {
                    told.insert(id, followed.locations.clone());
                    // The leaf may be new or back, and the next one may be about to leave.
                    admin.archivers.all(&metadata).iter().for_each(|(_, archiver)| _ = archiver.request(Demand::Head));
                }
            }
        }
        std::thread::sleep(INTERVAL);
    }
    admin.archivers.running.lock().by_timeline.clear();
}

impl Archives for Cluster {
    fn subject(&self, database: &str) -> Result<String> {
        Ok(self.shared.admin.resolve(if database.is_empty() { &self.database } else { database })?.sql_name.clone())
    }

    fn set_target(&self, subject: &str, target: Option<Target>) -> Result<()> {
        let (admin, database) = (&self.shared.admin, self.shared.admin.resolve(subject)?.name.clone());
        let change = match target {
            Some(Target { location, timeline, follows, keep }) => ArchiveChange::Start(
                timeline,
                Box::new(Archive { database, location, follows, keep: keep.as_secs(), ..Archive::default() }),
            ),
            None => match admin.metadata().supplement.archives.iter().find(|(_, archive)| archive.database == database) {
                Some((timeline, _)) => ArchiveChange::Stop(timeline.clone()),
                None => return Ok(()),
            },
        };
        admin.submit(proposal(change), "SET ARCHIVE")?;
        admin.archivers.follow(&self.shared)
    }

    fn last_timeline(&self, subject: &str) -> Option<String> {
        self.shared.admin.metadata().supplement.last_timelines.get(subject).cloned()
    }

    fn set_last_timeline(&self, subject: &str, timeline: &str) -> Result<()> {
        let change = SupplementChange::LastTimeline(subject.to_owned(), timeline.to_owned());
        self.shared.admin.submit(Proposal::Supplement(change), "SET ARCHIVE")
    }

    fn archivers(&self) -> Vec<(String, Arc<Archiver>)> {
        let archivers = &self.shared.admin.archivers;
        // This coordinator may have become the leader a moment ago. Its thread reports a failure.
        let _: std::result::Result<(), Error> = archivers.follow(&self.shared);
        archivers.by_name(&self.shared.admin)
    }
}
