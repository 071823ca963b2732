//! One value of all elements of an array: sums, counts of distinct elements, products of vectors. Elements that are null do not count.

use std::fmt::Write;
use std::ops::Range;

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int64Type};
use hashbrown::HashMap;
use stoa_plan::functions::JsonFunction;

use super::scan::{Kind, Value, quote};
use super::{double, elements_of, lists, order};
use crate::arguments::Arguments;
use crate::digits::Number;
use crate::results::Made;
use crate::{Result, refused};

fn present(array: &str) -> Result<impl Iterator<Item = Value<'_>>> {
    Ok(elements_of(array)?.filter(|element| element.kind() != Kind::Null))
}

/// Reads the numbers of elements into `numbers`.
fn read<'a>(function: JsonFunction, elements: impl Iterator<Item = Value<'a>>, numbers: &mut Vec<f64>) -> Result<()> {
    numbers.clear();
    for element in elements {
        match double(element) {
            Some(number) => numbers.push(number),
            None => return refused(format!("{} requires numbers, not {:.60}", function.signature().name, element.text())),
        }
    }
    Ok(())
}

pub(super) fn of_numbers(function: JsonFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, mut numbers) = (arguments.texts(0), Vec::new());
    arguments.compute_some::<Float64Type>(|row| {
        read(function, present(arrays.at(row))?, &mut numbers)?;
        Ok((!numbers.is_empty()).then(|| match function {
            JsonFunction::Deviation => {
                let middle = median(&mut numbers);
                numbers.iter_mut().for_each(|number| *number = (*number - middle).abs());
                median(&mut numbers)
            }
            JsonFunction::Average => numbers.iter().sum::<f64>() / numbers.len() as f64,
            _ => numbers.iter().sum(),
        }))
    })
}

/// Of one number at least.
fn median(numbers: &mut [f64]) -> f64 {
    let count = numbers.len();
    let (below, middle, _) = numbers.select_nth_unstable_by(count / 2, f64::total_cmp);
    let before = below.iter().copied().reduce(f64::max).filter(|_| count.is_multiple_of(2));
    before.map_or(*middle, |before| before.midpoint(*middle))
}

pub(super) fn of_vectors(function: JsonFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut vectors = [Vec::new(), Vec::new()];
    let mut is_first = true;
    arguments.try_compute::<Float64Type>(|row| {
        // A constant is read once.
        for (at, vector) in vectors.iter_mut().enumerate().filter(|(at, _)| is_first || arguments.is_column(*at)) {
            read(function, elements_of(arguments.texts(at).at(row))?, vector)?;
        }
        is_first = false;
        let [a, b] = &vectors;
        if a.len() != b.len() {
            let name = function.signature().name;
            return refused(format!("{name} requires arrays of equal length, not {} and {}", a.len(), b.len()));
        }
        let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).fold(0.0, |sum, (a, b)| sum + a * b);
        Ok(match function {
            JsonFunction::Distance => a.iter().zip(b).fold(0.0, |sum, (a, b)| sum + (a - b) * (a - b)).sqrt(),
            JsonFunction::Cosine => (dot(a, b) / (dot(a, a) * dot(b, b)).sqrt()).clamp(-1.0, 1.0),
            _ => dot(a, b),
        })
    })
}

pub(crate) fn extreme_element(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let largest = arguments.values::<Int64Type>(1);
    let (mut number, mut key, mut best) = (Number::default(), Vec::new(), Vec::new());
    arguments.cut_or_write_texts(|row, array, _| {
        let mut found = Made::Nothing;
        for (at, element) in present(array)?.enumerate() {
            key.clear();
            order::key(element, &mut number, &mut key);
            if at == 0 || if largest.at(row) == 0 { key < best } else { key > best } {
                std::mem::swap(&mut key, &mut best);
                found = Made::Part(element.range().start, element.range().end);
            }
        }
        Ok(found)
    })
}

/// The distinct elements of an array, in order, with how often each is there. Its room is used again for the next array.
#[derive(Default)]
struct Counts<'a> {
    by_text: HashMap<&'a str, u64>,
    /// The sort keys of all entries, one behind the other.
    keys: Vec<u8>,
    entries: Vec<(Range<usize>, &'a str, u64)>,
    number: Number,
}

impl<'a> Counts<'a> {
    fn of(&mut self, array: &'a str) -> Result<&mut [(Range<usize>, &'a str, u64)]> {
        let Counts { by_text, keys, entries, number } = self;
        keys.clear();
        entries.clear();
        present(array)?.for_each(|element| *by_text.entry(element.text()).or_default() += 1);
        for (text, count) in by_text.drain() {
            let start = keys.len();
            order::key(Value::of(text), number, keys);
            entries.push((start..keys.len(), text, count));
        }
        // A table that one long array has widened would be swept again for each short one.
        by_text.shrink_to(entries.len());
        entries.sort_unstable_by(|a, b| (&keys[a.0.clone()], a.1).cmp(&(&keys[b.0.clone()], b.1)));
        // Equal values may have several texts: 1 and 1.0.
        entries.dedup_by(|later, first| {
            let is_equal = keys[later.0.clone()] == keys[first.0.clone()];
            first.2 += if is_equal { later.2 } else { 0 };
            is_equal
        });
        Ok(entries)
    }
}

pub(super) fn histogram(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, mut counts) = (arguments.texts(0), Counts::default());
    arguments.write_some_texts(|row, out| {
        let entries = counts.of(arrays.at(row))?;
        for (at, (_, text, count)) in entries.iter().enumerate() {
            out.push(if at > 0 { ',' } else { '{' });
            if text.starts_with('"') {
                out.push_str(text);
            } else {
                quote(text, out);
            }
            // Writing to a text does not fail.
            let _ = write!(out, ":{count}");
        }
        out.push_str(if entries.is_empty() { "" } else { "}" });
        Ok(!entries.is_empty())
    })
}

pub(super) fn entropy(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, mut counts) = (arguments.texts(0), Counts::default());
    arguments.try_compute::<Float64Type>(|row| {
        let counts = counts.of(arrays.at(row))?.iter().map(|(.., count)| *count as f64);
        let all: f64 = counts.clone().sum();
        Ok(counts.fold(0.0, |sum, count| sum + count / all * (all / count).log2()))
    })
}

pub(super) fn most_frequent(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, wanted, mut counts) = (arguments.texts(0), arguments.values::<Int64Type>(1), Counts::default());
    arguments.write_texts(|row, out| {
        let Ok(wanted) = usize::try_from(wanted.at(row)) else {
            return refused("the number of most frequent values cannot be negative");
        };
        let entries = counts.of(arrays.at(row))?;
        entries.sort_by_key(|(.., count)| std::cmp::Reverse(*count));
        lists::write(entries.iter().take(wanted).map(|(_, text, _)| *text), out)
    })
}
