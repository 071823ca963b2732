//! A set of ranks with selection in logarithmic time, in 1.5 bits per possible rank.

use std::ops::Range;

/// The memory for each run of equal values, including the spare capacity of their list.
pub(super) const RUN_BYTES: usize = 32;

pub(super) struct RankSet {
    words: Vec<u64>,
    /// A Fenwick tree of the number of members in each word.
    counts: Vec<u32>,
    pub members: usize,
    /// The ranks of each value that occurs more than once, in order.
    runs: Vec<Range<u32>>,
    /// A tournament tree over the runs. A node has the number of members and the complement of the run's index, so the first wins a tie.
    winners: Vec<(u32, u32)>,
}

impl RankSet {
    /// The memory for so many ranks, without the runs.
    pub fn bytes(ranks: usize) -> usize {
        ranks.div_ceil(64) * (size_of::<u64>() + size_of::<u32>())
    }

    pub fn new(ranks: usize, runs: Vec<Range<u32>>) -> RankSet {
        let words = ranks.div_ceil(64);
        RankSet { words: vec![0; words], counts: vec![0; words + 1], members: 0, winners: vec![(0, 0); 2 * runs.len()], runs }
    }

    /// Removes a rank if it is a member, and adds it otherwise.
    pub fn toggle(&mut self, rank: u32) {
        let (word, bit) = (rank as usize / 64, 1u64 << (rank % 64));
        self.words[word] ^= bit;
        let change: i32 = if self.words[word] & bit == 0 { -1 } else { 1 };
        self.members = self.members.wrapping_add_signed(change as isize);
        let mut node = word + 1;
        while node < self.counts.len() {
            self.counts[node] = self.counts[node].wrapping_add_signed(change);
            node += node.isolate_lowest_one();
        }
        let run = self.runs.partition_point(|run| run.end <= rank);
        if self.runs.get(run).is_some_and(|run| run.contains(&rank)) {
            let mut node = self.runs.len() + run;
            self.winners[node] = (self.winners[node].0.wrapping_add_signed(change), !(run as u32));
            while node > 1 {
                node /= 2;
                self.winners[node] = self.winners[2 * node].max(self.winners[2 * node + 1]);
            }
        }
    }

    /// The member that has `n` smaller ones.
    pub fn nth(&self, n: usize) -> Option<usize> {
        if n >= self.members {
            return None;
        }
        let (mut node, mut left, mut step) = (0usize, n as u32, self.counts.len().next_power_of_two());
        while step > 0 {
            if let Some(count) = self.counts.get(node + step)
                && *count <= left
            {
                node += step;
                left -= count;
            }
            step /= 2;
        }
        let word: u64 = (0..left).fold(self.words[node], |word, _| word & (word - 1));
        Some(node * 64 + word.trailing_zeros() as usize)
    }

    /// The first member with the most frequent value.
    pub fn mode(&self) -> Option<usize> {
        let Some(&(2.., run)) = self.winners.get(1) else { return self.nth(0) };
        let first = self.runs[(!run) as usize].start as usize;
        let mut node = first / 64;
        let mut smaller = (self.words[node] & ((1u64 << (first % 64)) - 1)).count_ones();
        while node > 0 {
            smaller += self.counts[node];
            node &= node - 1;
        }
        self.nth(smaller as usize)
    }
}
