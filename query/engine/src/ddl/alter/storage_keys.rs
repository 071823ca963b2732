//! The SORT KEY and SHARD KEY clauses of ALTER TABLE. They name the columns that the other clauses leave.

use stoa_columnstore::TableDef;
use stoa_error::internal::Part;
use stoa_plan::DataType;
use stoa_sql::{AlterTable, StorageKeys};

use super::draft::Draft;
use crate::ddl::distribution;
use crate::statements::expressions::is_generated;
use crate::writes::Writes;
use crate::{Error, Result};

/// The effect of all clauses of a statement.
pub(super) fn draft<'s>(writes: &'s Writes, table: &TableDef, clauses: &[&AlterTable], keys: &StorageKeys) -> Result<Draft<'s>> {
    // The other clauses may drop or convert the columns of a replaced key. Unique keys need a shard key at every step.
    let mut start = table.clone();
    if keys.sort.is_some() {
        start.sort_key.clear();
    }
    if keys.shard.is_some() && table.unique_keys.is_empty() {
        start.shard_key.clear();
    }
    let mut draft = Draft::of(writes, &start, clauses)?;
    if let Some(names) = &keys.sort {
        draft.def.sort_key =
            ordinals(&draft.def, "SORT KEY", names, |_, ty| (ty.is_json() || ty.is_nested()).then(|| ty.name()))?;
        draft.rebuilds = true;
    }
    if let Some(names) = &keys.shard {
        let shard_key = ordinals(&draft.def, "SHARD KEY", names, |ordinal, _| {
            is_generated(&draft.def, ordinal).then(|| "a generated column".to_owned())
        })?;
        draft.def = distribution::choose(writes.cx(), TableDef { shard_key, reference: false, ..draft.def }, !names.is_empty())?;
        draft.rebuilds = true;
    }
    Ok(draft)
}

/// Resolves the columns of a key. `unfit` describes a column that this key cannot have.
fn ordinals(def: &TableDef, key: &str, names: &[String], unfit: impl Fn(usize, DataType) -> Option<String>) -> Result<Vec<u32>> {
    let mut ordinals = vec![];
    for name in names {
        let ordinal = def.ordinal(name).ok_or_else(|| Error::missing_part(&def.name, Part::Column, name))?;
        let ty = def.columns[ordinal].logical_type();
        if let Some(what) = unfit(ordinal, ty).or_else(|| (ty == DataType::Interval).then(|| "INTERVAL".to_owned())) {
            return Err(Error::Invalid(format!("'{name}' is {what}, which cannot be part of the {key}")));
        }
        if ordinals.contains(&(ordinal as u32)) {
            return Err(Error::Invalid(format!("{key}: column '{name}' is specified more than once")));
        }
        ordinals.push(ordinal as u32);
    }
    Ok(ordinals)
}
