//! Keys in ALTER TABLE. They decide which partition a row is in, so a new key rebuilds the table.

use stoa_columnstore::{ColumnDef, TableDef, UniqueKey};
use stoa_error::internal::Part;
use stoa_sql::NewKey;

use crate::context::Context;
use crate::ddl::collations::is_collatable;
use crate::ddl::{distribution, indexes};
use crate::{Error, Result};

/// The definition with more unique keys, and a distribution that suits them.
pub(super) fn with_keys(cx: &Context, def: &TableDef, keys: &[NewKey]) -> Result<TableDef> {
    let mut keyed = def.clone();
    for key in keys {
        let ordinal = |name: &String| {
            let missing = || Error::missing_part(&def.name, Part::Column, name);
            def.ordinal(name).map(|ordinal| ordinal as u32).ok_or_else(missing)
        };
        let columns = key.columns.iter().map(ordinal).collect::<Result<Vec<u32>>>()?;
        if let Some(column) = columns
            .iter()
            .map(|at| &def.columns[*at as usize])
            .find(|column| column.logical_type() == stoa_plan::DataType::Interval)
        {
            let why = "which cannot be part of a key";
            return Err(Error::Invalid(format!("'{}' is INTERVAL, {why}", column.name)));
        }
        let default = || indexes::free_name(&key.columns.join("_"), |name| indexes::has_index(def, name));
        let name = if key.name.is_empty() { default() } else { key.name.clone() };
        if keyed.indexes().iter().any(|index| index.name.eq_ignore_ascii_case(&name) && index.columns == columns) {
            keyed = indexes::without_index(keyed, &name)?;
        }
        if indexes::is_taken(&keyed, &name) {
            return Err(Error::part_exists(&def.name, Part::Key, &name));
        }
        if name == NewKey::PRIMARY {
            columns.iter().for_each(|at| keyed.columns[*at as usize].nullable = false);
        }
        let at = if name == NewKey::PRIMARY { 0 } else { keyed.unique_keys.len() };
        keyed.unique_keys.insert(at, UniqueKey { name, columns });
    }
    distribution::inherit(cx, keyed, def)
}

/// With ALTER COLUMN TYPE, a key column can only be cast between integer types or between JSON and nested types, or change its collation.
pub(super) fn check_conversion(def: &TableDef, ordinal: usize, to: &ColumnDef, has_using: bool) -> Result<()> {
    let from = &def.columns[ordinal];
    let recollates =
        is_collatable(from) && is_collatable(to) && from.collation() != to.collation() || from.ty == to.ty && to.restricts(from);
    let is_composite = |column: &ColumnDef| column.ty.is_nested() || column.is_json();
    if ((recollates || is_composite(from) && is_composite(to) || from.ty.is_integer() && to.ty.is_integer()) && !has_using)
        || !is_in_key(def, ordinal as u32)
    {
        return Ok(());
    }
    let way_out = "create a new table and copy the rows with INSERT ... SELECT";
    Err(Error::Invalid(format!(
        "column '{}' is part of a key and cannot be changed to {:#}: {way_out}",
        to.name,
        to.column_type()
    )))
}

/// Fails if the keys that contain a column cannot have its new type.
pub(super) fn check_type(def: &TableDef, ordinal: usize, to: &ColumnDef) -> Result<()> {
    let (ty, ordinal) = (to.logical_type(), ordinal as u32);
    if ty == stoa_plan::DataType::Interval && is_in_key(def, ordinal)
        || (ty.is_json() || ty.is_nested()) && def.sort_key.contains(&ordinal)
    {
        return Err(Error::Invalid(format!(
            "column '{}' is part of a key and cannot be changed to {:#}",
            to.name,
            to.column_type()
        )));
    }
    Ok(())
}

fn is_in_key(def: &TableDef, ordinal: u32) -> bool {
    let unique = def.unique_keys.iter().flat_map(|key| &key.columns);
    def.shard_key.iter().chain(&def.sort_key).chain(unique).any(|key| *key == ordinal)
}

/// The definition whose keys omit a column; `None` if none contains it. Unique keys without other columns are dropped.
pub(super) fn without_column(cx: &Context, def: &TableDef, ordinal: u32) -> Result<Option<TableDef>> {
    if !is_in_key(def, ordinal) {
        return Ok(None);
    }
    let mut emptied = def.unique_keys.iter().filter(|key| key.columns == [ordinal]);
    let mut def = emptied.try_fold(def.clone(), |def, key| indexes::without_index(def, &key.name))?;
    let unique = def.unique_keys.iter_mut().map(|key| &mut key.columns);
    for key in [&mut def.shard_key, &mut def.sort_key].into_iter().chain(unique) {
        key.retain(|column| *column != ordinal);
    }
    with_keys(cx, &def, &[]).map(Some)
}
