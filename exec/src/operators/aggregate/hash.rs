//! Hashes of keys.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type, IntervalMonthDayNanoType, UInt32Type};
use stoa_functions::floats::normal;

use crate::Result;
use crate::expression::{Evaluated, Ints};

const K: u64 = 0x9E37_79B9_7F4A_7C15;

/// Hash of an integer: a 128-bit product, folded.
#[inline]
pub(crate) fn hash_u64(value: u64) -> u64 {
    fold(value ^ 0x2545_F491_4F6C_DD1D, K)
}

/// Hash of `value` after `seed`.
#[inline]
pub(crate) fn combine(seed: u64, value: u64) -> u64 {
    fold(seed.rotate_left(23) ^ value ^ 0xA076_1D64_78BD_642F, K)
}

/// One hash per row of columns of words.
pub(super) fn hash_words<W: AsRef<[u64]>>(words: &[W], rows: usize) -> Vec<u64> {
    // The prefetch also keeps LLVM from vectorizing around the scalar multiplication, which is slower.
    let next = |hash: u64, word: &u64| {
        stoa_kernels::prefetch::address(std::ptr::from_ref(word).wrapping_add(64));
        combine(hash, *word)
    };
    let mut hashes: Vec<u64> = match words {
        [] => vec![0; rows],
        [only] => only.as_ref().iter().map(|word| next(0, word)).collect(),
        [a, b, ..] => a.as_ref().iter().zip(b.as_ref()).map(|(a, b)| next(next(0, a), b)).collect(),
    };
    for word in words.iter().skip(2) {
        hashes.iter_mut().zip(word.as_ref()).for_each(|(hash, word)| *hash = next(*hash, word));
    }
    hashes
}

#[inline]
pub(super) fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ (product >> 64) as u64
}

/// Hash of bytes, eight at a time. Sketches that nodes of two versions merge are made of it, so that it does not change.
fn hash_bytes(bytes: &[u8]) -> u64 {
    let mut hash = hash_u64(bytes.len() as u64);
    let (chunks, rest) = bytes.as_chunks();
    for chunk in chunks {
        hash = combine(hash, u64::from_le_bytes(*chunk));
    }
    let last = match bytes.last_chunk() {
        // No loop whose length the processor would have to guess.
        Some(eight) => u64::from_le_bytes(*eight) >> 8 >> (56 - 8 * rest.len()),
        None => bytes.iter().rev().fold(0, |last, byte| last << 8 | u64::from(*byte)),
    };
    combine(hash, last)
}

/// One hash per element; what it is for NULLs is of no meaning.
pub(crate) fn column_hashes(column: &ArrayRef) -> Result<Vec<u64>> {
    Ok(match column.data_type() {
        Arrow::Dictionary(..) => {
            let dictionary = column.as_dictionary::<UInt32Type>();
            let entries = column_hashes(dictionary.values())?;
            dictionary.keys().values().iter().map(|k| entries.get(*k as usize).copied().unwrap_or(0)).collect()
        }
        Arrow::Utf8View => {
            let strings = column.as_string_view();
            (0..strings.len()).map(|row| hash_bytes(strings.value(row).as_bytes())).collect()
        }
        Arrow::Binary => {
            let bytes = column.as_binary::<i32>();
            (0..bytes.len()).map(|row| hash_bytes(bytes.value(row))).collect()
        }
        Arrow::Float64 => column.as_primitive::<Float64Type>().values().iter().map(|v| hash_u64(normal(*v).to_bits())).collect(),
        Arrow::Float32 => {
            column.as_primitive::<Float32Type>().values().iter().map(|v| hash_u64(normal(f64::from(*v)).to_bits())).collect()
        }
        Arrow::Interval(_) => {
            let lengths = stoa_functions::by_length(column.clone());
            let values = lengths.as_primitive::<IntervalMonthDayNanoType>().values();
            values.iter().map(|v| combine(hash_u64(v.months as u64 ^ ((v.days as u64) << 32)), v.nanoseconds as u64)).collect()
        }
        Arrow::Decimal128(..) => {
            let ints = Ints::<i128>::of(&Evaluated::Array(column.clone()))?;
            ints.slice().unwrap_or_default().iter().map(|v| wide(*v)).collect()
        }
        ty if stoa_nested::is_nested(ty) => column_hashes(&stoa_functions::keys::comparable(column)?)?,
        Arrow::Null => vec![0; column.len()],
        _ => {
            let ints = Ints::<i64>::of(&Evaluated::Array(column.clone()))?;
            ints.slice().unwrap_or_default().iter().map(|v| hash_u64(*v as u64)).collect()
        }
    })
}

/// Alike for narrow and wide decimals.
fn wide(value: i128) -> u64 {
    match i64::try_from(value) {
        Ok(small) => hash_u64(small as u64),
        Err(_) => combine(hash_u64(value as u64), (value >> 64) as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_bytes_are_hashed_as_a_word_that_zeros_fill() {
        for length in 0..30 {
            let bytes: Vec<u8> = (1..=length).collect();
            let padded = [&bytes[..], &[0; 8]].concat();
            let words = padded.as_chunks::<8>().0.iter().map(|word| u64::from_le_bytes(*word));
            assert_eq!(hash_bytes(&bytes), words.fold(hash_u64(length.into()), combine), "{length} bytes");
        }
    }
}
