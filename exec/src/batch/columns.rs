//! Taking, filtering and concatenating columns in whatever encoding they are, without giving the encoding up.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, DictionaryArray, RecordBatch, StringViewArray, UInt32Array, make_view,
    new_empty_array,
};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::{concat, take};
use arrow::datatypes::{DataType as Arrow, UInt32Type};
use hashbrown::HashMap;
use stoa_nested::{children, is_nested};
use stoa_plan::DataType;

use crate::batch::selected::{Kept, taken};
use crate::batch::{canonical, nested};
use crate::{Batch, Error, Layout, Result};

/// The rows of `column` at `indices`; a NULL index gives NULL. Indices must be in range.
pub(crate) fn gather(column: &ArrayRef, indices: &UInt32Array) -> Result<ArrayRef> {
    if is_nested(column.data_type()) {
        return nested::gather(column, indices);
    }
    if let Some(values) = column.as_binary_opt::<i32>() {
        // Each repeated index copies its value.
        let bytes: usize = indices.iter().flatten().map(|row| values.value(row as usize).len()).sum();
        stoa_functions::budget::check_available(bytes.saturating_sub(values.value_data().len()))?;
    }
    if indices.null_count() == 0
        && let Some(rows) = taken(column, indices.values())
    {
        return Ok(rows);
    }
    Ok(take(column, indices, None)?)
}

/// The rows of a batch at `indices`.
pub(crate) fn gather_batch(batch: &Batch, indices: &UInt32Array) -> Result<Batch> {
    let mut codes = SameCodes::default();
    let columns = batch.columns.iter().map(|c| codes.column(c, |c| gather(c, indices))).collect::<Result<_>>()?;
    Ok(Batch { columns, rows: indices.len() })
}

/// Changes which rows the columns of a batch have, all in the same way. Dictionary columns with the same codes are changed once, and have
/// the same codes again.
#[derive(Default)]
pub(crate) struct SameCodes(Vec<(*const u32, ArrayRef)>);

impl SameCodes {
    pub fn column(&mut self, column: &ArrayRef, change: impl FnOnce(&ArrayRef) -> Result<ArrayRef>) -> Result<ArrayRef> {
        let Some(codes) = codes(column) else { return change(column) };
        if let Some(known) = self.0.iter().find(|(known, _)| *known == codes).and_then(|(_, known)| with_values(known, column)) {
            return Ok(known);
        }
        let changed = change(column)?;
        self.0.push((codes, changed.clone()));
        Ok(changed)
    }
}

/// Where the codes of a dictionary column without NULLs are.
pub(crate) fn codes(column: &ArrayRef) -> Option<*const u32> {
    let dictionary = column.as_dictionary_opt::<UInt32Type>().filter(|column| column.keys().null_count() == 0)?;
    Some(dictionary.keys().values().as_ptr())
}

/// The codes of one dictionary column with the values of another.
fn with_values(codes: &ArrayRef, column: &ArrayRef) -> Option<ArrayRef> {
    let (codes, column) = (codes.as_dictionary_opt::<UInt32Type>()?, column.as_dictionary_opt::<UInt32Type>()?);
    (column.values().len() >= codes.values().len()).then(|| Arc::new(codes.with_values(column.values().clone())) as ArrayRef)
}

/// The rows of a batch for which `keep` is true; `keep` has no NULLs.
pub(crate) fn filter_batch(batch: &Batch, keep: &BooleanArray) -> Result<Batch> {
    let kept = Kept::new(keep);
    if kept.count == 0 {
        let columns = batch.columns.iter().map(|c| new_empty_array(c.data_type())).collect();
        return Ok(Batch { columns, rows: 0 });
    }
    let mut codes = SameCodes::default();
    let columns = batch.columns.iter().map(|c| codes.column(c, |c| kept.column(c))).collect::<Result<_>>()?;
    Ok(Batch { columns, rows: kept.count })
}

