//! Arbitrary text as SQL in both dialects: parsed, bound against a small catalog, optimized and distributed.

#![no_main]

use std::sync::LazyLock;

use stoa_plan::distribute::{Net, distribute};
use stoa_plan::optimizer::optimize;
use stoa_plan::stack::with_depth;
use stoa_plan::{Collation, DataType, Query, StatisticsSource, TableStatistics};
use stoa_sql::{Catalog, Dialect, Quoting, SessionNames, Statement, TableColumn, TableInfo, Zone};

/// Column names that are frequent in the seeds, by type.
static COLUMNS: LazyLock<Vec<TableColumn>> = LazyLock::new(|| {
    let fields = vec![("a".to_owned(), DataType::Int64), ("t".to_owned(), DataType::Instant)];
    let columns = [
        ("id a b k", DataType::Int64),
        ("n i g", DataType::Int32),
        ("u", DataType::UInt64),
        ("s v", DataType::Utf8),
        ("name ci", DataType::Collated(Collation::NOCASE)),
        ("x y f", DataType::Float64),
        ("c amount", DataType::Decimal { precision: 12, scale: 2 }),
        ("d day", DataType::Date),
        ("ts", DataType::Timestamp),
        ("at tz", DataType::Instant),
        ("span", DataType::Interval),
        ("flag", DataType::Bool),
        ("bytes", DataType::Binary),
        ("j doc", DataType::Json),
        ("e", DataType::enumeration(vec!["a".to_owned(), "b".to_owned()]).unwrap()),
        ("l", DataType::list(DataType::Int64)),
        ("tags", DataType::list(DataType::Utf8)),
        ("p r", DataType::structure(fields).unwrap()),
        ("m", DataType::map(DataType::Utf8, DataType::Int64).unwrap()),
    ];
    columns.into_iter().flat_map(|(names, ty)| names.split(' ').map(move |name| TableColumn::plain(name, ty, true))).collect()
});

/// `v` is a view, and every other name is a table, so that most statements get past name resolution.
struct AnyTable {
    native_types: bool,
    zone: Zone,
}

struct NoStatistics;

impl StatisticsSource for NoStatistics {
    fn table(&self, _: &str) -> Option<TableStatistics> {
        None
    }
}

impl Catalog for AnyTable {
    fn table(&self, name: &str) -> Option<TableInfo> {
        (name != "v").then(|| TableInfo {
            name: name.to_owned(),
            columns: COLUMNS.clone(),
            shard_key: vec![0],
            unique_keys: vec![],
            reference: false,
            revision: 0,
        })
    }

    fn view(&self, name: &str) -> Option<String> {
        (name == "v").then(|| "SELECT a, s, count(*) AS n FROM t GROUP BY a, s".to_owned())
    }

    fn native_types(&self) -> bool {
        self.native_types
    }

    fn session(&self) -> SessionNames {
        SessionNames { zone: self.zone, ..SessionNames::default() }
    }

    fn names(&self) -> Vec<String> {
        vec!["t".to_owned(), "v".to_owned()]
    }
}

fn bind(statement: &Statement, catalog: &AnyTable) -> Option<Query> {
    drop(stoa_sql::file_tables(statement, catalog));
    drop(stoa_sql::with_changes(statement));
    match statement {
        Statement::Query(query) | Statement::Explain { query, .. } | Statement::CreateTableAs { query, .. } => {
            stoa_sql::bind_query(query, catalog).ok()
        }
        Statement::CreateView { query, .. } => stoa_sql::bind_view(query, catalog).ok(),
        Statement::Insert(insert) => {
            drop(stoa_sql::literal_rows(insert, catalog));
            stoa_sql::bind_insert(insert, catalog).ok()
        }
        Statement::Update(update) => stoa_sql::bind_update(update, catalog).ok(),
        Statement::Delete(delete) => stoa_sql::bind_delete(delete, catalog).ok(),
        Statement::Merge(merge) => {
            drop(stoa_sql::internal::bind_merge_steps(merge, None, catalog));
            None
        }
        _ => None,
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    drop(stoa_sql::mysql_statements(bytes, Quoting::default()));
    // The length selects the settings, so that ordinary statements are valid seeds.
    let zone = Zone::parse(["UTC", "America/New_York"][bytes.len() % 2]).unwrap();
    let catalog = AnyTable { native_types: bytes.len() % 4 >= 2, zone };
    for dialect in [Dialect::Stoa, Dialect::mysql("")] {
        let sql = format!("{}{}", dialect.mark(), String::from_utf8_lossy(bytes));
        for statement in stoa_sql::parse(&sql).unwrap_or_default() {
            let Some(query) = bind(&statement, &catalog) else { continue };
            if let Ok(query) = optimize(query, &NoStatistics, Net { leaves: 1 + bytes.len() % 3, always_shuffle: false }) {
                with_depth(query.depth(), || drop(distribute(query)));
            }
        }
    }
});
