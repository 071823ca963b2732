//! Small queries, which run on the thread that asks for them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType as Arrow, FieldRef};
use arrow::util::pretty::pretty_format_batches;
use stoa_columnstore::{Datum, Options};
use stoa_engine::{Embedded, Error, Outcome, Prepared, Session};
use stoa_exec::{Answer, CancelToken, Progress, Settings};
use stoa_plan::{DataType, Literal, Value};

fn run(session: &Session, sql: &str) -> Vec<RecordBatch> {
    let mut rows = vec![];
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            rows.extend(batches);
        }
        Ok::<(), Error>(())
    };
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap();
    rows
}

fn run_prepared(session: &Session, prepared: &Prepared, values: &[Literal]) -> Vec<RecordBatch> {
    let mut rows = vec![];
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            rows.extend(batches);
        }
        Ok::<(), Error>(())
    };
    session.run_prepared(prepared, values, &CancelToken::default(), &Progress::default(), &mut each).unwrap();
    rows
}

/// A text with values in the place of its parameters.
fn written(sql: &str, values: &[Literal]) -> String {
    let mut values = values.iter().map(|literal| match &literal.value {
        Value::Int(value) => value.to_string(),
        Value::Str(value) => format!("'{value}'"),
        other => panic!("{other:?}"),
    });
    sql.split('?').fold(String::new(), |all, part| all + part + &values.next().unwrap_or_default())
}

/// Rows as text, in one order.
fn text(batches: &[RecordBatch]) -> Vec<String> {
    let text = pretty_format_batches(batches).unwrap().to_string();
    let cells = |line: &str| line[1..line.len() - 1].split('|').map(str::trim).collect::<Vec<_>>().join("|");
    let mut lines: Vec<String> = text.lines().filter(|line| line.starts_with('|')).skip(1).map(cells).collect();
    lines.sort();
    lines
}

/// The same of what is found at once.
fn found(answer: Answer<'_>) -> Vec<String> {
    let (schema, values) = match answer {
        Answer::Batches((_, batches)) => return text(&batches),
        Answer::Row(schema, values) => (schema, values),
    };
    let cell = |(value, field): (Option<Datum>, &FieldRef)| match (value, field.data_type()) {
        (Some(Datum::Int(value)), Arrow::Decimal64(_, 2)) => format!("{}.{:02}", value / 100, value % 100),
        (Some(Datum::Int(value)), _) => value.to_string(),
        (Some(Datum::Float(value)), _) => value.to_string(),
        (Some(Datum::Bytes(text)), _) => String::from_utf8(text).unwrap(),
        (None, _) => String::new(),
    };
    vec![values.into_iter().zip(schema.fields()).map(cell).collect::<Vec<_>>().join("|")]
}

fn int(value: i64) -> Literal {
    Literal { ty: DataType::Int64, value: Value::Int(value) }
}

fn string(value: &str) -> Literal {
    Literal { ty: DataType::Utf8, value: Value::Str(value.to_owned()) }
}

/// Segments in the order of `id` and in none, deleted rows, and rows in memory.
fn session(folder: &std::path::Path) -> Session {
    let store = Embedded::open(folder, Options::default(), Settings::default(), 1, 1 << 28).unwrap();
    let session = Session::new(Arc::new(store));
    let rows = "x AS id, (x * 7919) % 40009 AS code, 'n' || (x % 97) AS s, x / 4.0 AS d, CASE WHEN x % 5 > 0 THEN x END AS n";
    run(&session, "CREATE TABLE t (id INT PRIMARY KEY, code BIGINT, s TEXT, d DECIMAL(9,2), n INT)");
    run(&session, "CREATE TABLE u (id INT, code BIGINT PRIMARY KEY, s TEXT)");
    run(&session, &format!("INSERT INTO t SELECT {rows} FROM generate_series(1, 40000) g(x)"));
    run(&session, "INSERT INTO u SELECT id, code, s FROM t; OPTIMIZE TABLE t FLUSH; OPTIMIZE TABLE u FLUSH");
    run(&session, "DELETE FROM t WHERE id = 778; DELETE FROM t WHERE id BETWEEN 2048 AND 3100");
    run(&session, &format!("INSERT INTO t SELECT {rows} FROM generate_series(40001, 40008) g(x)"));
    run(&session, "DELETE FROM t WHERE id = 40003");
    session
}

