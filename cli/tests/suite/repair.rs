//! Damaged files are repaired, and never spread.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use stoa_columnstore::{CopyReceiver, Database, Options, Reads};
use stoa_testing::wait_until;

use crate::binary::{fails, files, stoa};
use crate::faults::{flip_bit, truncate};
use crate::nodes::{Cluster, Node, text};
use crate::operations::{log, page, pages, value};

const SUMS: &str = "SELECT count(*), sum(id), sum(v) FROM t";
const CREATE: &str = "TABLE t (id BIGINT, v BIGINT)";

/// Adds a segment that is large enough to be mapped.
fn fill(from: u32) -> String {
    let rows = format!("SELECT i, i * i * i % 1000000007 FROM generate_series({from}, {from} + 19999) g(i)");
    format!("INSERT INTO t {rows}; OPTIMIZE TABLE t FLUSH")
}

/// A cluster of two leaves with one partition; the node numbers of its master and its replica.
fn start(scrub_rate: &str) -> (Cluster, usize, usize) {
    let variables = [
        ("STOA_METRICS", "127.0.0.1:0"),
        ("STOA_SCRUB_RATE", scrub_rate),
        ("STOA_SCRUB_INTERVAL", "1"),
        ("STOA_SEGMENT_ROWS", "65536"),
    ];
    let cluster = Cluster::start_with(1, 2, &variables);
    cluster.ok("DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 1 REDUNDANCY 2");
    cluster.wait_for_replicas(1);
    let first_leads = cluster.ok("SHOW PARTITIONS").contains(&format!("{},Master", cluster.address(1).replace(':', ",")));
    if first_leads { (cluster, 1, 2) } else { (cluster, 2, 1) }
}

/// Adds a leaf to each availability group, so that either of the first two can be removed.
fn add_leaves(cluster: &Cluster) -> [Node; 2] {
    [1, 2].map(|group| {
        let data = cluster.path().join(format!("added{group}"));
        let args = ["leaf", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0"];
        let leaf = Node::start(cluster, &args, &data.with_extension("log"));
        cluster.ok(&format!("ADD LEAF '{}' INTO GROUP {group}", leaf.address));
        leaf
    })
}

/// A segment file and its original content.
struct File(PathBuf, Vec<u8>);

impl File {
    fn all(cluster: &Cluster, node: usize) -> Vec<File> {
        let mut paths = files(&cluster.data(node), "segment");
        paths.sort();
        paths.into_iter().filter_map(|path| Some(File(path.clone(), fs::read(path).ok()?))).collect()
    }

    fn flip(&self) {
        flip_bit(&self.0, |length| length / 2);
    }

    fn is_healthy(&self) -> bool {
        fs::read(&self.0).is_ok_and(|bytes| bytes == self.1)
    }
}

#[test]
fn statements_repair_what_they_read_and_moves_keep_the_healthy_copy() {
    let (cluster, master, replica) = start("0");
    cluster.ok(&format!("CREATE {CREATE}; {}; {}", fill(0), fill(20_000)));
    let (expected, ours, theirs) = (cluster.ok(SUMS), File::all(&cluster, master), File::all(&cluster, replica));
    theirs[1].flip();
    for damage in [File::flip, |file: &File| truncate(&file.0, |length| length / 3)] {
        damage(&ours[0]);
        assert!(cluster.ok(&format!("BEGIN; {SUMS}; COMMIT")).contains(&expected));
        assert!(ours[0].is_healthy());
    }
    let leaf = format!("leaf{master}");
    assert!(log(&cluster, &leaf).contains("repaired a damaged file"));
    assert_eq!(value(&page(&pages(&cluster, &leaf), "GET /metrics").1, "stoa_repaired_files_total"), 2.0);

    fs::remove_file(&ours[0].0).unwrap();
    let report = cluster.ok("CHECK TABLE t");
    assert!(report.matches("repaired: ").count() == 2 && report.ends_with("stoa.t,check,status,OK\n"), "{report}");
    assert!(ours.iter().chain(&theirs).all(File::is_healthy));

    ours[1].flip();
    cluster.ok("OPTIMIZE TABLE t FULL");
    assert_eq!(cluster.ok(SUMS), expected);

    let merged = File::all(&cluster, master).pop().unwrap();
    let _added = add_leaves(&cluster);
    merged.flip();
    cluster.ok(&format!("REMOVE LEAF '{}'", cluster.address(master)));
    assert_eq!(cluster.ok("CHECK TABLE t").lines().nth(1), Some("stoa.t,check,status,OK"));
    assert_eq!(cluster.ok(SUMS), expected);
}

/// The log has only the changed column of an update of these rows.
const WIDE_ROWS: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT, body TEXT);
    INSERT INTO t SELECT i, 0, (SELECT string_agg(md5(concat(i, '-', k)), '') FROM range(100) h(k)) FROM range(300) g(i);
    OPTIMIZE TABLE t FLUSH";
