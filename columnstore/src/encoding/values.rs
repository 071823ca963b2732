//! Arrow arrays out of decoded parts, and values of arrays in the terms in which encodings compare and pack them.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BinaryArray, PrimitiveArray, StringViewArray, downcast_primitive, make_array,
};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::datatypes::{ArrowNativeType, ArrowPrimitiveType, DataType, Float32Type, Float64Type};
use stoa_kernels::internal::views::bytes_of;
use stoa_kernels::views::view;
use stoa_kernels::{elementwise, mask};

use super::condition::{Condition, Kind, float_key};
use super::residual::Residuals;
use super::text::Slices;
use crate::predicate::ValueFunction;
use crate::{Error, Result};

/// Strings that show whether most are empty.
const SAMPLE: usize = 64;

/// The error of a damaged blob.
pub(super) fn damaged(what: impl Into<String>) -> Error {
    Error::Invalid(format!("a column is damaged: {}", what.into()))
}

/// An array of fixed-width values.
pub(super) fn fixed_array(ty: &DataType, values: Buffer, rows: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
    fn typed<T: ArrowPrimitiveType>(ty: &DataType, values: Buffer, rows: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        if values.len() / size_of::<T::Native>() < rows || !values.as_ptr().cast::<T::Native>().is_aligned() {
            return Err(damaged("its values are truncated or misaligned"));
        }
        let nulls = nulls.filter(|nulls| nulls.null_count() > 0);
        let array = PrimitiveArray::<T>::try_new(ScalarBuffer::new(values, 0, rows), nulls)?;
        Ok(Arc::new(array.with_data_type(ty.clone())))
    }
    macro_rules! of_type {
        ($type:ty) => {
            typed::<$type>(ty, values, rows, nulls)
        };
    }
    downcast_primitive! {
        ty => (of_type),
        _ => Ok(make_array(ArrayData::builder(ty.clone()).len(rows).add_buffer(values).nulls(nulls).build()?))
    }
}

/// An array of strings or binary. Strings are checked to be UTF-8.
pub(super) fn text_array(kind: Kind, slices: Slices, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
    let Slices { buffer, places } = slices;
    let bytes = buffer.as_slice();
    if kind == Kind::Utf8 {
        let views = checked_views(bytes, &places)?;
        // SAFETY: every view is empty or of a slice of the one buffer, made from that slice, and the slice is UTF-8.
        let array = unsafe { StringViewArray::new_unchecked(ScalarBuffer::from(views), vec![buffer.clone()], nulls) };
        return Ok(Arc::new(array));
    }
    let total: usize = places.iter().map(|&(_, length)| length as usize).sum();
    if i32::try_from(total).is_err() {
        return Err(Error::Invalid("more than 2 GiB of binary values at once".into()));
    }
    let (mut out, mut offsets) = (Vec::with_capacity(total), Vec::with_capacity(places.len() + 1));
    offsets.push(0i32);
    for &(at, length) in &places {
        out.extend_from_slice(slice(bytes, at, length)?);
        offsets.push(out.len() as i32);
    }
    let offsets = OffsetBuffer::new(ScalarBuffer::from(offsets));
    Ok(Arc::new(BinaryArray::try_new(offsets, Buffer::from_vec(out), nulls)?))
}

/// The views of strings that are checked to be UTF-8. Where most are empty, only the others are looked at.
fn checked_views(bytes: &[u8], places: &[(u32, u32)]) -> Result<Vec<u128>> {
    let is_sparse = |first: &[(u32, u32); SAMPLE]| first.iter().filter(|(_, length)| *length > 0).count() * 3 < SAMPLE;
    if !places.first_chunk().is_some_and(is_sparse) {
        check_utf8(bytes, places)?;
        return Ok(stoa_kernels::views::of_places(bytes, places));
    }
    let (mut filled, mut rows) = (vec![0; places.len().div_ceil(64)], vec![]);
    elementwise::test(places, &mut filled, |(_, length)| length > 0);
    mask::to_selection(&filled, &mut rows);
    let filled: Vec<(u32, u32)> = rows.iter().map(|row| places[*row as usize]).collect();
    check_utf8(bytes, &filled)?;
    let mut views = vec![0; places.len()];
    rows.iter().zip(filled).for_each(|(row, (at, length))| views[*row as usize] = view(bytes, 0, at, length));
    Ok(views)
}

fn slice(bytes: &[u8], at: u32, length: u32) -> Result<&[u8]> {
    let end = at as usize + length as usize;
    bytes.get(at as usize..end).ok_or_else(|| damaged("string out of bounds"))
}

