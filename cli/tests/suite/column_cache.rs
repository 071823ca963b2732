//! Tables that exceed the column cache. The cache belongs to a process, so each test starts its own server.

use std::path::Path;

use crate::binary::{fails, files, stoa};
use crate::faults::flip_bit;
use crate::serve::{Server, sql, start};

const LAYOUT: [(&str, &str); 2] = [("STOA_SEGMENT_ROWS", "8000"), ("STOA_PARTITIONS", "1")];

/// Each segment has a dictionary of 2,000 strings in `s`, which take about 16 bytes per repeat.
fn load(data: &Path, table: &str, segments: usize, repeats: usize, other_columns: &str) {
    let string = format!("concat(i DIV 8000, '/', i * 7919 % 2000, repeat('/a/path/to/pages', {repeats}))");
    let rows = format!("SELECT i, {string} AS s FROM generate_series(0, {}) g(i)", 8000 * segments - 1);
    let create = format!("CREATE TABLE {table} AS SELECT i, s {other_columns} FROM ({rows}) r; OPTIMIZE TABLE {table} FLUSH");
    let output = stoa(&["sql", "--threads", "1", "-c", &create, "--data"]).arg(data).envs(LAYOUT).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn serve(data: &Path, limit: &str) -> Server {
    start(stoa(&["serve", "--threads", "2", "--memory-limit", limit]).envs(LAYOUT), data)
}

#[test]
fn evictions_do_not_change_results() {
    const QUERIES: &str = "
        SELECT count(*), sum(i) FROM t WHERE s LIKE '%7/1%';
        SELECT count(*) FROM t WHERE s < '2' OR i < 10;
        SELECT i, s FROM t WHERE i % 997 = 0 ORDER BY s, i;
        SELECT left(s, 3), count(*), max(s) FROM t GROUP BY 1 ORDER BY 1;
        SELECT i, s FROM t ORDER BY s DESC, i LIMIT 3;
        SELECT count(*), sum(a.i) FROM t a JOIN t b ON a.s = b.s WHERE b.i % 1009 = 0;
        SELECT min(j->>'$.url'), count(*) FROM t WHERE j->>'$.url' LIKE '%/19%';
        SELECT * FROM t WHERE i = 54321";
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    load(&data, "t", 12, 12, ", json_object('url', s) AS j");
    let (expected, server) = (sql(&data, QUERIES), serve(&data, "8MiB"));
    let results =
        std::thread::scope(|scope| [(); 2].map(|()| scope.spawn(|| sql(&data, QUERIES))).map(|client| client.join().ok()));
    server.stop();
    assert_eq!(results, [Some(expected.clone()), Some(expected)]);
}

#[test]
#[cfg(target_os = "linux")]
fn the_heap_does_not_grow_with_the_dictionaries_read() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    load(&data, "small", 4, 64, "");
    load(&data, "large", 20, 64, "");
    let server = serve(&data, "8MiB");
    let [before, after] = ["small", "large"].map(|table| {
        sql(&data, &format!("SELECT count(*) FROM {table} WHERE s LIKE '%7/1%'"));
        server.heap_kib()
    });
    server.stop();
    assert!(after < before + (20 << 10), "the heap grew from {before} to {after} KiB");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "full tier"]
fn the_heap_does_not_grow_with_the_footers_read() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let list = |item: fn(usize) -> String| Vec::from_iter((0..500).map(item)).join(", ");
    let columns = list(|at| format!("i + {at} AS c{at}"));
    // The first table fills the cache.
    let tables = ["earlier", "later"];
    for table in tables {
        let create = format!("CREATE TABLE {table} AS SELECT {columns} FROM range(480) g(i); OPTIMIZE TABLE {table} FLUSH");
        let mut command = stoa(&["sql", "--threads", "1", "-c", &create, "--data"]);
        assert!(command.arg(&data).envs(LAYOUT).env("STOA_SEGMENT_ROWS", "8").output().unwrap().status.success());
    }
    let server = start(stoa(&["serve", "--threads", "1", "--memory-limit", "16MiB"]).env("STOA_SEGMENT_ROWS", "8"), &data);
    let [before, after] = tables.map(|table| {
        sql(&data, &format!("SELECT greatest({}) AS g FROM {table} ORDER BY g LIMIT 1", list(|at| format!("c{at}"))));
        server.heap_kib()
    });
    server.stop();
    assert!(after < before + (12 << 10), "the heap grew from {before} to {after} KiB");
}

