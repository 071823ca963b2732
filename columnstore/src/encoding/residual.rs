//! Integers of any width as a base, a divisor and unsigned residuals: value = base + divisor * residual. And conditions on residuals.

use std::sync::Arc;

use arrow::datatypes::ArrowNativeType;
use stoa_kernels::bitpack::Affine;
use stoa_kernels::elementwise;

use super::condition::{IntCondition, key_passes};
use super::layout::Reader;
use super::packed::PackedBlocks;
use super::width::{PACKED, WORDS};
use crate::KeySet;
use crate::predicate::KeyMembers;

/// Base and divisor.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    /// The smallest value.
    pub(super) base: i128,
    /// Divides every value's difference to the base; at least 1.
    pub(super) divisor: u64,
}

/// Integers in a frame.
#[derive(Debug)]
pub(super) struct Residuals {
    /// The frame.
    pub(super) frame: Frame,
    /// The residuals, those of NULL rows too.
    pub(super) values: Vec<u64>,
}

impl Residuals {
    /// From integers whose range fits 64 bits.
    pub(super) fn new<T: Copy + Ord + Into<i128>>(values: &[T]) -> Option<Residuals> {
        let (min, max) = elementwise::extremes(values)?;
        let base: i128 = min.into();
        u64::try_from(max.into().checked_sub(base)?).ok()?;
        let residual = move |value: T| (value.into() as u64).wrapping_sub(base as u64);
        let divisor = ExactDivisor::common(values.iter().map(|value| residual(*value)));
        let values = match divisor.divisor {
            1 => elementwise::map(values, residual),
            _ => elementwise::map(values, move |value| divisor.quotient(residual(value))),
        };
        Some(Residuals { frame: Frame { base, divisor: divisor.divisor }, values })
    }
}

/// Divides multiples of a number by a multiplication with its modular inverse (Warren, "Hacker's Delight", 10-16 and 10-17).
#[derive(Clone, Copy)]
struct ExactDivisor {
    divisor: u64,
    /// The inverse of its odd part.
    inverse: u64,
    /// Any value that is not a multiple gives a larger quotient.
    max_quotient: u64,
}

impl ExactDivisor {
    fn new(divisor: u64) -> ExactDivisor {
        let odd = divisor >> divisor.trailing_zeros();
        // Each step of Newton's method doubles the correct bits, of which an odd number has three.
        let inverse = (0..5).fold(odd, |inverse, _| inverse.wrapping_mul(2u64.wrapping_sub(odd.wrapping_mul(inverse))));
        ExactDivisor { divisor, inverse, max_quotient: u64::MAX / divisor }
    }

    /// The greatest common divisor; 1 if all values are 0.
    fn common(mut values: impl Iterator<Item = u64>) -> ExactDivisor {
        let mut common = ExactDivisor::new(values.find(|value| *value != 0).unwrap_or(1));
        while common.divisor > 1
            && let Some(other) = values.find(|value| common.quotient(*value) > common.max_quotient)
        {
            common = ExactDivisor::new(gcd(common.divisor, other));
        }
        common
    }

    #[inline(always)]
    fn quotient(self, multiple: u64) -> u64 {
        multiple.wrapping_mul(self.inverse).rotate_right(self.divisor.trailing_zeros())
    }
}

fn gcd(mut a: u64, mut b: u64) -> u64 {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

impl Frame {
    /// Writes it.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend(self.base.to_le_bytes());
        out.extend(self.divisor.to_le_bytes());
    }

    /// Reads it.
    pub(super) fn open(reader: &mut Reader) -> Result<Frame, String> {
        let frame = Frame { base: reader.i128()?, divisor: reader.u64()? };
        if frame.divisor == 0 { Err("invalid divisor 0".into()) } else { Ok(frame) }
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        if self.divisor > 1 { format!(", divisor {}", self.divisor) } else { String::new() }
    }

    /// A condition on values as one on residuals.
    pub(super) fn condition(&self, condition: &IntCondition) -> ResidualCondition {
        let residual = |value: i128| {
            let difference = value.checked_sub(self.base)?;
            let divisor = i128::from(self.divisor);
            if difference % divisor == 0 { u64::try_from(difference / divisor).ok() } else { None }
        };
        match condition {
            IntCondition::Range(low, high) => {
                if low > high || *high < self.base {
                    return ResidualCondition::Nothing;
                }
                let divisor = i128::from(self.divisor);
                let low = low.saturating_sub(self.base).max(0);
                let high = high.saturating_sub(self.base).max(0);
                let low = low / divisor + i128::from(low % divisor != 0);
                let Ok(low) = u64::try_from(low) else { return ResidualCondition::Nothing };
                let high = u64::try_from(high / divisor).unwrap_or(u64::MAX);
                if low > high { ResidualCondition::Nothing } else { ResidualCondition::Range(low, high) }
            }
            IntCondition::NotEqual(value) => match residual(*value) {
                None => ResidualCondition::Range(0, u64::MAX),
                Some(value) => ResidualCondition::NotEqual(value),
            },
            IntCondition::In(list) => {
                let list: Vec<u64> = list.iter().filter_map(|&v| residual(v)).collect();
                match list[..] {
                    [] => ResidualCondition::Nothing,
                    [one] => ResidualCondition::Range(one, one),
                    [first, .., last] if last - first == list.len() as u64 - 1 => ResidualCondition::Range(first, last),
                    [first, .., last] if list.len() > PACKED_COMPARES && last - first < MOST_BITS => {
                        let mut bits = vec![0; (last - first) as usize / 64 + 1];
                        list.iter().for_each(|value| bits[(value - first) as usize / 64] |= 1 << ((value - first) % 64));
                        ResidualCondition::Bits(first, bits)
                    }
                    _ => ResidualCondition::In(list),
                }
            }
            IntCondition::Keys(keys) => ResidualCondition::Keys(keys.clone()),
        }
    }
}

