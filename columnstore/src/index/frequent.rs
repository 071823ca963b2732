//! How skewed a column is, by a count-min sketch: its values are counted in buckets by their hashes, and a bucket that stands out among the
//! others has a frequent value.

/// Rows of a segment for each bucket, about.
const ROWS_A_BUCKET: usize = 64;
/// Smaller segments are not counted.
const FEW_ROWS: usize = 4096;
/// Standard deviations by which a bucket stands out. The fullest of 16,000 that are filled by chance is some 4 above their mean.
const STANDS_OUT: u32 = 5;

/// About how many rows have the frequent values of a column; 0 where none stands out, or nothing is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Frequent {
    /// The most frequent value.
    pub first: u64,
    /// The tenth most frequent one.
    pub tenth: u64,
}

/// The counts of one segment's column.
pub(crate) struct Buckets(Vec<u32>);

impl Buckets {
    /// Those for so many rows.
    pub(crate) fn new(rows: usize) -> Buckets {
        Buckets(vec![0; if rows < FEW_ROWS { 1 } else { (rows / ROWS_A_BUCKET).next_power_of_two() }])
    }

    /// Counts so many rows of one value. Its lowest bits choose the bucket: the rows of a partition agree in the highest ones of their shard key.
    #[inline]
    pub(crate) fn add(&mut self, hash: u64, rows: u32) {
        let last = self.0.len() - 1;
        self.0[hash as usize & last] += rows;
    }

    pub(crate) fn frequent(self) -> Frequent {
        let mut counts = self.0;
        counts.sort_unstable_by_key(|count| std::cmp::Reverse(*count));
        // A sixth of a normal distribution is more than one standard deviation above its median.
        let (usual, above) = (counts[counts.len() / 2], counts[counts.len() / 6]);
        let excess = |rank: usize| {
            let excess = counts.get(rank).map_or(0, |count| count - usual);
            if excess > STANDS_OUT * (above - usual) { excess.into() } else { 0 }
        };
        Frequent { first: excess(0), tenth: excess(9) }
    }
}

#[cfg(test)]
mod tests {
    use stoa_kernels::hash::shard_hash;

    use super::*;

    fn of(rows: u64, value: impl Fn(u64) -> u64) -> (u64, u64) {
        let mut buckets = Buckets::new(rows as usize);
        (0..rows).for_each(|row| buckets.add(shard_hash(value(row)), 1));
        let Frequent { first, tenth } = buckets.frequent();
        (first, tenth)
    }

    #[test]
    fn frequent_values_stand_out() {
        assert_eq!(of(1 << 20, |row| row % 3 / 2), (699_051, 0));
        let (first, tenth) = of(1 << 20, |row| if row % 4096 < 20 { row % 4096 } else { row });
        assert!((250..300).contains(&first) && (230..280).contains(&tenth), "{first} {tenth}");
        let (first, tenth) = of(1 << 20, |row| if row % 2 == 0 { 0 } else { row });
        assert!(first.abs_diff(1 << 19) < 50 && tenth == 0, "{first} {tenth}");
    }

    #[test]
    fn values_that_are_as_frequent_as_all_others_do_not() {
        for rows_a_value in [1, 4, 7, 30] {
            assert_eq!(of(1 << 20, |row| row / rows_a_value).1, 0, "{rows_a_value}");
        }
        assert_eq!([0, 1, 100].map(|rows| of(rows, |_| 7)), [(0, 0); 3]);
    }
}
