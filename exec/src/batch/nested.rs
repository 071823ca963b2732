//! Gathers and concatenates nested arrays. Repeating a list copies its elements, so sizes are checked before anything is allocated.

use std::ops::Range;

use arrow::array::{Array, ArrayData, ArrayRef, UInt32Array, make_array, new_null_array};
use arrow::buffer::{BooleanBuffer, MutableBuffer, NullBuffer};
use arrow::compute::concat as concat_plain;
use arrow::datatypes::DataType as Arrow;
use stoa_functions::budget;
use stoa_nested::{Parts, check_elements, children, entries, is_nested, offsets_of};

use super::columns::{self, concat_nulls, concat_views};
use crate::Result;

/// Operators that repeat or merge rows end a batch at about this many bytes of nested values.
pub(crate) const BATCH_BYTES: usize = 2 << 20;

/// The rows of a nested array at `indices`.
pub(super) fn gather(column: &ArrayRef, indices: &UInt32Array) -> Result<ArrayRef> {
    let (ty, rows) = (column.data_type(), indices.values());
    if let Arrow::FixedSizeList(_, size) = ty {
        check_elements(rows.len().max(column.len()) * *size as usize)?;
        budget::check_available(rows.len().saturating_sub(column.len()) * *size as usize * size_of::<f32>())?;
    }
    if column.is_empty() {
        return Ok(new_null_array(ty, rows.len()));
    }
    let nulls = match column.nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(own) => {
            Some(BooleanBuffer::collect_bool(rows.len(), |at| indices.is_valid(at) && own.is_valid(rows[at] as usize)).into())
        }
        None => indices.nulls().cloned(),
    };
    let is_valid = |at: usize| nulls.as_ref().is_none_or(|nulls: &NullBuffer| nulls.is_valid(at));
    let valid_rows = rows.iter().enumerate().map(|(at, row)| is_valid(at).then_some(*row as usize));
    let (offsets, children) = match (ty, entries(column)) {
        (_, Some((offsets, child))) => {
            let ranges: Vec<_> =
                valid_rows.map(|row| row.map_or(0..0, |row| offsets[row] as u32..offsets[row + 1] as u32)).collect();
            (Some(offsets_of(ranges.iter().map(Range::len))?), vec![gather_ranges(&child, &ranges)?])
        }
        (Arrow::FixedSizeList(_, size), _) => {
            let starts = valid_rows.map(|row| row.unwrap_or(0) as u32 * *size as u32);
            (
                None,
                vec![gather_ranges(&children(column)[0], &starts.map(|start| start..start + *size as u32).collect::<Vec<_>>())?],
            )
        }
        _ => (None, children(column).iter().map(|field| columns::gather(field, indices)).collect::<Result<_>>()?),
    };
    Ok(Parts { offsets, children, nulls }.assemble(ty)?)
}

fn gather_ranges(values: &ArrayRef, ranges: &[Range<u32>]) -> Result<ArrayRef> {
    let (ty, count) = (values.data_type(), ranges.iter().map(Range::len).sum::<usize>());
    budget::check_available(count.saturating_sub(values.len()) * element_bytes(ty))?;
    if let Some(width) = ty.primitive_width().filter(|_| values.null_count() == 0) {
        let (data, mut out) = (values.to_data(), MutableBuffer::new(count * width));
        let bytes = &data.buffers()[0][data.offset() * width..];
        ranges.iter().for_each(|range| out.extend_from_slice(&bytes[range.start as usize * width..range.end as usize * width]));
        return Ok(make_array(ArrayData::builder(ty.clone()).len(count).add_buffer(out.into()).build()?));
    }
    let mut indices = Vec::with_capacity(count);
    ranges.iter().for_each(|range| indices.extend(range.clone()));
    columns::gather(values, &indices.into())
}

/// The bytes that gathering one element allocates, not counting the elements of inner lists.
pub(crate) fn element_bytes(ty: &Arrow) -> usize {
    match ty {
        Arrow::Struct(fields) => fields.iter().map(|field| element_bytes(field.data_type())).sum(),
        _ => ty.primitive_width().unwrap_or(size_of::<u128>()),
    }
}

/// All rows of one or more canonical arrays of one type.
pub(crate) fn concat(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let ty = arrays[0].data_type();
    if *ty == Arrow::Utf8View {
        return Ok(concat_views(arrays));
    }
    if !is_nested(ty) {
        return Ok(concat_plain(&arrays.iter().map(|array| &**array).collect::<Vec<_>>())?);
    }
    let lengths = arrays.iter().filter_map(|array| entries(array)).flat_map(|(offsets, _)| offsets.lengths());
    let offsets = Some(offsets_of(lengths)?);
    let all: Vec<Vec<ArrayRef>> = arrays.iter().map(|array| children(array)).collect();
    let child = |at: usize| concat(&all.iter().map(|own| own[at].clone()).collect::<Vec<_>>());
    let children = (0..all[0].len()).map(child).collect::<Result<_>>()?;
    Ok(Parts { offsets, children, nulls: concat_nulls(arrays, arrays.iter().map(Array::len).sum()) }.assemble(ty)?)
}

/// Lists of consecutive elements, as `array_agg` returns them: NULL in place of an empty list.
pub(crate) fn collected(elements: ArrayRef, starts: &[usize], ty: stoa_plan::DataType) -> Result<ArrayRef> {
    let lengths = || starts.array_windows().map(|[start, end]| end - start);
    let nulls = Some(lengths().map(|length| length > 0).collect::<NullBuffer>()).filter(|nulls| nulls.null_count() > 0);
    Ok(Parts { offsets: Some(offsets_of(lengths())?), children: vec![elements], nulls }.assemble(&ty.to_arrow())?)
}
