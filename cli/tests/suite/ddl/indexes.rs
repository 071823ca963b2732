//! Index files are derived data: they follow the definitions, and losing, damaging or disabling them changes no result.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use stoa_columnstore::{Database, Datum, FoundRows, LookupOutcome, Options, Predicate, RowNames, Wanted};
use stoa_engine::{Embedded, Session};
use stoa_exec::{CancelToken, Settings};
use stoa_testing::wait_until;

use super::{embedded_and_on_leaves, ok, open, options, run};
use crate::binary::files;
use crate::nodes::Cluster;
use crate::rebalance::new_leaf;

const CREATE: &str = "CREATE TABLE t (id BIGINT PRIMARY KEY, x BIGINT, u INT, s TEXT, SORT KEY (x))";
const ROWS: &str = "SELECT x * 7919 % 100003, x, x % 1000, concat('s', x % 777) FROM generate_series(1, 12000) g(x)";
const LOOKUPS: &str = "SELECT x FROM t WHERE id = 15838; SELECT sum(x) FROM t WHERE u IN (5, 999); SELECT count(*) FROM t";
const FOUND: [&str; 3] = ["2", "144048", "12000"];

/// Two partitions get one segment each, with three index files: the primary key has a hash table too.
fn filled() -> String {
    format!("{CREATE}; INSERT INTO t {ROWS}; OPTIMIZE TABLE t FLUSH; CREATE INDEX by_u ON t (u)")
}

fn contents(folder: &Path) -> Vec<Vec<u8>> {
    files(folder, "index").iter().map(|file| fs::read(file).unwrap_or_default()).collect()
}

fn assert_answers(session: &Session) {
    assert_eq!(ok(session, LOOKUPS), FOUND);
    assert_eq!(ok(session, &format!("INSERT IGNORE INTO t {ROWS}; {LOOKUPS}")), FOUND);
}

#[test]
fn damaged_missing_and_disabled_indexes_change_no_result() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    ok(&open(folder), &filled());
    let (paths, good) = (files(folder, "index"), contents(folder));
    assert!(paths.len() == 6 && good.concat().len() < 12_000 * 9);
    for (kind, while_mapped) in (0..4).flat_map(|kind| [(kind, false), (kind, true)]) {
        let session = open(folder);
        if while_mapped {
            assert_eq!(ok(&session, LOOKUPS), FOUND);
        }
        for (at, path) in paths.iter().enumerate() {
            let flipped = good[at].iter().enumerate().map(|(at, byte)| byte ^ u8::from(at > 128 && at % 100 == 0));
            let damaged = match kind {
                0 => fs::write(path, flipped.collect::<Vec<u8>>()),
                1 => fs::write(path, &good[at][..1000]),
                2 => fs::write(path, &good[(at + 1) % 6]),
                _ => fs::remove_file(path),
            };
            damaged.unwrap();
        }
        assert_answers(&session);
        ok(&session, "CHECK TABLE t");
        wait_until("the indexes are rebuilt", || contents(folder) == good);
    }
    let disabled = Embedded::open(folder, Options { indexes: false, ..options() }, Settings::default(), 1, 1 << 28).unwrap();
    assert_answers(&Session::new(Arc::new(disabled)));
    assert!(contents(folder).is_empty());
    let _idle = open(folder);
    wait_until("the indexes are rebuilt", || contents(folder) == good);
}

