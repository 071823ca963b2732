//! Reads a mirror's stream into a transaction. A batch ends only between two transactions of the source.

use std::collections::HashMap;
use std::time::Duration;

use stoa_ingest::internal::mirror::{ChangeRows, ChangeStream, Event, LogRange, Slot};

use super::apply::TableWriter;
use super::{Attempt, log_range};
use crate::pipelines::state::{Change, MirroredTable};
use crate::{Error, Result, Transaction, writable};

/// The interval at which a wait for the rest of a transaction checks for cancellation.
const TICK: Duration = Duration::from_millis(50);
/// A batch ends once it has so many buffers of changes, or so many transactions.
const BATCH_BUFFERS: usize = 4;
const BATCH_TRANSACTIONS: usize = 1 << 16;

/// Where a batch ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// With the changes that have arrived, or when it is full.
    Drained,
    /// Exactly here. The follower cannot continue afterwards.
    Position(u64),
}

/// The changes of one commit.
#[derive(Default)]
pub(super) struct Batch {
    /// `None` until rows are written.
    pub transaction: Option<Box<dyn Transaction>>,
    /// The IDs of the source's transactions.
    pub transactions: Vec<u32>,
    /// A table that a change does not fit. The batch is then incomplete.
    pub unfit: Option<String>,
    pub is_full: bool,
    rows: u64,
    bytes: usize,
    /// The part of those that is not written yet.
    buffered: usize,
}

impl Batch {
    pub fn of(transaction: Box<dyn Transaction>) -> Batch {
        Batch { transaction: Some(transaction), ..Batch::default() }
    }

    /// Moves the cursor and the totals past it.
    pub fn record(&self, position: u64, change: &mut Change) {
        change.totals.log.iter_mut().for_each(|cursor| cursor.position = position);
        change.totals.rows += self.rows;
        change.totals.bytes += self.bytes as u64;
    }

    fn transaction(&mut self, attempt: &Attempt<'_>) -> Result<&mut dyn Transaction> {
        let transaction = self.transaction.take().map_or_else(|| attempt.begin(), Ok)?;
        Ok(&mut **self.transaction.insert(transaction))
    }
}

/// A table that has been copied.
struct Followed {
    state: MirroredTable,
    /// `None` if the stream's columns do not fit.
    slots: Option<Vec<Slot>>,
    changes: ChangeRows,
    writer: Option<TableWriter>,
}

impl Followed {
    /// Whether its copy precedes the transaction with this commit.
    fn lacks(&self, commit: u64) -> bool {
        self.state.copy.is_some_and(|copy| commit >= copy.position)
    }

    fn writer(&mut self, attempt: &Attempt<'_>) -> Result<TableWriter> {
        let (writes, source) = (&attempt.mirror.writes, &self.state.source);
        let def = writable(writes.store(), &source.name, || attempt.cancel.clone())?;
        let kept = self.writer.take().filter(|writer| *writer.def() == def);
        kept.map_or_else(|| TableWriter::new(attempt, source, def), Ok)
    }

    fn flush(&mut self, attempt: &Attempt<'_>, batch: &mut Batch) -> Result<()> {
        if self.changes.bytes() > 0 {
            let mut writer = self.writer(attempt)?;
            if !writer.apply(attempt, batch.transaction(attempt)?, &mut self.changes)? {
                batch.unfit = Some(self.state.source.name.clone());
            }
            self.writer = Some(writer);
        }
        Ok(())
    }

    fn truncate(&mut self, attempt: &Attempt<'_>, batch: &mut Batch) -> Result<()> {
        self.changes.clear();
        let writer = self.writer(attempt)?;
        writer.delete_all(attempt, batch.transaction(attempt)?).map(|_| self.writer = Some(writer))
    }

    /// Whether the stored values that its changes omit may fill a buffer.
    fn has_many_gaps(&self) -> bool {
        self.changes.gaps() >= self.writer.as_ref().map_or(1, TableWriter::gap_limit)
    }
}

/// See the module.
pub(super) struct Follower {
    stream: Box<dyn ChangeStream>,
    /// By their IDs in the source.
    tables: HashMap<u32, Followed>,
    /// The transactions before it have been read.
    position: u64,
    /// The commit of the transaction that is being read.
    commit: Option<u64>,
    /// The table whose partition the stream names next.
    parent: Option<u32>,
}

