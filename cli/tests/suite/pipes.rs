//! Loads from a named pipe, which a statement that restarts cannot read again.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use stoa_client::Cancelled;
use stoa_rpc::{Io, LeafPool, Security};
use stoa_testing::wait_until;

use crate::nodes::{Cluster, text};

/// Starts a load of 100 rows, and calls `meanwhile` before it gets them. A second attempt to open the pipe fails.
fn load(cluster: &Cluster, folder: &Path, target: &str, meanwhile: impl FnOnce()) -> Child {
    let path = folder.join("pipe.csv");
    assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
    let sql = format!("LOAD DATA INFILE '{}' {target}", path.display());
    let child = cluster.command(&["sql", "-c", &sql]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut pipe = File::options().write(true).open(&path).unwrap();
    fs::remove_file(path).unwrap();
    meanwhile();
    (0..100).for_each(|id| writeln!(pipe, "{id}").unwrap());
    child
}

#[test]
fn a_pipe_is_read_only_once() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(1, 2, &[("STOA_FILES", folder.path().to_str().unwrap())]);
    cluster.wait_for_replicas(2);
    cluster.ok("CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE u LIKE t");
    let completes = |load: Child, table: &str| {
        let output = load.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
        assert_eq!(cluster.ok(&format!("SELECT count(*) AS n FROM {table}")), "n\n100\n");
    };
    let client = cluster.client();
    let run = |sql: &str| client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).unwrap();

    run("BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO t VALUES (7)");
    let mut waiting = load(&cluster, folder.path(), "INTO TABLE t", || ());
    let pool = LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let leaves = [1, 2].map(|node| pool.leaf(&cluster.address(node)).unwrap());
    wait_until("the load waits for the lock", || {
        assert_eq!(waiting.try_wait().unwrap(), None, "the load did not wait for the lock");
        leaves.iter().any(|leaf| !leaf.lock_waits("stoa").unwrap().is_empty())
    });
    run("ROLLBACK");
    completes(waiting, "t");

    run("DELETE FROM t WHERE id > 50");
    completes(load(&cluster, folder.path(), "REPLACE INTO TABLE t", || run("ALTER TABLE t ADD COLUMN v INT FIRST")), "t");
    run("ALTER TABLE t DROP COLUMN v; SET ddl_wait_timeout = 20");
    let altered = load(&cluster, folder.path(), "REPLACE INTO TABLE t", || run("ALTER TABLE t SORT KEY (id)"));
    let message = text(&altered.wait_with_output().unwrap());
    assert!(message.contains("the pipe cannot be read again"), "{message}");

    completes(load(&cluster, folder.path(), "REPLACE INTO TABLE u", || cluster.signal(1, "KILL")), "u");
}