#[test]
fn files_follow_the_definition() {
    let (folder, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (session, backup) = (open(folder.path()), backup.path().display());
    ok(&session, &filled());
    for (sql, indexes) in [
        ("CREATE INDEX two ON t (u, s)", 4),
        ("DROP INDEX by_u", 3),
        ("ALTER TABLE t RENAME COLUMN s TO z", 3),
        ("ALTER TABLE t ALTER COLUMN u TYPE BIGINT; OPTIMIZE TABLE t FULL", 3),
        ("ALTER TABLE t DROP COLUMN z, ADD COLUMN s INT DEFAULT 4, ADD INDEX (s)", 4),
        (&format!("BACKUP TO '{backup}'; DROP TABLE t PURGE; RESTORE TABLE t FROM '{backup}'; OPTIMIZE TABLE t FLUSH"), 4),
        ("DROP INDEX two, s", 2),
    ] {
        ok(&session, sql);
        assert_eq!(ok(&session, LOOKUPS), FOUND, "{sql}");
        wait_until("the indexes are built", || contents(folder.path()).len() == 2 * indexes);
    }
    ok(&session, "TRUNCATE t");
    wait_until("the index files are deleted", || contents(folder.path()).is_empty());
}

#[test]
fn sorted_keys_are_enforced_without_a_hash_table() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    for (table, key, a) in [("one", "a", "x - 9000"), ("two", "a, b", "x - x % 14")] {
        ok(&session, &format!("CREATE TABLE {table} (a INT, b INT, PRIMARY KEY ({key}), SHARD KEY (a), SORT KEY (a))"));
        let insert = |step| format!("INSERT IGNORE INTO {table} SELECT {a}, x FROM generate_series(0, 23999, {step}) g(x)");
        ok(&session, &format!("{}; OPTIMIZE TABLE {table} FULL; DELETE FROM {table} WHERE b % 100 = 0", insert(2)));
        assert_eq!(ok(&session, &format!("{}; {}; SELECT count(*) FROM {table}", insert(5001), insert(1))), ["24000"]);
    }
    wait_until("the indexes are written", || contents(folder.path()).len() == 4);
    assert!(contents(folder.path()).concat().len() < 24_000 / 3, "neither a hash table nor a permutation is stored");
}

#[test]
fn transactions_survive_changes_of_indexes_and_a_dropped_column() {
    embedded_and_on_leaves(|session| {
        let other = Session::new(session.store());
        ok(session, &format!("{CREATE}; BEGIN; INSERT INTO t VALUES (1, 1, 1, 'a')"));
        ok(&other, "CREATE INDEX a ON t (u); CREATE INDEX b ON t (s); DROP INDEX b");
        ok(session, "INSERT INTO t VALUES (2, 2, 1, 'b'), (3, 3, 1, 'c'); UPDATE t SET x = 5 WHERE u = 1; COMMIT");
        ok(session, "BEGIN; INSERT INTO t VALUES (4, 4, 1, 'd')");
        ok(&other, "ALTER TABLE t DROP COLUMN s; CREATE INDEX c ON t (x)");
        ok(session, "COMMIT");
        assert_eq!(ok(&other, "SELECT sum(x) FROM t WHERE u = 1"), ["19"]);
    });
}

#[test]
fn a_load_meets_the_keys_that_arrive_after_its_check() {
    let keys = |keys: Vec<i64>| RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from(keys)) as ArrayRef)]).unwrap();
    let cases = [(7..8, false), (7..8, true), (-30_000..1, true), (-5..0, false), (-30_000..0, true)];
    for (arriving, flushed) in cases {
        let folder = tempfile::tempdir().unwrap();
        ok(&open(folder.path()), "CREATE TABLE t (id BIGINT PRIMARY KEY); INSERT INTO t VALUES (50000), (50001)");
        let database = Database::open(folder.path(), options()).unwrap();
        let (mut writer, mut load, mut other) = (database.writer("t").unwrap(), database.begin(), database.begin());
        writer.push(&keys((0..10_000).rev().collect())).unwrap();
        load.attach(writer).unwrap();
        other.insert("t", &keys(arriving.clone().collect()), RowNames::default()).unwrap();
        other.commit().unwrap();
        if flushed {
            database.flush_table("t").unwrap();
        }
        let refused = load.commit().err().map(|error| error.to_string().contains("duplicate key"));
        assert_eq!(refused, (arriving.end > 0).then_some(true), "{arriving:?}");
    }
}

