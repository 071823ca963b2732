//! Integer columns of large build sides, stored as 16-bit or 32-bit offsets from their lower bound. They take less memory, and gathers
//! miss the cache less often.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, ArrowPrimitiveType, AsArray, PrimitiveArray, make_array};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType as Arrow, UInt16Type, UInt32Type};
use stoa_kernels::elementwise;

use super::keys::integers;
use crate::batch::columns::concat_nulls;
use crate::{Bounds, Result};

/// The frame of reference of a narrowed column.
pub(crate) struct Frame {
    base: i64,
    ty: Arrow,
}

/// Concatenates arrays as offsets, if their bounds allow a narrower type.
pub(super) fn concat(arrays: &[ArrayRef], bounds: Bounds) -> Option<(ArrayRef, Frame)> {
    let (ty, (low, high)) = (arrays.first()?.data_type(), bounds.range?);
    let is_wide = matches!(ty, Arrow::Int64 | Arrow::Decimal64(..));
    if !(is_wide || matches!(ty, Arrow::Int32 | Arrow::Date32)) || arrays.iter().any(|array| array.data_type() != ty) {
        return None;
    }
    debug_assert!(Bounds::of(arrays).range.is_none_or(|(min, max)| low <= min && max <= high), "values exceed their bounds");
    let base = i64::try_from(low).ok()?;
    let offsets = match high.checked_sub(low)? {
        0..=0xffff => offsets::<UInt16Type>(arrays, move |value| value.wrapping_sub(base) as u16),
        0x1_0000..=0xffff_ffff if is_wide => offsets::<UInt32Type>(arrays, move |value| value.wrapping_sub(base) as u32),
        _ => None,
    };
    Some((offsets?, Frame { base, ty: ty.clone() }))
}

fn offsets<T: ArrowPrimitiveType>(arrays: &[ArrayRef], offset: impl Fn(i64) -> T::Native + Copy) -> Option<ArrayRef> {
    let rows: usize = arrays.iter().map(Array::len).sum();
    let mut offsets: Vec<T::Native> = Vec::with_capacity(rows);
    for array in arrays {
        offsets.extend(integers(array, false)?.values.iter().copied().map(offset));
    }
    Some(Arc::new(PrimitiveArray::<T>::new(offsets.into(), concat_nulls(arrays, rows))))
}

impl Frame {
    /// The values that offsets stand for.
    pub fn widen(&self, offsets: &ArrayRef) -> Result<ArrayRef> {
        let base = self.base;
        let value = move |offset: u32| base.wrapping_add(offset.into());
        let values = match offsets.as_primitive_opt::<UInt16Type>().map(|short| &short.values()[..]) {
            Some(short) if self.ty.primitive_width() == Some(4) => {
                Buffer::from_vec(elementwise::map(short, move |offset| value(offset.into()) as i32))
            }
            Some(short) => Buffer::from_vec(elementwise::map(short, move |offset| value(offset.into()))),
            None => Buffer::from_vec(elementwise::map(&offsets.as_primitive::<UInt32Type>().values()[..], value)),
        };
        let data = ArrayData::builder(self.ty.clone()).len(offsets.len()).add_buffer(values);
        Ok(make_array(data.nulls(offsets.nulls().cloned()).build()?))
    }
}
