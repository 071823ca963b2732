//! Parquet files: row groups are decoded in parallel, each as a stream of batches through a bounded channel, and loaded in order. Only the
//! columns that the table has are read, a page at a time, so that memory does not grow with the size of a row group. Row groups and pages whose
//! statistics exclude every row that a query wants are left out.

mod codes;
mod decoder;
mod footer;
pub(crate) mod logical_types;
mod pruning;
mod selective;
mod statistics;
mod thrift;
mod validate;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use arrow::array::RecordBatch;
use arrow::datatypes::{DECIMAL64_MAX_PRECISION, DataType as ArrowType, Field, Schema, TimeUnit};
use parking_lot::Mutex;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions, RowSelection};
use parquet::basic::{ConvertedType, LogicalType, Type as Physical};
use parquet::errors::ParquetError;
use parquet::file::metadata::{FileMetaData, PageIndexPolicy, ParquetMetaData};
use parquet::schema::types::Type;
use stoa_functions::Zone;
use stoa_plan::{ColumnStatistics, DataType};

use self::decoder::Decoder;
pub(crate) use self::decoder::Projected;
pub(crate) use self::selective::Scanner;
use crate::arrays::{Meaning, Stored};
use crate::error::catch_panic;
use crate::filter::Filters;
use crate::input::Progress;
use crate::interchange::PARQUET_INTERVAL;
use crate::remote::Bytes;
use crate::{Cancel, Error, Place, Result, Sink, Table, many};

/// Batches of a row group that wait to be loaded.
const WAITING: usize = 2;

/// An open file.
pub(crate) struct File {
    path: PathBuf,
    bytes: Bytes,
    metadata: ArrowReaderMetadata,
    pub stored: Vec<Stored>,
    /// See [`crate::arrays::Arranged::zone`].
    pub zone: Zone,
    /// Rows that do not pass them are not needed.
    pub filters: Filters,
    /// What is read; `None`: all.
    pub part: Option<many::Part>,
}

/// What the values of a column mean beyond their type.
fn meaning(field: &Field, stored: &Type) -> Meaning {
    match stored.get_basic_info().logical_type_ref() {
        Some(LogicalType::Uuid) => Meaning::Uuid,
        Some(LogicalType::Time(time)) if time.is_adjusted_to_u_t_c => Meaning::UtcTime,
        _ if logical_types::has_interval(stored) => {
            if stored.is_primitive() {
                Meaning::Interval
            } else {
                Meaning::NestedInterval
            }
        }
        _ if field.metadata().contains_key(PARQUET_INTERVAL) => Meaning::Interval,
        _ => Meaning::Plain,
    }
}

/// How a column is best decoded: times of 96 bits to the microsecond, since nanoseconds reach from 1677 to 2262 only; texts and short decimals
/// as the engine has them, and the names of an ENUM as texts.
fn decoded(field: &Field, stored: &Type) -> Field {
    let enumerated = || {
        let info = stored.get_basic_info();
        matches!(info.logical_type_ref(), Some(LogicalType::Enum)) || info.converted_type() == ConvertedType::ENUM
    };
    let ty = match field.data_type() {
        ArrowType::Timestamp(TimeUnit::Nanosecond, zone)
            if stored.is_primitive() && stored.get_physical_type() == Physical::INT96 =>
        {
            ArrowType::Timestamp(TimeUnit::Microsecond, zone.clone())
        }
        ArrowType::Decimal128(precision, scale)
            if *precision <= DECIMAL64_MAX_PRECISION
                && stored.is_primitive()
                && matches!(stored.get_physical_type(), Physical::INT32 | Physical::INT64) =>
        {
            ArrowType::Decimal64(*precision, *scale)
        }
        ArrowType::Utf8 => ArrowType::Utf8View,
        ArrowType::Binary if enumerated() => ArrowType::Utf8View,
        _ => return field.clone(),
    };
    field.clone().with_data_type(ty)
}

/// A row group, or some pages of it.
pub(crate) struct Part {
    group: usize,
    /// The rows that may pass the filters; `None`: all.
    selection: Option<RowSelection>,
    rows: u64,
}

impl File {
    pub fn open(path: &Path, cancel: &Cancel) -> Result<File> {
        let bytes = Bytes::open(path, cancel).map_err(Error::file(path))?;
        validate::footer(&bytes).map_err(|error| Error::content(path, error.to_string()))?;
        let (metadata, stored) = catch_panic(path, || load(path, &bytes, PageIndexPolicy::Skip))?;
        Ok(File { path: path.to_owned(), bytes, metadata, stored, zone: Zone::UTC, filters: Filters::default(), part: None })
    }

