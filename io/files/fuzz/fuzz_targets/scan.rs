//! Reads files as a query does: in native types, with pruning, Bloom filters and row filters. Parquet then uses the selective decoder.

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use arrow::buffer::BooleanBuffer;
use stoa_files::{BoundsFilter, ColumnRequest, Files, Filters, RowFilter};
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Scan, ScanColumn, Value};

/// Each has thousands of rows.
const MAX_BATCHES: usize = 12;

/// Passes every `step`th row, and two of three row groups or pages.
#[derive(Debug)]
struct Sample {
    column: [usize; 1],
    step: usize,
}

impl RowFilter for Sample {
    fn columns(&self) -> &[usize] {
        &self.column
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> stoa_files::Result<BooleanBuffer> {
        columns[0].to_data().validate_full().unwrap();
        Ok((0..columns[0].len()).map(|row| row % self.step == 0).collect())
    }
}

impl BoundsFilter for Sample {
    fn may_pass(&self, min: &ArrayRef, _: &ArrayRef, _: Option<&UInt64Array>) -> Option<Vec<bool>> {
        Some((0..min.len()).map(|part| part % 3 != 1).collect())
    }
}

/// `choice` selects the filtered column.
pub fn with_filters(files: &Arc<Files>, choice: usize) {
    let (names, types): (Vec<String>, Vec<DataType>) = files.native_columns().into_iter().unzip();
    let Some(at) = choice.checked_rem(names.len()) else { return };
    let (id, ty) = (ColumnId(0), types[at].stored());
    let scan = Scan {
        table: String::new(),
        columns: vec![ScanColumn { ordinal: at as u32, field: Field { id, name: "x".into(), ty, nullable: true } }],
        filters: vec![],
        filter_columns: vec![],
        runtime_filters: vec![],
        reference: false,
        shard_key: vec![],
        revision: 0,
    };
    let columns: Vec<u32> = (0..names.len() as u32).collect();
    for step in [1, 2, 13] {
        let requests = columns.iter().zip(&types).map(|(ordinal, ty)| ColumnRequest::whole(*ordinal, ty.stored()));
        let (mut filters, sample) =
            (Filters::of(&scan, &names).with_requests(requests.collect()), Arc::new(Sample { column: [at], step }));
        if step == 2 {
            let value = if ty == DataType::Utf8 { Value::Str("é".into()) } else { Value::Int(1) };
            filters.add_runtime_filter(Expr::Column(id, ty), sample.clone(), Some(vec![Literal { ty, value }]));
            filters.set_top(Expr::Column(id, ty), sample.clone(), Some(true));
        }
        let stream = files.stream(&columns, filters.with_row_filters(vec![sample], columns.len()), 2);
        std::iter::from_fn(|| stream.numbered(true).ok()?).take(MAX_BATCHES).for_each(|(_, rows)| super::validate(&rows));
    }
}
