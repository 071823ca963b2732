//! Functions that build lists, or select elements by position.

use std::iter::repeat_n;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::datatypes::Int64Type;
use stoa_plan::DataType;
use stoa_plan::functions::NestedFunction;

use super::gather::{Gather, MISSING, combine, element_type, list_array, offset, push_range, reserve_elements, take};
use super::lists::Lists;
use super::structs::struct_array;
use crate::arguments::Arguments;
use crate::{Result, budget, refused};

/// Concatenates lists and single values. A NULL list counts as empty unless the call is strict.
pub(super) fn concat(function: NestedFunction, call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    use NestedFunction::{ListAppend, ListPrepend, ListValue};
    let is_list = |at| !matches!((function, at), (ListValue, _) | (ListAppend, 1) | (ListPrepend, 0));
    let lists = (0..call.len()).map(|at| is_list(at).then(|| Lists::of(call, at)).transpose()).collect::<Result<Vec<_>>>()?;
    let arrays: Vec<_> =
        lists.iter().enumerate().map(|(at, list)| list.as_ref().map_or(call.array(at), |list| &list.values)).collect();
    let (values, starts) = combine(&arrays, &element_type(ty))?;
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        for (at, (list, start)) in lists.iter().zip(&starts).enumerate() {
            match list.as_ref().map(|list| list.range(row)) {
                Some(range) => push_range(out, start + range.start..start + range.end),
                None => out.push((start + row * usize::from(call.is_column(at))) as u32),
            }
        }
        Ok(())
    })?;
    gather.finish(&values, ty)
}

/// The index of the element at a position, which counts from 1, or from -1 at the end.
#[inline]
fn index_at(range: Range<usize>, position: i64) -> u32 {
    let at = if position < 0 { range.len() as i64 + position } else { position - 1 } as usize;
    std::hint::select_unpredictable(at < range.len(), range.start.wrapping_add(at) as u32, MISSING)
}

pub(super) fn extract(call: &Arguments<'_>) -> Result<ArrayRef> {
    let (lists, positions) = (Lists::of(call, 0)?, call.values::<Int64Type>(1));
    let mut indices: Vec<u32> = if lists.is_column() && !call.is_column(1) {
        let (starts, ends, position) = (&lists.offsets[..call.rows], &lists.offsets[1..], positions.at(0));
        stoa_kernels::elementwise::zip(starts, ends, move |start, end| index_at(start as usize..end as usize, position))
    } else {
        (0..call.rows).map(|row| index_at(lists.range(row), positions.at(row))).collect()
    };
    crate::masks::fill_nulls(&mut indices, call.nulls.as_ref(), MISSING);
    take(&lists.values, indices)
}

pub(super) fn slice(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let (lists, firsts) = (Lists::of(call, 0)?, call.values::<Int64Type>(1));
    let [lasts, steps] = [2, 3].map(|at| (at < call.len()).then(|| call.values::<Int64Type>(at)));
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        let (range, step) = (lists.range(row), steps.map_or(1, |steps| steps.at(row)));
        let length = range.len() as i64;
        let position = |position: i64| if position < 0 { length + position + 1 } else { position };
        let (first, last) = (position(firsts.at(row)), lasts.map_or(length, |lasts| position(lasts.at(row))));
        let (first, last) = if step < 0 { (last, first) } else { (first, last) };
        let start = first.clamp(1, length + 1) - 1;
        let part = range.start + start as usize..range.start + last.clamp(start, length) as usize;
        match step {
            0 => return refused("the step of a slice cannot be 0"),
            1 => push_range(out, part),
            2.. => out.extend(part.step_by(step as usize).map(|index| index as u32)),
            _ => out.extend(part.rev().step_by(step.unsigned_abs() as usize).map(|index| index as u32)),
        }
        Ok(())
    })?;
    gather.finish(&lists.values, ty)
}

pub(super) fn reverse(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        out.extend(lists.range(row).rev().map(|index| index as u32));
        Ok(())
    })?;
    gather.finish(&lists.values, ty)
}

pub(super) fn flatten(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let outer = Lists::of(call, 0)?;
    let inner = Lists::new(&outer.values, true)?;
    if outer.is_column() && outer.element_nulls.is_none() {
        let offsets = outer.offsets.iter().map(|offset| inner.offsets[*offset as usize]).collect();
        return list_array(ty, offsets, &inner.values, call.nulls.clone());
    }
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        outer.range(row).for_each(|index| push_range(out, inner.range(index)));
        Ok(())
    })?;
    gather.finish(&inner.values, ty)
}

