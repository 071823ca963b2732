//! Arbitrary text as SQL in both dialects: parsed, and bound against a small catalog.

#![no_main]

use stoa_plan::DataType;
use stoa_sql::{Catalog, Dialect, Quoting, SqlError, Statement, TableColumn, TableInfo};

/// Column names that are frequent in the seeds, by type.
const COLUMNS: [(&[&str], DataType); 8] = [
    (&["id", "a", "b", "k", "n"], DataType::Int64),
    (&["s", "v", "name"], DataType::Utf8),
    (&["x", "f"], DataType::Float64),
    (&["c", "amount"], DataType::Decimal { precision: 12, scale: 2 }),
    (&["d", "day"], DataType::Date),
    (&["ts"], DataType::Timestamp),
    (&["flag"], DataType::Bool),
    (&["j"], DataType::Json),
];

/// `v` is a view, and every other name is a table, so that most statements get past name resolution.
struct AnyTable;

impl Catalog for AnyTable {
    fn table(&self, name: &str) -> Option<TableInfo> {
        let columns =
            COLUMNS.into_iter().flat_map(|(names, ty)| names.iter().map(move |name| TableColumn::plain(name, ty, true)));
        (name != "v").then(|| TableInfo {
            name: name.to_owned(),
            columns: columns.collect(),
            shard_key: vec![],
            unique_keys: vec![],
            reference: false,
            revision: 0,
        })
    }

    fn view(&self, name: &str) -> Option<String> {
        (name == "v").then(|| "SELECT a, s, count(*) AS n FROM t GROUP BY a, s".to_owned())
    }

    fn names(&self) -> Vec<String> {
        vec!["t".to_owned(), "v".to_owned()]
    }
}

fn bind(statement: &Statement) -> Result<(), SqlError> {
    drop(stoa_sql::file_tables(statement, &AnyTable));
    drop(stoa_sql::with_changes(statement));
    match statement {
        Statement::Query(query) | Statement::Explain { query, .. } | Statement::CreateTableAs { query, .. } => {
            stoa_sql::bind_query(query, &AnyTable).map(drop)
        }
        Statement::CreateView { query, .. } => stoa_sql::bind_view(query, &AnyTable).map(drop),
        Statement::Insert(insert) => {
            drop(stoa_sql::literal_rows(insert, &AnyTable));
            stoa_sql::bind_insert(insert, &AnyTable).map(drop)
        }
        Statement::Update(update) => stoa_sql::bind_update(update, &AnyTable).map(drop),
        Statement::Delete(delete) => stoa_sql::bind_delete(delete, &AnyTable).map(drop),
        Statement::Merge(merge) => stoa_sql::internal::bind_merge_steps(merge, None, &AnyTable).map(drop),
        _ => Ok(()),
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    drop(stoa_sql::mysql_statements(bytes, Quoting::default()));
    for dialect in [Dialect::Stoa, Dialect::mysql("")] {
        let sql = format!("{}{}", dialect.mark(), String::from_utf8_lossy(bytes));
        for statement in stoa_sql::parse(&sql).unwrap_or_default() {
            drop(bind(&statement));
        }
    }
});
