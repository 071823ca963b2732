//! Channels to leaves, and queries that begin there with their first fragment.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_testing::{satisfies, wait_until};

use crate::faults::Link;
use crate::links::{Direction, LinkedCluster};

const RUN_FRAGMENT: u8 = 4;
const END_QUERY: u8 = 5;
const SHUFFLE: &str = "SELECT count(*) FROM t x JOIN t y ON x.v = y.v";

/// A coordinator that retries nothing, and leaves 1 and 2.
fn cluster() -> LinkedCluster {
    let variables = [("STOA_RETRY_SECONDS", "0"), ("STOA_FAILOVER_SILENT", "600"), ("STOA_FAILOVER_REFUSED", "600")];
    let cluster = LinkedCluster::start(1, 2, "PARTITIONS 2 REDUNDANCY 1", &variables);
    cluster.ok("CREATE TABLE t (k BIGINT PRIMARY KEY, v BIGINT); INSERT INTO t SELECT i, -i FROM generate_series(1, 2000) g(i)");
    cluster
}

/// Ends all connections to leaf 1, and waits until it is used again.
fn reconnect(cluster: &LinkedCluster) {
    cluster.links[1].set(Link::Reset);
    wait_until("the channels have ended", || satisfies(cluster.metric(1, "stoa_channels"), |open| *open < 1.0));
    cluster.links[1].set(Link::Up);
    wait_until("the leaf has channels", || {
        satisfies((cluster.sql(0, SHUFFLE).err(), cluster.metric(1, "stoa_channels")), |(error, open)| {
            error.is_none() && *open >= 2.0
        })
    });
}

#[test]
fn a_query_is_one_call_per_leaf() {
    let (cluster, methods) = (cluster(), Arc::new(Mutex::new(vec![])));
    let seen = methods.clone();
    cluster.links[1].set_filter(move |_, direction, bytes| {
        if let (Direction::Request, [_, _, _, _, method @ (RUN_FRAGMENT | END_QUERY), 0, b'S', b'T', ..]) =
            (direction, &bytes[..])
        {
            seen.lock().push(*method);
        }
    });
    let mut session = cluster.session(0);
    let broadcast = "SELECT count(*) FROM t JOIN (SELECT -i AS v FROM generate_series(1, 5) g(i)) few USING (v)";
    for context in ["COMMIT", "BEGIN"] {
        session.ok(context);
        for (query, result) in [("SELECT sum(v) FROM t", "-2001000"), (SHUFFLE, "2000"), (broadcast, "5")] {
            // The first calls go over RPC.
            wait_until(query, || {
                methods.lock().clear();
                (0..3).for_each(|_| assert_eq!(session.ok(query), result));
                satisfies(methods.lock().clone(), |methods| *methods == [RUN_FRAGMENT; 3])
            });
        }
    }
}

#[test]
fn an_idle_cluster_makes_its_calls_over_channels() {
    let cluster = LinkedCluster::start(1, 2, "PARTITIONS 2 REDUNDANCY 2", &[]);
    let unseen = Arc::new(Mutex::new(vec![(2, "link"), (10, "replica"), (41, "heartbeat"), (42, "latency"), (43, "lease")]));
    let shared = unseen.clone();
    cluster.links[1].set_filter(move |_, direction, bytes| {
        if direction == Direction::Request {
            shared.lock().retain(|(method, _)| bytes.get(4..8) != Some(&[*method, 0, b'S', b'T']));
        }
    });
    wait_until("all calls were seen", || satisfies(unseen.lock().clone(), Vec::is_empty));
}

#[test]
fn rows_of_other_leaves_wait_for_their_query() {
    let cluster = cluster();
    cluster.ok("CREATE TABLE wide AS SELECT i AS k, md5(CAST(i AS TEXT)) AS v FROM generate_series(1, 80000) g(i)");
    cluster.links[1].set_filter(|_, direction, bytes| {
        if direction == Direction::Request && bytes.get(4..8) == Some(&[RUN_FRAGMENT, 0, b'S', b'T']) {
            stoa_testing::let_time_pass("the other leaf is ahead", Duration::from_millis(300));
        }
    });
    let mut session = cluster.session(0);
    for _ in 0..2 {
        assert_eq!(session.ok(SHUFFLE), "2000");
        assert_eq!(session.ok("SELECT count(*) FROM wide x JOIN wide y USING (v)"), "80000");
    }
}

#[test]
fn a_channel_needs_the_token_of_a_live_connection() {
    let (cluster, greetings) = (cluster(), Arc::new(Mutex::new(HashMap::new())));
    let seen = greetings.clone();
    cluster.links[1].set_filter(move |connection, _, bytes| {
        if bytes.starts_with(b"STCH") {
            seen.lock().insert(connection, bytes.clone());
        }
    });
    reconnect(&cluster);
    let greeting = greetings.lock().iter().max().unwrap().1.clone();
    let open = |greeting: &[u8]| {
        let mut socket = TcpStream::connect(cluster.network.address(1)).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        socket.write_all(greeting).unwrap();
        socket.read_exact(&mut [0; 8]).map(|()| socket)
    };
    assert!(open(&[&greeting[..4], &[0; 16], &greeting[20..]].concat()).is_err(), "another token");
    assert!(open(&[&greeting[..20], b"\x01\0\0\0?"].concat()).is_err(), "another secret");

    let (mut socket, mut header) = (open(&greeting).unwrap(), [0; 8]);
    socket.write_all(b"\x03\0\0\0\x04\0STbad").unwrap();
    socket.read_exact(&mut header).unwrap();
    assert_eq!(&header[4..], b"\x01\0ST", "a malformed request is a failure");
    socket.write_all(b"\xff\xff\xff\xff\x04\0ST").unwrap();
    socket.read_to_end(&mut vec![]).expect("an oversized frame closes the channel");

    // This channel bypasses the link, so only the end of its connection can close it.
    let _idle = open(&greeting).unwrap();
    reconnect(&cluster);
    assert!(open(&greeting).is_err());
}

#[test]
fn a_channel_that_the_leaf_has_closed_loses_no_call() {
    let (cluster, closed) = (cluster(), Arc::new(Mutex::new(vec![])));
    reconnect(&cluster);
    // The leaf answers the request, and then closes the channel because of an invalid header.
    let seen = closed.clone();
    cluster.links[1].set_filter(move |connection, direction, bytes| {
        if direction == Direction::Request && bytes.get(4..8) == Some(&[RUN_FRAGMENT, 0, b'S', b'T']) {
            bytes.extend([0; 8]);
            seen.lock().push(connection);
        }
    });
    let mut session = cluster.session(0);
    // A background call can take the channel before its end has crossed the link, which rightly breaks the connection. If ended channels
    // were used, no attempt would succeed.
    wait_until("a transaction outlives three channels", || {
        session.run("ROLLBACK");
        session.ok("BEGIN");
        closed.lock().clear();
        let sums = Vec::from_iter((0..4).map(|_| {
            let sum = session.run("SELECT sum(v) FROM t");
            let channels = closed.lock().clone();
            wait_until("the channel has ended", || !channels.iter().any(|channel| cluster.links[1].is_open(*channel)));
            sum
        }));
        let outcome = (sums, session.run("COMMIT"), closed.lock().len());
        satisfies(outcome, |(sums, commit, closed)| *sums == ["-2001000"; 4] && commit.is_empty() && *closed >= 3)
    });
}
