//! Byte-comparable keys of ordered indexes, and sets of them.
//!
//! ```text
//! key   = { value }
//! value = 0x00                          NULL
//!       | 0x80 + n, n bytes             an integer, big-endian without leading zeros
//!       | 0x7F - n, n bytes             a negative one, without leading ones
//!       | 0x01, 8 bytes                 a float, with one zero, and one NaN above all numbers
//!       | 0x01, { byte }, 0x00          a string, with 0 as 1 1 and 1 as 1 2
//! ```
//! No value is a prefix of another, and none begins with 0xFF. The width of a type does not matter, so constants need not fit it.

use crate::{Datum, Predicate};

/// Indexes order rows by this many bytes of their keys, which bounds the memory of a build.
pub const MAX_KEY_BYTES: usize = 128;

const NULL: u8 = 0;
const NOT_NULL: u8 = 1;
/// Above every value.
const END: u8 = 0xFF;

/// Appends a value to a key; `None` is NULL.
pub(crate) fn push_value(value: Option<&Datum>, key: &mut Vec<u8>) {
    match value {
        None => key.push(NULL),
        Some(Datum::Int(value)) => push_integer(*value, key),
        Some(Datum::Bytes(bytes)) => push_bytes(bytes, key),
        Some(Datum::Float(value)) => {
            let bits = if value.is_nan() { u64::MAX >> 1 } else { (value + 0.0).to_bits() };
            key.push(NOT_NULL);
            key.extend((if bits >> 63 == 0 { bits | (1 << 63) } else { !bits }).to_be_bytes());
        }
    }
}

#[inline]
pub(super) fn push_integer(value: i128, key: &mut Vec<u8>) {
    let unused = (value ^ (value >> 127)).leading_zeros() / 8;
    let length = 16 - unused as u8;
    key.push(if value < 0 { 0x7F - length } else { 0x80 + length });
    // A copy of constant length needs no call.
    key.extend_from_slice(&value.wrapping_shl(8 * unused).to_be_bytes());
    key.truncate(key.len() - unused as usize);
}

pub(crate) fn push_bytes(mut bytes: &[u8], key: &mut Vec<u8>) {
    key.push(NOT_NULL);
    while let Some(at) = memchr::memchr2(0, 1, bytes) {
        key.extend_from_slice(&bytes[..at]);
        key.extend([1, bytes[at] + 1]);
        bytes = &bytes[at + 1..];
    }
    key.extend_from_slice(bytes);
    key.push(0);
}

/// The keys from `low` up to, but without, `high`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyRange {
    pub low: Vec<u8>,
    pub high: Vec<u8>,
}

impl KeyRange {
    fn with_prefix(prefix: Vec<u8>) -> KeyRange {
        KeyRange { high: [&prefix[..], &[END]].concat(), low: prefix }
    }

    pub fn has_no_end(&self) -> bool {
        self.high == [END]
    }
}

/// A set of keys, as ascending, disjoint ranges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRanges(pub(super) Vec<KeyRange>);

impl KeyRanges {
    /// All keys: the one point of no columns.
    #[must_use]
    pub fn all() -> KeyRanges {
        KeyRanges(vec![KeyRange::with_prefix(vec![])])
    }

    /// The keys whose first value satisfies a predicate in SQL's order, if ranges can express that.
    #[must_use]
    pub fn of(predicate: &Predicate) -> Option<KeyRanges> {
        let key = |value: &Datum, is_after: bool| {
            let mut key = Vec::with_capacity(32);
            push_value(Some(value), &mut key);
            key.extend(is_after.then_some(END));
            key
        };
        Some(KeyRanges::merged(match predicate {
            Predicate::IsNull => vec![KeyRange::with_prefix(vec![NULL])],
            Predicate::IsNotNull => vec![KeyRange { low: vec![NOT_NULL], high: vec![END] }],
            Predicate::In(values) => values.iter().map(|value| KeyRange::with_prefix(key(value, false))).collect(),
            Predicate::Range { low, high } => vec![KeyRange {
                low: low.as_ref().map_or_else(|| vec![NOT_NULL], |(value, included)| key(value, !included)),
                high: high.as_ref().map_or_else(|| vec![END], |(value, included)| key(value, *included)),
            }],
            Predicate::NotEqual(_) | Predicate::KeySet(_) | Predicate::Function(_) => return None,
        }))
    }

