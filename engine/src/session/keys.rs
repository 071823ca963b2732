//! ALTER TABLE ... ADD PRIMARY KEY, ADD UNIQUE KEY: where rows lie hangs on the keys of their table, so that one with more keys is made beside
//! it and takes its place.
//!
//! The table is as it was until the rows of the other one are whole. It has another name while both are compared, so that no change is lost:
//! statements do not find it for that time, and if the process ends then, it is there under that name.

use stoa_columnstore::{AlterTable, TableDef, UniqueKey};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::{NewKey, QueryText, Statement};

use super::rules::quoted;
use super::{Session, ddl, streamed};
use crate::{Error, Result};

/// How often the table is made again while others change its rows.
const TRIES: usize = 5;

/// Adds keys to a table, all or none.
pub(super) fn add(session: &Session, table: &str, keys: &[NewKey], cancel: &CancelToken) -> Result<()> {
    let (new, old) = (format!("{table}$new"), format!("{table}$old"));
    let rename = |from: &str, to: &str| session.store.alter_table(from, AlterTable::RenameTable(to.to_owned()));
    for _ in 0..TRIES {
        let def = session.existing(table)?;
        if session.store.table(&old).is_some() {
            return Err(Error::Invalid(format!("there is a table '{old}', which a former ALTER TABLE left: rename or drop it")));
        }
        session.store.drop_table(&new, true)?;
        let keyed = ddl::checked(session, TableDef { name: new.clone(), ..with_keys(&def, keys)? })?;
        copy(session, table, &keyed, cancel)?;
        rename(table, &old)?;
        match are_equal(session, &old, &new, cancel) {
            Ok(true) => {
                rename(&new, table).or_else(|error| rename(&old, table).and(Err(error)))?;
                return session.store.drop_table(&old, true);
            }
            other => {
                rename(&old, table)?;
                session.store.drop_table(&new, true)?;
                other?;
            }
        }
    }
    Err(Error::retryable(format!("the rows of table '{table}' change all the time, and it got no keys: run the statement again")))
}

/// The definition with further keys, and rows where these need them.
fn with_keys(def: &TableDef, keys: &[NewKey]) -> Result<TableDef> {
    let mut keyed = TableDef { partitions: 0, layout: Default::default(), ..def.clone() };
    // What columns hold where nothing is given is a part of the layout.
    for ordinal in 0..def.columns.len() {
        keyed = keyed.with_computed(ordinal, def.computed(ordinal).cloned());
        if let Some(value) = def.default_value(ordinal)? {
            keyed = keyed.with_default(ordinal, &value)?;
        }
    }
    for key in keys {
        let ordinal = |name: &String| {
            let missing = || Error::Known(Cause::NoColumn, format!("table '{}' has no column '{name}'", def.name));
            def.ordinal(name).map(|ordinal| ordinal as u32).ok_or_else(missing)
        };
        let columns = key.columns.iter().map(ordinal).collect::<Result<Vec<u32>>>()?;
        if let Some(column) = columns.iter().map(|at| &def.columns[*at as usize]).find(|column| column.is_interval()) {
            let why = "which cannot be part of a key: one value has several texts";
            return Err(Error::Invalid(format!("'{}' is INTERVAL, {why}", column.name)));
        }
        let name = if key.name.is_empty() { key.columns.join("_") } else { key.name.clone() };
        if keyed.unique_keys.iter().any(|other| other.name.eq_ignore_ascii_case(&name)) {
            return Err(Error::Invalid(format!("table '{}' has a key '{name}' already", def.name)));
        }
        if name == NewKey::PRIMARY {
            columns.iter().for_each(|at| keyed.columns[*at as usize].nullable = false);
        }
        keyed.unique_keys.push(UniqueKey { name, columns });
    }
    let is_common = |ordinal: &u32| keyed.unique_keys.iter().all(|key| key.columns.contains(ordinal));
    if keyed.reference || !keyed.shard_key.is_empty() && keyed.shard_key.iter().all(is_common) {
        return Ok(keyed);
    }
    let common = keyed.unique_keys.first().map(|key| key.columns.iter().copied().filter(is_common).collect()).unwrap_or_default();
    Ok(TableDef { reference: Vec::is_empty(&common), shard_key: common, ..keyed })
}

/// Makes a table of the rows of another one.
fn copy(session: &Session, from: &str, to: &TableDef, cancel: &CancelToken) -> Result<u64> {
    let text = format!("SELECT * FROM {}", quoted(from));
    let [Statement::Query(query)] = &stoa_sql::parse(&text)?[..] else { return Err(Error::Invalid(text)) };
    session.rewriting(cancel, || {
        let plan = session.physical(all_rows(query, session)?)?;
        let mut rows = session.store.create_table_rows(to.clone())?;
        let mut take = |batch| rows.push(&batch).map_err(Error::after_delivery);
        streamed::each(&|plan, sink| session.run_committed(plan, cancel, sink), &plan, &mut take)??;
        rows.finish().map_err(Error::after_delivery)
    })
}

fn all_rows(query: &QueryText, session: &Session) -> Result<stoa_plan::Query> {
    Ok(stoa_sql::bind_table_query(query, &session.view())?.0)
}

fn are_equal(session: &Session, a: &str, b: &str, cancel: &CancelToken) -> Result<bool> {
    let (a, b) = (quoted(a), quoted(b));
    let counts = format!("(SELECT count(*) FROM {a}) = (SELECT count(*) FROM {b})");
    let text = format!("SELECT 1 WHERE {counts} AND NOT EXISTS (SELECT * FROM {a} EXCEPT ALL SELECT * FROM {b})");
    Ok(session.query(&text, cancel)?.batches.iter().any(|batch| batch.num_rows() > 0))
}