/// One batch of all rows, in order. Columns of one dictionary stay dictionary codes; other mixtures become canonical.
pub(crate) fn concat_batches(batches: &[Batch], layout: &Layout) -> Result<Batch> {
    if let [only] = batches {
        return Ok(only.clone());
    }
    concat_typed(batches, &layout.columns.iter().map(|column| column.field.ty).collect::<Vec<_>>())
}

/// As [`concat_batches`], of columns of these types. Columns that have the same codes in all batches have the same ones again.
pub(crate) fn concat_typed(batches: &[Batch], types: &[DataType]) -> Result<Batch> {
    let mut known: Vec<(Vec<*const u32>, ArrayRef)> = vec![];
    let mut columns = Vec::with_capacity(types.len());
    for (i, ty) in types.iter().enumerate() {
        let codes: Option<Vec<*const u32>> = batches.iter().map(|batch| batch.columns.get(i).and_then(codes)).collect();
        let same = codes.as_ref().and_then(|codes| known.iter().find(|(known, _)| known == codes && !codes.is_empty()));
        let column = match same.and_then(|(_, known)| with_values(known, &batches[0].columns[i])) {
            Some(column) if share_values(batches, i) => column,
            _ => concat_column(batches, i, *ty)?,
        };
        known.extend(codes.map(|codes| (codes, column.clone())));
        columns.push(column);
    }
    Ok(Batch { columns, rows: batches.iter().map(|b| b.rows).sum() })
}

/// Whether a dictionary column has the same dictionary in all batches.
fn share_values(batches: &[Batch], i: usize) -> bool {
    let mut values =
        batches.iter().filter_map(|batch| batch.columns[i].as_dictionary_opt::<UInt32Type>()).map(DictionaryArray::values);
    values.next().is_some_and(|first| values.all(|values| Arc::ptr_eq(first, values)))
}

/// Column `position` of all batches, in order.
pub(crate) fn concat_column(batches: &[Batch], position: usize, ty: DataType) -> Result<ArrayRef> {
    let mut arrays = Vec::with_capacity(batches.len());
    for batch in batches {
        let array = batch.columns.get(position).ok_or_else(|| Error::Internal("a batch lacks a column".into()))?;
        if !array.is_empty() {
            arrays.push(array.clone());
        }
    }
    concat_arrays(&arrays, ty)
}

/// All values of `arrays`, forms of one logical type, in order.
pub(crate) fn concat_arrays(arrays: &[ArrayRef], ty: DataType) -> Result<ArrayRef> {
    match arrays {
        [] => return Ok(new_empty_array(&ty.to_arrow())),
        [only] => return Ok(only.clone()),
        _ => {}
    }
    let first = arrays[0].data_type();
    let same = arrays.iter().all(|a| a.data_type() == first);
    if same && let Some(joined) = concat_codes(arrays)? {
        return Ok(joined);
    }
    if same && !matches!(first, Arrow::Dictionary(..)) {
        return nested::concat(arrays);
    }
    nested::concat(&arrays.iter().map(|a| canonical(a, ty)).collect::<Result<Vec<_>>>()?)
}

/// Entries of dictionaries that are joined or written to disk stay entries if a row in so many has one of its own.
pub(crate) const ROWS_AN_ENTRY: usize = 4;
/// Dictionaries that a further one is compared with, and their entries at most.
const COMPARED: usize = 4;
const COMPARED_ENTRIES: usize = 4096;

/// Whether two small dictionaries of strings are the same, as those of a column's segments and of chunks from other nodes often are.
fn have_equal_entries(a: &ArrayRef, b: &ArrayRef) -> bool {
    let (Some(a), Some(b)) = (a.as_string_view_opt(), b.as_string_view_opt()) else { return false };
    a.len() == b.len() && a.len() <= COMPARED_ENTRIES && a.iter().eq(b)
}

