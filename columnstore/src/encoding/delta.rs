//! Delta encoding of ascending integers: per block a first value and bit-packed steps.
//!
//! ```text
//! delta = base:i128 divisor:u64 firsts:[u64; blocks] steps:packed
//! ```
//! Residual 0 of a block is its first; residual i is residual i-1 plus step i. Step 0 repeats step 1, so that a block of equal steps
//! packs into nothing. A block's residuals lie between its first and the next block's, which is all that a filter needs to skip it.

use stoa_kernels::{elementwise, probe, runs};

use super::condition::IntCondition;
use super::layout::Reader;
use super::packed::{self, PackedBlocks};
use super::residual::{Frame, Integer, ResidualCondition, Residuals, value};
use super::span;
use super::width::{PACKED, WORDS};

/// A delta-encoded column.
#[derive(Debug)]
pub(super) struct Delta {
    frame: Frame,
    firsts: Vec<u64>,
    pub(super) steps: PackedBlocks,
}

/// The steps, if the residuals ascend.
pub(super) fn steps(residuals: &Residuals) -> Option<Vec<u64>> {
    let values = &residuals.values;
    if !values.is_sorted() {
        return None;
    }
    let mut steps = Vec::with_capacity(values.len());
    for block in values.chunks(PACKED) {
        steps.push(block.get(1).map_or(0, |second| second - block[0]));
        steps.extend(block.windows(2).map(|pair| pair[1] - pair[0]));
    }
    Some(steps)
}

/// Bytes that [`write`] takes.
pub(super) fn size(steps: &[u64]) -> usize {
    24 + 8 * steps.len().div_ceil(PACKED) + packed::size(steps, true)
}

/// Writes the payload.
pub(super) fn write(residuals: &Residuals, steps: &[u64], out: &mut Vec<u8>) {
    residuals.frame.write(out);
    residuals.values.chunks(PACKED).for_each(|block| out.extend(block[0].to_le_bytes()));
    packed::write(steps, true, out);
}

impl Delta {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Self, String> {
        let frame = Frame::open(reader)?;
        let firsts = reader.u64s(rows.div_ceil(PACKED))?;
        if !firsts.is_sorted() {
            return Err("sorted values are out of order".into());
        }
        Ok(Delta { frame, firsts, steps: PackedBlocks::open(reader, rows)? })
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{}{}", self.steps.describe(), self.frame.describe())
    }

    fn decode(&self, block: usize, out: &mut [u64; PACKED]) {
        self.steps.decode(block, out);
        let mut sum = self.firsts[block];
        out[0] = 0;
        for value in out {
            sum = sum.wrapping_add(*value);
            *value = sum;
        }
    }

    /// The rows at which the residual grows, if no step of the block exceeds 1. This is typical of ordered primary and foreign keys.
    fn increments(&self, block: usize) -> Option<[u64; WORDS]> {
        (self.steps.max(block) <= 1).then(|| {
            let mut rows = [0; WORDS];
            self.steps.range(block, 1, 1, &mut rows);
            rows[0] &= !1;
            rows
        })
    }

    /// Reads rows.
    pub(super) fn read<T: Integer>(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<T> {
        let (mut out, mut decoded, frame) = (Vec::with_capacity(selection.map_or(rows, <[u32]>::len)), None, self.frame);
        let mut positions = Vec::new();
        for span in span::spans(first_row, rows, selection) {
            if self.steps.width(span.block) == 0 {
                // Equal steps need no sum.
                let (first, step) = (self.firsts[span.block], self.steps.base(span.block));
                span.extend(&mut out, move |at| value::<T>(&frame, first.wrapping_add(step.wrapping_mul(at as u64))));
                continue;
            }
            if span.len() < PACKED / 2
                && let Some(increments) = self.increments(span.block)
            {
                let mut before = [self.firsts[span.block]; WORDS];
                for word in 1..WORDS {
                    before[word] = before[word - 1].wrapping_add(increments[word - 1].count_ones().into());
                }
                span.positions(&mut positions);
                out.extend(elementwise::map(&positions, |at| {
                    let word = at as usize / 64 % WORDS;
                    value::<T>(&frame, before[word].wrapping_add((increments[word] << (63 - at % 64)).count_ones().into()))
                }));
                continue;
            }
            let residuals = decoded.get_or_insert_with(|| vec![[0; PACKED]]);
            self.decode(span.block, &mut residuals[0]);
            let residuals = &residuals[0];
            match frame.divisor {
                1 => span.extend(&mut out, move |at| T::value(frame.base, residuals[at])),
                _ => span.extend(&mut out, move |at| value::<T>(&frame, residuals[at])),
            }
        }
        out
    }

    /// The value of a row.
    pub(super) fn value(&self, row: usize) -> i128 {
        let (block, at) = (row / PACKED, row % PACKED);
        if self.steps.width(block) == 0 {
            return value(&self.frame, self.firsts[block].wrapping_add(self.steps.base(block).wrapping_mul(at as u64)));
        }
        let mut steps = [0; PACKED];
        self.steps.decode(block, &mut steps);
        value(&self.frame, steps[1..=at].iter().fold(self.firsts[block], |sum, step| sum.wrapping_add(*step)))
    }

    /// A condition in this column's domain.
    pub(super) fn condition(&self, condition: &IntCondition) -> ResidualCondition {
        self.frame.condition(condition)
    }

    /// Which rows of a block pass. Only those of `current` matter.
    pub(super) fn mask(&self, condition: &ResidualCondition, block: usize, current: &[u64], out: &mut [u64; WORDS]) {
        let first = self.firsts[block];
        let next = self.firsts.get(block + 1).copied().unwrap_or(u64::MAX);
        if let ResidualCondition::Range(low, high) = condition {
            if *high < first || *low > next {
                *out = [0; WORDS];
                return;
            }
            if *low <= first && *high >= next {
                *out = [u64::MAX; WORDS];
                return;
            }
        }
        let bitmap = condition.bitmap(&self.frame);
        *out = [0; WORDS];
        out[..current.len()].copy_from_slice(current);
        if let Some((start, bits)) = bitmap
            && let Ok(place) = i64::try_from(i128::from(first) - start)
            && let Some(increments) = self.increments(block)
        {
            return runs::retain_from(stoa_kernels::isa(), &increments, place, bits, out);
        }
        let mut residuals = [0; PACKED];
        self.decode(block, &mut residuals);
        match bitmap {
            Some((start, bits)) => probe::bitset_probe(&residuals, start as i64, bits, out),
            None => condition.decoded(&self.frame, &residuals, out),
        }
    }
}
