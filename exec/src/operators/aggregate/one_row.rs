//! The row of each group that a call picks by an order: the first, the last, or one with the most frequent value. The others are not sorted.

use std::cmp::Ordering;
use std::ops::Not;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::{SortOptions, take};
use arrow::datatypes::DataType as Arrow;
use arrow::row::{RowConverter, SortField};
use stoa_functions::floats::comparison_key;
use stoa_plan::{AggregateFunction as F, DataType};

use super::calls::CallPlan;
use super::groups::{Choice, Groups};
use crate::operators::sort::order::{OrderKeys, Prefixed};
use crate::{Bounds, CancelToken, Result};

const NONE: u32 = u32::MAX;

/// The keys of rows by the order of a call.
pub(super) fn order_keys(call: &CallPlan, keys: &[ArrayRef], rows: usize, cancel: &CancelToken) -> Result<OrderKeys> {
    let options = call.order.iter().copied().chain(std::iter::repeat(SortOptions::default()));
    let fields = keys.iter().zip(options).map(|(key, options)| SortField::new_with_options(key.data_type().clone(), options));
    OrderKeys::new(&RowConverter::new(fields.collect())?, keys, rows, cancel)
}

/// Whether a call picks the first or last row by an order: of rows that are left out no later one changes that.
pub(super) fn is_of_order(call: &CallPlan) -> bool {
    matches!(call.function, F::FirstValue | F::LastValue) && !call.order.is_empty() && call.list.is_none()
}

/// The row that a call picks of each group; `None` where it picks by more than an order. The last columns are the keys.
pub(super) fn picked(
    call: &CallPlan,
    columns: &[ArrayRef],
    ids: &[u32],
    groups: usize,
    cancel: &CancelToken,
) -> Result<Option<Vec<Option<u32>>>> {
    // A mode without an order is one by its values.
    let keys = &columns[columns.len() - call.order.len().max(usize::from(call.function == F::Mode))..];
    let rows = match call.function {
        _ if keys.is_empty() => return Ok(None),
        F::FirstValue | F::LastValue if let Some(rows) = by_number(call, keys, ids, groups) => rows,
        F::FirstValue | F::LastValue => {
            let keys = order_keys(call, keys, ids.len(), cancel)?;
            let better = if call.function == F::FirstValue { Ordering::Less } else { Ordering::Greater };
            best(ids, &keys.all(), groups, cancel, |a, b| keys.compare(a, b) == better)?
        }
        F::Mode => most_frequent(call, keys, ids, groups, cancel)?,
        _ => return Ok(None),
    };
    Ok(Some(rows))
}

/// The first or last row of each group by one key, if that is a number without NULLs: it needs no form in which keys of any types compare.
fn by_number(call: &CallPlan, keys: &[ArrayRef], ids: &[u32], groups: usize) -> Option<Vec<Option<u32>>> {
    fn least<T: Copy + Ord + Default + Not<Output = T>>(
        keys: impl Iterator<Item = T>,
        (ids, groups, greatest): (&[u32], usize, bool),
    ) -> Vec<Option<u32>> {
        let mut best = vec![(T::default(), NONE); groups];
        for (row, (id, key)) in ids.iter().zip(keys).enumerate() {
            let (known, key) = (&mut best[*id as usize], if greatest { !key } else { key });
            *known = std::hint::select_unpredictable((key < known.0) | (known.1 == NONE), (key, row as u32), *known);
        }
        best.into_iter().map(|(_, row)| (row != NONE).then_some(row)).collect()
    }
    let ([key], [order]) = (keys, &call.order[..]) else { return None };
    let (data, how) = (key.to_data(), (ids, groups, order.descending != (call.function == F::LastValue)));
    Some(match key.data_type() {
        _ if key.null_count() > 0 => return None,
        Arrow::Int32 | Arrow::Date32 => least(data.buffer::<i32>(0).iter().copied(), how),
        Arrow::Int64 | Arrow::Decimal64(..) | Arrow::Timestamp(..) => least(data.buffer::<i64>(0).iter().copied(), how),
        Arrow::Float64 => least(data.buffer::<f64>(0).iter().copied().map(comparison_key), how),
        Arrow::Decimal128(..) => least(data.buffer::<i128>(0).iter().copied(), how),
        _ => return None,
    })
}

/// The best of the rows of each group.
fn best(
    ids: &[u32],
    rows: &[Prefixed],
    groups: usize,
    cancel: &CancelToken,
    is_better: impl Fn(&Prefixed, &Prefixed) -> bool,
) -> Result<Vec<Option<u32>>> {
    let mut best: Vec<Prefixed> = vec![(0, NONE); groups];
    for piece in cancel.pieces(rows.len()) {
        let piece = piece?;
        for (id, row) in ids[piece.clone()].iter().zip(&rows[piece]) {
            let known = &mut best[*id as usize];
            if known.1 == NONE || is_better(row, known) {
                *known = *row;
            }
        }
    }
    Ok(best.into_iter().map(|(_, row)| (row != NONE).then_some(row)).collect())
}

/// A row of each group with its most frequent key; of several such keys the first in order.
fn most_frequent(
    call: &CallPlan,
    keys: &[ArrayRef],
    ids: &[u32],
    groups: usize,
    cancel: &CancelToken,
) -> Result<Vec<Option<u32>>> {
    let groups_of = Bounds { range: Some((0, groups as i128)) };
    let types = [(DataType::UInt32, groups_of), (call.arg_types[call.arg_types.len() - keys.len()], Bounds::default())];
    let dense_bits = (ids.len() * 4).max(1).ilog2();
    let choice = Choice::new(dense_bits, cancel);
    let mut pairs = Groups::new(&types, choice)?;
    let mut pair_of = Vec::new();
    pairs.assign(&[Arc::new(UInt32Array::from(ids.to_vec())), keys[0].clone()], ids.len(), &mut pair_of)?;
    // Of each pair of a group and a value a row, and how many there are.
    let (mut first, mut counts) = (vec![NONE; pairs.len()], vec![0u32; pairs.len()]);
    for (row, pair) in pair_of.iter().enumerate() {
        first[*pair as usize] = first[*pair as usize].min(row as u32);
        counts[*pair as usize] += 1;
    }
    let of_pairs = UInt32Array::from(first);
    let keys = keys.iter().map(|key| Ok(take(key, &of_pairs, None)?)).collect::<Result<Vec<_>>>()?;
    let keys = order_keys(call, &keys, of_pairs.len(), cancel)?;
    let ids: Vec<u32> = of_pairs.values().iter().map(|row| ids[*row as usize]).collect();
    let count = |pair: &Prefixed| counts[pair.1 as usize];
    let is_better = |a: &Prefixed, b: &Prefixed| count(b).cmp(&count(a)).then_with(|| keys.compare(a, b)) == Ordering::Less;
    let best = best(&ids, &keys.all(), groups, cancel, is_better)?;
    Ok(best.into_iter().map(|pair| pair.map(|pair| of_pairs.value(pair as usize))).collect())
}