#[test]
fn replicas_and_moved_copies_build_and_drop_their_own_files() {
    let cluster = Cluster::start(2);
    cluster.ok("DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 2");
    cluster.wait_for_replicas(2);
    cluster.ok(&filled());
    wait_until("all copies have indexes", || contents(cluster.path()).len() == 12);
    let [third, fourth] = ["third", "fourth"].map(|name| new_leaf(&cluster, name));
    cluster.ok(&format!("ADD LEAF '{}'; ADD LEAF '{}'; REBALANCE PARTITIONS ON stoa", third.address, fourth.address));
    cluster.ok(&format!("REMOVE LEAF '{}'; REMOVE LEAF '{}'", cluster.address(1), cluster.address(2)));
    wait_until("the new leaf has indexes", || contents(&cluster.path().join("third")).len() == 6);
    let found = cluster.ok(&format!("INSERT IGNORE INTO t {ROWS}; {LOOKUPS}"));
    assert!(FOUND.iter().all(|value| found.lines().any(|line| line == *value)), "{found}");
    cluster.ok("DROP INDEX by_u ON t");
    wait_until("the dropped index is deleted", || contents(&cluster.path().join("third")).len() == 4);
}

#[test]
fn every_kind_of_write_works_after_a_change_of_indexes() {
    embedded_and_on_leaves(|session| {
        ok(
            session,
            "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT CHECK (u > 0), g INT GENERATED ALWAYS AS (u * 2) STORED)",
        );
        let writes = "INSERT INTO t (u) VALUES (9) RETURNING g; INSERT INTO t (id, u) SELECT -1, 1; \
            INSERT INTO t (id, u) VALUES (-1, 1) ON CONFLICT (id) DO UPDATE SET u = t.u + excluded.u RETURNING g; \
            MERGE INTO t USING (SELECT 2 AS n) s ON t.u = s.n WHEN MATCHED THEN UPDATE SET u = 3; \
            UPDATE t SET u = 4 WHERE u = 3 RETURNING g; DELETE FROM t WHERE g = 8 RETURNING u";
        for ddl in ["CREATE INDEX a ON t (u)", "CREATE INDEX b ON t (g)", "DROP INDEX a, b"] {
            assert_eq!(ok(session, &format!("{ddl}; {writes}")), ["18", "4", "8", "4"]);
        }
    });
}

#[test]
fn index_ddl_leaves_the_transaction_open() {
    embedded_and_on_leaves(|session| {
        for (kind, begin) in [("", "BEGIN ISOLATION LEVEL SERIALIZABLE"), ("REFERENCE", "BEGIN"), ("", "SET autocommit = 0")] {
            ok(session, &format!("CREATE OR REPLACE {kind} TABLE t (id INT PRIMARY KEY, u INT); INSERT INTO t VALUES (1, 1)"));
            ok(session, &format!("{begin}; DELETE FROM t; CREATE INDEX a ON t (u); ROLLBACK"));
            ok(session, &format!("{begin}; UPDATE t SET u = 2; SAVEPOINT s; DELETE FROM t; DROP INDEX a; ROLLBACK TO s"));
            assert_eq!(ok(session, "INSERT INTO t VALUES (2, 2); COMMIT; SELECT sum(id) FROM t WHERE u = 2"), ["3"]);
        }
    });
}

#[test]
fn a_cancelled_build_is_finished_in_the_background() {
    let (folder, cancel) = (tempfile::tempdir().unwrap(), CancelToken::default());
    ok(&open(folder.path()), &filled());
    files(folder.path(), "index").iter().try_for_each(fs::remove_file).unwrap();
    let session = open(folder.path());
    cancel.cancel();
    assert!(session.store().wait_for_indexes("t", &cancel).is_err());
    wait_until("the indexes are built", || contents(folder.path()).len() == 6);
    assert_answers(&session);
}

