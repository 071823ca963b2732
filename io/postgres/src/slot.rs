//! The replication slot of a mirror, and the checks that its log continues where the mirror stopped.

use std::time::Duration;

use postgres_protocol::escape::{escape_identifier, escape_literal};
use stoa_ingest::internal::mirror::{LogCursor, LogRange, Settings, SlotStatus};
use stoa_ingest::{Error, Result};

use crate::connection::Connection;
use crate::malformed;

const ADVICE: &str = "copy the tables again with ALTER PIPELINE ... RESYNC";

pub(crate) fn parse_position(text: &str) -> Result<u64> {
    let half = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);
    let position = text.split_once('/').and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
    position.ok_or_else(|| malformed("log position"))
}

fn shown(position: u64) -> String {
    format!("{:X}/{:X}", position >> 32, position as u32)
}

/// Slot names need no quotes: they are made of letters, digits and underscores.
fn of_slot(columns: &str, slot: &str) -> String {
    format!("SELECT {columns} FROM pg_replication_slots WHERE slot_name = '{slot}' AND database = current_database()")
}

pub(crate) fn check_server(connection: &mut Connection) -> Result<()> {
    let [level, is_standby] = connection.row("SELECT current_setting('wal_level'), pg_is_in_recovery()")?;
    if is_standby == "t" {
        return Err(standby());
    }
    if level != "logical" {
        return Err(Error::Invalid("the source must have wal_level = logical: set it and restart PostgreSQL".into()));
    }
    Ok(())
}

/// During a failover, the address may lead to a server that is about to be promoted.
fn standby() -> Error {
    Error::Unavailable("the PostgreSQL server is a standby: a mirror follows the primary, except in snapshot mode".into())
}

/// The server's database, timeline and flushed position.
fn identify(replication: &mut Connection) -> Result<LogCursor> {
    let [system, timeline, position] = replication.row("IDENTIFY_SYSTEM")?;
    let [database, is_standby] =
        replication.row("SELECT oid, pg_is_in_recovery() FROM pg_database WHERE datname = current_database()")?;
    if is_standby == "t" {
        return Err(standby());
    }
    let timeline = timeline.parse().map_err(|_| malformed("timeline"))?;
    Ok(LogCursor { system: format!("{system}/{database}"), timeline, position: parse_position(&position)? })
}

/// Where the slot continues; `None` if it is missing or invalid.
fn confirmed(connection: &mut Connection, slot: &str) -> Result<Option<u64>> {
    let columns =
        "confirmed_flush_lsn, wal_status = 'lost' OR to_jsonb(pg_replication_slots) ->> 'invalidation_reason' IS NOT NULL";
    let found =
        connection.optional_row(&of_slot(columns, slot))?.filter(|[position, is_lost]| is_lost != "t" && !position.is_empty());
    found.map(|[position, _]| parse_position(&position)).transpose()
}

pub(crate) fn open(replication: &mut Connection, slot: &str) -> Result<LogCursor> {
    let server = identify(replication)?;
    if let Some(position) = confirmed(replication, slot)?.filter(|position| *position <= server.position) {
        return Ok(LogCursor { position, ..server });
    }
    remove(replication, slot)?;
    // A failover slot is copied to the standbys that have `sync_replication_slots`.
    let options = if replication.version() >= 17 { "(SNAPSHOT 'nothing', FAILOVER)" } else { "NOEXPORT_SNAPSHOT" };
    let command = format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput {options}");
    let [_, position] = replication.patiently(|connection| connection.row(&command))?;
    Ok(LogCursor { position: parse_position(&position)?, ..server })
}

/// Returns the server's timeline.
pub(crate) fn verify_history(replication: &mut Connection, cursor: &LogCursor, range: LogRange) -> Result<u32> {
    let server = identify(replication)?;
    if server.system != cursor.system {
        return Err(Error::Invalid(format!("the source is not the database that was copied: {ADVICE}")));
    }
    let mut end = if server.timeline == cursor.timeline { server.position } else { 0 };
    if server.timeline > cursor.timeline {
        let [_, history] = replication.row(&format!("TIMELINE_HISTORY {}", server.timeline))?;
        let switch = history.lines().find_map(|line| line.strip_prefix(&format!("{}\t", cursor.timeline))?.split('\t').next());
        end = switch.map_or(Ok(0), parse_position)?;
    }
    if range.seen > end {
        let what = format!("the source has lost transactions up to {} in a failover or restore", shown(range.seen));
        return Err(Error::Invalid(format!("{what}: {ADVICE}")));
    }
    Ok(server.timeline)
}

pub(crate) fn verify_slot(connection: &mut Connection, slot: &str, range: LogRange) -> Result<()> {
    let problem = match confirmed(connection, slot)? {
        None => "was dropped, invalidated or lost in a failover".to_owned(),
        Some(position) if position > range.needed => {
            format!("has advanced to {}, but the mirror is at {}", shown(position), shown(range.needed))
        }
        Some(_) => return Ok(()),
    };
    Err(Error::Invalid(format!("replication slot '{slot}' {problem}: {ADVICE}")))
}

pub(crate) fn status(connection: &mut Connection, slot: &str) -> Result<Option<SlotStatus>> {
    let Some([end, first]) = connection.optional_row(&of_slot("pg_current_wal_lsn(), restart_lsn", slot))? else {
        return Ok(None);
    };
    let end = parse_position(&end)?;
    Ok(Some(SlotStatus { end, retained: end.saturating_sub(parse_position(&first).unwrap_or(end)) }))
}

pub(crate) fn start(replication: &mut Connection, settings: &Settings, position: u64) -> Result<()> {
    // Replication commands have no escape strings.
    let publication = escape_identifier(&settings.publication).replace('\'', "''");
    let options = format!("proto_version '1', publication_names '{publication}', messages 'true'");
    let command = format!("START_REPLICATION SLOT {} LOGICAL {} ({options})", settings.slot, shown(position));
    replication.when_slot_is_free(Duration::from_secs(2), &|connection| {
        connection.submit(&command)?;
        if connection.message()?.0 == b'W' { Ok(()) } else { Err(malformed("start of replication")) }
    })
}

pub(crate) fn remove(connection: &mut Connection, slot: &str) -> Result<()> {
    let sql = format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {}",
        escape_literal(slot)
    );
    connection.when_slot_is_free(Duration::from_secs(15), &|connection| connection.query(&sql).map(drop))
}
