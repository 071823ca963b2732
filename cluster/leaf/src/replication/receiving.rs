//! A copy that a master feeds.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::{CopyReceiver, FileReceiver, LogRecord, MAX_RECORD_BYTES};
use stoa_rpc::replication::{FedCopy, MANIFEST, Position, Record, TailPart};
use stoa_rpc::{Failure, FailureKind, Result};

use super::tail::TailReader;
use super::{received, sent};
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
    /// The file that comes.
    file: Option<(String, FileReceiver)>,
    /// The full copy that is being made, and its manifest as far as it has come.
    replacement: Option<(CopyReceiver, Vec<u8>)>,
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

impl FedCopy for Receiving {
    fn write(&self, records: Vec<Record>) -> Result<Position> {
        let mut state = self.state.lock();
        if state.replacement.is_some() {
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
        self.partition.fed(self.feeder, |database| {
            let position = if whole.is_empty() { Ok(database.position()) } else { database.replicate(&whole) };
            position.map(sent).map_err(Failure::from)
        })
    }

    fn file(&self, name: &str, data: Vec<u8>, last: bool) -> Result<()> {
        let mut state = self.state.lock();
        let State { file, replacement, .. } = &mut *state;
        if name == MANIFEST {
            let (_, manifest) = replacement.as_mut().ok_or_else(|| refused("a manifest arrived without an initial copy"))?;
            // It has the rows that the master has in memory, and this copy will have there too, however many they are.
            manifest.extend_from_slice(&data);
            return Ok(());
        }
        self.partition.fed(self.feeder, |database| {
            if file.as_ref().is_none_or(|(known, _)| known != name) {
                let begun = match replacement {
                    Some((copy, _)) => copy.file(name),
                    None => database.receive_file(name),
                };
                *file = Some((name.to_owned(), begun?));
            }
            let Some((_, receiver)) = file else { return Ok(()) };
            receiver.write(&data)?;
            if last && let Some((_, receiver)) = file.take() {
                receiver.finish()?;
            }
            Ok(())
        })
    }

    fn read_tail(&self, after: Position) -> Result<Option<TailPart>> {
        let log = self.partition.log_for(self.feeder)?;
        self.state.lock().tail.read(&log, received(after))
    }

    fn set_aside(&self) -> Result<()> {
        self.partition.set_aside(self.feeder)
    }

    fn begin_copy(&self) -> Result<()> {
        let mut state = self.state.lock();
        *state = State::default();
        state.replacement = Some((self.partition.begin_copy(self.feeder)?, Vec::new()));
        Ok(())
    }

    fn finish_copy(&self) -> Result<Position> {
        let mut state = self.state.lock();
        let (copy, manifest) =
            std::mem::take(&mut *state).replacement.ok_or_else(|| refused("no initial copy is in progress"))?;
        copy.finish(&manifest)?;
        self.partition.finish_copy(self.feeder)
    }
}
