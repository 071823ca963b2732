//! The publication of a mirror. The mirror changes and drops it only if it has created it, which a comment records.
//!
//! It lists its tables. With FOR ALL TABLES, the source could not update a new table that has no replica identity.

use std::collections::BTreeSet;

use postgres_protocol::escape::{escape_identifier, escape_literal};
use stoa_ingest::internal::mirror::{Settings, SourceTable};
use stoa_ingest::{Error, Result};

use crate::catalog::relation;
use crate::connection::Connection;

fn comment(settings: &Settings) -> String {
    escape_literal(&format!("Created by Stoa for replication slot {}", settings.slot))
}

/// A condition on `pg_publication`.
pub(crate) fn is_own(settings: &Settings) -> String {
    format!("obj_description(oid, 'pg_publication') IS NOT DISTINCT FROM {}", comment(settings))
}

/// The OID of the publication, and whether it is the mirror's own.
fn find(connection: &mut Connection, settings: &Settings) -> Result<Option<(String, bool)>> {
    let name = escape_literal(&settings.publication);
    let found =
        connection.optional_row(&format!("SELECT oid, {} FROM pg_publication WHERE pubname = {name}::name", is_own(settings)))?;
    Ok(found.map(|[oid, is_own]| (oid, is_own == "t")))
}

/// Checks that it exists or can be created.
pub(crate) fn check(connection: &mut Connection, settings: &Settings) -> Result<()> {
    if find(connection, settings)?.is_some()
        || connection.row("SELECT has_database_privilege(current_database(), 'CREATE')")? == ["t"]
    {
        return Ok(());
    }
    let what = format!("user '{}' cannot create a publication", settings.user);
    Err(Error::Denied(format!("{what}: grant CREATE on the database, or name an existing publication in CONFIG")))
}

pub(crate) fn publish(connection: &mut Connection, settings: &Settings, tables: &[&SourceTable]) -> Result<bool> {
    let (name, mut statements) = (escape_identifier(&settings.publication), vec![]);
    let mut published = vec![];
    match find(connection, settings)? {
        Some((_, false)) => return Ok(false),
        Some((oid, true)) => {
            published =
                connection.query(&format!("SELECT prrelid, prrelid::regclass FROM pg_publication_rel WHERE prpubid = {oid}"))?;
        }
        None => {
            // Otherwise PostgreSQL 18 refuses to update a table whose replica identity has a generated column.
            let generated = if connection.version() >= 18 { ", publish_generated_columns = stored" } else { "" };
            statements.push(format!("CREATE PUBLICATION {name} WITH (publish_via_partition_root = true{generated})"));
            statements.push(format!("COMMENT ON PUBLICATION {name} IS {}", comment(settings)));
        }
    }
    let mut missing = BTreeSet::from_iter(tables.iter().map(|table| table.id.to_string()));
    for [id, table] in published.iter().filter_map(|row| row.first_chunk()) {
        if !missing.remove(id) {
            statements.push(format!("ALTER PUBLICATION {name} DROP TABLE ONLY {table}"));
        }
    }
    let added = tables.iter().filter(|table| missing.contains(&table.id.to_string()));
    statements.extend(added.map(|table| format!("ALTER PUBLICATION {name} ADD TABLE {}", relation(settings, table))));
    if statements.is_empty() { Ok(false) } else { connection.query(&statements.join("; ")).map(|_| true) }
}

/// Also drops those that the mirror had under other names.
pub(crate) fn remove(connection: &mut Connection, settings: &Settings) -> Result<()> {
    let own = connection.query(&format!("SELECT pubname FROM pg_publication WHERE {}", is_own(settings)))?;
    own.iter().flatten().try_for_each(|name| connection.query(&format!("DROP PUBLICATION {}", escape_identifier(name))).map(drop))
}
