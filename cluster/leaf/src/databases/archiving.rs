//! A leaf's part in the rounds of continuous archives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_backup::internal::{
    Capture, Captured, CapturedReference, Connection, LeafRequest, LogCut, Stream, Upload, reference_stream, upload,
};
use stoa_columnstore::internal::ArchivedLog;
use stoa_columnstore::{BackupSource, Database, Position};
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::{Failure, FailureKind, Result};

use super::{Databases, Parts};

/// How long the partitions from before a split are kept for an archive that is not reachable.
const KEEP_RETIRED: Duration = Duration::from_secs(600);

/// See the module. All maps are by storage name.
#[derive(Default)]
pub(super) struct Archiving {
    /// The leaf's clock after recovery.
    pub started: u64,
    rounds: Mutex<BTreeMap<String, Round>>,
    /// By the name of the new database.
    splits: Mutex<BTreeMap<String, Split>>,
    connections: Mutex<BTreeMap<String, Arc<Connection>>>,
}

struct Round {
    number: u64,
    is_retired: bool,
    /// By ordinal, with [`REFERENCE`] last. Empty once the upload has begun.
    logs: Vec<(u32, LogCut)>,
    is_cut: bool,
    is_replaced: Arc<AtomicBool>,
}

impl Drop for Round {
    fn drop(&mut self) {
        self.is_replaced.store(true, Ordering::Relaxed);
    }
}

/// The two sides of a split, until the archive has both.
struct Split {
    since: Instant,
    parent: Option<(String, Parts)>,
    origins: BTreeMap<u32, BackupSource>,
}

fn interrupted() -> Failure {
    Failure::new(FailureKind::Retryable, "the leaf has restarted or has begun another upload")
}

/// Answers a request of the leader.
pub(crate) fn serve(databases: &Databases, request: &[u8]) -> Result<Vec<u8>> {
    let malformed = |error: serde_json::Error| Failure::new(FailureKind::Fatal, format!("malformed archive message: {error}"));
    let archiving = &databases.archiving;
    let reply = match serde_json::from_slice(request).map_err(malformed)? {
        LeafRequest::Follow(followed) => {
            databases.spools.follow(followed)?;
            archiving.release(databases);
            let open = databases.open.read().clone();
            open.iter().for_each(|(name, parts)| parts.directories().for_each(|copy| databases.spools.apply(name, &copy)));
            serde_json::to_vec(&())
        }
        LeafRequest::Capture(capture) => serde_json::to_vec(&archiving.capture(databases, &capture)?),
        LeafRequest::Cut { database, round, time } => serde_json::to_vec(&archiving.cut(&database, round, time)?),
        LeafRequest::Upload(request) => serde_json::to_vec(&archiving.upload(request)?),
    };
    reply.map_err(malformed)
}

impl Archiving {
    /// Keeps both sides of a split that has just committed. The new partitions have no records yet.
    pub fn note_split(&self, (name, old): (&str, &Parts), (target, new): (&str, &Parts)) {
        let state = |copy: Arc<Database>| ArchivedLog(copy).state();
        let origins = new.partitions.iter().map(|(ordinal, copy)| (*ordinal, state(copy.database())));
        let origins = origins.chain([(REFERENCE, state(new.reference.clone()))]).collect();
        let split = Split { since: Instant::now(), parent: Some((name.to_owned(), old.clone())), origins };
        self.splits.lock().insert(target.to_owned(), split);
    }

    /// Lets go of what is no longer archived, or has been kept for too long.
    pub fn release(&self, databases: &Databases) {
        let mut splits = self.splits.lock();
        let is_archiving = |splits: &BTreeMap<String, Split>, name: &str| {
            databases.spools.location(name).is_some() || splits.values().any(|split| split.has_parent(name))
        };
        splits.retain(|_, split| split.since.elapsed() < KEEP_RETIRED);
        while let Some(unused) = splits.keys().find(|name| !is_archiving(&splits, name)).cloned() {
            splits.remove(&unused);
        }
        self.rounds.lock().retain(|name, _| is_archiving(&splits, name));
        self.connections.lock().retain(|name, _| is_archiving(&splits, name));
    }

