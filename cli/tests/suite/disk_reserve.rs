//! SQL alone frees a full disk.

use std::process::Command;

use stoa_columnstore::{CopyReceiver, Database, FileReceiver, Options};
use stoa_testing::wait_until;

use crate::binary::{files, stoa};
use crate::full_disk::{SmallNode, many};
use crate::links::LinkedCluster;
use crate::nodes::{Cluster, succeeded};
use crate::small_disk::SmallDisk;

const TABLE: &str = "CREATE TABLE d.t (id BIGINT AUTO_INCREMENT, v DOUBLE, SHARD KEY (id)); \
    INSERT INTO d.t (v) SELECT random() FROM generate_series(1, 200000); OPTIMIZE TABLE d.t FLUSH";
const REMEDIES: [&str; 6] = [
    "DELETE FROM d.t",
    "TRUNCATE TABLE d.t",
    "DROP TABLE d.t",
    "DROP TABLE d.t PURGE",
    "DROP DATABASE d",
    "DROP DATABASE d PURGE",
];

fn check_remedies(disk: &SmallDisk, sql: &dyn Fn(&str) -> Result<String, String>) {
    sql("CREATE TABLE other (a INT)").unwrap();
    for remedy in REMEDIES {
        sql(&format!("DROP DATABASE IF EXISTS d PURGE; CREATE DATABASE d; {TABLE}")).unwrap();
        disk.fill();
        let refusal = sql("INSERT INTO other VALUES (1)").unwrap_err();
        assert!(refusal.contains("reserved for deleting data"), "{refusal}");
        sql(remedy).unwrap_or_else(|error| panic!("{remedy}: {error}"));
        wait_until(&format!("writes resume after {remedy}"), || sql("INSERT INTO other VALUES (1)"));
        disk.make_room();
    }
}

/// Every statement is a restart.
#[test]
fn deletions_free_a_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::new(&folder.path().join("small"), 12) else { return };
    check_remedies(&disk, &|sql| {
        let enter = disk.enter();
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).arg(stoa(&[]).get_program()).args(["sql", "-c", sql, "--data"]).arg(disk.path().join("data"));
        succeeded(&command.output().unwrap())
    });
}

#[test]
#[ignore = "full tier"]
fn deletions_free_a_leaf() {
    let cluster = Cluster::start(1);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 12) else { return };
    cluster.ok(&format!("DROP DATABASE stoa PURGE; ADD LEAF '{}'; REMOVE LEAF '{}'", leaf.address(), cluster.address(1)));
    cluster.ok("CREATE DATABASE stoa PARTITIONS 1");
    check_remedies(&leaf.disk, &|sql| succeeded(&cluster.sql(sql)));
}

#[test]
fn a_leaf_deletes_only_the_table_whose_drop_it_missed() {
    let mut cluster = LinkedCluster::start(1, 1, "PARTITIONS 1 REDUNDANCY 1", &[]);
    for table in ["purged", "recyclable", "live"] {
        cluster.ok(&format!("CREATE TABLE {table} AS SELECT 1 AS a; OPTIMIZE TABLE {table} FLUSH"));
    }
    cluster.kill(1);
    cluster.ok("DROP TABLE purged PURGE; DROP TABLE recyclable");
    assert_eq!(files(&cluster.data(1), "segment").len(), 3);
    cluster.kill(0);
    cluster.restart(0, &[]);
    cluster.restart(1, &[]);
    wait_until("the purged table is deleted", || files(&cluster.data(1), "segment").len() == 2);
    assert_eq!(cluster.session(0).ok("UNDROP TABLE recyclable; SELECT * FROM recyclable, live"), "1 1");
}

