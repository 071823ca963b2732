//! A crash at every sync of every kind of DDL leaves the database entirely old or entirely new.

use std::path::Path;
use std::sync::Arc;

use stoa_columnstore::disk::Disk;
use stoa_columnstore::{Database, Options, TableState};
use stoa_engine::{Embedded, Session};
use stoa_exec::Settings;

use super::{ok, run};
use crate::faulty_disk::FaultyDisk;

const SETUP: &str = "CREATE TABLE t (id SERIAL, a INT DEFAULT 1, b TEXT); INSERT INTO t (a, b) VALUES (10, '1'), (20, '2');
    CREATE TABLE u AS SELECT 5 AS x; CREATE VIEW v AS SELECT 1; CREATE VIEW w AS SELECT 2;
    CREATE TABLE gone (id SERIAL); DROP TABLE gone; CREATE DATABASE d; CREATE TABLE d.t (a INT)";

const STATEMENTS: [&str; 18] = [
    "CREATE TABLE n (id SERIAL, other SERIAL)",
    "CREATE TABLE n AS SELECT * FROM t",
    "CREATE OR REPLACE TABLE t (id SERIAL, z DATE)",
    "CREATE OR REPLACE TABLE t AS SELECT a + 1 AS a FROM t",
    "ALTER TABLE t ADD PRIMARY KEY (id), ADD UNIQUE (a)",
    "ALTER TABLE t ALTER a TYPE BIGINT, ALTER b TYPE INT, RENAME TO n",
    "ALTER TABLE u ADD id SERIAL, ADD g INT AS (x + 1), ADD r INT DEFAULT (floor(random()))",
    "ALTER TABLE t SORT KEY (b), SHARD KEY (a)",
    "ALTER TABLE t ALTER a SET NOT NULL, ADD CHECK (a > 0)",
    "ALTER TABLE t DROP id, RENAME a TO id, ADD c INT DEFAULT 3",
    "ALTER TABLE u MODIFY x BIGINT NOT NULL AUTO_INCREMENT",
    "RENAME TABLE t TO n, u TO t, n TO u",
    "DROP TABLE t, u",
    "UNDROP TABLE gone",
    "PURGE TABLE gone",
    "DROP DATABASE d",
    "DROP VIEW v, w",
    "TRUNCATE t",
];

fn open(disk: &Arc<FaultyDisk>, root: &Path) -> Session {
    let options = Options { default_partitions: 1, ..Options::default() };
    let database = Database::open_on(disk.clone(), root, options, Box::new(())).unwrap();
    Session::new(Arc::new(Embedded::with_database(database, Settings::default(), 1, 1 << 28).unwrap()))
}

fn prepared(seed: u64, root: &Path) -> (Arc<FaultyDisk>, Session) {
    let disk = FaultyDisk::new(seed);
    disk.create_folder(root).unwrap();
    root.ancestors().for_each(|folder| disk.sync_folder(folder).unwrap());
    let session = open(&disk, root);
    ok(&session, SETUP);
    (disk, session)
}

fn contents(session: &Session) -> Vec<String> {
    let mut all: Vec<String> = session.store().views().into_iter().map(|(name, _)| name).collect();
    for def in session.store().tables() {
        assert_eq!(def.state(), TableState::Live);
        all.extend(ok(session, &format!("SHOW CREATE TABLE {0}; SELECT * FROM {0} ORDER BY 1", def.name)));
    }
    all.extend(session.store().databases());
    all.push(session.store().recycle_bin().unwrap().entries().len().to_string());
    all
}

#[test]
fn a_crash_at_any_sync_leaves_the_old_or_the_new_state() {
    let folder = tempfile::tempdir().unwrap();
    for statement in STATEMENTS {
        let (_, session) = prepared(0, folder.path());
        let old = contents(&session);
        ok(&session, statement);
        let new = contents(&session);
        // The process ends with everything that it wrote, or the machine loses power.
        for restart in [FaultyDisk::kill, FaultyDisk::crash] {
            for syncs in 0.. {
                let (disk, session) = prepared(syncs, folder.path());
                disk.kill_after_syncs(Some(syncs));
                let acknowledged = run(&session, statement).is_ok();
                disk.kill_after_syncs(None);
                let found = contents(&open(&restart(&disk), folder.path()));
                assert!(found == new || found == old && !acknowledged, "{statement}, after {syncs} syncs: {found:#?}");
                if acknowledged {
                    assert!(syncs > 0, "{statement} was never interrupted");
                    break;
                }
            }
        }
    }
}

#[test]
fn shredded_json_survives_a_crash_at_any_sync() {
    let folder = tempfile::tempdir().unwrap();
    // The two segments have different paths, so that a merge must shred them again.
    let insert = |key: &str| format!("INSERT INTO e SELECT json_object('n', i, '{key}', i % 3) FROM range(1100) r (i)");
    let read = |session: &Session| ok(session, "SELECT j::TEXT, j->>'a', j->>'b' FROM e WHERE j.n < 20 ORDER BY 1");
    let flush = "OPTIMIZE TABLE e FLUSH";
    let setup = format!("CREATE TABLE e (j JSON); {}; {flush}", insert("a"));
    for syncs in 0.. {
        let (disk, session) = prepared(syncs, folder.path());
        ok(&session, &setup);
        disk.kill_after_syncs(Some(syncs));
        let inserted = run(&session, &insert("b")).is_ok();
        let merged = inserted && run(&session, &format!("{flush}; OPTIMIZE TABLE e FULL")).is_ok();
        disk.kill_after_syncs(None);
        let session = open(&disk.crash(), folder.path());
        let found = read(&session);
        let keys = if inserted || found.len() > 20 { 2 } else { 1 };
        let rows = |n: i32| [format!(r#"{{"n":{n},"a":{0}}},{0},"#, n % 3), format!(r#"{{"n":{n},"b":{0}}},,{0}"#, n % 3)];
        let mut expected: Vec<_> = (0..20).flat_map(|n| rows(n).into_iter().take(keys)).collect();
        expected.sort();
        assert_eq!(found, expected, "after {syncs} syncs");
        if merged {
            assert!(syncs > 0 && ok(&session, "EXPLAIN ANALYZE SELECT j FROM e").concat().contains("j (shredded)"));
            break;
        }
    }
}
