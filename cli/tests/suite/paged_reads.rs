//! Statements that meet pages which are not loaded yet, or are damaged.

use std::fs;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use stoa_columnstore::{FileFingerprint, Integrity, Options, RepairSource};
use stoa_engine::{Embedded, Session};
use stoa_error::{Failure, FailureKind};
use stoa_exec::Settings;

use crate::binary::files;
use crate::ddl::{ok, options, run};

fn open(folder: &Path, integrity: Integrity) -> Session {
    let options = Options { default_partitions: 1, integrity, ..options() };
    Session::new(Arc::new(Embedded::open(folder, options, Settings::default(), 1, 1 << 28).unwrap()))
}

/// One segment, most of which is the first column.
fn create(folder: &Path) {
    let rows = "SELECT md5(CAST(i AS TEXT)), i * 7919 % 40009, i FROM range(40000) g(i)";
    let create = "CREATE TABLE t (s TEXT, id INT PRIMARY KEY, i INT, SORT KEY (i), KEY (s))";
    ok(&open(folder, Integrity::default()), &format!("{create}; INSERT INTO t {rows}; OPTIMIZE TABLE t FLUSH"));
}

#[test]
fn a_lookup_that_must_not_wait_declines_until_its_pages_are_loaded() {
    let folder = tempfile::tempdir().unwrap();
    create(folder.path());
    let (session, indexes) = (open(folder.path(), Integrity::default()), files(folder.path(), "index"));
    let lookup = |row: u32| format!("SELECT s FROM t WHERE id = {}", row * 7919 % 40009);
    let is_answered = |row: u32| session.look_up_text(&lookup(row), |_| ()).is_some();
    let load = |row: u32| {
        stoa_testing::wait_until("a lookup finds its pages loaded", || ok(&session, &lookup(row)).len() == 1 && is_answered(row));
    };
    load(1);
    for row in [10_000, 20_000, 39_000] {
        assert!(!is_answered(row), "{row}");
        load(row);
    }
    assert_eq!(files(folder.path(), "index"), indexes);
}

/// It is unavailable until it has the file.
#[derive(Default)]
struct Replica(OnceLock<Vec<u8>>);

impl RepairSource for Replica {
    fn fetch(&self, _: &Path, _: FileFingerprint, accept: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), Failure> {
        accept(self.0.get().ok_or_else(|| Failure::new(FailureKind::Retryable, "the replica is starting".to_owned()))?);
        Ok(())
    }
}

#[test]
fn a_page_that_awaits_repair_is_a_retryable_error() {
    let (folder, replica) = (tempfile::tempdir().unwrap(), Arc::new(Replica::default()));
    create(folder.path());
    let path = &files(folder.path(), "segment")[0];
    let good = fs::read(path).unwrap();
    let mut bad = good.clone();
    bad[good.len() / 8..good.len() / 2].fill(0x55);
    fs::write(path, bad).unwrap();
    let session = open(folder.path(), Integrity::with_source(replica.clone()));
    // The first query tests its candidates while the segment is prepared, the second while it is scanned.
    let ids = Vec::from_iter((1..10).map(|at| (at * 4000 * 7919 % 40009).to_string())).join(", ");
    let queries = [format!("SELECT count(*) FROM t WHERE id IN ({ids}) AND s <> '5'"), "SELECT sum(length(s)) FROM t".into()];
    for query in &queries {
        let error = run(&session, query).unwrap_err();
        assert_eq!(error.kind(), FailureKind::Retryable, "{error}");
    }
    replica.0.set(good).unwrap();
    stoa_testing::wait_until("the file is repaired", || run(&session, &queries[0]).is_ok());
    assert_eq!(ok(&session, &queries.join("; ")), ["9", "1280000"]);
}
