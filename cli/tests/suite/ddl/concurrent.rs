//! Readers and writers next to DDL: the table is never missing, and no acknowledged write is lost.

use std::sync::atomic::{AtomicU64, Ordering};

use stoa_engine::Session;
use stoa_testing::wait_until;

use super::{embedded_and_on_leaves, ok, run, table_names};

/// Runs statements while another session repeats `work`, at least once between any two of them.
pub(super) fn alongside(session: &Session, statements: &[&str], work: &[&(dyn Fn(&Session) + Sync)]) {
    let rounds: Vec<AtomicU64> = work.iter().map(|_| AtomicU64::new(0)).collect();
    let (running, ended) = std::sync::mpsc::channel::<()>();
    let ended = std::sync::Mutex::new(ended);
    let is_running = || ended.lock().unwrap().try_recv() == Err(std::sync::mpsc::TryRecvError::Empty);
    std::thread::scope(|scope| {
        // Dropped also by a panic.
        let _running = running;
        let repeat = |at: usize| {
            let (other, rounds, is_running) = (Session::new(session.store()), &rounds, &is_running);
            scope.spawn(move || {
                while is_running() {
                    work[at](&other);
                    rounds[at].fetch_add(1, Ordering::Relaxed);
                }
            })
        };
        let threads: Vec<_> = (0..work.len()).map(repeat).collect();
        for statement in statements {
            for (thread, rounds) in threads.iter().zip(&rounds) {
                let before = rounds.load(Ordering::Relaxed);
                wait_until("the other session makes progress", || {
                    rounds.load(Ordering::Relaxed) > before || thread.is_finished()
                });
            }
            ok(session, statement);
        }
    });
}

#[test]
fn rebuilds_keep_every_acknowledged_write() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (id INT, n INT, twin INT); INSERT INTO t VALUES (0, 0, 0)");
        let written = AtomicU64::new(0);
        let write = |session: &Session| {
            let id = written.load(Ordering::SeqCst) + 1;
            ok(session, &format!("INSERT INTO t (id, n, twin) VALUES ({id}, 0, {id}); UPDATE t SET n = n + 1 WHERE id = 0"));
            written.store(id, Ordering::SeqCst);
        };
        let read = |session: &Session| {
            let least = written.load(Ordering::SeqCst);
            assert_eq!(ok(session, &format!("SELECT count(*) > {least} AND sum(n) >= {least} FROM t")), ["true"]);
        };
        let round = [
            "ALTER TABLE t ADD PRIMARY KEY (id)",
            "ALTER TABLE t ALTER n TYPE BIGINT, ADD s SERIAL",
            "ALTER TABLE t ALTER n SET NOT NULL, ADD CHECK (n >= 0)",
            "ALTER TABLE t ADD UNIQUE (twin), ALTER n TYPE INT",
            "CREATE OR REPLACE TABLE t AS SELECT id, n, twin FROM t",
        ];
        alongside(session, &round.repeat(4), &[&write, &read]);
        assert_eq!(ok(session, "SELECT count(*) - 1, sum(n) FROM t"), [format!("{0},{0}", written.into_inner())]);
        // The replaced tables keep their key tables while they are in the recycle bin.
        (0..4).for_each(|_| drop(run(session, "PURGE TABLE t")));
        assert_eq!(table_names(session), ["t"]);
    });
}

#[test]
fn readers_see_both_sides_of_a_swap_or_neither() {
    embedded_and_on_leaves(|session| {
        ok(
            session,
            "CREATE TABLE a AS SELECT 1 AS x; CREATE TABLE b AS SELECT 'pad' AS p, 2 AS x; CREATE REFERENCE TABLE c AS SELECT 4 AS x",
        );
        let read = |session: &Session| assert_eq!(ok(session, "SELECT a.x + b.x + c.x FROM a, b, c"), ["7"]);
        alongside(session, &["RENAME TABLE a TO z, b TO a, c TO b, z TO c"; 15], &[&read]);
    });
}

#[test]
fn a_load_cannot_bypass_a_constraint_that_overtakes_it() {
    embedded_and_on_leaves(|session| {
        for clause in ["ADD CHECK (a IS NOT NULL)", "ALTER a SET NOT NULL", "ALTER a TYPE SMALLINT"] {
            ok(session, "CREATE OR REPLACE TABLE t (a INT)");
            let null = session.query("SELECT CAST(NULL AS INT)", &Default::default()).unwrap();
            let mut load = session.load("t").unwrap();
            load.push(&null.batches[0]).unwrap();
            ok(session, &format!("SET ddl_wait_timeout = 20; ALTER TABLE t {clause}"));
            assert!(load.finish().unwrap_err().is_altered(), "{clause}");
        }
    });
}

#[test]
fn a_transaction_that_a_rebuild_overtakes_is_rolled_back() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a INT); BEGIN; INSERT INTO t VALUES (1)");
        ok(&Session::new(session.store()), "SET ddl_wait_timeout = 20; ALTER TABLE t ADD PRIMARY KEY (a)");
        assert!(run(session, "COMMIT").unwrap_err().is_conflict());
    });
}
