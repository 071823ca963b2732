//! Replaces the scalar arrays of a batch and keeps the nesting around them.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, FixedSizeListArray, ListArray, MapArray, RecordBatch, RecordBatchOptions, StructArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType as Arrow, Field, FieldRef, Schema};

use super::Result;

/// Returns a new array and its field. The data type of that field is replaced by the array's.
type Replace<'a> = dyn Fn(&Field, &ArrayRef) -> Result<(Field, ArrayRef)> + 'a;

/// Applies `replace` to every scalar column, and to every scalar inside a list, struct or map.
///
/// # Errors
/// Those of `replace`.
pub fn map_leaves(batch: &RecordBatch, replace: &Replace<'_>) -> Result<RecordBatch> {
    map_columns(batch, &|field, array| map_array(field, array, replace))
}

pub(super) fn map_columns(batch: &RecordBatch, replace: &Replace<'_>) -> Result<RecordBatch> {
    let columns = batch.schema_ref().fields().iter().zip(batch.columns()).map(|(field, array)| replace(field, array).map(typed));
    let (fields, arrays): (Vec<_>, Vec<_>) = columns.collect::<Result<_>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)
}

pub(super) fn map_array(field: &Field, array: &ArrayRef, replace: &Replace<'_>) -> Result<(Field, ArrayRef)> {
    let child = |field: &Field, array: &ArrayRef| map_array(field, array, replace).map(typed);
    let nulls = array.nulls().cloned();
    let array: ArrayRef = match array.data_type() {
        Arrow::List(item) => {
            let (offsets, values) = trimmed(array.as_list().offsets(), array.as_list::<i32>().values());
            let (item, values) = child(item, &values)?;
            Arc::new(ListArray::try_new(item, offsets, values, nulls)?)
        }
        Arrow::FixedSizeList(item, length) => {
            let (item, values) = child(item, array.as_fixed_size_list().values())?;
            Arc::new(FixedSizeListArray::try_new(item, *length, values, nulls)?)
        }
        Arrow::Map(entry, sorted) => {
            let (offsets, entries) = trimmed(array.as_map().offsets(), array.as_map().entries());
            let (entry, entries) = child(entry, &entries)?;
            Arc::new(MapArray::try_new(entry, offsets, entries.as_struct().clone(), nulls, *sorted)?)
        }
        Arrow::Struct(fields) => {
            let children = fields.iter().zip(array.as_struct().columns()).map(|(field, array)| child(field, array));
            let (fields, arrays): (Vec<_>, Vec<_>) = children.collect::<Result<_>>()?;
            Arc::new(StructArray::try_new_with_length(fields.into(), arrays, nulls, array.len())?)
        }
        _ => return replace(field, array),
    };
    Ok((field.clone(), array))
}

fn typed((field, array): (Field, ArrayRef)) -> (FieldRef, ArrayRef) {
    (Arc::new(field.with_data_type(array.data_type().clone())), array)
}

/// The elements that a sliced list refers to, with offsets from zero.
pub(super) fn trimmed(offsets: &OffsetBuffer<i32>, values: &dyn Array) -> (OffsetBuffer<i32>, ArrayRef) {
    let (first, end) = (offsets[0], offsets[offsets.len() - 1]);
    let offsets = if first == 0 { offsets.clone() } else { OffsetBuffer::new(offsets.iter().map(|at| at - first).collect()) };
    (offsets, values.slice(first as usize, (end - first) as usize))
}