/// Dictionary columns, of one dictionary or of several that are small beside their rows: concatenates the codes. `None` for anything else.
fn concat_codes(arrays: &[ArrayRef]) -> Result<Option<ArrayRef>> {
    let dictionaries: Vec<&DictionaryArray<UInt32Type>> = arrays.iter().filter_map(|a| a.as_dictionary_opt()).collect();
    if dictionaries.len() != arrays.len() {
        return Ok(None);
    }
    let (mut values, mut starts): (Vec<(ArrayRef, u32)>, _) = (vec![], HashMap::new());
    let (mut keys, mut entries) = (Vec::with_capacity(arrays.len()), 0);
    for dictionary in &dictionaries {
        let own = dictionary.values();
        let start = *starts.entry(Arc::as_ptr(own).addr()).or_insert_with(|| {
            let equal = values.iter().rev().take(COMPARED).find(|(known, _)| have_equal_entries(known, own));
            equal.map(|(_, start)| *start).unwrap_or_else(|| {
                let start = entries as u32;
                entries += own.len();
                values.push((own.clone(), start));
                start
            })
        });
        let codes = dictionary.keys();
        let moved = if start == 0 { codes.clone() } else { codes.unary::<_, UInt32Type>(|code| code.wrapping_add(start)) };
        keys.push(Arc::new(moved) as ArrayRef);
    }
    let rows: usize = arrays.iter().map(Array::len).sum();
    let is_one = values.len() == 1;
    if !is_one && (entries * ROWS_AN_ENTRY > rows || values.iter().any(|(values, _)| *values.data_type() != Arrow::Utf8View)) {
        return Ok(None);
    }
    let keys = concat(&keys.iter().map(|keys| &**keys).collect::<Vec<_>>())?;
    let values: Vec<ArrayRef> = values.into_iter().map(|(values, _)| values).collect();
    let values = if is_one { values[0].clone() } else { concat_views(&values) };
    Ok(Some(Arc::new(DictionaryArray::try_new(keys.as_primitive::<UInt32Type>().clone(), values)?)))
}

/// String views of several arrays; buffers that they share are listed once.
pub(super) fn concat_views(arrays: &[ArrayRef]) -> ArrayRef {
    let total = arrays.iter().map(Array::len).sum();
    let mut views: Vec<u128> = Vec::with_capacity(total);
    let mut buffers: Vec<Buffer> = Vec::new();
    let mut numbers: HashMap<(usize, usize), u32> = HashMap::new();
    for array in arrays {
        let array = array.as_string_view();
        let map: Vec<u32> = array
            .data_buffers()
            .iter()
            .map(|buffer| {
                *numbers.entry((buffer.as_ptr() as usize, buffer.len())).or_insert_with(|| {
                    buffers.push(buffer.clone());
                    (buffers.len() - 1) as u32
                })
            })
            .collect();
        if map.iter().enumerate().all(|(i, n)| i == *n as usize) {
            views.extend_from_slice(array.views());
        } else {
            views.extend(array.views().iter().map(|view| renumber(*view, &map)));
        }
    }
    let nulls = concat_nulls(arrays, total);
    // SAFETY: every view is a valid view of one of the inputs, and its buffer number was mapped to the same buffer in `buffers`;
    // NULL slots may hold any view that passed the same mapping.
    Arc::new(unsafe { StringViewArray::new_unchecked(ScalarBuffer::from(views), buffers, nulls) })
}

/// A view with its buffer number looked up in `map`; inline views are as they are.
fn renumber(view: u128, map: &[u32]) -> u128 {
    if view as u32 <= 12 {
        return view;
    }
    let old = (view >> 64) as u32;
    match map.get(old as usize) {
        Some(new) => (view & !(u128::from(u32::MAX) << 64)) | (u128::from(*new) << 64),
        None => make_view(b"", 0, 0),
    }
}

