//! How far two texts are apart: edit distances and measures of similarity.

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int32Type};

use crate::arguments::Arguments;
use crate::{Result, refused};

pub(super) fn edits(arguments: &Arguments<'_>, distance: fn(&str, &str) -> usize) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Int32Type>(|row| Ok(distance(texts.at(row), others.at(row)) as i32))
}

pub(super) fn hamming(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Int32Type>(|row| match strsim::hamming(texts.at(row), others.at(row)) {
        Ok(distance) => Ok(distance as i32),
        Err(_) => refused("hamming: the texts have different lengths; levenshtein compares any"),
    })
}

pub(super) fn similarity(arguments: &Arguments<'_>, mut measure: impl FnMut(&str, &str) -> f64) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Float64Type>(|row| Ok(measure(texts.at(row), others.at(row))))
}

/// Two empty texts are equal.
pub(super) fn jaccard(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut sets = [Vec::new(), Vec::new()];
    similarity(arguments, |text, other| {
        for (set, text) in sets.iter_mut().zip([text, other]) {
            set.clear();
            set.extend(text.chars());
            set.sort_unstable();
            set.dedup();
        }
        let both = sets[0].iter().filter(|character| sets[1].binary_search(character).is_ok()).count();
        match sets[0].len() + sets[1].len() - both {
            0 => 1.0,
            either => both as f64 / either as f64,
        }
    })
}
