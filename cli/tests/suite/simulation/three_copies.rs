//! The phases of a run with `REDUNDANCY 3`: the loss of two leaves, and changes of redundancy during faults.

use rand::RngExt;
use stoa_catalog::{Command, Job, NodeId};

use super::leaf::Stored;
use super::storage::Image;
use super::world::{DATABASE, LEAVES, PARTITIONS, World};

/// So many consecutive seeds lose every pair of leaves.
pub const PAIRS: u64 = (LEAVES.len() * (LEAVES.len() - 1) / 2) as u64;

impl World {
    pub fn run_with_three_copies(&mut self, seed: u64) {
        let pairs = LEAVES.into_iter().flat_map(|one| LEAVES.map(|other| [one, other])).filter(|[one, other]| one < other);
        let [one, other] = Vec::from_iter(pairs)[(seed % PAIRS) as usize];
        self.lose([one, other], 0);
        let pause = self.random.random_range(1..400);
        self.lose([other, one], pause);
        for redundancy in [2, 3] {
            self.change(&Command::SetRedundancy { database: DATABASE.into(), redundancy });
            assert_eq!(self.catalog.databases[DATABASE].redundancy, redundancy);
            if self.chance(0.5) {
                self.overlap_faults();
            }
            self.finish_job(Job::ChangeRedundancy);
        }
    }

    /// Two leaves fail `pause` steps apart, with their disks. Every partition must accept writes without them.
    fn lose(&mut self, leaves: [NodeId; 2], pause: usize) {
        self.finish_job(Job::Rebalance);
        (0..PARTITIONS).for_each(|partition| self.await_write(partition));
        for leaf in leaves {
            self.crash(leaf);
            // Its last records reach only some of the replicas.
            self.messages.retain(|message| message.from != leaf || self.random.random_bool(0.5));
            self.steps(pause);
        }
        self.await_all_masters();
        (0..PARTITIONS).for_each(|partition| self.await_write(partition));
        leaves.into_iter().for_each(|leaf| self.replace_disk(leaf, &Image::default(), Stored::default()));
        self.recover();
    }

    fn await_all_masters(&mut self) {
        self.run_until("the remaining leaves serve all partitions", |world| {
            let master = |ordinal| world.leaves[&world.partition(ordinal).copies.master?].copies.get(&ordinal);
            (0..PARTITIONS).all(|ordinal| master(ordinal).is_some_and(|copy| copy.serves(world.time.now())))
        });
    }
}
