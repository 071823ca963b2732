//! Files that the leaves of a cluster read: the answers are those of one process, whichever nodes read.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use stoa::engine::{Engine, Setup};
use stoa_columnstore::Options;
use stoa_engine::Outcome;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_testing::wait_until;

use crate::leaves::Leaves;
use crate::load::StopOnDrop;
use crate::nodes::Cluster;
use crate::place::write;

/// Rows of a row group.
const GROUP: i64 = 100;

/// Writes a file of many row groups with the numbers of a range, and what depends on them.
fn parquet(path: &Path, numbers: std::ops::Range<i64>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("n", Arc::new(Int64Array::from_iter_values(numbers.clone()))),
        ("k", Arc::new(Int64Array::from_iter(numbers.clone().map(|n| (n % 7 > 0).then_some(n % 7))))),
        ("t", Arc::new(StringArray::from_iter_values(numbers.map(|n| format!("text {}", n % 1000))))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(GROUP as usize)).build();
    let mut writer = ArrowWriter::try_new(File::create(path).unwrap(), batch.schema(), Some(properties)).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
}

/// A folder of files in several formats.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    parquet(&root.join("one.parquet"), 0..5_030);
    for year in 2020..2024 {
        parquet(&root.join(format!("many/year={year}/x.parquet")), year..year + (year - 2019) * 777);
    }
    for file in 0..5 {
        let rows = (0..200).map(|n| format!("{};\"line {n}\nand another\";{},5\n", file * 1000 + n, n % 9));
        write(root, &format!("texts/{file}.csv"), &format!("id;note;amount\n{}", rows.collect::<String>()));
    }
    write(root, "few.json", "[{\"k\": 1, \"name\": \"one\"}, {\"k\": 2, \"name\": \"two\"}, {\"k\": 9, \"name\": \"nine\"}]\n");
    folder
}

/// Small files are read by leaves too.
fn settings() -> Settings {
    Settings { always_shuffle: true, ..Settings::default() }
}

fn start(data: &Path, leaves: &[Vec<PathBuf>], files: &Path, settings: &Settings) -> Leaves {
    Leaves::with_files(data, leaves, &[files.to_owned()], 4, settings, &Options { fsync: false, ..Options::default() })
}

/// The rows of a statement as lines, sorted.
fn lines(batches: &[RecordBatch]) -> Vec<String> {
    let mut lines = vec![];
    for batch in batches {
        let options = FormatOptions::default().with_null("NULL");
        let columns = batch.columns().iter().map(|column| ArrayFormatter::try_new(column, &options));
        let columns: Vec<_> = columns.collect::<Result<_, _>>().unwrap();
        let row = |row| columns.iter().map(|column| column.value(row).to_string()).collect::<Vec<_>>().join("|");
        lines.extend((0..batch.num_rows()).map(row));
    }
    lines.sort();
    lines
}

fn run(cluster: &Leaves, sql: &str) -> Result<Vec<String>, String> {
    let (mut rows, mut plans) = (vec![], vec![]);
    let ran = cluster.session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
        match outcome {
            Outcome::Rows { batches, .. } | Outcome::More(batches) => rows.extend(batches),
            Outcome::Plan(plan) => plans.push(plan),
            Outcome::Done(_) => {}
        }
        Ok::<(), stoa_engine::Error>(())
    });
    ran.map_err(|error| error.to_string())?;
    Ok([lines(&rows), plans].concat())
}

const ON_LEAVES: &str = "read by the leaves";
const HERE: &str = "read by the coordinator";

