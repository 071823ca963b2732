//! Ranges, pages and extremes through ordered indexes equal those of a table without indexes.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use stoa_engine::Session;
use stoa_error::FailureKind;

use crate::ddl::{embedded_and_on_leaves, ok, open, run};

/// Each partition gets a segment with index files.
const ROWS: u32 = 15_000;
/// Name, type and value of each column in row `#`.
const COLUMNS: [(&str, &str, &str); 9] = [
    ("id", "BIGINT", "#"),
    ("g", "INT", "nullif(# * 7 % 40, 3)"),
    ("a", "INT", "CASE WHEN # % 400 > 0 THEN # * 7919 % 5003 - 2000 END"),
    ("s", "TEXT", "left(md5(CAST(# AS TEXT)), 3 + # % 20)"),
    ("ci", "TEXT COLLATE utf8mb4_general_ci", "substr('aAbBéE', 1 + # % 6, 1) || (# * 31 % 2003) || repeat(' ', # % 5 % 2)"),
    ("url", "TEXT", "repeat('/', 124) || (# * 13 % 9001)"),
    ("f", "DOUBLE", "CASE WHEN # % 999 = 0 THEN CAST('NaN' AS DOUBLE) ELSE CAST(# * 11 % 4007 AS DOUBLE) * (# % 2 - 0.5) END"),
    ("price", "DECIMAL(20,2)", "(# * 17 % 4001) * 0.25"),
    ("bin", "TEXT COLLATE utf8mb4_bin", "substr('aA', 1 + # % 2, 1) || (# * 31 % 2003) || repeat(' ', # % 3)"),
];
const KEYS: &str = "PRIMARY KEY (id), KEY ga (g, a, id), KEY (a), KEY (s), KEY (ci), KEY (url), KEY (f), KEY (price), KEY (bin)";

fn insert(first: u32, end: u32) -> String {
    let values = COLUMNS.map(|(_, _, value)| value.replace('#', "i")).join(", ");
    format!("INSERT INTO $t SELECT {values} FROM generate_series({first}, {end} - 1) n(i)")
}

fn compare(session: &Session, statement: &str) {
    let [with, without] = ["keyed", "plain"].map(|table| ok(session, &statement.replace("$t", table)));
    assert_eq!(with, without, "{statement}");
}

fn create(session: &Session) {
    let columns = COLUMNS.map(|(name, ty, _)| format!("{name} {ty}")).join(", ");
    ok(session, &format!("CREATE TABLE keyed ({columns}, {KEYS}); CREATE TABLE plain ({columns})"));
    compare(session, &format!("{}; OPTIMIZE TABLE $t FLUSH", insert(0, ROWS)));
}

fn value(rng: &mut StdRng, column: usize) -> String {
    format!("({})", COLUMNS[column].2.replace('#', &rng.random_range(0..ROWS).to_string()))
}

/// A condition that an index on the column can serve.
fn condition(rng: &mut StdRng, column: usize) -> String {
    let ((name, ty, _), id) = (COLUMNS[column], rng.random_range(0..ROWS));
    let [one, other, g, h] = [column, column, 1, 1].map(|column| value(rng, column));
    let op = ["<", "<=", ">", ">="].choose(rng).unwrap();
    match rng.random_range(0..11) {
        0 => "TRUE".into(),
        1 => format!("{name} {op} {one}"),
        2 => format!("{name} {op} {one} AND id % 7 = 2"),
        3 | 4 if ty.starts_with("TEXT") => format!("{name} LIKE left({one}, greatest(length({one}) - 1, 3)) || '%'"),
        3 | 4 => format!("{name} BETWEEN {one} AND {one} + 9.5"),
        5 => format!("({name}, id) {op} ({one}, {id})"),
        6 => format!("g = {g} AND {name} {op} {one}"),
        7 => format!("g IN ({g}, {h})"),
        8 => format!("{name} IS NULL OR {name} IN ({one}, {other})"),
        9 => format!("(g, {name}, id) {op} ({g}, {one}, {id})"),
        _ => format!("{name} = {one} OR id BETWEEN {id} AND {id} + 3"),
    }
}

