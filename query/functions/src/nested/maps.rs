//! Functions of maps. Entries keep their insertion order; keys are unique and not NULL.

use arrow::array::{ArrayRef, AsArray};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use stoa_error::Cause;
use stoa_plan::DataType;
use stoa_plan::functions::NestedFunction;

use super::elements::{Finder, with_keys};
use super::gather::{Gather, MISSING, element_type, list_array, push_range, take};
use super::lists::Lists;
use super::search::first_matches;
use super::structs::{column, struct_array};
use crate::arguments::Arguments;
use crate::{Result, refused_for};

/// Builds maps from two lists, or from one list of pairs.
pub(super) fn build(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let first = Lists::of(call, 0)?;
    let (keys, values) = if call.len() == 1 { (first.project(0)?, first.project(1)?) } else { (first, Lists::of(call, 1)?) };
    let valid_rows = || (0..call.rows).filter(|row| call.is_valid(*row));
    if let Some((a, b)) = valid_rows().map(|row| (keys.range(row).len(), values.range(row).len())).find(|(a, b)| a != b) {
        return refused_for(Cause::WrongValue, format!("a map needs as many keys as values, not {a} and {b}"));
    }
    with_keys!(keys.keys()?, |[own]| {
        let mut finder = Finder::new(&keys, own);
        for row in valid_rows().take(if keys.is_column() { call.rows } else { 1 }) {
            call.begin_row()?;
            if finder.distinct(row, false).count() < keys.range(row).len() {
                let problem = if keys.first_null(row).is_some() { "cannot be NULL" } else { "must be unique" };
                return refused_for(Cause::WrongValue, format!("the keys of a map {problem}"));
            }
        }
    });
    // The elements of the valid rows only, so that keys and values line up.
    let compact = |lists: &Lists| -> Result<_> {
        if lists.is_column() && call.nulls.is_none() {
            return Ok((lists.offsets.clone(), lists.values.clone()));
        }
        let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
            push_range(out, lists.range(row));
            Ok(())
        })?;
        Ok((gather.offsets.into(), take(&lists.values, gather.indices)?))
    };
    let ((offsets, keys), (_, values)) = (compact(&keys)?, compact(&values)?);
    list_array(ty, offsets, &struct_array(&element_type(ty), &[keys, values], None)?, call.nulls.clone())
}

pub(super) fn extract(call: &Arguments<'_>) -> Result<ArrayRef> {
    let maps = Lists::of(call, 0)?;
    take(&maps.project(1)?.values, first_matches(call, &maps.project(0)?)?)
}

pub(super) fn look_up(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let maps = Lists::of(call, 0)?;
    let found = first_matches(call, &maps.project(0)?)?;
    let gather = Gather::rows(call, maps.nulls(call.rows), |row, out| {
        out.extend(Some(found[row]).filter(|index| *index != MISSING));
        Ok(())
    })?;
    gather.finish(&maps.project(1)?.values, ty)
}

/// The keys, values or entries, without a copy.
pub(super) fn project(function: NestedFunction, call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let maps = Lists::new(&column(call, 0)?, true)?;
    let values = match function {
        NestedFunction::MapEntries => struct_array(&element_type(ty), maps.values.as_struct().columns(), None)?,
        _ => maps.project(usize::from(function == NestedFunction::MapValues))?.values,
    };
    list_array(ty, maps.offsets, &values, call.nulls.clone())
}

/// A key keeps its first position and its last value. The result is NULL only if all maps are.
pub(super) fn concat(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let entries = Lists::new(&super::reshape::concat(NestedFunction::MapConcat, call, ty)?, true)?;
    let valid = BooleanBuffer::collect_bool(call.rows, |row| (0..call.len()).any(|at| call.is_present(at, row)));
    let (keys, mut latest) = (entries.project(0)?, Vec::new());
    let gather = with_keys!(keys.keys()?, |[own]| {
        let mut finder = Finder::new(&keys, own);
        Gather::rows(call, Some(NullBuffer::new(valid)), |row, out| {
            let range = keys.range(row);
            finder.select(row);
            latest.clear();
            latest.resize(range.len(), MISSING);
            for index in range.clone() {
                latest[finder.find(finder.key(index)).unwrap_or(index) - range.start] = index as u32;
            }
            out.extend(latest.iter().filter(|index| **index != MISSING));
            Ok(())
        })?
    });
    gather.finish(&entries.values, ty)
}
