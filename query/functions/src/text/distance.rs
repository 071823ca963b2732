//! How far two texts are apart: edit distances and measures of similarity.

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int32Type};

use crate::arguments::Arguments;
use crate::{Result, budget, refused};

/// The largest product of two lengths for the quadratic algorithms, which cannot be interrupted within a row.
const MAX_CELLS: usize = 1 << 28;

/// Accounts for comparing each character of a string with each character of another. Returns the size of the matrix.
fn quadratic(text: &str, other: &str) -> Result<usize> {
    let (first, second) = (super::characters(text), super::characters(other));
    if first * second > MAX_CELLS {
        return refused(format!(
            "strings of {first} and {second} characters are too long to compare: the product of the lengths exceeds {MAX_CELLS}"
        ));
    }
    budget::spend(first * second)?;
    Ok((first + 2) * (second + 2))
}

pub(super) fn damerau_levenshtein(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Int32Type>(|row| {
        // This algorithm keeps the whole matrix.
        arguments.account(quadratic(texts.at(row), others.at(row))? * size_of::<usize>())?;
        Ok(strsim::damerau_levenshtein(texts.at(row), others.at(row)) as i32)
    })
}

pub(super) fn edits(arguments: &Arguments<'_>, distance: fn(&str, &str) -> usize) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Int32Type>(|row| {
        quadratic(texts.at(row), others.at(row))?;
        Ok(distance(texts.at(row), others.at(row)) as i32)
    })
}

pub(super) fn hamming(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Int32Type>(|row| match strsim::hamming(texts.at(row), others.at(row)) {
        Ok(distance) => Ok(distance as i32),
        Err(_) => refused("hamming: the strings have different lengths; use levenshtein instead"),
    })
}

pub(super) fn similarity(arguments: &Arguments<'_>, measure: fn(&str, &str) -> f64) -> Result<ArrayRef> {
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Float64Type>(|row| {
        quadratic(texts.at(row), others.at(row))?;
        Ok(measure(texts.at(row), others.at(row)))
    })
}

/// Two empty texts are equal.
pub(super) fn jaccard(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut sets = [Vec::new(), Vec::new()];
    let (texts, others) = (arguments.texts(0), arguments.texts(1));
    arguments.try_compute::<Float64Type>(|row| {
        for (set, text) in sets.iter_mut().zip([texts.at(row), others.at(row)]) {
            set.clear();
            set.extend(text.chars());
            set.sort_unstable();
            set.dedup();
        }
        let both = sets[0].iter().filter(|character| sets[1].binary_search(character).is_ok()).count();
        match sets[0].len() + sets[1].len() - both {
            0 => Ok(1.0),
            either => Ok(both as f64 / either as f64),
        }
    })
}
