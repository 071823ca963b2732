//! DDL in the session of a coordinator that does not lead: its locks, its lease and its privileges.

use std::process::{Child, Command, Stdio};

use stoa_testing::wait_until;

use crate::coordinators::leader;
use crate::nodes::{Cluster, Node, succeeded};

struct Three {
    cluster: Cluster,
    leader: usize,
    followers: [usize; 2],
}

impl Three {
    fn start(periods: &str) -> Three {
        let cluster = Cluster::with_periods(3, 1, periods);
        cluster.ok("CREATE TABLE t (x INT); INSERT INTO t VALUES (1); CREATE USER root IDENTIFIED BY 'secret'");
        let mut three = Three { cluster, leader: 0, followers: [1, 2] };
        for at in 0..3 {
            wait_until("the coordinator knows the user", || three.run(at, "root", "SELECT * FROM t"));
        }
        three.leader = wait_until("a coordinator leads", || {
            let listed = three.run(0, "root", "SHOW AGGREGATORS")?;
            let port = listed.split(' ').find(|line| line.contains(",leader,")).and_then(|line| line.split(',').nth(1));
            port.and_then(|port| (0..3).find(|at| three.cluster.address(*at).ends_with(&format!(":{port}")))).ok_or(listed)
        });
        three.followers = [1, 2].map(|step| (three.leader + step) % 3);
        three
    }