/// Checks that every string is in the buffer and UTF-8: all at once if what they span is not much more than they are, else one by one.
fn check_utf8(bytes: &[u8], places: &[(u32, u32)]) -> Result<()> {
    // The total only chooses the method, so it may wrap.
    let (first, end, total) = elementwise::fold(places, (u32::MAX, 0, 0u32), |(first, end, total), (at, length)| {
        (first.min(at), at.saturating_add(length).max(end), total.wrapping_add(length))
    });
    let is_dense = |all: &&[u8]| end < u32::MAX && all.len() <= 8 * total as usize + 64 * places.len() + 4096;
    if let Some(all) = bytes.get(first as usize..end as usize).filter(is_dense) {
        let are_whole = |text: &str| {
            let is_boundary = |at: u32, length: u32| text.is_char_boundary((at - first) as usize + length as usize);
            places.iter().all(|&(at, length)| is_boundary(at, 0) && is_boundary(at, length))
        };
        if elementwise::fold(all, 0u8, |any, byte| any | byte).is_ascii() || simdutf8::basic::from_utf8(all).is_ok_and(are_whole)
        {
            return Ok(());
        }
    }
    for &(at, length) in places {
        let string = slice(bytes, at, length)?;
        if !string.is_ascii() && simdutf8::basic::from_utf8(string).is_err() {
            return Err(damaged("a string is not UTF-8"));
        }
    }
    Ok(())
}

/// Values as keys by which equal ones are found and all are ordered; those of NULL rows are their predecessors', so that runs go on.
pub(super) enum Keys<'a> {
    /// Values of up to 64 bits, order kept.
    Narrow(Vec<u64>),
    /// Of 128 bits.
    Wide(Vec<i128>),
    /// Strings and binary.
    Bytes(Vec<&'a [u8]>),
}

const SIGN: u64 = 1 << 63;

/// The values of an array as keys.
pub(super) fn keys(array: &ArrayRef) -> Result<Keys<'_>> {
    fn owned<T: Copy>(values: Vec<T>, array: &ArrayRef) -> Vec<T> {
        filled(Cow::Owned(values), array.nulls()).into_owned()
    }
    let narrow = |values: Vec<u64>| Keys::Narrow(owned(values, array));
    Ok(match array.data_type() {
        DataType::Boolean => narrow(array.as_boolean().values().iter().map(u64::from).collect()),
        DataType::Decimal128(..) => Keys::Wide(owned(native::<i128>(array).to_vec(), array)),
        DataType::Utf8View | DataType::Binary => Keys::Bytes(owned(strings(array).unwrap_or_default(), array)),
        // Distinct bits must stay distinct, which widening a signalling NaN does not promise: order the bits themselves.
        DataType::Float32 => narrow(elementwise::map(&native(array), float32_key)),
        DataType::Float64 => narrow(elementwise::map(&native(array), |value| float_key(value) as u64 ^ SIGN)),
        DataType::UInt64 => narrow(native::<u64>(array).to_vec()),
        _ => narrow(narrow_ints(array)?.into_iter().map(|value| value as u64 ^ SIGN).collect()),
    })
}

fn float32_key(value: f32) -> u64 {
    let bits = value.to_bits() as i32;
    u64::from((bits ^ (((bits >> 31) as u32) >> 1) as i32) as u32 ^ (1 << 31))
}

/// Replaces values of NULL rows by the value before them, or by the first that there is.
pub(super) fn filled<'a, T: Copy>(mut values: Cow<'a, [T]>, nulls: Option<&NullBuffer>) -> Cow<'a, [T]> {
    let Some(nulls) = nulls.filter(|nulls| nulls.null_count() > 0) else { return values };
    let (all, first) = (values.to_mut(), nulls.valid_indices().next().unwrap_or(0));
    for row in (!nulls.inner()).set_indices() {
        all[row] = all[row.checked_sub(1).unwrap_or(first)];
    }
    values
}

