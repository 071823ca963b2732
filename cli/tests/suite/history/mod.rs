//! Histories of concurrent transactions have no anomaly that their isolation level forbids. [`crate::chaos`] checks the same under faults.
//!
//! `STOA_CHAOS_SEED` chooses the transactions and the delays of the links; the interleaving differs from run to run.
//! `STOA_CHAOS_SECONDS` makes the run longer.

pub mod checker;
mod graph;
mod planted;
pub mod workload;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_testing::{let_time_pass, wait_until};

use crate::chaos::connection::Connection;
use crate::chaos::seed_and_seconds;
use crate::links::LinkedCluster;
use crate::load::StopOnDrop;
use crate::network::Network;
use workload::{Level, Workload, create_lists};

/// Each workload runs until it has at least so many commits.
const COMMITS: usize = 80;

/// The clients of each workload.
pub struct Clients<'a> {
    pub network: &'a Network,
    /// The coordinator of each client.
    pub coordinators: &'a [usize],
    /// The time between a client's transactions.
    pub pause: Duration,
    pub seed: u64,
}

impl Clients<'_> {
    /// Runs workloads during `meanwhile`, whose argument is set if a client fails.
    pub fn run(&self, workloads: &[Workload], meanwhile: impl FnOnce(&AtomicBool)) {
        let (ended, mut seeds) = (&AtomicBool::new(false), StdRng::seed_from_u64(self.seed));
        std::thread::scope(|scope| {
            let _stop = StopOnDrop(ended);
            for workload in workloads {
                for coordinator in self.coordinators {
                    let seed: u64 = seeds.random();
                    scope.spawn(move || {
                        let _stop = StopOnDrop(ended);
                        workload.run_client(&Connection::new(self.network, [*coordinator]), seed, self.pause, ended);
                    });
                }
            }
            meanwhile(ended);
            wait_until("enough transactions commit", || {
                ended.load(Ordering::Relaxed) || workloads.iter().all(|workload| workload.commits() >= COMMITS)
            });
        });
    }
}

#[test]
fn each_isolation_level_holds_on_delayed_links() {
    let (seed, seconds) = seed_and_seconds();
    let (cluster, mut random) = (LinkedCluster::start(2, 3, "PARTITIONS 6 REDUNDANCY 2", &[]), StdRng::seed_from_u64(seed));
    cluster.ok(&create_lists());
    for level in Level::ALL {
        // Unequal delays reorder the calls to different leaves.
        for link in &cluster.links {
            link.set_round_trip(Duration::from_micros(random.random_range(200..4000)));
        }
        let clients =
            Clients { network: &cluster.network, coordinators: &[0, 0, 1, 1], pause: Duration::ZERO, seed: random.random() };
        let workloads = [Workload::new(level)];
        clients.run(&workloads, |_| let_time_pass("a longer run", Duration::from_secs(seconds) / Level::ALL.len() as u32));
        workloads[0].check(&Connection::new(&cluster.network, [0]), &[]);
    }
}
