//! Columns of Arrow arrays, as Parquet and Arrow files have them, in the types of a table.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType as ArrowType, Field, FieldRef, Schema};
use arrow::error::ArrowError;
use stoa_error::Cause;
use stoa_error::internal::{Place, Problem};
use stoa_functions::Zone;
use stoa_plan::DataType;

use crate::interchange::{checked_type, import, in_time_zone, native_type, read_in_zone, to_json};
use crate::names::unique;
use crate::values::{Forms, Texts, TypeMismatch};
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

    /// The values as the writer of the table can cast them to the column's type, or the first row that it cannot have.
    pub fn converted(&self, array: &ArrayRef, column: &Column, zone: Zone) -> Result<ArrayRef, TypeMismatch> {
        let is_text = column.ty == ArrowType::Utf8View;
        let broken = |error: ArrowError| TypeMismatch { row: 0, what: error.to_string(), cause: Cause::Other };
        match array.data_type() {
            ArrowType::FixedSizeBinary(16) if is_text && self.meaning == Meaning::Uuid => {
                import(array, DataType::Uuid).map_err(broken)
            }
            ArrowType::FixedSizeBinary(12) if self.meaning == Meaning::Interval => {
                self.converted(&import(array, DataType::Interval).map_err(broken)?, column, zone)
            }
            ArrowType::Utf8View if self.meaning == Meaning::Interval && matches!(column.ty, ArrowType::Interval(_)) => {
                convert_rows(array, |rows| import(rows, DataType::Interval))
            }
            // As in files of text; bytes are those of the text here.
            ArrowType::Utf8View if !is_text && column.ty != ArrowType::Binary => {
                let forms = Forms { zone, ..Forms::default() };
                let column_of = Texts { column: array.as_string_view(), empty_is_null: false, inferred: false, forms };
                column_of.array_of(column)
            }
            _ if let Some(ty) = column.nested_type() => convert_rows(array, |rows| read_in_zone(&self.field, rows, ty, zone)),
            _ if column.is_instant() => in_time_zone(array, zone).map_err(broken),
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
    /// The zone of local times that go into TIMESTAMPTZ columns.
    pub zone: Zone,
}

impl Arranged<'_> {
    /// Rows with all columns of the table. `read`: the positions in the file of the batch's columns. The first row has the number `first`.
    /// The error says what is wrong, and where.
    pub fn rows(&self, batch: &RecordBatch, read: &[usize], first: u64) -> Result<RecordBatch, String> {
        let (mut fields, mut arrays) = (Vec::new(), Vec::new());
        for (column, at) in self.table.columns.iter().zip(self.columns) {
            let place = at.and_then(|at| read.iter().position(|read| *read == at));
            let array = match (at, place) {
                (Some(at), Some(place)) => self.stored[*at].converted(batch.column(place), column, self.zone).map_err(
                    |TypeMismatch { row, what, .. }| {
                        let row = first + row as u64;
                        Place::table(&self.table.name).column(&column.name).row("row", row).message(Problem::Other(&what))
                    },
                )?,
                _ => column.missing(batch.num_rows()),
            };
            fields.push(Field::new(&column.name, array.data_type().clone(), true));
            arrays.push(array);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options).map_err(|error| error.to_string())
    }
}
