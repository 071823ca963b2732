//! Expiry beside transactions, merges, backups and DDL.

use stoa_columnstore::RowNames;
use stoa_engine::Session;
use stoa_error::Cause;
use stoa_testing::{satisfies, wait_until};

use super::space::open;
use super::{COUNT, TABLE, expire, fill};
use crate::ddl::{embedded_and_on_leaves, ok, options, run};

/// Runs `work` while another session repeats `other`.
fn beside<T: Send>(session: &Session, other: impl Fn(&Session), work: impl FnOnce() -> T + Send) -> T {
    let second = Session::new(session.store());
    std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            other(&second);
        }
        worker.join().unwrap()
    })
}

#[test]
fn a_snapshot_keeps_its_rows_and_cannot_revive_them() {
    embedded_and_on_leaves(|session| {
        let reader = Session::new(session.store());
        ok(session, &format!("CREATE {TABLE}; {}; OPTIMIZE TABLE t FLUSH", fill(10)));
        ok(&reader, &format!("BEGIN; {COUNT}"));
        expire(session);
        ok(session, "OPTIMIZE TABLE t");
        assert_eq!(ok(&reader, "SELECT sum(id) FROM t"), ["55"]);
        run(&reader, "UPDATE t SET ts = now() WHERE id = 1; COMMIT").unwrap_err();
        assert_eq!(ok(session, COUNT), ["5"]);
    });
}

#[test]
fn a_row_whose_life_was_extended_stays() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("CREATE {TABLE}"));
        let extend = |id| {
            ok(
                session,
                &format!("INSERT INTO t VALUES ({id}, '2001-01-01', 0); UPDATE t SET ts = now() WHERE id = {id} RETURNING id"),
            )
        };
        let extended: Vec<String> = beside(session, expire, || (0..30).flat_map(extend).collect());
        assert_eq!(ok(session, "SELECT id FROM t ORDER BY id"), extended);
    });
}

#[test]
fn nothing_expires_by_a_ttl_that_was_changed() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("CREATE {TABLE}"));
        for change in ["REMOVE TTL", "MODIFY TTL ts + INTERVAL 500 YEAR", "PAUSE TTL"].repeat(3) {
            ok(session, "TRUNCATE t; ALTER TABLE t MODIFY TTL ts + INTERVAL 1 DAY, RESUME TTL");
            beside(session, expire, || ok(session, &format!("ALTER TABLE t {change}; {}", fill(10))));
            assert_eq!(ok(session, COUNT), ["10"], "{change}");
        }
    });
}

#[test]
fn one_round_succeeds_beside_upserts_and_merges() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("CREATE {TABLE}"));
        for other in ["REPLACE INTO t VALUES (1, '2001-01-01', 1)", "OPTIMIZE TABLE t FULL"] {
            ok(session, &format!("TRUNCATE t; {}; OPTIMIZE TABLE t FLUSH", fill(20_000)));
            beside(session, |second| drop(ok(second, other)), || expire(session));
            assert_eq!(ok(session, "SELECT count(*), sum(id % 2) FROM t WHERE id > 1"), ["10000,0"], "{other}");
        }
    });
}

#[test]
fn a_backup_has_all_of_a_round_or_none_and_is_restored_paused() {
    embedded_and_on_leaves(|session| {
        let folder = tempfile::tempdir().unwrap();
        ok(session, &format!("CREATE {TABLE}; {}; OPTIMIZE TABLE t FLUSH", fill(1000)));
        let (before, during) = (folder.path().join("before"), folder.path().join("during"));
        ok(session, &format!("BACKUP DATABASE TO '{}'", before.display()));
        beside(session, expire, || ok(session, &format!("BACKUP DATABASE TO '{}'", during.display())));
        ok(
            session,
            &format!("RESTORE TABLE t AS b FROM '{}'; RESTORE TABLE t AS d FROM '{}'", before.display(), during.display()),
        );
        expire(session);
        assert_eq!(ok(session, "SELECT count(*) FROM b; SELECT count(*) IN (500, 1000) FROM d"), ["1000", "true"]);
        let restored = if session.store().cluster().is_some() {
            let database = session.store().database_name().to_owned();
            ok(session, &format!("RESTORE DATABASE {database} AS restored FROM '{}'; USE restored", before.display()));
            session.clone()
        } else {
            let (_, restored) = open(&folder.path().join("restored"), options());
            ok(&restored, &format!("RESTORE DATABASE FROM '{}'", before.display()));
            restored
        };
        expire(&restored);
        assert_eq!(ok(&restored, &format!("{COUNT}; ALTER TABLE t RESUME TTL")), ["1000"]);
        expire(&restored);
        assert_eq!(ok(&restored, COUNT), ["500"]);
    });
}

#[test]
fn expiry_respects_a_prepared_transaction() {
    let folder = tempfile::tempdir().unwrap();
    let (store, session) = open(folder.path(), options());
    ok(&session, &format!("CREATE {TABLE}; {}", fill(10)));
    let row = session.query("SELECT id, now()::TIMESTAMP, v FROM t WHERE id = 1", &Default::default()).unwrap();
    let row = row.batches.iter().find(|batch| batch.num_rows() > 0).unwrap();
    let mut update = store.database().begin();
    let address = update.duplicates("t", row, RowNames::default()).unwrap()[0].1;
    update.delete("t", &[address]).unwrap();
    update.insert("t", row, RowNames::default()).unwrap();
    let timestamp = update.prepare(7, 0).unwrap();
    let second = Session::new(session.store());
    std::thread::scope(|scope| {
        let expiry = scope.spawn(|| expire(&session));
        // Expiry takes locks only after a conflict. The probe takes none, and cannot commit before the prepared transaction.
        wait_until("expiry has locked the row", || {
            assert!(!expiry.is_finished(), "expiry did not wait for the prepared transaction");
            let mut probe = store.database().begin();
            probe.delete("t", &[address]).unwrap();
            satisfies(probe.commit().unwrap_err(), |error| error.cause() == Cause::RowLocked)
        });
        assert_eq!(ok(&second, COUNT), ["10"]);
        store.database().resolve(7, Some(timestamp)).unwrap();
    });
    expire(&session);
    assert_eq!(ok(&session, "SELECT id FROM t WHERE id % 2 = 1"), ["1"]);
}
