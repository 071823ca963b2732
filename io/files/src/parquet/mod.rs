//! Parquet files: row groups are decoded in parallel, each as a stream of batches through a bounded channel, and loaded in order. Only the
//! columns that the table has are read, a page at a time, so that memory does not grow with the size of a row group. Row groups and pages whose
//! statistics exclude every row that a query wants are left out.

mod bloom;
pub(crate) mod cache;
mod chunks;
mod codes;
mod decoder;
mod deltas;
mod footer;
pub(crate) mod logical_types;
mod mapping;
mod parts;
mod pruning;
mod selective;
mod statistics;
mod thrift;
mod validate;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use arrow::array::RecordBatch;
use arrow::datatypes::{DECIMAL64_MAX_PRECISION, DataType as ArrowType, Field};
use parking_lot::Mutex;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, RowSelection};
use parquet::basic::{ConvertedType, LogicalType, Type as Physical};
use parquet::schema::types::Type;
use roaring::RoaringBitmap;
use stoa_functions::internal::CastRules;
use stoa_plan::DataType;

pub use self::cache::limit_footer_cache;
use self::decoder::Decoder;
pub(crate) use self::decoder::Projected;
use self::footer::Footer;
use self::mapping::Mapping;
pub(crate) use self::selective::Scanner;
pub(crate) use self::statistics::{ColumnSummary, Summary};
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
    footer: Arc<Footer>,
    is_cached: bool,
    batch_bytes: usize,
    /// That of the footer, with the page index once a scan has needed it.
    metadata: ArrowReaderMetadata,
    pub stored: Vec<Stored>,
    /// See [`crate::arrays::Arranged::casts`].
    pub casts: Option<CastRules>,
    /// Rows that do not pass them are not needed.
    pub filters: Filters,
    /// What is read; `None`: all.
    pub part: Option<many::Part>,
    /// See [`File::map_to`].
    mapping: Option<Mapping>,
    /// The positions of rows that scans leave out. Only scans with row filters look at them.
    pub deleted: RoaringBitmap,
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