const DIGEST: &str = "SELECT md5(string_agg(concat(id, v, body), '' ORDER BY id)) FROM t";

fn assert_replica_has_the_same_rows(cluster: &Cluster, master: usize) {
    let expected = cluster.ok(DIGEST);
    cluster.signal(master, "KILL");
    cluster.wait_for_failover(master);
    wait_until("the replica answers", || cluster.sql(DIGEST).status.success());
    assert_eq!(cluster.ok(DIGEST), expected);
}

#[test]
fn a_replica_repairs_the_file_from_which_it_completes_an_update() {
    let (cluster, master, replica) = start("0");
    cluster.ok(WIDE_ROWS);
    let file = &File::all(&cluster, replica)[0];
    let overwrite = |file: &File| fs::write(&file.0, vec![7; file.1.len()]).unwrap();
    // The later updates use pages that were verified before.
    for (id, damage) in (1..).zip([|file: &File| fs::remove_file(&file.0).unwrap(), overwrite, overwrite]) {
        damage(file);
        cluster.ok(&format!("UPDATE t SET v = v + 1 WHERE id = {id}"));
        wait_until("the file is repaired", || file.is_healthy());
    }
    cluster.wait_for_replicas(1);
    assert_replica_has_the_same_rows(&cluster, master);
}

#[test]
fn a_replica_is_copied_again_if_an_update_needs_a_file_that_no_leaf_has() {
    let (cluster, master, replica) = start("0");
    // A replica whose last record adds a removed segment gets a full copy in any case.
    cluster.ok(&format!("{WIDE_ROWS}; DELETE FROM t WHERE id = 1"));
    cluster.signal(replica, "KILL");
    cluster.wait_for_failover(replica);
    fs::remove_file(&File::all(&cluster, replica)[0].0).unwrap();
    cluster.ok("UPDATE t SET v = v + 1 WHERE id = 7");
    wait_until("the table is emptied", || cluster.sql("TRUNCATE t").status.success());
    cluster.ok("INSERT INTO t VALUES (1, 2, 'new')");
    cluster.start_again();
    cluster.wait_for_replicas(1);
    assert_replica_has_the_same_rows(&cluster, master);
}

#[test]
fn a_load_whose_new_file_is_damaged_fails_or_is_repaired() {
    let (cluster, master, _) = start("0");
    cluster.ok(&format!("CREATE {CREATE}; INSERT INTO t VALUES (1, 2)"));
    let (before, client) = (cluster.ok(SUMS), cluster.client());
    let values: ArrayRef = Arc::new(Int64Array::from_iter_values((0..140_000).map(|n| n * n * n % 99_991)));
    let mut load = client.load("t").unwrap();
    load.push(&RecordBatch::try_from_iter([("id", values.clone()), ("v", values)]).unwrap()).unwrap();
    let written = || File::all(&cluster, master).into_iter().find(|file| file.1.len() > 100_000);
    wait_until("a segment is written", || written().is_some());
    written().unwrap().flip();
    // A file is staged as soon as it is written, so the replica may have a healthy copy already.
    if load.finish().is_ok() {
        let sum: i64 = (0..140_000).map(|n| n * n * n % 99_991).sum();
        assert!(cluster.ok(SUMS).ends_with(&format!("140001,{},{}\n", sum + 1, sum + 2)));
    } else {
        assert_eq!(cluster.ok(SUMS), before);
    }
    cluster.wait_for_replicas(1);
    assert!(cluster.ok("CHECK TABLE t").ends_with("stoa.t,check,status,OK\n"));
}

