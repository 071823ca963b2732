//! Build rows of each key in the order of a value that a condition compares: a probe row looks at a range of them alone.
//!
//! `b.time BETWEEN p.time AND p.time + INTERVAL '1 hour'` asks for a range of values. `p.address BETWEEN b.first AND b.last` asks for the rows
//! up to a value of `first`, among which [`Ends`] finds those with a large enough `last`. Any two inequalities are such a pair.

use std::borrow::Cow;
use std::hint::select_unpredictable;

use arrow::array::{Array, ArrayRef, AsArray, NullBufferBuilder};
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type};
use stoa_functions::floats::comparison_key;
use stoa_plan::DataType;

use super::ends::Ends;
use super::index::Index;
use super::keys::{Integers, integers};
use crate::batch::canonical;
use crate::expression::Expression;
use crate::operators::sort::order::{Prefixed, prefix, sort_parts};
use crate::operators::sort::radix;
use crate::{Batch, CancelToken, Result};

/// With fewer rows a key they are rather looked at all.
const ROWS_PER_KEY: usize = 8;
/// So many sorted runs are merged faster than they are sorted anew,
const FEW_RUNS: usize = 64;
/// by one thread and without a check for cancellation, if they have at most so many rows.
const MOST_MERGED: usize = 1 << 21;

/// The values that a band is by, over the build side's columns.
pub(crate) struct BandValues {
    /// What the rows are in the order of.
    pub value: Expression,
    /// A second value with a limit.
    pub end: Option<Expression>,
    /// Whether that limit is an upper one. Ends and limits are then inverted.
    pub is_end_below: bool,
}

/// A limit that a probe row sets.
pub(crate) struct Limit {
    pub value: Expression,
    /// Whether the limit itself passes.
    pub is_inside: bool,
    /// What is added to the value, in the unit in which it is stored.
    pub margin: Option<f64>,
}

/// What a probe row asks of the values.
#[derive(Default)]
pub(crate) struct Limits {
    pub low: Option<Limit>,
    pub high: Option<Limit>,
    /// The limit of the `end`, and whether it is an upper one.
    pub end: Option<Limit>,
    pub is_end_below: bool,
    /// Whether nothing else is asked of a pair.
    pub cover_all: bool,
}

/// The values in the order of an index's rows.
pub(crate) struct Band {
    values: Vec<i64>,
    ends: Option<Ends>,
    /// Whether all values are there.
    pub complete: bool,
}

/// The values that a probe row asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    low: i64,
    high: i64,
    end: i64,
}

impl Span {
    /// All values up to a limit; none without one.
    pub(super) fn up_to(limit: Option<i64>) -> Span {
        let (low, high) = limit.map_or((i64::MAX, i64::MIN), |high| (i64::MIN, high));
        Span { low, high, end: i64::MIN }
    }
}

/// A number for each value of an array of FLOATs or DOUBLEs.
fn floats(array: &ArrayRef, number: impl Fn(f64) -> i64) -> Option<Integers<'_>> {
    let values = match array.data_type() {
        Arrow::Float64 => array.as_primitive::<Float64Type>().values().iter().map(|value| number(*value)).collect(),
        Arrow::Float32 => array.as_primitive::<Float32Type>().values().iter().map(|value| number((*value).into())).collect(),
        _ => return None,
    };
    Some(Integers { values, valid: array.nulls().filter(|nulls| nulls.null_count() > 0).cloned() })
}

/// Numbers that compare as the values do; those of texts as their first bytes do.
pub(super) fn ordered(array: &ArrayRef) -> Option<Integers<'_>> {
    if matches!(array.data_type(), Arrow::Utf8View | Arrow::Dictionary(..)) {
        let texts = canonical(array, DataType::Utf8).ok()?;
        let first = |text: Option<&str>| (prefix(text.unwrap_or_default().as_bytes()) ^ 1 << 63) as i64;
        let valid = texts.nulls().filter(|nulls| nulls.null_count() > 0).cloned();
        return Some(Integers { values: Cow::Owned(texts.as_string_view().iter().map(first).collect()), valid });
    }
    floats(array, comparison_key).or_else(|| integers(array, false))
}

