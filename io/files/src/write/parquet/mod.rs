//! Parquet files. The library writes the footer and the page headers, and encodes nested and less common types value by value.
//! [`flat`] encodes the other columns in bulk, with the library's encodings, limits and statistics.

mod chunk;
mod flat;
mod statistics;
#[cfg(test)]
mod tests;
mod types;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowRowGroupWriterFactory, ArrowWriterOptions, compute_leaves};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;

use self::chunk::Compressor;
use self::flat::FlatColumn;
use self::types::storable;
use crate::Compression;
use crate::parquet::logical_types;

/// Rows of a row group, and bytes after which it ends sooner.
const GROUP_ROWS: usize = 1 << 20;
const GROUP_BYTES: usize = 128 << 20;

/// Writes a file into memory, one row group at a time.
pub(super) struct ParquetWriter {
    schema: SchemaRef,
    file: SerializedFileWriter<Vec<u8>>,
    factory: ArrowRowGroupWriterFactory,
    compressor: Compressor,
    /// The columns of the current row group, once it has rows.
    columns: Vec<ColumnWriter>,
    rows: usize,
}

enum ColumnWriter {
    Flat(Box<FlatColumn>),
    /// One for each leaf of the column.
    Library(Vec<ArrowColumnWriter>),
}

impl ParquetWriter {
    pub fn new(schema: &SchemaRef, compression: Compression) -> Result<ParquetWriter> {
        let (schema, compressor) = (storable(&RecordBatch::new_empty(schema.clone()))?.schema(), Compressor::new(compression)?);
        let properties = WriterProperties::builder().set_compression(compressor.codec()).build();
        let options =
            ArrowWriterOptions::new().with_properties(properties).with_parquet_schema(logical_types::from_arrow(&schema)?);
        let (file, factory) = ArrowWriter::try_new_with_options(Vec::new(), schema.clone(), options)?.into_serialized_writer()?;
        Ok(ParquetWriter { schema, file, factory, compressor, columns: Vec::new(), rows: 0 })
    }

    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let (batch, mut start) = (storable(batch)?, 0);
        while start < batch.num_rows() {
            if self.rows == 0 {
                self.begin_group()?;
            }
            let rows = batch.slice(start, (batch.num_rows() - start).min(GROUP_ROWS - self.rows));
            for ((writer, field), array) in self.columns.iter_mut().zip(self.schema.fields()).zip(rows.columns()) {
                match writer {
                    ColumnWriter::Flat(column) => {
                        column.write(&arrow::compute::cast(array, field.data_type())?, &mut self.compressor)?;
                    }
                    ColumnWriter::Library(writers) => {
                        writers
                            .iter_mut()
                            .zip(compute_leaves(field, array)?)
                            .try_for_each(|(writer, leaf)| writer.write(&leaf))?;
                    }
                }
            }
            (start, self.rows) = (start + rows.num_rows(), self.rows + rows.num_rows());
            if self.rows == GROUP_ROWS || self.pending() >= GROUP_BYTES {
                self.end_group()?;
            }
        }
        Ok(())
    }

    fn begin_group(&mut self) -> Result<()> {
        let (leaves, writers) =
            (self.file.schema_descr(), self.factory.create_column_writers(self.file.flushed_row_groups().len())?);
        self.columns = self.schema.fields().iter().map(|_| ColumnWriter::Library(Vec::new())).collect();
        for (leaf, writer) in writers.into_iter().enumerate() {
            let at = leaves.get_column_root_idx(leaf);
            if let Some(flat) = FlatColumn::new(self.schema.field(at).data_type(), leaves.column(leaf)) {
                self.columns[at] = ColumnWriter::Flat(Box::new(flat));
            } else if let ColumnWriter::Library(writers) = &mut self.columns[at] {
                writers.push(writer);
            }
        }
        Ok(())
    }

    /// Ends the current row group, if it has rows.
    pub fn end_group(&mut self) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }
        let mut group = self.file.next_row_group()?;
        for column in self.columns.drain(..) {
            match column {
                ColumnWriter::Flat(column) => {
                    let (bytes, closed) = column.close(&mut self.compressor)?;
                    group.append_column(&bytes, closed)?;
                }
                ColumnWriter::Library(writers) => {
                    writers.into_iter().try_for_each(|writer| writer.close()?.append_to_row_group(&mut group))?;
                }
            }
        }
        self.rows = 0;
        group.close().map(drop)
    }

    /// Removes the bytes of the file that are complete, and with them a buffer of the size of a row group.
    pub fn take_written(&mut self) -> Vec<u8> {
        std::mem::take(self.file.inner_mut())
    }

    /// The estimated size of the current row group.
    pub fn pending(&self) -> usize {
        let size = |column: &ColumnWriter| match column {
            ColumnWriter::Flat(column) => column.estimated_bytes(),
            ColumnWriter::Library(writers) => writers.iter().map(ArrowColumnWriter::get_estimated_total_bytes).sum(),
        };
        self.columns.iter().map(size).sum()
    }

    /// The memory that the current row group holds.
    pub fn buffered_bytes(&self) -> usize {
        let size = |column: &ColumnWriter| match column {
            ColumnWriter::Flat(column) => column.buffered_bytes(),
            ColumnWriter::Library(writers) => writers.iter().map(ArrowColumnWriter::memory_size).sum(),
        };
        self.columns.iter().map(size).sum()
    }

    /// The rest of the file.
    pub fn finish(mut self) -> Result<Vec<u8>> {
        self.end_group()?;
        self.file.into_inner()
    }
}
