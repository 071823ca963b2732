//! One value per chunk of a spilled partition, which replaces the chunk in frames that cover all of it.
//!
//! A call is split into a step that maps each row to a value, and a step that merges such values: `count` maps to 0 or 1 and merges
//! with `sum`. Summaries are then merged as additional rows before and after the loaded ones. Variances, covariances and regressions
//! merge their moments instead, as do products, skewness and kurtosis. Calls without a state of fixed size use a [`Selection`] or keep
//! their [`Arguments`].

use std::cell::RefCell;
use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::datatypes::{Decimal128Type, Float64Type, Int64Type};
use stoa_plan::types::decimal_average;
use stoa_plan::{AggregateFunction as F, DataType, WindowFunction as W};

use super::aggregates::{frame_moments, frame_powers, statistics};
use super::arguments::Arguments;
use super::arrange::Arranged;
use super::frames::Frames;
use super::selection::Selection;
use super::{Call, Sorted, column as boxed, number};
use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, gather};
use crate::context::piece::compact;
use crate::expression::{bounds, from_i64};
use crate::operators::aggregate::{Moments, Powers, as_type, integers};
use crate::{Batch, Bounds, Result};

/// The summaries of one call.
pub(super) enum Summaries {
    Folds(Box<Folds>),
    Moments(F, Call, Vec<Moments>),
    Powers(F, Call, Vec<Powers>),
    Selection(Box<RefCell<Selection>>),
    Arguments(Box<Arguments>),
}

impl Summaries {
    /// Empty summaries of a fixed size, if the call has any.
    pub fn new(call: &Call) -> Option<Summaries> {
        match call.function {
            _ if call.distinct => None,
            W::Aggregate(function @ (F::Product | F::Skewness | F::Kurtosis)) => {
                Some(Summaries::Powers(function, call.clone(), vec![]))
            }
            W::Aggregate(function) if call.function.uses_moments() => Some(Summaries::Moments(function, call.clone(), vec![])),
            _ => Folds::new(call).map(|folds| Summaries::Folds(Box::new(folds))),
        }
    }

    /// Adds the summary of the next chunk.
    pub fn push(&mut self, chunk: &Sorted<'_>) -> Result<()> {
        match self {
            Summaries::Folds(folds) => folds.push(chunk)?,
            Summaries::Moments(_, call, chunks) => chunks.push(frame_moments(call, chunk, &whole_chunk(chunk))?[0]),
            Summaries::Powers(_, call, chunks) => chunks.push(frame_powers(call, chunk, &whole_chunk(chunk))?[0]),
            Summaries::Selection(_) => {}
            Summaries::Arguments(arguments) => arguments.push(chunk)?,
        }
        Ok(())
    }

    /// The call's column, which is meaningful for the rows `wanted`. Their frames also cover the chunks `outside`, which are before
    /// and after the loaded rows.
    pub fn column(
        &self,
        loaded: &Sorted<'_>,
        frames: &Frames,
        wanted: Range<usize>,
        outside: &[Range<usize>; 2],
    ) -> Result<ArrayRef> {
        match self {
            Summaries::Folds(folds) => folds.column(loaded, frames, wanted, outside),
            Summaries::Selection(selection) => selection.borrow_mut().column(loaded, frames, wanted, outside),
            Summaries::Arguments(arguments) => arguments.column(loaded, frames, &wanted, outside),
            Summaries::Powers(function, call, chunks) => {
                let rest = outside.iter().cloned().flatten().map(|at| chunks[at]).fold(Powers::default(), Powers::merged);
                let values = frame_powers(call, loaded, frames)?.into_iter().map(|own| rest.merged(own).value(*function));
                as_type(boxed(values.collect::<Float64Array>()), call.ty)
            }
            Summaries::Moments(function, call, chunks) => {
                let (mut moments, mut rest) = (frame_moments(call, loaded, frames)?, Moments::default());
                outside.iter().cloned().flatten().for_each(|at| rest.merge(&chunks[at]));
                moments[wanted].iter_mut().for_each(|moments| moments.merge(&rest));
                statistics(*function, &moments, call.ty)
            }
        }
    }
}

/// Frames of which the first covers a whole chunk, and the others are empty.
fn whole_chunk(chunk: &Sorted<'_>) -> Frames {
    let rows = chunk.rows.rows;
    let mut frames = Frames { starts: vec![0; rows], ends: vec![number(rows); rows], excluded: None };
    frames.restrict(0..1);
    frames
}

/// Summaries that are SQL values.
pub(super) struct Folds {
    function: W,
    ty: DataType,
    values: Fold,
    /// The divisor of an average.
    counts: Option<Fold>,
}

struct Fold {
    map: Call,
    merge: Call,
    /// One value per chunk.
    summaries: ArrayRef,
}