    fn capture(&self, databases: &Databases, capture: &Capture) -> Result<Captured> {
        let Capture { database: name, archived, is_retired, .. } = capture;
        let parts = self.parts(databases, capture)?;
        for (ordinal, copy) in &parts.partitions {
            archived.get(&ordinal.to_string()).inspect(|lsn| ArchivedLog(copy.database()).trim(**lsn));
        }
        let reference = ArchivedLog(parts.reference.clone());
        let reference_name = reference_stream(reference.identity());
        reference.trim(archived.get(&reference_name).copied().unwrap_or_else(|| parts.reference.lsn()));
        let taken = |name: String, log: ArchivedLog| LogCut {
            name,
            state: log.state(),
            log,
            end: Position::default(),
            previous: None,
            origin: None,
        };
        let mut logs = Vec::new();
        for &ordinal in &capture.ordinals {
            let copy = parts
                .find(ordinal)
                .filter(|_| *is_retired)
                .map_or_else(|| parts.get(name, ordinal), |copy| Ok(copy.database()))?;
            logs.push((ordinal, taken(ordinal.to_string(), ArchivedLog(copy))));
        }
        // With DURABILITY ASYNC, the last acknowledged commit may be newer than the published state.
        let has_changed = logs.iter().any(|(_, cut)| archived.get(&cut.name) != Some(&cut.log.0.position().lsn));
        let captured = CapturedReference { name: reference_name.clone(), lsn: parts.reference.position().lsn };
        logs.push((REFERENCE, taken(reference_name, reference)));
        let round = Round { number: capture.round, is_retired: *is_retired, logs, is_cut: false, is_replaced: Arc::default() };
        self.rounds.lock().insert(name.clone(), round);
        Ok(Captured { has_changed, started: self.started, reference: captured })
    }

    /// The database of a round. The archive is past the split that created it.
    fn parts(&self, databases: &Databases, capture: &Capture) -> Result<Parts> {
        let (name, open) = (&capture.database, databases.parts(&capture.database));
        let mut splits = self.splits.lock();
        if let Some(split) = splits.get_mut(name) {
            split.parent.take().inspect(|(parent, _)| drop(self.rounds.lock().remove(parent)));
            split.origins.retain(|_, _| capture.archived.is_empty());
        }
        if open.is_ok() || !capture.is_retired {
            return open;
        }
        let retired = splits.values().find(|split| split.has_parent(name)).and_then(|split| split.parent.clone());
        retired
            .map(|(_, parts)| parts)
            .ok_or_else(|| Failure::new(FailureKind::Fatal, "the partitions before the split are gone"))
    }

    fn cut(&self, database: &str, number: u64, time: u64) -> Result<()> {
        let own = |round: &&mut Round| round.number == number;
        let take = |round: &mut Round| (std::mem::take(&mut round.logs), round.is_retired);
        let (mut logs, is_retired) = self.rounds.lock().get_mut(database).filter(own).map(take).ok_or_else(interrupted)?;
        for (_, cut) in &mut logs {
            cut.end = if is_retired { cut.state.position() } else { cut.log.cut(time)? };
        }
        // All copies share the clock.
        logs.last().filter(|_| !is_retired).map_or(Ok(()), |(_, cut)| cut.log.store_clock())?;
        let mut rounds = self.rounds.lock();
        let round = rounds.get_mut(database).filter(own).ok_or_else(interrupted)?;
        (round.logs, round.is_cut) = (logs, true);
        Ok(())
    }

    fn upload(&self, request: Upload) -> Result<Vec<Stream>> {
        let Upload { database, round: number, assignment, with_reference, from_origins, previous } = request;
        let take = |round: &mut Round| (std::mem::take(&mut round.logs), round.is_retired, round.is_replaced.clone());
        let own = |round: &&mut Round| round.number == number && round.is_cut;
        let (mut logs, is_retired, is_replaced) =
            self.rounds.lock().get_mut(&database).filter(own).map(take).ok_or_else(interrupted)?;
        logs.retain(|(ordinal, _)| with_reference || *ordinal != REFERENCE);
        let origin = |ordinal| self.splits.lock().get(&database).filter(|_| from_origins)?.origins.get(&ordinal).cloned();
        let complete = |(ordinal, cut): (u32, LogCut)| LogCut {
            previous: previous.iter().find(|stream| stream.name == cut.name).cloned(),
            origin: origin(ordinal),
            ..cut
        };
        let cuts = Vec::from_iter(logs.into_iter().map(complete));
        let connection = self.connections.lock().entry(database.clone()).or_default().clone();
        let cancelled = || is_replaced.load(Ordering::Relaxed);
        match connection.with(&assignment.location, &cancelled, |place| upload(place, &assignment, &cuts)) {
            Err(_) if cancelled() => Err(interrupted()),
            // The records of a deleted copy look lost, but its new master has them.
            _ if !is_retired && cuts.iter().any(|cut| !cut.log.0.root().exists()) => {
                Err(Failure::new(FailureKind::Retryable, "a partition has moved during the upload"))
            }
            uploaded => Ok(uploaded?),
        }
    }
}

impl Split {
    fn has_parent(&self, name: &str) -> bool {
        self.parent.as_ref().is_some_and(|(parent, _)| parent == name)
    }
}