/// A condition on residuals.
#[derive(Clone, Debug)]
pub(super) enum ResidualCondition {
    /// No value passes.
    Nothing,
    /// Inclusive.
    Range(u64, u64),
    /// All but one.
    NotEqual(u64),
    /// Sorted.
    In(Vec<u64>),
    /// A bit for each residual from the first on.
    Bits(u64, Vec<u64>),
    /// Join keys, on values.
    Keys(Arc<KeySet>),
}

impl ResidualCondition {
    /// The name of the kernel that [`ResidualCondition::packed`] uses, for EXPLAIN.
    pub(super) fn packed_kernel(&self) -> &'static str {
        match self {
            ResidualCondition::Nothing => "nothing",
            ResidualCondition::Range(..) | ResidualCondition::NotEqual(_) => "compare_packed",
            ResidualCondition::In(list) if list.len() <= PACKED_COMPARES => "compare_packed",
            ResidualCondition::In(_) => "unpacked, binary search",
            ResidualCondition::Bits(..) => "unpacked, bitmap",
            ResidualCondition::Keys(keys) => match &keys.members {
                KeyMembers::All => "unpacked, range",
                KeyMembers::Bits(_) => "unpacked, bitmap",
                KeyMembers::Bloom(_) => "unpacked, Bloom filter",
            },
        }
    }

    /// The condition as a bit per residual, with the residual of the first bit.
    pub(super) fn bitmap(&self, frame: &Frame) -> Option<(i128, &[u64])> {
        match self {
            ResidualCondition::Bits(first, bits) => Some(((*first).into(), bits)),
            ResidualCondition::Keys(keys) if frame.divisor == 1 && !keys.is_empty() => {
                let (KeyMembers::Bits(bits), Ok(_)) = (&keys.members, i64::try_from(frame.base)) else { return None };
                Some((i128::from(keys.min) - frame.base, used_words(keys, bits)))
            }
            _ => None,
        }
    }

    /// Which residuals of a packed block pass. Only rows of `current` matter.
    pub(super) fn packed(&self, frame: &Frame, blocks: &PackedBlocks, block: usize, current: &[u64], out: &mut [u64; WORDS]) {
        match self {
            ResidualCondition::Nothing => *out = [0; WORDS],
            ResidualCondition::Range(low, high) => blocks.range(block, *low, *high, out),
            ResidualCondition::NotEqual(value) => {
                blocks.range(block, *value, *value, out);
                out.iter_mut().for_each(|word| *word = !*word);
            }
            ResidualCondition::In(list) => packed_list(list, blocks, block, out),
            ResidualCondition::Bits(first, bits) => {
                out[..current.len()].copy_from_slice(current);
                blocks.probe(block, (*first).into(), bits, out);
            }
            ResidualCondition::Keys(keys) => packed_keys(keys, frame, blocks, block, current, out),
        }
    }

    /// Which of up to a block of decoded residuals pass.
    pub(super) fn decoded(&self, frame: &Frame, values: &[u64], out: &mut [u64; WORDS]) {
        match self {
            ResidualCondition::Nothing => *out = [0; WORDS],
            ResidualCondition::Range(low, high) => {
                stoa_kernels::compare::range(values, *low, *high, out);
            }
            ResidualCondition::NotEqual(value) => elementwise::test(values, out, |v| v != *value),
            ResidualCondition::In(list) => elementwise::test(values, out, |v| list.binary_search(&v).is_ok()),
            ResidualCondition::Bits(first, bits) => {
                *out = [u64::MAX; WORDS];
                stoa_kernels::probe::bitset_probe(values, first.cast_signed(), bits, out);
            }
            ResidualCondition::Keys(keys) if keys.is_empty() => *out = [0; WORDS],
            ResidualCondition::Keys(keys) => {
                probe(keys, &elementwise::map(values, |residual| value(frame, residual)), &[u64::MAX; WORDS], out);
            }
        }
    }
}

/// Lists up to this long are compared one by one in the packed form.
const PACKED_COMPARES: usize = 4;
/// Longer lists are bitmaps if their values are no further apart.
const MOST_BITS: u64 = 1 << 22;

