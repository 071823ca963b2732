//! Conversions of incoming values that need the casts of SQL, which storage does not have: between text and nested types or intervals.

use std::borrow::Cow;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::{DataType as Arrow, Field};
use stoa_columnstore::{ColumnDef, RowNames, TableDef};
use stoa_error::Cause;
use stoa_exec::Conversion;
pub(crate) use stoa_exec::write::value_text;
use stoa_plan::DataType;

use crate::{Error, Result};

/// An expression of either dialect for a [`stoa_files::mysql_time_text`].
pub(crate) fn mysql_time_literal(text: &str, ty: DataType) -> String {
    let cast = format!("CAST('{text}' AS {})", ty.stored().name());
    format!("({})", stoa_sql::internal::StoredSql::new(&cast, stoa_sql::Dialect::mysql("")).encode())
}

/// As [`stoa_columnstore::conform`], but nested values and intervals may also be given as text or in another nested type.
///
/// # Errors
/// The first value that does not fit, with its column, row and path.
pub fn conform(def: &TableDef, batch: &RecordBatch, names: RowNames) -> Result<RecordBatch> {
    Ok(stoa_columnstore::conform(def, &*converted_rows(def, batch, names)?, names)?)
}

/// The batch with only those conversions.
pub(crate) fn converted_rows<'b>(def: &TableDef, batch: &'b RecordBatch, names: RowNames) -> Result<Cow<'b, RecordBatch>> {
    let columns = || def.columns.iter().zip(batch.columns());
    if batch.num_columns() != def.columns.len() || !columns().any(|(column, values)| needs_cast(column, values.data_type())) {
        return Ok(Cow::Borrowed(batch));
    }
    let columns = columns().map(|(column, values)| Ok((&column.name, converted(&def.name, column, values, names)?)));
    Ok(Cow::Owned(RecordBatch::try_from_iter(columns.collect::<Result<Vec<_>>>()?).map_err(stoa_exec::Error::from)?))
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
    if !needs_cast(column, values.data_type()) {
        return Ok(values.clone());
    }
    let field = Field::new(&column.name, values.data_type().clone(), true);
    let from = stoa_plan::types::internal::checked(|| stoa_files::native_type(&field)).map_err(stoa_sql::SqlError::from)?;
    let canonical = stoa_files::read_as(&field, values, from).and_then(|values| arrow::compute::cast(&values, &from.to_arrow()));
    let canonical = canonical.map_err(stoa_exec::Error::from)?;
    Conversion { column: Some(&column.name), ..Conversion::default() }
        .apply_with_row(&canonical, from, column.logical_type())
        .map_err(|(row, error)| {
            let row = row.map(|row| format!(", {} {}", names.unit, names.first.saturating_add(row as u64))).unwrap_or_default();
            let (place, what) = (format!("column '{}'", column.name), stoa_exec::Error::from(error).to_string());
            let what = what.split_once(&format!("{place}: ")).map_or(what.as_str(), |(_, what)| what);
            Error::Known(Cause::WrongValue, format!("table '{table}', {place}{row}: {what}"))
        })
}

/// A type as SQL writes it.
#[must_use]
pub fn sql_type_name(ty: DataType) -> String {
    // A column of NULLs alone is one of texts.
    if ty == DataType::Null { DataType::Utf8.name() } else { ty.name() }
}
