//! Columns between the engine and other libraries, which know fewer types.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::compute::{CastOptions, cast_with_options, concat_batches};
use arrow::datatypes::{DataType as Arrow, Field, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use stoa_files::{native_type, read_as, sql_type};
use stoa_plan::{DataType, Literal};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::statements::internal;

/// Rows of a result that are converted at once: their texts have less than the 2 GiB that a column of texts may have.
const ROWS: usize = 1 << 16;

/// The columns as clients get them. Any of them may have NULL, so that a prepared statement gives the columns that it named.
pub(crate) fn client_schema(schema: &Schema) -> SchemaRef {
    let field = |field: &Arc<Field>| {
        let ty = match field.data_type() {
            Arrow::Utf8View => Arrow::Utf8,
            Arrow::BinaryView => Arrow::Binary,
            Arrow::Decimal64(precision, scale) => Arrow::Decimal128(*precision, *scale),
            ty => ty.clone(),
        };
        field.as_ref().clone().with_data_type(ty).with_nullable(true)
    };
    Arc::new(Schema::new(schema.fields().iter().map(field).collect::<Vec<_>>()))
}

/// Hands on rows in the types of [`client_schema`], in pieces that are neither small nor large.
///
/// # Errors
/// Those of `each`.
pub(crate) fn for_client(
    batches: &[RecordBatch],
    schema: &SchemaRef,
    each: &mut dyn FnMut(RecordBatch) -> Result<()>,
) -> Result<()> {
    // Concatenation would reorder or repeat the labels of an ENUM.
    let has_dictionary = schema.flattened_fields().iter().any(|field| matches!(field.data_type(), Arrow::Dictionary(..)));
    let mut rest = batches;
    while let Some(first) = rest.first() {
        let mut rows = first.num_rows();
        let fits = rest[1..].iter().take_while(|next| {
            rows += next.num_rows();
            rows <= ROWS && !has_dictionary
        });
        let (together, later) = rest.split_at(1 + fits.count());
        rest = later;
        let own = first.schema();
        // A later batch may have the first NULL of a column.
        let own = own.fields().iter().map(|field| field.as_ref().clone().with_nullable(true)).collect::<Vec<_>>();
        let joined = concat_batches(&Arc::new(Schema::new(own)), together).map_err(internal)?;
        stoa_files::check_times_of_day(&joined).map_err(|error| Failure::new(FailureKind::User, error.to_string()))?;
        for first in (0..joined.num_rows()).step_by(ROWS) {
            let part = joined.slice(first, ROWS.min(joined.num_rows() - first));
            each(converted(&part, schema).map_err(internal)?)?;
        }
    }
    Ok(())
}

fn converted(rows: &RecordBatch, schema: &SchemaRef) -> std::result::Result<RecordBatch, ArrowError> {
    let checked = CastOptions { safe: false, ..CastOptions::default() };
    let columns =
        rows.columns().iter().zip(schema.fields()).map(|(array, field)| cast_with_options(array, field.data_type(), &checked));
    let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), columns.collect::<std::result::Result<_, _>>()?, &options)
}

/// The types of all columns of a client.
pub(crate) fn sql_types(schema: &Schema, native_types: bool) -> Result<Vec<DataType>> {
    let infer = || schema.fields().iter().map(|field| if native_types { native_type(field) } else { sql_type(field) }).collect();
    stoa_plan::types::internal::checked(infer).map_err(|error| Failure::new(FailureKind::User, error.to_string()))
}

/// The values of a row as literals.
///
/// # Errors
/// If a value has no form in SQL.
pub(crate) fn literals(batch: &RecordBatch, row: usize, native_types: bool) -> Result<Vec<Literal>> {
    let types = sql_types(batch.schema_ref(), native_types)?;
    let literal = |((field, array), ty): ((&FieldRef, &ArrayRef), DataType)| {
        let failed = |error: ArrowError| Failure::new(FailureKind::User, format!("invalid parameter value: {error}"));
        let array = read_as(field, &array.slice(row, 1), ty).map_err(failed)?;
        let array = stoa_functions::cast(&array, &ty.to_arrow(), false).map_err(failed)?;
        let value = stoa_functions::value_at(&array, 0).map_err(failed)?;
        Ok(Literal { ty, value })
    };
    batch.schema_ref().fields().iter().zip(batch.columns()).zip(types).map(literal).collect()
}

#[cfg(test)]
mod tests {
    use arrow::array::{Date32Array, Int32Array, LargeStringArray, NullArray, TimestampMillisecondArray};
    use stoa_plan::Value;

    use super::*;

    #[test]
    fn rows_go_in_pieces_of_one_size() {
        let batch = |from: i64, rows: i64| {
            let column: ArrayRef = Arc::new(arrow::array::Int64Array::from_iter_values(from..from + rows));
            RecordBatch::try_from_iter([("a", column)]).unwrap()
        };
        let batches = [batch(0, 4096), batch(4096, 4096), batch(8192, 100_000), batch(108_192, 1)];
        let (schema, mut pieces) = (client_schema(&batches[0].schema()), vec![]);
        for_client(&batches, &schema, &mut |rows| {
            pieces.push(rows);
            Ok(())
        })
        .unwrap();
        assert_eq!(pieces.iter().map(RecordBatch::num_rows).collect::<Vec<_>>(), [8192, 65_536, 34_464, 1]);
        assert_eq!(concat_batches(&schema, &pieces).unwrap().column(0), batch(0, 108_193).column(0));
    }

    #[test]
    fn values_of_all_libraries_become_literals() {
        let columns: Vec<(&str, ArrayRef)> = vec![
            ("a", Arc::new(Int32Array::from(vec![None, Some(-7)]))),
            ("b", Arc::new(LargeStringArray::from(vec!["x", "y"]))),
            ("c", Arc::new(TimestampMillisecondArray::from(vec![0, 1]).with_timezone("Europe/Berlin"))),
            ("d", Arc::new(NullArray::new(2))),
            ("e", Arc::new(Date32Array::from(vec![1, 2]))),
        ];
        let batch =
            RecordBatch::try_from_iter_with_nullable(columns.into_iter().map(|(name, array)| (name, array, true))).unwrap();
        let values = literals(&batch, 1, false).unwrap();
        let expected = [Value::Int(-7), Value::Str("y".into()), Value::Int(1000), Value::Null, Value::Int(2)];
        assert_eq!(values.iter().map(|literal| literal.value.clone()).collect::<Vec<_>>(), expected);
        assert_eq!((values[2].ty, values[0].ty), (DataType::Instant, DataType::Int32));
        assert_eq!(literals(&batch, 0, false).unwrap()[0].value, Value::Null);
    }
}
