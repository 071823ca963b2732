//! Segment files after expiry and deletes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use stoa_columnstore::Options;
use stoa_engine::{Embedded, Session, TtlOptions};
use stoa_exec::Settings;
use stoa_testing::wait_until;

use super::{COUNT, OLD, TABLE, expire};
use crate::binary::files;
use crate::ddl::{ok, options};

const DELETED: &str = "SELECT sum(deleted_rows_count) FROM information_schema.stored_segments";

pub fn open(folder: &Path, options: Options) -> (Arc<Embedded>, Session) {
    let store = Arc::new(Embedded::open(folder, options, Settings::default(), 1, 64 << 20).unwrap());
    (store.clone(), Session::new(store))
}

/// Reading any value of the damaged files would fail.
#[test]
fn expired_segments_go_unread() {
    let folder = tempfile::tempdir().unwrap();
    let options = || Options { default_partitions: 1, segment_rows: 100_000, ..options() };
    {
        let (_, session) = open(folder.path(), options());
        let rows = format!("SELECT {OLD} + (i * 7919 % 1000003) * INTERVAL 1 SECOND AS ts FROM generate_series(1, 500000) g(i)");
        ok(&session, &format!("CREATE TABLE t TTL ts + INTERVAL 30 DAY AS {rows}"));
    }
    let segments = files(folder.path(), "segment");
    assert_eq!(segments.len(), 5);
    segments.iter().for_each(|file| crate::faults::flip_bit(file, |length| length / 2));
    let session = Session::new(Arc::new(Embedded::open(folder.path(), options(), Settings::default(), 1, 3 << 20).unwrap()));
    expire(&session);
    assert_eq!(ok(&session, COUNT), ["0"]);
    wait_until("the files are deleted", || files(folder.path(), "segment").is_empty());
}

#[test]
fn optimize_and_age_reclaim_a_single_deleted_row() {
    let folder = tempfile::tempdir().unwrap();
    {
        let (_, session) = open(folder.path(), options());
        ok(&session, "CREATE TABLE t AS SELECT i FROM generate_series(1, 1000) g(i); OPTIMIZE TABLE t FLUSH");
        assert_eq!(ok(&session, &format!("DELETE FROM t WHERE i = 1; {DELETED}; OPTIMIZE TABLE t; {DELETED}")), ["1", "0"]);
        ok(&session, "DELETE FROM t WHERE i = 2");
    }
    let (store, session) = open(folder.path(), Options { reclaim_age: Duration::from_secs(1), ..options() });
    store.configure_ttl(TtlOptions { interval: Duration::from_millis(1), ..TtlOptions::default() });
    wait_until("the row is reclaimed", || ok(&session, DELETED) == ["0"]);
    assert_eq!(ok(&session, COUNT), ["998"]);
}

#[test]
fn merges_stay_within_time_windows() {
    let folder = tempfile::tempdir().unwrap();
    let (store, session) = open(folder.path(), Options { default_partitions: 1, ..options() });
    let segments = || store.database().table("t").unwrap().partitions[0].segments.len();
    let insert = |first: u32, time: &str| {
        let rows = format!("SELECT {first} + i, {time}, -i FROM generate_series(0, 99) g(i)");
        ok(&session, &format!("INSERT INTO t {rows}; OPTIMIZE TABLE t FLUSH; OPTIMIZE TABLE t"));
    };
    ok(&session, &format!("CREATE {TABLE} SORT KEY (v); ALTER TABLE t PAUSE TTL"));
    (0..16).for_each(|n| insert(n * 100, &format!("{OLD} + INTERVAL {} WEEK", n % 2)));
    assert_eq!(segments(), 2);
    insert(2000, &format!("{OLD} + nullif(i % 4, 3) * INTERVAL 1 WEEK"));
    // Its delete has to follow the row to its new segment.
    let writer = Session::new(store.clone());
    ok(&writer, "BEGIN; DELETE FROM t WHERE id = 2041");
    ok(&session, "OPTIMIZE TABLE t FULL");
    assert_eq!(ok(&writer, "COMMIT; SELECT count(*), count(*) FILTER (WHERE id = 2041) FROM t"), ["1699,0"]);
    assert_eq!(segments(), 4);
    insert(3000, &format!("{OLD} + i * INTERVAL 1 YEAR"));
    ok(&session, "OPTIMIZE TABLE t FULL");
    assert!((12..=24).contains(&segments()), "{}", segments());
}