/// As [`ordered`], of an expression; `None` also if it fails.
fn ordered_values(value: &Expression, rows: &Batch, cancel: &CancelToken) -> Result<Option<Integers<'static>>> {
    let (mut values, mut valid) = (Vec::with_capacity(rows.rows), NullBufferBuilder::new(rows.rows));
    for range in cancel.pieces(rows.rows) {
        let range = range?;
        let array = value.evaluate(&rows.slice(range.start, range.len())).ok();
        let Some(piece) = array.as_ref().and_then(ordered) else { return Ok(None) };
        values.extend_from_slice(&piece.values);
        match &piece.valid {
            Some(nulls) => valid.append_buffer(nulls),
            None => valid.append_n_non_nulls(range.len()),
        }
    }
    Ok(Some(Integers { values: values.into(), valid: valid.finish() }))
}

/// As [`ordered`], of the values plus a margin: rounded down for a lower limit, else up.
fn shifted(array: &ArrayRef, margin: f64, is_lower: bool) -> Option<Integers<'_>> {
    let rounded = |value: f64| comparison_key(if is_lower { (value + margin).next_down() } else { (value + margin).next_up() });
    floats(array, rounded).or_else(|| {
        let Integers { values, valid } = integers(array, false)?;
        let margin = if is_lower { margin.floor() } else { margin.ceil() } as i128;
        let sum = |value: &i64| margin.saturating_add((*value).into()).clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        Some(Integers { values: values.iter().map(sum).collect(), valid })
    })
}

impl Band {
    /// Puts the rows of an index in order; `None` if that is no gain, or if a value cannot be computed: no pair may ask for it.
    pub fn new(index: &mut Index, by: &BandValues, rows: &Batch, cancel: &CancelToken) -> Result<Option<Band>> {
        if rows.rows < 2 * ROWS_PER_KEY {
            return Ok(None);
        }
        let Some(values) = ordered_values(&by.value, rows, cancel)? else { return Ok(None) };
        let ends = by.end.as_ref().map(|end| ordered_values(end, rows, cancel)).transpose()?;
        let Some(ends) = ends.map_or(Some(None), |ends| ends.map(Some)) else { return Ok(None) };
        let Some((starts, rows)) = index.entries().filter(|(starts, rows)| rows.len() >= starts.len() * ROWS_PER_KEY) else {
            return Ok(None);
        };
        let band = Band::sorted(&starts, rows, |row| value_or_least(&values, row, false), cancel)?;
        let complete = values.valid.is_none() && ends.is_none();
        // A row without a value matches nothing, but is in every span that has no lower limit. Its end excludes it.
        let end_of = |ends: &Integers<'_>, row: u32| match &values.valid {
            Some(valid) if valid.is_null(row as usize) => i64::MIN,
            _ => value_or_least(ends, row, by.is_end_below),
        };
        let ends = ends.map(|ends| Ends::new(&starts, rows.iter().map(|row| end_of(&ends, *row)).collect()));
        Ok(Some(Band { ends, complete, ..band }))
    }

    /// Sorts the rows of each key by a value. `starts` has the first entry of each key, and then the number of entries.
    pub(super) fn sorted(starts: &[usize], rows: &mut [u32], value: impl Fn(u32) -> i64, cancel: &CancelToken) -> Result<Band> {
        let mut entries: Vec<Prefixed> = rows.iter().map(|row| ((value(*row) ^ i64::MIN) as u64, *row)).collect();
        match starts {
            // A time series comes as one run from each partition, which a stable sort merges.
            [_, _] if entries.len() <= MOST_MERGED && entries.chunk_by(|a, b| a.0 <= b.0).nth(FEW_RUNS).is_none() => {
                entries.sort_by_key(|entry| entry.0);
            }
            [_, _] => radix::sort(&mut entries, cancel)?,
            _ => sort_parts(starts, &mut entries, &Ord::cmp, cancel)?,
        }
        rows.iter_mut().zip(&entries).for_each(|(row, entry)| *row = entry.1);
        Ok(Band { values: entries.iter().map(|entry| entry.0 as i64 ^ i64::MIN).collect(), ends: None, complete: true })
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        self.values.len() * 8 + self.ends.as_ref().map_or(0, Ends::memory)
    }

    /// Narrows the entries of each probe row's key to those that are in its span, apart from their ends.
    pub fn narrow(&self, ranges: &mut [(u32, u32)], spans: &[Span]) {
        for (ranges, spans) in ranges.chunks_mut(SEARCHES).zip(spans.chunks(SEARCHES)) {
            let ends = partition_points(&self.values, ranges, |row, value| value <= spans[row].high);
            ranges.iter_mut().zip(ends).for_each(|(range, end)| range.1 = end);
            if spans.iter().any(|span| span.low > i64::MIN) {
                let starts = partition_points(&self.values, ranges, |row, value| value < spans[row].low);
                ranges.iter_mut().zip(starts).for_each(|(range, start)| range.0 = start);
            }
            if let Some(ends) = &self.ends {
                let starts = partition_points(&ends.so_far, ranges, |row, end| end < spans[row].end);
                ranges.iter_mut().zip(starts).for_each(|(range, start)| range.0 = start);
            }
        }
    }
}