/// How a column is best decoded: texts and short decimals as the engine has them, and the names of an ENUM as texts.
fn decoded(field: &Field, stored: &Type) -> Field {
    let enumerated = || {
        let info = stored.get_basic_info();
        matches!(info.logical_type_ref(), Some(LogicalType::Enum)) || info.converted_type() == ConvertedType::ENUM
    };
    let ty = match field.data_type() {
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
    /// The rows of its row group that earlier parts cover.
    rows_before: u64,
}

impl File {
    pub fn open(path: &Path, cancel: &Cancel) -> Result<File> {
        File::of_bytes(path, Bytes::open(path, cancel).map_err(Error::file(path))?)
    }

    /// Reads the footer of a file that is already open.
    pub fn of_bytes(path: &Path, bytes: Bytes) -> Result<File> {
        let (footer, is_cached) =
            catch_panic(path, || Footer::read(path, &bytes).map_err(|e| Error::content(path, e.to_string())))?;
        let (path, metadata, stored) = (path.to_owned(), footer.metadata.clone(), footer.stored.clone());
        Ok(File {
            path,
            bytes,
            footer,
            is_cached,
            batch_bytes: decoder::BATCH_BYTES,
            metadata,
            stored,
            casts: None,
            filters: Filters::default(),
            part: None,
            mapping: None,
            deleted: RoaringBitmap::new(),
        })
    }

    /// Names and types of the columns.
    pub fn columns(&self) -> Vec<(String, DataType)> {
        self.stored.iter().map(|stored| (stored.field.name().clone(), stored.sql_type())).collect()
    }

    /// Its row count and the statistics of its columns.
    pub fn summary(&self) -> Arc<Summary> {
        self.footer.summary.get_or_init(|| Arc::new(Summary::new(&self.metadata, &self.footer.stored, &self.bytes))).clone()
    }

    /// The statistics of the column at a position.
    pub fn column_summary(&self, root: usize) -> Option<ColumnSummary> {
        self.summary().column(self.footer.stored.get(root)?.field.name())
    }

    /// The file for the rows of a table, and the parts of it that are to be read.
    pub fn projected(mut self, table: Table) -> Result<(Arc<Projected>, Vec<Part>)> {
        let names: Vec<String> = self.stored.iter().map(|stored| stored.field.name().clone()).collect();
        let columns = match self.mapping {
            Some(_) => table.columns.iter().map(|column| names.iter().position(|name| *name == column.name)).collect(),
            None => table.match_columns(&self.path, &names)?,
        };
        let path = self.path.clone();
        let leaves = self.leaves(&columns);
        let parts = catch_panic(&path, || {
            selective::check_row_counts(&self)?;
            let parts = self.parts(&leaves);
            if let Bytes::Remote(blocks) = &self.bytes {
                let chunks = parts.iter().flat_map(|part| leaves.iter().map(move |leaf| (part, *leaf)));
                let threads = std::thread::available_parallelism().map_or(1, usize::from).min(parts.len());
                blocks.announce(chunks.flat_map(|(part, leaf)| self.byte_ranges(part, leaf)), threads * leaves.len());
            }
            Ok(parts)
        })?;
        Ok((Arc::new(Projected { file: self, table, columns, leaves }), parts))
    }

    /// The leaf columns to decode, in order: of a struct, only the requested fields.
    fn leaves(&self, columns: &[Option<usize>]) -> Vec<usize> {
        let (schema, mut leaves) = (self.metadata.parquet_schema(), vec![]);
        for (position, root) in columns.iter().enumerate() {
            let all = (0..schema.num_columns()).filter(|leaf| Some(schema.get_column_root_idx(*leaf)) == *root);
            let is_needed = |leaf: usize, paths: Option<&[Vec<String>]>| {
                let fields = || schema.columns()[leaf].path().parts().iter().skip(1);
                let covers = |path: &Vec<String>| path.iter().zip(fields()).all(|(wanted, own)| wanted.eq_ignore_ascii_case(own));
                match &self.mapping {
                    Some(mapping) => mapping.needs(leaf, paths),
                    None => paths.is_none_or(|paths| paths.iter().any(covers)),
                }
            };
            let paths = self.filters.requests.get(position).map(|request| &request.paths[..]);
            // One of several files may have none of the fields.
            let paths = paths.filter(|_| all.clone().any(|leaf| is_needed(leaf, paths)));
            leaves.extend(all.filter(|leaf| is_needed(*leaf, paths)));
        }
        leaves.sort_unstable();
        leaves.dedup();
        leaves
    }

    /// Sizes the buffers of [`File::read`] for a limit, and returns about how much they will take.
    pub fn limit_buffers(&mut self, bytes: usize, threads: usize) -> usize {
        let cached = if let Bytes::Remote(blocks) = &self.bytes { blocks.limit(bytes as u64 / 2) as usize } else { 0 };
        let batches = threads * (WAITING + 1) + 1;
        self.batch_bytes = self.batch_bytes.min(bytes / 2 / batches);
        let sizes = self.metadata.metadata().row_groups().iter().map(|group| group.total_byte_size().max(0) as usize);
        cached + sizes.fold(0, usize::saturating_add).min(batches * self.batch_bytes)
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

    /// The rows of the row groups before one.
    fn rows_before(&self, group: usize) -> u64 {
        let groups = &self.metadata.metadata().row_groups()[..group];
        groups.iter().map(|group| group.num_rows().unsigned_abs()).fold(0, u64::saturating_add)
    }

    fn error(&self, what: &str) -> Error {
        Error::content(&self.path, what)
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
    of.begin(part);
    let sent = match of.file.filters.rows {
        // Filtered rows cannot be counted to detect a thread that ends early.
        Some(_) => catch_panic(&of.file.path, || Scanner::new(of, part).map(|mut scanner| send(&mut || scanner.next()))),
        None => Decoder::for_load(of, part).map(|mut decoder| send(&mut || decoder.next())),
    };
    sent.unwrap_or_else(|error| out.send(Err(error)).is_ok())
}
