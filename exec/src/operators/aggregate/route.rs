//! Whether a worker groups its rows in a table of its own, or sends them to the radix partitions.
//!
//! A table pays where a group has many rows. Otherwise its groups are made twice, there and in their partition. So a worker leaves its table
//! as soon as most rows make new groups, and counts the distinct keys of the rows that follow (linear counting, of a sample of the hashes). Once
//! these have come many times each it returns, if its table fits the cache or the partitions are on disk, and no call depends on the order of rows.

use stoa_functions::masks::passing;

/// Groups below which a worker's table is in the cache.
pub(super) const CACHED: usize = 64 * 1024;
/// Rows between two looks at how many of them made new groups. The share counts since the last look: data that starts with all groups
/// has few new ones later.
const LOOK: usize = 32 * 1024;
/// Rows after which there is a first look, where that is allowed.
const FIRST_LOOK: usize = 8 * 1024;
/// Rows a key from which on a table in the cache is faster than the partitions; a worker returns to it after half as many.
const REPEATED: usize = 8;
/// One key in so many is counted.
const SAMPLED: u64 = 64;
/// Words of the bitmap by which keys are counted: enough for some millions of them.
const WORDS: usize = 512;

/// The choice of one worker.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// Whether rows go to the partitions.
    pub(super) to_parts: bool,
    /// The rows that the worker is thought to get, until its first look.
    expected: Option<usize>,
    /// The first look chose the partitions, but the table was cheap. String keys may soon outgrow a direct array.
    postponed: bool,
    /// Rows since the last look, and groups at that time.
    seen: usize,
    groups: usize,
    /// Rows that made the groups that are in memory.
    grouped: usize,
    /// Keys that were found to repeat: their groups are no reason to leave the table again.
    repeating: usize,
    /// Rows that went to the partitions since the worker left its table, and a bit for each of their hashes in the sample.
    sent: usize,
    keys: Vec<u64>,
}

impl Route {
    /// For a worker that is thought to get so many rows; `None`: it has no first look.
    pub(super) fn new(expected: Option<usize>) -> Route {
        Route { expected, ..Route::default() }
    }

    /// Takes note of rows that were grouped, and of the groups in the table. With `stays` further rows go there in any case.
    pub(super) fn grouped(&mut self, rows: usize, groups: usize, stays: bool) {
        self.seen += rows;
        self.grouped += rows;
        if let Some(expected) = self.expected.take_if(|_| self.seen >= FIRST_LOOK) {
            // By the birthday problem. Where some keys are more frequent than others, there are more.
            let repeats = self.seen.saturating_sub(groups);
            let keys = self.seen * self.seen / (2 * repeats).max(1);
            self.postponed = 5 * repeats < self.seen && keys > (expected / REPEATED).min(2 * CACHED);
        }
        self.to_parts |= self.postponed && !stays;
        if self.seen >= LOOK {
            self.postponed &= groups.saturating_sub(self.groups) * 3 > self.seen;
            let are_many = groups > CACHED.max(2 * self.repeating);
            self.to_parts |= !stays && are_many && groups.saturating_sub(self.groups) * 3 > self.seen;
            (self.seen, self.groups) = (0, groups);
        }
    }

    /// Takes note of rows that went to the partitions. A table beyond the cache is slower than these, unless they are `on_disk`.
    pub(super) fn sent(&mut self, hashes: &[u64], on_disk: bool) {
        self.keys.resize(WORDS, 0);
        // Rows may come in the order of the lowest bits, from the partitions of another aggregation.
        for row in passing(hashes, |hash| (hash >> 26).is_multiple_of(SAMPLED)).set_indices() {
            let bit = (hashes[row] >> 32) as usize % (WORDS * 64);
            self.keys[bit / 64] |= 1 << (bit % 64);
        }
        self.sent += hashes.len();
        if self.sent % LOOK >= hashes.len() {
            return;
        }
        let keys = self.distinct_keys();
        if 2 * self.sent / REPEATED > keys && (on_disk || keys <= CACHED) {
            *self = Route { grouped: self.grouped, groups: self.groups, repeating: keys, ..Route::default() };
        }
    }

    fn distinct_keys(&self) -> usize {
        let (bits, free) = ((WORDS * 64) as f64, self.keys.iter().map(|word| word.count_zeros()).sum::<u32>());
        // Without a free bit this is the greatest number.
        (SAMPLED as f64 * bits * (bits / f64::from(free)).ln()) as usize
    }

    /// Takes note that so many groups, or rows that these keep, go to disk: further rows go straight to the partitions if it took few to
    /// make them.
    pub(super) fn emptied(&mut self, kept: usize) {
        self.to_parts |= std::mem::take(&mut self.grouped) < 3 * kept;
        (self.seen, self.groups, self.expected) = (0, 0, None);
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

    const ROWS: u64 = 1 << 21;

    fn early() -> Route {
        Route::new(Some(ROWS as usize))
    }

    #[test]
    fn new_keys_leave_the_table_at_the_first_look() {
        assert_eq!(sent(early(), ROWS, true, |row| row), ROWS - 8192);
        assert_eq!(sent(Route::new(None), ROWS, false, |row| row), ROWS - 3 * LOOK as u64);
    }

    #[test]
    fn new_keys_leave_a_table_once_it_stops_being_cheap() {
        let mut route = early();
        for batch in 1..=5 {
            route.grouped(4096, batch * 4096, batch < 5);
            assert_eq!(route.to_parts, batch == 5);
        }
    }

    #[test]
    fn keys_that_will_repeat_stay_in_the_table() {
        let random = |row| hash_one(row, 0) % 50_000;
        assert_eq!(sent(early(), ROWS, false, random), 0);
        assert_eq!(sent(Route::new(Some(1 << 17)), 1 << 17, false, random), (1 << 17) - 8192);
        assert_eq!(sent(early(), 1 << 20, false, |row| row / 5), 0);
    }

    #[test]
    fn keys_that_repeat_return_to_the_table() {
        let sent = sent(early(), ROWS, false, |row| row % 40_000);
        assert!((140_000..200_000).contains(&sent), "{sent}");
    }

    #[test]
    fn a_large_table_is_only_better_than_the_disk() {
        assert_eq!(sent(early(), ROWS, false, |row| row % 200_000), ROWS - 8192);
        assert!(sent(early(), ROWS, true, |row| row % 200_000) < 900_000);
    }

    #[test]
    fn further_keys_leave_the_table_again() {
        let sent = sent(early(), ROWS, false, |row| if row < ROWS / 2 { row % 20_000 } else { row });
        assert!(sent > ROWS / 2, "{sent}");
    }
}
