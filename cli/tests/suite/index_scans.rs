//! Scans with indexes and partition pruning give the same results as scans without them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::Options;
use stoa_engine::{Embedded, Outcome, Session};
use stoa_exec::{CancelToken, Progress, Settings};

use crate::nodes::Cluster;

/// Runs statements, and returns their rows or plans.
type Sql<'a> = &'a dyn Fn(&str) -> Vec<String>;

/// Above the size up to which tables are scanned on the calling thread anyway.
const ROWS: u32 = 26_000;
/// Name, type and value of each column in row `#`.
const COLUMNS: [(&str, &str, &str); 10] = [
    ("id", "TEXT", "md5(CAST(# AS TEXT))"),
    ("a", "INT", "# * 7919 % 5003 - 2000"),
    ("b", "TEXT", "nullif('b' || # % 7, 'b3')"),
    ("sparse", "BIGINT", "(# * 31 % 9001) * 1000000000007"),
    ("price", "DECIMAL(9,2)", "(# * 17 % 4001) * 0.25"),
    ("wide", "DECIMAL(30,0)", "(# * 13 % 4003 - 99) * CAST('100000000000000000000' AS DECIMAL(21,0))"),
    ("f", "DOUBLE", "CAST(# * 11 % 4007 AS DOUBLE) * (# % 2 - 0.5)"),
    ("day", "DATE", "DATE '1965-01-01' + CAST(# * 29 % 4013 AS INT)"),
    ("skewed", "INT", "CASE WHEN # % 3 > 0 THEN 0 ELSE # * 7 % 3001 END"),
    ("x", "BIGINT", "#"),
];

fn lines(batches: &[RecordBatch]) -> Vec<String> {
    let line = |batch: &RecordBatch, row| {
        batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect::<Vec<_>>().join(",")
    };
    batches.iter().flat_map(|batch| (0..batch.num_rows()).map(move |row| line(batch, row))).collect()
}

fn embedded(test: impl FnOnce(Sql<'_>)) {
    let folder = tempfile::tempdir().unwrap();
    let options = Options { default_partitions: 3, fsync: false, ..Options::default() };
    let session = Session::new(Arc::new(Embedded::open(folder.path(), options, Settings::default(), 2, 1 << 30).unwrap()));
    test(&|sql| {
        let mut found = vec![];
        let ran = session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
            match outcome {
                Outcome::Rows { batches, .. } | Outcome::More(batches) => found.extend(lines(&batches)),
                Outcome::Plan(plan) => found.push(plan),
                Outcome::Done(_) => {}
            }
            Ok::<_, stoa_engine::Error>(())
        });
        ran.unwrap_or_else(|error| panic!("{sql}: {error}"));
        found
    });
}

fn insert(first: u32, end: u32) -> String {
    let values = COLUMNS.map(|(_, _, value)| value.replace('#', "i")).join(", ");
    format!("INSERT INTO $t SELECT {values} FROM generate_series({first}, {end} - 1) g(i)")
}

/// Runs a statement on both tables, which must give the same rows.
fn compare(sql: Sql<'_>, statement: &str) {
    let [mut with, mut without] = ["keyed", "plain"].map(|table| sql(&statement.replace("$t", table)));
    with.sort();
    without.sort();
    assert_eq!(with, without, "{statement}");
}

/// `keyed` has a shard key and indexes; `plain` has the same rows and neither.
fn create(sql: Sql<'_>) {
    let columns = COLUMNS.map(|(name, ty, _)| format!("{name} {ty}")).join(", ");
    sql(&format!("CREATE TABLE keyed ({columns}, PRIMARY KEY (id), SORT KEY (x)); CREATE TABLE plain ({columns})"));
    for key in ["a, b", "sparse", "price", "wide", "f", "day", "skewed"] {
        sql(&format!("CREATE INDEX by_{} ON keyed ({key})", key.replace(", ", "")));
    }
    compare(sql, &format!("{}; OPTIMIZE TABLE $t FLUSH", insert(0, ROWS)));
}