fn query(rng: &mut StdRng) -> String {
    let column = if rng.random_bool(0.3) { 2 } else { rng.random_range(0..COLUMNS.len()) };
    let (name, rows) = (COLUMNS[column].0, format!("FROM $t WHERE {}", condition(rng, column)));
    let [order, other] = [(); 2].map(|()| *["", "DESC", "NULLS FIRST", "DESC NULLS FIRST"].choose(rng).unwrap());
    let page = ["LIMIT 1", "LIMIT 20", "LIMIT 7 OFFSET 50"].choose(rng).unwrap();
    // Equal values can be spelled differently.
    let shown = |value: String| format!("replace(upper(trim(replace(CAST({value} AS TEXT), '-0.0', '0.0'))), 'É', 'E')");
    match rng.random_range(0..6) {
        0 => format!("SELECT count(*), sum(id) {rows}"),
        1 => format!("SELECT {}, {} {rows}", shown(format!("min({name})")), shown(format!("max({name})"))),
        2 if name != "f" => format!("SELECT {} {rows} ORDER BY {name} {order} {page}", shown(name.into())),
        3 => format!("SELECT id {rows} ORDER BY g {order}, a {order}, id {other} {page}"),
        _ => format!("SELECT * {rows} ORDER BY {name} {order}, id {other} {page}"),
    }
}

fn writes(rng: &mut StdRng, round: u32) -> [String; 3] {
    let (end, column) = (ROWS + 30 * round, rng.random_range(0..COLUMNS.len()));
    let first = format!("SELECT id FROM $t ORDER BY {} {}, id LIMIT 9", COLUMNS[column].0, ["", "DESC"].choose(rng).unwrap());
    [
        insert(end, end + 30),
        format!("UPDATE $t SET a = a - 700, price = price + 3 WHERE ({}) AND id % 50 = 1", condition(rng, column)),
        format!("DELETE FROM $t WHERE id IN ({first})"),
    ]
}

fn random_statements(session: &Session, seed: u64, rounds: u32) {
    create(session);
    let rng = &mut StdRng::seed_from_u64(seed);
    for round in 0..rounds {
        ok(session, "BEGIN");
        writes(rng, round).iter().for_each(|write| compare(session, write));
        for at in 0..24 {
            compare(session, &query(rng));
            if at == 8 {
                ok(session, if round % 4 == 3 { "ROLLBACK" } else { "COMMIT" });
            }
        }
        match round {
            2 => compare(session, "ALTER TABLE $t MODIFY a BIGINT FIRST; ALTER TABLE $t MODIFY a BIGINT AFTER g"),
            _ if round % 3 == 1 => compare(session, "OPTIMIZE TABLE $t FLUSH"),
            _ => {}
        }
    }
}

#[test]
fn ordered_indexes_do_not_change_results() {
    embedded_and_on_leaves(|session| random_statements(session, 1, 6));
}

#[test]
#[ignore = "full tier"]
fn ordered_indexes_do_not_change_results_in_long_runs() {
    embedded_and_on_leaves(|session| random_statements(session, 2, 40));
}

#[test]
fn snapshots_agree_beside_writes_merges_and_index_builds() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    create(&session);
    let store = session.store();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let (session, rng) = (Session::new(store), &mut StdRng::seed_from_u64(3));
            let changes = ["DROP INDEX ga", "OPTIMIZE TABLE keyed FULL", "ALTER TABLE keyed ADD INDEX ga (g, a)"];
            for (round, change) in (0..6).zip(changes.iter().cycle()) {
                ok(&session, "BEGIN");
                writes(rng, round).iter().for_each(|write| compare(&session, write));
                ok(&session, &format!("COMMIT; {change}"));
            }
        });
        let rng = &mut StdRng::seed_from_u64(4);
        while !writer.is_finished() {
            ok(&session, "BEGIN");
            compare(&session, &query(rng));
            ok(&session, "COMMIT");
        }
    });
}

/// Runs statements on both tables in one transaction, which begins again if ALTER TABLE interferes.
fn compare_beside_alter(session: &Session, statements: &[String]) {
    let attempt = || {
        run(session, "BEGIN")?;
        for statement in statements {
            let [with, without] = ["keyed", "plain"].map(|table| run(session, &statement.replace("$t", table)));
            assert_eq!(with?, without?, "{statement}");
        }
        run(session, "COMMIT")
    };
    for _ in 0..100 {
        let Err(error) = attempt() else { return };
        assert!(matches!(error.kind(), FailureKind::Altered | FailureKind::Conflict | FailureKind::Retryable), "{error}");
        ok(session, "ROLLBACK");
    }
    panic!("no attempt succeeded: {statements:?}");
}