    fn merged(mut ranges: Vec<KeyRange>) -> KeyRanges {
        ranges.retain(|range| range.low < range.high);
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let touches = next.low <= kept.high;
            if touches && next.high > kept.high {
                std::mem::swap(&mut next.high, &mut kept.high);
            }
            touches
        });
        KeyRanges(ranges)
    }

    /// The keys that are in any of the sets.
    #[must_use]
    pub fn union(sets: Vec<KeyRanges>) -> KeyRanges {
        KeyRanges::merged(sets.into_iter().flat_map(|set| set.0).collect())
    }

    /// The keys that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &KeyRanges) -> KeyRanges {
        let (few, many) = if self.count() <= other.count() { (&self.0, &other.0) } else { (&other.0, &self.0) };
        let mut both = vec![];
        for a in few {
            for b in many[many.partition_point(|b| b.high <= a.low)..].iter().take_while(|b| b.low < a.high) {
                both.push(KeyRange { low: Ord::max(&a.low, &b.low).clone(), high: Ord::min(&a.high, &b.high).clone() });
            }
        }
        KeyRanges(both)
    }

    /// The number of ranges.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether each range fixes the values of its columns.
    #[must_use]
    pub fn are_points(&self) -> bool {
        self.0.iter().all(|range| range.high.strip_suffix(&[END]) == Some(&range.low[..]))
    }

    /// The keys that begin with one of these points and continue with a key of `next`.
    #[must_use]
    pub fn followed_by(&self, next: &KeyRanges) -> KeyRanges {
        debug_assert!(self.are_points());
        let pairs = self.0.iter().flat_map(|point| next.0.iter().map(move |next| (&point.low[..], next)));
        KeyRanges(
            pairs
                .map(|(point, next)| KeyRange { low: [point, &next.low].concat(), high: [point, &next.high].concat() })
                .collect(),
        )
    }

    /// Each range as a set of its own.
    pub fn split(&self) -> impl Iterator<Item = KeyRanges> {
        self.0.iter().map(|range| KeyRanges(vec![range.clone()]))
    }

    /// The length of the longest of these points.
    #[must_use]
    pub fn point_bytes(&self) -> usize {
        self.0.iter().map(|point| point.low.len()).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(value: &Datum) -> Vec<u8> {
        let mut key = vec![];
        push_value(Some(value), &mut key);
        key
    }

    #[test]
    fn keys_ascend_with_their_values_and_none_is_a_prefix() {
        let integers = [i128::MIN, -257, -256, -2, -1, 0, 1, 255, 256, 1 << 64, i128::MAX].map(Datum::Int);
        let floats = [f64::NEG_INFINITY, -1.5, -0.0, 1e-300, f64::INFINITY, -f64::NAN].map(Datum::Float);
        let strings = ["", "\0", "\0\0", "\x01", "\x02", "a", "a\0", "ab", "é"].map(|text| Datum::Bytes(text.into()));
        for pair in integers.windows(2).chain(floats.windows(2)).chain(strings.windows(2)) {
            let (low, high) = (key(&pair[0]), key(&pair[1]));
            assert!(low[0] > NULL && low < high && !high.starts_with(&low) && high[0] < END, "{pair:?}");
        }
        assert_eq!(key(&Datum::Float(-0.0)), key(&Datum::Float(0.0)));
    }

    /// The samples of stored files would mislead searches otherwise.
    #[test]
    fn the_encoding_never_changes() {
        let values = [Datum::Int(258), Datum::Int(-2), Datum::Float(2.0), Datum::Bytes(vec![7, 0])];
        assert_eq!(values.each_ref().map(key).concat(), [0x82, 1, 2, 0x7E, 0xFE, 1, 0xC0, 0, 0, 0, 0, 0, 0, 0, 1, 7, 1, 1, 0]);
    }
}
