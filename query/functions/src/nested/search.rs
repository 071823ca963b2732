//! Searches for the second argument among the elements of a list or the keys of a map. NULL matches NULL unless the call is strict.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use stoa_kernels::{elementwise, mask, views};
use stoa_plan::DataType;
use stoa_plan::functions::NestedFunction;

use super::elements::{Finder, is_plain_text, with_keys};
use super::gather::{Gather, MISSING, combine, present};
use super::lists::{Lists, nulls_of};
use crate::arguments::Arguments;
use crate::{Result, masks};

/// The index of each row's first match, or [`MISSING`].
pub(super) fn first_matches(call: &Arguments<'_>, lists: &Lists) -> Result<Vec<u32>> {
    let mut found = if lists.is_column() && !call.is_column(1) && nulls_of(call.array(1)).is_none() {
        let matches = equal_to_constant(lists, call.array(1))?;
        let (starts, ends) = (&lists.offsets[..call.rows], &lists.offsets[1..]);
        elementwise::zip(starts, ends, |start, end| first_set(&matches, start as usize, end as usize))
    } else {
        with_keys!(lists.keys_with(call.array(1))?, |[keys, wanted]| search_rows(call, lists, keys, wanted))
    };
    masks::fill_nulls(&mut found, call.nulls.clone().or_else(|| lists.nulls(call.rows)).as_ref(), MISSING);
    Ok(found)
}

/// The key of the second argument in each row, unless it is NULL.
fn wanted_key<K: Copy>(call: &Arguments<'_>, wanted: &[K]) -> impl Fn(usize) -> Option<K> {
    let (nulls, step) = (nulls_of(call.array(1)), usize::from(call.is_column(1)));
    move |row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row * step)).then(|| wanted[row * step])
}

fn search_rows<K: Ord + Copy>(call: &Arguments<'_>, lists: &Lists, keys: &[K], wanted: &[K]) -> Vec<u32> {
    let (wanted, mut finder) = (wanted_key(call, wanted), Finder::new(lists, keys));
    let find = |row| {
        let key = wanted(row);
        if lists.is_column() {
            return lists.range(row).find(|index| finder.key(*index) == key);
        }
        finder.select(row);
        finder.find(key)
    };
    (0..call.rows).map(find).map(|index| index.map_or(MISSING, |index| index as u32)).collect()
}

/// The mask of the elements that equal a constant, with two spare words for [`first_set`].
fn equal_to_constant(lists: &Lists, constant: &ArrayRef) -> Result<Vec<u64>> {
    let mut matches = vec![0; mask::words(lists.values.len()) + 2];
    match constant.as_string_view_opt().filter(|_| is_plain_text(&lists.field)) {
        Some(constant) => {
            let (strings, view, text) = (lists.values.as_string_view(), constant.views()[0], constant.value(0));
            if text.len() <= views::INLINE as usize {
                elementwise::test(strings.views(), &mut matches, move |own| own == view);
            } else {
                // The first half of a view has the length and a prefix.
                for index in masks::passing(strings.views(), move |own| own as u64 == view as u64).set_indices() {
                    matches[index / 64] |= u64::from(strings.value(index) == text) << (index % 64);
                }
            }
        }
        None => with_keys!(lists.keys_with(constant)?, |[keys, wanted]| {
            let wanted = wanted[0];
            elementwise::test(keys, &mut matches, move |key| key == wanted);
        }),
    }
    if let Some(nulls) = &lists.element_nulls {
        matches.iter_mut().zip(masks::words_of(nulls.inner())).for_each(|(word, valid)| *word &= valid);
    }
    Ok(matches)
}

/// The first set bit in a range. A range of up to 64 bits takes no unpredictable branch.
#[inline(always)]
fn first_set(mask: &[u64], mut start: usize, end: usize) -> u32 {
    loop {
        let window = ((u128::from(mask[start / 64 + 1]) << 64 | u128::from(mask[start / 64])) >> (start % 64)) as u64;
        let found = start + window.trailing_zeros() as usize;
        if found.min(end.saturating_sub(1)) < start + 64 {
            return std::hint::select_unpredictable(found < end, found as u32, MISSING);
        }
        start += 64;
    }
}

pub(super) fn contains(call: &Arguments<'_>) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let lists = if call.array(0).as_map_opt().is_some() { lists.project(0)? } else { lists };
    let found = masks::passing(&first_matches(call, &lists)?, |index| index != MISSING);
    Ok(Arc::new(BooleanArray::new(found, call.nulls.clone())))
}

/// As for IN, a NULL on either side makes the absence of a match unknown.
pub(super) fn equals_any(call: &Arguments<'_>) -> Result<ArrayRef> {
    let (lists, value_nulls) = (Lists::of(call, 0)?, nulls_of(call.array(1)));
    let found = masks::passing(&first_matches(call, &lists)?, |index| index != MISSING);
    let is_known = |row: usize| match &value_nulls {
        Some(nulls) if nulls.is_null(row * usize::from(call.is_column(1))) => lists.range(row).is_empty(),
        _ if lists.is_column() => found.value(row) || lists.first_null(row).is_none(),
        _ => found.value(row) || lists.element_nulls.is_none(),
    };
    let has_nulls = value_nulls.is_some() || lists.element_nulls.is_some();
    let known = has_nulls.then(|| NullBuffer::new(BooleanBuffer::collect_bool(call.rows, is_known)));
    Ok(Arc::new(BooleanArray::new(found, NullBuffer::union(known.as_ref(), lists.nulls(call.rows).as_ref()))))
}

pub(super) fn position(call: &Arguments<'_>) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let found = first_matches(call, &lists)?;
    let positions = found.iter().enumerate().map(|(row, index)| i64::from(*index) - lists.range(row).start as i64 + 1);
    Ok(Arc::new(Int64Array::new(positions.collect(), present(&found))))
}

/// Lists, removes or replaces every match.
pub(super) fn all_matches(function: NestedFunction, call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let replacements = lists.values.len();
    let gather = with_keys!(lists.keys_with(call.array(1))?, |[keys, wanted]| {
        let (wanted, finder) = (wanted_key(call, wanted), Finder::new(&lists, keys));
        Gather::rows(call, call.nulls.clone().or_else(|| lists.nulls(call.rows)), |row, out| {
            let (key, range) = (wanted(row), lists.range(row));
            let (start, matches) = (range.start, |index: &usize| finder.key(*index) == key);
            match function {
                NestedFunction::ListPositions => out.extend(range.filter(matches).map(|index| (index - start + 1) as u32)),
                NestedFunction::ListRemove => out.extend(range.filter(|index| !matches(index)).map(|index| index as u32)),
                _ => {
                    let replacement = replacements + row * usize::from(call.is_column(2));
                    out.extend(range.map(|index| if matches(&index) { replacement } else { index } as u32));
                }
            }
            Ok(())
        })?
    });
    match function {
        NestedFunction::ListPositions => gather.finish_as_integers(ty),
        NestedFunction::ListRemove => gather.finish(&lists.values, ty),
        _ => gather.finish(&combine(&[&lists.values, call.array(2)], lists.values.data_type())?.0, ty),
    }
}
