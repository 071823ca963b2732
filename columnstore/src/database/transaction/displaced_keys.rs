//! Global keys in the [read view](super::read_view) of a cluster.
//!
//! A write hides older versions only in its own partition. If another transaction has moved a global key since the read view, the older
//! row is in another one. The key is then *displaced*: before the next query, the coordinator collects such keys and has every partition
//! hide them. A key can be displaced in two ways:
//!
//! - The transaction has deleted or updated a row with it, and the read view of that partition has no such row.
//! - It has inserted an entry for it, and the read view of the key table has an entry that the transaction has not deleted.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::{concat, filter};
use roaring::RoaringTreemap;

use super::Transaction;
use super::write_set::{HiddenRows, TableChanges};
use crate::definition::global_keys::{GlobalKey, global_keys};
use crate::table::Table;
use crate::table::by_address::{batches, visit_rows};
use crate::table::keys::SoughtKeys;
use crate::{Error, Reads, Result};

impl Transaction {
    /// The values of a global key, by its number, for which other partitions must call [`Transaction::hide_keys`].
    ///
    /// # Errors
    /// Those of [`Transaction::settle`]; storage errors.
    #[doc(hidden)]
    pub fn displaced_keys(&self, name: &str, number: usize) -> Result<Option<RecordBatch>> {
        let Some(owner) = self.snapshot.table(name) else { return Ok(None) };
        let Some(key) = global_keys(&owner.def).find(|key| key.number == number) else { return Ok(None) };
        let mut parts = self.inserted_again(key)?;
        if let Some(changed) = self.changes_of(name) {
            for (_, values) in changed.hidden.iter().flat_map(|hidden| &hidden.unmatched).filter(|(of, _)| *of == number) {
                // Other keys identify no row. They matter only while a row of the transaction has them.
                let is_identity = owner.def.identity_key() == Some(number);
                parts.push(if is_identity { values.clone() } else { select(&changed.table, number, values, true)? });
            }
        }
        parts.retain(|values| !values[0].is_empty());
        if parts.is_empty() {
            return Ok(None);
        }
        let column = |at: usize| Ok((at.to_string(), concat(&Vec::from_iter(parts.iter().map(|part| &*part[at])))?, true));
        let columns = (0..key.key.columns.len()).map(column).collect::<Result<Vec<_>>>()?;
        Ok(Some(RecordBatch::try_from_iter_with_nullable(columns)?))
    }

    /// Treats the rows of the read view that have these values of a key as if the transaction had written the values here.
    /// The transaction must be at the read view.
    ///
    /// # Errors
    /// If the key has other columns; storage errors.
    #[doc(hidden)]
    pub fn hide_keys(&mut self, name: &str, number: usize, values: &RecordBatch) -> Result<()> {
        self.rewind();
        let Some(table) = self.snapshot.table(name) else { return Ok(()) };
        let Some(old) = self.old_version(&table)? else { return Ok(()) };
        let types = |key: &[u32]| Vec::from_iter(key.iter().map(|ordinal| &old.def.columns[*ordinal as usize].ty));
        let given = Vec::from_iter(values.columns().iter().map(Array::data_type));
        if old.def.unique_keys.get(number).is_none_or(|key| types(&key.columns) != given) {
            return Err(Error::Altered(name.into()));
        }
        let mut hidden = HiddenRows::default();
        (0..old.partitions.len()).try_for_each(|at| hidden.add_key(&old, at, number, values.columns().to_vec()))?;
        if !hidden.rows.is_empty() || !hidden.duplicates.is_empty() {
            let table = self.existing(name)?;
            self.change(&table).hide(hidden);
        }
        Ok(())
    }

    fn changes_of(&self, name: &str) -> Option<Arc<TableChanges>> {
        self.snapshot.table(name).and_then(|table| self.changed.lock().get(&table.id).cloned())
    }

    /// The keys of the entries in the read view that another transaction has deleted, and this one has inserted again.
    fn inserted_again(&self, key: GlobalKey<'_>) -> Result<Vec<Vec<ArrayRef>>> {
        let (mut parts, changed) = (vec![], self.changes_of(&key.table_name()));
        if let Some(TableChanges { base, hidden: Some(hidden), .. }) = changed.as_deref()
            && let Some(old) = self.old_version(base)?
        {
            visit_keys(&old, 0, &(&hidden.duplicates - &hidden.rows), &mut |values| {
                parts.push(values);
                Ok(())
            })?;
        }
        Ok(parts)
    }
}

impl HiddenRows {
    /// Notes the global keys of deleted rows of `base` that its version in the read view lacks.
    pub(super) fn add_unmatched(&mut self, old: &Arc<Table>, base: &Arc<Table>, deleted: &RoaringTreemap) -> Result<()> {
        global_keys(&old.def).try_for_each(|GlobalKey { number, .. }| {
            visit_keys(base, number, deleted, &mut |values| {
                let unmatched = select(old, number, &values, false)?;
                self.unmatched.extend((!unmatched[0].is_empty()).then_some((number, unmatched)));
                Ok(())
            })
        })
    }
}

/// Passes `visit` the values of a unique key in some committed rows.
pub(super) fn visit_keys(
    table: &Arc<Table>,
    number: usize,
    rows: &RoaringTreemap,
    visit: &mut dyn FnMut(Vec<ArrayRef>) -> Result<()>,
) -> Result<()> {
    let (key, reads) = (&table.def.unique_keys[number].columns, Reads::of(table));
    batches(rows).try_for_each(|addresses| visit_rows(table, key, &addresses, &mut |_, values| visit(values)))?;
    reads.check()
}

/// The values of a unique key that are in a table, or those that are not. Neither has a NULL.
fn select(table: &Arc<Table>, number: usize, values: &[ArrayRef], are_present: bool) -> Result<Vec<ArrayRef>> {
    let (def, reads) = (&table.def, Reads::of(table));
    let sought = SoughtKeys::of_key(def, &def.unique_keys[number].columns, values.to_vec());
    let mut keeps = Vec::from_iter((0..values[0].len()).map(|row| !are_present && values.iter().all(|own| own.is_valid(row))));
    for partition in &table.partitions {
        sought.find(def, number, partition)?.into_iter().for_each(|(row, _)| keeps[row] = are_present);
    }
    reads.check()?;
    let keeps = BooleanArray::from(keeps);
    values.iter().map(|column| Ok(filter(column, &keeps)?)).collect()
}