/// Queries, and whether leaves read the files.
const QUERIES: &[(&str, bool)] = &[
    ("SELECT count(*), sum(n), min(t), count(k) FROM 'DIR/one.parquet'", true),
    ("SELECT k, count(*), sum(n) FROM 'DIR/one.parquet' GROUP BY k", true),
    ("SELECT n, t FROM 'DIR/one.parquet' WHERE n BETWEEN 990 AND 1210 AND k = 3", true),
    ("SELECT n FROM 'DIR/one.parquet' ORDER BY n DESC LIMIT 12", true),
    ("SELECT count(DISTINCT t), median(n) FROM 'DIR/one.parquet' WHERE n <> 77", true),
    ("SELECT * FROM 'DIR/one.parquet'", false),
    ("SELECT year, count(*), sum(n) FROM 'DIR/many/*/*.parquet' GROUP BY year", true),
    ("SELECT count(*), min(filename) FROM read_parquet('DIR/many', filename = true) WHERE year > 2021", true),
    ("SELECT count(*), sum(id), sum(amount), max(note) FROM 'DIR/texts/*.csv'", true),
    ("SELECT name, count(*), sum(n) FROM 'DIR/one.parquet' JOIN 'DIR/few.json' f USING (k) GROUP BY name", true),
    ("SELECT name, count(n) FROM 'DIR/few.json' f LEFT JOIN 'DIR/one.parquet' o ON f.k = o.k GROUP BY name", true),
    ("SELECT count(*) FROM 'DIR/one.parquet' a JOIN 'DIR/one.parquet' b ON a.n = b.n + 1 WHERE a.k > b.k", true),
    ("SELECT sum(v), count(*) FROM t JOIN 'DIR/one.parquet' o ON t.id = o.n", true),
    ("SELECT count(*) FROM t WHERE id NOT IN (SELECT n FROM 'DIR/one.parquet' WHERE k = 1)", true),
    ("SELECT sum(w), count(*) FROM r JOIN 'DIR/many/*/*.parquet' m ON r.id = m.k", true),
    ("SELECT count(*) FROM (SELECT n FROM 'DIR/one.parquet' UNION ALL SELECT id FROM t) u", true),
    (
        "SELECT k, n FROM (SELECT k, n, row_number() OVER (PARTITION BY k ORDER BY n) AS r FROM 'DIR/one.parquet') w WHERE r < 3",
        true,
    ),
    (
        "WITH x AS (SELECT k, sum(n) AS s FROM 'DIR/one.parquet' GROUP BY k) SELECT count(*) FROM x WHERE s > (SELECT avg(s) FROM x)",
        true,
    ),
];

const TABLES: &str = "CREATE TABLE t (id BIGINT, v BIGINT); INSERT INTO t SELECT a * 5, a FROM generate_series(1, 2000) AS s(a); \
                      CREATE REFERENCE TABLE r (id BIGINT, w BIGINT); INSERT INTO r VALUES (1, 10), (2, 20), (3, 30)";

