//! Floats that are decimals, as integers scaled by a power of ten, with exceptions: a simple form of ALP (Afroozeh, Kuffo and
//! Boncz, "ALP: Adaptive Lossless floating-Point Compression", 2023).
//!
//! ```text
//! float = exponent:u8 exceptions:u32 rows:[u32; exceptions] values:[u64; exceptions] bitpacked
//! ```
//! Value = (integer as f64) / 10^exponent, which is the double nearest to the decimal as long as the integer is below 2^53. Rows of which
//! this is not true to the last bit are exceptions: their rows, ascending, and their bits.

use stoa_kernels::elementwise;

use super::bitpacked::{self, BitPacked};
use super::condition::{IntCondition, float_key};
use super::layout::Reader;
use super::residual::{ResidualCondition, Residuals};
use super::span::spans;
use super::width::{PACKED, WORDS};
use crate::cache::Charged;

/// Powers of ten that a double holds exactly and that are tried.
const EXPONENTS: u8 = 15;
/// Stands for a value without an [`integer`].
const EXCEPTION: i64 = i64::MIN;

/// Doubles as scaled integers.
#[derive(Debug)]
pub(super) struct Scaled {
    exponent: u8,
    rows: Vec<u32>,
    values: Vec<u64>,
    integers: Residuals,
}

/// The integer from which a reader gets the very bits of the value: there is none for NaN and for -0.0, which no integer is.
#[inline(always)]
fn integer(value: f64, power: f64) -> Option<i64> {
    // The sum turns -0.0 into 0.0, as the conversion to an integer does.
    let scaled = (value * power).round() + 0.0;
    ((scaled.abs() < 9_007_199_254_740_992.0) & ((scaled / power).to_bits() == value.to_bits())).then_some(scaled as i64)
}

/// Scales doubles, of which NULL rows are filled; `None` if more than one in ten would be an exception.
pub(super) fn scale(values: &[f64]) -> Option<Scaled> {
    let step = (values.len() / 1024).max(1);
    let sample: Vec<f64> = values.iter().step_by(step).copied().collect();
    let failures = |e: u8| sample.iter().filter(|v| integer(**v, 10f64.powi(e.into())).is_none()).count();
    let exponent = (0..=EXPONENTS).min_by_key(|&e| failures(e))?;
    if failures(exponent) * 8 > sample.len() {
        return None;
    }
    let power = 10f64.powi(exponent.into());
    let (mut rows, mut exceptions) = (Vec::new(), Vec::new());
    let mut integers = elementwise::map(values, move |value| integer(value, power).unwrap_or(EXCEPTION));
    let mut last = integers.iter().copied().find(|integer| *integer != EXCEPTION).unwrap_or(0);
    for (row, integer) in integers.iter_mut().enumerate() {
        if *integer == EXCEPTION {
            rows.push(row as u32);
            exceptions.push(values[row].to_bits());
            *integer = last;
        }
        last = *integer;
    }
    if rows.len() > values.len() / 10 {
        return None;
    }
    Some(Scaled { exponent, rows, values: exceptions, integers: Residuals::new(&integers)? })
}

/// Bytes that [`write`] takes.
pub(super) fn size(scaled: &Scaled) -> usize {
    5 + 12 * scaled.rows.len() + bitpacked::size(&scaled.integers)
}

/// Writes the payload.
pub(super) fn write(scaled: &Scaled, out: &mut Vec<u8>) {
    out.push(scaled.exponent);
    out.extend((scaled.rows.len() as u32).to_le_bytes());
    scaled.rows.iter().for_each(|row| out.extend(row.to_le_bytes()));
    scaled.values.iter().for_each(|value| out.extend(value.to_le_bytes()));
    bitpacked::write(&scaled.integers, out);
}

/// A column of scaled doubles.
#[derive(Debug)]
pub(super) struct ScaledFloat {
    exponent: u8,
    power: f64,
    rows: Vec<u32>,
    values: Charged<Vec<u64>>,
    pub(super) integers: BitPacked,
}

