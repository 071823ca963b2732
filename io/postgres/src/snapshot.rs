//! Copies tables in one transaction of the source. A temporary slot tells where in the log its snapshot is.

use postgres_protocol::escape::escape_identifier;
use stoa_ingest::internal::mirror::{Described, Settings, Snapshot, SourceTable, TextRows};
use stoa_ingest::{Error, Result};

use crate::connection::Connection;
use crate::{catalog, malformed, slot};

pub(crate) struct Copy {
    connection: Connection,
    settings: Settings,
    position: u64,
    tables: Vec<Described>,
}

fn select(settings: &Settings, table: &SourceTable) -> String {
    let columns = Vec::from_iter(table.mirrored().map(|column| escape_identifier(&column.name)));
    format!("SELECT {} FROM {}", columns.join(", "), catalog::relation(settings, table))
}

/// Keeps DDL away until the end of the transaction. Fails unless the user can read all rows.
pub(crate) fn lock(connection: &mut Connection, settings: &Settings, table: &SourceTable) -> Result<()> {
    connection.query(&format!("{} LIMIT 0", select(settings, table))).map(drop)
}

impl Copy {
    pub fn open(mut connection: Connection, control: &mut Connection, settings: &Settings, names: &[&str]) -> Result<Copy> {
        let [process] = connection.row("SELECT pg_backend_pid()")?;
        let position = connection.patiently(|connection| {
            connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
            if !settings.streams {
                return Ok(0);
            }
            let command = format!("CREATE_REPLICATION_SLOT {}_{process} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT", settings.slot);
            let [name, position] = connection.row(&command)?;
            // The snapshot outlives it.
            connection.query(&format!("DROP_REPLICATION_SLOT {name}"))?;
            slot::parse_position(&position)
        })?;
        let tables = catalog::describe(&mut connection, settings)?;
        let copied = || tables.iter().map(|found| &found.table).filter(|table| names.contains(&table.name.as_str()));
        copied().try_for_each(|table| lock(&mut connection, settings, table))?;
        // A table that was rewritten before it was locked looks empty to the snapshot.
        let current = catalog::describe(control, settings)?;
        if let Some(changed) = copied().find(|table| !current.iter().any(|found| found.table == **table)) {
            return Err(Error::Changed(format!("table '{}' was altered in the source while its copy began", changed.name)));
        }
        connection.timeout = None;
        Ok(Copy { connection, settings: settings.clone(), position, tables })
    }
}

impl Snapshot for Copy {
    fn position(&self) -> u64 {
        self.position
    }

    fn tables(&self) -> &[Described] {
        &self.tables
    }

    fn begin(&mut self, table: &SourceTable) -> Result<()> {
        self.connection.submit(&format!("COPY ({}) TO STDOUT", select(&self.settings, table)))
    }

    fn read(&mut self, rows: &mut TextRows, bytes: usize) -> Result<bool> {
        while rows.bytes() < bytes {
            match self.connection.message()? {
                (b'd', line) if !rows.push_line(line) => return Err(malformed("row")),
                (b'Z', _) => return Ok(false),
                _ => {}
            }
        }
        Ok(true)
    }
}