fn check_all(cluster: &Leaves, files: &Path, on_leaves: bool) {
    let data = tempfile::tempdir().unwrap();
    let engine = Engine::with_setup(data.path(), &Setup { threads: 2, ..Setup::from_env() }).unwrap();
    engine.run(TABLES, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    run(cluster, TABLES).unwrap();
    for (sql, by_leaves) in QUERIES {
        let sql = sql.replace("DIR", files.to_str().unwrap());
        let expected = lines(&engine.query(&sql, &CancelToken::default()).unwrap().batches);
        assert_eq!(run(cluster, &sql).unwrap(), expected, "{sql}");
        let plan = run(cluster, &format!("EXPLAIN {sql}")).unwrap().concat();
        assert_eq!(plan.contains(ON_LEAVES), *by_leaves && on_leaves, "{sql}: {plan}");
        assert!(plan.contains(ON_LEAVES) || plan.contains(HERE), "{sql}: {plan}");
    }
}

#[test]
fn leaves_share_the_files_of_lake_tables() {
    let (root, data) = (vec![PathBuf::from(env!("CARGO_MANIFEST_DIR"))], tempfile::tempdir().unwrap());
    let cluster = start(data.path(), &[root.clone(), root.clone(), root.clone()], &root[0], &settings());
    run(&cluster, TABLES).unwrap();
    for table in ["iceberg_v2", "iceberg_v3", "delta"] {
        for (step, sources) in crate::lake_tables::steps(table).into_iter().skip(1) {
            let query = |source: &str| {
                format!("SELECT l.id, count(*), max(day), max(v) FROM {source} l LEFT JOIN t ON t.id = l.id GROUP BY l.id")
            };
            let expected = run(&cluster, &query(&format!("'tests/data/lake/{table}/{step}.csv'"))).unwrap();
            assert_eq!(run(&cluster, &query(&sources[0])).unwrap(), expected, "{table} {step}");
            assert!(run(&cluster, &format!("EXPLAIN {}", query(&sources[0]))).unwrap().concat().contains(ON_LEAVES));
        }
    }
}

#[test]
fn leaves_give_the_answers_of_one_process() {
    let (files, data) = (folder(), tempfile::tempdir().unwrap());
    let root = vec![files.path().to_owned()];
    check_all(&start(data.path(), &[root.clone(), root.clone(), root], files.path(), &settings()), files.path(), true);
}

#[test]
fn the_coordinator_reads_what_a_leaf_does_not_have() {
    let (files, other, data) = (folder(), tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    // The same names, and one file that is another one.
    for name in ["one.parquet", "few.json"] {
        fs::copy(files.path().join(name), other.path().join(name)).unwrap();
    }
    let root = vec![files.path().to_owned()];
    check_all(&start(data.path(), &[root, vec![other.path().to_owned()]], files.path(), &settings()), files.path(), false);
}

/// Leaves are processes here: what they know of a file the coordinator does not.
#[test]
#[ignore = "full tier"]
fn rows_that_do_not_fit_are_errors_with_their_file_and_line() {
    let folder = tempfile::tempdir().unwrap();
    let many = "1\n".repeat(600_000);
    write(folder.path(), "later.csv", &format!("a\n{many}2.5\n{}", "1\n".repeat(300_000)));
    write(folder.path(), "text.csv", &format!("a\n{many}x\n{}", "1\n".repeat(300_000)));
    write(folder.path(), "wide.csv", &format!("a,b\n{}1,2,3\n", "1,2\n".repeat(500_000)));
    let variables = [("STOA_FILES", folder.path().to_str().unwrap()), ("STOA_ALWAYS_SHUFFLE", "1")];
    let cluster = Cluster::start_with(1, 2, &variables);
    assert!(cluster.ok("EXPLAIN SELECT sum(a) FROM 'later.csv'").contains(ON_LEAVES));
    assert_eq!(cluster.ok("SELECT count(*) AS n, sum(a) AS s FROM 'later.csv'"), "n,s\n900001,900002.5\n");
    cluster.fails("SELECT sum(a) FROM 'text.csv'", "column 'a' is TEXT because of 'x'");
    for _ in 0..2 {
        cluster.fails("SELECT sum(a) FROM 'wide.csv'", "wide.csv: line 500002: ");
        cluster.fails("SELECT a FROM 'wide.csv' WHERE a > 0", "wide.csv: line 500002: ");
    }
    cluster.fails("SELECT 1 / (a - 1) FROM 'later.csv' WHERE a > 0", "division by zero");
}

#[test]
fn a_query_on_files_ends_when_it_is_cancelled() {
    let (files, data) = (folder(), tempfile::tempdir().unwrap());
    let root = vec![files.path().to_owned()];
    let cluster = start(data.path(), &[root.clone(), root], files.path(), &settings());
    let cancel = CancelToken::default();
    let (began, progress) = (Instant::now(), Progress::default());
    let sql = "SELECT sum(a.n * b.n + c.k) FROM 'DIR/one.parquet' a, 'DIR/one.parquet' b, 'DIR/one.parquet' c"
        .replace("DIR", files.path().to_str().unwrap());
    let ran = std::thread::scope(|scope| {
        let query = scope.spawn(|| cluster.session.run(&sql, &cancel, &progress, &mut |_| Ok::<(), stoa_engine::Error>(())));
        let _cancel = StopOnDrop(cancel.flag());
        wait_until("the query executes", || progress.now().1 > 0 || query.is_finished());
        cancel.cancel();
        query.join().unwrap()
    });
    assert!(ran.is_err_and(|error| error.to_string().contains("cancelled")) && began.elapsed() < Duration::from_secs(20));
}

/// A cluster whose nodes have files that differ only in one column, which shows who has read a row: 0 is the coordinator.
fn with_marked_files(root: &Path, text: &str) -> Leaves {
    let folder = |node: usize| {
        write(root, &format!("files{node}/year=2024/a.csv"), &text.replace('@', &node.to_string()));
        let file = File::options().write(true).open(root.join(format!("files{node}/year=2024/a.csv"))).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        root.join(format!("files{node}"))
    };
    start(root, &[vec![folder(1)], vec![folder(2)]], &folder(0), &settings())
}

/// 12,000 records of two lines each.
fn marked_rows() -> String {
    let rows = (1..=12_000).map(|id| format!("{id},@,\"{}\r\nsaid \"\"so\"\"\"\r\n", "x".repeat(90)));
    std::iter::once("\u{feff}id,node,note\r\n".to_owned()).chain(rows).collect()
}

#[test]
fn leaves_load_ranges_of_one_file() {
    let root = tempfile::tempdir().unwrap();
    let cluster = with_marked_files(root.path(), &marked_rows());
    let ok = |sql: &str| run(&cluster, sql).unwrap();
    let check = |from: &str, nodes: &str| {
        let found = ok(&format!("SELECT count(*), sum(id), count(DISTINCT note), min(node), max(node) FROM {from}"));
        assert_eq!(found, [format!("12000|72006000|1|{nodes}")], "{from}");
    };
    check("'*/a.csv'", "1|2");
    // Rows that may reach the client before all boundaries are verified come from one reader.
    assert_eq!(ok("SELECT node FROM '*/a.csv' WHERE id IN (1, 12000)").windows(2).filter(|pair| pair[0] == pair[1]).count(), 1);
    ok("CREATE TABLE made AS SELECT * FROM '*/a.csv'");
    check("made", "1|2");
    ok("CREATE DATABASE other PARTITIONS 3; CREATE TABLE other.loaded AS SELECT * FROM '*/a.csv'");
    check("other.loaded", "1|2");
    ok("CREATE TABLE other.made LIKE made; CREATE TABLE other.copied AS SELECT * FROM made");
    check("other.copied", "1|2");
    ok("CREATE TABLE t (id INT PRIMARY KEY, node INT, note TEXT, year INT, d INT DEFAULT 7, CHECK (id > 0))");
    for (load, nodes) in [
        ("COPY t FROM '*/a.csv'", "1|2"),
        ("INSERT INTO t (id, node, note, year) SELECT * FROM '*/a.csv'", "1|2"),
        ("BEGIN; COPY t FROM '*/a.csv'; ROLLBACK; BEGIN; COPY t FROM '*/a.csv'; COMMIT", "1|2"),
        ("REPLACE INTO t (id, node, note, year) SELECT * FROM '*/a.csv'", "0|0"),
    ] {
        ok(load);
        check("t WHERE year = 2024 AND d = 7", nodes);
        assert_eq!(ok("SELECT count(*) FROM t WHERE id = 11999"), ["1"]);
        assert!(run(&cluster, "INSERT INTO t SELECT *, 1 FROM made").unwrap_err().contains("duplicate key"));
        ok("TRUNCATE t");
    }
}

#[test]
fn leaves_generate_ids_in_the_order_of_the_file() {
    let root = tempfile::tempdir().unwrap();
    let cluster = with_marked_files(root.path(), &marked_rows());
    let ok = |sql: &str| run(&cluster, sql).unwrap();
    for (column, load) in [
        ("AUTO_INCREMENT", "; COPY t FROM '*/a.csv'"),
        ("DEFAULT nextval('s')", "; BEGIN; COPY t FROM '*/a.csv'; COMMIT"),
        ("AUTO_INCREMENT", "; INSERT INTO t (id, node) SELECT id, node FROM '*/a.csv'"),
        ("", "; INSERT INTO t (id, node, n) SELECT id, node, nextval('s') FROM '*/a.csv'"),
        ("AUTO_INCREMENT", "AS SELECT NULL, id, node, note FROM '*/a.csv'"),
        ("", "AS SELECT nextval('s'), id, node, note FROM '*/a.csv'"),
    ] {
        ok(&format!("CREATE SEQUENCE s; CREATE TABLE t (n INT {column} PRIMARY KEY, id INT, node INT, note TEXT) {load}"));
        assert_eq!(ok("SELECT count(*), min(node), max(node) FROM t WHERE n = id"), ["12000|1|2"], "{column} {load}");
        ok("DROP TABLE t; DROP SEQUENCE s");
    }
}

#[test]
fn copy_is_retried_after_a_failover() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "a.csv", &(1..=1000).map(|id| format!("{id}\n")).collect::<String>());
    let cluster = Cluster::start_with(1, 2, &[("STOA_FILES", folder.path().to_str().unwrap())]);
    cluster.ok("CREATE TABLE t (id INT, SHARD KEY (id))");
    // The load cannot finish while one of its leaves is stopped.
    cluster.signal(1, "STOP");
    std::thread::scope(|scope| {
        let copy = scope.spawn(|| cluster.ok("COPY t FROM 'a.csv'"));
        wait_until("the load runs", || copy.is_finished() || cluster.ok("SHOW PROCESSLIST").contains("COPY t"));
        cluster.signal(1, "KILL");
    });
    assert_eq!(cluster.ok("SELECT count(*) AS n, sum(id) AS s FROM t"), "n,s\n1000,500500\n");
}

