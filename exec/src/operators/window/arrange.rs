//! Puts the rows of a part in order: partitions side by side, the rows of each by the ORDER BY keys.

use std::cmp::Ordering;
use std::ops::Range;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::SortOptions;
use arrow::row::{RowConverter, SortField};
use rayon::prelude::*;

use super::compiled::Compiled;
use super::number;
use crate::batch::canonical;
use crate::expression::{Evaluated, Ints, bounds};
use crate::operators::aggregate::{Choice, Groups, grouped};
use crate::operators::sort::order::{OrderKeys, Prefixed};
use crate::operators::sort::radix;
use crate::{Batch, CancelToken, Result};
use stoa_plan::{FirstRows, WindowFunction};

/// Rows from which on work is shared between threads.
const LARGE: usize = 64 * 1024;

/// Where partitions and groups of peers begin, in rows that are in order.
pub(super) struct Arranged {
    /// The first row of each partition, and the end.
    pub partitions: Vec<u32>,
    /// The first row of each group of peers, and the end. A partition begins with one.
    pub peers: Vec<u32>,
}

impl Arranged {
    pub fn partitions(&self) -> impl Iterator<Item = Range<usize>> {
        ranges(&self.partitions)
    }

    pub fn peers(&self) -> impl Iterator<Item = Range<usize>> {
        ranges(&self.peers)
    }
}

fn ranges(starts: &[u32]) -> impl Iterator<Item = Range<usize>> {
    starts.array_windows().map(|[start, end]| *start as usize..*end as usize)
}

/// The order of the rows, if it is not their own, and where partitions and peers begin in it.
pub(super) fn arrange(compiled: &Compiled, rows: &Batch, cancel: &CancelToken) -> Result<(Option<UInt32Array>, Arranged)> {
    let (order, partitions) = partitions(compiled, rows, cancel)?;
    let (order, arranged) = if compiled.order_by.is_empty() {
        let peers = partitions.clone();
        (order, Arranged { partitions, peers })
    } else {
        by_keys(compiled, rows, order, partitions, cancel)?
    };
    let (order, arranged) = match compiled.first {
        Some(first) => first_rows(first, order.as_deref(), &arranged),
        None => (order, arranged),
    };
    Ok((order.map(UInt32Array::from), arranged))
}

/// Sorts the rows of each partition by the ORDER BY keys.
fn by_keys(
    compiled: &Compiled,
    rows: &Batch,
    order: Option<Vec<u32>>,
    partitions: Vec<u32>,
    cancel: &CancelToken,
) -> Result<(Option<Vec<u32>>, Arranged)> {
    let is_own = order.is_none();
    let partitioned = (order.unwrap_or_else(|| (0..number(rows.rows)).collect()), partitions);
    let first = compiled.first;
    let (order, arranged) = match packed(compiled, rows)? {
        Some(keys) => sorted(partitioned, first, &keys, cancel)?,
        None => sorted(partitioned, first, &order_keys(compiled, &compiled.order_by, rows, cancel)?, cancel)?,
    };
    let is_own = is_own && order.len() == rows.rows && order.is_sorted();
    Ok(((!is_own).then_some(order), arranged))
}

/// The rows up to a rank; those with the last one all, but where rows are numbered.
fn first_rows(first: FirstRows, order: Option<&[u32]>, all: &Arranged) -> (Option<Vec<u32>>, Arranged) {
    let wanted = usize::try_from(first.rank).unwrap_or(usize::MAX);
    let (mut kept, mut partitions, mut peers) = (vec![], vec![], vec![]);
    let mut groups = all.peers();
    for partition in all.partitions() {
        partitions.push(number(kept.len()));
        for (before, group) in groups.by_ref().enumerate() {
            let end = group.end;
            let wanted = match first.by {
                WindowFunction::DenseRank if before < wanted => group.len(),
                WindowFunction::Rank if group.start - partition.start < wanted => group.len(),
                WindowFunction::RowNumber => wanted.saturating_sub(group.start - partition.start).min(group.len()),
                _ => 0,
            };
            if wanted > 0 {
                peers.push(number(kept.len()));
                let places = group.start..group.start + wanted;
                kept.extend(places.map(|place| order.map_or(number(place), |order| order[place])));
            }
            if end == partition.end {
                break;
            }
        }
    }
    partitions.dedup();
    [&mut partitions, &mut peers].into_iter().for_each(|starts| starts.push(number(kept.len())));
    partitions.dedup();
    (Some(kept), Arranged { partitions, peers })
}

