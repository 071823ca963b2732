//! Puts the rows of a part in order: partitions side by side, the rows of each by the ORDER BY keys.

use std::hint::select_unpredictable;
use std::ops::Range;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::SortOptions;
use arrow::row::{RowConverter, SortField};
use rayon::prelude::*;

use super::compiled::Compiled;
use super::number;
use crate::batch::canonical;
use crate::context::fast_paths::FastPath;
use crate::operators::aggregate::{Choice, Groups, grouped};
use crate::operators::sort::order::{OrderKeys, Prefixed};
use crate::operators::sort::radix;
use crate::{Batch, CancelToken, QueryContext, Result};
use stoa_plan::{DataType, FirstRows, WindowFunction};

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
pub(super) fn arrange(compiled: &Compiled, rows: &Batch, ctx: &QueryContext) -> Result<(Option<UInt32Array>, Arranged)> {
    let ids = partition_ids(compiled, rows, &ctx.cancel)?;
    let keys = (!compiled.order_by.is_empty()).then(|| local_keys(compiled, rows, ctx)).transpose()?;
    if let (Some((ids, count)), Some(keys), Some(first)) = (&ids, &keys, compiled.first)
        && first.rank == 1
        && ctx.settings.uses(FastPath::FirstRank)
    {
        let (order, partitions) = first_rank(first.by, ids, *count, keys, &ctx.cancel)?;
        return Ok((Some(order.into()), Arranged { peers: partitions.clone(), partitions }));
    }
    let (order, partitions) = match ids.map(|(ids, count)| by_partition(&ids, count)) {
        Some((order, partitions)) => (Some(order), partitions),
        None => (None, if rows.rows == 0 { vec![0] } else { vec![0, number(rows.rows)] }),
    };
    let (order, arranged) = match keys {
        Some(keys) => sorted(order, partitions, compiled.first, &keys, &ctx.cancel)?,
        None => (order, Arranged { peers: partitions.clone(), partitions }),
    };
    let (order, arranged) = match compiled.first {
        Some(first) => first_rows(first, order.as_deref(), &arranged),
        None => (order, arranged),
    };
    Ok((order.map(UInt32Array::from), arranged))
}

