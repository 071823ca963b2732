//! Rows between nodes, whose strings may be codes of dictionaries: one logical type in two forms of Arrow.
//!
//! Repeated strings travel as codes, with the dictionary entries that the chunk uses, unless the coordinator decodes the rows to
//! forward them.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, DictionaryArray, RecordBatch, RecordBatchOptions, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::{DataType as Arrow, FieldRef, Schema, SchemaRef, UInt32Type};
use stoa_functions::masks::{or_else, passing};
use stoa_plan::DataType;

use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, filter_batch, gather_batch, own_bytes, row_bytes};
use crate::{Batch, Error, Result};

/// Entries of a dictionary go with its codes if a row in so many has one of its own.
const ROWS_AN_ENTRY: usize = 2;
/// The entries that rows use are not searched for among more.
const MOST_ENTRIES_A_ROW: usize = 32;
/// Larger dictionaries are not sent: rows can be cut into chunks, these cannot.
const MOST_ENTRY_BYTES: usize = 4 << 20;
/// Up to so many parts, to compress every column once for each is faster than to gather.
const FEW_PARTS: u32 = 4;

/// Whether a column has the codes of a dictionary of strings.
pub(crate) fn is_coded(array: &dyn Array) -> bool {
    are_codes(array.data_type())
}

/// The same of a type.
pub(crate) fn are_codes(ty: &Arrow) -> bool {
    matches!(ty, Arrow::Dictionary(key, value) if **key == Arrow::UInt32 && **value == Arrow::Utf8View)
}

/// Rows in one batch, in the form in which they are: the strings of a column become codes only if all of them are.
///
/// # Errors
/// If the batches have other columns.
pub fn in_one_batch(batches: &[RecordBatch]) -> Result<RecordBatch> {
    let [first, others @ ..] = batches else { return Ok(RecordBatch::new_empty(Arc::new(Schema::empty()))) };
    if others.is_empty() {
        return Ok(first.clone());
    }
    let column = |(at, field): (usize, &FieldRef)| {
        let ty = if is_coded(first.column(at)) { Some(DataType::Utf8) } else { DataType::from_arrow(field.data_type()) };
        let arrays: Option<Vec<ArrayRef>> = batches.iter().map(|batch| batch.columns().get(at).cloned()).collect();
        let known = arrays.zip(ty).ok_or_else(|| Error::Internal("batch schema differs from earlier batches".into()))?;
        concat_arrays(&known.0, known.1)
    };
    let columns = first.schema_ref().fields().iter().enumerate().map(column).collect::<Result<_>>()?;
    with_columns(first.schema_ref(), columns, batches.iter().map(RecordBatch::num_rows).sum())
}

/// The rows of each of so many parts, in the form in which they are; `of_rows` has the part of each row.
///
/// # Errors
/// Those of arrow.
pub fn rows_by_part(batch: &RecordBatch, of_rows: &[u32], parts: u32) -> Result<Vec<RecordBatch>> {
    let all = Batch { columns: batch.columns().to_vec(), rows: batch.num_rows() };
    let named = |rows: Batch| with_columns(batch.schema_ref(), rows.columns, rows.rows);
    if parts <= FEW_PARTS {
        let mask = |part: u32| BooleanArray::new(passing(of_rows, |own| own == part), None);
        return (0..parts).map(|part| named(filter_batch(&all, &mask(part))?)).collect();
    }
    let mut selections: Vec<Vec<u32>> = (0..parts).map(|_| Vec::with_capacity(2 * of_rows.len() / parts as usize)).collect();
    for (row, part) in of_rows.iter().enumerate() {
        if let Some(selection) = selections.get_mut(*part as usize) {
            selection.push(row as u32);
        }
    }
    selections.into_iter().map(|rows| named(gather_batch(&all, &rows.into())?)).collect()
}