impl Folds {
    fn new(call: &Call) -> Option<Folds> {
        let (sum, count) = (W::Aggregate(F::Sum), W::Aggregate(F::Count));
        let values = match call.function {
            W::Aggregate(F::Count) => Fold::new(call, count, sum, DataType::Int64),
            // A comparison key would need a summary of its own.
            _ if call.args.len() != 1 => return None,
            W::Aggregate(F::Sum | F::Avg) => match call.arg_type().ok()? {
                DataType::Float64 => Fold::new(call, sum, sum, DataType::Float64),
                ty => Fold::new(call, sum, sum, DataType::Decimal { precision: 38, scale: bounds::scale(ty) as i8 }),
            },
            W::Aggregate(F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor | F::AnyValue)
            | W::FirstValue
            | W::LastValue => Fold::new(call, call.function, call.function, call.arg_type().ok()?),
            _ => return None,
        };
        let counts = (call.function == W::Aggregate(F::Avg)).then(|| Fold::new(call, count, sum, DataType::Int64));
        Some(Folds { function: call.function, ty: call.ty, values, counts })
    }

    fn push(&mut self, chunk: &Sorted<'_>) -> Result<()> {
        self.counts.iter_mut().chain([&mut self.values]).try_for_each(|fold| fold.push(chunk))
    }

    fn column(
        &self,
        loaded: &Sorted<'_>,
        frames: &Frames,
        wanted: Range<usize>,
        outside: &[Range<usize>; 2],
    ) -> Result<ArrayRef> {
        let (values, from) = (self.values.column(loaded, frames, &wanted, outside)?, self.values.merge.ty);
        let exact = values.as_primitive_opt::<Decimal128Type>();
        if let Some(counts) = &self.counts {
            let (counts, scale) = (counts.column(loaded, frames, &wanted, outside)?, bounds::scale(from));
            let counts = counts.as_primitive::<Int64Type>();
            let averages: Float64Array = match exact {
                Some(sums) => sums.iter().zip(counts).map(|(sum, n)| Some(decimal_average(sum?, scale, n?))).collect(),
                None => values.as_primitive::<Float64Type>().iter().zip(counts).map(|(sum, n)| Some(sum? / n? as f64)).collect(),
            };
            return as_type(boxed(averages), self.ty);
        }
        match (self.function, exact) {
            (W::Aggregate(F::Sum), Some(sums)) => integers(sums.iter().collect(), from, self.ty, F::Sum),
            (W::Aggregate(F::Count), _) => {
                from_i64(values.as_primitive::<Int64Type>().iter().map(Option::unwrap_or_default).collect(), None, self.ty)
            }
            _ => as_type(values, self.ty),
        }
    }
}

impl Fold {
    fn new(call: &Call, map: W, merge: W, ty: DataType) -> Fold {
        let map = Call { function: map, ty, ..call.clone() };
        let merge =
            Call { function: merge, args: vec![0], arg_types: vec![(ty, Bounds::default())], filter: None, ..map.clone() };
        Fold { map, merge, summaries: arrow::array::new_empty_array(&ty.to_arrow()) }
    }

    fn push(&mut self, chunk: &Sorted<'_>) -> Result<()> {
        let (frames, ty) = (whole_chunk(chunk), self.map.ty);
        let summary = gather(&self.map.column(chunk, Some(&frames))?, &vec![0].into())?;
        // A string would keep the buffers of its chunk.
        self.summaries = concat_arrays(&[self.summaries.clone(), compact(&canonical(&summary, ty)?)?], ty)?;
        Ok(())
    }

    fn column(
        &self,
        loaded: &Sorted<'_>,
        frames: &Frames,
        wanted: &Range<usize>,
        outside: &[Range<usize>; 2],
    ) -> Result<ArrayRef> {
        let (rows, ty) = (number(loaded.rows.rows), self.map.ty);
        let single_rows = Frames { starts: (0..rows).collect(), ends: (1..=rows).collect(), excluded: None };
        let mapped = canonical(&self.map.column(loaded, Some(&single_rows))?, ty)?;
        let [earlier, later] = outside.clone().map(|chunks| self.summaries.slice(chunks.start, chunks.len()));
        let (before, after) = (earlier.len(), later.len());
        let values = concat_arrays(&[earlier, mapped, later], ty)?;
        let end = number(values.len());
        let frames = frames.widened(before, after, wanted);
        let places = Arranged { partitions: vec![0, end], peers: vec![0, end] };
        let all = Sorted { rows: Batch { rows: values.len(), columns: vec![values] }, places, ctx: loaded.ctx };
        canonical(&self.merge.column(&all, Some(&frames))?.slice(before, loaded.rows.rows), ty)
    }
}
