//! Columns of Arrow arrays, as Parquet and Arrow files have them, in the types of a table.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType as ArrowType, Field, FieldRef, Schema};
use arrow::error::ArrowError;
use stoa_error::Cause;
use stoa_error::internal::{Place, Problem};
use stoa_functions::internal::CastRules;
use stoa_functions::internal::mysql::is_year;
use stoa_plan::DataType;

use crate::interchange::{assign, checked_type, import, native_type, read_as, to_json};
use crate::many::check_leaves;
use crate::names::unique;
use crate::projection::project;
use crate::values::{Forms, Texts, TypeMismatch, year_values};
use crate::{Column, Table};

/// What an array means beyond its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// Nothing.
    Plain,
    /// Its 16 bytes are an identifier.
    Uuid,
    /// Its times of day are those of UTC.
    UtcTime,
    /// It has intervals, as strings or as 12 bytes of months, days and milliseconds.
    Interval,
    /// It is nested, and has such intervals among its leaves.
    NestedInterval,
}

/// A column of a file.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    pub field: FieldRef,
    pub meaning: Meaning,
}

impl Stored {
    /// The columns of a file. Where two have the same name, the later one has another here.
    pub fn all(schema: &Schema, meanings: impl Iterator<Item = Meaning>) -> Vec<Stored> {
        let names: Vec<&str> = schema.fields().iter().map(|field| field.name().as_str()).collect();
        let fields = schema.fields().iter().zip(unique(&names));
        let named = |(field, name): (&FieldRef, String)| match *field.name() == name {
            true => field.clone(),
            false => Arc::new(field.as_ref().clone().with_name(name)),
        };
        fields.map(named).zip(meanings).map(|(field, meaning)| Stored { field, meaning }).collect()
    }

    /// Its type under `native_types`.
    pub fn native_type(&self) -> DataType {
        if self.meaning == Meaning::UtcTime { DataType::Utf8 } else { native_type(&self.field) }
    }

    /// Whether it has 256-bit decimals, for which SQL has no type.
    pub fn is_wide_decimal(&self) -> bool {
        crate::foreign::is_wide_decimal(self.field.data_type())
    }

    /// Its type without `native_types`. Lists, structures and maps are JSON, and what has no type is a text.
    pub fn sql_type(&self) -> DataType {
        match self.field.data_type() {
            ty if ty.is_nested() => DataType::Json,
            // The zone of a time of day is a part of its text.
            _ if self.meaning != Meaning::Plain => DataType::Utf8,
            ArrowType::Null | ArrowType::Interval(_) => DataType::Utf8,
            ArrowType::Float16 => DataType::Float32,
            ArrowType::Timestamp(..) => DataType::Timestamp,
            ty => DataType::from_arrow(ty).unwrap_or(DataType::Utf8),
        }
    }

    /// The values as a column of a table stores them, or the first row that does not fit.
    pub fn assigned(&self, array: &ArrayRef, column: &Column, casts: CastRules) -> Result<ArrayRef, TypeMismatch> {
        let broken = |error: ArrowError| TypeMismatch { row: 0, what: error.to_string(), cause: Cause::Other };
        let years = is_year(&column.ty, &column.sql_type).then(|| year_values(&self.field, array));
        let array = &project(years.as_ref().unwrap_or(array), &column.ty).map_err(broken)?;
        let (field, to) = (self.field.as_ref().clone().with_data_type(array.data_type().clone()), column.assigned_type());
        let is_read_as_text =
            |ty: &ArrowType| ty.is_nested() || matches!(ty, ArrowType::Duration(_)) || self.meaning == Meaning::UtcTime;
        match array.data_type() {
            ArrowType::Null => Ok(array.clone()),
            // A UUID keeps its 16 bytes in a binary column.
            ArrowType::FixedSizeBinary(_) if column.ty == ArrowType::Binary && self.meaning == Meaning::Uuid => {
                cast(array, &column.ty).map_err(broken)
            }
            // Strings have the notations of text files.
            ArrowType::Utf8View if !column.is_text() && native_type(&field) == DataType::Utf8 => parsed(array, column, casts),
            ty if column.ty == ArrowType::Utf8View && is_read_as_text(ty) => {
                let texts = self.converted(array, column)?;
                assign(
                    &DataType::Utf8.to_field(field.name()),
                    &texts,
                    to,
                    (&column.name, &column.column_type().to_string()),
                    casts,
                )
            }
            _ => assign(&field, array, to, (&column.name, &column.column_type().to_string()), casts),
        }
    }

    /// Checks that a nested type that was inferred from other files keeps the values.
    fn check_nested(&self, array: &ArrayRef, column: &Column, all_fields: bool) -> Result<(), TypeMismatch> {
        if !column.ty.is_nested() || !array.data_type().is_nested() || *array.data_type() == column.ty {
            return Ok(());
        }
        let own = self.native_type();
        if own.to_arrow() == column.ty {
            return Ok(());
        }
        let values = convert_rows(array, |rows| import(rows, own))?;
        check_leaves(&values, &column.ty, all_fields).map_err(|what| TypeMismatch { row: 0, what, cause: Cause::WrongValue })
    }