/// Rows that are sent: with the codes of those strings that they repeat, or with none.
///
/// # Errors
/// Those of arrow.
pub fn to_send(batch: &RecordBatch, codes: bool) -> Result<RecordBatch> {
    let column = |column: &ArrayRef| {
        let Some(coded) = column.as_dictionary_opt::<UInt32Type>() else { return Ok(column.clone()) };
        match if codes { with_few_entries(coded)? } else { None } {
            Some(coded) if own_bytes(coded.values()) <= MOST_ENTRY_BYTES => Ok(Arc::new(coded) as ArrayRef),
            _ => canonical(column, DataType::Utf8),
        }
    };
    let columns = batch.columns().iter().map(column).collect::<Result<_>>()?;
    with_columns(batch.schema_ref(), columns, batch.num_rows())
}

/// The column with a dictionary that is small beside its rows, if there is one.
fn with_few_entries(coded: &DictionaryArray<UInt32Type>) -> Result<Option<DictionaryArray<UInt32Type>>> {
    if coded.values().len() * ROWS_AN_ENTRY <= coded.len() {
        return Ok(Some(coded.clone()));
    }
    used_entries(coded).map(|(keys, used)| Ok(DictionaryArray::try_new(keys, take(coded.values(), &used, None)?)?)).transpose()
}

/// New codes, and the entries that they stand for; `None` if the rows do not repeat these.
fn used_entries(coded: &DictionaryArray<UInt32Type>) -> Option<(UInt32Array, UInt32Array)> {
    let (rows, entries) = (coded.len(), coded.values().len());
    if entries == 0 || entries > rows * MOST_ENTRIES_A_ROW {
        return None;
    }
    let (mut new, mut used) = (vec![u32::MAX; entries], Vec::new());
    let codes = or_else(coded.keys().values(), coded.nulls(), 0);
    for code in codes.iter() {
        if new[*code as usize] == u32::MAX {
            new[*code as usize] = used.len() as u32;
            used.push(*code);
            if used.len() * ROWS_AN_ENTRY > rows {
                return None;
            }
        }
    }
    Some((UInt32Array::new(codes.iter().map(|code| new[*code as usize]).collect(), coded.nulls().cloned()), used.into()))
}

/// Whether the arrays of a column have most of their strings as codes of entries that they repeat.
pub(crate) fn repeats_entries<'a>(arrays: impl Iterator<Item = &'a ArrayRef>) -> bool {
    let (mut rows, mut strings, mut dictionaries) = (0, 0, HashSet::new());
    for array in arrays {
        rows += array.len();
        strings += match array.as_dictionary_opt::<UInt32Type>().map(DictionaryArray::values) {
            Some(entries) if dictionaries.insert(Arc::as_ptr(entries).cast::<u8>()) => entries.len(),
            Some(_) => 0,
            None => array.len(),
        };
    }
    strings * ROWS_AN_ENTRY < rows
}

/// Counts the bytes of rows that came from other fragments, with each of their dictionaries once.
#[derive(Default)]
pub(crate) struct ReceivedBytes {
    /// The addresses of dictionaries, which stay as long as the rows are kept.
    counted: HashSet<usize>,
}

impl ReceivedBytes {
    /// What a further batch adds.
    pub fn of(&mut self, batch: &RecordBatch) -> usize {
        let dictionaries = batch.columns().iter().filter_map(|column| column.as_dictionary_opt::<UInt32Type>());
        let new = dictionaries.map(DictionaryArray::values).filter(|entries| self.counted.insert(Arc::as_ptr(entries).addr()));
        row_bytes(batch) + new.map(own_bytes).sum::<usize>()
    }
}

