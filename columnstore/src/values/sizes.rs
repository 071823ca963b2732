//! Sizes of rows, and splitting by size, so that no segment, record or array exceeds its limit.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::concat;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use super::nested::as_list;
use crate::{Error, Result};

/// About how many bytes the log takes for rows of canonical columns; `picked`: only for these rows.
pub(crate) fn row_bytes(columns: &[ArrayRef], picked: Option<&[u32]>) -> usize {
    let bytes = |column: &ArrayRef| {
        let rows = picked.map_or(column.len(), <[u32]>::len);
        if let Some(width) = column.data_type().primitive_width() {
            return rows * width;
        }
        let texts: usize = if let Some(strings) = column.as_string_view_opt() {
            // The lower half of a view's first word is the string's length.
            let length = |view: &u128| *view as u32 as usize;
            match picked {
                None => strings.views().iter().map(length).sum(),
                Some(picked) => picked.iter().map(|row| length(&strings.views()[*row as usize])).sum(),
            }
        } else if let Some(binary) = column.as_binary_opt::<i32>() {
            match picked {
                None => binary.offsets().last().map_or(0, |end| (*end - binary.offsets()[0]) as usize),
                Some(picked) => picked.iter().map(|row| binary.value_length(*row as usize) as usize).sum(),
            }
        } else if column.data_type().is_nested() {
            let of_row = |row: &u32| content_bytes(column, *row as usize..*row as usize + 1);
            picked.map_or_else(|| content_bytes(column, 0..rows), |picked| picked.iter().map(of_row).sum())
        } else {
            0
        };
        rows * fixed_bytes(column) + texts
    };
    columns.iter().map(bytes).sum()
}

/// Bytes of each value aside from those of a text: of its length, if it is one.
fn fixed_bytes(column: &dyn Array) -> usize {
    column.data_type().primitive_width().unwrap_or(if column.as_boolean_opt().is_some() { 1 } else { 4 })
}

/// Bytes of the strings, elements or fields of some rows. An element takes at least one, so a limit on bytes also bounds list offsets.
fn content_bytes(column: &dyn Array, rows: Range<usize>) -> usize {
    if let Some((offsets, elements)) = as_list(column) {
        return child_bytes(elements, offsets[rows.start] as usize..offsets[rows.end] as usize);
    }
    match column.data_type() {
        DataType::Utf8View => column.as_string_view().views()[rows].iter().map(|view| *view as u32 as usize).sum(),
        DataType::Binary => {
            let offsets = column.as_binary::<i32>().offsets();
            (offsets[rows.end] - offsets[rows.start]) as usize
        }
        DataType::Struct(_) => column.as_struct().columns().iter().map(|field| child_bytes(field, rows.clone())).sum(),
        DataType::FixedSizeList(_, width) => rows.len() * *width as usize * size_of::<f32>(),
        _ => 0,
    }
}

/// Nested strings count with their views, since merges cannot estimate those from the number of rows.
fn child_bytes(child: &dyn Array, rows: Range<usize>) -> usize {
    let fixed = if *child.data_type() == DataType::Utf8View { size_of::<u128>() } else { fixed_bytes(child) };
    rows.len() * fixed + content_bytes(child, rows)
}

fn range_bytes(column: &dyn Array, rows: Range<usize>) -> usize {
    rows.len() * fixed_bytes(column) + content_bytes(column, rows)
}

/// Splits rows into pieces of at most `most_rows` rows and `most_bytes` bytes; a larger row is a piece of its own.
pub(crate) fn pieces(columns: &[ArrayRef], most_rows: usize, most_bytes: usize) -> Vec<Range<usize>> {
    let (rows, most_rows) = (columns.first().map_or(0, Array::len), most_rows.max(1));
    if row_bytes(columns, None) <= most_bytes {
        return (0..rows).step_by(most_rows).map(|first| first..rows.min(first.saturating_add(most_rows))).collect();
    }
    let (mut pieces, mut first, mut bytes) = (Vec::new(), 0, 0);
    for row in 0..rows {
        let more: usize = columns.iter().map(|column| range_bytes(column, row..row + 1)).sum();
        if row > first && (row - first == most_rows || bytes + more > most_bytes) {
            pieces.push(first..row);
            (first, bytes) = (row, 0);
        }
        bytes += more;
    }
    pieces.extend((first < rows).then_some(first..rows));
    pieces
}

/// Some rows of columns.
pub(crate) fn slices(columns: &[ArrayRef], rows: &Range<usize>) -> Vec<ArrayRef> {
    columns.iter().map(|column| column.slice(rows.start, rows.len())).collect()
}

/// Arrays of one column as one.
pub(crate) fn joined(parts: &[&dyn Array]) -> Result<ArrayRef> {
    concat(parts).map_err(|error| match error {
        ArrowError::OffsetOverflowError(bytes) => {
            let what = format!("a batch of {bytes} bytes in a BINARY column exceeds the limit of 2 GiB");
            Error::Invalid(format!("{what}: change fewer rows at once, or load them from a file"))
        }
        other => other.into(),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{BinaryArray, Int64Array, StringViewArray};

    use super::*;

    #[test]
    fn pieces_keep_to_rows_and_bytes() {
        let texts: Vec<String> = [5, 0, 100, 3, 3, 3, 50].iter().map(|length| "x".repeat(*length)).collect();
        let columns: Vec<ArrayRef> = vec![
            Arc::new(Int64Array::from_iter_values(0..7)),
            Arc::new(StringViewArray::from_iter_values(&texts)),
            Arc::new(BinaryArray::from_iter_values(&texts)),
        ];
        // 8 bytes of the number, 4 for the length of each text.
        assert_eq!(row_bytes(&columns, None), 7 * 16 + 2 * 164);
        assert_eq!(row_bytes(&columns, Some(&[0, 2])), 2 * 16 + 2 * 105);
        assert_eq!(pieces(&columns, 3, 1 << 20), [0..3, 3..6, 6..7]);
        assert_eq!(pieces(&columns, 100, 66), [0..2, 2..3, 3..6, 6..7]);
        assert_eq!(pieces(&columns, 2, 66), [0..2, 2..3, 3..5, 5..6, 6..7]);
        assert!(pieces(&slices(&columns, &(2..2)), 100, 0).is_empty());
        assert_eq!(pieces(&slices(&columns, &(2..5)), 2, 1 << 20), [0..2, 2..3]);
    }
}
