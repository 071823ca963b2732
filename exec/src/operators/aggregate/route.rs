//! Whether a worker groups its rows in a table of its own, or sends them to the radix partitions.
//!
//! A table pays where a group has many rows. Otherwise its groups are made twice, there and in their partition. So a worker leaves its table
//! as soon as most rows make new groups, and counts the distinct keys of the rows that follow (linear counting, of one partition). Once
//! these have come many times each it returns: rows that wait in partitions then cost a small multiple of the groups, not all of the input.

use stoa_functions::masks::passing;

use crate::operators::radix::{PARTS, part_of};

/// Groups below which a worker's table is in the cache.
pub(super) const CACHED: usize = 64 * 1024;
/// Rows between two looks at how many of them made new groups. The share counts since the last look: data that starts with all groups
/// has few new ones later.
const LOOK: usize = 32 * 1024;
/// Rows after which there is a first look, where that is allowed.
const FIRST_LOOK: usize = 8 * 1024;
/// Rows a key from which on a worker returns to its table.
const REPEATED: usize = 8;
/// Words of the bitmap by which keys are counted: enough for some millions of them.
const WORDS: usize = 512;

/// The choice of one worker.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// Whether rows go to the partitions.
    pub(super) to_parts: bool,
    /// Whether the first look is still to come.
    looks_early: bool,
    /// Rows since the last look, and groups at that time.
    seen: usize,
    groups: usize,
    /// Rows that made the groups that are in memory.
    grouped: usize,
    /// Keys that were found to repeat: their groups are no reason to leave the table again.
    repeating: usize,
    /// Rows that went to the partitions since the worker left its table, and a bit for each of their hashes in the first one.
    sent: usize,
    keys: Vec<u64>,
}

impl Route {
    /// `looks_early`: there are thought to be enough rows for partitions to be worth their fixed cost.
    pub(super) fn new(looks_early: bool) -> Route {
        Route { looks_early, ..Route::default() }
    }

    /// Takes note of rows that were grouped, and of the groups in the table. With `stays` further rows go there in any case.
    pub(super) fn grouped(&mut self, rows: usize, groups: usize, stays: bool) {
        self.seen += rows;
        self.grouped += rows;
        if self.looks_early && self.seen >= FIRST_LOOK {
            self.looks_early = false;
            self.to_parts = !stays && groups * 5 > self.seen * 4;
        }
        if self.seen >= LOOK {
            let are_many = groups > CACHED.max(2 * self.repeating);
            self.to_parts |= !stays && are_many && groups.saturating_sub(self.groups) * 3 > self.seen;
            (self.seen, self.groups) = (0, groups);
        }
    }

    /// Takes note of rows that went to the partitions. A table far beyond the cache is slower than these, unless they are `on_disk`.
    pub(super) fn sent(&mut self, hashes: &[u64], on_disk: bool) {
        self.keys.resize(WORDS, 0);
        for row in passing(hashes, |hash| part_of(hash) == 0).set_indices() {
            let bit = (hashes[row] >> 32) as usize % (WORDS * 64);
            self.keys[bit / 64] |= 1 << (bit % 64);
        }
        self.sent += hashes.len();
        if self.sent % LOOK >= hashes.len() {
            return;
        }
        let keys = self.distinct_keys();
        if self.sent / REPEATED > keys && (on_disk || keys <= 4 * CACHED) {
            *self = Route { grouped: self.grouped, groups: self.groups, repeating: keys, ..Route::default() };
        }
    }

    fn distinct_keys(&self) -> usize {
        let (bits, free) = ((WORDS * 64) as f64, self.keys.iter().map(|word| word.count_zeros()).sum::<u32>());
        // Without a free bit this is the greatest number.
        (PARTS as f64 * bits * (bits / f64::from(free)).ln()) as usize
    }

    /// Takes note that so many groups, or rows that these keep, go to disk: further rows go straight to the partitions if it took few to
    /// make them.
    pub(super) fn emptied(&mut self, kept: usize) {
        self.to_parts |= std::mem::take(&mut self.grouped) < 3 * kept;
        (self.seen, self.groups, self.looks_early) = (0, 0, false);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use stoa_kernels::hash::hash_one;

    use super::*;

    /// How many of so many rows with these keys go to the partitions.
    fn sent(mut route: Route, rows: u64, on_disk: bool, key: impl Fn(u64) -> u64) -> u64 {
        let (mut table, mut sent) = (HashSet::new(), 0);
        for first in (0..rows).step_by(4096) {
            let hashes: Vec<u64> = (first..first + 4096).map(|row| hash_one(key(row), 1)).collect();
            if route.to_parts {
                route.sent(&hashes, on_disk);
                sent += 4096;
            } else {
                table.extend(hashes);
                route.grouped(4096, table.len(), false);
            }
        }
        sent
    }

    const ROWS: u64 = 1 << 22;

    #[test]
    fn new_keys_leave_the_table_at_the_first_look() {
        assert_eq!(sent(Route::new(true), ROWS, true, |row| row), ROWS - 8192);
        assert_eq!(sent(Route::new(false), ROWS, false, |row| row), ROWS - 3 * LOOK as u64);
    }

    #[test]
    fn few_keys_stay_in_the_table() {
        assert_eq!(sent(Route::new(true), ROWS, false, |row| hash_one(row, 0) % 10_000), 0);
        assert_eq!(sent(Route::new(true), 1 << 20, false, |row| row / 5), 0);
    }

    #[test]
    fn keys_that_repeat_return_to_the_table() {
        for keys in [20_000, 200_000] {
            let sent = sent(Route::new(true), ROWS, false, |row| row % keys);
            assert!((7 * keys..11 * keys).contains(&sent), "{sent} rows of {keys} keys");
        }
    }

    #[test]
    fn a_large_table_is_only_better_than_the_disk() {
        assert_eq!(sent(Route::new(true), ROWS, false, |row| row % 400_000), ROWS - 8192);
        assert!(sent(Route::new(true), ROWS, true, |row| row % 400_000) < 3_500_000);
    }

    #[test]
    fn further_keys_leave_the_table_again() {
        let sent = sent(Route::new(true), ROWS, false, |row| if row < ROWS / 2 { row % 20_000 } else { row });
        assert!(sent > ROWS / 2, "{sent}");
    }
}
