//! The partitions of a leaf share their syncs and their calls to replicas.

use std::fs;
use std::path::Path;

use stoa_testing::{satisfies, wait_until};

use crate::binary::{fails, files, stoa};
use crate::faults::compile_library;
use crate::links::LinkedCluster;

const LEAVES: [usize; 2] = [1, 2];

/// Prints a line for each sync of a file or folder.
const TRACE_SYNCS: &str = r#"
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int fd) { syscall(SYS_write, 2, "fdatasync\n", 10); return syscall(SYS_fdatasync, fd); }
int fsync(int fd) { syscall(SYS_write, 2, "fsync\n", 6); return syscall(SYS_fsync, fd); }
"#;

fn start(variables: &[(&str, &str)]) -> LinkedCluster {
    let cluster = LinkedCluster::start(1, 2, "PARTITIONS 16 REDUNDANCY 2", variables);
    wait_until("the journals are on", || LEAVES.iter().all(|leaf| !files(&cluster.data(*leaf), "redo").is_empty()));
    cluster.ok("CREATE TABLE t (a BIGINT, SHARD KEY (a))");
    cluster
}

/// Changes every partition.
fn insert() -> String {
    format!("INSERT INTO t VALUES {}", Vec::from_iter((0..200).map(|row| format!("({row})"))).join(", "))
}

#[test]
fn a_commit_costs_syncs_and_calls_per_leaf() {
    let cluster = start(&[("LD_PRELOAD", &compile_library(TRACE_SYNCS))]);
    let syncs = || LEAVES.iter().map(|leaf| cluster.log(*leaf).matches("fdatasync").count()).sum::<usize>();
    let calls = || LEAVES.iter().map(|leaf| cluster.metric(*leaf, "stoa_replica_write_seconds_count")).sum::<f64>() as usize;
    let mut session = cluster.session(0);
    // Background work adds to the counts of some commits.
    wait_until("a commit takes four syncs and at most five calls", || {
        let before = (syncs(), calls());
        session.ok(&format!("{}; SELECT count(*) FROM t", insert()));
        satisfies((syncs() - before.0, calls() - before.1), |(syncs, calls)| *syncs == 4 && (1..=5).contains(calls))
    });
}

#[test]
fn only_the_first_segment_syncs_the_parents_of_its_folder() {
    let cluster = start(&[("LD_PRELOAD", &compile_library(TRACE_SYNCS))]);
    let syncs = || LEAVES.iter().map(|leaf| cluster.log(*leaf).matches("fsync\n").count()).sum::<usize>();
    let flush = || {
        let before = syncs();
        cluster.ok("INSERT INTO t VALUES (1); OPTIMIZE TABLE t FLUSH");
        syncs() - before
    };
    assert!(flush() >= 6);
    wait_until("each copy syncs one folder", || satisfies(flush(), |syncs| *syncs == 2));
}

#[test]
fn a_tiny_segment_is_rewritten_once_its_updates_are_flushed() {
    let cluster = start(&[]);
    cluster.ok("CREATE TABLE hot (k INT, a INT, n INT, SHARD KEY (k))");
    cluster.ok("INSERT INTO hot VALUES (1, 1, 0), (1, 2, 0); OPTIMIZE TABLE hot FLUSH");
    let first = files(&cluster.data(1), "segment");
    for _ in 0..10 {
        cluster.ok("UPDATE hot SET n = n + 1 WHERE a = 1");
    }
    assert_eq!(files(&cluster.data(1), "segment"), first);
    cluster.ok("OPTIMIZE TABLE hot FLUSH");
    wait_until("the segment is replaced", || !first[0].exists());
}

#[test]
fn the_journal_restores_unsynced_logs_and_ends_with_a_clean_stop() {
    let mut cluster = start(&[]);
    let logs = LEAVES.iter().flat_map(|leaf| files(&cluster.data(*leaf), "log"));
    let synced: Vec<_> = logs.map(|path| (fs::read(&path).unwrap(), path)).collect();
    cluster.ok(&insert());
    (0..3).for_each(|node| cluster.kill(node));
    let run = |command: &str, folder: &Path| stoa(&[command, "--data", folder.to_str().unwrap()]).output().unwrap();
    assert!(run("check", &cluster.data(1)).status.success());
    let (_, changed) = synced.iter().find(|(bytes, path)| fs::read(path).unwrap() != *bytes).unwrap();
    for (bytes, path) in &synced {
        fs::write(path, bytes).unwrap();
    }
    fails(&run("check", &cluster.data(1)), "replay the journal");
    fails(&run("inspect", changed.ancestors().nth(2).unwrap()), "replay the journal");
    (0..3).rev().for_each(|node| cluster.restart(node, &[]));
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), "n\n200\n");
    cluster.running[1].signal("TERM");
    cluster.running[1].0.wait().unwrap();
    assert!(files(&cluster.data(1), "redo").is_empty());
}
