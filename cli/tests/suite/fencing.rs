//! Wrong clocks and broken links: reads stay fresh, and the node at fault is fenced until it recovers.

use std::time::UNIX_EPOCH;

use arrow::util::display::array_value_to_string;
use stoa_client::{Cancelled, Client, Security};
use stoa_rpc::{Io, LeafPool};
use stoa_testing::{satisfies, wait_until};

use crate::coordinators::leader;
use crate::faults::Link;
use crate::nodes::Cluster;
use crate::operations::{log, page, pages, value};

const HOUR_MILLIS: i64 = 3_600_000;
const JOIN: &str = "SELECT count(*) FROM t a JOIN t b ON a.v + 1 = b.id";

fn start(coordinators: u32, variables: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::with_faults(coordinators, 2, &[variables, &[("STOA_METRICS", "127.0.0.1:0")]].concat());
    cluster.ok("CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT); INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) g(i)");
    cluster.wait_for_replicas(2);
    cluster
}

fn run(client: &Client, sql: &str) {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).unwrap_or_else(|failure| panic!("{sql}: {failure}"));
}

fn number(client: &Client, sql: &str) -> i64 {
    let batches = client.query(sql).unwrap_or_else(|failure| panic!("{sql}: {failure}")).batches;
    let rows = batches.iter().find(|batch| batch.num_rows() > 0).unwrap();
    array_value_to_string(rows.column(0), 0).unwrap().parse().unwrap()
}

/// Polls a page of a node until its status line or body contains a text.
fn wait_for(cluster: &Cluster, node: &str, path: &str, text: &str) {
    wait_until(&format!("{node} reports '{text}'"), || {
        satisfies(page(&pages(cluster, node), &format!("GET /{path}")), |(status, body)| {
            status.contains(text) || body.contains(text)
        })
    });
}

#[test]
#[ignore = "full tier"]
fn reads_see_acknowledged_commits_whatever_their_timestamps() {
    let cluster = start(2, &[]);
    let [writer, reader] = [0, 1].map(|node| cluster.client_at(vec![cluster.address(node)]));
    run(&writer, "CREATE REFERENCE TABLE r AS SELECT 0 AS v; CREATE DATABASE other; CREATE TABLE other.u AS SELECT 0 AS v");
    cluster.control(1).shift_clock(-300);
    let pool = LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret()));
    let cases = [
        ("t", "", "SELECT min(v) FROM t"),
        ("t", "", "SELECT v FROM t WHERE id = 7"),
        ("t", "", "SELECT min(a.v) FROM t a JOIN t b ON a.v = b.v"),
        ("t", "", "UPDATE t SET v = v WHERE id = 7 AND v = ? RETURNING v"),
        ("t", "", "UPDATE t SET v = v WHERE v = ? RETURNING v"),
        (
            "t",
            "",
            "INSERT INTO t SELECT i, v FROM t, generate_series(1, 9) g(i) WHERE id = 7 \
             ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING v",
        ),
        ("t", "BEGIN", "SELECT min(v) FROM t"),
        ("r", "", "SELECT v FROM r"),
        ("other.u", "", "SELECT min(u.v) FROM t, other.u u"),
        ("other.u", "BEGIN", "SELECT v FROM other.u"),
    ];
    for (round, (table, begin, query)) in (1..=20).zip(cases.iter().cycle()) {
        // The commit gets a timestamp far ahead of the reader's logical clock.
        for leaf in [2, 3].map(|node| pool.leaf(&cluster.address(node)).unwrap()) {
            leaf.exchange_clocks(leaf.exchange_clocks(0)().unwrap() + 1000 * HOUR_MILLIS as u64)().unwrap();
        }
        run(&writer, &format!("UPDATE {table} SET v = {round}"));
        run(&reader, if begin.is_empty() { "SELECT 1" } else { begin });
        assert_eq!(number(&reader, &query.replace('?', &round.to_string())), round, "{query}");
        run(&reader, "COMMIT");
    }

    for round in 0..10 {
        run(&writer, &format!("CREATE OR REPLACE VIEW w AS SELECT {round} AS v"));
        assert_eq!(number(&reader, "SELECT v FROM w"), round);
    }
    run(&writer, "DROP VIEW w");
    assert!(reader.query("SELECT v FROM w").is_err());

    // Under continuous writes a query is never torn, and restarts at most once.
    let restarts = || {
        let (metrics, name) = (page(&pages(&cluster, "coordinator2"), "GET /metrics").1, "stoa_read_restarts_total");
        // The counter appears with the first restart, and on a slow machine the clocks can catch up before every read.
        if metrics.contains(name) { value(&metrics, name) } else { 0.0 }
    };
    let before = restarts();
    let mut reads = 0.0;
    std::thread::scope(|scope| {
        let writes = scope.spawn(|| (0..15).for_each(|_| run(&writer, "UPDATE t SET v = v + 1")));
        while !writes.is_finished() {
            assert_eq!(number(&reader, "SELECT max(v) - min(v) FROM t"), 0);
            reads += 1.0;
        }
    });
    assert!(restarts() - before <= reads);
}