/// The rows of all partitions, one behind the other, and where each begins.
fn partitions(compiled: &Compiled, rows: &Batch, cancel: &CancelToken) -> Result<(Option<Vec<u32>>, Vec<u32>)> {
    let end = number(rows.rows);
    if compiled.partition_by.is_empty() {
        return Ok((None, if end == 0 { vec![0] } else { vec![0, end] }));
    }
    let columns = &compiled.layout.columns;
    let types: Vec<_> = compiled.partition_by.iter().map(|at| (columns[*at].field.ty, columns[*at].bounds)).collect();
    let keys: Vec<ArrayRef> = compiled.partition_by.iter().map(|at| rows.columns[*at].clone()).collect();
    let dense_bits = (rows.rows * 4).max(1).ilog2();
    let choice = Choice { dense_bits, pack: true, hash_zero: false, strings: vec![], cancel: cancel.clone() };
    let mut ids = vec![];
    let mut groups = Groups::new(&types, choice)?;
    groups.assign(&keys, rows.rows, &mut ids)?;
    let (order, mut starts) = grouped(&ids, groups.len());
    starts.dedup();
    Ok((Some(order), starts.into_iter().map(number).collect()))
}

/// The ORDER BY keys of rows, each as a word.
trait Keys: Sync {
    fn of(&self, row: u32) -> Prefixed;
    fn compare(&self, a: &Prefixed, b: &Prefixed) -> Ordering;
    fn same(&self, a: &Prefixed, b: &Prefixed) -> bool;
    fn sort(&self, rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()>;
}

/// Words that are all of their keys.
impl Keys for Vec<u64> {
    fn of(&self, row: u32) -> Prefixed {
        (self[row as usize], row)
    }

    fn compare(&self, a: &Prefixed, b: &Prefixed) -> Ordering {
        a.cmp(b)
    }

    fn same(&self, a: &Prefixed, b: &Prefixed) -> bool {
        a.0 == b.0
    }

    fn sort(&self, rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
        if rows.is_sorted() { Ok(()) } else { radix::sort(rows, cancel) }
    }
}

impl Keys for OrderKeys {
    fn of(&self, row: u32) -> Prefixed {
        self.prefixed(row)
    }

    fn compare(&self, a: &Prefixed, b: &Prefixed) -> Ordering {
        OrderKeys::compare(self, a, b)
    }

    fn same(&self, a: &Prefixed, b: &Prefixed) -> bool {
        OrderKeys::same(self, a, b)
    }