#[test]
fn the_scrubber_repairs_replicas_and_reports_what_has_no_healthy_copy() {
    let (cluster, master, replica) = start("16MiB");
    cluster.ok(&format!("CREATE {CREATE}; {}; CREATE TABLE u (a INT)", fill(0)));
    let (expected, ours, theirs) = (cluster.ok(SUMS), &File::all(&cluster, master)[0], &File::all(&cluster, replica)[0]);
    // Padding, which no checksum covers.
    flip_bit(&theirs.0, |_| 40);
    wait_until("the replica is repaired", || theirs.is_healthy());

    cluster.signal(replica, "STOP");
    ours.flip();
    theirs.flip();
    cluster.signal(replica, "CONT");
    cluster.fails(SUMS, "no online leaf has a healthy copy");
    cluster.fails("OPTIMIZE TABLE t FULL", "is damaged");
    assert!(cluster.ok("CHECK TABLE t, u").ends_with("stoa.t,check,error,Corrupt\nstoa.u,check,status,OK\n"));
    assert!(cluster.ok("SHOW LEAVES").contains("1 damaged or unreadable file"));
    for node in ["coordinator1", "leaf1"] {
        wait_until(node, || page(&pages(&cluster, node), "GET /health").1.contains("1 damaged or unreadable file"));
    }
    let _added = add_leaves(&cluster);
    cluster.fails(&format!("REMOVE LEAF '{}'", cluster.address(master)), "is damaged");

    fs::write(&theirs.0, &theirs.1).unwrap();
    wait_until("the master is repaired", || ours.is_healthy());
    assert_eq!(cluster.ok(SUMS), expected);
}

#[test]
fn directories_that_are_deleted_under_a_running_leaf_are_repaired() {
    let (cluster, master, replica) = start("16MiB");
    cluster.ok(&format!("CREATE {CREATE}; {}; INSERT INTO t VALUES (1, 2)", fill(0)));
    let expected = cluster.ok(SUMS);
    for node in [master, replica] {
        let file = &File::all(&cluster, node)[0];
        fs::rename(cluster.data(node).join("databases/stoa"), cluster.path().join(format!("deleted{node}"))).unwrap();
        if node == master {
            wait_until("the scrubber repairs the copy", || file.is_healthy());
        }
        assert!(cluster.ok("CHECK TABLE t").ends_with("status,OK\n"));
    }
    cluster.signal_all(&[master, replica], "KILL");
    cluster.start_again();
    assert_eq!(cluster.ok(SUMS), expected);
}

#[test]
fn a_copy_that_cannot_be_opened_still_provides_its_segments() {
    let (cluster, master, replica) = start("0");
    cluster.ok(&format!("CREATE {CREATE}; {}", fill(0)));
    let (expected, ours, theirs) = (cluster.ok(SUMS), &File::all(&cluster, master)[0], &File::all(&cluster, replica)[0]);
    cluster.stop();
    ours.flip();
    truncate(&theirs.0.ancestors().nth(4).unwrap().join("manifest"), |_| 0);
    cluster.start_again();
    wait_until("the file is repaired", || text(&cluster.sql(SUMS)) == expected);
    cluster.wait_for_replicas(1);
}

#[test]
fn reference_tables_are_repaired_even_if_their_files_differ() {
    let (cluster, master, replica) = start("0");
    cluster.ok(&format!("CREATE REFERENCE {CREATE}; {}", fill(0)));
    let (expected, file) = (cluster.ok(SUMS), &File::all(&cluster, master)[0]);
    file.flip();
    assert_eq!(cluster.ok(SUMS), expected);
    assert!(file.is_healthy());

    // A leaf that has missed a change gets all rows in one new segment.
    let other = cluster.address(replica);
    cluster.ok(&format!("DETACH LEAF '{other}'; {}; ATTACH LEAF '{other}'", fill(20_000)));
    cluster.ok("DELETE FROM t WHERE id % 100 = 0; INSERT INTO t VALUES (-1, 5)");
    let expected = cluster.ok(SUMS);
    file.flip();
    assert_eq!(cluster.ok(SUMS), expected);
    wait_until("the damaged file is removed", || !file.0.exists());
    cluster.ok("UPDATE t SET v = v WHERE id < 10");
    cluster.stop();
    cluster.start_again();
    assert_eq!(cluster.ok(SUMS), expected);
}