#[test]
fn nodes_with_wrong_clocks_are_fenced_and_return() {
    let cluster = start(3, &[]);
    let client = cluster.client();
    let shift_all = |millis| (0..5).for_each(|node| cluster.control(node).shift_clock(millis));
    for millis in [HOUR_MILLIS, 0] {
        shift_all(millis);
        assert_eq!(number(&client, JOIN), 20);
    }

    cluster.control(3).shift_clock(-HOUR_MILLIS);
    wait_for(&cluster, "coordinator2", "health", &format!("leaf {} is fenced: its clock", cluster.address(3)));
    wait_for(&cluster, "coordinator2", "metrics", "stoa_nodes_fenced 1");
    wait_for(&cluster, "leaf1", "health", "behind the majority");
    assert_eq!(number(&client, JOIN), 20);
    shift_all(0);
    cluster.wait_for_replicas(2);

    let old = leader(&cluster, &cluster.address(0));
    let name = format!("coordinator{}", old + 1);
    let [fenced, healthy] = [old, (old + 1) % 3].map(|node| cluster.client_at(vec![cluster.address(node)]));
    cluster.control(old).shift_clock(HOUR_MILLIS);
    assert!(fenced.query("SELECT now()").unwrap_err().message.contains("is fenced"));
    wait_for(&cluster, &name, "health", "503");
    run(&healthy, "CREATE TABLE stamps AS SELECT now() AS created");
    let stored = number(&healthy, "SELECT epoch(created)::BIGINT FROM stamps");
    assert!(stored.abs_diff(UNIX_EPOCH.elapsed().unwrap().as_secs() as i64) < 600);
    shift_all(0);
    wait_for(&cluster, &name, "health", "200 OK");
    assert_eq!(number(&fenced, JOIN), 20);
}

#[test]
#[ignore = "full tier"]
fn the_only_coordinator_keeps_serving_with_a_wrong_clock() {
    let cluster = start(1, &[]);
    cluster.control(0).shift_clock(-HOUR_MILLIS);
    wait_for(&cluster, "coordinator1", "health", "is still online, but its clock");
    let client = cluster.client();
    run(&client, "UPDATE t SET v = 1; CREATE TABLE u AS SELECT * FROM t");
    assert_eq!(number(&client, "SELECT sum(v) FROM u"), 20);
}

#[test]
fn a_broken_link_within_a_pair_fails_one_leaf_over() {
    let cluster = start(1, &[("STOA_LEAF_SILENCE", "3"), ("STOA_RETRY_SECONDS", "90")]);
    let client = cluster.client();
    for link in [Link::Reset, Link::Silent] {
        cluster.control(1).set_link(&cluster.address(2), link);
        cluster.control(2).set_link(&cluster.address(1), if matches!(link, Link::Reset) { link } else { Link::Up });
        run(&client, "UPDATE t SET v = v + 1");
        assert_eq!(number(&client, JOIN), 20);
        wait_for(&cluster, "coordinator1", "health", "is fenced: its link to leaf");
        cluster.set_link(1, 2, Link::Up);
        cluster.wait_for_replicas(2);
    }
    assert_eq!(number(&client, "SELECT sum(v) FROM t"), 40);
    assert_eq!(log(&cluster, "coordinator1").matches("leaf is fenced: marked offline").count(), 2);
}

#[test]
#[ignore = "full tier"]
fn a_follower_reports_a_leaf_that_it_cannot_reach() {
    let cluster = start(2, &[("STOA_FAILOVER_REFUSED", "60"), ("STOA_FAILOVER_SILENT", "60")]);
    cluster.set_link(1, 2, Link::Reset);
    wait_for(&cluster, "coordinator2", "health", &format!("cannot reach leaf {}", cluster.address(2)));
}
