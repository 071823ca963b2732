//! Keys and conditions of tables.

use stoa_columnstore::UniqueKey;
use stoa_plan::Value;

use super::{CATALOG, Listed, Row, Rows, Source, number, text, texts};

pub(super) const STATISTICS: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME #NON_UNIQUE INDEX_SCHEMA INDEX_NAME #SEQ_IN_INDEX \
    COLUMN_NAME COLLATION #CARDINALITY #SUB_PART PACKED NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT";
pub(super) const USAGE: &str = "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME \
    COLUMN_NAME #ORDINAL_POSITION #POSITION_IN_UNIQUE_CONSTRAINT REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME \
    REFERENCED_COLUMN_NAME";
pub(super) const CONSTRAINTS: &str =
    "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_SCHEMA TABLE_NAME CONSTRAINT_TYPE";
pub(super) const REFERENTIAL: &str = "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME UNIQUE_CONSTRAINT_CATALOG \
    UNIQUE_CONSTRAINT_SCHEMA UNIQUE_CONSTRAINT_NAME MATCH_OPTION UPDATE_RULE DELETE_RULE TABLE_NAME REFERENCED_TABLE_NAME";

/// A row for each column of each unique key.
fn of_each(source: &Source<'_>, row: impl Fn(&Listed, &UniqueKey, u64, usize) -> Row) -> Rows {
    let mut all = vec![];
    for table in source.tables()? {
        for key in &table.def.unique_keys {
            all.extend((1..).zip(&key.columns).map(|(at, column)| row(&table, key, at, *column as usize)));
        }
    }
    Ok(all)
}

pub(super) fn statistics(source: &Source<'_>) -> Rows {
    of_each(source, |table, key, at, column| {
        let column = &table.def.columns[column];
        let rows = table.store.statistics(&table.def.name).map_or(0, |statistics| statistics.rows);
        let mut row = texts([CATALOG, &table.database, &table.def.name]).to_vec();
        row.extend([number(0), text(table.database.as_str()), text(key.name.as_str()), number(at), text(column.name.as_str())]);
        row.extend([text("A"), number(rows), Value::Null, Value::Null]);
        row.extend(texts([if column.nullable { "YES" } else { "" }, "HASH", "", ""]));
        row
    })
}

pub(super) fn usage(source: &Source<'_>) -> Rows {
    of_each(source, |table, key, at, column| {
        let column = &table.def.columns[column].name;
        let mut row = texts([CATALOG, &table.database, &key.name, CATALOG, &table.database, &table.def.name, column]).to_vec();
        row.extend([number(at), Value::Null, Value::Null, Value::Null, Value::Null]);
        row
    })
}

pub(super) fn constraints(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables()? {
        let kind = |key: &UniqueKey| if key.name == "PRIMARY" { "PRIMARY KEY" } else { "UNIQUE" };
        let keys = table.def.unique_keys.iter().map(|key| (key.name.as_str(), kind(key)));
        for (name, kind) in keys.chain(table.def.checks.iter().map(|check| (check.name.as_str(), "CHECK"))) {
            all.push(texts([CATALOG, &table.database, name, &table.database, &table.def.name, kind]).to_vec());
        }
    }
    Ok(all)
}

pub(super) fn checks(source: &Source<'_>) -> Rows {
    let tables = source.tables()?;
    let of_table = |table: &Listed| {
        let row = |check: &stoa_columnstore::Check| texts([CATALOG, &table.database, &check.name, &check.condition]).to_vec();
        table.def.checks.iter().map(row).collect::<Vec<Row>>()
    };
    Ok(tables.iter().flat_map(of_table).collect())
}
