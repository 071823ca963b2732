//! Functions that depend on the order of elements: sorting, extremes and frequencies.

use std::cmp::Reverse;
use std::hint::select_unpredictable;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::{Float64Type, Int64Type};
use stoa_plan::DataType;

use super::elements::{sort_row, with_keys};
use super::gather::{Gather, MISSING, element_type, list_array, reserve_elements, take};
use super::lists::Lists;
use super::structs::struct_array;
use crate::arguments::{Arguments, Last};
use crate::{Result, refused};

/// Whether an optional argument has the second of two keywords.
fn option(call: &Arguments<'_>, at: usize, words: [&'static str; 2]) -> impl FnMut(usize) -> Result<bool> {
    let (texts, mut last) = ((at < call.len()).then(|| call.texts(at)), Last::default());
    move |row| {
        let Some(texts) = texts else { return Ok(false) };
        let parse = |_| match words.iter().position(|word| word.eq_ignore_ascii_case(texts.at(row))) {
            Some(at) => Ok(at == 1),
            None => refused(format!("the sort order must be '{}' or '{}', not '{}'", words[0], words[1], texts.at(row))),
        };
        last.get(texts.view(row), parse).copied()
    }
}

/// A stable sort, which returns the elements or their `positions`.
pub(super) fn sort(call: &Arguments<'_>, positions: bool, ty: DataType) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let (mut descending, mut nulls_first) = (option(call, 1, ["ASC", "DESC"]), option(call, 2, ["NULLS LAST", "NULLS FIRST"]));
    let gather = with_keys!(lists.keys()?, |[keys]| {
        let mut sorted = Vec::new();
        Gather::rows(call, call.nulls.clone(), |row, out| {
            let (start, range, nulls_first) = (out.len(), lists.range(row), nulls_first(row)?);
            sort_row(&lists, keys, row, &mut sorted);
            if descending(row)? {
                out.extend(sorted.chunk_by(|a, b| a.0 == b.0).rev().flatten().map(|(_, index)| index));
            } else {
                out.extend(sorted.iter().map(|(_, index)| index));
            }
            if sorted.len() < range.len() {
                out.extend(range.clone().filter(|index| !lists.has_value(*index)).map(|index| index as u32));
                out[start..].rotate_left(if nulls_first { sorted.len() } else { 0 });
            }
            if positions {
                out[start..].iter_mut().for_each(|index| *index = *index + 1 - range.start as u32);
            }
            Ok(())
        })?
    });
    if positions { gather.finish_as_integers(ty) } else { gather.finish(&lists.values, ty) }
}

pub(super) fn extreme(call: &Arguments<'_>, largest: bool) -> Result<ArrayRef> {
    fn best<K: Copy>(lists: &Lists, keys: &[K], rows: usize, is_better: impl Fn(&K, &K) -> bool) -> Vec<u32> {
        let better = |best: (K, u32), next: (K, u32)| select_unpredictable(is_better(&next.0, &best.0), next, best);
        let of_row = |row| lists.present(row).map(|index| (keys[index], index as u32)).reduce(better);
        (0..rows).map(|row| of_row(row).map_or(MISSING, |(_, index)| index)).collect()
    }
    let lists = Lists::of(call, 0)?;
    let indices = with_keys!(lists.keys()?, |[keys]| {
        if largest { best(&lists, keys, call.rows, PartialOrd::gt) } else { best(&lists, keys, call.rows, PartialOrd::lt) }
    });
    take(&lists.values, indices)
}

/// The distinct non-NULL elements of each row in ascending order, and the count of each.
struct Frequencies {
    values: ArrayRef,
    distinct: Gather,
    counts: Vec<i64>,
}

impl Frequencies {
    fn of(call: &Arguments<'_>) -> Result<Frequencies> {
        let (lists, mut counts) = (Lists::of(call, 0)?, Vec::new());
        let distinct = with_keys!(lists.keys()?, |[keys]| {
            let mut sorted = Vec::new();
            Gather::rows(call, call.nulls.clone(), |row, out| {
                sort_row(&lists, keys, row, &mut sorted);
                for run in sorted.chunk_by(|a, b| a.0 == b.0) {
                    out.push(run[0].1);
                    counts.push(run.len() as i64);
                }
                Ok(())
            })?
        });
        reserve_elements(counts.len(), size_of::<i64>())?;
        Ok(Frequencies { values: lists.values, distinct, counts })
    }

    /// The index and count of each distinct element of a row.
    fn row(&self, row: usize) -> impl Iterator<Item = (u32, i64)> {
        let Gather { offsets, indices, .. } = &self.distinct;
        (offsets[row] as usize..offsets[row + 1] as usize).map(|at| (indices[at], self.counts[at]))
    }
}

pub(super) fn mode(call: &Arguments<'_>) -> Result<ArrayRef> {
    let frequencies = Frequencies::of(call)?;
    let mode = |row| frequencies.row(row).min_by_key(|(_, count)| Reverse(*count)).map_or(MISSING, |(index, _)| index);
    take(&frequencies.values, (0..call.rows).map(mode).collect())
}

pub(super) fn entropy(call: &Arguments<'_>) -> Result<ArrayRef> {
    let frequencies = Frequencies::of(call)?;
    call.compute::<Float64Type>(|row| {
        let counts = || frequencies.row(row).map(|(_, count)| count as f64);
        let total: f64 = counts().sum();
        counts().fold(0.0, |sum, count| sum + count / total * (total / count).log2())
    })
}

/// NULL for a list without values, as for the aggregate.
pub(super) fn histogram(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let Frequencies { values, distinct: Gather { offsets, indices, .. }, counts } = Frequencies::of(call)?;
    let nulls = NullBuffer::new(BooleanBuffer::collect_bool(call.rows, |row| offsets[row] < offsets[row + 1]));
    let entries = struct_array(&element_type(ty), &[take(&values, indices)?, Arc::new(Int64Array::from(counts))], None)?;
    list_array(ty, offsets.into(), &entries, Some(nulls))
}

pub(super) fn top_k(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let (frequencies, limits, mut entries) = (Frequencies::of(call)?, call.values::<Int64Type>(1), Vec::new());
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        let Ok(limit) = usize::try_from(limits.at(row)) else {
            return refused("the number of most frequent values cannot be negative");
        };
        entries.clear();
        entries.extend(frequencies.row(row));
        entries.sort_by_key(|(_, count)| Reverse(*count));
        out.extend(entries.iter().take(limit).map(|(index, _)| index));
        Ok(())
    })?;
    gather.finish(&frequencies.values, ty)
}
