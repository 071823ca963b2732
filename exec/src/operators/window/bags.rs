//! Aggregates that need the values of their frame themselves: DISTINCT and percentiles. Rows are put into a bag when the frame reaches them
//! and taken out when it leaves them, which is exact: what a bag adds up is a tree whose sums are computed again.

use std::ops::Range;

use arrow::array::{Array, ArrayBuilder, ArrayRef, AsArray, StringViewArray, StringViewBuilder, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::Float64Type;
use stoa_plan::{AggregateFunction as F, DataType, Value};

use super::frames::Frames;
use super::sliding::Combine;
use super::{Call, Sorted, number};
use crate::batch::columns::gather;
use crate::expression::{Evaluated, Ints};
use crate::operators::aggregate::{Choice, Groups, Neighbours, between_exact, between_floats};
use crate::{Error, Result};

/// What the rows of a frame are put into.
pub(super) trait Bag {
    fn put(&mut self, row: usize);
    fn take(&mut self, row: usize);
}

/// Moves a bag along the frames; calls `each` at every row.
pub(super) fn along<B: Bag>(
    frames: &Frames,
    sorted: &Sorted<'_>,
    valid: Option<&NullBuffer>,
    bag: &mut B,
    mut each: impl FnMut(&B),
) -> Result<()> {
    let is_valid = |row: &usize| valid.is_none_or(|valid| valid.is_valid(*row));
    let (mut first, mut last) = (0..0, 0..0);
    for piece in sorted.ctx.cancel.pieces(sorted.rows.rows) {
        for row in piece? {
            let pieces = frames.pieces(row);
            for (known, next) in [(&mut first, pieces.first), (&mut last, pieces.last)] {
                leave(known, &next).filter(is_valid).for_each(|row| bag.take(row));
                enter(known, &next).filter(is_valid).for_each(|row| bag.put(row));
                *known = next;
            }
            let current = pieces.current.filter(is_valid);
            current.iter().for_each(|row| bag.put(*row));
            each(bag);
            current.iter().for_each(|row| bag.take(*row));
        }
    }
    Ok(())
}

/// The rows of a range that the next one does not have; neither its start nor its end goes back.
fn leave(known: &Range<usize>, next: &Range<usize>) -> Range<usize> {
    known.start..next.start.clamp(known.start, known.end)
}

/// The rows of the next range that a range does not have.
fn enter(known: &Range<usize>, next: &Range<usize>) -> Range<usize> {
    known.end.clamp(next.start, next.end)..next.end
}

/// Distinct values, numbered.
pub(super) struct Distinct {
    /// The number of the value of each row.
    pub ids: Vec<u32>,
    /// How many rows of the frame have each value.
    counts: Vec<u32>,
    /// How many values the frame has.
    pub values: i64,
}

impl Distinct {
    pub fn new(call: &Call, sorted: &Sorted<'_>) -> Result<Distinct> {
        let rows = sorted.rows.rows;
        let columns: Vec<ArrayRef> = call.args.iter().map(|at| sorted.rows.columns[*at].clone()).collect();
        let dense_bits = (rows * 4).max(1).ilog2();
        let choice = Choice::new(dense_bits, &sorted.ctx.cancel);
        let mut groups = Groups::new(&call.arg_types, choice)?;
        let mut ids = vec![];
        groups.assign(&columns, rows, &mut ids)?;
        Ok(Distinct { ids, counts: vec![0; groups.len()], values: 0 })
    }
}

impl Bag for Distinct {
    fn put(&mut self, row: usize) {
        let count = &mut self.counts[self.ids[row] as usize];
        *count += 1;
        self.values += i64::from(*count == 1);
    }

    fn take(&mut self, row: usize) {
        let count = &mut self.counts[self.ids[row] as usize];
        *count -= 1;
        self.values -= i64::from(*count == 0);
    }
}

/// Distinct values with the combination of all that the frame has.
pub(super) struct Combined<'a, C: Combine> {
    pub distinct: Distinct,
    of: &'a C,
    /// A binary tree: node `n` combines nodes `2n` and `2n + 1`; the values are the leaves.
    tree: Vec<C::Value>,
}

