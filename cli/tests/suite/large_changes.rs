//! UPDATE and DELETE of more rows than fit in memory: atomicity, conflicts, files and failover.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::{Options, RowSet};
use stoa_engine::{Embedded, Outcome, Result, Session};
use stoa_exec::{CancelToken, Progress, Settings};

use crate::binary::files;
use crate::nodes::Cluster;
use crate::place::Place;

const TOTALS: &str = "SELECT count(*), sum(id), sum(v) FROM t";

fn table(rows: u64) -> String {
    format!(
        "CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT, s TEXT, SORT KEY (id)); \
         INSERT INTO t SELECT i, 0, concat('the string of row ', i % 100) FROM generate_series(1, {rows}) g(i); \
         OPTIMIZE TABLE t FLUSH"
    )
}

fn open(folder: &Path) -> Arc<Embedded> {
    let storage = Options { default_partitions: 2, fsync: false, ..Options::default() };
    Arc::new(Embedded::open(folder, storage, Settings::default(), 1, 8 << 20).unwrap())
}

/// The last statement's message, or its first row.
fn run(session: &Session, sql: &str) -> Result<String> {
    let mut last = String::new();
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
        last = match outcome {
            Outcome::Done(text) | Outcome::Plan(text) => text,
            Outcome::Rows { batches, .. } | Outcome::More(batches) => {
                batches[0].columns().iter().map(|column| array_value_to_string(column, 0).unwrap()).collect::<Vec<_>>().join(",")
            }
        };
        Ok::<_, stoa_engine::Error>(())
    })?;
    Ok(last)
}

#[test]
fn updates_spill_and_a_rollback_removes_their_files() {
    let folder = tempfile::tempdir().unwrap();
    let session = Session::new(open(folder.path()));
    let ok = |sql: &str| run(&session, sql).unwrap();
    ok(&table(200_000));
    let before = files(folder.path(), "segment");
    assert_eq!(ok("BEGIN; UPDATE t SET id = id + 1"), "200000 rows updated");
    assert!(files(folder.path(), "segment").len() > before.len());
    assert_eq!(ok(TOTALS), "200000,20000300000,0");
    ok("ROLLBACK");
    assert_eq!(files(folder.path(), "segment"), before);
    assert!(run(&session, "DELETE FROM t RETURNING *").unwrap_err().to_string().contains("in RETURNING"));
    assert_eq!(ok("UPDATE t SET v = k FROM (VALUES (1), (1)) o(k) WHERE id % 2 = k"), "100000 rows updated");
    assert_eq!(ok(TOTALS), "200000,20000100000,100000");
}

#[test]
fn on_conflict_do_update_spills_and_still_rejects_repeated_keys() {
    let folder = tempfile::tempdir().unwrap();
    let session = Session::new(open(folder.path()));
    run(&session, &table(30_000)).unwrap();
    let upsert = |key: &str, rows: u32, set: &str| {
        let rows = format!("SELECT {key}, 1, repeat('x', 40) || i FROM generate_series(1, {rows}) g(i)");
        run(&session, &format!("INSERT INTO t {rows} ON CONFLICT (id) DO UPDATE SET {set}"))
    };
    for (key, set) in [("i % 20000", "v = 2"), ("-(i % 20000)", "v = 2"), ("i % 20000", "v = 2 WHERE t.id > 1")] {
        let error = upsert(key, 20_001, set).unwrap_err().to_string();
        assert!(error.contains("row 20001: ON CONFLICT DO UPDATE cannot"), "{error}");
    }
    // The first row frees its key for the last one.
    assert_eq!(upsert("i % 20000", 20_001, "id = -1 WHERE t.id = 1").unwrap(), "2 rows inserted, 1 updated");
    assert_eq!(upsert("i", 150_000, "v = 2").unwrap(), "120000 rows inserted, 30000 updated");
    assert_eq!(run(&session, TOTALS).unwrap(), "150002,11250074999,180001");
}

#[test]
fn upserts_of_wide_rows_split_their_chunks() {
    let folder = tempfile::tempdir().unwrap();
    let session = Session::new(open(folder.path()));
    run(&session, &format!("{}; UPDATE t SET s = repeat(s, 100)", table(600))).unwrap();
    let rows = "INSERT INTO t SELECT i % 600 + 1, 1, '' FROM generate_series(1, 601) g(i)";
    let error = run(&session, &format!("{rows} ON CONFLICT DO UPDATE SET v = 1")).unwrap_err().to_string();
    assert!(error.contains("row 601: ON CONFLICT DO UPDATE cannot"), "{error}");
    assert_eq!(run(&session, &format!("{rows} ON DUPLICATE KEY UPDATE v = v + 1; {TOTALS}")).unwrap(), "600,180300,601");
}

