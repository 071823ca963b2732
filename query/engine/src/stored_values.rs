//! The assignment cast of rows that arrive as Arrow arrays. Storage then checks them against the declarations of their columns.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType as Arrow, Field, TimestampMicrosecondType};
use stoa_columnstore::{ColumnDef, RowNames, TableDef};
use stoa_error::internal::{Place, Problem};
pub(crate) use stoa_exec::write::value_text;
use stoa_files::internal::{is_year, year_values};
use stoa_plan::DataType;
use stoa_sql::Zone;
use stoa_sql::internal::{CastRules, Misfit};

use crate::{Error, Result};

/// An expression of either dialect for a [`stoa_files::mysql_time_text`].
pub(crate) fn mysql_time_literal(text: &str, ty: DataType) -> String {
    let cast = format!("CAST('{text}' AS {})", ty.stored().name());
    format!("({})", stoa_sql::internal::StoredSql::new(&cast, stoa_sql::Dialect::mysql("")).encode())
}

/// As [`stoa_columnstore::conform`], after converting values of other types as INSERT does in the default dialect.
///
/// # Errors
/// The first value that does not fit, with its column, row and path.
pub fn conform(def: &TableDef, batch: &RecordBatch, names: RowNames) -> Result<RecordBatch> {
    Ok(stoa_columnstore::conform(def, &*converted_rows(def, batch, names)?, names)?)
}

/// [`assigned_rows`] without a session.
pub(crate) fn converted_rows<'b>(def: &TableDef, batch: &'b RecordBatch, names: RowNames) -> Result<Cow<'b, RecordBatch>> {
    assigned_rows(def, batch, names, CastRules::default())
}

/// Casts the columns of a batch to those of a table. An array in the stored type of its column has values of that column already, and one
/// of the type Null has none.
pub(crate) fn assigned_rows<'b>(
    def: &TableDef,
    batch: &'b RecordBatch,
    names: RowNames,
    casts: CastRules,
) -> Result<Cow<'b, RecordBatch>> {
    let is_stored = |column: &ColumnDef, field: &Field| *field.data_type() == column.ty || field.data_type().is_null();
    let fields = || def.columns.iter().zip(batch.schema_ref().fields());
    if batch.num_columns() != def.columns.len() || fields().all(|(column, field)| is_stored(column, field)) {
        return Ok(Cow::Borrowed(batch));
    }
    let columns = fields().zip(batch.columns()).map(|((column, field), values)| {
        let values =
            if is_stored(column, field) { values.clone() } else { assigned(&def.name, column, field, values, names, casts)? };
        Ok((&column.name, values, true))
    });
    Ok(Cow::Owned(
        RecordBatch::try_from_iter_with_nullable(columns.collect::<Result<Vec<_>>>()?).map_err(stoa_exec::Error::from)?,
    ))
}

/// Casts values, whose type is that of `field`, to a column.
pub(crate) fn assigned(
    table: &str,
    column: &ColumnDef,
    field: &Field,
    values: &ArrayRef,
    names: RowNames,
    casts: CastRules,
) -> Result<ArrayRef> {
    // The rules of a table validate the intervals that it stores as text.
    let to = if column.is_interval() { DataType::Utf8 } else { column.logical_type() };
    let values = &with_years(column, field, values);
    stoa_files::internal::assign(field, values, to, (&column.name, &column.column_type().to_string()), casts).map_err(
        |Misfit { row, cause, what }| {
            let (unit, number) = (names.unit, names.first.saturating_add(row as u64));
            Error::Known(cause, Place::table(table).column(&column.name).row(unit, number).message(Problem::Other(&what)))
        },
    )
}

/// Applies [`year_values`] if the column is a YEAR.
pub(crate) fn with_years(column: &ColumnDef, field: &Field, values: &ArrayRef) -> ArrayRef {
    if is_year(&column.ty, &column.sql_type) { year_values(field, values) } else { values.clone() }
}

pub(crate) fn needs_cast(column: &ColumnDef, from: &Arrow) -> bool {
    match &column.ty {
        to if to == from || *from == Arrow::Null => false,
        Arrow::Interval(_) => DataType::from_arrow(from) == Some(DataType::Utf8),
        Arrow::Utf8View => from.is_nested(),
        to => to.is_nested(),
    }
}

/// Values for a column of a table.
pub(crate) fn converted(table: &str, column: &ColumnDef, values: &ArrayRef, names: RowNames) -> Result<ArrayRef> {
    if *values.data_type() == column.ty {
        return Ok(values.clone());
    }
    assigned(table, column, &Field::new(&column.name, values.data_type().clone(), true), values, names, CastRules::default())
}

/// A type as SQL writes it.
#[must_use]
pub fn sql_type_name(ty: DataType) -> String {
    // A column of NULLs alone is one of texts.
    if ty == DataType::Null { DataType::Utf8.name() } else { ty.name() }
}

/// A timestamp that a statement has as a string, in microseconds since 1970.
pub(crate) fn instant(time: &str, zone: Zone) -> Result<i64> {
    let text: ArrayRef = Arc::new(StringViewArray::from(vec![time]));
    let (field, casts) = (DataType::Utf8.to_field("time"), CastRules::in_zone(zone));
    let parsed = stoa_files::internal::assign(&field, &text, DataType::Instant, ("time", "TIMESTAMPTZ"), casts).ok();
    let micros = parsed.and_then(|parsed| parsed.as_primitive_opt::<TimestampMicrosecondType>()?.iter().next()?);
    micros.ok_or_else(|| invalid_time(time))
}

pub(crate) fn invalid_time(time: &str) -> Error {
    Error::Invalid(format!("'{time}' is not a valid time: expected one such as '2027-01-01 10:00:00'"))
}