impl<'a, C: Combine> Combined<'a, C> {
    pub fn new(distinct: Distinct, of: &'a C) -> Combined<'a, C> {
        let leaves = distinct.counts.len().next_power_of_two();
        Combined { distinct, of, tree: vec![of.empty(); 2 * leaves] }
    }

    pub fn total(&self) -> C::Value {
        self.tree[1]
    }

    fn set(&mut self, id: usize, value: C::Value) {
        let mut node = self.tree.len() / 2 + id;
        self.tree[node] = value;
        while node > 1 {
            node /= 2;
            self.tree[node] = self.of.combine(self.tree[2 * node], self.tree[2 * node + 1]);
        }
    }
}

impl<C: Combine> Bag for Combined<'_, C> {
    fn put(&mut self, row: usize) {
        let before = self.distinct.values;
        self.distinct.put(row);
        if self.distinct.values != before {
            self.set(self.distinct.ids[row] as usize, self.of.value(row));
        }
    }

    fn take(&mut self, row: usize) {
        let before = self.distinct.values;
        self.distinct.take(row);
        if self.distinct.values != before {
            self.set(self.distinct.ids[row] as usize, self.of.empty());
        }
    }
}

/// Rows by the rank of their value: a Fenwick tree of how many are in the frame.
struct Ranked {
    /// The rank of each row, from 1.
    ranks: Vec<u32>,
    tree: Vec<u32>,
    count: usize,
}

impl Ranked {
    /// `order`: the rows in the order of their values.
    fn new(order: &[u32]) -> Ranked {
        let mut ranks = vec![0; order.len()];
        order.iter().zip(1..).for_each(|(row, rank)| ranks[*row as usize] = rank);
        Ranked { ranks, tree: vec![0; order.len() + 1], count: 0 }
    }

    fn add(&mut self, row: usize, change: u32) {
        let mut node = self.ranks[row] as usize;
        while node < self.tree.len() {
            self.tree[node] = self.tree[node].wrapping_add(change);
            node += node.isolate_lowest_one();
        }
    }

    /// The rank, from 0, of row number `n` of the frame in the order of values, from 0.
    fn nth(&self, n: usize) -> usize {
        let (mut node, mut left) = (0, n as u32);
        let mut step = self.tree.len().next_power_of_two();
        while step > 0 {
            if let Some(count) = self.tree.get(node + step)
                && *count <= left
            {
                node += step;
                left -= count;
            }
            step /= 2;
        }
        node
    }
}

impl Bag for Ranked {
    fn put(&mut self, row: usize) {
        self.add(row, 1);
        self.count += 1;
    }

    fn take(&mut self, row: usize) {
        self.add(row, u32::MAX);
        self.count -= 1;
    }
}

/// Medians and percentiles.
pub(super) fn percentile(
    call: &Call,
    function: F,
    sorted: &Sorted<'_>,
    frames: &Frames,
    valid: Option<&NullBuffer>,
) -> Result<ArrayRef> {
    let share = match call.constant {
        Some(Value::Float(share)) => share,
        Some(_) => return Ok(arrow::array::new_null_array(&call.ty.to_arrow(), sorted.rows.rows)),
        None => 0.5,
    };
    let column = &sorted.rows.columns[call.args[0]];
    let ty = call.arg_type()?;
    if ty == DataType::Float64 {
        let column = stoa_functions::floats::with_one_nan(column);
        let values = column.as_primitive::<Float64Type>().values();
        let found = neighbours(values, f64::total_cmp, share, sorted, frames, valid)?;
        return between_floats(call.ty, found);
    }
    let ints = Ints::<i128>::of(&Evaluated::Array(column.clone()))?;
    let found = neighbours(ints.slice().unwrap_or_default(), i128::cmp, share, sorted, frames, valid)?;
    between_exact(function, ty, call.ty, found)
}

