//! Ranks: what depends on the place of a row in its partition alone.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array};
use arrow::datatypes::Int64Type;
use stoa_plan::WindowFunction;

use super::{Call, Compiled, Sorted, column as boxed};
use crate::expression::from_i64;
use crate::operators::Each;
use crate::{Batch, Error, Result};

pub(super) fn column(call: &Call, sorted: &Sorted<'_>) -> Result<ArrayRef> {
    use WindowFunction::{CumeDist, DenseRank, Ntile, PercentRank, Rank, RowNumber};
    let places = &sorted.places;
    let mut ranks = Vec::with_capacity(sorted.rows.rows);
    match call.function {
        RowNumber => places.partitions().for_each(|partition| ranks.extend((0..partition.len()).map(|row| row as i64 + 1))),
        Rank => each(sorted, |partition, peers, _| {
            ranks.resize(peers.end, (peers.start - partition.start + 1) as i64);
        }),
        DenseRank => each(sorted, |_, peers, before| ranks.resize(peers.end, before as i64 + 1)),
        PercentRank | CumeDist => {
            let mut shares = Vec::with_capacity(sorted.rows.rows);
            each(sorted, |partition, peers, _| {
                let share = match call.function {
                    CumeDist => (peers.end - partition.start) as f64 / partition.len() as f64,
                    _ => (peers.start - partition.start) as f64 / (partition.len() - 1).max(1) as f64,
                };
                shares.resize(peers.end, share);
            });
            return Ok(boxed(Float64Array::from(shares)));
        }
        Ntile => return ntile(call, sorted, None),
        other => return Err(Error::Internal(format!("{} is not a rank", other.name()))),
    }
    from_i64(ranks, None, call.ty)
}

/// Computes a streaming window batch by batch. Returns false once `emit` does.
pub(super) fn stream_row_numbers(
    compiled: &Compiled,
    rows: &mut dyn Iterator<Item = Result<Batch>>,
    emit: &mut Each<'_>,
) -> Result<bool> {
    let mut next = 1;
    for batch in rows {
        let mut batch = batch?;
        batch.columns.truncate(compiled.payload);
        for call in &compiled.calls {
            batch.columns.push(from_i64((0..batch.rows).map(|row| next + row as i64).collect(), None, call.ty)?);
        }
        next += batch.rows as i64;
        if !emit(batch)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The position of a chunk in its spilled partition.
pub(super) struct Position {
    /// Its first row.
    pub row: usize,
    /// The number of peer groups before that of its first row.
    pub groups: usize,
    /// Its rows and all their peers.
    pub peers: Range<usize>,
    /// The number of rows in the partition.
    pub total: usize,
}

/// As [`column`], for one chunk of a partition.
pub(super) fn of_chunk(call: &Call, chunk: &Sorted<'_>, at: &Position) -> Result<ArrayRef> {
    use WindowFunction::{CumeDist, DenseRank, Ntile, PercentRank, Rank, RowNumber};
    let rows = chunk.rows.rows;
    let groups = chunk.places.peers().zip(at.groups..).flat_map(|(own, before)| {
        let peers = if own.len() == rows { at.peers.clone() } else { at.row + own.start..at.row + own.end };
        std::iter::repeat_n((peers, before), own.len())
    });
    let fractions = |values: Vec<f64>| Ok(boxed(Float64Array::from(values)));
    match call.function {
        RowNumber => from_i64((at.row as i64 + 1..).take(rows).collect(), None, call.ty),
        Rank => from_i64(groups.map(|(peers, _)| peers.start as i64 + 1).collect(), None, call.ty),
        DenseRank => from_i64(groups.map(|(_, before)| before as i64 + 1).collect(), None, call.ty),
        PercentRank => fractions(groups.map(|(peers, _)| peers.start as f64 / (at.total - 1).max(1) as f64).collect()),
        CumeDist => fractions(groups.map(|(peers, _)| peers.end as f64 / at.total as f64).collect()),
        Ntile => ntile(call, chunk, Some(at)),
        other => Err(Error::Internal(format!("{} is not a rank", other.name()))),
    }
}

/// Calls `run` for every group of peers, with its partition and the number of groups before it.
fn each(sorted: &Sorted<'_>, mut run: impl FnMut(&Range<usize>, Range<usize>, usize)) {
    let mut partitions = sorted.places.partitions();
    let (mut partition, mut before) = (0..0, 0);
    for peers in sorted.places.peers() {
        if peers.start == partition.end {
            (partition, before) = (partitions.next().unwrap_or_default(), 0);
        }
        run(&partition, peers, before);
        before += 1;
    }
}

/// Buckets of about equal size, the larger ones first.
fn ntile(call: &Call, sorted: &Sorted<'_>, chunk: Option<&Position>) -> Result<ArrayRef> {
    let counts = arrow::compute::cast(&sorted.rows.columns[call.args[0]], &arrow::datatypes::DataType::Int64)?;
    let counts = counts.as_primitive::<Int64Type>();
    let mut tiles: Vec<Option<i64>> = Vec::with_capacity(counts.len());
    for partition in sorted.places.partitions() {
        let (first, rows) = chunk.map_or((0, partition.len() as i64), |chunk| (chunk.row, chunk.total as i64));
        for (at, row) in (first..).zip(partition) {
            if counts.is_null(row) {
                tiles.push(None);
                continue;
            }
            let count = counts.value(row);
            if count < 1 {
                return Err(Error::User(format!("the argument of ntile must be greater than 0, not {count}")));
            }
            let (small, larger) = (rows / count, rows % count);
            let at = at as i64;
            let of_larger = larger * (small + 1);
            tiles.push(Some(if at < of_larger { at / (small + 1) } else { larger + (at - of_larger) / small } + 1));
        }
    }
    let tiles = Int64Array::from(tiles);
    from_i64(tiles.values().to_vec(), tiles.nulls().cloned(), call.ty)
}
