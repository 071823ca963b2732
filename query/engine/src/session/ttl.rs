//! The TTL of a table in DDL, and the DELETE that expires its rows. [`crate::ttl`] decides when that runs.

use std::ops::RangeInclusive;

use arrow::array::AsArray;
use arrow::datatypes::{DataType, Int64Type};
use arrow::temporal_conversions::timestamp_us_to_datetime;
use stoa_columnstore::{ColumnDef, TableDef, Ttl};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::{AlterTtl, CreateTable, Statement, TtlClause, Zone, quote_identifier};

use super::{Session, write};
use crate::recycle_bin::wall_clock;
use crate::{Error, Result, count};

/// Sets the TTL of a definition. A pause stays in force.
pub(super) fn with_clause(def: TableDef, clause: Option<&TtlClause>, session_zone: Zone) -> Result<TableDef> {
    let Some(TtlClause { column, count, unit, zone }) = clause else { return Ok(def) };
    if def.is_temporary() {
        return Err(Error::Known(Cause::NotSupported, "TTL is not supported for temporary tables".into()));
    }
    let missing = || Error::Known(Cause::NoColumn, format!("table '{}': TTL column '{column}' does not exist", def.name));
    let column = def.ordinal(column).ok_or_else(missing)? as u32;
    let zone = zone.as_deref().map_or(Ok(session_zone), parse_zone)?;
    let zone = if zone == Zone::UTC { String::new() } else { zone.name() };
    let paused = def.ttl().and_then(|ttl| ttl.paused.clone());
    Ok(def.with_ttl(Some(Ttl { column, count: *count, unit: unit.clone(), zone, since: wall_clock(), paused }))?)
}

fn parse_zone(name: &str) -> Result<Zone> {
    Zone::parse(name).map_err(|error| Error::Invalid(error.to_string()))
}

/// The definition of a new table with its TTL clause.
pub(super) fn created(session: &Session, def: TableDef, create: &CreateTable) -> Result<TableDef> {
    permitted(session, with_clause(def, create.ttl.as_deref(), session.zone())?)
}

/// Applies a clause of ALTER TABLE.
pub(super) fn altered(session: &Session, def: TableDef, change: &AlterTtl) -> Result<TableDef> {
    match (change, def.ttl().cloned()) {
        (AlterTtl::Modify(clause), _) => permitted(session, with_clause(def, Some(clause), session.zone())?),
        (AlterTtl::Remove, _) => Ok(def.with_ttl(None)?),
        (_, None) => Err(Error::Invalid(format!("table '{}' has no TTL", def.name))),
        (AlterTtl::Pause, Some(_)) => Ok(def.with_paused_ttl("PAUSE TTL was run")),
        (AlterTtl::Resume, Some(ttl)) => {
            permitted(session, def.with_ttl(Some(Ttl { since: wall_clock(), paused: None, ..ttl }))?)
        }
    }
}

/// Fails if the definition has a TTL that the session may not set.
pub(super) fn permitted(session: &Session, def: TableDef) -> Result<TableDef> {
    if let Some(cluster) = session.store.cluster().filter(|_| def.ttl().is_some()) {
        cluster.check_ttl(&def.name)?;
    }
    Ok(def)
}

/// The end of the message of an ALTER TABLE that sets or resumes a TTL. It has no count if the rows cannot be read.
pub(super) fn forecast(session: &Session, def: &TableDef, cancel: &CancelToken) -> String {
    let Some(ttl) = def.ttl() else { return String::new() };
    let rows = |selection: &String| {
        let result = session.query(&format!("SELECT count(*) {selection}"), cancel).ok()?;
        result.batches.iter().find_map(|batch| batch.column(0).as_primitive_opt::<Int64Type>()?.iter().next()?)
    };
    let total = selections(def, wall_clock()).ok().and_then(|all| all.iter().map(rows).sum::<Option<i64>>());
    let expiring = total.map(|total| format!(", {} will expire", count(total as u64, "row"))).unwrap_or_default();
    if ttl.paused.is_some() { format!("{expiring}; expiry is paused until RESUME TTL") } else { expiring }
}

/// Disjoint FROM and WHERE clauses for the rows that have expired at `now`. They compare the bare column, so that zone maps apply.
fn selections(def: &TableDef, now: u64) -> Result<Vec<String>> {
    let Some(ttl) = def.ttl() else { return Ok(vec![]) };
    let zone = if ttl.zone.is_empty() { Zone::UTC } else { parse_zone(&ttl.zone)? };
    let (column, TableName { database, table }) = (&def.columns[ttl.column as usize], TableName::decode(&def.name));
    let table = database.into_iter().chain([table]).map(quote_identifier).collect::<Vec<_>>().join(".");
    let ranges = ttl.expired(now as i64, column.is_instant(), &|instant| zone.clock(instant) - instant);
    Ok(ranges.iter().filter_map(|range| Some(format!("FROM {table} WHERE {}", condition(column, range)?))).collect())
}

fn condition(column: &ColumnDef, range: &RangeInclusive<i64>) -> Option<String> {
    let literal = |micros: i64| {
        let time = timestamp_us_to_datetime(micros)?;
        Some(match column.ty {
            DataType::Date32 => format!("DATE '{}'", time.date()),
            _ if column.is_instant() => format!("TIMESTAMPTZ '{time}+00'"),
            _ => format!("TIMESTAMP '{time}'"),
        })
    };
    let (name, end) = (quote_identifier(&column.name), literal(*range.end())?);
    Some(match *range.start() {
        i64::MIN => format!("{name} <= {end}"),
        start => format!("{name} BETWEEN {} AND {end}", literal(start)?),
    })
}

impl Session {
    /// Deletes the rows that have expired at `now` under this version of a table's definition, and returns their number.
    ///
    /// A change of the definition before the check fails the check, and a later one fails the commit.
    pub(crate) fn expire(&self, def: &TableDef, now: u64, cancel: &CancelToken) -> Result<u64> {
        let check = || {
            let leads = self.store.cluster().is_none_or(crate::ClusterStore::is_leader);
            if leads && self.store.table(&def.name).as_deref() == Some(def) {
                return Ok(());
            }
            Err(Error::Invalid("the table or the leader changed during expiry".into()))
        };
        // One forgotten transaction must not hold up the other tables, or the writers that queue behind this statement.
        self.state.lock().variables.set("lock_wait_timeout", Some("5"))?;
        let mut rows = 0;
        for selection in selections(def, now)? {
            if let [Statement::Delete(delete)] = &stoa_sql::parse(&format!("DELETE {selection}"))?[..] {
                self.with_replan(cancel, || write::delete_if(self, delete, cancel, &check))?;
                rows += self.affected_rows().unwrap_or(0);
            }
        }
        Ok(rows)
    }
}
