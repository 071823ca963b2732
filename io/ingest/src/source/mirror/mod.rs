//! The source of a mirror: the tables of a database, their snapshots and their log. The program registers the client, as for Kafka.
//!
//! Positions are those of the source's log. A transaction precedes a position if its commit begins before it.

mod changes;
mod settings;
mod table;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub use changes::{ChangeRows, Changes};
use serde::{Deserialize, Serialize};
pub use settings::{Authority, Settings, TlsMode};
pub use table::{Described, Presence, Slot, SourceColumn, SourceTable};

pub use crate::format::postgres::{RowDecoder, TextRows};
use crate::{Error, Result};

/// Ends a wait for the source by returning true.
pub type Cancelled = Arc<dyn Fn() -> bool + Send + Sync>;

/// Connects to a database.
pub type Connect = fn(&Settings, Cancelled) -> Result<Box<dyn ChangeSource>>;

static CLIENT: OnceLock<Connect> = OnceLock::new();

/// Enables mirrors in this process.
pub fn use_client(connect: Connect) {
    CLIENT.get_or_init(|| connect);
}

/// Connects with the registered client.
///
/// # Errors
/// If there is none, or the source cannot be reached or refuses the login.
pub fn connect(settings: &Settings, cancelled: Cancelled) -> Result<Box<dyn ChangeSource>> {
    let connect = CLIENT.get().ok_or_else(|| Error::Invalid("this build of Stoa does not support POSTGRES pipelines".into()))?;
    connect(settings, cancelled)
}

/// A position, and the log that it belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogCursor {
    /// Identifies the database and its standbys.
    pub system: String,
    /// Changes with each promotion or point-in-time recovery of the source.
    pub timeline: u32,
    /// All transactions before it are applied.
    pub position: u64,
}

/// The part of the source's log that a mirror depends on.
#[derive(Clone, Copy, Debug)]
pub struct LogRange {
    /// The first position that it has yet to read.
    pub needed: u64,
    /// The last position that any of its tables reflects.
    pub seen: u64,
}

/// The state of a replication slot.
#[derive(Clone, Copy, Debug, Default)]
pub struct SlotStatus {
    /// The end of the source's log.
    pub end: u64,
    /// The bytes of it that the slot retains.
    pub retained: u64,
}

/// A connection to a database. Any method fails if the connection does.
pub trait ChangeSource: Send {
    /// Checks that the server and the user can do all that the settings ask for. Nothing is changed.
    fn check(&mut self, tables: &[Described]) -> Result<()>;

    /// The selected tables that exist now.
    fn describe(&mut self) -> Result<Vec<Described>>;

    /// Changes whenever [`ChangeSource::describe`] does. It waits until these committed transactions are visible.
    fn digest(&mut self, transactions: &[u32]) -> Result<String>;

    /// Makes the mirror's own publication have exactly these tables. Returns whether that changed it.
    fn publish(&mut self, tables: &[&SourceTable]) -> Result<bool>;

    /// Creates the slot unless a usable one exists, and returns where it starts.
    fn open_slot(&mut self) -> Result<LogCursor>;

    /// Checks that the slot can deliver the log, and that the server's history includes all that the mirror has seen. Returns the
    /// server's timeline.
    fn verify(&mut self, cursor: &LogCursor, range: LogRange) -> Result<u32>;

    /// `None` if the slot does not exist.
    fn slot_status(&mut self) -> Result<Option<SlotStatus>>;

    /// Takes a snapshot, in which the definitions of these tables stay as they are.
    fn snapshot(&mut self, tables: &[&str]) -> Result<Box<dyn Snapshot>>;

    /// Reads the transactions from [`LogRange::needed`] on.
    fn stream(&mut self, cursor: &LogCursor, range: LogRange) -> Result<Box<dyn ChangeStream>>;

    /// A position after all committed transactions. The stream reaches it without further writes.
    fn emit_marker(&mut self) -> Result<u64>;

    /// Drops the slot and the mirror's own publication.
    fn remove(&mut self) -> Result<()>;
}

/// One state of a database.
pub trait Snapshot: Send {
    /// It contains exactly the transactions before this position; 0 if the mirror does not stream.
    fn position(&self) -> u64;

    /// All selected tables in that state.
    fn tables(&self) -> &[Described];

    /// Begins to read the mirrored columns of a table.
    fn begin(&mut self, table: &SourceTable) -> Result<()>;

    /// Adds rows until they have this size. Returns false at the end of the table.
    fn read(&mut self, rows: &mut TextRows, bytes: usize) -> Result<bool>;
}

/// The committed transactions of a database, in the order of their commits.
pub trait ChangeStream: Send {
    /// Whether an event has arrived, or does within a time.
    fn wait(&mut self, timeout: Duration) -> Result<bool>;

    /// The event that [`ChangeStream::wait`] has announced.
    fn next(&mut self) -> Result<Event<'_>>;

    /// Lets the source discard its log before a position.
    fn acknowledge(&self, position: u64);
}

/// A message of a [`ChangeStream`]. Tables are named by [`SourceTable::id`].
#[derive(Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// A transaction begins.
    Begin {
        /// Where its commit begins.
        commit: u64,
        /// Its ID.
        transaction: u32,
    },
    /// It ends at this position.
    Commit(u64),
    /// Outside a transaction: all transactions before this position have been sent.
    Progress(u64),
    /// The columns of a table's following rows. After those of a partitioned table come those of the partition that has changed.
    Columns(u32, Vec<&'a str>),
    /// An insertion, update or deletion.
    Row {
        /// The table.
        table: u32,
        /// The old key if it has changed, or the whole old row.
        old: Option<Vec<Cell<'a>>>,
        /// The new row.
        new: Option<Vec<Cell<'a>>>,
    },
    /// All rows of these tables are deleted.
    Truncate(Vec<u32>),
    /// Nothing that a mirror needs.
    Other,
}

/// A value of a changed row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cell<'a> {
    /// NULL, or not part of an old key.
    Null,
    /// A large value that an update has left as it was.
    Unchanged,
    /// A value in PostgreSQL's text format.
    Text(&'a [u8]),
}
