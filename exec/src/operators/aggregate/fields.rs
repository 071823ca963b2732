//! Integer keys as bit fields of words: `value - base + 1`, and 0 for NULL.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::Int32Type;
use stoa_functions::masks::{fill_nulls, passing};
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use crate::expression::{Evaluated, Ints, from_i64};
use crate::{Error, Result};

/// Some bits of a word, at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct BitField {
    pub shift: u32,
    pub bits: u32,
}

impl BitField {
    #[inline]
    fn limit(self) -> u64 {
        u64::MAX >> (64 - self.bits.max(1))
    }

    /// Its value in a word.
    #[inline]
    pub fn of(self, word: u64) -> u64 {
        word >> self.shift & self.limit()
    }

    /// NULL where it is 0.
    pub fn nulls(self, words: &[u64]) -> Option<NullBuffer> {
        Some(NullBuffer::new(passing(words, move |word| self.of(word) != 0))).filter(|nulls| nulls.null_count() > 0)
    }
}

/// Adds a key to the words of its rows.
pub(super) fn pack(key: &ArrayRef, base: i64, field: BitField, words: &mut [u64]) -> Result<()> {
    let distance = move |value: i64| value.wrapping_sub(base) as u64;
    let mut distances = match key.as_primitive_opt::<Int32Type>() {
        Some(narrow) => elementwise::map(narrow.values(), |value| distance(value.into())),
        None => elementwise::map(Ints::<i64>::of(&Evaluated::Array(key.clone()))?.slice().unwrap_or_default(), distance),
    };
    let nulls = key.logical_nulls();
    fill_nulls(&mut distances, nulls.as_ref(), 0);
    if elementwise::fold(&distances, 0, |all, distance| all | distance | distance.wrapping_add(1)) > field.limit() {
        return Err(Error::Internal("a group key is outside its bounds".into()));
    }
    fill_nulls(&mut distances, nulls.as_ref(), u64::MAX);
    elementwise::update_by(words, &distances, move |word, distance| word | distance.wrapping_add(1) << field.shift);
    Ok(())
}

/// The key that words have.
pub(super) fn unpack(words: &[u64], base: i64, field: BitField, ty: DataType) -> Result<ArrayRef> {
    let values = elementwise::map(words, move |word| (field.of(word).wrapping_sub(1) as i64).wrapping_add(base));
    from_i64(values, field.nulls(words), ty)
}