#[test]
fn snapshots_agree_beside_writes_and_alter_table() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    create(&session);
    let (store, rounds, is_done) = (session.store(), AtomicU32::new(0), AtomicBool::new(false));
    let repeat = |seed: u64, statements: &dyn Fn(&mut StdRng) -> Vec<String>| {
        let (session, rng) = (Session::new(session.store()), &mut StdRng::seed_from_u64(seed));
        while !is_done.load(Ordering::Relaxed) {
            compare_beside_alter(&session, &statements(rng));
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| repeat(5, &|rng| writes(rng, rounds.fetch_add(1, Ordering::Relaxed)).into()));
        scope.spawn(|| repeat(6, &|rng| vec![query(rng)]));
        let session = Session::new(store);
        let changes = [
            "MODIFY a BIGINT",
            "SORT KEY (id)",
            "DROP INDEX ga",
            "MODIFY a INT, ADD INDEX ga (g, a)",
            "SHARD KEY (id), SORT KEY (ci)",
        ];
        let outcome = changes.iter().try_for_each(|change| run(&session, &format!("ALTER TABLE keyed {change}")).map(drop));
        is_done.store(true, Ordering::Relaxed);
        outcome.unwrap();
    });
    let rng = &mut StdRng::seed_from_u64(7);
    (0..20).for_each(|_| compare(&session, &query(rng)));
    compare(&session, "SELECT * FROM $t ORDER BY id");
}

#[test]
fn few_rows_are_read_and_explain_names_the_index() {
    embedded_and_on_leaves(|session| {
        create(session);
        for (query, index) in [
            ("s FROM keyed WHERE a BETWEEN 5 AND 9", "a (a)"),
            ("a FROM keyed WHERE s LIKE 'ab1%'", "s (s)"),
            ("a FROM keyed WHERE s LIKE 'ab1_%'", "s (s)"),
            ("a FROM keyed WHERE ci LIKE 'É123%'", "ci (ci)"),
            ("a FROM keyed WHERE bin LIKE 'A123%'", "bin (bin)"),
            ("s FROM keyed WHERE g = 5 AND a > 2700", "ga (g, a)"),
            ("s FROM keyed WHERE id > 77 ORDER BY id LIMIT 5", "PRIMARY (id) in ascending order"),
            ("s FROM keyed WHERE ci < 'b' ORDER BY ci DESC LIMIT 5", "ci (ci) in descending order"),
            ("s FROM keyed WHERE g IN (1, 2) ORDER BY a LIMIT 5", "ga (g, a) in ascending order"),
            ("s FROM keyed WHERE (g, a) < (9, 0) ORDER BY g DESC, a DESC NULLS LAST LIMIT 5", "ga (g, a) in descending order"),
            ("min(a), max(ci) FROM keyed WHERE id % 7 = 0", "ci (ci) in descending order"),
            ("s FROM keyed WHERE a IN (SELECT a FROM plain WHERE id IN (4, 99))", "a (a) by join keys"),
        ] {
            let [plan, profile] = ["", "ANALYZE"].map(|how| ok(session, &format!("EXPLAIN {how} SELECT {query}")).concat());
            assert!(plan.contains(&format!("index: {index}")), "{plan}");
            assert!(profile.contains(&format!("searched index {}", index.trim_end_matches(" by join keys"))), "{profile}");
            let mut selected = profile.split("selected=").skip(1).map(|rest| rest.split(' ').next().unwrap());
            assert!(selected.all(|rows| rows.parse::<u32>().unwrap() < 100), "{profile}");
        }
    });
}

#[test]
fn pages_of_equal_keys_do_not_overlap() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    ok(&session, "CREATE TABLE t (id INT, k INT, KEY (k)); INSERT INTO t SELECT i, i % 9 FROM generate_series(1, 200) n(i)");
    for order in ["ASC", "DESC"] {
        let page = |at| ok(&session, &format!("SELECT id FROM t ORDER BY k {order} LIMIT 10 OFFSET {at}0"));
        assert_eq!((0..20).flat_map(page).collect::<std::collections::BTreeSet<_>>().len(), 200, "{order}");
    }
}
