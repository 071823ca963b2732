//! Retention by TTL, and the return of disk space after deletes. The DDL is tested in `slt/ttl.slt`.

mod calendar;
mod processes;
mod races;
mod space;

use std::time::Duration;

use stoa_engine::{Error, Outcome, Session, TtlOptions, TtlTimer};
use stoa_exec::{CancelToken, Progress};

use crate::ddl::{embedded_and_on_leaves, ok};

const TABLE: &str = "TABLE t (id BIGINT PRIMARY KEY, ts TIMESTAMP, v INT DEFAULT 0) TTL ts + INTERVAL 30 DAY";
const OLD: &str = "TIMESTAMP '2001-01-01'";
const COUNT: &str = "SELECT count(*) FROM t";

/// Runs one round.
fn expire(session: &Session) {
    let options = TtlOptions { interval: Duration::from_secs(1), ..TtlOptions::default() };
    assert!(TtlTimer::new(options, "").tick(&*session.store(), &drop, &CancelToken::default()));
}

/// Inserts the IDs from 1 to `rows`, of which the odd ones have expired.
fn fill(rows: u64) -> String {
    format!(
        "INSERT INTO t (id, ts) SELECT i, CASE WHEN i % 2 = 1 THEN {OLD} ELSE now()::TIMESTAMP END FROM generate_series(1, {rows}) g(i)"
    )
}

#[test]
fn only_expired_rows_go_and_their_keys_are_free() {
    embedded_and_on_leaves(|session| {
        for (kind, ty) in [("", "TIMESTAMP"), ("REFERENCE", "TIMESTAMPTZ"), ("", "DATE")] {
            ok(session, &format!("CREATE {kind} {}", TABLE.replace("TIMESTAMP", ty)));
            let rows = "(1, now() - INTERVAL 31 DAY), (2, now() - INTERVAL 28 DAY), (3, NULL), (4, now() + INTERVAL 99 YEAR)";
            ok(session, &format!("INSERT INTO t (id, ts) SELECT id, ts::{ty} FROM (VALUES {rows}) v(id, ts)"));
            expire(session);
            assert_eq!(ok(session, "SELECT id FROM t ORDER BY id"), ["2", "3", "4"], "{ty}");
            ok(session, "INSERT INTO t (id) VALUES (1); DROP TABLE t");
        }
    });
}

#[test]
fn local_times_expire_in_the_zone_of_the_ttl() {
    embedded_and_on_leaves(|session| {
        for zone in ["-08:00", "Asia/Tokyo"] {
            ok(session, &format!("SET TIME ZONE '{zone}'; CREATE {}", TABLE.replace("30 DAY", "1 HOUR")));
            ok(session, "INSERT INTO t (id, ts) VALUES (1, now() - INTERVAL 61 MINUTE), (2, now() - INTERVAL 50 MINUTE)");
            expire(session);
            assert_eq!(ok(session, "SELECT id FROM t; DROP TABLE t"), ["2"], "{zone}");
        }
    });
}

#[test]
fn the_ttl_follows_ddl_and_reads_back() {
    embedded_and_on_leaves(|session| {
        ok(
            session,
            "CREATE TABLE t (a INT, id BIGINT, ts TIMESTAMP, b DATE DEFAULT '2001-01-01') TTL ts + INTERVAL 1 MONTH TIME ZONE '+02'",
        );
        ok(session, &fill(10));
        ok(session, "ALTER TABLE t DROP a, RENAME ts TO \"Odd `\"\" name\", ADD PRIMARY KEY (id)");
        let shown = ok(session, "SHOW CREATE TABLE t");
        expire(session);
        assert_eq!(ok(session, COUNT), ["5"]);
        ok(session, &format!("DROP TABLE t; {}", &shown[0]["t,".len()..]));
        assert_eq!(ok(session, "SHOW CREATE TABLE t"), shown);
    });
}

#[test]
fn the_zero_date_never_expires() {
    embedded_and_on_leaves(|session| {
        for ty in ["DATE", "DATETIME"] {
            ok(session, &format!("CREATE OR REPLACE TABLE t (ts {ty}) TTL ts"));
            ok(session, "/* dialect: mysql */ INSERT INTO t VALUES ('0000-00-00'), ('0001-01-01')");
            expire(session);
            assert_eq!(ok(session, COUNT), ["1"]);
        }
    });
}

#[test]
fn alter_reports_the_rows_that_will_expire() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("CREATE DATABASE other; USE other; CREATE {TABLE}; {}; USE stoa", fill(10)));
        for (change, report) in [
            ("MODIFY TTL ts + INTERVAL 1 YEAR", ", 5 rows will expire"),
            (
                "ADD d DATE DEFAULT '2001-01-01', MODIFY TTL d, PAUSE TTL",
                ", 10 rows will expire; expiry is paused until RESUME TTL",
            ),
        ] {
            let mut check = |outcome| {
                assert!(matches!(outcome, Outcome::Done(message) if message.ends_with(report)), "{change}");
                Ok::<(), Error>(())
            };
            session
                .run(&format!("ALTER TABLE other.t {change}"), &CancelToken::default(), &Progress::default(), &mut check)
                .unwrap();
        }
        ok(session, "ALTER TABLE other.t RESUME TTL");
        expire(session);
        assert_eq!(ok(session, "SELECT count(*) FROM other.t"), ["0"]);
    });
}

#[test]
fn dropped_and_paused_tables_keep_their_rows() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("CREATE {TABLE}; {}; DROP TABLE t", fill(10)));
        expire(session);
        ok(session, "UNDROP TABLE t; ALTER TABLE t PAUSE TTL; ALTER TABLE t MODIFY TTL ts + INTERVAL 1 DAY");
        expire(session);
        assert_eq!(ok(session, &format!("{COUNT}; ALTER TABLE t RESUME TTL")), ["10"]);
        expire(session);
        assert_eq!(ok(session, COUNT), ["5"]);
    });
}
