//! The stages of the file readers, without format detection. Pipelines combine them to reject single records and to decode messages.
//!
//! This module is internal to the workspace and may change in any release.

use std::path::Path;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, FieldRef};
use stoa_error::Cause;
use stoa_functions::Zone;
use stoa_functions::internal::CastRules;

use crate::arrays::{Meaning, Stored};
use crate::interchange::{PARQUET_INTERVAL, is_uuid};
use crate::internal::assign_texts;
use crate::remote::Bytes;
use crate::values::{DATE_FORMAT_HINT, TypeMismatch};
use crate::{Column, Progress, RemoteFile, Sink, Table, parquet};

pub use encoding_rs::{Encoding, UTF_8};

pub use crate::delimited::{Field, Flaw, Kind, Records, Splitter, Syntax, control, end_of_records, is_blank, line_end};
pub use crate::input::text_stream;
pub use crate::json::compact;

/// Parses text as values of a column. Types without a parser stay strings. With `raw_bytes`, binary values are not hexadecimal.
///
/// # Errors
/// Describes the first value that does not fit.
pub fn parse_values(
    texts: &[Option<&[u8]>],
    column: &Column,
    zone: Zone,
    raw_bytes: Option<&'static Encoding>,
) -> Result<ArrayRef, String> {
    assign_texts(texts, column, CastRules::in_zone(zone), raw_bytes)
}

/// The message without advice about command-line options.
pub(crate) fn reason(error: &TypeMismatch) -> String {
    if error.cause == Cause::NoText { "the value is not valid UTF-8" } else { error.what.trim_end_matches(DATE_FORMAT_HINT) }
        .to_owned()
}

/// A column of a format that declares its types.
#[derive(Clone, Debug)]
pub struct TypedColumn(Stored);

impl TypedColumn {
    /// The column that an Arrow field describes.
    #[must_use]
    pub fn new(field: FieldRef) -> TypedColumn {
        let meaning = match field.metadata().contains_key(PARQUET_INTERVAL) {
            true => Meaning::Interval,
            false if is_uuid(&field) => Meaning::Uuid,
            false => Meaning::Plain,
        };
        TypedColumn(Stored { field, meaning })
    }

    /// Its name and type.
    #[must_use]
    pub fn field(&self) -> &FieldRef {
        &self.0.field
    }

    /// Converts its values to a type that storage can cast to that of `column`.
    ///
    /// # Errors
    /// Describes the first value that does not fit.
    pub fn convert(&self, values: &ArrayRef, column: &Column, zone: Zone) -> Result<ArrayRef, String> {
        if !column.is_text() {
            return self.assign(values, column, CastRules::in_zone(zone));
        }
        self.0.converted(values, column).map_err(|error| reason(&error))
    }

    /// The assignment cast of its values.
    ///
    /// # Errors
    /// Describes the first value that does not fit.
    #[doc(hidden)]
    pub fn assign(&self, values: &ArrayRef, column: &Column, casts: CastRules) -> Result<ArrayRef, String> {
        self.0.assigned(values, column, casts).map_err(|error| reason(&error))
    }
}

/// A Parquet file that is read in its own types.
pub struct ParquetFile(parquet::File);

impl ParquetFile {
    /// Reads the footer.
    ///
    /// # Errors
    /// If it cannot be read or is damaged.
    pub fn open(file: Arc<dyn RemoteFile>, name: &Path) -> crate::Result<ParquetFile> {
        parquet::File::of_bytes(name, Bytes::remote(file)).map(ParquetFile)
    }

    /// Its top-level columns.
    #[must_use]
    pub fn columns(&self) -> Vec<TypedColumn> {
        self.0.stored.iter().cloned().map(TypedColumn).collect()
    }

    /// Sizes the buffers of [`ParquetFile::read`] for a limit, and returns about how much they will take.
    #[doc(hidden)]
    pub fn limit_buffers(&mut self, bytes: usize, threads: usize) -> usize {
        self.0.limit_buffers(bytes, threads)
    }

    /// Passes some of the columns to the sink, in row order.
    ///
    /// # Errors
    /// If the file cannot be read or decoded, or the sink fails.
    pub fn read<S: Sink>(self, columns: &[TypedColumn], threads: usize, sink: &mut S) -> Result<(), S::Error> {
        // The reader leaves all conversions to a binary column to its sink, so no value can fail here.
        let unconverted = |column: &TypedColumn| Column {
            name: column.field().name().clone(),
            ty: DataType::Binary,
            nullable: true,
            max_length: None,
            sql_type: String::new(),
            default: None,
        };
        let table = Table { columns: columns.iter().map(unconverted).collect(), by_name: true, ..Table::default() };
        let progress: Progress = Arc::new(|_| ());
        self.0.read(&table, threads, &progress, sink)
    }
}
