//! The PostgreSQL client of mirrors: catalog queries, COPY, and logical replication with the `pgoutput` plug-in.
//!
//! A mirror keeps one ordinary connection. A snapshot or a stream has a replication connection of its own.

#![forbid(unsafe_code)]

mod catalog;
mod connection;
mod login;
mod pgoutput;
mod publication;
mod slot;
mod snapshot;
mod socket;
mod stream;
mod types;

use std::time::{Duration, Instant};

use connection::{Connection, Kind};
use stoa_ingest::internal::mirror::{
    Cancelled, ChangeSource, ChangeStream, Described, LogCursor, LogRange, Settings, SlotStatus, Snapshot, SourceTable,
    use_client,
};
use stoa_ingest::{Error, Result};

/// A commit is sent before it is visible. That takes long only if it waits for a synchronous standby.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(10);

/// Enables POSTGRES pipelines in this process.
pub fn register() {
    use_client(|settings, cancelled| {
        let mut control = Connection::open(settings, Kind::Ordinary, cancelled.clone())?;
        control.query(&format!("PREPARE digest AS {}", catalog::digest_query(settings, control.version())))?;
        Ok(Box::new(Postgres { settings: settings.clone(), cancelled, control }))
    });
}

struct Postgres {
    settings: Settings,
    cancelled: Cancelled,
    control: Connection,
}

impl Postgres {
    fn connect(&self, kind: Kind) -> Result<Connection> {
        Connection::open(&self.settings, kind, self.cancelled.clone())
    }
}

impl ChangeSource for Postgres {
    fn check(&mut self, tables: &[Described]) -> Result<()> {
        if self.settings.streams {
            slot::check_server(&mut self.control)?;
            publication::check(&mut self.control, &self.settings)?;
            self.connect(Kind::Replication)?;
        }
        tables.iter().try_for_each(|found| snapshot::lock(&mut self.control, &self.settings, &found.table))
    }

    fn describe(&mut self) -> Result<Vec<Described>> {
        catalog::describe(&mut self.control, &self.settings)
    }

    fn digest(&mut self, transactions: &[u32]) -> Result<String> {
        let began = Instant::now();
        loop {
            let [snapshot, digest] = self.control.row("EXECUTE digest")?;
            if catalog::are_visible(&snapshot, transactions)? {
                return Ok(digest);
            }
            if began.elapsed() > VISIBILITY_TIMEOUT {
                return Err(Error::Unavailable("a commit on PostgreSQL is waiting for a synchronous standby".into()));
            }
            self.control.pause(Duration::from_millis(1) + began.elapsed() / 8)?;
        }
    }

    fn publish(&mut self, tables: &[&SourceTable]) -> Result<bool> {
        publication::publish(&mut self.control, &self.settings, tables)
    }

    fn open_slot(&mut self) -> Result<LogCursor> {
        slot::check_server(&mut self.control)?;
        slot::open(&mut self.connect(Kind::Replication)?, &self.settings.slot)
    }

    fn verify(&mut self, cursor: &LogCursor, range: LogRange) -> Result<u32> {
        let timeline = slot::verify_history(&mut self.connect(Kind::Replication)?, cursor, range)?;
        slot::verify_slot(&mut self.control, &self.settings.slot, range).map(|()| timeline)
    }

    fn slot_status(&mut self) -> Result<Option<SlotStatus>> {
        slot::status(&mut self.control, &self.settings.slot)
    }

    fn snapshot(&mut self, tables: &[&str]) -> Result<Box<dyn Snapshot>> {
        let connection = self.connect(if self.settings.streams { Kind::Replication } else { Kind::Ordinary })?;
        Ok(Box::new(snapshot::Copy::open(connection, &mut self.control, &self.settings, tables)?))
    }

    fn stream(&mut self, cursor: &LogCursor, range: LogRange) -> Result<Box<dyn ChangeStream>> {
        let mut connection = self.connect(Kind::Replication)?;
        if slot::verify_history(&mut connection, cursor, range)? != cursor.timeline {
            return Err(Error::Changed("the PostgreSQL server was promoted".into()));
        }
        slot::start(&mut connection, &self.settings, range.needed)?;
        // PostgreSQL silently starts later if the slot has moved on. Now nobody else can move it.
        slot::verify_slot(&mut self.control, &self.settings.slot, range)?;
        Ok(Box::new(stream::Stream::start(connection, range.needed)?))
    }

    fn emit_marker(&mut self) -> Result<u64> {
        let [position] = self.control.row("SELECT pg_logical_emit_message(true, 'stoa', ''::text)")?;
        slot::parse_position(&position)
    }

    fn remove(&mut self) -> Result<()> {
        slot::remove(&mut self.control, &self.settings.slot)?;
        publication::remove(&mut self.control, &self.settings)
    }
}

fn malformed(what: &str) -> Error {
    Error::Invalid(format!("PostgreSQL sent an invalid {what}"))
}