/// The ends of a band, and the spans of the probe rows.
#[derive(Clone, Copy)]
pub(crate) struct EndFilter<'a>(&'a Ends, &'a [Span]);

impl<'a> EndFilter<'a> {
    pub fn of(band: &'a Band, spans: &'a [Span]) -> Option<EndFilter<'a>> {
        Some(EndFilter(band.ends.as_ref()?, spans))
    }

    /// As [`Ends::take`], for a probe row.
    pub fn take(self, row: usize, range: &mut (u32, u32), most: usize, found: &mut Vec<u32>) {
        self.0.take(range, self.1[row].end, most, found);
    }
}

/// Binary searches that take their steps together, so that their cache misses overlap.
const SEARCHES: usize = 32;

/// In each range the first entry that is not before what its row looks for.
fn partition_points(values: &[i64], ranges: &[(u32, u32)], is_before: impl Fn(usize, i64) -> bool) -> [u32; SEARCHES] {
    let mut open = [(0, 0); SEARCHES];
    open[..ranges.len()].copy_from_slice(ranges);
    let longest = ranges.iter().map(|(start, end)| end - start).max().unwrap_or(0);
    for _ in 0..u32::BITS - longest.leading_zeros() {
        for (row, (start, end)) in open[..ranges.len()].iter_mut().enumerate() {
            let middle = start.midpoint(*end);
            let before = (middle < *end) & is_before(row, values[(middle as usize).min(values.len() - 1)]);
            (*start, *end) = (select_unpredictable(before, middle + 1, *start), select_unpredictable(before, *end, middle));
        }
    }
    open.map(|(start, _)| start)
}

/// The value of a row, which may be inverted. A NULL, which passes no limit, is the least.
fn value_or_least(values: &Integers<'_>, row: u32, inverts: bool) -> i64 {
    match values.values[row as usize] {
        _ if values.valid.as_ref().is_some_and(|valid| valid.is_null(row as usize)) => i64::MIN,
        value if inverts => !value,
        value => value,
    }
}

impl Limits {
    /// What each row of a batch asks for; `None` if a value cannot be computed: no pair may ask for it.
    pub fn spans(&self, batch: &Batch) -> Option<Vec<Span>> {
        let mut spans = vec![Span::up_to(Some(i64::MAX)); batch.rows];
        let mut set = |limit: &Option<Limit>, step: i64, put: fn(&mut Span, i64)| {
            let Some(Limit { value, is_inside, margin }) = limit else { return Some(()) };
            let array = value.evaluate(batch).ok()?;
            let values = margin.map_or_else(|| ordered(&array), |margin| shifted(&array, margin, step > 0))?;
            let step = if *is_inside { 0 } else { step };
            for (row, span) in spans.iter_mut().enumerate() {
                let there = values.valid.as_ref().is_none_or(|v| v.is_valid(row));
                match values.values[row].checked_add(step).filter(|_| there) {
                    Some(value) => put(span, value),
                    None => (span.low, span.high) = (i64::MAX, i64::MIN),
                }
            }
            Some(())
        };
        // What is nothing stays so: the other limits only make it less.
        set(&self.low, 1, |span, value| span.low = span.low.max(value))?;
        set(&self.high, -1, |span, value| span.high = span.high.min(value))?;
        match self.is_end_below {
            true => set(&self.end, -1, |span, value| span.end = !value)?,
            false => set(&self.end, 1, |span, value| span.end = value)?,
        }
        Some(spans)
    }
}
