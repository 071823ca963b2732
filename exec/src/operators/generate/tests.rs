//! Values of rows in pieces of any length.

use std::sync::Arc;

use arrow::array::StringViewArray;

use super::*;

/// Row, value and number of all values, in pieces of at most `limit`.
fn all(args: Args, batch: usize, outer: bool, limit: usize) -> Vec<(u32, Option<i64>, Option<i64>)> {
    let mut rows = Rows { args, batch, outer, limit, row: 0, given: 0, cursor: None };
    let mut found = vec![];
    while let Some(piece) = rows.next().expect("values") {
        assert!(piece.rows.len() <= limit);
        let values = piece.values.as_primitive::<Int64Type>().iter().zip(&piece.numbers);
        found.extend(piece.rows.values().iter().zip(values).map(|(row, (value, number))| (*row, value, number)));
    }
    found
}

fn series(stops: &[Option<i64>]) -> Args {
    let column = |values: Vec<Option<i64>>| Arc::new(Int64Array::from(values)) as ArrayRef;
    let ones = vec![Some(1); stops.len()];
    Args::Series {
        start: column(ones.clone()),
        stop: column(stops.to_vec()),
        step: column(ones),
        whole: true,
        zone: stoa_functions::Zone::UTC,
    }
}

#[test]
fn every_row_has_its_values_in_pieces_of_any_length() {
    let stops = [Some(2), Some(0), None, Some(3)];
    let inner = [(0, 1), (0, 2), (3, 1), (3, 2), (3, 3)].map(|(row, value)| (row, Some(value), Some(value)));
    let mut outer = inner.to_vec();
    outer.splice(2..2, [(1, None, None), (2, None, None)]);
    for limit in 1..8 {
        assert_eq!(all(series(&stops), stops.len(), false, limit), inner);
        assert_eq!(all(series(&stops), stops.len(), true, limit), outer);
    }
}

#[test]
fn a_function_without_rows_gives_none() {
    assert_eq!(all(series(&[]), 0, true, 3), []);
    let texts = Arc::new(StringViewArray::from(vec![Some("a,b"), None])) as ArrayRef;
    let args = Args::new(TableFunction::StringSplit, &[texts.clone(), texts], DataType::Utf8).expect("arguments");
    let mut rows = Rows { args, batch: 2, outer: false, limit: 9, row: 0, given: 0, cursor: None };
    assert_eq!(rows.next().expect("values").map(|piece| piece.rows.len()), Some(2));
}
