//! A copy that a master feeds.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::internal::{PendingCommit, repair_damaged, without_repair};
use stoa_columnstore::{LogRecord, MAX_RECORD_BYTES};
use stoa_rpc::internal::{Append, ConcurrentPrepares, FilePiece};
use stoa_rpc::replication::{FedCopy, Position, Record, TailPart};
use stoa_rpc::{Failure, FailureKind, Result};

use super::tail::TailReader;
use super::{received, sent};
use crate::batch::{self, RecentPrepares};
use crate::databases::Databases;
use crate::partition::Partition;

/// A copy while a master feeds it.
pub(crate) struct Receiving {
    partition: Arc<Partition>,
    /// The number of the master that may feed it; those before it are refused.
    feeder: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The received bytes of the current file.
    offset: u64,
    is_full_copy: bool,
    /// The record of which more is to come.
    partial: Vec<u8>,
    tail: TailReader,
}

impl Receiving {
    pub fn new(partition: Arc<Partition>, feeder: u64) -> Receiving {
        Receiving { partition, feeder, state: Mutex::default() }
    }
}

fn refused(what: &str) -> Failure {
    Failure::new(FailureKind::Fatal, format!("replication protocol error: {what}"))
}

/// Records in the log of a copy. They are synced without its lock, so that a slow disk delays no heartbeat. A change of master meanwhile
/// does no harm: it syncs the log first, so the new master knows of them.
struct Appended {
    partition: Arc<Partition>,
    feeder: u64,
    commit: PendingCommit<stoa_columnstore::Position>,
}

impl Appended {
    fn new(partition: Arc<Partition>, feeder: u64, records: &[LogRecord]) -> Result<Appended> {
        // An update reads the row that it replaces. If that file must be fetched, heartbeats must not wait for the copy's lock meanwhile.
        let first = partition.fed(feeder, |database| Ok(without_repair(|| PendingCommit::replicate(database, records))?))?;
        let commit = first.map_or_else(
            || {
                repair_damaged(&partition.database());
                partition.fed(feeder, |database| Ok(PendingCommit::replicate(database, records)?))
            },
            Ok,
        )?;
        Ok(Appended { partition, feeder, commit })
    }

    fn finish(self) -> Result<Position> {
        let Appended { partition, feeder, commit } = self;
        commit.finish().map(sent).or_else(|error| partition.fed(feeder, |_| Err(error.into())))
    }
}

/// Appends records to several copies, and syncs them together with each other and with this leaf's share of `others`.
pub(crate) fn append(
    databases: &Databases,
    prepares: &RecentPrepares,
    copies: Vec<Append<'_>>,
    others: ConcurrentPrepares<'_>,
) -> Vec<Result<Position>> {
    let find = |database: &str, ordinal| databases.find(database, ordinal).map_or_else(|| databases.copy(database, ordinal), Ok);
    if let [only] = &copies[..]
        && only.records.is_empty()
    {
        // The check of an idle copy must not sync its lazy records.
        return vec![find(only.database, only.ordinal).and_then(|copy| Receiving::new(copy, only.feeder).write(vec![]))];
    }
    let prepares_here = copies.first().is_some_and(|first| {
        let mut local = others.ordinals.iter().filter_map(|ordinal| databases.find(first.database, *ordinal));
        local.any(|copy| matches!(copy.serving(), Ok(Some(_))))
    });
    let log = |Append { database, ordinal, feeder, records }: Append<'_>| {
        let partition = find(database, ordinal)?;
        let records: Vec<_> = records.into_iter().map(|(lsn, term, body)| LogRecord::new(lsn, term, body)).collect();
        Appended::new(partition, feeder, &records)
    };
    let mut all: Vec<Result<Appended>> = copies.into_iter().map(log).collect();
    if prepares_here && all.iter().flatten().all(|appended| !appended.commit.needs_own_sync()) {
        prepares.wait_for(others.transaction);
    }
    batch::sync(all.iter_mut().flatten().map(|appended| &mut appended.commit));
    all.into_iter().map(|appended| appended?.finish()).collect()
}

impl FedCopy for Receiving {
    fn feeder(&self) -> u64 {
        self.feeder
    }

    fn write(&self, records: Vec<Record>) -> Result<Position> {
        let mut state = self.state.lock();
        if state.is_full_copy {
            return Err(refused("log records arrived before the initial copy was complete"));
        }
        if records.is_empty() {
            self.partition.caught_up(self.feeder);
        }
        let mut whole = Vec::with_capacity(records.len());
        for Record { lsn, term, body, more } in records {
            if state.partial.len() + body.len() > MAX_RECORD_BYTES {
                return Err(refused("a record is too long"));
            }
            let body = if state.partial.is_empty() {
                body
            } else {
                state.partial.extend_from_slice(&body);
                std::mem::take(&mut state.partial)
            };
            if more {
                state.partial = body;
            } else {
                whole.push(LogRecord::new(lsn, term, body.into()));
            }
        }
        if whole.is_empty() {
            return self.partition.fed(self.feeder, |database| Ok(sent(database.position())));
        }
        Appended::new(self.partition.clone(), self.feeder, &whole)?.finish()
    }

    fn file(&self, name: &str, data: Vec<u8>, last: bool) -> Result<()> {
        let mut state = self.state.lock();
        let piece = FilePiece { offset: state.offset, data: &data, is_last: last, is_full_copy: state.is_full_copy };
        state.offset = if last { 0 } else { piece.offset + data.len() as u64 };
        self.partition.receive_fed_file(self.feeder, name, piece)
    }

    fn read_tail(&self, after: Position) -> Result<Option<TailPart>> {
        let log = self.partition.log_for(self.feeder)?;
        self.state.lock().tail.read(&log, received(after))
    }

    fn set_aside(&self) -> Result<()> {
        self.partition.set_aside(self.feeder)
    }

    fn begin_copy(&self) -> Result<()> {
        *self.state.lock() = State { is_full_copy: true, ..State::default() };
        self.partition.begin_copy(self.feeder)
    }

    fn finish_copy(&self) -> Result<Position> {
        *self.state.lock() = State::default();
        self.partition.finish_copy(self.feeder)
    }
}
