//! The compressed pages of a column chunk, and its metadata.

use std::io::Write;

use bytes::Bytes;
use flate2::write::GzEncoder;
use parquet::basic::{Compression as Codec, Encoding, GzipLevel, ZstdLevel};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, OffsetIndexBuilder, PageEncodingStats};
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

use super::statistics::{PageStatistics, Physical};
use crate::Compression;

/// An upper bound of the size of a page header without statistics.
const HEADER_BYTES: usize = 40;

/// Compresses pages at the library's default levels.
pub(super) enum Compressor {
    None,
    Gzip,
    Snappy(Box<snap::raw::Encoder>),
    Zstd(zstd::bulk::Compressor<'static>),
}

impl Compressor {
    pub fn new(compression: Compression) -> Result<Compressor> {
        Ok(match compression {
            Compression::None => Compressor::None,
            Compression::Gzip => Compressor::Gzip,
            Compression::Snappy => Compressor::Snappy(Box::new(snap::raw::Encoder::new())),
            Compression::Zstd => Compressor::Zstd(zstd::bulk::Compressor::new(ZstdLevel::default().compression_level())?),
        })
    }

    pub fn codec(&self) -> Codec {
        match self {
            Compressor::None => Codec::UNCOMPRESSED,
            Compressor::Gzip => Codec::GZIP(GzipLevel::default()),
            Compressor::Snappy(_) => Codec::SNAPPY,
            Compressor::Zstd(_) => Codec::ZSTD(ZstdLevel::default()),
        }
    }

    fn compress(&mut self, page: &[u8]) -> Result<Bytes> {
        let mut compressed = match self {
            Compressor::None => page.to_vec(),
            Compressor::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::new(GzipLevel::default().compression_level()));
                encoder.write_all(page)?;
                encoder.finish()?
            }
            Compressor::Snappy(encoder) => encoder.compress_vec(page).map_err(|error| ParquetError::External(error.into()))?,
            Compressor::Zstd(encoder) => encoder.compress(page)?,
        };
        compressed.shrink_to_fit();
        Ok(compressed.into())
    }
}

/// Pages wait here for the end of their row group.
pub(super) struct Chunk {
    column: ColumnDescPtr,
    physical: Physical,
    /// The dictionary page comes first.
    pages: Vec<CompressedPage>,
    /// Of each data page.
    statistics: Vec<PageStatistics>,
    bytes: usize,
}

impl Chunk {
    pub fn new(column: ColumnDescPtr, physical: Physical) -> Chunk {
        Chunk { column, physical, pages: Vec::new(), statistics: Vec::new(), bytes: 0 }
    }

    /// The approximate size of the pages.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn add_page(
        &mut self,
        page: &[u8],
        has_codes: bool,
        statistics: PageStatistics,
        compressor: &mut Compressor,
    ) -> Result<()> {
        let data = Page::DataPage {
            buf: compressor.compress(page)?,
            num_values: statistics.rows as u32,
            encoding: if has_codes { Encoding::RLE_DICTIONARY } else { Encoding::PLAIN },
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        self.bytes += HEADER_BYTES + data.buffer().len();
        self.pages.push(CompressedPage::new(data, page.len()));
        self.statistics.push(statistics);
        Ok(())
    }

    pub fn add_dictionary(&mut self, page: &[u8], entries: usize, compressor: &mut Compressor) -> Result<()> {
        let buf = compressor.compress(page)?;
        self.bytes += HEADER_BYTES + buf.len();
        let dictionary = Page::DictionaryPage { buf, num_values: entries as u32, encoding: Encoding::PLAIN, is_sorted: false };
        self.pages.insert(0, CompressedPage::new(dictionary, page.len()));
        Ok(())
    }

    /// Serializes the pages, of which there are a dictionary page and at least one data page.
    pub fn close(self, codec: Codec) -> Result<(Bytes, ColumnCloseResult)> {
        let Chunk { column, physical, pages, statistics, bytes } = self;
        let runs = pages.chunk_by(|a, b| (a.page_type(), a.encoding()) == (b.page_type(), b.encoding()));
        let count = |run: &[CompressedPage]| PageEncodingStats {
            page_type: run[0].page_type(),
            encoding: run[0].encoding(),
            count: run.len() as i32,
        };
        let counts: Vec<PageEncodingStats> = runs.map(count).collect();
        let mut out = TrackedWrite::new(Vec::with_capacity(bytes));
        let mut writer = SerializedPageWriter::new(&mut out);
        let written = pages.into_iter().map(|page| writer.write_page(page)).collect::<Result<Vec<_>>>()?;
        let (bytes, mut offsets) = (out.into_inner()?, OffsetIndexBuilder::new());
        for (page, statistics) in written[1..].iter().zip(&statistics) {
            offsets.append_offset_and_size(page.offset as i64, page.compressed_size as i32);
            offsets.append_row_count(statistics.rows as i64);
            offsets.append_unencoded_byte_array_data_bytes(statistics.unencoded_bytes(physical));
        }
        let total = PageStatistics::total(&statistics, physical);
        let metadata = ColumnChunkMetaData::builder(column)
            .set_compression(codec)
            .set_encodings(counts.iter().map(|count| count.encoding).chain([Encoding::RLE]).collect())
            .set_page_encoding_stats(counts)
            .set_total_compressed_size(bytes.len() as i64)
            .set_total_uncompressed_size(written.iter().map(|page| page.uncompressed_size as i64).sum())
            .set_num_values(total.rows as i64)
            .set_dictionary_page_offset(Some(0))
            .set_data_page_offset(written[0].compressed_size as i64)
            .set_statistics(total.typed(physical))
            .set_unencoded_byte_array_data_bytes(total.unencoded_bytes(physical))
            .set_definition_level_histogram(Some(total.levels()))
            .build()?;
        let closed = ColumnCloseResult {
            bytes_written: bytes.len() as u64,
            rows_written: total.rows as u64,
            column_index: PageStatistics::column_index(&statistics, physical, metadata.column_type())?,
            metadata,
            bloom_filter: None,
            offset_index: Some(offsets.build()),
        };
        Ok((bytes.into(), closed))
    }
}