    /// The values for a query that reads them as a column's type, to which Arrow can cast them; or the first row that does not fit.
    pub fn converted(&self, array: &ArrayRef, column: &Column) -> Result<ArrayRef, TypeMismatch> {
        let is_text = column.ty == ArrowType::Utf8View;
        let broken = |error: ArrowError| TypeMismatch { row: 0, what: error.to_string(), cause: Cause::Other };
        match array.data_type() {
            ArrowType::FixedSizeBinary(16) if is_text && self.meaning == Meaning::Uuid => {
                import(array, DataType::Uuid).map_err(broken)
            }
            ArrowType::FixedSizeBinary(12) if self.meaning == Meaning::Interval => {
                self.converted(&import(array, DataType::Interval).map_err(broken)?, column)
            }
            ArrowType::Utf8View if self.meaning == Meaning::Interval && matches!(column.ty, ArrowType::Interval(_)) => {
                convert_rows(array, |rows| import(rows, DataType::Interval))
            }
            // As in files of text; bytes are those of the text here.
            ArrowType::Utf8View if !is_text && column.ty != ArrowType::Binary => parsed(array, column, CastRules::default()),
            _ if let Some(ty) = column.nested_type() => convert_rows(array, |rows| read_as(&self.field, rows, ty)),
            _ if is_text && self.meaning == Meaning::NestedInterval => {
                checked_type(&self.field).and_then(|ty| import(array, ty)).and_then(|array| crate::taken(&array)).map_err(broken)
            }
            ty if is_text && ty.is_nested() => to_json(array).map_err(broken),
            // The library knows no way from these to views.
            ArrowType::Time32(_)
            | ArrowType::Time64(_)
            | ArrowType::Interval(_)
            | ArrowType::Duration(_)
            | ArrowType::Decimal256(..)
                if is_text =>
            {
                let texts = cast(array, &ArrowType::Utf8).map_err(broken)?;
                let end = if self.meaning == Meaning::UtcTime { "+00:00" } else { "" };
                let texts = texts.as_string::<i32>().iter().map(|text| text.map(|text| format!("{text}{end}")));
                Ok(Arc::new(texts.collect::<StringViewArray>()))
            }
            _ => Ok(Arc::clone(array)),
        }
    }
}

fn parsed(texts: &ArrayRef, column: &Column, casts: CastRules) -> Result<ArrayRef, TypeMismatch> {
    let forms = Forms { casts, ..Forms::default() };
    Texts { column: texts.as_string_view(), empty_is_null: false, inferred: false, forms }.array_of(column)
}

/// Converts an array, or finds the first row for which that fails.
pub(crate) fn convert_rows(
    array: &ArrayRef,
    convert: impl Fn(&ArrayRef) -> Result<ArrayRef, ArrowError>,
) -> Result<ArrayRef, TypeMismatch> {
    convert(array).map_err(|error| {
        let first = (0..array.len()).find_map(|row| Some((row, convert(&array.slice(row, 1)).err()?)));
        let (row, error) = first.unwrap_or((0, error));
        let what = match error {
            ArrowError::ExternalError(error) => error.to_string(),
            ArrowError::CastError(message) => message,
            error => error.to_string(),
        };
        TypeMismatch { row, what, cause: Cause::WrongValue }
    })
}

/// How the columns of a file become those of a table.
pub(crate) struct Arranged<'a> {
    pub table: &'a Table,
    /// All columns of the file.
    pub stored: &'a [Stored],
    /// Where each column of the table is in the file.
    pub columns: &'a [Option<usize>],
    /// The casts of a load; `None` for a query.
    pub casts: Option<CastRules>,
}

impl Arranged<'_> {
    /// Rows with all columns of the table. `read`: the positions in the file of the batch's columns. The first row has the number `first`.
    /// The error says what is wrong, and where.
    pub fn rows(&self, batch: &RecordBatch, read: &[usize], first: u64) -> Result<RecordBatch, (Cause, String)> {
        let (mut fields, mut arrays) = (Vec::new(), Vec::new());
        for (column, at) in self.table.columns.iter().zip(self.columns) {
            let place = at.and_then(|at| read.iter().position(|read| *read == at));
            let array = match (at, place) {
                (Some(at), Some(place)) => {
                    let (stored, values) = (&self.stored[*at], batch.column(place));
                    let values = match self.casts {
                        Some(casts) if self.table.inferred => {
                            stored.check_nested(values, column, true).and_then(|()| stored.assigned(values, column, casts))
                        }
                        Some(casts) => stored.assigned(values, column, casts),
                        // Columns have no default under `union_by_name = false`, which asks for the schema of the first file.
                        None if self.table.inferred => stored
                            .check_nested(values, column, column.default.is_some())
                            .and_then(|()| stored.converted(values, column)),
                        None => stored.converted(values, column),
                    };
                    values.map_err(|TypeMismatch { row, what, cause }| {
                        let row = first + row as u64;
                        (
                            cause,
                            Place::table(&self.table.name).column(&column.name).row("row", row).message(Problem::Other(&what)),
                        )
                    })?
                }
                _ => column.missing(batch.num_rows()),
            };
            fields.push(Field::new(&column.name, array.data_type().clone(), true));
            arrays.push(array);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)
            .map_err(|error| (Cause::Other, error.to_string()))
    }
}
