//! Builds results from the indices of elements, and reserves their memory before it is allocated.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::array::{Array, ArrayRef, FixedSizeListArray, Int64Array, ListArray, MapArray, UInt32Array, new_null_array};
use arrow::buffer::{NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::compute;
use arrow::datatypes::DataType as Arrow;
use stoa_error::Cause;
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use crate::arguments::Arguments;
use crate::footprint::{copied_bytes, fixed_width};
use crate::{Result, budget, cast, masks, refused, refused_for};

/// The index that stands for a NULL.
pub(super) const MISSING: u32 = u32::MAX;
/// Elements by which a result may grow between two updates of its reservation.
pub(super) const ACCOUNTING_STEP: usize = 16 << 10;

/// Lists of indices into an array of elements.
pub(super) struct Gather {
    pub offsets: Vec<i32>,
    pub indices: Vec<u32>,
    pub nulls: Option<NullBuffer>,
}

impl Gather {
    /// Calls `append` for each row that is not NULL in `nulls`.
    #[inline]
    pub fn rows(
        call: &Arguments<'_>,
        nulls: Option<NullBuffer>,
        mut append: impl FnMut(usize, &mut Vec<u32>) -> Result<()>,
    ) -> Result<Gather> {
        let (mut offsets, mut indices, mut reserved) = (Vec::with_capacity(call.rows + 1), Vec::with_capacity(call.rows), 0);
        offsets.push(0);
        for row in 0..call.rows {
            if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                call.begin_row()?;
                append(row, &mut indices)?;
                if indices.len() > reserved + ACCOUNTING_STEP {
                    reserve_elements(indices.len() - reserved, 2 * size_of::<u32>())?;
                    reserved = offset(indices.len())? as usize;
                }
            }
            offsets.push(indices.len() as i32);
        }
        offset(indices.len())?;
        Ok(Gather { offsets, indices, nulls })
    }

    /// The lists of the elements at the indices.
    pub fn finish(self, values: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
        list_array(ty, self.offsets.into(), &take(values, self.indices)?, self.nulls)
    }

    /// The lists of the indices themselves.
    pub fn finish_as_integers(self, ty: DataType) -> Result<ArrayRef> {
        reserve_elements(self.indices.len(), size_of::<i64>())?;
        let values: ArrayRef = Arc::new(Int64Array::from(elementwise::map(&self.indices, i64::from)));
        list_array(ty, self.offsets.into(), &values, self.nulls)
    }
}

/// Appends consecutive indices.
#[inline]
pub(super) fn push_range(indices: &mut Vec<u32>, range: Range<usize>) {
    /// Writing a fixed number and truncating avoids a mispredicted loop for each short list.
    const SHORT: usize = 16;
    if range.len() <= SHORT {
        let length = indices.len() + range.len();
        indices.extend_from_slice(&std::array::from_fn::<u32, SHORT, _>(|at| range.start as u32 + at as u32));
        indices.truncate(length);
    } else {
        indices.extend(range.start as u32..range.end as u32);
    }
}

/// A number of elements as a list offset.
pub(crate) fn offset(elements: usize) -> Result<i32> {
    i32::try_from(elements)
        .or_else(|_| refused_for(Cause::TooLong, format!("the lists of a batch exceed the limit of {} elements", i32::MAX)))
}

/// Reserves memory for elements and checks for cancellation.
pub(crate) fn reserve_elements(count: usize, width: usize) -> Result<()> {
    offset(count)?;
    budget::reserve(count * width)?;
    budget::spend(count)
}

/// The values at the indices, and NULL for [`MISSING`].
pub(super) fn take(values: &ArrayRef, mut indices: Vec<u32>) -> Result<ArrayRef> {
    match fixed_width(values.data_type()) {
        Some(width) => reserve_elements(indices.len(), width)?,
        // Every element counts as a byte at least, so the inner offsets cannot overflow either.
        None => {
            let present = indices.iter().filter(|index| **index != MISSING).map(|index| *index as usize);
            reserve_elements(present.map(|index| copied_bytes(values, index..index + 1)).sum::<usize>() + indices.len(), 1)?;
        }
    }
    let nulls = present(&indices);
    if nulls.as_ref().is_some_and(|nulls| nulls.null_count() == indices.len()) {
        return Ok(new_null_array(values.data_type(), indices.len()));
    }
    if nulls.is_some() {
        elementwise::update(&mut indices, |index| if index == MISSING { 0 } else { index });
    }
    compute::take(values, &UInt32Array::new(indices.into(), nulls), None)
}

/// Which indices are not [`MISSING`]; `None` if all are present.
pub(super) fn present(indices: &[u32]) -> Option<NullBuffer> {
    Some(NullBuffer::new(masks::passing(indices, |index| index != MISSING))).filter(|nulls| nulls.null_count() > 0)
}

/// Concatenates arrays of elements, and returns the index at which each one starts.
pub(super) fn combine(arrays: &[&ArrayRef], ty: &Arrow) -> Result<(ArrayRef, Vec<usize>)> {
    reserve_elements(arrays.iter().map(|array| copied_bytes(array, 0..array.len())).sum(), 1)?;
    let arrays = arrays.iter().map(|array| canonical(array, ty)).collect::<Result<Vec<_>>>()?;
    let starts = arrays.iter().scan(0, |end, array| Some(std::mem::replace(end, *end + array.len()))).collect();
    let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
    Ok((if arrays.is_empty() { new_null_array(ty, 0) } else { compute::concat(&arrays)? }, starts))
}

/// Converts single values, whose decimals may be wide, to the form that they have inside nested values.
pub(crate) fn canonical(array: &ArrayRef, ty: &Arrow) -> Result<ArrayRef> {
    if array.data_type() == ty { Ok(array.clone()) } else { cast(array, ty, false) }
}

/// An array of a list, map or vector type. The offsets ascend from 0.
pub(crate) fn list_array(
    ty: DataType,
    offsets: ScalarBuffer<i32>,
    values: &ArrayRef,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    Ok(match (ty.to_arrow(), values.as_struct_opt()) {
        (Arrow::List(field), _) => Arc::new(ListArray::try_new(field, OffsetBuffer::new(offsets), values.clone(), nulls)?),
        (Arrow::Map(field, sorted), Some(entries)) => {
            Arc::new(MapArray::try_new(field, OffsetBuffer::new(offsets), entries.clone(), nulls, sorted)?)
        }
        (Arrow::FixedSizeList(field, size), _) if offsets.windows(2).all(|ends| ends[1] - ends[0] == size) => {
            Arc::new(FixedSizeListArray::try_new(field, size, values.clone(), nulls)?)
        }
        _ => return refused(format!("a list is not a value of type {}", ty.name())),
    })
}

/// The Arrow type of the elements of a list type, or of the entries of a map type.
pub(crate) fn element_type(ty: DataType) -> Arrow {
    match ty.to_arrow() {
        Arrow::List(field) | Arrow::Map(field, _) | Arrow::FixedSizeList(field, _) => field.data_type().clone(),
        _ => Arrow::Null,
    }
}
