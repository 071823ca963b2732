//! A second value of the rows of a [band](super::band), such as the end of an interval, which must not be below one of the probe row.
//!
//! A tree of maxima finds the rows that pass in a range of entries, in logarithmic time for each. So one long interval costs one pair
//! for each probe row, and a join on two inequalities costs about as much as its result.

/// A node of the tree covers 2 to the power of this many nodes of the level below.
const FANOUT_BITS: usize = 3;

/// See the module.
pub(super) struct Ends {
    /// The largest end of a key up to each entry. It never falls, so a bisection skips the entries that are all too low.
    pub so_far: Vec<i64>,
    /// The end of each entry, and then the levels of their maxima.
    levels: Vec<Vec<i64>>,
}

impl Ends {
    /// `starts` has the first entry of each key, and then the number of entries.
    pub fn new(starts: &[usize], ends: Vec<i64>) -> Ends {
        let mut so_far = Vec::with_capacity(ends.len());
        for key in starts.array_windows().map(|[start, end]| &ends[*start..*end]) {
            so_far.extend(key.iter().scan(i64::MIN, |most, end| {
                *most = (*most).max(*end);
                Some(*most)
            }));
        }
        let above = |level: &Vec<i64>| {
            (level.len() > 1)
                .then(|| level.chunks(1 << FANOUT_BITS).map(|nodes| nodes.iter().fold(i64::MIN, |a, b| a.max(*b))).collect())
        };
        Ends { so_far, levels: std::iter::successors(Some(ends), above).collect() }
    }

    pub fn memory(&self) -> usize {
        self.levels.iter().chain([&self.so_far]).map(|values| size_of_val(&values[..])).sum()
    }

    /// Takes entries from the start of a range until it is empty, or `most` of them with an end of at least `least` are appended.
    pub fn take(&self, range: &mut (u32, u32), least: i64, most: usize, found: &mut Vec<u32>) {
        let (mut at, end, full) = (range.0 as usize, range.1 as usize, found.len().saturating_add(most));
        while at < end && found.len() < full {
            if self.levels[0][at] >= least {
                found.push(at as u32);
                at += 1;
                continue;
            }
            let begins_here = self.levels.iter().enumerate().take(1 + at.trailing_zeros() as usize / FANOUT_BITS);
            let too_low = begins_here.skip(1).take_while(|(level, nodes)| nodes[at >> (level * FANOUT_BITS)] < least).count();
            at += 1 << (too_low * FANOUT_BITS);
        }
        range.0 = at.min(end) as u32;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entries_that_pass_are_taken_in_any_portions() {
        for count in [1, 8, 9, 64, 700] {
            let values = Vec::from_iter((0..count).map(|at: i64| if at % 97 == 5 { 1000 } else { at * 31 % 50 }));
            let ends = Ends::new(&[0, values.len()], values.clone());
            for (least, most, start) in [(0, 3, 0), (49, 1, 0), (49, 500, 7), (51, 2, 1), (1001, 9, 0)] {
                let (mut range, mut found) = ((start, count as u32), vec![]);
                let expected = Vec::from_iter((range.0..range.1).filter(|at| values[*at as usize] >= least));
                while range.0 < range.1 {
                    let before = found.len();
                    ends.take(&mut range, least, most, &mut found);
                    assert!(found.len() - before <= most);
                }
                assert_eq!(found, expected, "{count} entries, at least {least}");
            }
        }
    }
}