#[test]
fn spilled_changes_follow_merges_and_detect_conflicts() {
    for (concurrent, totals) in [
        ("INSERT INTO t VALUES (0, 5, '')", Some("30000,-450014993,5")),
        ("INSERT INTO t VALUES (-7, 5, '')", Some("30000,-450015000,5")),
        ("INSERT INTO t VALUES (-8, 5, '')", None),
        ("DELETE FROM t WHERE id = 20000", None),
        ("DELETE FROM t", None),
    ] {
        for merge in ["SELECT 1", "OPTIMIZE TABLE t FULL"] {
            let folder = tempfile::tempdir().unwrap();
            let store = open(folder.path());
            let (first, second) = (Session::new(store.clone()), Session::new(store));
            run(&first, &format!("{}; BEGIN; UPDATE t SET id = -id; DELETE FROM t WHERE id = -7", table(30_000))).unwrap();
            run(&second, &format!("{concurrent}; {merge}")).unwrap();
            match (run(&first, "COMMIT; SELECT count(*), sum(id), sum(v) FROM t"), totals) {
                (Ok(found), Some(totals)) => assert_eq!(found, totals),
                (Err(error), None) => assert!(error.is_conflict(), "{error}"),
                (other, _) => panic!("{concurrent}; {merge}: {other:?}"),
            }
        }
    }
}

#[test]
fn a_segment_that_exceeds_the_memory_limit_is_rewritten_in_pieces() {
    // Time windows also reorder the rows of each piece.
    for ttl in ["", "TTL day + INTERVAL 1 DAY"] {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path());
        let (first, second) = (Session::new(store.clone()), Session::new(store.clone()));
        let largest = || store.database().table("t").unwrap().segments().map(|segment| segment.rows()).max().unwrap();
        let fill = "INSERT INTO t SELECT i, DATE '2999-01-01' + CAST(i % 2 AS INT), concat('row ', i) FROM generate_series";
        run(&first, &format!("CREATE TABLE t (id INT PRIMARY KEY, day DATE, s TEXT, SORT KEY (id)); {fill}(1, 140000) g(i)"))
            .unwrap();
        run(&first, &format!("{fill}(140001, 140100) g(i); OPTIMIZE TABLE t FULL")).unwrap();
        assert!(largest() > 65_000);
        if !ttl.is_empty() {
            run(&first, &format!("ALTER TABLE t MODIFY {ttl}")).unwrap();
        }
        run(&first, "BEGIN; DELETE FROM t WHERE id % 7 = 1").unwrap();
        run(&second, "DELETE FROM t WHERE id % 7 = 0; OPTIMIZE TABLE t").unwrap();
        assert!(largest() < 29_000, "{}", largest());
        let left = "COMMIT; SELECT count(DISTINCT id), count(*), min(id % 7) FROM t WHERE s = concat('row ', id)";
        assert_eq!(run(&first, left).unwrap(), "100071,100071,2");
    }
}

#[test]
fn a_delete_drops_whole_segments_without_decoding_them() {
    let place = Place::new();
    place.csv(&table(5000));
    let old = files(place.folder.path(), "segment");
    place.csv("INSERT INTO t SELECT id + 5000, 1, s FROM t; OPTIMIZE TABLE t FLUSH");
    let plan = place.csv("EXPLAIN (ANALYZE, FORMAT JSON) DELETE FROM t WHERE id <= 5000").replace('"', "");
    for part in ["Delete from t", "by segment bitmaps", "values_decoded: 0", "rows_selected: 5000"] {
        assert!(plan.contains(part), "{plan}");
    }
    place.csv("DELETE FROM t WHERE id <= 5000");
    assert!(place.csv(TOTALS).ends_with("\n5000,37502500,5000\n"));
    assert!(!old.is_empty() && !old.iter().any(|file| file.exists()));
}

#[test]
fn explain_shows_inserts_and_upserts_without_writing() {
    let place = Place::new();
    place.csv("CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 10)");
    for (sql, expected) in [
        ("INSERT INTO t VALUES (2, 0)", "Insert into t"),
        ("INSERT INTO t BY NAME SELECT 2 AS id", "Insert into t"),
        ("WITH o AS (SELECT 2, 0) INSERT INTO t SELECT * FROM o ON CONFLICT DO NOTHING", "Upsert into t"),
        ("REPLACE INTO t SELECT id, v + 1 FROM t", "on conflict: replace"),
        ("INSERT IGNORE INTO t VALUES (2, 0)", "on conflict: skip"),
        ("INSERT INTO t VALUES (1, 0) ON DUPLICATE KEY UPDATE v = v + 1", "on conflict: update"),
        ("INSERT INTO t VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET v = excluded.v", "update at most once"),
    ] {
        let plan = place.csv(&format!("EXPLAIN ANALYZE {sql}"));
        assert!(plan.contains(expected), "{sql}: {plan}");
    }
    assert_eq!(place.csv("SELECT * FROM t"), "id,v\n1,10\n");
}

