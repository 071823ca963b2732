//! Describes result columns in the terms of `information_schema.COLUMNS`.

use std::collections::HashMap;

use stoa_columnstore::{Computed, TableDef};
use stoa_plan::DataType;
use stoa_plan::names::{TableName, without_tags};
use stoa_plan::types::declarations::Key;
use stoa_plan::types::internal::ColumnType;
use stoa_plan::types::{ColumnDescription, Declaration};
use stoa_sql::{Lineage, ResultColumn};

use super::keys::column_key;
use super::types::MySqlType;
use crate::Store;

/// A field metadata entry for each column.
pub(crate) fn describe_result(store: &dyn Store, columns: &[ResultColumn]) -> Vec<(String, String)> {
    let mut tables = HashMap::new();
    for (name, _) in columns.iter().filter_map(|column| column.lineage.stored.as_ref()) {
        tables.entry(name).or_insert_with(|| store.table(name).map(|def| (def.declared_keys(), def)));
    }
    let one = |column: &ResultColumn| {
        let stored = column.lineage.stored.as_ref().and_then(|(name, at)| {
            let (keys, def) = tables.get(name)?.as_ref()?;
            // The table may have been altered since binding. The statement is then planned again.
            (*at < def.columns.len()).then_some((&**def, &keys[..], *at))
        });
        describe(column, stored, store)
    };
    columns.iter().map(one).collect()
}

fn describe(column: &ResultColumn, stored: Option<(&TableDef, &[Key], usize)>, store: &dyn Store) -> (String, String) {
    let Lineage { item, view, .. } = &column.lineage;
    // A view does not reveal the names of its tables.
    let origin = match view {
        Some((view, name)) => Some((TableName::decode(view), name)),
        None => stored.map(|(def, _, at)| (TableName::decode(&def.name), &def.columns[at].name)),
    };
    let declared = ColumnType::decode(column.ty, stored.map_or("", |(def, _, at)| def.columns[at].sql_type.as_str()));
    let is_declared = stored.is_some() || matches!(column.ty, DataType::Bit(_));
    let ty = if is_declared { MySqlType::of(declared) } else { MySqlType::default() };
    let parts = declared.form;
    let is_float = matches!(column.ty, DataType::Float32 | DataType::Float64);
    let is_year = parts.is("YEAR") && parts.strict;
    // Drivers would decode these wrongly: without MySQL's rules they hold any INT or SMALLINT.
    let type_name: &str = match &ty.name[..] {
        "mediumint" if !parts.strict => "int",
        "year" if !parts.strict => "smallint",
        name => name,
    };
    let original_table = origin.map(|(table, _)| without_tags(table.table)).unwrap_or_default();
    let description = ColumnDescription {
        database: origin.map_or("", |(table, _)| table.database.unwrap_or(store.database_name())),
        table: item.as_deref().unwrap_or_default(),
        original_table: &original_table,
        original_name: origin.map_or("", |(_, name)| name.as_str()),
        type_name,
        length: display_width(column.ty, &ty, &parts).map(|width| u32::try_from(width).unwrap_or(u32::MAX)),
        decimals: if is_float { float_decimals(&column.lineage, store) } else { column.second_digits },
        flags: stored.map_or(0, |(def, keys, at)| constraint_flags(def, keys, at))
            | flag(stored.is_some() && !column.nullable, ColumnDescription::NOT_NULL)
            | flag(parts.unsigned || is_year, ColumnDescription::UNSIGNED)
            | flag(parts.zerofill || is_year, ColumnDescription::ZEROFILL),
    };
    description.to_metadata()
}

/// The `s` of `FLOAT(p,s)`, if values are rounded to it.
fn float_decimals(lineage: &Lineage, store: &dyn Store) -> Option<u8> {
    let (table, at) = lineage.stored.as_ref().or(lineage.aggregated.as_ref())?;
    let def = store.table(table)?;
    let parts = def.columns.get(*at)?.declaration();
    parts.scale.filter(|_| parts.strict).map(|scale| scale.min(30) as u8)
}

fn display_width(logical: DataType, ty: &MySqlType, parts: &Declaration<'_>) -> Option<u64> {
    match logical {
        DataType::Decimal { .. } => {
            ty.precision.map(|(digits, scale)| digits + u64::from(scale > 0) + u64::from(!parts.unsigned))
        }
        DataType::Bit(_) | DataType::Float32 | DataType::Float64 => ty.precision.map(|(digits, _)| digits),
        _ if logical.is_integer() => ty.width,
        _ => ty.length,
    }
}

fn constraint_flags(def: &TableDef, keys: &[Key], at: usize) -> u16 {
    let column = &def.columns[at];
    let key = match column_key(keys, &column.name) {
        "PRI" => ColumnDescription::PRIMARY_KEY,
        "UNI" => ColumnDescription::UNIQUE_KEY,
        "MUL" => ColumnDescription::MULTIPLE_KEY,
        _ => 0,
    };
    let is_indexed = keys.iter().flat_map(|key| &key.parts).any(|part| part.is_on(&column.name));
    let is_required = !column.nullable && def.computed(at).is_none() && matches!(def.default_value(at), Ok(None));
    key | flag(is_indexed, ColumnDescription::PART_OF_KEY)
        | flag(is_required, ColumnDescription::NO_DEFAULT)
        | flag(matches!(def.computed(at), Some(Computed::Numbered { .. })), ColumnDescription::AUTO_INCREMENT)
}

fn flag(is_set: bool, bit: u16) -> u16 {
    if is_set { bit } else { 0 }
}
