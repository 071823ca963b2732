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

pub(super) fn statistics(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables_with_statistics()? {
        let unique = table.def.unique_keys.iter().map(|key| (&key.name, &key.columns, true));
        for (name, columns, is_unique) in
            unique.chain(table.def.indexes().iter().map(|index| (&index.name, &index.columns, false)))
        {
            let rows = || number(table.store.statistics(&table.def.name).map_or(0, |statistics| statistics.rows));
            for (at, column) in (1..).zip(columns.iter().map(|column| &table.def.columns[*column as usize])) {
                let mut row = texts([CATALOG, &table.database, &table.def.name]).to_vec();
                row.extend([number(u64::from(!is_unique)), text(table.database.as_str()), text(name.as_str()), number(at)]);
                row.extend([
                    text(column.name.as_str()),
                    text("A"),
                    if is_unique { rows() } else { Value::Null },
                    Value::Null,
                    Value::Null,
                ]);
                row.extend(texts([if column.nullable { "YES" } else { "" }, "HASH", "", ""]));
                all.push(row);
            }
        }
    }
    Ok(all)
}

pub(super) fn usage(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for table in source.tables()? {
        for key in &table.def.unique_keys {
            for (at, column) in (1..).zip(key.columns.iter().map(|column| &table.def.columns[*column as usize].name)) {
                let mut row =
                    texts([CATALOG, &table.database, &key.name, CATALOG, &table.database, &table.def.name, column]).to_vec();
                row.extend([number(at), Value::Null, Value::Null, Value::Null, Value::Null]);
                all.push(row);
            }
        }
    }
    Ok(all)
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
