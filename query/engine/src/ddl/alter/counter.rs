//! The counter of an AUTO_INCREMENT column.

use stoa_columnstore::{Computed, TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_sql::{AlterTable, RowQuery, RowValue};

use super::apply::prepare_locked;
use super::draft::Draft;
use super::scan::Scan;
use crate::ddl::schema::SchemaTransaction;
use crate::writes::Writes;
use crate::{Result, existing};

/// The ordinal and the sequence of the AUTO_INCREMENT column. SERIAL and identity columns follow PostgreSQL's rules instead.
pub(super) fn auto_increment(def: &TableDef) -> Option<(usize, &str)> {
    (0..def.columns.len()).find_map(|ordinal| match def.computed(ordinal)? {
        Computed::Numbered { sequence, zero: true } => Some((ordinal, sequence.as_str())),
        _ => None,
    })
}

/// The largest value that any coordinator has reserved.
pub(super) fn last_reserved(writes: &Writes, sequence: &str, cancel: &CancelToken) -> Result<Option<i64>> {
    let table = &existing(writes.store(), sequence)?;
    Scan { writes, table, cancel }.largest(&RowQuery::new(table.columns.len()), &RowValue::Slot(0))
}

/// Restarts the counter after TRUNCATE: at 1, or after the rows that other sessions have inserted since.
pub(crate) fn reset_auto_increment(writes: &Writes, name: &str, cancel: &CancelToken) -> Result<()> {
    let mut transaction = SchemaTransaction::begin(writes.store(), &[name], cancel)?;
    let Some(table) = writes.store().table(name) else { return Ok(()) };
    let Some((_, sequence)) = auto_increment(&table) else { return Ok(()) };
    if last_reserved(writes, sequence, cancel)? == Some(0) {
        return Ok(());
    }
    let draft = Draft::of(writes, &table, &[&AlterTable::RestartAutoIncrement(1)])?;
    let table = &transaction.lock(&table, TableState::Locked)?;
    prepare_locked(&mut transaction, &Scan { writes, table, cancel }, draft)?;
    transaction.commit()
}