#[test]
fn a_new_leader_completes_the_drops_that_a_leaf_missed() {
    let mut cluster = LinkedCluster::start(3, 1, "PARTITIONS 1 REDUNDANCY 1", &[]);
    cluster.ok(
        "CREATE DATABASE purged PARTITIONS 2; CREATE DATABASE recyclable PARTITIONS 1; CREATE REFERENCE TABLE purged.r (a INT)",
    );
    for table in ["t", "purged.t", "recyclable.t"] {
        cluster.ok(&format!("CREATE TABLE {table} AS SELECT 1 AS a; OPTIMIZE TABLE {table} FLUSH"));
    }
    cluster.kill(3);
    cluster.ok("DROP TABLE t PURGE; DROP DATABASE purged PURGE; DROP DATABASE recyclable");
    let purged = cluster.data(3).join("databases/purged");
    assert!(purged.exists());
    cluster.kill(0);
    cluster.restart(3, &[]);
    wait_until("the purged database is deleted", || !purged.exists());
    wait_until("the purged table is deleted", || files(&cluster.data(3), "segment").len() == 1);
    assert_eq!(cluster.session(1).ok("UNDROP DATABASE recyclable; SELECT * FROM recyclable.t"), "1");
}

#[test]
fn an_older_catalog_deletes_nothing_that_it_does_not_know() {
    let mut cluster = LinkedCluster::start(1, 1, "PARTITIONS 1 REDUNDANCY 1", &[]);
    cluster.ok("CREATE TABLE purged AS SELECT 1 AS a; OPTIMIZE TABLE purged FLUSH");
    cluster.ok("CREATE TABLE live (a INT); DROP TABLE live PURGE; CREATE DATABASE d PARTITIONS 1; DROP DATABASE d PURGE");
    cluster.ok("CREATE DATABASE last PARTITIONS 1");
    let (purged, older) = (files(&cluster.data(1), "segment"), cluster.data(0).with_extension("older"));
    cluster.kill(0);
    assert!(Command::new("cp").arg("-a").arg(cluster.data(0)).arg(&older).status().unwrap().success());
    cluster.restart(0, &[]);
    cluster.ok("CREATE TABLE live AS SELECT 1 AS a; OPTIMIZE TABLE live FLUSH");
    cluster.ok("CREATE DATABASE d PARTITIONS 1; CREATE TABLE d.t AS SELECT 1 AS a; OPTIMIZE TABLE d.t FLUSH");
    let mut live = files(&cluster.data(1), "segment");
    live.retain(|file| !purged.contains(file));
    assert_eq!(live.len(), 2);
    cluster.kill(0);
    cluster.kill(1);
    std::fs::remove_dir_all(cluster.data(0)).unwrap();
    std::fs::rename(older, cluster.data(0)).unwrap();
    cluster.restart(0, &[]);
    // The missed drops show when the leaf has been searched.
    cluster.ok("DROP TABLE purged PURGE; DROP DATABASE last PURGE");
    cluster.restart(1, &[]);
    wait_until("the purged table is deleted", || !files(&cluster.data(1), "segment").contains(&purged[0]));
    wait_until("the purged database is deleted", || !cluster.data(1).join("databases/last").exists());
    assert_eq!(files(&cluster.data(1), "segment"), live);
    assert!(cluster.ok("EXPLAIN CLEAR ORPHAN DATABASES").contains("d_0"));
}

#[test]
fn a_full_replica_reaches_the_drop_behind_a_refused_insert() {
    let cluster = Cluster::start(1);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    cluster
        .ok(&format!("ADD LEAF '{}'; DROP DATABASE stoa PURGE; CREATE DATABASE stoa PARTITIONS 1 REDUNDANCY 2", leaf.address()));
    cluster.wait_for_replicas(1);
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY, b VARCHAR(1000))");
    leaf.disk.fill();
    let falls_out = (0..100).any(|batch| {
        cluster.ok(&many(batch * 100));
        !cluster.ok("SHOW PARTITIONS").contains(",Slave")
    });
    assert!(falls_out);
    cluster.ok("DROP TABLE t PURGE");
    cluster.wait_for_replicas(1);
}

