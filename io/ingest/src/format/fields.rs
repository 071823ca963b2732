//! The fields that a decoder produces: their types, their defaults, and conversions that fail row by row.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::compute::{concat, interleave};
use arrow::datatypes::{DataType as Arrow, Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use stoa_columnstore::TableDef;
use stoa_files::decode::{Encoding, UTF_8};
use stoa_files::internal::{assign_texts, discards_offset, name_position};
use stoa_files::{Column, Files, Options, Table, fitted};
use stoa_functions::Zone;
use stoa_functions::internal::{CastDialect, CastRules};
use stoa_plan::DataType;

use super::Misfit;
use super::memory::Memory;
use super::notices::Notices;
use crate::{Error, FieldSpec, FormatSpec, Result};

/// Values, or the reason why one of them does not fit.
pub(super) type Converted = std::result::Result<ArrayRef, String>;

/// What happens if a record lacks a field.
#[derive(Clone)]
pub(super) enum IfAbsent {
    Reject,
    Null,
    /// An array of one row.
    Value(ArrayRef),
    /// The transform evaluates the column's default.
    Computed,
    /// The value of its `key=value` folder does not fit, for this reason.
    Misfit(String),
}

/// The column or variable that receives a field.
#[derive(Clone)]
pub(super) struct Target {
    /// Without NOT NULL and without a maximum length.
    pub column: Column,
    pub ty: DataType,
    pub is_variable: bool,
    pub path: Vec<String>,
    pub if_absent: IfAbsent,
    /// `if_absent` comes from a `key=value` folder.
    pub has_folder: bool,
}

impl Target {
    fn new(spec: &FieldSpec, def: &TableDef, columns: &[Column], implicit: bool, casts: CastRules) -> Result<Target> {
        let (name, sql_type) = (spec.name.clone(), "TEXT".to_owned());
        let (mut column, ty) = match spec.column.map(|ordinal| ordinal as usize) {
            None => {
                (Column { name, ty: Arrow::Utf8View, nullable: true, max_length: None, sql_type, default: None }, DataType::Utf8)
            }
            Some(at) if at < columns.len() => {
                (Column { nullable: true, max_length: None, ..columns[at].clone() }, def.columns[at].logical_type())
            }
            Some(_) => return Err(Error::Invalid(format!("column '{name}' does not exist in table '{}'", def.name))),
        };
        let default = column.default.take();
        let path = if implicit { vec![column.name.clone()] } else { spec.path.clone() };
        let mut target =
            Target { column, ty, is_variable: spec.column.is_none(), path, if_absent: IfAbsent::Null, has_folder: false };
        let invalid = |reason: String| Error::Invalid(format!("invalid DEFAULT for '{}': {reason}", spec.name));
        target.if_absent = match (&spec.default, default) {
            (Some(Some(text)), _) => {
                let raw_bytes = (target.column.ty == Arrow::Binary).then_some(UTF_8);
                IfAbsent::Value(target.parse(&[Some(text.as_bytes())], casts, raw_bytes).map_err(invalid)?)
            }
            (None, _) if !implicit && !target.is_discarded() => IfAbsent::Reject,
            (None, Some(value)) if *value.data_type() == Arrow::Null => IfAbsent::Computed,
            (None, Some(value)) => IfAbsent::Value(value),
            _ => IfAbsent::Null,
        };
        Ok(target)
    }

    /// Its name without the `@` of a variable.
    pub fn name(&self) -> &str {
        if self.is_variable { self.column.name.trim_start_matches('@') } else { &self.column.name }
    }

    /// Converts the value of a folder as COPY does.
    fn folder_value(&self, value: &ArrayRef, casts: CastRules) -> Converted {
        let table = Table { columns: vec![self.column.clone()], ..Table::default() };
        let mut table = table.with_cast_folders(vec![(self.column.name.clone(), value.clone())], casts).map_err(reason)?;
        fitted(&table.columns.remove(0).default.unwrap_or_else(|| value.clone()), &self.column.ty).map_err(reason)
    }

    /// Whether it drops the time zone offset of one of these values.
    pub fn discards_offset(&self, texts: &[Option<&[u8]>], casts: CastRules) -> bool {
        self.ty == DataType::Timestamp && discards_offset(texts, casts)
    }

    /// Whether it is the unnamed variable, which nothing can read.
    pub fn is_discarded(&self) -> bool {
        self.is_variable && self.column.name == "@"
    }

    pub fn is_required(&self) -> bool {
        matches!(self.if_absent, IfAbsent::Reject)
    }

    pub fn has_default(&self) -> bool {
        matches!(self.if_absent, IfAbsent::Null | IfAbsent::Value(_))
    }

    /// The reason for rejecting a record that lacks it.
    pub fn missing(&self) -> String {
        format!("path '{}' is missing from the record and has no DEFAULT", self.path.join("::"))
    }

    /// Parses text as COPY does.
    pub fn parse(&self, texts: &[Option<&[u8]>], casts: CastRules, raw_bytes: Option<&'static Encoding>) -> Converted {
        self.typed(assign_texts(texts, &self.column, casts, raw_bytes)?, casts)
    }

    /// Casts what a reader leaves as text, such as intervals.
    pub fn typed(&self, values: ArrayRef, casts: CastRules) -> Converted {
        if *values.data_type() == self.column.ty || *values.data_type() != Arrow::Utf8View {
            return Ok(values);
        }
        casts
            .assign_array(&values, DataType::Utf8, self.ty, (&self.column.name, &self.column.column_type().to_string()))
            .map_err(|misfit| misfit.what)
    }
}

/// The message of an Arrow error without its category.
pub(super) fn reason(error: ArrowError) -> String {
    match error {
        ArrowError::ExternalError(error) => error.to_string(),
        ArrowError::CastError(message) => message,
        error => error.to_string(),
    }
}

/// An error that no single record has caused.
pub(super) fn failed(error: ArrowError) -> Error {
    Error::Invalid(format!("cannot decode the records: {}", reason(error)))
}

/// All fields of a record.
#[derive(Clone)]
pub(super) struct Fields {
    /// The name of the table.
    pub table: String,
    pub targets: Vec<Target>,
    pub schema: SchemaRef,
    /// See [`FormatSpec::implicit`].
    pub implicit: bool,
    pub casts: CastRules,
    pub memory: Memory,
    pub notices: Notices,
}

impl Fields {
    pub fn new(spec: &FormatSpec, dialect: CastDialect, def: &TableDef, memory: Memory) -> Result<Fields> {
        let zone = Zone::parse(&spec.zone).map_err(|error| Error::Invalid(reason(error)))?;
        let casts = CastRules { dialect, zone };
        let table = stoa_exec::load_target(def, false).map_err(|error| Error::Invalid(error.to_string()))?;
        let targets = spec.fields.iter().map(|field| Target::new(field, def, &table.columns, spec.implicit, casts));
        let targets = targets.collect::<Result<Vec<_>>>()?;
        let fields: Vec<_> =
            targets.iter().map(|target| Field::new(&target.column.name, target.column.ty.clone(), true)).collect();
        Ok(Fields {
            table: table.name,
            targets,
            schema: Arc::new(Schema::new(fields)),
            implicit: spec.implicit,
            casts,
            memory,
            notices: Notices::default(),
        })
    }

    /// The fields of a file, whose `key=value` folders supply those that its records lack.
    pub fn for_file(&self, name: &str) -> Cow<'_, Fields> {
        let folders = Files::constants(&[name.into()], &Options::default()).remove(0).1;
        let mut fields = Cow::Borrowed(self);
        for (at, target) in self.targets.iter().enumerate().filter(|(_, target)| target.path.len() <= 1) {
            let key = target.path.first().map_or(target.name(), String::as_str);
            if let Some(found) = name_position(folders.iter().map(|(key, _)| key), key) {
                let (own, value) = (&mut fields.to_mut().targets[at], target.folder_value(&folders[found].1, self.casts));
                own.if_absent =
                    value.map_or_else(|reason| IfAbsent::Misfit(format!("folder '{key}=': {reason}")), IfAbsent::Value);
                own.has_folder = true;
            }
        }
        fields
    }
}

