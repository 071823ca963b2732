//! Columns of Arrow arrays, as Parquet and Arrow files have them, in the types of a table.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, IntervalMonthDayNanoArray, RecordBatch, RecordBatchOptions, StringViewArray, StringViewBuilder,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType as ArrowType, Field, FieldRef, IntervalMonthDayNano, Schema};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, make_encoder};
use stoa_error::Cause;
use stoa_plan::DataType;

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
    /// Its 12 bytes are months, days and milliseconds.
    Interval,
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

    /// The type of SQL that keeps the values. Lists, structures and maps are JSON, and what has no type is a text.
    pub fn sql_type(&self) -> DataType {
        match self.field.data_type() {
            // The zone of a time of day is a part of its text.
            _ if self.meaning != Meaning::Plain => DataType::Utf8,
            ArrowType::Null | ArrowType::Interval(_) => DataType::Utf8,
            ArrowType::Float16 => DataType::Float32,
            ArrowType::Timestamp(..) => DataType::Timestamp,
            ty if ty.is_nested() => DataType::Json,
            ty => DataType::from_arrow(ty).unwrap_or(DataType::Utf8),
        }
    }

    /// The values as the writer of the table can cast them to the column's type, or the first row that it cannot have.
    fn converted(&self, array: &ArrayRef, column: &Column) -> Result<ArrayRef, TypeMismatch> {
        let is_text = column.ty == ArrowType::Utf8View;
        let broken = |error: ArrowError| TypeMismatch { row: 0, what: error.to_string(), cause: Cause::Other };
        match array.data_type() {
            ArrowType::FixedSizeBinary(16) if is_text && self.meaning == Meaning::Uuid => Ok(uuids(array)),
            ArrowType::FixedSizeBinary(12) if self.meaning == Meaning::Interval => self.converted(&intervals(array), column),
            // As in files of text; bytes are those of the text here.
            ArrowType::Utf8View if !is_text && column.ty != ArrowType::Binary => {
                let column_of =
                    Texts { column: array.as_string_view(), empty_is_null: false, inferred: false, forms: Forms::default() };
                column_of.array_of(column)
            }
            ty if is_text && ty.is_nested() => json(&self.field, array).map_err(broken),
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

/// The INTERVALs of Parquet.
fn intervals(array: &ArrayRef) -> ArrayRef {
    let interval = |bytes: &[u8]| {
        let ([months, days, millis], []) = bytes.as_chunks::<4>() else { return None };
        let nanos = i64::from(u32::from_le_bytes(*millis)) * 1_000_000;
        Some(IntervalMonthDayNano::new(i32::from_le_bytes(*months), i32::from_le_bytes(*days), nanos))
    };
    Arc::new(array.as_fixed_size_binary().iter().map(|bytes| interval(bytes?)).collect::<IntervalMonthDayNanoArray>())
}

/// How the columns of a file become those of a table.
pub(crate) struct Arranged<'a> {
    pub table: &'a Table,
    /// All columns of the file.
    pub stored: &'a [Stored],
    /// Where each column of the table is in the file.
    pub columns: &'a [Option<usize>],
}

impl Arranged<'_> {
    /// Rows with all columns of the table. `read`: the positions in the file of the batch's columns. The first row has the number `first`.
    /// The error says what is wrong, and where.
    pub fn rows(&self, batch: &RecordBatch, read: &[usize], first: u64) -> Result<RecordBatch, String> {
        let (mut fields, mut arrays) = (Vec::new(), Vec::new());
        for (column, at) in self.table.columns.iter().zip(self.columns) {
            let place = at.and_then(|at| read.iter().position(|read| *read == at));
            let array = match (at, place) {
                (Some(at), Some(place)) => {
                    self.stored[*at].converted(batch.column(place), column).map_err(|TypeMismatch { row, what, .. }| {
                        let row = first + row as u64;
                        format!("table '{}', column '{}', row {row}: {what}", self.table.name, column.name)
                    })?
                }
                _ => column.missing(batch.num_rows()),
            };
            fields.push(Field::new(&column.name, array.data_type().clone(), true));
            arrays.push(array);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options).map_err(|error| error.to_string())
    }
}

/// Lists, structures and maps as JSON.
pub(crate) fn json(field: &FieldRef, array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let options = EncoderOptions::default();
    let mut encoder = make_encoder(field, array.as_ref(), &options)?;
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(array.len()), Vec::new());
    for row in 0..array.len() {
        if encoder.is_null(row) {
            texts.append_null();
            continue;
        }
        text.clear();
        encoder.encode(row, &mut text);
        texts.append_value(String::from_utf8_lossy(&text));
    }
    Ok(Arc::new(texts.finish()))
}

/// The texts of identifiers of 16 bytes.
fn uuids(array: &ArrayRef) -> ArrayRef {
    let (values, mut texts, mut text) =
        (array.as_fixed_size_binary(), StringViewBuilder::with_capacity(array.len()), String::new());
    for row in 0..values.len() {
        if values.is_null(row) {
            texts.append_null();
            continue;
        }
        text.clear();
        for (at, byte) in values.value(row).iter().enumerate() {
            let dash = if matches!(at, 4 | 6 | 8 | 10) { "-" } else { "" };
            // A string takes all that is written to it.
            let _ = write!(text, "{dash}{byte:02x}");
        }
        texts.append_value(&text);
    }
    Arc::new(texts.finish())
}