/// A batch of columns that may be in another form than the schema has them.
pub(crate) fn with_columns(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    let same = schema.fields().iter().zip(&columns).all(|(field, column)| field.data_type() == column.data_type());
    let field = |(field, column): (&FieldRef, &ArrayRef)| (**field).clone().with_data_type(column.data_type().clone());
    let own = || Schema::new(schema.fields().iter().zip(&columns).map(field).collect::<Vec<_>>());
    let schema = if same { schema.clone() } else { Arc::new(own()) };
    Ok(RecordBatch::try_new_with_options(schema, columns, &RecordBatchOptions::new().with_row_count(Some(rows)))?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, StringViewArray};
    use arrow::compute::cast;

    use super::*;

    /// So many rows with one of these strings each.
    fn coded(rows: u32, values: &ArrayRef) -> RecordBatch {
        let codes = UInt32Array::from_iter((0..rows).map(|row| (row % 7 > 0).then_some(row % values.len() as u32)));
        let strings = DictionaryArray::new(codes, values.clone());
        let numbers = Int64Array::from_iter_values(0..i64::from(rows));
        RecordBatch::try_from_iter([("s", Arc::new(strings) as ArrayRef), ("n", Arc::new(numbers))]).unwrap()
    }

    fn strings(batch: &RecordBatch) -> Vec<Option<String>> {
        let flat = cast(batch.column(0), &Arrow::Utf8View).unwrap();
        flat.as_string_view().iter().map(|string| string.map(str::to_owned)).collect()
    }

    #[test]
    fn codes_are_sent_with_small_dictionaries() {
        let few: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..5).map(|i| format!("one of a few strings: {i}"))));
        let parts = [coded(30, &few), coded(11, &few)];
        let all = in_one_batch(&parts).unwrap();
        let want: Vec<Option<String>> = parts.iter().flat_map(strings).collect();
        assert!(is_coded(all.column(0)) && all.num_rows() == 41 && strings(&all) == want);
        for (codes, rows, stays) in [(true, 41, true), (false, 41, false), (true, 9, false)] {
            let sent = to_send(&all.slice(0, rows), codes).unwrap();
            assert_eq!((is_coded(sent.column(0)), strings(&sent)), (stays, want[..rows].to_vec()));
        }
    }

    #[test]
    fn only_the_entries_that_rows_have_are_sent() {
        let many: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..900).map(|i| format!("one of many strings: {i}"))));
        let codes = UInt32Array::from_iter((0..100).map(|row| (row % 7 > 0).then_some(row % 10 * 90)));
        let batch = RecordBatch::try_from_iter([("s", Arc::new(DictionaryArray::new(codes, many)) as ArrayRef)]).unwrap();
        let sent = to_send(&batch, true).unwrap();
        assert_eq!((sent.column(0).as_any_dictionary().values().len(), strings(&sent)), (10, strings(&batch)));
        assert!(repeats_entries(sent.columns().iter()) && !repeats_entries(batch.columns().iter()));
    }

    #[test]
    fn rows_go_to_their_parts_in_order() {
        let few: ArrayRef = Arc::new(StringViewArray::from_iter_values(["a", "b", "c"]));
        let batch = coded(200, &few);
        for parts in [1, 3, 9] {
            let of_rows: Vec<u32> = (0..200).map(|row| row * row % parts).collect();
            for (part, rows) in (0..).zip(rows_by_part(&batch, &of_rows, parts).unwrap()) {
                let own = BooleanArray::from_iter(of_rows.iter().map(|own| Some(*own == part)));
                assert_eq!(rows, arrow::compute::filter_record_batch(&batch, &own).unwrap());
            }
        }
    }

    #[test]
    fn a_dictionary_is_counted_once() {
        let entries: ArrayRef = Arc::new(StringViewArray::from_iter_values(["a", "b"].map(|letter| letter.repeat(1000))));
        let (batch, mut bytes) = (coded(100, &entries), ReceivedBytes::default());
        assert_eq!([bytes.of(&batch), bytes.of(&batch)], [row_bytes(&batch) + 2 * 1016, row_bytes(&batch)]);
    }

    #[test]
    fn long_entries_are_sent_with_their_rows() {
        let long: ArrayRef =
            Arc::new(StringViewArray::from_iter_values(["a", "b"].map(|letter| letter.repeat(MOST_ENTRY_BYTES))));
        assert!(!is_coded(to_send(&coded(100, &long), true).unwrap().column(0)));
    }

    #[test]
    fn rows_with_and_without_codes_go_together() {
        let few: ArrayRef = Arc::new(StringViewArray::from_iter_values(["a", "b"]));
        let (with, without) = (coded(9, &few), to_send(&coded(9, &few), false).unwrap());
        for parts in [[with.clone(), without.clone()], [without, with]] {
            let all = in_one_batch(&parts).unwrap();
            assert_eq!(strings(&all), parts.iter().flat_map(strings).collect::<Vec<_>>());
        }
    }
}
