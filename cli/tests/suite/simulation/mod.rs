//! Deterministic simulation of a cluster over simulated disks, clocks and network.
//!
//! Storage and decisions are the product's: commits, snapshots, repair, the catalog, elections, leases, identities, fencing and read
//! timestamps. The code that connects them is simulated; the chaos test covers the real one. Whatever [`faults`] injects, no acknowledged
//! write may be lost or duplicated, and no read may be stale or torn ([`clients`]).
//!
//! `STOA_SIMULATION_SEEDS` is the number of seeds, and `STOA_SIMULATION_SEED` the first one. A run of one seed prints its trace.

mod archive;
mod clients;
mod commits;
mod copy;
mod events;
mod faults;
mod gate;
mod journal;
mod leader;
mod leaf;
mod message;
mod reference;
mod replication;
mod scenario;
mod split;
mod storage;
mod three_copies;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rayon::prelude::*;

use archive::Archive;
use events::{Event, Events, REQUIRED};
use world::World;

/// The default number of seeds. It is enough for every kind of event.
const SAMPLE: u64 = 30;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

/// The events of a seed, and why it failed.
fn run(seed: u64, redundancy: u8, archive: Option<Archive>) -> (Events, Option<String>) {
    let mut world = World::new(seed, redundancy, archive);
    let phases = || {
        if redundancy == 3 {
            world.run_with_three_copies(seed);
        }
        world.run();
    };
    let failure = catch_unwind(AssertUnwindSafe(phases)).err().map(|panic| {
        world.trace_state();
        let why = panic.downcast_ref::<String>().map_or("panic", String::as_str);
        format!("STOA_SIMULATION_SEED={seed} STOA_SIMULATION_SEEDS=1: {why}")
    });
    if failure.is_some() || seed.is_multiple_of(100) {
        eprintln!("seed {seed} {}", if failure.is_some() { "failed" } else { "passed" });
    }
    (world.events, failure)
}

#[test]
fn no_write_is_lost_and_no_read_is_stale_or_torn() {
    run_seeds(2, false, SAMPLE, &REQUIRED);
}

#[test]
#[ignore = "full tier"]
fn every_time_of_an_archive_has_whole_transactions_and_all_earlier_commits() {
    run_seeds(2, true, SAMPLE / 3, &[Event::ArchiveHead, Event::ArchiveRestore, Event::Promotion, Event::PowerLoss]);
}

/// A commit timestamp precedes the record of its decision, so it alone does not order the resolutions.
#[test]
#[ignore = "full tier"]
fn an_archive_tears_transactions_unless_resolutions_get_the_clock_of_their_decider() {
    let mut failures = (1..=SAMPLE).filter_map(|seed| run(seed, 2, Some(Archive::new(seed, false))).1);
    assert!(failures.next().unwrap().contains("the archive tore write"));
}

#[test]
#[ignore = "full tier"]
fn three_copies_survive_the_loss_of_any_two_leaves() {
    run_seeds(3, false, three_copies::PAIRS, &[Event::FetchedTail]);
}

/// In this seed all leaves and a coordinator restart between a decision and its resolution.
#[test]
fn a_commit_is_whole_after_the_clocks_restart() {
    assert_eq!(run(175, 2, None).1, None);
}

/// Runs `sample` seeds by default, in which the `required` events must occur.
fn run_seeds(redundancy: u8, is_archived: bool, sample: u64, required: &[Event]) {
    let (first, count) = (number("STOA_SIMULATION_SEED", 1), number("STOA_SIMULATION_SEEDS", sample));
    let summarize = |(events, failure): (Events, Option<String>)| {
        if count == 1 {
            println!("{}", events.trace.join("\n"));
        }
        (events.counts, failure)
    };
    // Not the global pool, which storage needs while a seed waits for it.
    let pool = rayon::ThreadPoolBuilder::new().build().unwrap();
    let runs: Vec<_> = pool.install(|| {
        (first..first + count)
            .into_par_iter()
            .map(|seed| run(seed, redundancy, is_archived.then(|| Archive::new(seed, true))))
            .map(summarize)
            .collect()
    });
    let mut totals: BTreeMap<Event, u64> = required.iter().map(|event| (*event, 0)).collect();
    for (event, times) in runs.iter().flat_map(|(counts, _)| counts) {
        *totals.entry(*event).or_default() += times;
    }
    println!("{count} seeds: {totals:?}");
    let failures: Vec<String> = runs.into_iter().filter_map(|(_, failure)| failure).collect();
    assert!(failures.is_empty(), "{} seeds failed:\n{}", failures.len(), failures.join("\n"));
    assert!(count < sample || required.iter().all(|event| totals[event] > 0), "some events never happened: {totals:?}");
}

#[test]
fn a_seed_repeats_its_run() {
    assert_eq!(run(1, 2, None).0.trace, run(1, 2, None).0.trace);
}
