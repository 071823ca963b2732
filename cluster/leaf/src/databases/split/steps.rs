//! The steps of an attempt to split a database. A step that fails or arrives out of order ends the attempt's work on this leaf.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::{Fence, MAX_PARTITIONS, Splitter};
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::replication::{SplitReply, SplitRequest, SplitStep, split_name};
use stoa_rpc::{Failure, FailureKind, Result};

use super::{Attempt, Stage};
use crate::databases::{Databases, Parts, REFERENCE_FOLDER};
use crate::partition::{Home, Partition, folder};
use crate::replication::{received, sent};

/// How long one call prepares. It also bounds the backlog of segments that is left for the write pause.
const SLICE: Duration = Duration::from_millis(500);
/// How long a step waits for transactions. The leader resolves abandoned ones sooner.
const PATIENCE: Duration = Duration::from_secs(4);
/// The threads of a build, which mostly wait for syncs.
const BUILDERS: usize = 8;

/// The progress of an attempt. The default accepts no step.
#[derive(Default)]
pub(super) struct Work {
    last: Option<SplitStep>,
    /// By ordinal, including [`REFERENCE`].
    splitters: Vec<(u32, Splitter)>,
    /// The new database, which gets no orders before the commit.
    pub built: Option<Parts>,
}

fn interrupted(why: &str) -> Failure {
    Failure::new(FailureKind::Retryable, format!("the split was interrupted: {why}"))
}

fn children(ordinal: u32) -> [u32; 2] {
    [2 * ordinal, 2 * ordinal + 1]
}

impl Databases {
    /// Runs a step.
    pub fn split(&self, request: &SplitRequest) -> Result<SplitReply> {
        let attempt = self.attempt(request)?;
        let mut work = attempt.work.lock();
        let parts = self.parts(&request.database)?;
        if work.last.take().map(|last| last as u8) != Some((request.step as u8).saturating_sub(1)) {
            return Err(interrupted("this leaf has not completed the previous step"));
        }
        let is_current = |(_, splitter): &(u32, Splitter)| parts.directories().any(|now| Arc::ptr_eq(&now, splitter.parent()));
        if !work.splitters.iter().all(is_current) {
            return Err(interrupted("a copy was replaced"));
        }
        let (mut reply, began) = (SplitReply::default(), Instant::now());
        match request.step {
            SplitStep::Prepare => {
                for (_, splitter) in &mut work.splitters {
                    reply.remaining += splitter.prepare(&|| began.elapsed() > SLICE)?;
                }
            }
            SplitStep::Drain => {
                parts.tracker.wait_until_compared()?;
                parts.set_fence(Fence::Draining);
                work.splitters.iter().try_for_each(|(_, splitter)| splitter.drain(began + PATIENCE))?;
            }
            SplitStep::Seal => {
                parts.set_fence(Fence::Sealed);
                reply.sealed = parts.all().map(|(ordinal, master)| (ordinal, sent(master.position()))).collect();
            }
            SplitStep::Build => {
                work.built = Some(self.build(&parts, &attempt.target, &mut work.splitters, request)?);
                self.mark(&request.database, attempt.number, Stage::Built)?;
            }
            SplitStep::Close => parts.set_fence(Fence::Closed),
        }
        work.last = Some(request.step);
        Ok(reply)
    }

    /// The attempt of a request, which its first step begins.
    fn attempt(&self, request: &SplitRequest) -> Result<Arc<Attempt>> {
        let (name, number) = (&request.database, request.attempt);
        let mut running = self.splits.running.lock();
        match running.get(name) {
            Some(attempt) if attempt.number == number => return Ok(attempt.clone()),
            None if request.step == SplitStep::Prepare => {}
            _ => return Err(interrupted("this leaf has restarted or has another attempt")),
        }
        if request.partitions > MAX_PARTITIONS / 2 || request.copies.keys().any(|ordinal| *ordinal >= request.partitions) {
            return Err(Failure::new(FailureKind::User, format!("invalid partitions in the split of '{name}'")));
        }
        let (reference, home) = (self.parts(name)?.reference, self.home(&split_name(name, number)));
        if home.folder.exists() {
            return Err(interrupted("its storage name is in use"));
        }
        let mut splitters = vec![(REFERENCE, Splitter::cloning(reference, home.folder.join(REFERENCE_FOLDER)))];
        for &ordinal in request.copies.keys() {
            let folders = children(ordinal).map(|child| folder(&home, child, 0));
            splitters.push((ordinal, Splitter::halving(self.copy(name, ordinal)?.database(), request.partitions, folders)));
        }
        self.spools.inherit(name, &home.database, number)?;
        self.mark(name, number, Stage::Begun)?;
        let work = Mutex::new(Work { last: Some(SplitStep::Prepare), splitters, built: None });
        Ok(running.entry(name.clone()).or_insert(Arc::new(Attempt { number, target: home.database, work })).clone())
    }

    /// Writes and opens the new database.
    fn build(&self, old: &Parts, target: &str, splitters: &mut [(u32, Splitter)], request: &SplitRequest) -> Result<Parts> {
        let (home, share) = (&self.home(target), splitters.len().div_ceil(BUILDERS));
        let partitions = std::thread::scope(|scope| {
            let spawn = |some| std::thread::Builder::new().spawn_scoped(scope, move || build_copies(home, some, request));
            let threads: Vec<_> = splitters.chunks_mut(share).map(spawn).collect();
            let built = threads.into_iter().map(|thread| thread.ok()?.join().ok());
            built.map(|built| built.unwrap_or_else(|| Err(interrupted("a thread failed")))).collect::<Result<Vec<_>>>()
        })?;
        self.sync_folder(&self.root)?;
        let reference = home.open(&home.folder.join(REFERENCE_FOLDER))?;
        Ok(Parts {
            tracker: old.tracker.continued_in(&reference),
            reference,
            partitions: partitions.into_iter().flatten().collect(),
        })
    }
}

fn build_copies(home: &Home, splitters: &mut [(u32, Splitter)], request: &SplitRequest) -> Result<BTreeMap<u32, Arc<Partition>>> {
    let mut built = BTreeMap::new();
    for (ordinal, splitter) in splitters {
        let deadline = Instant::now() + PATIENCE;
        if *ordinal == REFERENCE {
            splitter.build(splitter.parent().position(), deadline)?;
            continue;
        }
        let end = request.copies.get(ordinal).ok_or_else(|| interrupted("a partition was not sealed"))?;
        splitter.build(received(*end), deadline)?;
        for child in children(*ordinal) {
            built.insert(child, Partition::open_built(home, child)?);
        }
    }
    Ok(built)
}