/// Replicas with the tables `kept` and `old` miss the segments of `missed`. Returns whether they deleted their old copies first.
fn check_resync(partitions: usize, remedy: &str) -> Option<bool> {
    let cluster = Cluster::start(1);
    cluster.ok(&format!("DROP DATABASE stoa PURGE; CREATE DATABASE stoa PARTITIONS {partitions} REDUNDANCY 1"));
    let leaf = SmallNode::leaf(&cluster, "small", 16)?;
    cluster.ok(&format!("ADD LEAF '{}'; ALTER DATABASE stoa REDUNDANCY 2", leaf.address()));
    cluster.wait_for_replicas(partitions);
    let load = |table: &str, rows: u32| {
        cluster.ok(&format!(
            "CREATE TABLE {table} AS SELECT random() AS v FROM generate_series(1, {rows}); OPTIMIZE TABLE {table} FLUSH"
        ));
    };
    load("kept", 300_000);
    load("old", 600_000);
    leaf.disk.fill();
    load("missed", 300_000);
    assert!(!cluster.ok("SHOW PARTITIONS").contains(",Slave"));
    cluster.ok(remedy);
    cluster.wait_for_replicas(partitions);
    let query = "SELECT count(*), min(v), max(v) FROM (SELECT v FROM kept UNION ALL SELECT v FROM missed) AS both_tables";
    let expected = cluster.ok(query);
    cluster.signal(1, "KILL");
    assert_eq!(cluster.ok(query), expected);
    Some(crate::operations::log(&cluster, "small").contains("deletes_first=true"))
}

#[test]
fn a_full_replica_skips_a_segment_that_was_deleted() {
    assert_ne!(check_resync(1, "TRUNCATE TABLE missed"), Some(true));
}

#[test]
fn a_full_replica_takes_a_segment_in_place_of_a_dropped_table() {
    assert_ne!(check_resync(1, "DROP TABLE old PURGE"), Some(false));
}

#[test]
#[ignore = "full tier"]
fn every_deletion_frees_full_replicas() {
    for remedy in
        ["DELETE FROM old", "DELETE FROM old WHERE v < 0.8", "DELETE FROM missed", "TRUNCATE TABLE old", "DROP TABLE old"]
    {
        check_resync(2, remedy);
    }
}

#[test]
fn an_interrupted_copy_is_deleted_when_a_master_connects() {
    let mut cluster = LinkedCluster::start(1, 2, "PARTITIONS 1 REDUNDANCY 2", &[]);
    let home = cluster.data(2).join("databases/stoa");
    // The replica may have begun with a full copy.
    let unfinished = ["0-1.part", "0-2.part"].map(|name| home.join(name));
    for folder in &unfinished {
        std::fs::create_dir(folder).unwrap();
    }
    cluster.kill(0);
    cluster.kill(1);
    cluster.restart(1, &[]);
    cluster.restart(0, &[]);
    wait_until("the interrupted copy is deleted", || unfinished.iter().any(|folder| !folder.exists()));
}

#[test]
fn received_files_use_no_more_of_the_reserve_than_records() {
    const NAME: &str = "tables/1/0/1.segment";
    const DISK_KIB: usize = 8 << 10;
    const RESERVE_KIB: usize = DISK_KIB / 8;
    let folder = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::new(&folder.path().join("small"), 8) else { return };
    let kib_left =
        |mut file: FileReceiver| DISK_KIB - 4 * (0..DISK_KIB / 4).take_while(|_| file.write(&[1; 4096]).is_ok()).count();
    let copy = disk.outside_path().join("copy");
    assert!(kib_left(CopyReceiver::begin(&copy, false).unwrap().file(NAME).unwrap()) >= RESERVE_KIB);
    assert!(!copy.exists());
    let replica = Database::open(disk.outside_path().join("replica"), Options::default()).unwrap();
    assert!(kib_left(replica.receive_file(NAME).unwrap()) >= RESERVE_KIB / 4);
}