#[test]
fn small_queries_give_what_they_give_on_the_ordinary_way() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let ids = [777, 778, 779, 1024, 1025, 2500, 39_999, 40_002, 40_003, 40_008, 90_000, -1];
    let one: Vec<Vec<Literal>> = ids.into_iter().map(|id| vec![int(id)]).collect();
    let pairs: Vec<Vec<Literal>> = ids.into_iter().map(|id| vec![int(id), int(id + 20)]).collect();
    let texts: Vec<Vec<Literal>> = ids.into_iter().map(|id| vec![int(id), string(&format!("n{}", id % 97))]).collect();
    // Statement, its values several times, and whether these are always few rows.
    let cases: [(&str, &[Vec<Literal>], bool); 19] = [
        ("SELECT n, s AS other, id, s FROM t WHERE id = ? LIMIT 1", &one, true),
        ("SELECT s FROM t WHERE id = ? LIMIT 1 OFFSET 1", &one, true),
        ("SELECT s FROM t WHERE id = ? AND n % 2 = 0", &one, true),
        ("SELECT s FROM t WHERE id = ? AND n + 1 > code", &one, true),
        ("SELECT code FROM t WHERE id IN (?, ?)", &pairs, true),
        ("SELECT * FROM t WHERE id = ?", &one, true),
        ("SELECT d * 2, upper(s) AS up, n FROM t WHERE id = ?", &one, true),
        ("SELECT s FROM t WHERE id BETWEEN ? AND ?", &pairs, true),
        ("SELECT s FROM t WHERE id >= ? AND id < ? AND s LIKE '%3%'", &pairs, true),
        ("SELECT s, n FROM t WHERE id > ? AND id <= ? AND n IS NULL", &pairs, true),
        ("SELECT id FROM t WHERE id BETWEEN ? AND ? ORDER BY s, id LIMIT 5", &pairs, true),
        ("SELECT s, count(*), sum(d) FROM t WHERE id BETWEEN ? AND ? GROUP BY s", &pairs, true),
        ("SELECT count(*) FROM t WHERE id IN (?, ?, 5, 40001)", &pairs, true),
        ("SELECT d FROM t WHERE id = ? AND s = ?", &texts, true),
        ("SELECT t.id, u.s FROM t JOIN u ON u.id = t.id WHERE t.id = ?", &one, true),
        ("SELECT t.id, u.code FROM t LEFT JOIN u ON u.id = t.id AND u.s = 'n1' WHERE t.id BETWEEN ? AND ?", &pairs, false),
        ("SELECT id FROM t WHERE id = ? UNION ALL SELECT id FROM u WHERE id = ?", &pairs, true),
        ("SELECT (SELECT max(s) FROM u WHERE u.id = ?) AS m, id FROM t WHERE id = ?", &pairs, true),
        ("SELECT DISTINCT n % 2 AS even FROM t WHERE id > ? AND id < ?", &pairs, true),
    ];
    for (sql, all, is_small) in cases {
        let prepared = session.prepare(sql).unwrap();
        let mut small = 0;
        for values in all {
            let expected = session.query(&written(sql, values), &CancelToken::default()).unwrap().batches;
            assert_eq!(text(&run_prepared(&session, &prepared, values)), text(&expected), "{sql} {values:?}");
            if let Some(rows) = session.look_up(&prepared, values, found) {
                small += 1;
                assert_eq!(rows, text(&expected), "{sql} {values:?}");
            }
        }
        assert!(!is_small || small == all.len(), "{sql}: {small} of {}", all.len());
    }
}

#[test]
fn one_row_as_it_is_stored_needs_no_arrays() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let cases = [("s, d", "=", true), ("s, d * 2", "=", false), ("s, d", "<=", false)];
    for (columns, comparison, is_row) in cases {
        let prepared = session.prepare(&format!("SELECT {columns} FROM t WHERE id {comparison} ?")).unwrap();
        run_prepared(&session, &prepared, &[int(7)]);
        assert_eq!(session.look_up(&prepared, &[int(7)], |answer| matches!(answer, Answer::Row(..))), Some(is_row), "{columns}");
    }
}

#[test]
fn keys_in_no_order_are_found_by_an_index() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let prepared = session.prepare("SELECT id FROM u WHERE code = ?").unwrap();
    let expected = |code: i64| session.query(&format!("SELECT id FROM u WHERE code = {code}"), &CancelToken::default());
    let mut small = 0;
    for code in 0..40 {
        let expected = expected(code).unwrap().batches;
        assert_eq!(text(&run_prepared(&session, &prepared, &[int(code)])), text(&expected));
        if let Some(rows) = session.look_up(&prepared, &[int(code)], found) {
            small += 1;
            assert_eq!(rows, text(&expected));
        }
    }
    assert!(small > 30, "{small}");
}

/// The literal of the key of a row.
type KeyText = fn(i32) -> String;