/// The rows with rank 1, and where each partition begins among them. A running minimum per partition replaces the sort.
fn first_rank(
    by: WindowFunction,
    ids: &[u32],
    count: usize,
    keys: &OrderKeys,
    cancel: &CancelToken,
) -> Result<(Vec<u32>, Vec<u32>)> {
    const UNSEEN: Prefixed = (u64::MAX, u32::MAX);
    let (all, mut best) = (keys.all(), vec![UNSEEN; count]);
    for piece in cancel.pieces(ids.len()) {
        let piece = piece?;
        for (id, row) in ids[piece.clone()].iter().zip(&all[piece]) {
            let known = &mut best[*id as usize];
            if row.0 != known.0 {
                *known = select_unpredictable(row.0 < known.0, *row, *known);
            } else if *known == UNSEEN || keys.compare(row, known).is_lt() {
                *known = *row;
            }
        }
    }
    if by == WindowFunction::RowNumber {
        let rows: Vec<u32> = best.iter().map(|row| row.1).filter(|row| *row != UNSEEN.1).collect();
        let partitions = (0..=number(rows.len())).collect();
        return Ok((rows, partitions));
    }
    let peers = ids.iter().zip(&all).filter(|(id, row)| keys.same(row, &best[**id as usize]));
    let (ids, rows): (Vec<u32>, Vec<u32>) = peers.map(|(id, row)| (*id, row.1)).unzip();
    let (order, partitions) = by_partition(&ids, count);
    Ok((order.into_iter().map(|at| rows[at as usize]).collect(), partitions))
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

/// The partition of each row, and the number of partitions. `None` without PARTITION BY.
fn partition_ids(compiled: &Compiled, rows: &Batch, cancel: &CancelToken) -> Result<Option<(Vec<u32>, usize)>> {
    if compiled.partition_by.is_empty() {
        return Ok(None);
    }
    let columns = &compiled.layout.columns;
    let types: Vec<_> = compiled.partition_by.iter().map(|at| (columns[*at].field.ty, columns[*at].bounds)).collect();
    let keys: Vec<ArrayRef> = compiled.partition_by.iter().map(|at| rows.columns[*at].clone()).collect();
    let dense_bits = (rows.rows * 4).max(1).ilog2();
    let choice = Choice::new(dense_bits, cancel);
    let mut ids = vec![];
    let mut groups = Groups::new(&types, choice)?;
    groups.assign(&keys, rows.rows, &mut ids)?;
    Ok(Some((ids, groups.len())))
}

/// The rows ordered by partition, and where each partition begins.
fn by_partition(ids: &[u32], count: usize) -> (Vec<u32>, Vec<u32>) {
    let (order, mut starts) = grouped(ids, count);
    starts.dedup();
    (order, starts.into_iter().map(number).collect())
}

/// Sorts the rows of each partition, of which the first ranks may be enough. Large ones use all threads. An order of `None` is the input order.
fn sorted(
    order: Option<Vec<u32>>,
    partitions: Vec<u32>,
    first: Option<FirstRows>,
    by: &OrderKeys,
    cancel: &CancelToken,
) -> Result<(Option<Vec<u32>>, Arranged)> {
    let mut keys = order.map_or_else(|| by.all(), |rows| by.of_rows(&rows));
    let rows = keys.len();
    let partitions = match first {
        Some(first) => select(first, &mut keys, partitions, by, cancel)?,
        None => partitions,
    };
    let mut peers = Vec::new();
    for partition in ranges(&partitions) {
        match &mut keys[partition.clone()] {
            own if !by.is_one_word() => by.sort_unless_sorted(own, cancel)?,
            own if own.is_sorted() => {}
            own => radix::sort(own, cancel)?,
        }
        peers.push(number(partition.start));
        let (others, begins) = (partition.start + 1..partition.end, |at: &usize| !by.same(&keys[at - 1], &keys[*at]));
        match partition.len() > LARGE {
            true => peers.par_extend(others.into_par_iter().filter(begins).map(number)),
            false => peers.extend(others.filter(begins).map(number)),
        }
    }
    peers.push(number(keys.len()));
    let order = match keys.len() {
        kept if kept == rows && keys.is_sorted_by_key(|key| key.1) => None,
        kept if kept > LARGE => Some(keys.par_iter().map(|key| key.1).collect()),
        _ => Some(keys.iter().map(|key| key.1).collect()),
    };
    Ok((order, Arranged { partitions, peers }))
}

/// Keeps the rows of each partition that can have one of the first ranks: the others need no sorting. Gives where partitions begin then.
fn select(
    first: FirstRows,
    keys: &mut Vec<Prefixed>,
    partitions: Vec<u32>,
    by: &OrderKeys,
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
            by.select(keys, wanted - 1);
            kept.extend_from_slice(&keys[..wanted]);
            if first.by != WindowFunction::RowNumber {
                kept.extend(keys[wanted..].iter().filter(|key| by.same(&keys[wanted - 1], key)).copied());
            }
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

/// The ORDER BY keys, for comparisons among these rows.
fn local_keys(compiled: &Compiled, rows: &Batch, ctx: &QueryContext) -> Result<OrderKeys> {
    if ctx.settings.uses(FastPath::PackedSortKeys) {
        let column = |(at, _): &(usize, SortOptions)| match compiled.layout.columns[*at].field.ty {
            ty @ (DataType::Float32 | DataType::Float64) => {
                Ok(stoa_functions::floats::normalized(&canonical(&rows.columns[*at], ty)?))
            }
            _ => Ok(rows.columns[*at].clone()),
        };
        let columns = compiled.order_by.iter().map(column).collect::<Result<Vec<_>>>()?;
        let options: Vec<SortOptions> = compiled.order_by.iter().map(|key| key.1).collect();
        if let Some(keys) = OrderKeys::packed(&columns, &options, rows.rows, &ctx.cancel)? {
            return Ok(keys);
        }
    }
    order_keys(compiled, &compiled.order_by, rows, &ctx.cancel)
}