/// A random condition. Most values are those of the first and last rows, so that statements meet each other's changes.
fn condition(rng: &mut StdRng, end: u32) -> String {
    let count = [2, 3, 40][rng.random_range(0..3)];
    let rows: Vec<u32> = (0..count).map(|_| (end - 60 + rng.random_range(0..120)) % (end + 5)).collect();
    let value =
        |column: usize, row: u32| format!("CAST({} AS {})", COLUMNS[column].2.replace('#', &row.to_string()), COLUMNS[column].1);
    let equal = |column: usize, row: u32| format!("{} = {}", COLUMNS[column].0, value(column, row));
    let list = |item: &dyn Fn(u32) -> String| rows.iter().map(|row| item(*row)).collect::<Vec<_>>().join(", ");
    let [one, other] = [(); 2].map(|()| [0, 0, 1, 3, 4, 5, 6, 7][rng.random_range(0..8)]);
    let name = COLUMNS[one].0;
    match rng.random_range(0..8) {
        0 => equal(one, rows[0]),
        1 => format!("{name} IN ({}, NULL)", list(&|row| value(one, row))),
        2 => format!("{} OR {}", equal(one, rows[0]), equal(other, rows[1])),
        3 => format!("(a, b) IN ({})", list(&|row| format!("({}, {})", value(1, row), value(2, row)))),
        4 => format!("{} AND {} AND x % 2 = 0", equal(8, rows[0]), equal(one, rows[0])),
        5 => format!("{} OR x = {}", equal(one, rows[0]), rows[1]),
        6 => format!("{name} IN (SELECT {name} FROM $t WHERE x IN ({}))", list(&|row| row.to_string())),
        // A plain literal becomes a parameter of a cached plan.
        _ => format!("a = {}", i64::from(rows[0]) * 7919 % 5003 - 2000),
    }
}

fn random_statements(sql: Sql<'_>, seed: u64, rounds: u32) {
    create(sql);
    let (rng, mut end) = (&mut StdRng::seed_from_u64(seed), ROWS);
    for round in 0..rounds {
        if round % 3 > 0 {
            sql("BEGIN");
        }
        compare(sql, &insert(end, end + 25));
        end += 25;
        compare(sql, &format!("UPDATE $t SET skewed = skewed + 1 WHERE {}", condition(rng, end)));
        compare(sql, &format!("DELETE FROM $t WHERE ({}) AND x % 3 = 0", condition(rng, end)));
        for output in ["*", "x", "count(*), sum(x)", "x + skewed"] {
            let query = format!("SELECT {output} FROM $t WHERE {}", condition(rng, end));
            // The second run uses the cached plan.
            compare(sql, &query);
            compare(sql, &query);
        }
        sql(if round % 3 == 2 { "ROLLBACK" } else { "COMMIT" });
        if round % 8 == 7 {
            compare(sql, "OPTIMIZE TABLE $t FLUSH");
        }
    }
    compare(sql, "SELECT count(*), sum(x), sum(skewed * x) FROM $t");
}

#[test]
fn indexes_do_not_change_results() {
    embedded(|sql| random_statements(sql, 1, 24));
}

#[test]
#[ignore = "full tier"]
fn indexes_do_not_change_results_on_a_cluster() {
    let cluster = Cluster::start_with(1, 2, &[]);
    let client = cluster.client();
    let sql = |sql: &str| {
        if sql.starts_with("SELECT") {
            return lines(&client.query(sql).unwrap().batches);
        }
        client.execute(sql, &stoa_client::Cancelled::default(), &mut |_| Ok(())).unwrap();
        vec![]
    };
    random_statements(&sql, 2, 9);
}

