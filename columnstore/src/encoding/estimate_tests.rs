//! The choice of a string encoding for sorted and clustered values.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewArray};

use super::{Encoding, estimate};

fn chosen(rows: usize, value: impl Fn(usize) -> Option<String>) -> Encoding {
    let array: ArrayRef = Arc::new((0..rows).map(value).collect::<StringViewArray>());
    estimate::encode(&array).unwrap().encoding
}

#[test]
fn sorted_and_clustered_strings_keep_their_dictionary() {
    for values in [&["F", "M"][..], &["Brazil", "France", "Germany", "Japan", "United States"]] {
        for (rows, run) in [(5_000, 1_000), (100_000, 20_000), (100_000, 700), (100_000, 1)] {
            for nulls in [0, rows / 10] {
                let value = |row: usize| (row >= nulls).then(|| values[row / run % values.len()].to_owned());
                assert_eq!(chosen(rows, value), Encoding::Dictionary, "{values:?}: {rows} rows, runs of {run}, {nulls} NULLs");
            }
        }
    }
}

#[test]
fn zstd_is_chosen_only_for_strings_that_rarely_repeat() {
    let url = |number: usize| Some(format!("https://example.com/catalog/garden/furniture/chairs?page={number:07}"));
    assert_eq!(chosen(300_000, |row| url(row / 3_000)), Encoding::Dictionary);
    assert_eq!(chosen(300_000, url), Encoding::Zstd);
    assert_eq!(chosen(5_000, url), Encoding::Zstd);
}

#[test]
fn a_row_drawn_twice_is_no_repeat() {
    for rows in [10_000u32, 50_000] {
        for distinct in [3, rows / 2, rows] {
            let values: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..rows).map(|row| (row % distinct).to_string())));
            assert_eq!(estimate::texts_repeat(&values), distinct < rows, "{distinct} of {rows}");
        }
    }
}