    /// How many rows it has.
    pub fn rows(&self) -> u64 {
        self.metadata.metadata().row_groups().iter().map(|group| group.num_rows().unsigned_abs()).sum()
    }

    /// Names and types of the columns.
    pub fn columns(&self) -> Vec<(String, DataType)> {
        self.stored.iter().map(|stored| (stored.field.name().clone(), stored.sql_type())).collect()
    }

    /// Estimates of the columns.
    pub fn statistics(&self) -> Vec<ColumnStatistics> {
        let (schema, mut all) = (self.metadata.parquet_schema(), vec![ColumnStatistics::default(); self.stored.len()]);
        for leaf in 0..schema.num_columns() {
            let at = schema.get_column_root_idx(leaf);
            if let Some(stored) = self.stored.get(at).filter(|stored| !stored.field.data_type().is_nested()) {
                all[at] = statistics::of_column(self.metadata.metadata().row_groups(), leaf, stored.field.data_type());
            }
        }
        all
    }

    /// The file for the rows of a table, and the parts of it that are to be read.
    pub fn projected(mut self, table: Table) -> Result<(Arc<Projected>, Vec<Part>)> {
        let names: Vec<String> = self.stored.iter().map(|stored| stored.field.name().clone()).collect();
        let columns = table.match_columns(&self.path, &names)?;
        let path = self.path.clone();
        let parts = catch_panic(&path, || self.parts())?;
        let leaves = self.leaves(&columns);
        if let Bytes::Remote(blocks) = &self.bytes {
            let groups = parts.iter().map(|part| self.metadata.metadata().row_group(part.group));
            let chunks = groups.flat_map(|group| leaves.iter().map(move |leaf| group.column(*leaf).byte_range()));
            blocks.announce(chunks.map(|(start, length)| start..start + length));
        }
        Ok((Arc::new(Projected { file: self, table, columns, leaves }), parts))
    }

    /// The leaf columns to decode, in order: of a struct, only the requested fields.
    fn leaves(&self, columns: &[Option<usize>]) -> Vec<usize> {
        let (schema, mut leaves) = (self.metadata.parquet_schema(), vec![]);
        for (position, root) in columns.iter().enumerate() {
            let all = (0..schema.num_columns()).filter(|leaf| Some(schema.get_column_root_idx(*leaf)) == *root);
            let is_requested = |leaf: &usize| {
                let fields = || schema.columns()[*leaf].path().parts().iter().skip(1);
                let covers = |path: &Vec<String>| path.iter().zip(fields()).all(|(wanted, own)| wanted.eq_ignore_ascii_case(own));
                self.filters.requests.get(position).is_none_or(|request| request.paths.iter().any(covers))
            };
            // One of several files may have none of the fields.
            let has_none = !all.clone().any(|leaf| is_requested(&leaf));
            leaves.extend(all.filter(|leaf| has_none || is_requested(leaf)));
        }
        leaves.sort_unstable();
        leaves.dedup();
        leaves
    }

    /// Hands all rows to the sink; up to `threads` row groups are decoded at once.
    pub fn read<S: Sink>(
        self,
        table: &Table,
        threads: usize,
        progress: &Progress,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        let (projected, parts) = self.projected(table.clone())?;
        let (senders, receivers): (Vec<_>, Vec<_>) = parts.iter().map(|_| sync_channel(WAITING)).unzip();
        // They are taken in order, so that the one that is loaded is always being decoded.
        let waiting = Mutex::new(parts.iter().zip(senders));
        let work = || {
            let next = || waiting.lock().next();
            while let Some((part, sender)) = next() {
                if !decode(&projected, part, &sender) {
                    return;
                }
            }
        };
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads.clamp(1, parts.len().max(1))).map(|_| scope.spawn(work)).collect();
            let loaded = projected.file.load(&parts, receivers, progress, sink);
            // A defect of the decoder shows as rows that are missing.
            workers.into_iter().for_each(|worker| drop(worker.join()));
            loaded
        })
    }

    fn error(&self, what: &str) -> Error {
        Error::content(&self.path, what)
    }

    /// The row groups and pages that statistics do not exclude.
    fn parts(&mut self) -> Result<Vec<Part>> {
        let groups = self.metadata.metadata().row_groups();
        let kept = self.filters.keep(groups.len(), &|name| pruning::groups(&self.metadata, &self.stored, name));
        let whole = |group: usize| Part { group, selection: None, rows: groups[group].num_rows().unsigned_abs() };
        let mut parts: Vec<Part> = self.groups().into_iter().filter(|group| kept[*group]).map(whole).collect();
        let columns = self.filters.columns();
        if !parts.is_empty() && !columns.is_empty() {
            let (indexed, _) = load(&self.path, &self.bytes, PageIndexPolicy::Optional)?;
            for part in &mut parts {
                part.selection = pruning::rows(&indexed, &self.stored, part.group, &self.filters, &columns);
                part.rows = part.selection.as_ref().map_or(part.rows, |rows| rows.row_count() as u64);
            }
            parts.retain(|part| part.rows > 0);
            self.metadata = indexed;
        }
        Ok(parts)
    }

    /// The row groups of the part that is read.
    fn groups(&self) -> Vec<usize> {
        let sizes = self.metadata.metadata().row_groups().iter().map(|group| group.compressed_size().unsigned_abs());
        let (all, mut before) = (sizes.clone().fold(0, u64::saturating_add), 0u64);
        let mut found = vec![];
        for (group, size) in sizes.enumerate() {
            if self.part.as_ref().is_none_or(|part| part.has_group(before, size, all)) {
                found.push(group);
            }
            before = before.saturating_add(size);
        }
        found
    }

    /// Hands the rows of all parts on in order.
    fn load<S: Sink>(
        &self,
        parts: &[Part],
        decoded: Vec<Receiver<Result<RecordBatch>>>,
        progress: &Progress,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        let mut first = 1;
        for (batches, part) in decoded.into_iter().zip(parts) {
            let end = first + part.rows;
            for batch in batches {
                let batch = batch?;
                sink.rows(&batch, Place { line: None, row: first })?;
                first += batch.num_rows() as u64;
            }
            if first != end && self.filters.rows.is_none() {
                return Err(self.error(&format!("the file cannot be decoded starting at row {first}")).into());
            }
            progress(self.metadata.metadata().row_group(part.group).compressed_size().unsigned_abs());
        }
        Ok(())
    }
}