impl ScaledFloat {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Self, String> {
        let exponent = reader.u8()?;
        if exponent > EXPONENTS {
            return Err(format!("invalid exponent {exponent}"));
        }
        let count = reader.u32()? as usize;
        let (exceptions, values) = (reader.u32s(count)?, reader.u64s(count)?);
        if !exceptions.is_sorted_by(|a, b| a < b) || exceptions.last().is_some_and(|&row| row as usize >= rows) {
            return Err("exceptions are out of order".into());
        }
        let integers = BitPacked::open(reader, rows)?;
        let values = Charged::new(values, count * (size_of::<u32>() + size_of::<u64>()));
        Ok(ScaledFloat { exponent, power: 10f64.powi(exponent.into()), rows: exceptions, values, integers })
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{} digits, {} exceptions, {}", self.exponent, self.rows.len(), self.integers.describe())
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<f64> {
        let most = self.integers.magnitude(first_row / PACKED..(first_row + rows).div_ceil(PACKED));
        let mut out = elementwise::to_floats(&self.integers.read(first_row, rows, selection), most, self.power);
        if self.rows.is_empty() {
            return out;
        }
        let mut at = 0;
        for span in spans(first_row, rows, selection) {
            let start = span.block * PACKED;
            let (low, high) = self.exceptions(span.block);
            if low < high {
                let mut next = low;
                let mut position = at;
                span.each(|i| {
                    while next < high && (self.rows[next] as usize) < start + i {
                        next += 1;
                    }
                    if next < high && self.rows[next] as usize == start + i {
                        out[position] = f64::from_bits(self.values[next]);
                    }
                    position += 1;
                });
            }
            at += span.len();
        }
        out
    }

    /// The value of a row.
    pub(super) fn value(&self, row: usize) -> f64 {
        match self.rows.binary_search(&(row as u32)) {
            Ok(exception) => f64::from_bits(self.values[exception]),
            Err(_) => self.integers.value(row) as i64 as f64 / self.power,
        }
    }

    /// The exceptions of a block.
    fn exceptions(&self, block: usize) -> (usize, usize) {
        let low = self.rows.partition_point(|&row| (row as usize) < block * PACKED);
        let high = self.rows.partition_point(|&row| (row as usize) < (block + 1) * PACKED);
        (low, high)
    }

    /// A range of total-order keys as a condition on the residuals: values ascend with their integers.
    pub(super) fn range(&self, low: i128, high: i128) -> ResidualCondition {
        let first_beyond = |is_beyond: &dyn Fn(i128) -> bool| {
            let (mut from, mut to) = (i128::from(i64::MIN), i128::from(i64::MAX) + 1);
            while from < to {
                let middle = (from + to) >> 1;
                (from, to) = if is_beyond(float_key(middle as i64 as f64 / self.power).into()) {
                    (from, middle)
                } else {
                    (middle + 1, to)
                };
            }
            from
        };
        self.integers.condition(&IntCondition::Range(first_beyond(&|key| key >= low), first_beyond(&|key| key > high) - 1))
    }

    /// Which rows of a block pass a condition that [`ScaledFloat::range`] has made `residuals` of.
    pub(super) fn packed_mask(
        &self,
        condition: &IntCondition,
        residuals: &ResidualCondition,
        block: usize,
        out: &mut [u64; WORDS],
    ) {
        self.integers.mask(residuals, block, &[u64::MAX; WORDS], out);
        let (low, high) = self.exceptions(block);
        for (row, bits) in self.rows[low..high].iter().zip(&self.values[low..high]) {
            let (word, bit) = (&mut out[*row as usize % PACKED / 64], row % 64);
            *word = *word & !(1 << bit) | u64::from(condition.passes(float_key(f64::from_bits(*bits)).into())) << bit;
        }
    }

    /// Which rows of a block of `rows` rows pass a condition on total-order keys.
    pub(super) fn mask(&self, condition: &IntCondition, block: usize, rows: usize, out: &mut [u64; WORDS]) {
        elementwise::test(&self.read(block * PACKED, rows, None), out, |v| condition.passes(float_key(v).into()));
    }
}