impl Follower {
    /// Starts at the cursor, for the tables that have a copy.
    pub fn open(attempt: &mut Attempt<'_>) -> Result<Follower> {
        let state = &attempt.runner.state;
        let cursor = state.totals.log.as_ref().ok_or_else(|| Error::retryable("the mirror has no replication slot yet"))?;
        let range = log_range(state).map_or(LogRange { needed: cursor.position, seen: cursor.position }, |(_, range)| range);
        let followed = |table: &MirroredTable| {
            (
                table.source.id,
                Followed { state: table.clone(), slots: None, changes: ChangeRows::new(&table.source), writer: None },
            )
        };
        let tables = state.tables.values().filter(|table| table.copy.is_some() && !table.is_missing).map(followed).collect();
        Ok(Follower {
            stream: attempt.mirror.source.stream(cursor, range)?,
            tables,
            position: range.needed,
            commit: None,
            parent: None,
        })
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    pub fn wait(&mut self, timeout: Duration) -> Result<bool> {
        Ok(self.stream.wait(timeout)?)
    }

    /// Called after all that it has read is committed.
    pub fn acknowledge(&self) {
        self.stream.acknowledge(self.position);
    }

    /// Takes later states of its tables, which have the same columns.
    pub fn adopt(&mut self, tables: &[MirroredTable]) {
        for table in tables.iter().filter(|table| !table.is_missing) {
            self.tables.entry(table.source.id).and_modify(|followed| followed.state = table.clone());
        }
    }

    /// Reads a batch. The last changes stay buffered until [`Follower::flush`].
    pub fn read(&mut self, attempt: &Attempt<'_>, batch: &mut Batch, until: Until) -> Result<()> {
        let buffer = attempt.buffer_bytes();
        while batch.unfit.is_none() {
            let may_end = self.commit.is_none() && until == Until::Drained;
            batch.is_full = batch.bytes >= BATCH_BUFFERS * buffer || batch.transactions.len() >= BATCH_TRANSACTIONS;
            if (may_end && batch.is_full) || matches!(until, Until::Position(end) if self.commit.unwrap_or(self.position) >= end)
            {
                break;
            }
            if self.stream.wait(if may_end { Duration::ZERO } else { TICK })? {
                self.take_event(attempt, batch)?;
            } else if may_end {
                break;
            } else {
                attempt.cancel.check()?;
            }
            if batch.buffered >= buffer {
                self.flush(attempt, batch)?;
            }
        }
        // A backlog fills the stream's queue between two steps.
        batch.is_full |= batch.bytes >= buffer / 8;
        Ok(())
    }

    fn take_event(&mut self, attempt: &Attempt<'_>, batch: &mut Batch) -> Result<()> {
        let commit = self.commit.unwrap_or(0);
        match self.stream.next()? {
            Event::Begin { commit, transaction } => {
                self.commit = Some(commit);
                batch.transactions.push(transaction);
            }
            Event::Commit(end) => (self.commit, self.position) = (None, self.position.max(end)),
            Event::Progress(position) if self.commit.is_none() => self.position = self.position.max(position),
            Event::Columns(id, names) => {
                if let Some(parent) = self.parent.take().and_then(|parent| self.tables.get(&parent)) {
                    let is_known = !parent.lacks(commit) || parent.state.source.files.contains_key(&id);
                    batch.unfit = (!is_known).then(|| parent.state.source.name.clone());
                } else if let Some(table) = self.tables.get_mut(&id) {
                    table.slots = table.state.source.slots(&names);
                    self.parent = table.state.source.is_partitioned.then_some(id);
                }
            }
            Event::Row { table, old, new } => {
                self.parent = None;
                let Some(table) = self.tables.get_mut(&table).filter(|table| table.lacks(commit)) else { return Ok(()) };
                let before = table.changes.bytes();
                if !table.slots.as_ref().is_some_and(|slots| table.changes.push(slots, old.as_deref(), new.as_deref())) {
                    batch.unfit = Some(table.state.source.name.clone());
                    return Ok(());
                }
                let added = table.changes.bytes() - before;
                (batch.rows, batch.bytes, batch.buffered) = (batch.rows + 1, batch.bytes + added, batch.buffered + added);
                if table.has_many_gaps() {
                    table.flush(attempt, batch)?;
                }
            }
            Event::Truncate(ids) => {
                self.parent = None;
                for (_, table) in self.tables.iter_mut().filter(|(id, table)| ids.contains(id) && table.lacks(commit)) {
                    table.truncate(attempt, batch)?;
                }
            }
            Event::Progress(_) | Event::Other => {}
        }
        Ok(())
    }

    /// Writes the buffered changes to the transaction of the batch.
    pub fn flush(&mut self, attempt: &Attempt<'_>, batch: &mut Batch) -> Result<()> {
        attempt.cancel.check()?;
        batch.buffered = 0;
        self.tables.values_mut().try_for_each(|table| table.flush(attempt, batch))
    }
}