#[test]
fn damage_of_the_only_copy_is_neither_copied_nor_backed_up() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let run = |sql: &str| {
        stoa(&["sql", "--data", data.to_str().unwrap(), "--format", "csv", "-c", sql])
            .env("STOA_PARTITIONS", "1")
            .output()
            .unwrap()
    };
    assert!(run(&format!("CREATE {CREATE}; {}", fill(0))).status.success());
    {
        // A streaming scan notices a change before it ends.
        let (database, reads) = (Database::open(&data, Options::default()).unwrap(), Reads::default());
        let table = database.table("t").unwrap();
        reads.add_scan(&table);
        let segment = table.segments().next().unwrap();
        assert!(segment.column(0).is_ok() && segment.column(1).is_ok() && reads.check().is_ok());
        flip_bit(segment.path(), |length| length / 2);
        wait_until("the scan fails", || reads.check().is_err());
    }
    assert!(text(&run("CHECK TABLE t")).contains("stoa.t,check,error,Corrupt"));
    fails(&run(&format!("BACKUP DATABASE TO '{}'", folder.path().join("backup").display())), "is damaged");

    let database = Database::open(&data, Options::default()).unwrap();
    let file = database.copy_source().files().remove(0);
    assert!(file.open().is_err());
    let mut receiver = CopyReceiver::begin(&folder.path().join("copy"), false).unwrap().file(&file.name).unwrap();
    receiver.write(&fs::read(&file.path).unwrap()).unwrap();
    assert!(receiver.finish().is_err());
}

#[test]
fn unreadable_files_are_replaced_or_read_from_memory() {
    let (cluster, master, _) = start("0");
    cluster.ok(&format!("CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT); {}", fill(0)));
    let lookups = "SELECT v FROM t WHERE id = 19000; ".repeat(5);
    let (expected, found, file) = (cluster.ok(SUMS), cluster.ok(&lookups), &File::all(&cluster, master)[0]);
    // The mapping of a truncated file raises SIGBUS, as a bad sector does.
    truncate(&file.0, |_| 0);
    assert_eq!(cluster.ok(&lookups), found);
    assert!(file.is_healthy());

    // A directory can be neither read nor replaced.
    truncate(&file.0, |_| 0);
    fs::remove_file(&file.0).unwrap();
    fs::create_dir(&file.0).unwrap();
    assert_eq!(cluster.ok(SUMS), expected);
    assert!(cluster.ok("CHECK TABLE t").contains("cannot store its replacement"));
    fs::remove_dir(&file.0).unwrap();
    wait_until("the file is stored", || file.is_healthy());
}

#[test]
fn check_table_repairs_manifests_and_logs_and_can_be_cancelled() {
    let (cluster, master, replica) = start("0");
    cluster.ok(&format!("CREATE {CREATE}"));
    let damages: [fn(PathBuf); 4] = [
        |copy| flip_bit(&copy.join("manifest"), |length| length / 2),
        |copy| fs::remove_file(copy.join("stoa.version")).unwrap(),
        |copy| flip_bit(files(&copy, "log").iter().max().unwrap(), |_| 50),
        |copy| truncate(files(&copy, "log").iter().max().unwrap(), |_| 0),
    ];
    for damage in damages {
        // Rows in memory would cause a checkpoint after some time.
        cluster.ok("INSERT INTO t VALUES (1, 2); OPTIMIZE TABLE t FLUSH");
        for node in [master, replica] {
            damage(File::all(&cluster, node)[0].0.ancestors().nth(4).unwrap().to_owned());
        }
        let report = cluster.ok("CHECK TABLE t");
        assert!(report.matches("repaired: ").count() == 2 && report.ends_with("status,OK\n"), "{report}");
    }
    cluster.signal_all(&[master, replica], "KILL");
    cluster.start_again();
    assert!(cluster.ok(SUMS).ends_with("\n4,4,8\n"));

    let long = format!("CHECK TABLE t{}", ",t".repeat(50_000));
    let check = cluster.command(&["sql", "-c", &long]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    wait_until("the check begins", || {
        let running = cluster.ok("SELECT id FROM information_schema.PROCESSLIST WHERE info LIKE 'CHECK%'");
        running.lines().nth(1).map(|id| cluster.ok(&format!("KILL QUERY {id}"))).is_some()
    });
    fails(&check.wait_with_output().unwrap(), "cancelled");
}
