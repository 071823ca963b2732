//! The tables with a TTL.

use stoa_columnstore::{TableDef, Ttl};
use stoa_plan::Value;
use stoa_sql::{Zone, backquote_identifier};

use super::{Listed, Rows, Source, text, texts};

pub(super) const TABLE_TTL: &str = "TABLE_SCHEMA TABLE_NAME COLUMN_NAME TTL_INTERVAL TIME_ZONE STATE PAUSE_REASON";

pub(super) fn table_ttl(source: &Source<'_>) -> Rows {
    let row = |Listed { database, def, columns, .. }: Listed| {
        let ttl = def.ttl().filter(|ttl| columns.has(&def.columns[ttl.column as usize].name))?;
        let (column, interval) = (&def.columns[ttl.column as usize].name, format!("{} {}", ttl.count, ttl.unit));
        let state = if ttl.paused.is_some() { "paused" } else { "active" };
        let mut row = texts([&database, &def.name, column, &interval, zone(ttl), state]).to_vec();
        row.push(ttl.paused.as_ref().map_or(Value::Null, text));
        Some(row)
    };
    Ok(source.tables()?.into_iter().filter_map(row).collect())
}

/// The TTL clause of SHOW CREATE TABLE.
pub(super) fn clause(def: &TableDef, session_zone: Zone) -> Option<String> {
    let ttl = def.ttl()?;
    let column = backquote_identifier(&def.columns[ttl.column as usize].name);
    let zone =
        if ttl.zone.is_empty() && session_zone == Zone::UTC { String::new() } else { format!(" TIME ZONE '{}'", zone(ttl)) };
    Some(format!("TTL {column} + INTERVAL {} {}{zone}", ttl.count, ttl.unit))
}

fn zone(ttl: &Ttl) -> &str {
    if ttl.zone.is_empty() { "UTC" } else { &ttl.zone }
}