#[test]
fn a_failed_load_names_its_line_and_keeps_nothing() {
    let root = tempfile::tempdir().unwrap();
    let cluster = with_marked_files(root.path(), &(marked_rows() + "x,@,y\r\n"));
    run(&cluster, "CREATE TABLE t (id INT PRIMARY KEY, node INT, note TEXT)").unwrap();
    for begin in ["", "BEGIN;"] {
        let error = run(&cluster, &format!("{begin} COPY t FROM '*/a.csv'")).unwrap_err();
        assert!(error.contains("column 'id', line 24002"), "{error}");
        assert_eq!(run(&cluster, "SELECT count(*) FROM t").unwrap(), ["0"]);
    }
}

#[test]
fn only_load_data_has_the_defaults_of_mysql() {
    let root = tempfile::tempdir().unwrap();
    let mut cluster = with_marked_files(root.path(), "id,note\n1,\"a,\\t\"\n");
    run(&cluster, "CREATE TABLE t (id INT, note TEXT); CREATE TABLE whole (line TEXT)").unwrap();
    cluster.session = cluster.session.clone().for_mysql();
    run(&cluster, "COPY t FROM 'year=2024/a.csv' (HEADER)").unwrap();
    assert_eq!(run(&cluster, "SELECT id, note FROM t").unwrap(), ["1|a,\\t"]);
    run(&cluster, "LOAD DATA INFILE 'year=2024/a.csv' INTO TABLE whole").unwrap();
    assert_eq!(run(&cluster, "SELECT line FROM whole").unwrap(), ["1,\"a,\t\"", "id,note"]);
}

#[test]
fn a_value_that_only_the_table_refuses_is_named_by_its_line() {
    let root = tempfile::tempdir().unwrap();
    let cluster = with_marked_files(root.path(), "id,kind\n1,a\n2,c\n");
    run(&cluster, "CREATE TABLE t (id INT, kind ENUM('a', 'b'))").unwrap();
    run(&cluster, "CREATE TABLE keyed (id INT PRIMARY KEY, kind TEXT); INSERT INTO keyed VALUES (2, '')").unwrap();
    for (load, place) in [
        ("COPY t FROM '*/a.csv'", "column 'kind', line 3"),
        ("BEGIN; COPY t FROM '*/a.csv'", "column 'kind', line 3"),
        ("COPY keyed FROM '*/a.csv'", "line 3: duplicate key"),
    ] {
        let error = run(&cluster, load).unwrap_err();
        assert!(error.contains("a.csv") && error.contains(place), "{load}: {error}");
    }
    assert_eq!(run(&cluster, "SELECT count(*) FROM t").unwrap(), ["0"]);
}
