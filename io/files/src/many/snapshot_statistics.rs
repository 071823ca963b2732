//! Summaries of the columns of a snapshot, from the bounds in its manifests. Deleted rows count, so they are estimates and claims only.

use std::path::PathBuf;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DECIMAL64_MAX_PRECISION, DataType as Arrow, Decimal128Type, Int64Type};
use stoa_plan::DataType;

use super::snapshot::kept;
use crate::parquet::{self, ColumnSummary};
use crate::snapshot::{Manifest, Snapshot};
use crate::{Cancel, Filters, Result, is_address};

/// The summaries of some columns in the files that the filters keep. Those of an unreadable table are unknown: its scan reports why.
pub(super) fn summarize(
    snapshot: &dyn Snapshot,
    columns: &[usize],
    filters: &Filters,
    cancel: &Cancel,
) -> Vec<Option<ColumnSummary>> {
    let (schema, mut summaries) = (snapshot.schema(), vec![None::<ColumnSummary>; columns.len()]);
    let mut largest: Option<(u64, Result<PathBuf>)> = None;
    let visited = snapshot.visit(filters, &mut |manifest| {
        let files = kept(manifest, schema, filters);
        let Some(file) = files.iter().copied().max_by_key(|file| manifest.rows()[*file]) else { return Ok(()) };
        if largest.as_ref().is_none_or(|(rows, _)| *rows < manifest.rows()[file]) {
            largest = Some((manifest.rows()[file], manifest.path(file)));
        }
        for (summary, field) in summaries.iter_mut().zip(columns) {
            let own = of_files(manifest, &files, *field, schema.stored[*field].sql_type());
            *summary = summary.iter().copied().chain(own).reduce(ColumnSummary::merge);
        }
        Ok(())
    });
    if visited.is_err() {
        return vec![None; columns.len()];
    }
    // Manifests have no distinct counts. A remote footer is not worth a request.
    if let Some((_, Ok(path))) = largest
        && !is_address(&path)
        && let Ok(mut file) = parquet::File::open(&path, cancel)
        && let Ok(found) = file.map_to(schema)
    {
        for (summary, field) in summaries.iter_mut().zip(columns) {
            let sample = found[*field].and_then(|root| file.column_summary(root));
            *summary = summary.map(|summary| sample.map_or(summary, |sample| summary.with_sample(sample)));
        }
    }
    summaries
}

fn of_files(manifest: &dyn Manifest, files: &[usize], field: usize, ty: DataType) -> Option<ColumnSummary> {
    let bounds = manifest.bounds(field);
    let (min, max) = bounds.as_ref().and_then(|bounds| integers(&bounds.min).zip(integers(&bounds.max))).unzip();
    let value =
        |values: &Option<Int64Array>, file: usize| values.as_ref().filter(|all| all.is_valid(file)).map(|all| all.value(file));
    let nulls = bounds.and_then(|bounds| bounds.nulls);
    let of_file = |file: &usize| {
        let nulls = nulls.as_ref().filter(|nulls| nulls.is_valid(*file)).map(|nulls| nulls.value(*file));
        ColumnSummary::of_rows(ty, manifest.rows()[*file], nulls, value(&min, *file).zip(value(&max, *file)))
    };
    files.iter().map(of_file).reduce(ColumnSummary::merge)
}

/// Bounds as the integers that the engine has for their type.
fn integers(bounds: &ArrayRef) -> Option<Int64Array> {
    match bounds.data_type() {
        Arrow::Decimal128(precision, _) if *precision <= DECIMAL64_MAX_PRECISION => {
            Some(bounds.as_primitive::<Decimal128Type>().unary_opt(|value| i64::try_from(value).ok()))
        }
        ty if ty.is_signed_integer() || matches!(ty, Arrow::Date32 | Arrow::Timestamp(..)) => {
            Some(cast(bounds, &Arrow::Int64).ok()?.as_primitive::<Int64Type>().clone())
        }
        _ => None,
    }
}