    fn command(&self, at: usize, user: &str, sql: &str) -> Command {
        let sql = format!("/* dialect: mysql */ {sql}");
        let mut command = self.cluster.command_at(&self.cluster.address(at), &["sql", "--format", "csv", "-c", &sql]);
        command.env("STOA_USER", user).env("STOA_PASSWORD", "secret").stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The lines of the result, separated by spaces.
    fn run(&self, at: usize, user: &str, sql: &str) -> Result<String, String> {
        finish(self.command(at, user, sql).spawn().unwrap())
    }

    fn ok(&self, at: usize, sql: &str) -> String {
        self.run(at, "root", sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Starts a statement on the first follower, and waits until a statement on the second one times out for the lock on `name`.
    fn begin(&self, name: &str, sql: &str) -> Child {
        let mut child = self.command(self.followers[0], "root", sql).spawn().unwrap();
        let probe = format!("SET statement_timeout = 500; DROP SEQUENCE {name}");
        wait_until("the statement holds its name", || {
            child.try_wait().unwrap().is_some() || self.run(self.followers[1], "root", &probe).unwrap_err().contains("timeout")
        });
        child
    }
}

fn finish(child: Child) -> Result<String, String> {
    succeeded(&child.wait_with_output().unwrap()).map(|lines| lines.lines().collect::<Vec<_>>().join(" "))
}

fn create(seconds: u32) -> String {
    format!("CREATE TABLE c AS SELECT x + sleep(x * {seconds}) AS x FROM t")
}

/// Rebuilds the table, and sleeps on its first row.
fn alter(seconds: u32) -> String {
    format!("ALTER TABLE t ALTER x TYPE BIGINT USING x * 10 + sleep((x = 1) * {seconds})")
}

#[test]
fn the_leader_rolls_back_for_a_follower_that_dies() {
    let three = Three::start("table_lease=10000");
    let clients = [three.begin("c", &create(600)), three.begin("t", &alter(600))];
    three.cluster.signal(three.followers[0], "KILL");
    for mut client in clients {
        client.kill().unwrap();
        client.wait().unwrap();
    }
    let sql = "INSERT INTO t VALUES (2); CREATE TABLE c AS SELECT sum(x) AS s FROM t; SELECT * FROM c";
    assert_eq!(three.ok(three.followers[1], sql), "s 3");
}

#[test]
fn statements_start_again_under_a_new_leader() {
    let three = Three::start("table_lease=10000");
    three.ok(three.leader, "CREATE TABLE u AS SELECT * FROM t");
    let clients = [three.begin("c", &create(5).replace("FROM t", "FROM u")), three.begin("t", &alter(4))];
    three.cluster.signal(three.leader, "KILL");
    for client in clients {
        finish(client).unwrap();
    }
    let sql = "INSERT INTO t VALUES (2); SELECT sum(t.x) AS t, sum(c.x) AS c FROM t, c";
    assert_eq!(three.ok(three.followers[0], sql), "t,c 12,2");
}

#[test]
fn a_silent_follower_cannot_commit_late() {
    let three = Three::start("table_lease=3000");
    let client = three.begin("t", &alter(4));
    three.cluster.signal(three.followers[0], "STOP");
    // It waits until the lease has ended, and the copy in the staged table lacks it.
    let inserted = three.run(three.leader, "root", "INSERT INTO t VALUES (2)");
    three.cluster.signal(three.followers[0], "CONT");
    inserted.unwrap();
    finish(client).unwrap();
    assert_eq!(three.ok(three.followers[0], "SELECT count(*) AS n, max(x) >= 10 AS converted FROM t"), "n,converted 2,true");
}

#[test]
fn coordinators_take_turns_on_a_name() {
    let cluster = Cluster::with(3, 1);
    leader(&cluster, &cluster.address(0));
    cluster.ok("CREATE TABLE n AS SELECT 0 AS x");
    let sql = "CREATE OR REPLACE TABLE n AS SELECT x + 1 AS x FROM n; ALTER TABLE n ALTER x TYPE BIGINT USING x + 1;".repeat(3);
    let start = |at| cluster.command_at(&cluster.address(at), &["sql", "-c", &sql]).stdout(Stdio::null()).spawn().unwrap();
    for mut client in [0, 1, 2].map(start) {
        assert!(client.wait().unwrap().success());
    }
    assert_eq!(cluster.ok("ALTER TABLE n ADD y INT; SELECT x FROM n"), "x\n18\n");
}

#[test]
fn revoked_privileges_stop_ddl_on_every_coordinator() {
    let three = Three::start("table_lease=10000");
    let [first, second] = three.followers;
    three.ok(three.leader, "CREATE USER ada IDENTIFIED BY 'secret'; GRANT SELECT ON t TO ada");
    for sql in
        ["DROP TABLE t", "TRUNCATE t", "ALTER TABLE t ADD y INT", "CREATE TABLE c AS SELECT 1", "CREATE VIEW v AS SELECT 1"]
    {
        let error = three.run(first, "ada", sql).unwrap_err();
        assert!(error.contains("permission denied"), "{sql}: {error}");
    }
    assert!(three.run(first, "root", "GRANT DROP_2 ON t TO ada").unwrap_err().contains("unknown privilege"));
    // The statement passes its check, and then waits for the name.
    three.ok(second, "GRANT DROP ON t TO ada");
    let mut holder = three.begin("t", &alter(600));
    let dropping = three.command(second, "ada", "DROP TABLE t").spawn().unwrap();
    wait_until("the statement runs", || three.ok(second, "SHOW PROCESSLIST").contains("DROP TABLE t"));
    three.ok(three.leader, "REVOKE DROP ON t FROM ada");
    holder.kill().unwrap();
    holder.wait().unwrap();
    let error = finish(dropping).unwrap_err();
    assert!(error.contains("may not use DROP"), "{error}");
    assert_eq!(three.ok(second, "INSERT INTO t VALUES (2); SELECT sum(x) AS s FROM t"), "s 3");
}

#[test]
fn the_leader_reads_the_files_that_a_follower_lacks() {
    let files = tempfile::tempdir().unwrap();
    std::fs::write(files.path().join("in.csv"), "x\n1\n2\n").unwrap();
    let cluster = Cluster::start_with(1, 1, &[("STOA_FILES", files.path().to_str().unwrap())]);
    let data = format!("{}/follower", cluster.dir());
    let args = ["coordinator", "--data", &data, "--listen", "127.0.0.1:0", "--join", &cluster.address(0)];
    let follower = Node::start(&cluster, &args, &cluster.path().join("follower.log"));
    let run = |sql| succeeded(&cluster.command_at(&follower.address, &["sql", "--format", "csv", "-c", sql]).output().unwrap());
    let sql = "CREATE TABLE c AS FROM 'in.csv'; CREATE TEMPORARY TABLE u AS FROM 'in.csv'; SELECT count(*) AS n FROM c, u";
    assert_eq!(run(sql).unwrap(), "n\n4\n");
    assert!(run("FROM 'in.csv'").is_err());
    assert!(run("CREATE TABLE d AS FROM 'none.csv'").unwrap_err().contains("none.csv"));
}

#[test]
fn temporary_tables_of_a_failed_coordinator_are_dropped() {
    let cluster = Cluster::with(3, 1);
    let first = leader(&cluster, &cluster.address(0));
    let [restarted, removed] = [1, 2].map(|step| (first + step) % 3);
    let command = |at, sql: &str| cluster.command_at(&cluster.address(at), &["sql", "--format", "csv", "-c", sql]);
    let run = |sql: &str| succeeded(&command(first, sql).output().unwrap());
    let clients = [first, restarted, removed].map(|at| {
        let sql =
            format!("/* dialect: mysql */ CREATE TEMPORARY TABLE of{at} (id INT AUTO_INCREMENT PRIMARY KEY); SELECT sleep(600)");
        command(at, &sql).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    });
    let pools = stoa_rpc::LeafPool::new(stoa_rpc::Io::start("test-io").unwrap(), stoa_rpc::Security::new(cluster.secret()));
    let leaf = pools.leaf(&cluster.address(3)).unwrap();
    let stored = || {
        let all = leaf.merge_status("stoa").unwrap();
        [first, restarted, removed].map(|at| all.iter().any(|one| one.table.starts_with(&format!("of{at}"))))
    };
    // Staged tables have a second tag.
    let are_published = || leaf.merge_status("stoa").unwrap().iter().all(|one| one.table.matches('\u{1}').count() == 1);
    wait_until("the tables exist", || stored() == [true; 3] && are_published());
    let [alive, of_restarted, of_removed] = clients;
    let end = |mut client: Child| client.kill().and_then(|()| client.wait()).unwrap();
    cluster.signal(restarted, "KILL");
    end(of_restarted);
    cluster.start_again();
    wait_until("the coordinator drops its table", || stored() == [true, false, true]);
    cluster.signal(removed, "KILL");
    end(of_removed);
    run(&format!("REMOVE AGGREGATOR '{}'", cluster.address(removed))).unwrap();
    wait_until("the leader drops the table", || stored() == [true, false, false]);
    end(alive);
}