pub(super) fn resize(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let (lists, lengths) = (Lists::of(call, 0)?, call.values::<Int64Type>(1));
    let arrays: Vec<_> = std::iter::once(&lists.values).chain((2..call.len()).map(|at| call.array(at))).collect();
    let (values, starts) = combine(&arrays, &element_type(ty))?;
    let gather = Gather::rows(call, lists.nulls(call.rows), |row, out| {
        let Ok(length) = usize::try_from(if call.is_present(1, row) { lengths.at(row) } else { 0 }) else {
            return refused("list_resize: the length cannot be negative");
        };
        budget::check_available(offset(length)? as usize * size_of::<u32>())?;
        let range = lists.range(row);
        let kept = range.len().min(length);
        push_range(out, range.start..range.start + kept);
        let fill = starts.get(1).map_or(MISSING, |start| (start + row * usize::from(call.is_column(2))) as u32);
        out.extend(repeat_n(fill, length - kept));
        Ok(())
    })?;
    gather.finish(&values, ty)
}

/// Selects elements by a list of positions or by a boolean mask.
pub(super) fn select(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let (lists, choices) = (Lists::of(call, 0)?, Lists::of(call, 1)?);
    let (positions, mask) = (choices.values.as_primitive_opt::<Int64Type>(), choices.values.as_boolean_opt());
    let gather = Gather::rows(call, call.nulls.clone(), |row, out| {
        for (number, at) in (1..).zip(choices.range(row)) {
            let position = match positions {
                Some(positions) => Some(if choices.has_value(at) { positions.value(at).max(0) } else { 0 }),
                None => mask.is_some_and(|mask| choices.has_value(at) && mask.value(at)).then_some(number),
            };
            out.extend(position.map(|position| index_at(lists.range(row), position)));
        }
        Ok(())
    })?;
    gather.finish(&lists.values, ty)
}

pub(super) fn zip(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let all = (0..call.len()).map(|at| Lists::of(call, at)).collect::<Result<Vec<_>>>()?;
    let lengths: Vec<usize> =
        (0..call.rows).map(|row| all.iter().fold(0, |most, lists| lists.range(row).len().max(most))).collect();
    let (mut offsets, mut columns) = (vec![0], Vec::new());
    for lists in &all {
        let gather = Gather::rows(call, None, |row, out| {
            push_range(out, lists.range(row));
            out.extend(repeat_n(MISSING, lengths[row] - lists.range(row).len()));
            Ok(())
        })?;
        offsets = gather.offsets;
        columns.push(take(&lists.values, gather.indices)?);
    }
    list_array(ty, offsets.into(), &struct_array(&element_type(ty), &columns, None)?, None)
}

pub(super) fn range(call: &Arguments<'_>, inclusive: bool, ty: DataType) -> Result<ArrayRef> {
    let numbers: Vec<_> = (0..call.len()).map(|at| call.values::<Int64Type>(at)).collect();
    let bounds = |row| match numbers[..] {
        [stop] => (0, stop.at(row), 1),
        _ => (numbers[0].at(row), numbers[1].at(row), numbers.get(2).map_or(1, |step| step.at(row))),
    };
    let (mut offsets, mut total) = (vec![0], 0usize);
    for row in 0..call.rows {
        let (start, stop, step) = bounds(row);
        if call.is_valid(row) {
            if step == 0 {
                return refused("the step of a series cannot be 0");
            }
            let span = (i128::from(stop) - i128::from(start)) * i128::from(step.signum()) - i128::from(!inclusive);
            let count = u64::try_from(span).map_or(0, |span| (span / step.unsigned_abs()).saturating_add(1));
            total = total.saturating_add(count as usize);
        }
        offsets.push(offset(total)?);
    }
    reserve_elements(total, size_of::<i64>())?;
    let mut values = Vec::with_capacity(total);
    for (row, ends) in offsets.windows(2).enumerate() {
        let (start, _, step) = bounds(row);
        values.extend((0..i64::from(ends[1] - ends[0])).map(|at| start.wrapping_add(at.wrapping_mul(step))));
    }
    let values: ArrayRef = Arc::new(Int64Array::from(values));
    list_array(ty, offsets.into(), &values, call.nulls.clone())
}
