//! The TTL of a table in DDL, and the DELETE that expires its rows. [`crate::ttl`] decides when that runs.

mod plans;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_columnstore::{TableDef, Ttl};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::internal::StoredSql;
use stoa_sql::{AlterTtl, Catalog, CreateTable, TtlClause, Zone};

use super::Ddl;
use crate::recycle_bin::wall_clock;
use crate::statements::expressions::zones::Expression;
use crate::writes::Writes;
use crate::writes::compile::compile_delete;
use crate::writes::run::run_checked;
use crate::{Error, Result, count, existing};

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
pub(crate) fn created(writes: &Writes, def: TableDef, create: &CreateTable) -> Result<TableDef> {
    permitted(writes, with_clause(def, create.ttl.as_deref(), writes.cx().variables.zone())?)
}

/// Applies a clause of ALTER TABLE.
pub(crate) fn altered(writes: &Writes, def: TableDef, change: &AlterTtl) -> Result<TableDef> {
    match (change, def.ttl().cloned()) {
        (AlterTtl::Modify(clause), _) => permitted(writes, with_clause(def, Some(clause), writes.cx().variables.zone())?),
        (AlterTtl::Remove, _) => Ok(def.with_ttl(None)?),
        (_, None) => Err(Error::Invalid(format!("table '{}' has no TTL", def.name))),
        (AlterTtl::Pause, Some(_)) => Ok(def.with_paused_ttl("PAUSE TTL was run")),
        (AlterTtl::Resume, Some(ttl)) => permitted(writes, def.with_ttl(Some(Ttl { since: wall_clock(), paused: None, ..ttl }))?),
    }
}

/// Fails if the definition has a TTL that the session may not set.
pub(super) fn permitted(writes: &Writes, def: TableDef) -> Result<TableDef> {
    if def.ttl().is_some() {
        writes.store().deployment().check_ttl(&def.name)?;
    }
    Ok(def)
}

/// The warning for a TTL whose column is filled with the local time of each writer, or of another zone.
pub(super) fn zone_warning(def: &TableDef) -> Option<String> {
    let ttl = def.ttl()?;
    let (column, filler) = (&def.columns[ttl.column as usize], Expression::of_column(def, ttl.column as usize)?);
    let zone = if ttl.zone.is_empty() { "UTC" } else { &ttl.zone };
    let StoredSql { on_update, zone: own, .. } = StoredSql::decode(filler.text);
    (!column.is_instant() && (on_update || own.is_some_and(|own| own.name() != zone) || filler.follows_session())).then(|| {
        format!(
            "TTL column '{}' has no time zone: local times from outside {zone} expire early or late; use TIMESTAMPTZ",
            column.name
        )
    })
}

/// The end of the message of an ALTER TABLE that sets or resumes a TTL. It has no count if the rows cannot be read.
pub(super) fn forecast(writes: &Writes, def: &TableDef, cancel: &CancelToken) -> String {
    let Some(ttl) = def.ttl() else { return String::new() };
    let total = writes.cx().with_replan(cancel, || count_expired(writes, def, ttl, cancel));
    let expiring = total.map(|total| format!(", {} will expire", count(total as u64, "row"))).unwrap_or_default();
    if ttl.paused.is_some() { format!("{expiring}; expiry is paused until RESUME TTL") } else { expiring }
}

/// Applies the TTL of a draft, which may not be committed yet, to the stored table.
fn count_expired(writes: &Writes, draft: &TableDef, ttl: &Ttl, cancel: &CancelToken) -> Result<i64> {
    writes.queries().view().may_read_stored(&draft.name)?;
    let stored = existing(writes.store(), &draft.name)?;
    let column = stored.ordinal(&draft.columns[ttl.column as usize].name);
    let column = column.ok_or_else(|| Error::Invalid("the TTL column was dropped or renamed".into()))? as u32;
    let def = TableDef::clone(&stored).with_ttl(Some(Ttl { column, ..ttl.clone() }))?;
    let mut total = 0;
    for rows in plans::expired(&def, wall_clock())? {
        let result = writes.store().execute(&writes.queries().physical(plans::counted(rows))?, cancel)?;
        let counts = result.batches.iter().filter_map(|batch| batch.column(0).as_primitive_opt::<Int64Type>());
        total += counts.flatten().flatten().sum::<i64>();
    }
    Ok(total)
}

impl Ddl<'_> {
    /// Deletes the rows that have expired at `now` under this version of a table's definition, and returns their number.
    ///
    /// A change of the definition before the check fails the check, and a later one fails the commit.
    pub(crate) fn expire(&self, def: &TableDef, now: u64, cancel: &CancelToken) -> Result<u64> {
        let check = || {
            let leads = self.writes.store().deployment().is_leader();
            if leads && self.writes.store().table(&def.name).as_deref() == Some(def) {
                return Ok(());
            }
            Err(Error::Invalid("the table or the leader changed during expiry".into()))
        };
        // One forgotten transaction must not hold up the other tables, or the writers that queue behind this statement.
        self.writes.cx().variables.lock().set("lock_wait_timeout", Some("5"))?;
        let _intent = self.writes.transactions().locks().table_intent(&def.name, cancel)?;
        let mut rows = 0;
        for expired in plans::expired(def, now)? {
            self.writes.cx().with_replan(cancel, || {
                // The plan is of this definition, so retries must end when it changes.
                check()?;
                let plan = compile_delete(self.writes.queries(), def.clone().into(), expired.clone())?;
                run_checked(self.writes, &plan, cancel, &check)
            })?;
            rows += self.writes.cx().diagnostics.affected_rows().unwrap_or(0);
        }
        Ok(rows)
    }
}
