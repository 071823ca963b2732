//! The series of a single row, in parts that are made when they are read.

use std::time::Instant;

use stoa_plan::{Generate, NodeId, TableFunction};

use super::series::Series;
use super::{Args, Generator, values::Values};
use crate::context::OperatorContext;
use crate::context::profile::LocalCounts;
use crate::operators::Each;
use crate::{Batch, Bounds, Layout, LayoutColumn, Result};

/// Values of a part.
const PART: u128 = 64 * 1024;

/// See the module.
pub(crate) struct LaterSeries {
    start: i64,
    step: i64,
    values: u128,
    ty: arrow::datatypes::DataType,
    /// Whether the values are read, and their numbers.
    columns: (bool, bool),
    node: NodeId,
}

impl LaterSeries {
    /// A series by equal steps over one row, of which nothing is read above; otherwise `None`.
    pub fn new(generator: &Generator, row: &Batch, node: NodeId) -> Result<Option<LaterSeries>> {
        let is_series = matches!(generator.function, TableFunction::Series | TableFunction::Range);
        if !is_series || !generator.keep.is_empty() || generator.outer {
            return Ok(None);
        }
        let args = generator.args.iter().map(|arg| arg.evaluate(row)).collect::<Result<Vec<_>>>()?;
        let Args::Series { start, stop, step, zone, whole } = Args::new(generator.function, &args, generator.ty)? else {
            return Ok(None);
        };
        let ty = start.data_type().clone();
        let Series::Even { next: start, step, left: values } = Series::of_row(&start, &stop, &step, zone, 0, whole)? else {
            return Ok(None);
        };
        Ok(Some(LaterSeries { start, step, values, ty, columns: generator.columns, node }))
    }

    /// The columns that it yields.
    pub fn layout(&self, generate: &Generate) -> Layout {
        let last = i128::from(self.start) + i128::from(self.step) * self.values.saturating_sub(1) as i128;
        let range = Some((last.min(self.start.into()), last.max(self.start.into())));
        let column = |field: &stoa_plan::Field, range| LayoutColumn::new(field.clone(), Bounds { range });
        let value = self.columns.0.then(|| column(&generate.field, range));
        let number = generate.ordinality.as_ref().filter(|_| self.columns.1).map(|field| column(field, None));
        Layout { columns: value.into_iter().chain(number).collect() }
    }

    /// Number of parts.
    pub fn parts(&self) -> usize {
        usize::try_from(self.values.div_ceil(PART)).unwrap_or(usize::MAX)
    }

    /// Number of values.
    pub fn rows(&self) -> usize {
        usize::try_from(self.values).unwrap_or(usize::MAX)
    }

    /// Makes the values of a part.
    pub fn part(&self, context: OperatorContext<'_>, index: usize, each: &mut Each<'_>) -> Result<()> {
        let before = index as u128 * PART;
        let next = i128::from(self.start) + i128::from(self.step) * before as i128;
        let mut series = Series::Even { next: next as i64, step: self.step, left: PART.min(self.values - before) };
        let mut number = before as i64;
        loop {
            let started = Instant::now();
            let mut out = Vec::with_capacity(context.query.settings.vector_size.min(PART as usize));
            let rows = series.take(&mut out, context.query.settings.vector_size);
            if rows == 0 {
                return Ok(());
            }
            let mut columns = Vec::with_capacity(2);
            if self.columns.0 {
                columns.push(if self.ty == arrow::datatypes::DataType::Int64 {
                    Values::Integers(out)
                } else {
                    Values::Times(out)
                });
            }
            if self.columns.1 {
                columns.push(Values::Integers((1..=rows as i64).map(|i| number + i).collect()));
            }
            number += rows as i64;
            let columns = columns.into_iter().map(|values| values.finish(None)).collect::<Result<_>>()?;
            let nanos = started.elapsed().as_nanos() as u64;
            context.recorder.add(self.node, &LocalCounts { rows: rows as u64, batches: 1, nanos });
            if !each(Batch { columns, rows })? {
                return Ok(());
            }
        }
    }
}