/// The growth of a server's heap in KiB from reading the `later` tables, after the `earlier` ones have filled its cache.
#[cfg(target_os = "linux")]
fn heap_growth(rows: &str, layout: [(&str, &str); 2], [earlier, later]: [usize; 2], query: impl Fn(usize) -> String) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let create =
        String::from_iter((0..earlier + later).map(|at| format!("CREATE TABLE t{at} AS {rows}; OPTIMIZE TABLE t{at} FLUSH;")));
    let mut command = stoa(&["sql", "--threads", "1", "-c", &create, "--data"]);
    assert!(command.arg(&data).envs(layout).env("STOA_FSYNC", "0").output().unwrap().status.success());
    let server = start(stoa(&["serve", "--threads", "1", "--memory-limit", "8MiB"]).envs(layout), &data);
    let [before, after] = [0..earlier, earlier..earlier + later].map(|tables| {
        tables.for_each(|at| drop(sql(&data, &query(at))));
        server.heap_kib()
    });
    server.stop();
    after.saturating_sub(before)
}

#[test]
#[cfg(target_os = "linux")]
fn the_heap_does_not_grow_with_the_sketches_of_planned_tables() {
    let columns = Vec::from_iter((0..300).map(|at| format!("i + {at} AS c{at}"))).join(", ");
    let (rows, layout) = (format!("SELECT {columns} FROM range(600) g(i)"), [("STOA_SEGMENT_ROWS", "600"), LAYOUT[1]]);
    let growth = heap_growth(&rows, layout, [3, 8], |at| format!("SELECT sum(c1) FROM t{at} WHERE c0 > 5"));
    assert!(growth < 8 << 10, "the heap grew by {growth} KiB");
}

#[test]
#[cfg(target_os = "linux")]
fn the_heap_does_not_grow_with_the_small_files_read() {
    let layout = [("STOA_SEGMENT_ROWS", "1000"), LAYOUT[1]];
    let rows = "SELECT sin(i) AS x FROM range(500000) g(i)";
    let growth = heap_growth(rows, layout, [2, 4], |at| format!("SELECT sum(x) FROM t{at}"));
    assert!(growth < 8 << 10, "the heap grew by {growth} KiB");
}

#[test]
#[cfg(target_os = "linux")]
fn unused_files_are_unmapped_and_verified_again() {
    const CREATE: &str = "
        CREATE TABLE t (i INT, k INT, x DOUBLE, KEY (k));
        INSERT INTO t SELECT i, i * 7919 % 400009, sin(i) FROM range(400000) g(i); OPTIMIZE TABLE t FLUSH;
        CREATE MATERIALIZED VIEW v AS SELECT i % 800 AS g, min(x), max(x), max(x * i), min(x * i) FROM t GROUP BY 1";
    const QUERIES: &str = "
        SELECT count(*), max(x + i) FROM t; SELECT i, x FROM t WHERE k = 77; SELECT i, k FROM t ORDER BY k DESC LIMIT 3;
        SELECT i % 800 AS g, min(x), max(x * i) FROM t GROUP BY 1 ORDER BY 1 LIMIT 3";
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let output = stoa(&["sql", "--threads", "1", "-c", CREATE, "--data"]).arg(&data).envs(LAYOUT).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let expected = sql(&data, QUERIES);
    let server = start(stoa(&["serve", "--threads", "2", "--scrub-rate", "0"]).envs(LAYOUT).env("STOA_MAPPED_FILES", "8"), &data);
    for _ in 0..2 {
        assert_eq!(sql(&data, QUERIES), expected);
        let mapped = server.mapped_files(&data);
        assert!(mapped <= 20, "{mapped} files are mapped");
    }
    let damaged = files(&data, "segment").into_iter().min().unwrap();
    flip_bit(&damaged, |length| length / 2);
    let output = stoa(&["sql", "-c", "SELECT max(x + i + k) FROM t", "--data"]).arg(&data).output().unwrap();
    server.stop();
    fails(&output, &format!("{} is damaged", damaged.display()));
}
