//! Integer keys as bit fields of words: `value - base + 1`, and 0 for NULL.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, Int32Array, UInt32Array, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::Int32Type;
use stoa_functions::masks::{fill_nulls, or_else, passing};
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

    /// Writes the code of each value to the word of its row. The first field creates the words.
    pub fn set<T: Copy>(self, words: &mut Vec<u64>, values: &[T], code: impl Fn(T) -> u64) {
        if words.is_empty() {
            *words = elementwise::map(values, move |value| code(value) << self.shift);
        } else {
            elementwise::update_by(words, values, move |word, value| word | code(value) << self.shift);
        }
    }

    /// NULL where it is 0.
    pub fn nulls(self, words: &[u64]) -> Option<NullBuffer> {
        let any = elementwise::fold(words, 0, move |any, word| any | u64::from(self.of(word) == 0));
        (any != 0).then(|| NullBuffer::new(passing(words, move |word| self.of(word) != 0)))
    }
}

/// Adds a key to the words of its rows.
pub(super) fn pack(key: &ArrayRef, base: i64, field: BitField, words: &mut Vec<u64>) -> Result<()> {
    let distance = move |value: i64| value.wrapping_sub(base) as u64;
    let check = |fits: bool| if fits { Ok(()) } else { Err(Error::Internal("a group key is outside its bounds".into())) };
    let nulls = key.logical_nulls().filter(|nulls| nulls.null_count() > 0);
    if let (Some(narrow), None) = (key.as_primitive_opt::<Int32Type>(), &nulls) {
        let fits = |(low, high): (i32, i32)| i64::from(low) >= base && distance(high.into()) < field.limit();
        check(elementwise::extremes(narrow.values()).is_none_or(fits))?;
        field.set(words, narrow.values(), move |value| distance(value.into()).wrapping_add(1));
        return Ok(());
    }
    let key = Evaluated::Array(key.clone());
    let ints = Ints::<i64>::of(&key)?;
    let mut values = or_else(ints.slice().unwrap_or_default(), nulls.as_ref(), base);
    let code = move |value: i64| distance(value).wrapping_add(1);
    check(elementwise::fold(&values, 0, move |all, value| all | distance(value) | code(value)) <= field.limit())?;
    if nulls.is_some() {
        fill_nulls(values.to_mut(), nulls.as_ref(), base.wrapping_sub(1));
    }
    field.set(words, &values, code);
    Ok(())
}

/// The key that words have.
pub(super) fn unpack(words: &[u64], base: i64, field: BitField, ty: DataType) -> Result<ArrayRef> {
    let value = move |word| (field.of(word).wrapping_sub(1) as i64).wrapping_add(base);
    if ty == DataType::Int32 {
        return Ok(Arc::new(Int32Array::new(elementwise::map(words, move |word| value(word) as i32).into(), field.nulls(words))));
    }
    from_i64(elementwise::map(words, value), field.nulls(words), ty)
}

/// The key of words that hold a position in `strings` plus one.
pub(super) fn unpack_strings(words: &[u64], field: BitField, strings: ArrayRef) -> Result<ArrayRef> {
    if strings.is_empty() {
        return Ok(new_null_array(&DataType::Utf8.to_arrow(), words.len()));
    }
    let codes = elementwise::map(words, move |word| (field.of(word) as u32).saturating_sub(1));
    if elementwise::fold(&codes, 0, u32::max) as usize >= strings.len() {
        return Err(Error::Internal("a group key is outside its dictionary".into()));
    }
    // SAFETY: all codes are within the strings.
    Ok(Arc::new(unsafe { DictionaryArray::new_unchecked(UInt32Array::new(codes.into(), field.nulls(words)), strings) }))
}
