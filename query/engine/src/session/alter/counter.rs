//! The counter of an AUTO_INCREMENT column.

use stoa_columnstore::{Computed, TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_sql::{AlterTable, RowQuery, RowValue};

use super::{Draft, Scan, prepare};
use crate::session::Session;
use crate::session::schema::SchemaTransaction;
use crate::{Result, existing};

/// The ordinal and the sequence of the AUTO_INCREMENT column. SERIAL and identity columns follow PostgreSQL's rules instead.
pub(super) fn auto_increment(def: &TableDef) -> Option<(usize, &str)> {
    (0..def.columns.len()).find_map(|ordinal| match def.computed(ordinal)? {
        Computed::Numbered { sequence, zero: true } => Some((ordinal, sequence.as_str())),
        _ => None,
    })
}

/// The largest value that any coordinator has reserved.
pub(super) fn last_reserved(session: &Session, sequence: &str, cancel: &CancelToken) -> Result<Option<i64>> {
    let table = &existing(&*session.store, sequence)?;
    Scan { session, table, cancel }.largest(&RowQuery::new(table.columns.len()), &RowValue::Slot(0))
}

/// Restarts the counter after TRUNCATE: at 1, or after the rows that other sessions have inserted since.
pub(in crate::session) fn reset_auto_increment(session: &Session, name: &str, cancel: &CancelToken) -> Result<()> {
    let mut transaction = SchemaTransaction::begin(&*session.store, &[name], cancel)?;
    let Some(table) = session.store.table(name) else { return Ok(()) };
    let Some((_, sequence)) = auto_increment(&table) else { return Ok(()) };
    if last_reserved(session, sequence, cancel)? == Some(0) {
        return Ok(());
    }
    let draft = Draft::of(session, &table, &[&AlterTable::RestartAutoIncrement(1)])?;
    let table = &transaction.lock(&table, TableState::Locked)?;
    prepare(&mut transaction, &Scan { session, table, cancel }, draft)?;
    transaction.commit()
}
