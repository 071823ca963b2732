//! Sparse strings: where most rows of a batch have one string or NULL, its group is looked up once.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::UInt32Type;
use stoa_functions::masks::{passing, rows_of};

/// Rows of a batch that show whether most have one string.
const SAMPLE: usize = 16;

/// If most rows have one view, one code of a dictionary or NULL: the other rows and the first of these, and its place among them.
pub(super) fn without_repeats(strings: &ArrayRef) -> Option<(Vec<u32>, usize)> {
    match strings.as_dictionary_opt::<UInt32Type>() {
        Some(coded) => others(coded.keys().values(), coded.nulls()),
        None => others(strings.as_string_view_opt()?.views(), strings.nulls()),
    }
}

fn others<T: Copy + PartialEq>(values: &[T], nulls: Option<&NullBuffer>) -> Option<(Vec<u32>, usize)> {
    let at = |row: usize| nulls.is_none_or(|nulls| nulls.is_valid(row)).then(|| values[row]);
    let sample: Vec<Option<T>> = (0..values.len()).step_by((values.len() / SAMPLE).max(SAMPLE)).map(at).collect();
    let is_most = |value: &&Option<T>| sample.iter().filter(|other| other == value).count() * 3 > SAMPLE * 2;
    let most = *sample.iter().take(4).find(is_most)?;
    let differs = match (most, nulls) {
        (Some(most), None) => passing(values, |value| value != most),
        (Some(most), Some(nulls)) => &passing(values, |value| value != most) | &!nulls.inner(),
        (None, nulls) => nulls?.inner().clone(),
    };
    let (first, mut rows) = ((0..values.len()).position(|row| at(row) == most)?, rows_of(&differs));
    rows.insert(first, first as u32);
    Some((rows, first))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{DictionaryArray, StringViewArray, UInt32Array};

    use super::*;

    #[test]
    fn the_frequent_string_is_left_once() {
        let entries = ["", "rare"];
        for (most, rare) in [(Some(0), Some(1)), (Some(0), None), (None, Some(0))] {
            let codes: UInt32Array = (0..1000).map(|row| if row % 100 < 2 { rare } else { most }).collect();
            let views: StringViewArray = codes.iter().map(|code| Some(entries[code? as usize])).collect();
            let coded = DictionaryArray::new(codes, Arc::new(StringViewArray::from_iter_values(entries)));
            let left: Vec<u32> = (0..1000).filter(|row| row % 100 < 2 || *row == 2).collect();
            for strings in [Arc::new(views) as ArrayRef, Arc::new(coded)] {
                assert_eq!(without_repeats(&strings), Some((left.clone(), 2)));
            }
        }
        let mixed: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..1000).map(|row| (row % 7).to_string())));
        assert_eq!(without_repeats(&mixed), None);
    }
}
