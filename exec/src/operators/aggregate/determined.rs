//! Groups whose keys are integers and strings, found by the integers alone as long as these determine the strings, as the key of a
//! table determines its other columns.
//!
//! Nothing has to be known about the data: the strings of every row are compared with those of its group, and the first row that
//! differs ends this way of grouping. Most comparisons need no look at the strings, since the rows of a group mostly come from one
//! row of a join's build side and then have the same views of the same buffers.

use arrow::array::ArrayRef;
use stoa_plan::DataType;

use super::groups::Choice;
use super::packed::PackedGroups;
use super::texts::{Texts, Views, as_views};
use super::wide::split_first_rows;
use crate::{Bounds, Result};

/// The groups so far.
#[derive(Debug)]
pub(crate) struct DeterminedGroups {
    packed: PackedGroups,
    /// Positions of the integers among the keys.
    integers: Vec<usize>,
    /// Positions of the strings among the keys.
    strings: Vec<usize>,
    /// The strings of all groups, one for each of `strings`.
    texts: Vec<Texts>,
    len: usize,
}

impl DeterminedGroups {
    /// `None` if the keys are of another kind or the integers do not fit 64 bits.
    pub(crate) fn new(keys: &[(DataType, Bounds)], choice: &Choice) -> Option<DeterminedGroups> {
        let (strings, integers): (Vec<usize>, Vec<usize>) = (0..keys.len()).partition(|i| keys[*i].0 == DataType::Utf8);
        if strings.is_empty() || integers.is_empty() {
            return None;
        }
        let packed: Vec<(DataType, Bounds)> = integers.iter().map(|i| keys[*i]).collect();
        let packed = PackedGroups::new(&packed, choice)?;
        let texts = strings.iter().map(|_| Texts::default()).collect();
        Some(DeterminedGroups { packed, integers, strings, texts, len: 0 })
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn memory(&self) -> usize {
        self.packed.memory() + self.texts.iter().map(Texts::memory).sum::<usize>()
    }

    pub(crate) fn describe(&self) -> String {
        format!("{}, which determine {} string keys", self.packed.describe(), self.strings.len())
    }

    /// The group of every row. `false` if the integers do not determine the strings: nothing was added then, and only
    /// [`DeterminedGroups::keys`] may be called.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<bool> {
        let integers: Vec<ArrayRef> = self.integers.iter().map(|i| keys[*i].clone()).collect();
        if !self.packed.assign(&integers, rows, ids)? {
            return Ok(false);
        }
        let (fresh, others) = split_first_rows(ids, self.len);
        let known: Vec<u32> = others.iter().map(|row| ids[*row as usize]).collect();
        for (texts, position) in self.texts.iter_mut().zip(&self.strings) {
            let strings = as_views(&keys[*position], DataType::Utf8)?;
            let strings = Views::of(&strings)?;
            texts.extend(&strings, &fresh);
            if !texts.differing(&strings, (!fresh.is_empty()).then_some(&others[..]), &known).is_empty() {
                return Ok(false);
            }
        }
        self.len = self.packed.len();
        self.texts.iter_mut().for_each(Texts::let_go);
        Ok(true)
    }

    /// The keys of all groups, one column per key.
    pub(crate) fn keys(&self) -> Result<Vec<ArrayRef>> {
        let integers = self.integers.iter().copied().zip(self.packed.keys(0..self.integers.len(), 0..self.len)?);
        let mut all: Vec<(usize, ArrayRef)> = integers.collect();
        for (position, texts) in self.strings.iter().zip(&self.texts) {
            all.push((*position, texts.array(self.len, DataType::Utf8)?));
        }
        all.sort_by_key(|(position, _)| *position);
        Ok(all.into_iter().map(|(_, key)| key).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Array, Int64Array, StringViewArray};

    use super::super::groups::Groups;
    use super::*;
    use crate::CancelToken;

    fn text(n: i64, violate: bool) -> Option<String> {
        match n % 5 {
            0 => None,
            1 => Some(format!("s{n}")),
            _ => Some(format!("a string too long for a view {}", n + i64::from(violate))),
        }
    }

    /// Groups by integers are those by rows of keys: batches that share buffers and batches that do not, NULLs, and data where the
    /// integers stop determining the strings.
    #[test]
    fn groups_by_integers_are_groups_by_rows() {
        for violation in [None, Some(0), Some(7)] {
            let choice = Choice::new(8, &CancelToken::default());
            let small = Bounds { range: Some((0, 1000)) };
            let keys = [(DataType::Utf8, Bounds::default()), (DataType::Int64, small)];
            let keys: Vec<_> = keys.iter().copied().chain([(DataType::Utf8, Bounds::default()); 3]).collect();
            let mut groups = Groups::new(&keys, choice.clone()).unwrap();
            assert!(groups.is_determined());
            let mut reference = Groups::new(&keys, Choice::plain(&choice.cancel)).unwrap();
            for batch in 0..10 {
                let rows: Vec<i64> = (0..100).map(|i| (i * 37 + batch * 11) % 90).collect();
                let strings = |violate: bool| -> ArrayRef {
                    Arc::new(rows.iter().map(|n| text(*n, violate && *n == 42)).collect::<StringViewArray>())
                };
                let integers: ArrayRef = Arc::new(Int64Array::from(rows.clone()));
                let (shared, other) = (strings(false), strings(violation == Some(batch)));
                let columns = vec![shared.clone(), integers, shared.clone(), other, strings(false)];
                for columns in [columns.clone(), columns.iter().map(|c| c.slice(3, 97)).collect()] {
                    let (mut a, mut b) = (vec![], vec![]);
                    groups.assign(&columns, columns[0].len(), &mut a).unwrap();
                    reference.assign(&columns, columns[0].len(), &mut b).unwrap();
                    assert_eq!(a, b, "batch {batch}");
                }
            }
            assert_eq!(groups.is_determined(), violation.is_none());
            assert_eq!(groups.keys().unwrap(), reference.keys().unwrap());
        }
    }
}
