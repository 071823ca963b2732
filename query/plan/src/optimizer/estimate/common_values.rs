//! The most common values of a join key. Two skewed keys agree far more often than their numbers of distinct values suggest.

use std::rc::Rc;

use super::ColumnEstimate;

/// A join is thought to keep at least this share of what it would with uniform keys.
const LEAST: f64 = 1e-3;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct CommonValues {
    /// The hash of each value and its share of the rows, in the order of the hashes.
    pub values: Vec<(u64, f64)>,
    /// The share of rows with another value that is not NULL.
    pub rest: f64,
}

/// The key of one side of a join.
struct Key<'a> {
    common: &'a CommonValues,
    distinct: f64,
}

impl Key<'_> {
    fn other_values(&self) -> f64 {
        (self.distinct - self.common.values.len() as f64).max(1.0)
    }

    /// The expected share of rows with a common value of either side.
    fn share(&self, hash: u64, other: &Key<'_>) -> f64 {
        match self.common.values.binary_search_by_key(&hash, |(own, _)| *own) {
            Ok(at) => self.common.values[at].1,
            Err(_) => self.common.rest / self.other_values() * (self.distinct / other.distinct).min(1.0),
        }
    }
}

/// The fraction of all pairs in which two columns are equal and the common values of these pairs, if both columns have common values.
pub(super) fn matched(left: &ColumnEstimate, right: &ColumnEstimate) -> Option<(f64, Rc<CommonValues>)> {
    let left = Key { common: left.common.as_deref()?, distinct: left.distinct };
    let right = Key { common: right.common.as_deref()?, distinct: right.distinct };
    let mut hashes = Vec::from_iter(left.common.values.iter().chain(&right.common.values).map(|(hash, _)| *hash));
    hashes.sort();
    hashes.dedup();
    let mut values = Vec::from_iter(hashes.into_iter().map(|hash| (hash, left.share(hash, &right) * right.share(hash, &left))));
    values.retain(|(_, share)| *share > 0.0);
    let listed: f64 = values.iter().map(|(_, share)| share).sum();
    let rest = left.common.rest * right.common.rest / left.other_values().max(right.other_values());
    let all = (listed + rest).max(LEAST / left.distinct.max(right.distinct));
    values.iter_mut().for_each(|(_, share)| *share /= all);
    Some((all, Rc::new(CommonValues { values, rest: rest / all })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(distinct: f64, values: &[(u64, f64)]) -> ColumnEstimate {
        let rest = 1.0 - values.iter().map(|(_, share)| share).sum::<f64>();
        ColumnEstimate { common: Some(Rc::new(CommonValues { values: values.to_vec(), rest })), ..ColumnEstimate::of(distinct) }
    }

    #[test]
    fn only_a_value_that_both_sides_repeat_multiplies_rows() {
        let skewed = column(1001.0, &[(7, 0.5)]);
        let (same, joined) = matched(&skewed, &skewed).unwrap();
        assert!((same - 0.250_25).abs() < 1e-9 && joined.values[0].1 > 0.99, "{same}");
        let (different, _) = matched(&skewed, &column(1001.0, &[(8, 0.5)])).unwrap();
        assert!(different < 0.001, "{different}");
        let (chosen, _) = matched(&skewed, &column(1.0, &[(7, 1.0)])).unwrap();
        assert!((chosen - 0.5).abs() < 1e-9, "{chosen}");
        assert!(matched(&skewed, &ColumnEstimate::of(5.0)).is_none());
    }
}