/// The values of an array's native type. The caller knows the type's width.
pub(super) fn native<T: ArrowNativeType>(array: &ArrayRef) -> ScalarBuffer<T> {
    let data = array.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

/// Integers of up to 64 bits that fit `i64`.
pub(super) fn narrow_ints(array: &ArrayRef) -> Result<Vec<i64>> {
    let data = array.to_data();
    let rows = array.len();
    macro_rules! widen {
        ($ty:ty) => {
            data.buffer::<$ty>(0)[..rows].iter().map(|&v| i64::from(v)).collect()
        };
    }
    Ok(match Kind::of(array.data_type()) {
        Some(Kind::Int { bytes: 1, signed: true }) => widen!(i8),
        Some(Kind::Int { bytes: 2, signed: true }) => widen!(i16),
        Some(Kind::Int { bytes: 4, signed: true }) => widen!(i32),
        Some(Kind::Int { bytes: 8, signed: true }) => widen!(i64),
        Some(Kind::Int { bytes: 1, signed: false }) => widen!(u8),
        Some(Kind::Int { bytes: 2, signed: false }) => widen!(u16),
        Some(Kind::Int { bytes: 4, signed: false }) => widen!(u32),
        _ => return Err(Error::Invalid(format!("{} is not a narrow integer", array.data_type()))),
    })
}

/// Integers for packing: NULL rows filled, `None` if the column is not one of integers or their range is above 64 bits.
pub(super) fn residuals(array: &ArrayRef) -> Option<Residuals> {
    fn of<T: ArrowNativeType + Ord + Into<i128>>(array: &ArrayRef) -> Option<Residuals> {
        Residuals::new(&filled(Cow::Borrowed(&native::<T>(array)[..]), array.nulls()))
    }
    let Kind::Int { bytes, signed } = Kind::of(array.data_type())? else { return None };
    match (bytes, signed) {
        (1, true) => of::<i8>(array),
        (2, true) => of::<i16>(array),
        (4, true) => of::<i32>(array),
        (8, true) => of::<i64>(array),
        (1, false) => of::<u8>(array),
        (2, false) => of::<u16>(array),
        (4, false) => of::<u32>(array),
        (8, false) => of::<u64>(array),
        _ => of::<i128>(array),
    }
}

/// The strings of a column, empty where NULL.
pub(super) fn strings(array: &ArrayRef) -> Option<Vec<&[u8]>> {
    strings_of(array, 0..array.len())
}

/// The same for some rows.
pub(super) fn strings_of(array: &ArrayRef, rows: impl Iterator<Item = usize>) -> Option<Vec<&[u8]>> {
    let nulls = array.nulls();
    let value = |row: usize, bytes| if nulls.is_some_and(|nulls| nulls.is_null(row)) { &b""[..] } else { bytes };
    if let Some(strings) = array.as_string_view_opt() {
        let (views, buffers) = (&strings.views()[..], strings.data_buffers());
        return Some(rows.map(|row| value(row, bytes_of(&views[row], buffers))).collect());
    }
    array.as_binary_opt::<i32>().map(|strings| rows.map(|row| value(row, strings.value(row))).collect())
}

/// The lengths of [`strings`].
pub(super) fn lengths(array: &ArrayRef) -> Option<Vec<u64>> {
    let mut lengths: Vec<u64> = match array.as_string_view_opt() {
        Some(strings) => elementwise::map(strings.views(), |view| u64::from(view as u32)),
        None => array.as_binary_opt::<i32>()?.offsets().lengths().map(|length| length as u64).collect(),
    };
    array.nulls().inspect(|nulls| (!nulls.inner()).set_indices().for_each(|row| lengths[row] = 0));
    Some(lengths)
}

/// The values that a function lets pass, where NULL is no.
pub(super) fn call(function: &ValueFunction, values: &ArrayRef) -> Result<BooleanBuffer> {
    let passes = (function.function)(values)?;
    if passes.len() != values.len() {
        let (given, rows) = (passes.len(), values.len());
        return Err(Error::Invalid(format!("{} returned {given} of {rows} rows", function.description)));
    }
    Ok(match passes.nulls() {
        Some(nulls) => passes.values() & nulls.inner(),
        None => passes.values().clone(),
    })
}

/// Evaluates a condition value by value. The values are of a canonical type.
pub(super) fn evaluate(condition: &Condition, values: &ArrayRef) -> Result<Vec<bool>> {
    let rows = values.len();
    let nulls = values.nulls().filter(|nulls| nulls.null_count() > 0);
    let mut passes: Vec<bool> = match condition {
        Condition::IsNull => return Ok((0..rows).map(|i| nulls.is_some_and(|nulls| nulls.is_null(i))).collect()),
        Condition::IsNotNull => vec![true; rows],
        Condition::Function(function) => return Ok(call(function, values)?.iter().collect()),
        Condition::Int(c) => match values.data_type() {
            DataType::Boolean => values.as_boolean().values().iter().map(|v| c.passes(i128::from(v))).collect(),
            DataType::Decimal128(..) => native::<i128>(values).iter().map(|&v| c.passes(v)).collect(),
            DataType::UInt64 => native::<u64>(values).iter().map(|&v| c.passes(i128::from(v))).collect(),
            _ => c.passing(&narrow_ints(values)?),
        },
        Condition::Float(c) => {
            let keys: Vec<i64> = match values.data_type() {
                DataType::Float32 => {
                    values.as_primitive::<Float32Type>().values().iter().map(|&v| float_key(f64::from(v))).collect()
                }
                _ => values.as_primitive::<Float64Type>().values().iter().map(|&v| float_key(v)).collect(),
            };
            c.passing(&keys)
        }
        Condition::Bytes(c) => match values.data_type() {
            DataType::Utf8View if let Some(value) = c.only() => {
                // Length and first bytes, which a view has, decide nearly all rows.
                let (strings, head) = (values.as_string_view(), view(value, 0, 0, value.len() as u32) as u64);
                let is_equal = |(i, view): (usize, &u128)| *view as u64 == head && strings.value(i).as_bytes() == value;
                strings.views().iter().enumerate().map(is_equal).collect()
            }
            DataType::Utf8View => {
                let strings = values.as_string_view();
                (0..rows).map(|i| c.passes(strings.value(i).as_bytes())).collect()
            }
            _ => {
                let strings = values.as_binary::<i32>();
                (0..rows).map(|i| c.passes(strings.value(i))).collect()
            }
        },
    };
    for (pass, valid) in passes.iter_mut().zip(nulls.iter().flat_map(|nulls| nulls.iter())) {
        *pass &= valid;
    }
    Ok(passes)
}
