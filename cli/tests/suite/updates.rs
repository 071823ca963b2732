//! An update of some columns equals one that assigns them all, and writes less.

use std::fs;
use std::path::Path;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::binary::stoa;
use crate::links::LinkedCluster;

/// Segments and flushes are so small that updates of a few rows patch segments and log only their changes.
const TINY: [(&str, &str); 3] = [("STOA_SEGMENT_ROWS", "200"), ("STOA_FLUSH_ROWS", "50"), ("STOA_PARTITIONS", "2")];
const COLUMNS: &str = "id BIGINT, a INT, b DECIMAL(12, 2), s VARCHAR(60), j JSON, l INT[], body TEXT";
const LAYOUTS: [&str; 4] = [
    ", PRIMARY KEY (id), KEY (a), KEY (a, s)",
    "",
    ", SHARD KEY (a), SORT KEY (s)",
    ", twice BIGINT AS (a * 2) STORED, CHECK (a < 1000000), PRIMARY KEY (id)",
];
const ASSIGNMENTS: [(&str, &str); 6] = [
    ("a", "t.a + 1"),
    ("a", "NULL"),
    ("b", "t.id / 7"),
    ("s", "concat('s', t.id % 11, '-', coalesce(t.a, 0))"),
    ("j", "json_object('k', t.a)"),
    ("l", "[t.a, 1]"),
];
const CHECKS: &str = "SELECT md5(string_agg(concat_ws('|', id, a, b, s, j, l::TEXT, body), ',' ORDER BY id)) AS digest FROM t;
    SELECT count(*), sum(id), min(s), max(a) FROM t WHERE a = 5; SELECT id FROM t WHERE a > 3 ORDER BY a, s, id LIMIT 5";

fn update(rng: &mut StdRng, assigns_all: bool) -> String {
    let (column, value) = ASSIGNMENTS[rng.random_range(0..ASSIGNMENTS.len())];
    let kept = ["id", "a", "b", "s", "j", "l", "body"].into_iter().filter(|other| assigns_all && *other != column);
    let set = kept.fold(format!("{column} = {value}"), |set, other| format!("{set}, {other} = t.{other}"));
    let first = rng.random_range(0..1000);
    match rng.random_range(0..8) {
        0 => format!("UPDATE t SET {set}"),
        1 => format!("UPDATE t SET {set} WHERE id = {first}"),
        2 => format!("UPDATE t SET {set} WHERE id % 3 = {}", first % 3),
        3 => format!("UPDATE t SET {set} WHERE id BETWEEN {first} AND {first} + 4"),
        4 => format!("UPDATE t SET {set} FROM other WHERE other.k = t.id AND other.k < {first}"),
        5 => format!(
            "MERGE INTO t USING (SELECT DISTINCT k FROM other) o ON k = id AND k > {first} WHEN MATCHED THEN UPDATE SET {set}"
        ),
        6 => format!(
            "WITH u AS (UPDATE t SET {set} WHERE id > {first} RETURNING id, a, body) SELECT sum(id + a), max(body) FROM u"
        ),
        _ => format!("DELETE FROM t WHERE id % 97 = {}", first % 97),
    }
}

fn script(layout: &str, assigns_all: bool) -> String {
    let mut rng = StdRng::seed_from_u64(layout.len() as u64);
    let mut statements = vec![format!(
        "SET native_types = ON; DROP TABLE IF EXISTS t; CREATE TABLE t ({COLUMNS} {layout});
         INSERT INTO t (id, a, b, s, j, l, body)
            SELECT i, i % 9, 0, 'new', '{{}}', [i], repeat(md5(i::TEXT), 4) FROM generate_series(0, 999) g(i);
         CREATE OR REPLACE TABLE other AS SELECT i * 7919 % 800 AS k FROM generate_series(0, 999) g(i); OPTIMIZE TABLE t FLUSH"
    )];
    for round in 0..12 {
        let [first, undone, last] = [(); 3].map(|()| update(&mut rng, assigns_all));
        let end = if round % 4 == 3 { "ROLLBACK" } else { "COMMIT" };
        statements.push(format!("BEGIN; {first}; SAVEPOINT p; {undone}; ROLLBACK TO p; {last}; {CHECKS}; {end}"));
        statements.push(format!("{}; {CHECKS}", update(&mut rng, assigns_all)));
        statements.extend((round % 3 == 1).then(|| "OPTIMIZE TABLE t FLUSH".into()));
    }
    statements.join(";\n")
}

fn run(data: &Path, variables: &[(&str, &str)], sql: &str) -> String {
    let output = stoa(&["sql", "--format", "csv", "-c", sql, "--data"]).arg(data).envs(variables.to_vec()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "full tier"]
fn updates_of_some_columns_equal_those_of_all() {
    for layout in LAYOUTS {
        let [whole, partial] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let expected = run(whole.path(), &[], &script(layout, true));
        assert_eq!(run(partial.path(), &TINY, &script(layout, false)), expected, "{layout}");
        assert_eq!(run(partial.path(), &TINY, CHECKS), run(whole.path(), &[], CHECKS), "{layout}");
        assert!(stoa(&["check", "--data"]).arg(partial.path()).output().unwrap().status.success());
    }
}

#[test]
fn replicas_have_the_same_rows_after_updates_of_some_columns() {
    let mut cluster = LinkedCluster::start(1, 2, "PARTITIONS 2 REDUNDANCY 2", &TINY);
    let (whole, layout) = (tempfile::tempdir().unwrap(), LAYOUTS[0]);
    assert_eq!(cluster.ok(&script(layout, false)), run(whole.path(), &[], &script(layout, true)));
    cluster.kill(1);
    let expected = run(whole.path(), &[], CHECKS);
    stoa_testing::wait_until("the replicas answer", || cluster.sql(0, CHECKS).is_ok());
    assert_eq!(cluster.ok(CHECKS), expected);
}

fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        // A log file ends in preallocated zeros.
        Err(_) => fs::read(path).map_or(0, |bytes| bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64),
    }
}

#[test]
fn updates_write_only_the_columns_that_they_change() {
    const BODY: u64 = 16_000;
    let folder = tempfile::tempdir().unwrap();
    let body = "(SELECT string_agg(md5(concat(i, '-', k)), '') FROM generate_series(1, 500) h(k))";
    let create = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, views INT, body TEXT); INSERT INTO t SELECT i, 0, {body} FROM generate_series(1, 300) g(i);
         OPTIMIZE TABLE t FLUSH"
    );
    run(folder.path(), &TINY[2..], &create);
    for update in [
        "UPDATE t SET views = views + 1 WHERE id = 7",
        "UPDATE t SET views = views + 1 WHERE id BETWEEN 20 AND 29",
        "INSERT INTO t VALUES (8, 0, '') ON DUPLICATE KEY UPDATE views = views + 1",
        "OPTIMIZE TABLE t FLUSH",
        "UPDATE t SET views = views + 1",
    ] {
        let before = size(folder.path());
        run(folder.path(), &[], update);
        assert!(size(folder.path()) < before + BODY / 4, "{update}");
    }
    assert_eq!(run(folder.path(), &[], "SELECT sum(views) AS n, min(length(body)) AS least FROM t"), "n,least\n312,16000\n");
}