#[test]
fn index_ddl_of_earlier_releases_succeeds() {
    embedded_and_on_leaves(|session| {
        let listed = "SELECT table_name || '.' || index_name FROM information_schema.statistics ORDER BY 1";
        for (sql, indexes) in [
            ("CREATE TABLE t (a INT, key VARCHAR(MAX), KEY i (a), KEY i (a), KEY i (key), KEY (z))", "t.i t.i_2"),
            ("DROP INDEX t.i_2; CREATE INDEX i ON t (a, a); CREATE INDEX ON t (a); CREATE INDEX r ON t (rowid)", "t.i"),
            ("CREATE VIEW v AS SELECT a FROM t; CREATE INDEX i ON v (a); DROP INDEX i ON v", "t.i"),
            ("CREATE TEMPORARY VIEW w AS SELECT a FROM t; CREATE INDEX i ON w (a); DROP INDEX missing.i", "t.i"),
            ("CREATE TABLE u LIKE t; DROP INDEX i; CREATE INDEX j ON t (a) PARALLEL 4", "t.i u.i"),
            ("DROP INDEX public.u.i; CREATE INDEX 'j' ON t (a); CREATE INDEX [k] ON [t] ([a])", "t.i t.j t.k"),
            ("DROP INDEX 'i'; DROP INDEX [j] ON t; CREATE UNIQUE INDEX k ON t (a)", "t.k"),
        ] {
            assert_eq!(ok(session, &format!("{sql}; {listed}")).join(" "), indexes, "{sql}");
        }
    });
}

#[test]
fn a_dropped_unique_key_is_no_longer_enforced() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a INT, b INT, UNIQUE KEY k (a), UNIQUE (b)); INSERT INTO t VALUES (1, 1)");
        ok(session, "BEGIN; INSERT INTO t VALUES (2, 2); DROP INDEX k; INSERT INTO t VALUES (1, 3); COMMIT; DROP INDEX b");
        assert!(run(session, "INSERT INTO t VALUES (4, 1)").unwrap_err().to_string().contains("duplicate key"));
        assert_eq!(ok(session, "DROP INDEX b ON t; INSERT INTO t VALUES (1, 1); SELECT count(*) FROM t"), ["4"]);
    });
}

#[test]
fn the_storage_api_looks_up_rows_by_index() {
    let folder = tempfile::tempdir().unwrap();
    let load = "INSERT INTO t SELECT x, x, x * 7919 % 40009, NULL FROM generate_series(1, 80018) g(x)";
    let changes = "DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (0, 0, 15838, 's')";
    ok(&open(folder.path()), &format!("{CREATE}; {load}; CREATE INDEX by_u ON t (u); {changes}"));
    let database = Database::open(folder.path(), options()).unwrap();
    let table = database.table("t").unwrap();
    let find = |ordinal, predicate, rows| match table
        .look_up(Wanted { predicates: &[(ordinal, predicate)], columns: &[1], rows, patient: true })
        .unwrap()
    {
        LookupOutcome::Found(found) => Some(found),
        _ => None,
    };
    let equals = |value| Predicate::Range { low: Some((Datum::Int(value), true)), high: Some((Datum::Int(value), true)) };
    for (ordinal, value, limit, rows) in [(0, 0, 9, 1), (0, 2, 9, 0), (2, 15838, 9, 2), (2, 15838, 1, 1), (2, 15838, 0, 0)] {
        assert_eq!(find(ordinal, equals(value), limit).unwrap().iter().map(FoundRows::rows).sum::<usize>(), rows);
    }
    let found = find(0, equals(70_000), 9).unwrap();
    assert_eq!(found[0].value(0).unwrap(), Some(Datum::Int(70_000)));
    assert_eq!(found[0].columns().unwrap(), [Arc::new(Int64Array::from(vec![70_000])) as ArrayRef]);
    assert!(find(2, Predicate::IsNotNull, usize::MAX).is_none());
}
