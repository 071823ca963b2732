//! Chaos test: clients read and write through every coordinator while [`nemesis`] injects faults. No read may be stale or torn, and at
//! the end every acknowledged write must be in both copies, once. A second test checks a [`history`] under the same faults.
//!
//! The first round injects every fault briefly. `STOA_CHAOS_SECONDS` adds rounds of longer faults for that time. `STOA_CHAOS_SEED` chooses
//! the faults; their timing relative to the clients differs from run to run.

mod clients;
pub mod connection;
mod nemesis;
mod nodes;

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use stoa_testing::let_time_pass;

use crate::history;
use crate::history::checker::Anomaly;
use crate::history::workload::{Level, Workload, create_lists};
use crate::network::Network;
use clients::Clients;
use connection::Connection;
use nemesis::{Fault, Nemesis};
use nodes::Nodes;

const SEED: u64 = 1;
const COORDINATORS: usize = 3;
const LEAVES: usize = 4;
const NODES: usize = COORDINATORS + LEAVES;
const PARTITIONS: usize = 4;
const ACCOUNTS: u64 = 12;
const AMOUNT: u64 = 1000;
/// A statement that takes longer counts as hung.
const LIMIT: Duration = Duration::from_secs(150);
/// Milliseconds that a fault lasts in the first round, and in later ones, where it can outlast every timeout.
const BRIEF: Range<u64> = 250..750;
const LONG: Range<u64> = 50..10_000;
/// Parts of the log messages with which the cluster responds to faults.
const RESPONSES: [&str; 6] = [
    "not responding: marked offline",
    "fenced: marked offline",
    "repaired a damaged file",
    "orphan",
    "is behind the copy",
    "outdated REFERENCE",
];
const ARCHIVE_QUERY: &str = "SELECT sum(id * value) AS s FROM archive";

fn create_tables(nodes: &Nodes<'_>) {
    let tables = "CREATE TABLE archive (id BIGINT NOT NULL, value BIGINT NOT NULL, SHARD KEY (id)); \
                  INSERT INTO archive SELECT n, n * n % 99991 FROM generate_series(1, 8000) g(n); OPTIMIZE TABLE archive FLUSH; \
                  CREATE TABLE probes (id BIGINT PRIMARY KEY, n BIGINT); \
                  INSERT INTO probes SELECT n, 0 FROM generate_series(1, 64) g(n); \
                  CREATE REFERENCE TABLE reference_probe (n BIGINT); INSERT INTO reference_probe VALUES (0)";
    nodes.sql(tables).unwrap();
    let accounts: Vec<String> = (0..ACCOUNTS).map(|id| format!("({id}, {AMOUNT})")).collect();
    let tables = "CREATE TABLE rows (id BIGINT NOT NULL, SHARD KEY (id)); CREATE TABLE transfers (id BIGINT NOT NULL, SHARD KEY (id)); \
                  CREATE TABLE accounts (id BIGINT PRIMARY KEY, amount BIGINT NOT NULL); \
                  CREATE REFERENCE TABLE rates (id BIGINT NOT NULL); INSERT INTO rates VALUES (-1)";
    nodes.sql(&format!("{tables}; INSERT INTO accounts VALUES {}", accounts.join(", "))).unwrap();
    nodes.sql(&create_lists()).unwrap();
    let other = |sql: &str| nodes.network.sql_on("other", &nodes.network.addresses(COORDINATORS), sql).unwrap();
    other(
        "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2), (3); CREATE REFERENCE TABLE r (b INT); INSERT INTO r VALUES (1)",
    );
    nodes.wait_until_whole();
}

/// Injects rounds of all faults, each followed by a restart of the whole cluster.
fn inject_rounds(nemesis: &mut Nemesis<'_, '_>, seconds: u64, failed: &dyn Fn() -> bool) {
    let (began, mut faults) = (Instant::now(), Fault::all(nemesis.nodes));
    let mut injected: BTreeMap<Fault, usize> = BTreeMap::new();
    let over = |round: u32| failed() || round > 0 && began.elapsed().as_secs() >= seconds;
    for round in (0..).take_while(|round| !over(*round)) {
        faults.shuffle(&mut nemesis.random);
        for fault in faults.iter().take_while(|_| !over(round)) {
            let time = Duration::from_millis(nemesis.random.random_range(if round == 0 { BRIEF } else { LONG }));
            eprint!("{:.1?}: ", began.elapsed());
            nemesis.inject(*fault, time);
            *injected.entry(*fault).or_default() += 1;
            let_time_pass("the interval between faults", time / 5);
            // Failovers leave some leaves without masters.
            if round > 0 && nemesis.random.random_bool(0.25) {
                nemesis.nodes.wait_until_whole();
                nemesis.nodes.retry("REBALANCE PARTITIONS ON stoa");
            }
        }
        if failed() {
            return;
        }
        let apart = Duration::from_millis(if round == 0 || over(round) { 300 } else { nemesis.random.random_range(0..12_000) });
        eprintln!("{:.1?}: all stop, and come back up to {apart:?} apart", began.elapsed());
        nemesis.nodes.rest(&mut nemesis.random, apart);
        nemesis.nodes.wait_for_coordinators();
    }
    println!("{injected:?}");
    assert!(failed() || injected.len() == faults.len(), "some faults were not injected");
}

