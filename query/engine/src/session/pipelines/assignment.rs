//! Divides the slices of a batch among leaves.
//!
//! Each leaf gets consecutive slices, so that the order of the shares is the order of the slices. A Kafka partition stays with its leaf,
//! which has a connection and prefetched messages, until partitions or leaves change or a large batch would be uneven. One leaf reads all of a
//! slow topic, where the fixed cost of each reader exceeds its share of the work.

use std::collections::BTreeMap;
use std::ops::Range;

use stoa_ingest::internal::Slice;

/// The cost of opening a file, in bytes.
const FILE_COST: u128 = 4096;

/// Partitions move only if that relieves the busiest leaf of so many messages, and of a quarter of its share.
const MOVE_GAIN: u128 = 20_000;

/// A topic is slow after so many consecutive batches
const SLOW_BATCHES: u32 = 4;

/// below this size.
const SMALL_BATCH_BYTES: u64 = 1 << 20;

/// The leaf of each Kafka partition.
#[derive(Default)]
pub(crate) struct Assignment {
    leaves: usize,
    partitions: BTreeMap<i32, usize>,
    small_batches: u32,
}

/// The shares of one batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Division {
    /// A leaf and the positions of its slices, in the order of the slices.
    pub shares: Vec<(usize, Range<usize>)>,
    /// All leaves read about the same amount.
    pub is_even: bool,
}

impl Assignment {
    /// There must be at least one leaf.
    pub fn divide(&mut self, slices: &[Slice], leaves: usize) -> Division {
        let weights = Vec::from_iter(slices.iter().map(weight));
        let partition = |slice: &Slice| if let Slice::Offsets(range, _) = slice { Some(range.partition) } else { None };
        let readers = match slices.iter().map(partition).collect::<Option<Vec<_>>>() {
            Some(_) if self.small_batches >= SLOW_BATCHES && weights.iter().sum::<u128>() < MOVE_GAIN => vec![0; slices.len()],
            Some(partitions) => self.place(&partitions, &weights, leaves),
            None => cut(&weights, leaves),
        };
        let (mut shares, mut start) = (vec![], 0);
        for run in readers.chunk_by(|a, b| a == b) {
            shares.push((run[0], start..start + run.len()));
            start += run.len();
        }
        let (least, most) = load_range(&readers, &weights, leaves);
        Division { shares, is_even: most - least <= most / 8 }
    }

    /// Records the size of a batch that was read.
    pub fn note_batch(&mut self, bytes: u64) {
        self.small_batches = if bytes < SMALL_BATCH_BYTES { self.small_batches.saturating_add(1) } else { 0 };
    }

    fn place(&mut self, partitions: &[i32], weights: &[u128], leaves: usize) -> Vec<usize> {
        let assign = |all: &BTreeMap<i32, u128>| -> BTreeMap<i32, usize> {
            all.keys().copied().zip(cut(&Vec::from_iter(all.values().copied()), leaves)).collect()
        };
        let mut all: BTreeMap<i32, u128> = self.partitions.keys().chain(partitions).map(|partition| (*partition, 1)).collect();
        if leaves != self.leaves || all.len() != self.partitions.len() {
            (self.leaves, self.partitions) = (leaves, assign(&all));
        }
        all.extend(partitions.iter().copied().zip(weights.iter().copied()));
        let readers = |assigned: &BTreeMap<i32, usize>| Vec::from_iter(partitions.iter().map(|partition| assigned[partition]));
        let balanced = assign(&all);
        let [now, after] = [&self.partitions, &balanced].map(|assigned| load_range(&readers(assigned), weights, leaves).1);
        if now.saturating_sub(after) >= MOVE_GAIN.max(now / 4) {
            self.partitions = balanced;
        }
        readers(&self.partitions)
    }
}

/// Never zero.
fn weight(slice: &Slice) -> u128 {
    match slice {
        Slice::File(file) => FILE_COST + u128::from(file.bytes()),
        Slice::Offsets(range, _) => 1 + u128::from(range.offsets.end.abs_diff(range.offsets.start)),
    }
}

/// Cuts the total weight into equal parts. Returns for each item the part that contains its middle.
fn cut(weights: &[u128], parts: usize) -> Vec<usize> {
    let (total, mut end) = (weights.iter().sum::<u128>(), 0);
    let part = |weight: &u128| {
        end += *weight;
        ((2 * end - *weight) * parts as u128 / (2 * total)) as usize
    };
    weights.iter().map(part).collect()
}

/// The smallest and the largest load of a leaf.
fn load_range(readers: &[usize], weights: &[u128], leaves: usize) -> (u128, u128) {
    let mut loads = vec![0u128; leaves];
    for (leaf, weight) in readers.iter().zip(weights) {
        loads[*leaf] += weight;
    }
    loads.into_iter().fold((u128::MAX, 0), |(least, most), load| (least.min(load), most.max(load)))
}

#[cfg(test)]
mod tests {
    use stoa_ingest::internal::FileSlice;
    use stoa_ingest::{FileVersion, OffsetRange};

    use super::*;

    /// A slice for each partition with a backlog.
    fn backlogs(messages: &[i64]) -> Vec<Slice> {
        let slice =
            |(partition, end): (i32, &i64)| Slice::Offsets(OffsetRange { partition, offsets: 0..*end, max_bytes: 1 }, None);
        (0..).zip(messages).filter(|(_, end)| **end > 0).map(slice).collect()
    }

    #[test]
    fn files_are_divided_by_size() {
        let file = |size: u64| {
            Slice::File(FileSlice::whole(FileVersion { name: String::new(), size: size << 20, version: String::new() }))
        };
        let division = Assignment::default().divide(&[3, 1, 1, 1].map(file), 2);
        assert_eq!(division, Division { shares: vec![(0, 0..1), (1, 1..4)], is_even: true });
        assert_eq!(Assignment::default().divide(&[file(0)], 3), Division { shares: vec![(1, 0..1)], is_even: false });
    }

    #[test]
    fn one_leaf_reads_a_topic_while_it_is_slow() {
        let mut assignment = Assignment::default();
        (0..SLOW_BATCHES).for_each(|_| assignment.note_batch(1000));
        assert_eq!(assignment.divide(&backlogs(&[5, 5]), 2).shares, [(0, 0..2)]);
        assert_eq!(assignment.divide(&backlogs(&[90_000, 90_000]), 2).shares.len(), 2);
        assignment.note_batch(SMALL_BATCH_BYTES);
        assert_eq!(assignment.divide(&backlogs(&[5, 5]), 2).shares.len(), 2);
    }

    #[test]
    fn partitions_move_only_for_a_large_gain_or_other_leaves() {
        let mut assignment = Assignment::default();
        let mut shares = |messages: &[i64], leaves| assignment.divide(&backlogs(messages), leaves).shares;
        assert_eq!(shares(&[900, 5, 5, 5], 2), [(0, 0..2), (1, 2..4)]);
        assert_eq!(shares(&[70, 70, 0, 0], 2), [(0, 0..2)]);
        assert_eq!(shares(&[0, 0, 70, 70], 2), [(1, 0..2)]);
        assert_eq!(shares(&[90_000, 90_000, 0, 0], 2), [(0, 0..1), (1, 1..2)]);
        assert_eq!(shares(&[5, 5, 5, 5], 2), [(0, 0..1), (1, 1..4)]);
        assert_eq!(shares(&[5, 0, 0, 5], 4), [(0, 0..1), (3, 1..2)]);
    }
}
