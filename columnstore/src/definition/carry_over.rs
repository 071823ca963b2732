//! The schema changes that open transactions survive. They commute with writes: a row that is converted afterwards equals one that
//! was committed before.

use arrow::array::ArrayRef;
use stoa_kernels::hash::{combine, shard_hash_bytes};
use stoa_schema::names::TableName;

use super::TableDef;
use super::schema_change::TableState;
use crate::Result;

/// Whether a transaction that saw `earlier` can continue with `later`, which is a new revision of the same table.
#[must_use]
pub fn carries_over(later: &TableDef, earlier: &TableDef) -> bool {
    let keeps_types = || {
        let (before, after) = (earlier.column_numbers(), later.column_numbers());
        let mut kept =
            after.iter().zip(&later.columns).filter_map(|(number, now)| Some((before.iter().position(|n| n == number)?, now)));
        kept.all(|(at, now)| later.layout.can_read(&earlier.columns[at].ty, &now.ty))
    };
    later.revision() > earlier.revision()
        && (&later.name, later.state()) == (&earlier.name, TableState::Live)
        && [earlier.identity(), lasting_identity(earlier)].contains(&later.identity())
        && !later.is_temporary()
        // A snapshot must not show rows that were withheld when it was taken.
        && !earlier.layout.withheld
        // A new revision also keeps earlier transactions from committing without a leaf that has joined.
        && !later.reference
        && !earlier.reference
        // Locks and read sets name a key by its position.
        && key_numbers(later) == key_numbers(earlier)
        && later.identity_key() == earlier.identity_key()
        && later.accepts_rows_of(earlier)
        && keeps_types()
}

/// The identity of a table after its next ALTER TABLE. Whoever has an earlier definition can compute it, and so can tell the altered table
/// from another one that has taken its name.
#[must_use]
pub fn lasting_identity(def: &TableDef) -> u64 {
    match def.identity() {
        0 => combine(shard_hash_bytes(TableName::decode(&def.name).folded().as_bytes()), def.revision()).max(1),
        identity => identity,
    }
}

/// Whether row locks still protect their rows after a change that [`carries_over`]. A row without a key is locked by all its values
/// other than the initial ones, so only a dropped column changes its lock.
#[must_use]
pub fn keeps_locks(later: &TableDef, earlier: &TableDef) -> bool {
    let kept = later.column_numbers();
    later.identity_key().is_some() || earlier.column_numbers().iter().all(|number| kept.contains(number))
}

/// Converts all columns of rows between two definitions of a table. Columns are not narrowed.
///
/// # Errors
/// If an initial value cannot be read.
pub fn carried_columns(columns: &[ArrayRef], from: &TableDef, to: &TableDef) -> Result<Vec<ArrayRef>> {
    to.columns_of(&from.column_numbers(), columns)
}

/// The column numbers of the unique keys and of the shard key.
fn key_numbers(def: &TableDef) -> Vec<Vec<u32>> {
    let (numbers, keys) = (def.column_numbers(), def.unique_keys.iter().map(|key| &key.columns).chain([&def.shard_key]));
    keys.map(|key| key.iter().map(|ordinal| numbers[*ordinal as usize]).collect()).collect()
}
