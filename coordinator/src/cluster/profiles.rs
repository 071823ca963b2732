//! What the leaves of a fragment did, as one profile.

use std::time::Duration;

use stoa_exec::context::profile::{Profile, ScanCounters};
use stoa_rpc::leaf::RunProfile;

/// What leaves did, each by its address, for a fragment and its chain. The first so many of them ran it, and each fragment of the chain.
pub(super) fn of_leaves(mut ran: Vec<(&String, Option<RunProfile>)>, leaves: usize, chain: &[usize]) -> Profile {
    let mut profile = Profile::default();
    for leaves in chain.iter().rev() {
        let last = ran.iter_mut().take(*leaves).filter_map(|(address, ran)| Some((*address, ran.as_mut()?.chain.pop()?)));
        add_fragment(&mut profile, last.collect(), *leaves);
    }
    add_fragment(&mut profile, ran.into_iter().take(leaves).filter_map(|(address, ran)| Some((address, ran?))).collect(), leaves);
    if let Some(top) = profile.nodes.values_mut().next() {
        top.notes.push(format!("most memory on a leaf: {:.1} MB", profile.peak_memory as f64 / 1e6));
    }
    profile
}

/// The number of the node at the top of what a leaf ran.
fn root(ran: &RunProfile) -> Option<u32> {
    ran.nodes.iter().map(|node| node.node).min()
}

fn rows_of_root(ran: &RunProfile) -> u64 {
    ran.nodes.iter().min_by_key(|node| node.node).map_or(0, |node| node.rows)
}

/// Adds what some of so many leaves did.
fn add_fragment(profile: &mut Profile, ran: Vec<(&String, RunProfile)>, leaves: usize) {
    let rows: Vec<u64> = ran.iter().map(|(_, ran)| rows_of_root(ran)).collect();
    let root = ran.iter().filter_map(|(_, ran)| root(ran)).min();
    ran.into_iter().for_each(|(address, ran)| add(profile, address, leaves, ran));
    if let Some(entry) = root.and_then(|root| profile.nodes.get_mut(&root))
        && let (Some(most), all @ 1..) = (rows.iter().max(), rows.iter().sum::<u64>())
        && rows.len() > 1
    {
        entry.notes.push(format!("skew {:.2}", *most as f64 * rows.len() as f64 / all as f64));
    }
}

/// Adds the profile of a leaf; where there are several, with a note for each.
fn add(profile: &mut Profile, address: &str, leaves: usize, ran: RunProfile) {
    profile.wall = profile.wall.max(ran.wall);
    profile.peak_memory = profile.peak_memory.max(ran.peak_memory);
    let (root, sent) = (root(&ran), ran.sent_bytes);
    for node in ran.nodes {
        let entry = profile.nodes.entry(node.node).or_default();
        entry.rows += node.rows;
        entry.batches += node.batches;
        entry.cpu += node.cpu;
        entry.memory += node.memory;
        if let Some(scan) = node.scan {
            entry.scan.get_or_insert_default().add(&ScanCounters::from_array(scan));
        }
        for note in node.notes {
            entry.add_note(note);
        }
        if Some(node.node) == root && leaves > 1 {
            entry.notes.push(format!("leaf {address}: rows={} sent={sent}B wall={:.3?}", node.rows, round(ran.wall)));
        }
    }
}

fn round(time: Duration) -> Duration {
    Duration::from_micros(time.as_micros() as u64)
}
