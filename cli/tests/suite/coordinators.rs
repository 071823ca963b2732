//! Several coordinators: any of them serves, the leader decides, and losing a minority costs connections and nothing else.

use std::fs;
use std::process::Output;
use std::time::{Duration, Instant};

use stoa_client::{Cancelled, Client, Login, Options, Security};
use stoa_exec::{CancelToken, Settings};
use stoa_rpc::leaf::{Change, LeafService};
use stoa_rpc::peer::{Decided, ForLeader};
use stoa_rpc::{Io, PeerPool};
use stoa_testing::{let_time_pass, satisfies, wait_until};

use crate::binary::stoa;
use crate::leaves::Leaves;
use crate::nodes::{Cluster, Node, succeeded, text};

fn sql(cluster: &Cluster, addresses: &str, sql: &str) -> Output {
    cluster.command_at(addresses, &["sql", "--format", "csv", "-c", sql]).output().unwrap()
}

fn ok(cluster: &Cluster, addresses: &str, statements: &str) -> String {
    let output = sql(cluster, addresses, statements);
    assert!(output.status.success(), "{statements}: {}", text(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Fails with these words, though perhaps a little later: changes take a while to reach the other coordinators.
fn fails(cluster: &Cluster, addresses: &str, statements: &str, what: &str) {
    wait_until(&format!("{statements} fails with '{what}'"), || {
        satisfies(succeeded(&sql(cluster, addresses, statements)).expect_err(statements), |reply| reply.contains(what))
    });
}

/// The node that leads, by its place in the cluster's record.
pub fn leader(cluster: &Cluster, ask: &str) -> usize {
    wait_until("a coordinator leads", || {
        let listed = ok(cluster, ask, "SHOW AGGREGATORS");
        let line = listed.lines().find(|line| line.contains(",online,") && line.contains(",leader,"));
        let port = line.and_then(|line| line.split(',').nth(1));
        port.and_then(|port| (0..3).find(|n| cluster.address(*n).ends_with(&format!(":{port}")))).ok_or(listed)
    })
}

#[test]
fn any_coordinator_serves_and_a_minority_may_go() {
    let cluster = Cluster::with_periods(3, 2, "quorum_timeout=5000");
    let address: Vec<String> = (0..3).map(|n| cluster.address(n)).collect();
    // What one makes the next one sees: a statement waits until its own coordinator has it, others follow within a heartbeat.
    ok(&cluster, &address[1], "CREATE TABLE t (a BIGINT, SHARD KEY (a)); INSERT INTO t VALUES (1), (2), (3)");
    assert_eq!(ok(&cluster, &address[1], "SELECT sum(a) AS s FROM t"), "s\n6\n");
    fails(&cluster, &address[2], "CREATE TABLE t (a BIGINT)", "already exists");
    assert_eq!(ok(&cluster, &address[2], "SELECT sum(a) AS s FROM t"), "s\n6\n");

    let options = Options { addresses: address.clone(), login: Login::default(), security: Security::new(cluster.secret()) };
    let client = Client::connect(&options).unwrap();
    let first = leader(&cluster, &address[1]);
    assert_eq!(client.address(), address[0]);
    cluster.signal(0, "KILL");
    // The client reconnects by itself; a call that finds the connection broken fails once at most.
    let rows = client.query("SELECT count(*) FROM t").or_else(|_| client.query("SELECT count(*) FROM t")).unwrap();
    assert_eq!(rows.batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>(), 1);
    assert_ne!(client.address(), address[0]);
    let began = Instant::now();
    ok(&cluster, &format!("{},{}", address[0], address[2]), "CREATE TABLE u AS SELECT a + 1 AS b FROM t");
    assert!(first != 0 || began.elapsed() < Duration::from_secs(15), "an election takes seconds: {:?}", began.elapsed());
    assert_eq!(ok(&cluster, &address[1], "SELECT sum(b) AS s FROM u"), "s\n9\n");

    // Without a majority nothing is changed, and what is there can be read.
    cluster.signal(1, "KILL");
    fails(&cluster, &address[2], "CREATE TABLE w (a BIGINT)", "a majority of the coordinators");
    assert_eq!(ok(&cluster, &address[2], "SELECT sum(b) AS s FROM u"), "s\n9\n");

    // One comes back without its disk: under a new number.
    fs::remove_dir_all(cluster.path().join("coordinator2")).unwrap();
    let started = stoa(&["cluster", "start", "--dir", cluster.dir(), "--threads", "1"]).output().unwrap();
    assert!(started.status.success(), "{}", text(&started));
    leader(&cluster, &address[2]);
    fails(&cluster, &address[1], "SELECT 1", "has not joined a cluster yet");
    // Followers that still take it for the leader get the reply after which they retry.
    let peers = PeerPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let forwarded = ForLeader { user: "root".into(), database: "stoa".into(), sql: "DROP TABLE u".into() };
    assert_eq!(peers.peer(&address[1]).unwrap().decide(&forwarded, &Cancelled::default()), Ok(Decided::NotLeader));
    ok(&cluster, &address[2], &format!("ADD AGGREGATOR '{}'", address[1]));
    fails(&cluster, &address[2], &format!("ADD COORDINATOR '{}'", address[1]), "already exists");
    assert_eq!(ok(&cluster, &address[1], "SELECT sum(b) AS s FROM u"), "s\n9\n");
    ok(&cluster, &address[1], &format!("REMOVE AGGREGATOR '{}'", address[0]));
    fails(&cluster, &address[0], "SELECT 1", "was removed from it");
    assert_eq!(ok(&cluster, &address[1], "SHOW AGGREGATORS").lines().count(), 3);
}

/// The sender has reported an unknown outcome by then, and its user may have seen that nothing was done.
#[test]
fn a_leader_that_was_replaced_while_frozen_does_not_pass_a_statement_on() {
    let cluster = Cluster::with(3, 1);
    let frozen = leader(&cluster, &cluster.address(0));
    let other = cluster.address((frozen + 1) % 3);
    let peers = PeerPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let peer = peers.peer(&cluster.address(frozen)).unwrap();
    cluster.signal(frozen, "STOP");
    let forwarded = ForLeader { user: "root".into(), database: "stoa".into(), sql: "CREATE DATABASE late".into() };
    let decided = std::thread::spawn(move || peer.decide(&forwarded, &Cancelled::default()));
    wait_until("another coordinator leads", || leader(&cluster, &other) != frozen);
    cluster.signal(frozen, "CONT");
    let decided = decided.join().unwrap();
    assert!(!matches!(decided, Ok(Decided::Done { .. })), "{decided:?}");
    ok(&cluster, &other, "CREATE DATABASE late");
}

/// CREATE DATABASE first drops what the leaves have under the name, one leaf after the other.
#[test]
fn a_leader_that_was_replaced_while_frozen_does_not_drop_the_database_of_its_successor() {
    let cluster = Cluster::with(3, 2);
    let frozen = leader(&cluster, &cluster.address(0));
    let other = cluster.address((frozen + 1) % 3);
    let client = cluster.client_at(vec![cluster.address(frozen)]);
    cluster.signal_all(&[3, 4], "STOP");
    std::thread::scope(|scope| {
        let late = scope.spawn(|| client.query("CREATE DATABASE d").map(drop));
        let_time_pass("the statement reaches the first leaf", Duration::from_millis(300));
        cluster.signal(frozen, "STOP");
        cluster.signal_all(&[3, 4], "CONT");
        wait_until("another coordinator leads", || leader(&cluster, &other) != frozen);
        ok(&cluster, &other, "CREATE DATABASE d REDUNDANCY 1; CREATE TABLE d.t (a BIGINT, SHARD KEY (a))");
        ok(&cluster, &other, "INSERT INTO d.t SELECT * FROM generate_series(1, 100)");
        cluster.signal(frozen, "CONT");
        assert!(late.join().unwrap().is_err());
    });
    assert_eq!(ok(&cluster, &other, "SELECT count(*) AS n FROM d.t"), "n\n100\n");
}

/// The former leader was frozen after it had confirmed its leadership.
#[test]
fn a_leaf_refuses_the_late_drop_of_a_former_leader() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Leaves::start(folder.path(), 1, 1, &Settings::default(), &stoa_columnstore::Options::default());
    let (leaf, cancel) = (&cluster.nodes[0].1, CancelToken::default());
    let run =
        |sql: &str| cluster.session.run(sql, &cancel, &Default::default(), &mut |_| Ok::<(), stoa_engine::Error>(())).unwrap();
    let table = |name: &str| Change::DropTable { database: "stoa".into(), table: name.into() };
    for (statement, late) in [
        ("CREATE TABLE t (a BIGINT)", table("t")),
        ("CREATE TABLE u AS SELECT 1 AS a", table("u")),
        ("CREATE REFERENCE TABLE r (a BIGINT PRIMARY KEY)", table("r")),
        ("ALTER TABLE u RENAME TO v", table("v")),
        ("CREATE DATABASE d REDUNDANCY 1", Change::DropDatabase("d".into())),
    ] {
        let ticket = leaf.drop_ticket(0).unwrap();
        run(statement);
        let refusal = leaf.change_with_ticket(ticket, late).expect_err(statement);
        assert!(refusal.message.contains("the leader has changed"), "{statement}: {refusal}");
    }
}

/// What was made or allowed through one coordinator is there at once through another one.
#[test]
fn coordinators_know_what_was_done_through_others() {
    let cluster = Cluster::with(3, 1);
    let leads = leader(&cluster, &cluster.address(0));
    let connect = |node: usize, user: &str, password: &str| {
        let login = Login { user: user.into(), password: password.into(), ..Login::default() };
        let options = Options { addresses: vec![cluster.address(node)], login, security: Security::new(cluster.secret()) };
        Client::connect(&options).unwrap_or_else(|failure| panic!("{user} through {node}: {failure}"))
    };
    let run = |client: &Client, sql: &str| {
        client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).unwrap_or_else(|failure| panic!("{sql}: {failure}"));
    };
    let (makes, others) = (connect(leads, "", ""), [(leads + 1) % 3, (leads + 2) % 3]);
    let [one, other] = others.map(|node| connect(node, "", ""));
    for round in 0..20 {
        run(&makes, &format!("CREATE TABLE t{round} (a BIGINT)"));
        let [first, second] = if round % 2 == 0 { [&one, &other] } else { [&other, &one] };
        run(first, &format!("SELECT count(*) FROM t{round}"));
        run(second, &format!("INSERT INTO t{round} VALUES (1)"));
    }
    // A DROP that fails drops nothing.
    for client in [&makes, &one] {
        run(&makes, "CREATE TABLE made (a BIGINT)");
        let failure = client.execute("DROP TABLE made, missing", &Cancelled::default(), &mut |_| Ok(())).unwrap_err();
        assert!(failure.message.contains("'missing'"), "{failure}");
        run(client, "DROP TABLE made");
    }
    run(&makes, "CREATE USER boss IDENTIFIED BY 'of boss'");
    let makes = connect(leads, "boss", "of boss");
    for round in 0..5 {
        run(&makes, &format!("CREATE USER ada{round} IDENTIFIED BY 'of ada'; GRANT SELECT ON t1 TO ada{round}"));
        let ada = others.map(|node| connect(node, &format!("ada{round}"), "of ada"));
        run(&ada[0], "SELECT * FROM t1");
        run(&makes, &format!("GRANT SELECT ON t2 TO ada{round}"));
        run(&ada[1], "SELECT * FROM t2");
    }
}

#[test]
fn coordinators_and_leaves_join_while_queries_run() {
    let cluster = Cluster::start(1);
    cluster.ok("CREATE REFERENCE TABLE r (a BIGINT); INSERT INTO r VALUES (7); CREATE TABLE t (a BIGINT, SHARD KEY (a))");
    let rows: Vec<String> = (1..=1000).map(|i| format!("({i})")).collect();
    cluster.ok(&format!("INSERT INTO t VALUES {}", rows.join(", ")));
    let folder = |name: &str| cluster.path().join(name).to_str().unwrap().to_owned();
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for _ in 0..20 {
                assert_eq!(cluster.ok("SELECT count(*) AS n, sum(t.a + r.a) AS s FROM t, r"), "n,s\n1000,507500\n");
            }
        });
        let log = cluster.path().join("nodes.err");
        let leaf = Node::start(&cluster, &["leaf", "--data", &folder("new_leaf"), "--listen", "127.0.0.1:0"], &log);
        cluster.ok(&format!("ADD LEAF '{}'", leaf.address));
        let join = cluster.address(0);
        let args = ["coordinator", "--data", &folder("new_coordinator"), "--listen", "127.0.0.1:0", "--join", &join];
        let joined = Node::start(&cluster, &args, &log);
        assert_eq!(ok(&cluster, &joined.address, "SELECT count(*) AS n FROM t"), "n\n1000\n");
        assert_eq!(cluster.ok("SHOW AGGREGATORS").lines().count(), 3);
        assert_eq!(cluster.ok("SHOW LEAVES").lines().count(), 3);
        cluster.ok(&format!("REMOVE LEAF '{}'", leaf.address));
        cluster.ok(&format!("REMOVE AGGREGATOR '{}'", joined.address));
        reader.join().unwrap();
    });
    assert_eq!(cluster.ok("SHOW LEAVES").lines().count(), 2);
}