/// The validity of all arrays in order; `None` if none has NULLs.
pub(crate) fn concat_nulls(arrays: &[ArrayRef], total: usize) -> Option<NullBuffer> {
    if arrays.iter().all(|a| a.null_count() == 0) {
        return None;
    }
    let mut builder = arrow::array::BooleanBufferBuilder::new(total);
    for array in arrays {
        match array.nulls() {
            Some(nulls) => builder.append_buffer(nulls.inner()),
            None => builder.append_n(array.len(), true),
        }
    }
    Some(NullBuffer::new(builder.finish()))
}

/// Bytes that batches hold, shared buffers counted once.
pub(crate) fn distinct_bytes(batch: &Batch) -> usize {
    batch.columns.iter().map(own_bytes).sum()
}

/// Bytes of the rows of a batch, whatever else is in the buffers that hold them.
#[must_use]
pub fn row_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(own_bytes).sum()
}

/// Bytes of an array's own rows, without the dictionary or string buffers that it shares with storage.
pub(crate) fn own_bytes(column: &ArrayRef) -> usize {
    let rows = column.len();
    let values = match column.data_type() {
        Arrow::Dictionary(..) => rows * 4,
        Arrow::BinaryView => rows * 16 + column.as_binary_view().views().iter().map(|v| long_bytes(*v)).sum::<usize>(),
        Arrow::Utf8View if column.as_string_view().data_buffers().iter().all(Buffer::is_empty) => rows * 16,
        Arrow::Utf8View => rows * 16 + column.as_string_view().views().iter().map(|v| long_bytes(*v)).sum::<usize>(),
        Arrow::Binary => {
            let offsets = column.as_binary::<i32>().value_offsets();
            rows * 4 + (offsets[rows] - offsets[0]) as usize
        }
        Arrow::Boolean => rows / 8,
        Arrow::List(_) | Arrow::Map(..) => rows * 4 + children(column).iter().map(own_bytes).sum::<usize>(),
        Arrow::Struct(_) | Arrow::FixedSizeList(..) => children(column).iter().map(own_bytes).sum(),
        other => match other.primitive_width() {
            Some(width) => rows * width,
            None => column.to_data().get_slice_memory_size().unwrap_or_else(|_| column.get_array_memory_size()),
        },
    };
    values + if column.nulls().is_some() { rows / 8 } else { 0 }
}

/// Bytes of a string that its view does not hold inline.
fn long_bytes(view: u128) -> usize {
    if view as u32 <= 12 { 0 } else { view as u32 as usize }
}

#[cfg(test)]
mod tests {
    use arrow::array::BinaryArray;

    use super::*;

    #[test]
    fn equal_dictionaries_are_joined_once() {
        let coded = |entries: [Option<&str>; 2]| {
            let codes = UInt32Array::from_iter_values((0..20).map(|row| row % 2));
            Arc::new(DictionaryArray::new(codes, Arc::new(StringViewArray::from_iter(entries)))) as ArrayRef
        };
        let arrays = [Some(""), None, Some(""), None].map(|last| coded([Some("a"), last]));
        let (joined, flat) = (concat_arrays(&arrays, DataType::Utf8).unwrap(), |array| canonical(array, DataType::Utf8).unwrap());
        assert_eq!(joined.as_any_dictionary().values().len(), 4);
        assert_eq!(&flat(&joined), &concat_views(&arrays.each_ref().map(flat)));
    }

    /// Batches of a message share its buffers: each counts its own rows, or memory runs out where there is plenty.
    #[test]
    fn a_slice_counts_its_own_rows() {
        let bytes: ArrayRef = Arc::new(BinaryArray::from_iter_values((0..1000).map(|_| [7u8; 100])));
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..1000).map(|_| "x".repeat(100))));
        for (array, row) in [(bytes, 104), (texts, 116)] {
            assert_eq!(own_bytes(&array), 1000 * row);
            assert_eq!(own_bytes(&array.slice(500, 3)), 3 * row);
        }
    }
}
