//! DROP TABLE and TRUNCATE.

use stoa_error::Cause;
use stoa_exec::CancelToken;

use super::alter::counter;
use super::pipeline_guards;
use super::schema::SchemaTransaction;
use crate::names::kinds::{self, Operation};
use crate::writes::{Writes, run};
use crate::{Result, Store};

/// What becomes of a dropped table.
#[derive(Clone, Copy)]
pub(crate) enum Disposal {
    Recycle,
    Purge,
}

/// Drops tables and their sequences, all or none.
pub(crate) fn drop_tables(
    store: &dyn Store,
    names: &[String],
    if_exists: bool,
    disposal: Disposal,
    cancel: &CancelToken,
) -> Result<String> {
    dropping(store, names, if_exists, cancel)?.commit_with(disposal)?;
    Ok(format!("table {} dropped", names.join(", ")))
}

/// As [`drop_tables`], together with the materialized views that read them.
pub(crate) fn drop_cascade(
    store: &dyn Store,
    names: &[String],
    if_exists: bool,
    purge: bool,
    cancel: &CancelToken,
) -> Result<String> {
    let mut transaction = dropping(store, names, if_exists, cancel)?;
    transaction.cascade();
    transaction.commit_with(if purge { Disposal::Purge } else { Disposal::Recycle })?;
    Ok(format!("table {} dropped", names.join(", ")))
}

pub(super) fn dropping<'s>(
    store: &'s dyn Store,
    names: &[String],
    if_exists: bool,
    cancel: &CancelToken,
) -> Result<SchemaTransaction<'s>> {
    let mut transaction = SchemaTransaction::begin(store, &names.iter().map(String::as_str).collect::<Vec<_>>(), cancel)?;
    for name in names.iter().filter(|name| !if_exists || store.table(name).is_some()) {
        let def = Operation::Drop.target(store, name)?;
        pipeline_guards::check_unreferenced(store, &def, "drop")?;
        transaction.drop_table(&def);
        kinds::sequences_of(&def).try_for_each(|sequence| transaction.drop_owned_sequence(&def, sequence))?;
    }
    Ok(transaction)
}

pub(crate) fn truncate(writes: &Writes, table: &str, cancel: &CancelToken) -> Result<String> {
    let exclusive = SchemaTransaction::begin(writes.store(), &[table], cancel)?;
    Operation::Modify.target(writes.store(), table)?;
    let truncated = writes.store().truncate(table, cancel);
    drop(exclusive);
    match truncated {
        // A busy table may never be free of locks. DELETE queues for them.
        Err(error) if error.cause() == Cause::RowLocked => {
            run::delete_all(writes, table, cancel)?;
            writes.cx().diagnostics.set_affected_rows(None);
        }
        truncated => truncated?,
    }
    counter::reset_auto_increment(writes, table, cancel)?;
    Ok(format!("table {table} is empty"))
}