/// Decodes a part; false if the receiver is gone.
fn decode(of: &Arc<Projected>, part: &Part, out: &SyncSender<Result<RecordBatch>>) -> bool {
    let send = |next: &mut dyn FnMut() -> Result<Option<RecordBatch>>| {
        std::iter::from_fn(|| next().transpose()).all(|batch| {
            let goes_on = batch.is_ok();
            out.send(batch).is_ok() && goes_on
        })
    };
    let sent = match of.file.filters.rows {
        // Filtered rows cannot be counted to detect a thread that ends early.
        Some(_) => catch_panic(&of.file.path, || Scanner::new(of, part).map(|mut scanner| send(&mut || scanner.next()))),
        None => Decoder::for_load(of, part).map(|mut decoder| send(&mut || decoder.next())),
    };
    sent.unwrap_or_else(|error| out.send(Err(error)).is_ok())
}

/// What the end of a file says of it.
fn load(path: &Path, file: &Bytes, index: PageIndexPolicy) -> Result<(ArrowReaderMetadata, Vec<Stored>)> {
    let broken = |e: ParquetError| Error::content(path, e.to_string());
    let mut metadata = footer::read(file, index, None).map_err(broken)?;
    validate::row_groups(metadata.metadata()).map_err(broken)?;
    let declared = metadata.metadata().file_metadata().schema_descr_ptr();
    if logical_types::has_interval(declared.root_schema()) {
        let schema = Arc::new(logical_types::intervals_as_bytes(&declared).map_err(broken)?);
        metadata = footer::read(file, index, Some(schema)).map_err(broken)?;
    }
    let fields = metadata.schema().fields().iter().zip(metadata.parquet_schema().root_schema().get_fields());
    let fields: Vec<Field> = fields.map(|(field, stored)| decoded(field, stored)).collect();
    let schema = Schema::new_with_metadata(fields, metadata.schema().metadata().clone());
    let meanings = declared.root_schema().get_fields().iter().zip(schema.fields()).map(|(stored, field)| meaning(field, stored));
    let stored = Stored::all(&logical_types::to_arrow(&schema, &declared), meanings);
    let options = ArrowReaderOptions::default().with_schema(Arc::new(schema));
    Ok((ArrowReaderMetadata::try_new(with_row_count(metadata.metadata()), options).map_err(broken)?, stored))
}

/// Some writers leave the row count of the file at zero, and the library would then decode nothing.
fn with_row_count(metadata: &Arc<ParquetMetaData>) -> Arc<ParquetMetaData> {
    let (file, groups) = (metadata.file_metadata(), metadata.row_groups());
    if file.num_rows() != 0 {
        return metadata.clone();
    }
    let rows = groups.iter().fold(0i64, |rows, group| rows.saturating_add(group.num_rows()));
    let (properties, orders) = (file.key_value_metadata().cloned(), file.column_orders().cloned());
    let file = FileMetaData::new(file.version(), rows, None, properties, file.schema_descr_ptr(), orders);
    Arc::new(ParquetMetaData::new(file, groups.to_vec()))
}
