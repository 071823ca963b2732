//! DISTINCT aggregates over a spilled partition, for frames with an unbounded side.
//!
//! Such a frame contains a value exactly if it contains the occurrence that is nearest to that side. The call thus becomes a plain
//! aggregate with a filter. An inner window, partitioned by the value, finds those occurrences and spills as any other.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, BooleanBufferBuilder, Int64Array};
use arrow::compute::SortOptions;
use arrow::datatypes::Int64Type;
use stoa_plan::{ColumnId, DataType, Field, FirstRows, FrameBound, NodeId, WindowFunction};

use super::chunks::Chunk;
use super::{Call, Compiled, LaterWindow, Parts, column};
use crate::batch::canonical;
use crate::context::OperatorContext;
use crate::context::profile::Recorder;
use crate::operators::sink::Sink;
use crate::{Batch, Bounds, Layout, LayoutColumn, Result};

/// The call that has the same result after filtering by [`find`], if there is one.
pub(super) fn without_distinct(compiled: &Compiled, call: &Call) -> Option<Call> {
    let function = call.function.over_unique_values(call.distinct, &compiled.frames[call.frame?])?;
    let are_keys = call.arg_types.iter().all(|(ty, _)| !ty.is_nested() && !matches!(ty, DataType::Interval | DataType::Null));
    are_keys.then(|| Call { function, distinct: false, ..call.clone() })
}

/// For each row, whether it passes the call's filter and represents its value.
pub(super) fn find(
    compiled: &Compiled,
    call: &Call,
    chunks: &[Chunk],
    (context, node): (OperatorContext<'_>, NodeId),
) -> Result<BooleanArray> {
    let inner = Arc::new(numbering(compiled, call));
    let parts = Parts::new(context.query, &inner);
    let (mut gathered, mut rows) = (parts.local()?, 0);
    for chunk in chunks {
        context.query.cancel.check()?;
        let batch = chunk.rows.load()?;
        let mut columns = vec![column(Int64Array::from_iter_values(rows as i64..(rows + batch.rows) as i64))];
        columns.extend(call.args.iter().map(|at| batch.columns[*at].clone()));
        if let Some(at) = call.filter {
            let passed = canonical(&batch.columns[at], DataType::Bool)?;
            for values in &mut columns {
                *values = arrow::compute::filter(values.as_ref(), passed.as_boolean())?;
            }
        }
        parts.consume(&mut gathered, Batch { rows: columns[0].len(), columns }, 0)?;
        rows += batch.rows;
    }
    parts.flush(&mut gathered)?;
    context.recorder.written(node, parts.written());
    let mut found = BooleanBufferBuilder::new(rows);
    found.append_n(rows, false);
    // These rows are not output of the node.
    let (window, recorder) = (LaterWindow { compiled: inner, parts, node }, Recorder::default());
    for part in 0..window.parts() {
        window.part(OperatorContext { recorder: &recorder, ..context }, part, &mut |batch| {
            let [rows, numbers] = [0, 1].map(|at| batch.columns[at].as_primitive::<Int64Type>().values());
            rows.iter().zip(numbers.iter()).for_each(|(row, number)| found.set_bit(*row as usize, *number == 1));
            Ok(true)
        })?;
    }
    Ok(BooleanArray::new(found.finish(), None))
}

/// `position, row_number() OVER (PARTITION BY arguments ORDER BY position)`.
fn numbering(compiled: &Compiled, call: &Call) -> Compiled {
    let position = Field { id: ColumnId(0), name: "position".into(), ty: DataType::Int64, nullable: false };
    let mut columns = vec![LayoutColumn::new(position, Bounds::default())];
    columns.extend(call.args.iter().map(|at| compiled.layout.columns[*at].clone()));
    let descending = call.frame.is_some_and(|at| compiled.frames[at].start != FrameBound::UnboundedPreceding);
    let number = Call {
        function: WindowFunction::RowNumber,
        args: vec![],
        arg_types: vec![],
        constant: None,
        filter: None,
        distinct: false,
        ignore_nulls: false,
        frame: None,
        ty: DataType::Int64,
    };
    Compiled {
        partition_by: (1..columns.len()).collect(),
        layout: Layout { columns },
        payload: 1,
        order_by: vec![(0, SortOptions { descending, nulls_first: false })],
        calls: vec![number],
        first: Some(FirstRows { by: WindowFunction::RowNumber, rank: 1 }),
        frames: vec![],
        output: Layout::default(),
    }
}