    fn sort(&self, rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
        self.sort_unless_sorted(rows, cancel)
    }
}

/// Sorts the rows of each partition, of which the first ranks may be enough. Large ones use all threads.
fn sorted(
    (rows, partitions): (Vec<u32>, Vec<u32>),
    first: Option<FirstRows>,
    by: &impl Keys,
    cancel: &CancelToken,
) -> Result<(Vec<u32>, Arranged)> {
    let mut keys: Vec<Prefixed> = match rows.len() > LARGE {
        true => rows.into_par_iter().map(|row| by.of(row)).collect(),
        false => rows.into_iter().map(|row| by.of(row)).collect(),
    };
    let partitions = match first {
        Some(first) => select(first, &mut keys, partitions, by, cancel)?,
        None => partitions,
    };
    let mut peers = Vec::new();
    for partition in ranges(&partitions) {
        by.sort(&mut keys[partition.clone()], cancel)?;
        peers.push(number(partition.start));
        let (others, begins) = (partition.start + 1..partition.end, |at: &usize| !by.same(&keys[at - 1], &keys[*at]));
        match partition.len() > LARGE {
            true => peers.par_extend(others.into_par_iter().filter(begins).map(number)),
            false => peers.extend(others.filter(begins).map(number)),
        }
    }
    peers.push(number(keys.len()));
    Ok((keys.iter().map(|key| key.1).collect(), Arranged { partitions, peers }))
}

/// Keeps the rows of each partition that can have one of the first ranks: the others need no sorting. Gives where partitions begin then.
fn select(
    first: FirstRows,
    keys: &mut Vec<Prefixed>,
    partitions: Vec<u32>,
    by: &impl Keys,
    cancel: &CancelToken,
) -> Result<Vec<u32>> {
    let wanted = usize::try_from(first.rank).unwrap_or(usize::MAX);
    let is_worth = |rows: usize| wanted > 0 && rows / 4 > wanted;
    if first.by == WindowFunction::DenseRank || !ranges(&partitions).any(|partition| is_worth(partition.len())) {
        return Ok(partitions);
    }
    let mut kept = Vec::new();
    let mut starts = vec![0];
    for partition in ranges(&partitions) {
        cancel.check()?;
        let keys = &mut keys[partition];
        if is_worth(keys.len()) {
            let (_, last, behind) = keys.select_nth_unstable_by(wanted - 1, |a, b| by.compare(a, b));
            let peers: Vec<Prefixed> = behind.iter().filter(|key| by.same(last, key)).copied().collect();
            kept.extend_from_slice(&keys[..wanted]);
            kept.extend(peers);
        } else {
            kept.extend_from_slice(keys);
        }
        starts.push(number(kept.len()));
    }
    *keys = kept;
    Ok(starts)
}

pub(super) fn order_keys(
    compiled: &Compiled,
    keys: &[(usize, SortOptions)],
    rows: &Batch,
    cancel: &CancelToken,
) -> Result<OrderKeys> {
    let (mut fields, mut columns) = (vec![], vec![]);
    for (at, options) in keys {
        let ty = compiled.layout.columns[*at].field.ty;
        fields.push(SortField::new_with_options(ty.to_arrow(), *options));
        columns.push(stoa_functions::floats::normalized(&canonical(&rows.columns[*at], ty)?));
    }
    OrderKeys::new(&RowConverter::new(fields)?, &columns, rows.rows, cancel)
}

/// The ORDER BY keys of each row in one word that compares as they do, if their bounds leave room.
fn packed(compiled: &Compiled, rows: &Batch) -> Result<Option<Vec<u64>>> {
    let (mut words, mut free) = (vec![0; rows.rows], 64);
    for (at, options) in &compiled.order_by {
        let column = &compiled.layout.columns[*at];
        let Some(range) = bounds::effective(column.bounds, column.field.ty).filter(|range| bounds::fits_i64(*range)) else {
            return Ok(None);
        };
        let (low, high) = (range.0.min(range.1), range.1);
        let values = rows.columns[*at].logical_null_count() > 0;
        // A code for each value, and one for NULL.
        let codes = (high - low + 1 + i128::from(values)).max(1);
        let bits = 128 - (codes - 1).leading_zeros();
        if bits > free {
            return Ok(None);
        }
        free -= bits;
        let shift = free % 64;
        let ints = Ints::<i64>::of(&Evaluated::Array(rows.columns[*at].clone()))?;
        let first = u64::from(values && options.nulls_first);
        let null = if options.nulls_first { 0 } else { (codes - 1) as u64 };
        let (low, high) = (low as i64, high as i64);
        let code = |value: i64| match options.descending {
            false => (value.wrapping_sub(low) as u64).wrapping_add(first),
            true => (high.wrapping_sub(value) as u64).wrapping_add(first),
        };
        let ints_of = ints.slice().unwrap_or_default();
        match ints.nulls.as_ref().filter(|nulls| nulls.null_count() > 0) {
            None => words.iter_mut().zip(ints_of).for_each(|(word, value)| *word |= code(*value) << shift),
            Some(nulls) => words.iter_mut().zip(ints_of).zip(nulls.iter()).for_each(|((word, value), valid)| {
                *word |= if valid { code(*value) } else { null } << shift;
            }),
        }
    }
    Ok(Some(words))
}
