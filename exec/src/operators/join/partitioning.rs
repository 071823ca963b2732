//! Partitioning of a join on disk: which part the rows of both sides go to.
//!
//! Dense integer keys go by their range: rows that are in order then need no scatter, and the keys of each part stay dense, so that its
//! table is a small array. All others go by their hash.

use arrow::array::ArrayRef;
use stoa_functions::masks::or_else;
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use super::keys::integers;
use crate::context::fast_paths::FastPath;
use crate::expression::bounds;
use crate::operators::aggregate::KeyFormat;
use crate::operators::radix::PARTS;
use crate::{Bounds, Error, QueryContext, Result};

/// Parts at least: the estimate of a build side that does not fit memory may be far too low.
const FEWEST: usize = 16;
/// Values in the range of a key for each row, at most. Keys that crowd in one end of it still fill several parts then.
const DENSE: f64 = 16.0;

/// See the module.
#[derive(Debug)]
pub(crate) struct Partitioning {
    /// A power of two, at most [`PARTS`]. Fewer parts are written in larger pieces.
    parts: usize,
    /// The least key, and the bits of the keys of one part.
    range: Option<(i64, u32)>,
    format: KeyFormat,
}

impl Partitioning {
    /// For a build side with these keys, of about so many rows, whose table would take so many bytes.
    pub fn new(ctx: &QueryContext, keys: &[(DataType, Bounds)], rows: f64, bytes: usize) -> Partitioning {
        let threads = rayon::current_num_threads();
        let needed = bytes.saturating_mul(2 * threads) / ctx.memory.allowance().max(1);
        let parts = needed.max(2 * threads).clamp(FEWEST, PARTS).next_power_of_two();
        let range = match keys {
            [(ty, known)] if ctx.settings.uses(FastPath::RangePartitionedJoin) && !ctx.settings.hash_zero => {
                bounds::effective(*known, *ty)
            }
            _ => None,
        };
        let is_dense =
            |range: &(i128, i128)| bounds::fits_i64(*range) && (0.0..DENSE * rows).contains(&((range.1 - range.0) as f64));
        // A range ends anywhere in the upper half of its parts.
        let (parts, range) = range.filter(is_dense).map_or((parts, None), |range| (PARTS.min(2 * parts), Some(range)));
        let bits = |width: i128| (i128::BITS - width.leading_zeros()).saturating_sub(parts.ilog2());
        // The keys of the probe side have other bounds.
        let types: Vec<(DataType, Bounds)> = keys.iter().map(|(ty, _)| (*ty, Bounds::default())).collect();
        let format = KeyFormat::new(&types, ctx.settings.hash_zero);
        Partitioning { parts, range: range.map(|(low, high)| (low as i64, bits(high - low))), format }
    }

    /// The hashes of keys, by which parts are cut into shares.
    pub fn hashes(&self, keys: &[ArrayRef], rows: usize) -> Result<Vec<u64>> {
        self.format.hashes(&self.format.encode(keys, rows)?, rows)
    }

    /// The part of each row.
    pub fn parts(&self, keys: &[ArrayRef], rows: usize) -> Result<Vec<u64>> {
        if keys.is_empty() {
            return Ok(vec![0; rows]);
        }
        let last = self.parts as u64 - 1;
        let Some((least, bits)) = self.range else { return Ok(elementwise::map(&self.hashes(keys, rows)?, |hash| hash & last)) };
        let key = keys
            .first()
            .and_then(|key| integers(key, true))
            .ok_or_else(|| Error::Internal("a join key is not an integer".into()))?;
        Ok(elementwise::map(&or_else(&key.values, key.valid.as_ref(), least), |key| {
            (key.wrapping_sub(least) as u64 >> bits) & last
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int64Array;

    use super::*;
    use crate::{CancelToken, MemoryBudget, Settings};

    /// The parts of keys, for a build side of 1000 rows within bounds.
    fn parts(range: (i128, i128), keys: Int64Array) -> Vec<u64> {
        let ctx = QueryContext { settings: Settings::default(), cancel: CancelToken::default(), memory: MemoryBudget::new(1) };
        let partitioning = Partitioning::new(&ctx, &[(DataType::Int64, Bounds { range: Some(range) })], 1000.0, 1000);
        let rows = keys.len();
        partitioning.parts(&[Arc::new(keys)], rows).unwrap()
    }

    #[test]
    fn dense_keys_go_by_their_range_and_sparse_ones_by_their_hash() {
        let keys = || Int64Array::from_iter_values(-500..500);
        let (dense, sparse) = (parts((-500, 499), keys()), parts((-500, 1 << 40), keys()));
        assert!(dense.is_sorted() && dense[0] == 0 && dense[999] >= PARTS as u64 / 2, "{dense:?}");
        assert!(!sparse.is_sorted() && (0..PARTS as u64).all(|part| sparse.contains(&part)));
    }

    #[test]
    fn nulls_are_in_one_part_and_keys_beyond_the_bounds_in_some() {
        let keys = Int64Array::new(vec![7, 400, i64::MIN, i64::MAX].into(), Some(vec![false, false, true, true].into()));
        let parts = parts((0, 999), keys);
        assert!(parts[0] == parts[1] && parts.iter().all(|part| *part < PARTS as u64), "{parts:?}");
    }
}
