//! A leaf of a cluster that answers with something else than it should, in the middle of queries: each ends soon, with an error that
//! names the leaf, and the coordinator serves all others.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use stoa_testing::{satisfies, wait_until};

use crate::links::{Direction, Proxy};
use crate::mutated_messages::Random;
use crate::nodes::{Cluster, Node, text};

/// What happens to the replies of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum How {
    /// Nothing.
    Whole,
    /// Other bytes come in its place, from some byte on.
    Garbage(u8),
    /// Some of its bytes are changed.
    Flipped,
    /// Some of its bytes are missing.
    Cut,
    /// Some of its bytes come again.
    Again,
}

/// Garbles the replies after the next `intact` bytes.
fn garble_replies(proxy: &Proxy, how: How, intact: usize, seed: u64) {
    let state = Mutex::new((intact, Random(seed)));
    proxy.set_filter(move |_, direction, bytes| {
        if direction == Direction::Reply {
            let (intact, random) = &mut *state.lock().unwrap();
            let from = *intact;
            *intact = from.saturating_sub(bytes.len());
            if from < bytes.len() {
                garble(bytes, from, how, random);
            }
        }
    });
}

/// Garbles bytes from a place on.
fn garble(bytes: &mut Vec<u8>, from: usize, how: How, random: &mut Random) {
    let at = from + random.below(bytes.len() - from);
    let end = (at + 1 + random.below(64)).min(bytes.len());
    match how {
        How::Whole => {}
        How::Garbage(byte) => bytes[from..].fill(byte),
        How::Flipped => bytes[at..end].iter_mut().for_each(|byte| *byte ^= random.below(256) as u8),
        How::Cut => drop(bytes.drain(at..end)),
        How::Again => {
            let piece = bytes[at..end].to_vec();
            bytes.splice(at..at, piece);
        }
    }
}

#[test]
#[ignore = "full tier"]
fn what_a_leaf_garbles_is_the_error_of_that_query_only() {
    let variables = [
        ("STOA_RETRY_SECONDS", "0"),
        ("STOA_FAILOVER_SILENT", "600"),
        ("STOA_FAILOVER_REFUSED", "600"),
        ("STOA_LEAF_SILENCE", "3"),
    ];
    let cluster = Cluster::start_with(1, 1, &variables);
    let values = (0..100).map(|a| format!("({a})")).collect::<Vec<_>>().join(", ");
    cluster.ok(&format!("CREATE TABLE safe (a BIGINT); INSERT INTO safe VALUES {values}"));
    let data = cluster.path().join("leaf_b");
    let args = ["leaf", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0"];
    let leaf = Node::start(&cluster, &args, &cluster.path().join("leaf_b.err"));
    let proxy = Proxy::start(&leaf.address);
    cluster.ok(&format!("ADD LEAF '{}' INTO GROUP 1; CREATE DATABASE d PARTITIONS 4 REDUNDANCY 1", proxy.address));
    let sql = |sql: &str| cluster.command(&["sql", "--database", "d", "--format", "csv", "-c", sql]).output().unwrap();
    let made = sql(&format!(
        "CREATE TABLE few (a BIGINT); INSERT INTO few VALUES {values}; CREATE TABLE t (a BIGINT, SHARD KEY (a)); \
         INSERT INTO t SELECT x.a * 100 + y.a FROM few x, few y"
    ));
    assert!(made.status.success(), "{}", text(&made));
    let right = |output: &std::process::Output| output.status.success() && text(output) == "n,s\n10000,49995000\n";

    let ways = [How::Garbage(0xff), How::Garbage(0), How::Flipped, How::Cut, How::Again];
    let mut unclear = vec![];
    for (round, how) in (0..).zip(ways.iter().cycle().take(15)) {
        // The middle of an answer, which may be that to a heartbeat.
        garble_replies(&proxy, *how, [0, 40, 200, 5000, 50_000][(round + round / 5) % 5], round as u64 * 1000);
        let began = Instant::now();
        let query = if round % 2 == 0 { "SELECT count(*) AS n, sum(a) AS s FROM t" } else { "SELECT a FROM t WHERE a >= 0" };
        let output = sql(query);
        assert!(began.elapsed() < Duration::from_secs(20), "{how:?}, round {round}: {:?}", began.elapsed());
        if !output.status.success() {
            let reply = text(&output);
            if output.status.code() != Some(1) || !reply.contains(&proxy.address) {
                unclear.push(format!("{how:?}, round {round}: {reply}"));
            }
        }
        assert_eq!(cluster.ok("SELECT count(*) AS n FROM safe"), "n\n100\n", "{how:?}, round {round}");
    }
    assert!(unclear.is_empty(), "{unclear:#?}");
    garble_replies(&proxy, How::Garbage(0xff), 0, 0);
    assert!(!sql("SELECT count(*) AS n, sum(a) AS s FROM t").status.success());

    // It is itself again: the connections on which nothing came that made sense were given up.
    garble_replies(&proxy, How::Whole, 0, 0);
    wait_until("the leaf serves again", || satisfies(sql("SELECT count(*) AS n, sum(a) AS s FROM t"), right));
    let log = std::fs::read_to_string(cluster.path().join("coordinator1.log")).unwrap();
    assert!(!log.contains("panicked"), "{log}");
}