#[test]
fn rows_are_found_in_the_partition_of_their_shard_key_of_any_type() {
    let folder = tempfile::tempdir().unwrap();
    let store =
        Embedded::open(folder.path(), Options { default_partitions: 7, ..Options::default() }, Settings::default(), 1, 1 << 28);
    let session = Session::new(Arc::new(store.unwrap()));
    let keys: [(&str, KeyText); 8] = [
        ("TINYINT", |x| format!("{}", x - 10)),
        ("BIGINT UNSIGNED", |x| format!("{}", u64::MAX - x as u64)),
        ("DECIMAL(9,2)", |x| format!("{}.25", x - 10)),
        ("DECIMAL(30,2)", |x| format!("{}.25", i128::from(x - 10) << 70)),
        ("FLOAT", |x| format!("{}.5", x - 10)),
        ("DOUBLE", |x| format!("{}.5", x - 10)),
        ("DATE", |x| format!("'{}-01-01'", 1960 + x)),
        ("TEXT", |x| format!("'{}'", "k".repeat(x as usize))),
    ];
    for (ty, key) in keys {
        for (shard, also) in [("k", ""), ("one, k", "AND one = 1")] {
            let rows: Vec<String> = (0..20).map(|x| format!("({}, 1, {x})", key(x))).collect();
            run(&session, &format!("DROP TABLE IF EXISTS t; CREATE TABLE t (k {ty}, one INT, x INT, SHARD KEY ({shard}))"));
            run(&session, &format!("INSERT INTO t VALUES {}", rows.join(", ")));
            for x in 0..20 {
                let sql = format!("SELECT x FROM t WHERE k = {} {also}", key(x));
                run(&session, &sql);
                assert_eq!(session.look_up_text(&sql, found).expect(&sql), [x.to_string()], "{ty}: {sql}");
            }
        }
    }
}

#[test]
fn a_small_query_needs_a_valid_plan_and_sees_its_transaction() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let prepared = session.prepare("SELECT d FROM t WHERE id = ?").unwrap();
    let is_small = || session.look_up(&prepared, &[int(7)], found).is_some();
    // Its plan is not there yet.
    assert!(!is_small());
    run_prepared(&session, &prepared, &[int(7)]);
    run_prepared(&session, &prepared, &[int(7)]);
    assert!(is_small() && session.look_up(&prepared, &[], found).is_none());
    run(&session, "BEGIN; UPDATE t SET d = 9 WHERE id = 7");
    assert_eq!(session.look_up(&prepared, &[int(7)], found).unwrap(), ["9.00"]);
    assert_eq!(text(&run_prepared(&session, &prepared, &[int(7)])), ["9.00"]);
    run(&session, "ROLLBACK");
    assert!(is_small());
    run(&session, "ALTER TABLE t DROP COLUMN d");
    assert!(!is_small());
}

#[test]
fn execution_computes_no_statistics() {
    let folder = tempfile::tempdir().unwrap();
    let store = Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap());
    let session = Session::new(store.clone());
    run(&session, "CREATE TABLE t (id INT PRIMARY KEY, s TEXT, d DECIMAL(9,2))");
    run(&session, "INSERT INTO t SELECT x, 'n' || (x % 7), x / 4.0 FROM generate_series(1, 40000) g(x); OPTIMIZE TABLE t FLUSH");
    let statements = [
        "SELECT d FROM t WHERE id = 7",
        "SELECT s, sum(d * d) FROM t GROUP BY s",
        "SELECT count(*) FROM t a JOIN t b ON a.id = b.id AND a.s = b.s WHERE b.d < 5000",
        "UPDATE t SET d = d + 1 WHERE id = 7",
        "UPDATE t SET d = d + 1 WHERE d + id = 0",
    ];
    // Planning reads statistics, so the plans are cached first.
    statements.iter().for_each(|sql| drop(run(&session, sql)));
    for (id, sql) in (50_000..).zip(statements) {
        run(&session, &format!("INSERT INTO t VALUES ({id}, 'new', 1)"));
        let snapshot = store.database().table("t").unwrap();
        run(&session, sql);
        assert!(!snapshot.has_statistics(), "{sql}");
    }
    let snapshot = store.database().table("t").unwrap();
    run(&session, "SELECT max(d) FROM t WHERE s > 'a' AND id > 5");
    assert!(snapshot.has_statistics(), "planning computes them for the same snapshot");
}

#[test]
fn deleted_versions_that_an_index_finds_are_not_read() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let prepared = session.prepare("SELECT id FROM u WHERE code = ?").unwrap();
    for n in 8..14 {
        run(&session, "UPDATE u SET id = id + 1 WHERE code = 15424");
        run_prepared(&session, &prepared, &[int(15_424)]);
        let only_row = |answer: Answer<'_>| matches!(answer, Answer::Row(..)).then(|| found(answer));
        let row = session.look_up(&prepared, &[int(15_424)], only_row);
        assert_eq!(row, Some(Some(vec![n.to_string()])));
    }
}

#[test]
fn the_budget_of_a_join_depends_on_its_pairs() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path());
    let cases = [
        ("t a JOIN t b ON b.id = a.id JOIN t c ON c.id = a.id WHERE a.id <= 200", "200", true),
        ("t a JOIN t b ON a.id + b.id > 0 WHERE a.id <= 400 AND b.id <= 400", "160000", false),
    ];
    for (from, count, is_small) in cases {
        let sql = format!("SELECT count(a.s || b.s) FROM {from}");
        assert_eq!(text(&run(&session, &sql)), [count]);
        assert_eq!(session.look_up_text(&sql, found), is_small.then(|| vec![count.to_owned()]), "{sql}");
    }
}
