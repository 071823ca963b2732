//! Keys in ALTER TABLE. They decide which partition a row is in, so a new key rebuilds the table.

use stoa_columnstore::{ColumnDef, TableDef, UniqueKey};
use stoa_error::Cause;
use stoa_sql::NewKey;

use crate::session::collations::is_collatable;
use crate::session::indexes;
use crate::{Error, Result};

/// The definition with more unique keys, and a shard key that all of them contain.
pub(super) fn with_keys(def: &TableDef, keys: &[NewKey]) -> Result<TableDef> {
    let mut keyed = def.clone();
    for key in keys {
        let ordinal = |name: &String| {
            let missing = || Error::Known(Cause::NoColumn, format!("table '{}': column '{name}' does not exist", def.name));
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
            return Err(Error::Known(
                stoa_error::Cause::IndexExists,
                format!("table '{}': key '{name}' already exists", def.name),
            ));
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

/// A key column can only be cast between integer types or between JSON and nested types, or change its collation.
pub(super) fn check_conversion(def: &TableDef, ordinal: usize, to: &ColumnDef, has_using: bool) -> Result<()> {
    let unique = def.unique_keys.iter().flat_map(|key| &key.columns);
    let from = &def.columns[ordinal];
    let recollates = is_collatable(from) && is_collatable(to) && from.collation() != to.collation();
    let is_composite = |column: &ColumnDef| column.ty.is_nested() || column.is_json();
    if ((recollates || is_composite(from) && is_composite(to) || from.ty.is_integer() && to.ty.is_integer()) && !has_using)
        || !def.shard_key.iter().chain(&def.sort_key).chain(unique).any(|key| *key == ordinal as u32)
    {
        return Ok(());
    }
    let way_out = "create a new table and copy the rows with INSERT ... SELECT";
    Err(Error::Invalid(format!("column '{}' is part of a key and cannot be changed to {}: {way_out}", to.name, to.sql_type)))
}