/// Statements that give rows give them through a coordinator that does not lead, too.
#[test]
fn the_leader_sends_rows_back() {
    let cluster = Cluster::with(2, 2);
    let address = [cluster.address(0), cluster.address(1)];
    let follower = &address[usize::from(leader(&cluster, &address[0]) == 0)];
    let leaf = cluster.address(3);
    cluster.ok("CREATE DATABASE gone PARTITIONS 4 REDUNDANCY 1");
    // The database is dropped while a leaf is away, which has its partitions still when it is back.
    cluster.signal(3, "KILL");
    cluster.ok("DROP DATABASE gone PURGE");
    // Under its own name the leader would delete them by itself, because the database has a tombstone.
    let databases = cluster.path().join("leaf2/databases");
    fs::rename(databases.join("gone"), databases.join("stray")).unwrap();
    cluster.start_again();
    let port = leaf.rsplit_once(':').unwrap().1;
    let orphans = |statement: &str, status: &str| {
        let listed = ok(&cluster, follower, statement);
        assert!(listed.starts_with("Host,Port,Database_Name,Bytes,Status\n"), "{listed}");
        listed.lines().filter(|line| line.contains(&format!(",{port},stray_")) && line.ends_with(status)).count()
    };
    wait_until("the orphans are listed", || {
        satisfies(orphans("EXPLAIN CLEAR ORPHAN DATABASES", ",to be removed"), |count| *count == 2)
    });
    assert_eq!(orphans("CLEAR ORPHAN DATABASES", ",removed"), 2);
    // Texts come as before, and there is nothing left.
    let again = ok(&cluster, follower, "CREATE DATABASE gone PARTITIONS 2; CLEAR ORPHAN DATABASES");
    assert!(again.ends_with("Host,Port,Database_Name,Bytes,Status\n"), "{again}");
}

#[test]
fn tables_are_made_of_temporary_ones_through_every_coordinator() {
    let cluster = Cluster::with(2, 1);
    cluster.ok("CREATE TABLE s AS SELECT 1 AS a");
    for node in 0..2 {
        let sql = format!(
            "CREATE TEMP TABLE s AS SELECT 2 AS a; CREATE TEMP VIEW v AS SELECT a * 10 AS a FROM s; CREATE TEMP TABLE u AS FROM v; \
             CREATE TABLE o{node} AS SELECT s.a + u.a AS a FROM s, u; SELECT a FROM o{node}"
        );
        let output = cluster.command_at(&cluster.address(node), &["sql", "--format", "csv", "-c", &sql]).output().unwrap();
        assert!(output.status.success() && text(&output).contains("a\n22\n"), "{}", text(&output));
    }
}
