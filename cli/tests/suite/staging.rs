//! Large writes whose transfers are stalled: nothing else waits for them, and they leave no files behind.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_testing::{satisfies, wait_until};

use crate::links::{Direction, LinkedCluster};

/// 1.4 MB for each of two partitions, in too few rows for a flush.
const ROWS: &str = "SELECT i, 0, rand(), rand(), rand() FROM generate_series(1, 120000) g(i)";
/// Part of every call that carries a segment file.
const FILE: &str = ".segment";

fn start() -> LinkedCluster {
    let cluster = LinkedCluster::start(1, 2, "PARTITIONS 2 REDUNDANCY 2", &[]);
    cluster.ok("CREATE TABLE large (k BIGINT, v BIGINT, a DOUBLE, b DOUBLE, c DOUBLE, SHARD KEY (k))");
    cluster.ok("CREATE TABLE small (k INT PRIMARY KEY, v INT); INSERT INTO small SELECT i, 0 FROM generate_series(1, 20) g(i)");
    cluster
}

/// Stalls the connections to a node that carry a marker, until it is dropped.
struct Stall {
    is_reached: Arc<AtomicBool>,
    is_over: Arc<AtomicBool>,
}

impl Stall {
    fn new(cluster: &LinkedCluster, node: usize, marker: &'static str) -> Stall {
        let stall = Stall { is_reached: Arc::default(), is_over: Arc::default() };
        let (is_reached, is_over) = (stall.is_reached.clone(), stall.is_over.clone());
        cluster.links[node].set_filter(move |_, direction, bytes| {
            if direction == Direction::Request && String::from_utf8_lossy(bytes).contains(marker) {
                is_reached.store(true, Ordering::SeqCst);
                wait_until("the stall ends", || is_over.load(Ordering::SeqCst));
            }
        });
        stall
    }

    fn wait(&self) {
        wait_until("a transfer stalls", || self.is_reached.load(Ordering::SeqCst));
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}

/// The number of complete and partial segment files under a path.
pub fn files(path: &Path) -> usize {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| files(&entry.path())).sum(),
        Err(_) => path.extension().is_some_and(|kind| kind == "segment" || kind == "part").into(),
    }
}

fn wait_for_files(cluster: &LinkedCluster, node: usize, count: usize) {
    wait_until("a leaf has the expected files", || satisfies(files(&cluster.data(node)), |found| *found == count));
}

#[test]
fn a_stalled_transfer_blocks_no_other_statement() {
    let mut cluster = start();
    let (mut writer, mut other) = (cluster.session(0), cluster.session(0));
    let small_updates = (0..12).map(|part| format!("UPDATE large SET v = 2 WHERE k % 12 = {part}"));
    let transaction = format!("BEGIN; {}", Vec::from_iter(small_updates).join("; "));
    for (before, statement, visible) in [
        ("SELECT 1", format!("INSERT INTO large {ROWS}").as_str(), "0 NULL"),
        ("SELECT 1", "UPDATE large SET v = 1", "120000 0"),
        (&transaction, "COMMIT", "120000 1"),
        ("SELECT 1", "OPTIMIZE TABLE large FULL", "120000 2"),
    ] {
        writer.ok(before);
        let stall = Stall::new(&cluster, 1, FILE);
        writer.send(statement);
        stall.wait();
        other.ok("UPDATE small SET v = v + 1");
        assert!(writer.is_waiting(), "{statement}");
        assert_eq!(other.ok("SELECT count(*), max(v) FROM large"), visible, "{statement}");
        drop(stall);
        let result = writer.result();
        assert!(!result.starts_with("error"), "{statement}: {result}");
    }
    assert!(cluster.metric(2, "stoa_staged_bytes_total") > 4e6);
    cluster.kill(2);
    assert_eq!(other.ok("SELECT count(*), min(v) FROM large"), "120000 2");
}

#[test]
fn staged_files_are_deleted_after_a_rollback_and_in_a_new_term() {
    let mut cluster = start();
    cluster.ok("DROP TABLE small PURGE");
    let (mut writer, begin) = (cluster.session(0), "BEGIN; INSERT INTO large SELECT * FROM large");
    writer.ok(&format!("INSERT INTO large {ROWS}"));
    writer.ok(begin);
    assert_eq!([1, 2].map(|node| files(&cluster.data(node))), [4, 4]);
    writer.ok("ROLLBACK");
    (1..=2).for_each(|node| wait_for_files(&cluster, node, 2));

    writer.ok(begin);
    cluster.kill(2);
    drop(writer);
    wait_for_files(&cluster, 1, 2);
    cluster.restart(2, &[]);
    wait_for_files(&cluster, 2, 2);
}

#[test]
fn a_write_can_be_cancelled_during_its_transfer_and_survives_a_failover() {
    let mut cluster = start();
    let (mut writer, mut other) = (cluster.session(0), cluster.session(0));
    let (id, insert) = (writer.ok("SELECT connection_id()"), format!("INSERT INTO large {ROWS}"));
    let first = Stall::new(&cluster, 1, FILE);
    writer.send(&insert);
    first.wait();
    other.ok(&format!("KILL QUERY {id}"));
    assert!(writer.result().starts_with("error 1317"));

    drop(first);
    writer.ok(&insert);
    let second = Stall::new(&cluster, 1, FILE);
    writer.send("UPDATE large SET v = v + 1");
    second.wait();
    cluster.kill(1);
    assert_eq!(writer.result(), "");
    assert_eq!(other.ok("SELECT count(*), sum(v) FROM large"), "120000 120000");
}

#[test]
fn stalled_rows_of_a_load_block_no_other_statement() {
    let cluster = start();
    cluster.ok("CREATE TABLE notes (k INT, note TEXT, SHARD KEY (k))");
    let (mut writer, stall) = (cluster.session(0), Stall::new(&cluster, 1, "PAYLOAD"));
    writer.send("INSERT INTO notes SELECT i, upper(concat(i, repeat('payload', 20))) FROM generate_series(1, 100000) g(i)");
    stall.wait();
    cluster.ok("CREATE TABLE other (k INT); UPDATE small SET v = v + 1");
    drop(stall);
    assert_eq!(writer.result(), "");
    assert_eq!(writer.ok("SELECT count(*) FROM notes"), "100000");
}