#[test]
fn explain_names_the_index_and_the_profile_shows_its_use() {
    embedded(|sql| {
        create(sql);
        let explain = |how: &str, condition: &str| sql(&format!("EXPLAIN {how} SELECT x FROM keyed WHERE {condition}")).concat();
        for (condition, index) in [
            ("a = 5", "by_ab (a)"),
            ("a IN (5, 6.5, 3000000000)", "by_ab (a)"),
            ("a IS NOT DISTINCT FROM 5", "by_ab (a)"),
            ("(a, b) IN ((5, 'b1'), (6, 'b2'))", "by_ab (a, b)"),
            ("price = 2.5 OR day = '1970-01-01'", "by_price (price) or by_day (day)"),
            ("skewed IN (21, 42)", "by_skewed (skewed)"),
        ] {
            assert!(explain("", condition).contains(&format!("index: {index}")), "{condition}");
            let count = |condition: &str| sql(&format!("SELECT count(*) FROM keyed WHERE {condition}"));
            assert_eq!(count(condition), count(&format!("{condition} OR x + skewed < 0")), "{condition}");
            let profile = explain("ANALYZE", condition);
            assert!(profile.contains(&format!("searched index {index}")) && !profile.contains("by index=0"), "{profile}");
        }
        assert!(explain("ANALYZE", "id = md5('7')").contains("segments=1 "), "the shard key leaves one partition");
        assert!(
            explain("ANALYZE", "sparse IN (SELECT sparse FROM plain WHERE x IN (5, 70, 900))")
                .contains("searched index by_sparse")
        );
        assert!(!explain("ANALYZE", "skewed = 0").contains("searched index"), "a frequent value is scanned");
        assert!(!explain("", "b = 'b1' OR a = 5").contains("index:"));
    });
}

#[test]
fn few_join_keys_probe_an_index_instead_of_building_a_filtered_scan() {
    embedded(|sql| {
        sql("CREATE TABLE keyed (a INT, x INT, KEY by_a (a)); CREATE TABLE plain (a INT, x INT); CREATE TABLE few (a INT)");
        compare(sql, "INSERT INTO $t SELECT i * 7919 % 60013, i * 31 % 60013 FROM generate_series(1, 60000) g(i)");
        sql("INSERT INTO few SELECT i * 7919 % 60013 FROM generate_series(1, 12) g(i); OPTIMIZE TABLE keyed FLUSH");
        for query in [
            "SELECT * FROM few JOIN $t t ON t.a = few.a AND x = 31",
            "SELECT * FROM few LEFT JOIN $t t ON t.a = few.a AND x = 31",
            "SELECT * FROM few WHERE NOT EXISTS (SELECT 1 FROM $t t WHERE t.a = few.a AND x = 31)",
        ] {
            compare(sql, query);
            let plan = sql(&format!("EXPLAIN ANALYZE {}", query.replace("$t", "keyed"))).concat();
            assert!(plan.contains("searched index by_a"), "{plan}");
        }
    });
}

#[test]
fn leaves_look_up_the_sparse_keys_of_an_outer_join() {
    crate::ddl::embedded_and_on_leaves(|session| {
        let sql = |sql: &str| crate::ddl::ok(session, sql).join(" ");
        sql("CREATE TABLE keyed (x INT, a BIGINT, KEY by_a (a)); CREATE TABLE few (n INT, a BIGINT)");
        sql("INSERT INTO keyed SELECT i * 31 % 60013, i * 7919 % 60013 * 1000003 FROM generate_series(1, 60000) g(i)");
        sql("INSERT INTO few SELECT i, i * 7919 % 60013 * 1000003 FROM generate_series(1, 12) g(i); OPTIMIZE TABLE keyed FLUSH");
        let query = "SELECT count(*), sum(x) FROM few LEFT JOIN keyed t ON t.a = few.a AND x = 62";
        assert_eq!(sql(query), "12,62");
        let plan = sql(&format!("EXPLAIN ANALYZE {query}"));
        assert!(plan.contains("searched index by_a"), "{plan}");
    });
}
