//! Keys and conditions of tables.

use std::collections::HashMap;

use stoa_columnstore::TableDef;
use stoa_plan::Value;
use stoa_plan::types::declarations::{Key, KeyKind, KeyPart, KeyValue};
use stoa_sql::{Wanted, in_backquotes};

use super::{CATALOG, Listed, Row, Rows, Source, number, text, texts, yes_no};

pub(super) const STATISTICS: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME #NON_UNIQUE INDEX_SCHEMA INDEX_NAME #SEQ_IN_INDEX \
    COLUMN_NAME COLLATION #CARDINALITY #SUB_PART PACKED NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT IS_VISIBLE EXPRESSION";
pub(super) const USAGE: &str = "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME \
    COLUMN_NAME #ORDINAL_POSITION #POSITION_IN_UNIQUE_CONSTRAINT REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME \
    REFERENCED_COLUMN_NAME";
pub(super) const CONSTRAINTS: &str =
    "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_SCHEMA TABLE_NAME CONSTRAINT_TYPE ENFORCED";
pub(super) const REFERENTIAL: &str = "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME UNIQUE_CONSTRAINT_CATALOG \
    UNIQUE_CONSTRAINT_SCHEMA UNIQUE_CONSTRAINT_NAME MATCH_OPTION UPDATE_RULE DELETE_RULE TABLE_NAME REFERENCED_TABLE_NAME";

/// A column name in the case of its declaration.
pub(super) fn spelled<'a>(def: &'a TableDef, column: &'a str) -> &'a str {
    def.ordinal(column).map_or(column, |at| &def.columns[at].name)
}

/// `COLUMN_KEY`, from the table's keys in MySQL's order.
pub(super) fn column_key(keys: &[Key], column: &str) -> &'static str {
    let leading = || keys.iter().filter(|key| key.parts.first().is_some_and(|part| part.is_on(column)));
    if keys.iter().any(|key| key.is_primary() && key.parts.iter().any(|part| part.is_on(column))) {
        "PRI"
    } else if leading().any(|key| key.is_unique() && key.parts.len() == 1) {
        "UNI"
    } else {
        leading().next().map_or("", |_| "MUL")
    }
}

pub(super) fn statistics(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables_with_statistics()? {
        for key in table.keys() {
            all.extend((1..).zip(&key.parts).map(|(at, part)| key_part(&table, &key, at, part)));
        }
    }
    Ok(all)
}

fn key_part(table: &Listed, key: &Key, at: u64, part: &KeyPart) -> Row {
    let column = part.column().and_then(|name| table.def.ordinal(name)).map(|at| &table.def.columns[at]);
    let rows = || table.rows().map_or(Value::Null, number);
    let method = match key.kind {
        KeyKind::FullText => "FULLTEXT",
        KeyKind::Spatial => "SPATIAL",
        // Tools take any other default for a special kind of index.
        _ if key.method.is_empty() => "BTREE",
        _ => key.method.as_str(),
    };
    let mut row = texts([CATALOG, &table.database, &table.def.name]).to_vec();
    row.extend([number(u64::from(!key.is_unique())), text(table.database.as_str()), text(key.name.as_str()), number(at)]);
    row.extend([
        column.map_or(Value::Null, |column| text(column.name.as_str())),
        if key.kind == KeyKind::FullText { Value::Null } else { text(if part.descending { "D" } else { "A" }) },
        if key.is_unique() { rows() } else { Value::Null },
        part.prefix.map_or(Value::Null, |length| number(length.into())),
        Value::Null,
    ]);
    let nullable = if column.is_none_or(|column| column.nullable) { "YES" } else { "" };
    row.extend(texts([nullable, method, if key.is_built() { "" } else { "disabled" }, &key.comment]));
    row.push(yes_no(!key.invisible));
    row.push(if let KeyValue::Expression(sql) = &part.value { text(in_backquotes(sql, true)) } else { Value::Null });
    row
}

pub(super) fn usage(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables()? {
        let Listed { database, def, .. } = &table;
        let row = |key: &str, column: &str, at: u64, referenced: [Value; 4]| -> Row {
            let names = texts([CATALOG, database, key, CATALOG, database, &def.name, spelled(def, column)]);
            names.into_iter().chain([number(at)]).chain(referenced).collect()
        };
        for key in table.keys().into_iter().filter(Key::is_unique) {
            all.extend((1..).zip(key.columns()).map(|(at, column)| row(&key.name, &column, at, [const { Value::Null }; 4])));
        }
        for key in table.foreign_keys() {
            let home = key.database.as_deref().unwrap_or(database);
            for (at, (column, referenced)) in (1..).zip(key.columns.iter().zip(&key.parent_columns)) {
                all.push(row(
                    &key.name,
                    column,
                    at,
                    [number(at), text(home), text(key.parent.as_str()), text(referenced.as_str())],
                ));
            }
        }
    }
    Ok(all)
}

pub(super) fn referential(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    let visible = Source { view: source.view, wanted: &Wanted::default() }.tables()?;
    let by_name: HashMap<_, _> = visible.iter().map(|table| ((&*table.database, table.def.name.to_lowercase()), table)).collect();
    for table in &visible {
        let Listed { database, def, .. } = table;
        for key in table.foreign_keys() {
            let home = key.database.as_deref().unwrap_or(database);
            let keys = by_name.get(&(home, key.parent.to_lowercase())).map(|parent| parent.keys()).unwrap_or_default();
            let referenced = keys.into_iter().find(|other| other.starts_with(&key.parent_columns));
            let mut row = texts([CATALOG, database, &key.name, CATALOG, home]).to_vec();
            row.push(referenced.map_or(Value::Null, |key| text(key.name)));
            row.extend(texts(["NONE", key.on_update.name(), key.on_delete.name(), &def.name, &key.parent]));
            all.push(row);
        }
    }
    Ok(all)
}

pub(super) fn constraints(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables()? {
        let Listed { database, def, .. } = &table;
        let row = |name: &str, kind: &str, enforced: bool| -> Row {
            texts([CATALOG, database, name, database, &def.name, kind]).into_iter().chain([yes_no(enforced)]).collect()
        };
        for key in table.keys().into_iter().filter(Key::is_unique) {
            all.push(row(&key.name, if key.is_primary() { "PRIMARY KEY" } else { "UNIQUE" }, key.is_built()));
        }
        all.extend(table.foreign_keys().map(|key| row(&key.name, "FOREIGN KEY", false)));
        all.extend(table.checks().iter().map(|check| row(&check.name, "CHECK", true)));
    }
    Ok(all)
}

pub(super) fn checks(source: &Source<'_>) -> Rows {
    // It has no TABLE_NAME, so a filter on that name belongs to an outer query.
    let tables = Source { view: source.view, wanted: &Wanted::default() }.tables()?;
    let of_table = |table: &Listed| {
        let row = |check: &stoa_columnstore::Check| {
            texts([CATALOG, &table.database, &check.name, &in_backquotes(&check.condition, true)]).to_vec()
        };
        table.checks().iter().map(row).collect::<Vec<Row>>()
    };
    Ok(tables.iter().flat_map(of_table).collect())
}
