//! Join keys and top-N thresholds as filters of rows, pages and row groups. They let everything pass that they cannot decide.

use std::fmt;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::Int32Type;
use hashbrown::HashSet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_columnstore::{KeySet, Predicate};
use stoa_files::{BoundsFilter, RowFilter};
use stoa_functions::masks::{bits_of, passing};
use stoa_kernels::mask;
use stoa_kernels::probe::{Key, bitset_probe};
use stoa_plan::{DataType, Literal};

use super::pruning::ZoneFilter;
use crate::Bounds;
use crate::batch::canonical;
use crate::operators::join::keys::integers;
use crate::operators::join::runtime_filter::FilterKeys;
use crate::operators::scan::are_selective_keys;
use crate::operators::threshold::Threshold;

/// The most keys that are looked up in Bloom filters.
const MOST_LITERALS: usize = 32;

/// The runtime filter of a join.
pub(super) struct JoinKeys {
    column: [usize; 1],
    ty: DataType,
    keys: FilterKeys,
    strings: HashSet<String>,
    zones: ZoneFilter,
}

impl JoinKeys {
    /// `None` if the keys do not apply to the type, or exclude few of the values within `range`.
    pub fn new(at: usize, ty: DataType, keys: FilterKeys, range: Option<(i64, i64)>) -> Option<JoinKeys> {
        let bounds = Bounds { range: range.map(|(min, max)| (min.into(), max.into())) };
        let strings = match &keys {
            FilterKeys::Integers(set, _) if !ty.to_arrow().is_floating() && are_selective_keys(set, bounds) => HashSet::new(),
            FilterKeys::Strings(strings, None) if ty == DataType::Utf8 => strings.iter().cloned().collect(),
            _ => return None,
        };
        let predicate = match &keys {
            FilterKeys::Integers(set, _) => keys.list().unwrap_or_else(|| Predicate::KeySet(set.clone())),
            FilterKeys::Strings(..) => keys.list()?,
        };
        Some(JoinKeys { column: [at], ty, keys, strings, zones: ZoneFilter::new(predicate, ty) })
    }

    pub fn count(&self) -> usize {
        match &self.keys {
            FilterKeys::Integers(set, _) => set.len(),
            FilterKeys::Strings(strings, _) => strings.len(),
        }
    }

    /// All keys, if they are few.
    pub fn literals(&self) -> Option<Vec<Literal>> {
        (self.count() <= MOST_LITERALS).then(|| self.zones.keys())?
    }

    fn members(&self, values: &ArrayRef) -> Option<BooleanBuffer> {
        let found = match &self.keys {
            FilterKeys::Integers(set, _) => match values.as_primitive_opt::<Int32Type>() {
                Some(narrow) => members(set, &narrow.values()[..]),
                None => members(set, &integers(values, true)?.values[..]),
            },
            FilterKeys::Strings(..) => {
                let values = canonical(values, self.ty).ok()?;
                values.as_string_view_opt()?.iter().map(|value| value.is_some_and(|value| self.strings.contains(value))).collect()
            }
        };
        Some(values.nulls().map(|nulls| &found & nulls.inner()).unwrap_or(found))
    }
}

fn members<K: Key + Into<i64>>(set: &KeySet, values: &[K]) -> BooleanBuffer {
    match &set.members {
        KeyMembers::All => passing(values, |key| (set.min..=set.max).contains(&Into::<i64>::into(key))),
        KeyMembers::Bits(bits) => {
            let mut words = vec![u64::MAX; mask::words(values.len())];
            mask::clear_tail(&mut words, values.len());
            bitset_probe(values, set.min, bits, &mut words);
            bits_of(words, values.len())
        }
        KeyMembers::Bloom(words) => passing(values, |key| {
            let (word, bits) = KeySet::bloom_bits(key.into(), words.len());
            words[word] & bits == bits
        }),
    }
}

impl RowFilter for JoinKeys {
    fn columns(&self) -> &[usize] {
        &self.column
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> stoa_files::Result<BooleanBuffer> {
        Ok(self.members(&columns[0]).unwrap_or_else(|| BooleanBuffer::new_set(columns[0].len())))
    }

    fn is_optional(&self) -> bool {
        true
    }
}

impl BoundsFilter for JoinKeys {
    fn may_pass(&self, min: &ArrayRef, max: &ArrayRef, nulls: Option<&UInt64Array>) -> Option<Vec<bool>> {
        // Integer keys have 64 bits and a sign, so larger values have wrapped around.
        if let FilterKeys::Integers(set, _) = &self.keys
            && ((self.ty == DataType::UInt64 && set.min < 0) || integers(min, false).and(integers(max, false)).is_none())
        {
            return None;
        }
        self.zones.may_pass(min, max, nulls)
    }
}

impl fmt::Debug for JoinKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} join keys", self.count())
    }
}

/// The threshold of a top-N. It only gets narrower, so a reader may keep earlier answers.
pub(super) struct TopFilter {
    pub column: [usize; 1],
    pub threshold: Arc<Threshold>,
}

impl RowFilter for TopFilter {
    fn columns(&self) -> &[usize] {
        &self.column
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> stoa_files::Result<BooleanBuffer> {
        Ok(self.threshold.compared(&columns[0], true).ok().flatten().unwrap_or_else(|| BooleanBuffer::new_set(columns[0].len())))
    }

    fn is_optional(&self) -> bool {
        true
    }
}

impl BoundsFilter for TopFilter {
    fn may_pass(&self, min: &ArrayRef, max: &ArrayRef, nulls: Option<&UInt64Array>) -> Option<Vec<bool>> {
        // The bounds of floats leave out NaN.
        let first = Some(if self.threshold.descending() { max } else { min }).filter(|first| !first.data_type().is_floating())?;
        let passes = self.threshold.compared(first, true).ok()??;
        let has_nulls = |at: usize| nulls.is_none_or(|nulls| nulls.is_null(at) || nulls.value(at) > 0);
        let may_pass = |at: usize| first.is_null(at) || passes.value(at) || (self.threshold.nulls_first() && has_nulls(at));
        Some((0..first.len()).map(may_pass).collect())
    }
}

impl fmt::Debug for TopFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "top {}", self.threshold.wanted())
    }
}