/// Builds a batch field by field.
pub(super) struct BatchBuilder<'a> {
    fields: &'a Fields,
    rows: usize,
    columns: Vec<ArrayRef>,
    misfits: Vec<Misfit>,
}

impl<'a> BatchBuilder<'a> {
    pub fn new(fields: &'a Fields, rows: usize) -> BatchBuilder<'a> {
        BatchBuilder { fields, rows, columns: vec![], misfits: vec![] }
    }

    /// Adds the next field. `convert` gives the values of a range of rows, with NULL in the `absent` ones.
    pub fn push(&mut self, convert: &dyn Fn(Range<usize>) -> Converted, absent: &[usize]) -> Result<()> {
        let (fields, field) = (self.fields, self.columns.len());
        let target = &fields.targets[field];
        let mut values = if target.is_discarded() || absent.len() == self.rows {
            new_null_array(&target.column.ty, self.rows)
        } else {
            self.convert(convert, &target.column.ty)?
        };
        match &target.if_absent {
            IfAbsent::Value(default) if !absent.is_empty() => {
                let mut sources: Vec<_> = (0..self.rows).map(|row| (0, row)).collect();
                absent.iter().for_each(|row| sources[*row] = (1, 0));
                values = interleave(&[values.as_ref(), default.as_ref()], &sources).map_err(failed)?;
            }
            IfAbsent::Computed => {
                self.misfits.extend(absent.iter().map(|row| Misfit { row: *row, field, reason: String::new() }));
            }
            IfAbsent::Misfit(reason) => {
                self.misfits.extend(absent.iter().map(|row| Misfit { row: *row, field, reason: reason.clone() }));
            }
            _ => {}
        }
        self.columns.push(values);
        Ok(())
    }

    /// Converts all rows at once, and bisects only the ranges that fail.
    fn convert(&mut self, convert: &dyn Fn(Range<usize>) -> Converted, ty: &Arrow) -> Result<ArrayRef> {
        let (mut pending, mut pieces) = (vec![(0, self.rows)], vec![]);
        while let Some((start, end)) = pending.pop() {
            match convert(start..end) {
                Ok(values) => pieces.push(values),
                Err(_) if end - start > 1 => {
                    let middle = start + (end - start) / 2;
                    pending.extend([(middle, end), (start, middle)]);
                }
                Err(reason) => {
                    self.misfits.push(Misfit { row: start, field: self.columns.len(), reason });
                    pieces.push(new_null_array(ty, 1));
                }
            }
        }
        concat(&pieces.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>()).map_err(failed)
    }

    /// The batch, and its misfits in row order.
    pub fn finish(mut self) -> Result<(RecordBatch, Vec<Misfit>)> {
        self.misfits.sort_by_key(|misfit| misfit.row);
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        let batch = RecordBatch::try_new_with_options(self.fields.schema.clone(), self.columns, &options).map_err(failed)?;
        Ok((batch, self.misfits))
    }
}

/// The rows to keep, and their positions in `batch`.
pub(super) fn retain(batch: &RecordBatch, keep: Vec<bool>) -> Result<(RecordBatch, Vec<usize>)> {
    let rows = (0..keep.len()).filter(|row| keep[*row]).collect();
    Ok((arrow::compute::filter_record_batch(batch, &BooleanArray::from(keep)).map_err(failed)?, rows))
}