fn packed_list(list: &[u64], blocks: &PackedBlocks, block: usize, out: &mut [u64; WORDS]) {
    let (base, max) = (blocks.base(block), blocks.max(block));
    let list = &list[list.partition_point(|&v| v < base)..list.partition_point(|&v| v <= max)];
    *out = [0; WORDS];
    if list.len() <= PACKED_COMPARES {
        let mut one = [0; WORDS];
        for &value in list {
            blocks.range(block, value, value, &mut one);
            out.iter_mut().zip(one).for_each(|(out, one)| *out |= one);
        }
        return;
    }
    let mut values = [0; PACKED];
    blocks.decode(block, &mut values);
    elementwise::test(&values, out, |v| list.binary_search(&v).is_ok());
}

fn packed_keys(keys: &KeySet, frame: &Frame, blocks: &PackedBlocks, block: usize, current: &[u64], out: &mut [u64; WORDS]) {
    let (base, divisor) = (frame.base as i64, frame.divisor);
    let value = |residual: u64| base.wrapping_add(residual.wrapping_mul(divisor) as i64);
    let wide = |residual: u64| frame.base.saturating_add(i128::from(residual) * i128::from(divisor));
    *out = [0; WORDS];
    let fits = i64::try_from(wide(blocks.max(block))).is_ok() && i64::try_from(frame.base).is_ok();
    if keys.is_empty()
        || fits && (wide(blocks.base(block)) > i128::from(keys.max) || wide(blocks.max(block)) < i128::from(keys.min))
    {
        return;
    }
    if stoa_kernels::mask::popcount(current) < PACKED / 16 {
        for (word, (out, &current)) in out.iter_mut().zip(current).enumerate() {
            let mut left = current;
            while left != 0 {
                let bit = left.trailing_zeros();
                left &= left - 1;
                let residual = blocks.get(block, word * 64 + bit as usize);
                *out |= u64::from(key_passes(keys, value(residual))) << bit;
            }
        }
        return;
    }
    let values = i64::read(blocks, frame, block * PACKED, PACKED, None);
    probe(keys, &values, current, out);
}

/// The words of a bitmap of keys up to that of the largest.
fn used_words<'a>(keys: &KeySet, bits: &'a [u64]) -> &'a [u64] {
    let words = (keys.max.wrapping_sub(keys.min) as u64 / 64).saturating_add(1);
    usize::try_from(words).ok().and_then(|words| bits.get(..words)).unwrap_or(bits)
}

/// Which keys may be in the set; only those of `current` matter.
pub(super) fn probe(keys: &KeySet, values: &[i64], current: &[u64], out: &mut [u64; WORDS]) {
    match &keys.members {
        KeyMembers::All => stoa_kernels::compare::range(values, keys.min, keys.max, out),
        KeyMembers::Bits(bits) => {
            out[..current.len()].copy_from_slice(current);
            stoa_kernels::probe::bitset_probe(values, keys.min, used_words(keys, bits), out);
        }
        KeyMembers::Bloom(words) => elementwise::test(values, out, |key| {
            let (word, bits) = KeySet::bloom_bits(key, words.len());
            (words[word] & bits == bits) & (keys.min <= key) & (key <= keys.max)
        }),
    }
}

/// An integer that columns are read as. Signedness does not matter: the bits are the same.
pub(super) trait Integer: ArrowNativeType + Default {
    /// base + scaled, wrapping.
    fn value(base: i128, scaled: u64) -> Self;

    /// Decodes rows.
    fn read(blocks: &PackedBlocks, frame: &Frame, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<Self>;
}

macro_rules! narrow {
    ($($ty:ty),*) => {$(
        impl Integer for $ty {
            #[inline]
            fn value(base: i128, scaled: u64) -> Self {
                (base as u64).wrapping_add(scaled) as $ty
            }

            fn read(blocks: &PackedBlocks, frame: &Frame, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<Self> {
                blocks.read(first_row, rows, selection, Affine { base: frame.base as u64, factor: frame.divisor })
            }
        }
    )*};
}
narrow!(i8, i16, i32, i64);

impl Integer for i128 {
    #[inline]
    fn value(base: i128, scaled: u64) -> Self {
        base.wrapping_add(i128::from(scaled))
    }

    fn read(blocks: &PackedBlocks, frame: &Frame, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<Self> {
        let residuals: Vec<u64> = blocks.read(first_row, rows, selection, Affine::IDENTITY);
        residuals.iter().map(|residual| value(frame, *residual)).collect()
    }
}

/// The value of a residual. Wide values with a divisor stay exact: the product is taken in 128 bits where the result has them.
#[inline]
pub(super) fn value<T: Integer>(frame: &Frame, residual: u64) -> T {
    if size_of::<T>() == 16 && frame.divisor > 1 {
        let scaled = i128::from(residual) * i128::from(frame.divisor);
        return T::value(frame.base.wrapping_add(scaled & !i128::from(u64::MAX)), scaled as u64);
    }
    T::value(frame.base, residual.wrapping_mul(frame.divisor))
}