/// For each row the two values of its frame between which a percentile is, and how far it is from the first to the second.
fn neighbours<T: Copy>(
    values: &[T],
    compare: impl Fn(&T, &T) -> std::cmp::Ordering,
    share: f64,
    sorted: &Sorted<'_>,
    frames: &Frames,
    valid: Option<&NullBuffer>,
) -> Result<Vec<Neighbours<T>>> {
    let mut order: Vec<u32> = (0..number(values.len())).collect();
    order.sort_unstable_by(|a, b| compare(&values[*a as usize], &values[*b as usize]));
    let mut found = Vec::with_capacity(values.len());
    along(frames, sorted, valid, &mut Ranked::new(&order), |bag| {
        found.push(bag.count.checked_sub(1).map(|last| {
            let place = share * last as f64;
            let at = (place.floor() as usize).min(last);
            let value = |n: usize| values[order[bag.nth(n)] as usize];
            (value(at), value((at + 1).min(last)), place - at as f64)
        }));
    })?;
    Ok(found)
}

/// How many distinct values there are.
pub(super) fn count_distinct(call: &Call, sorted: &Sorted<'_>, frames: &Frames, valid: Option<&NullBuffer>) -> Result<Vec<i64>> {
    let mut counts = Vec::with_capacity(sorted.rows.rows);
    along(frames, sorted, valid, &mut Distinct::new(call, sorted)?, |bag| counts.push(bag.values))?;
    Ok(counts)
}

/// STRING_AGG. A frame that only grows is not read again.
pub(super) fn joined(call: &Call, sorted: &Sorted<'_>, frames: &Frames, valid: Option<&NullBuffer>) -> Result<ArrayRef> {
    let Some(Value::Str(separator)) = &call.constant else {
        return Err(Error::Unsupported("string_agg with a separator that is NULL".into()));
    };
    let column = crate::batch::canonical(&sorted.rows.columns[call.args[0]], DataType::Utf8)?;
    let texts = column.as_string_view();
    let is_valid = |row: &usize| valid.is_none_or(|valid| valid.is_valid(*row));
    let mut reservation = sorted.ctx.memory.reserve("string_agg over a window");
    let mut scratch = sorted.ctx.memory.reserve("string_agg over a window");
    let (mut made, mut picked) = (StringViewBuilder::new(), Vec::with_capacity(texts.len()));
    let mut text: Option<String> = None;
    let mut known = [0..0, 0..0, 0..0];
    // With DISTINCT, the values that the text has.
    let mut seen = hashbrown::HashSet::new();
    for row in 0..texts.len() {
        let parts = frames.pieces(row).parts();
        let grows = known[0].start == parts[0].start && parts[1..].iter().chain(&known[1..]).all(Range::is_empty);
        if !grows {
            (text, known) = (None, [0..0, 0..0, 0..0]);
            seen.clear();
        }
        if picked.is_empty() || parts != known {
            sorted.ctx.cancel.check()?;
            let more = if grows { [known[0].end..parts[0].end, 0..0, 0..0] } else { parts.clone() };
            for row in more.into_iter().flatten().filter(is_valid).filter(|row| !call.distinct || seen.insert(texts.value(*row)))
            {
                let length = text.as_ref().map_or(0, String::len) + separator.len() + texts.value(row).len();
                if length > scratch.bytes() {
                    stoa_functions::budget::check_length(length)?;
                    scratch.resize(length + length / 4)?;
                }
                match &mut text {
                    Some(text) => *text = std::mem::take(text) + separator + texts.value(row),
                    None => text = Some(texts.value(row).to_owned()),
                }
            }
            reservation.grow(text.as_ref().map_or(0, String::len) + 16)?;
            made.append_option(text.as_deref());
            known = parts;
        }
        picked.push(number(made.len()) - 1);
    }
    let made: StringViewArray = made.finish();
    gather(&super::column(made), &UInt32Array::from(picked))
}