#[test]
fn deletes_of_any_density_match_a_model() {
    let folder = tempfile::tempdir().unwrap();
    let session = Session::new(open(folder.path()));
    run(&session, "CREATE TABLE t (id INT, SORT KEY (id)); INSERT INTO t FROM generate_series(0, 399999); BEGIN").unwrap();
    let (mut rng, mut model) = (StdRng::seed_from_u64(11), (0..400_000).collect::<Vec<u64>>());
    for round in 0..24 {
        let (low, step) = (rng.random_range(0..400_000), [1, 2, 1, 17, 3, 5000][round % 6]);
        let high = low + rng.random_range(0..40_000) * step;
        let end = if round % 5 == 4 { "COMMIT; BEGIN;" } else { "" };
        let sql =
            format!("DELETE FROM t WHERE id BETWEEN {low} AND {high} AND id % {step} = 0; {end} SELECT count(*), sum(id) FROM t");
        model.retain(|id| !((low..=high).contains(id) && id % step == 0));
        assert_eq!(run(&session, &sql).unwrap(), format!("{},{}", model.len(), model.iter().sum::<u64>()), "{sql}");
    }
}

#[test]
fn row_sets_split_and_reject_malformed_bytes() {
    for first in [0, 3, 1 << 20, (1 << 32) - 64, 5 << 50] {
        let rows = RowSet::of_mask(first, &[u64::MAX, 0, 0b101]);
        let expected: BTreeSet<u64> = (first..first + 64).chain([first + 128, first + 130]).collect();
        let pieces: Vec<RowSet> = rows.pieces(33).map(|piece| RowSet::from_bytes(&piece.to_bytes()).unwrap()).collect();
        assert!(pieces.len() == 2 && pieces.iter().flat_map(|piece| piece.chunks(7).flatten()).eq(expected));
        let bytes = rows.to_bytes();
        assert!((0..bytes.len()).all(|end| RowSet::from_bytes(&bytes[..end]).is_err()));
    }
}

#[test]
fn large_changes_reach_the_replicas() {
    let cluster = Cluster::start_with(1, 2, &[("STOA_QUERY_MEMORY", "8MiB")]);
    cluster.ok(&table(200_000));
    assert!(cluster.ok("EXPLAIN DELETE FROM t").contains("by segment bitmaps"));
    let on_leaves = |sql: &str| cluster.ok(&format!("EXPLAIN {sql}")).contains("on the leaves");
    cluster.ok(
        "CREATE TABLE numbered (n BIGINT AUTO_INCREMENT PRIMARY KEY, id BIGINT); CREATE TABLE sorted (v BIGINT, SORT KEY (v))",
    );
    cluster.ok("CREATE SEQUENCE s");
    for sql in [
        "DELETE FROM t",
        "DELETE FROM t RETURNING id",
        "INSERT INTO numbered (id) SELECT id FROM t",
        "INSERT INTO numbered (id) SELECT nextval('s') FROM t",
        "INSERT INTO sorted SELECT id FROM t ORDER BY id",
        "INSERT INTO t SELECT * FROM t ON CONFLICT (id) DO UPDATE SET id = excluded.id",
        "UPDATE t SET v = u.v FROM t u WHERE t.id = u.id",
        "REPLACE INTO t SELECT id + 1, v, s FROM t",
    ] {
        assert!(on_leaves(sql), "{sql}");
    }
    for sql in [
        "UPDATE t SET v = 1 WHERE id = 5",
        "INSERT INTO numbered (id) SELECT id FROM t ORDER BY id",
        "INSERT INTO t SELECT * FROM t ON CONFLICT (id) DO UPDATE SET id = excluded.v",
        "REPLACE INTO t SELECT * FROM t ORDER BY v",
        "INSERT INTO sorted SELECT nextval('s') FROM t ORDER BY id",
        "INSERT INTO sorted SELECT nextval('s') + 1 FROM t",
    ] {
        assert!(!on_leaves(sql), "{sql}");
    }
    cluster.ok("INSERT INTO numbered (id) SELECT id FROM t");
    assert_eq!(cluster.ok("DELETE FROM numbered WHERE n > 50000 RETURNING id").lines().count(), 1 + 150_000);
    cluster.ok("BEGIN; UPDATE t SET id = id + 1, v = 1; DELETE FROM t WHERE id % 2 = 1; COMMIT; DELETE FROM t WHERE id > 100000");
    cluster.signal(1, "KILL");
    assert!(cluster.ok(TOTALS).ends_with("\n50000,2500050000,50000\n"));
    assert!(cluster.ok("SELECT count(*), sum(n) FROM numbered").ends_with("\n50000,1250025000\n"));
}