/// Faults of a seed for so many seconds, and what is true then.
fn run(nodes: &mut Nodes<'_>, seed: u64, seconds: u64) {
    create_tables(nodes);
    let (clients, archive) = (Clients::new(nodes.network), nodes.retry(ARCHIVE_QUERY));
    let mut nemesis = Nemesis { nodes, random: StdRng::seed_from_u64(seed), archive: archive.clone(), damaged: 0 };
    clients.run(|| inject_rounds(&mut nemesis, seconds, &|| clients.ended.load(Ordering::Relaxed)));
    nodes.wait_until_redundant();
    clients.check();
    let other =
        nodes.network.sql_on("other", &nodes.network.addresses(COORDINATORS), "SELECT count(*) AS n, min(b) AS b FROM t, r");
    assert_eq!(other.unwrap(), "n,b\n3,1\n");
    // The other copies have the same. Leaves join the groups in turn.
    for leaf in (0..LEAVES).step_by(2) {
        nodes.kill(COORDINATORS + leaf);
    }
    clients.check();
    assert_eq!(nodes.retry(ARCHIVE_QUERY), archive);
    let logs: String = (0..NODES).map(|node| nodes.log(node)).collect();
    assert!(!logs.contains("panicked"), "a node panicked");
    assert!(logs.contains("repaired"), "no file was repaired");
    println!("log messages: {:?}", RESPONSES.map(|response| (response, logs.matches(response).count())));
}

fn run_histories(nodes: &mut Nodes<'_>, seed: u64, seconds: u64) {
    create_tables(nodes);
    let (network, archive) = (nodes.network, nodes.retry(ARCHIVE_QUERY));
    let workloads = [Level::ReadCommitted, Level::RepeatableRead, Level::Serializable].map(Workload::new);
    let clients = history::Clients { network, coordinators: &[0, 1, 2], pause: Duration::from_millis(100), seed };
    let mut nemesis = Nemesis { nodes, random: StdRng::seed_from_u64(seed), archive, damaged: 0 };
    clients.run(&workloads, |failed| inject_rounds(&mut nemesis, seconds, &|| failed.load(Ordering::Relaxed)));
    nodes.wait_until_redundant();
    for workload in workloads {
        // While clocks differ, the timestamps of commits on different leaves need not follow real time. Stale reads remain forbidden.
        workload.check(&Connection::new(network, 0..COORDINATORS), &[Anomaly::RealTime]);
    }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable}={text} is no number")))
}

pub fn seed_and_seconds() -> (u64, u64) {
    (number("STOA_CHAOS_SEED").unwrap_or(SEED), number("STOA_CHAOS_SECONDS").unwrap_or(0))
}

#[test]
#[ignore = "full tier"]
fn nothing_is_lost_whatever_fails() {
    on_new_cluster(run);
}

#[test]
#[ignore = "full tier"]
fn isolation_levels_hold_whatever_fails() {
    on_new_cluster(run_histories);
}

fn on_new_cluster(run: fn(&mut Nodes<'_>, u64, u64)) {
    let (seed, seconds) = seed_and_seconds();
    let how = format!("STOA_CHAOS_SEED={seed} STOA_CHAOS_SECONDS={seconds}");
    eprintln!("{how}");
    let network = Network::on_loopback(NODES);
    let mut folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_owned();
    let mut nodes = Nodes::start(&network, &path);
    if let Err(why) = catch_unwind(AssertUnwindSafe(|| run(&mut nodes, seed, seconds))) {
        let why = why.downcast_ref::<String>().cloned().unwrap_or_else(|| "a client found it".to_owned());
        folder.disable_cleanup(true);
        panic!("{how}: {why}\n{}The full logs are in {}", nodes.logs(), path.display());
    }
}
