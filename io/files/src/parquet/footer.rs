//! Decodes the footer and the page index, including those of writers that depart from the specification.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use arrow::datatypes::{Field, Schema};
use parking_lot::Mutex;
use parquet::DecodeResult;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{
    ColumnChunkMetaData, PageIndexPolicy, ParquetMetaData, ParquetMetaDataOptions, ParquetMetaDataPushDecoder,
    ParquetMetaDataReader, RowGroupMetaData,
};
use parquet::file::reader::{ChunkReader, Length};
use parquet::schema::types::SchemaDescPtr;

use super::{Summary, cache, decoded, logical_types, meaning, thrift, validate};
use crate::arrays::Stored;
use crate::remote::Bytes;

/// The path of field ids in parquet.thrift, from `FileMetaData`.
const BLOOM_FILTER_LENGTH: &[i64] = &[4, 1, 3, 15];
/// The first request to a remote file fetches this fraction of it, within these limits, in the hope of getting all metadata.
const TAIL_FRACTION: u64 = 1024;
const TAIL_BYTES: (u64, u64) = (32 << 10, 1 << 20);
/// Memory of a column's Arrow field and summary, about.
const COLUMN_BYTES: usize = 512;

/// A decoded footer.
pub(super) struct Footer {
    encoded: bytes::Bytes,
    pub metadata: ArrowReaderMetadata,
    pub stored: Vec<Stored>,
    pub summary: OnceLock<Arc<Summary>>,
    page_index: Mutex<Option<PageIndex>>,
}

/// The page index of a footer. It can change while the footer stays the same, so its bytes are compared too.
#[derive(Clone)]
struct PageIndex {
    range: Range<u64>,
    encoded: bytes::Bytes,
    metadata: ArrowReaderMetadata,
}

impl Footer {
    /// The current footer of a file, and whether it was decoded before.
    pub fn read(path: &Path, file: &Bytes) -> Result<(Arc<Footer>, bool)> {
        let known = cache::candidate(path);
        if let Bytes::Remote(blocks) = file {
            let guess = (file.len() / TAIL_FRACTION).clamp(TAIL_BYTES.0, TAIL_BYTES.1);
            let tail = known.as_ref().map_or(guess, |known| guess.max(known.encoded.len() as u64 + 8));
            blocks.announce(std::iter::once(file.len().saturating_sub(tail)..file.len()), 1);
        }
        let Some((start, length)) = validate::footer_range(file)? else {
            // The library explains why there is none.
            ParquetMetaDataReader::new().parse_and_finish(file)?;
            return Err(ParquetError::General("the file changed while it was being read".into()));
        };
        let encoded = file.get_bytes(start, length)?;
        if let Some(known) = known.filter(|known| known.encoded == encoded) {
            return Ok((known, true));
        }
        let footer = Arc::new(Footer::decode(encoded)?);
        cache::keep(path, &footer);
        Ok((footer, false))
    }

    fn decode(encoded: bytes::Bytes) -> Result<Footer> {
        validate::footer(&encoded)?;
        let mut metadata = decode(&encoded, None)?;
        validate::row_groups(metadata.metadata())?;
        let declared = metadata.metadata().file_metadata().schema_descr_ptr();
        if logical_types::has_interval(declared.root_schema()) {
            metadata = decode(&encoded, Some(Arc::new(logical_types::intervals_as_bytes(&declared)?)))?;
        }
        let fields = logical_types::decodable_fields(&metadata);
        let fields = fields.iter().zip(metadata.parquet_schema().root_schema().get_fields());
        let fields: Vec<Field> = fields.map(|(field, stored)| decoded(field, stored)).collect();
        let schema = Schema::new_with_metadata(fields, metadata.schema().metadata().clone());
        let meanings =
            declared.root_schema().get_fields().iter().zip(schema.fields()).map(|(stored, field)| meaning(field, stored));
        let stored = Stored::all(&logical_types::to_arrow(&schema, &declared), meanings);
        let options = ArrowReaderOptions::default().with_schema(Arc::new(schema));
        let metadata = ArrowReaderMetadata::try_new(metadata.metadata().clone(), options)?;
        Ok(Footer { encoded, metadata, stored, summary: OnceLock::new(), page_index: Mutex::default() })
    }

    /// The metadata with the page index, unless that is missing or damaged.
    pub fn with_page_index(self: &Arc<Self>, path: &Path, file: &Bytes) -> Option<ArrowReaderMetadata> {
        let read =
            |range: &Range<u64>| file.get_bytes(range.start, usize::try_from(range.end.checked_sub(range.start)?).ok()?).ok();
        let known = self.page_index.lock().clone();
        if let Some(known) = known.filter(|known| read(&known.range).is_some_and(|encoded| encoded == known.encoded)) {
            return Some(known.metadata);
        }
        let plain = self.metadata.metadata();
        plain.row_groups().first()?.columns().iter().find_map(ColumnChunkMetaData::offset_index_offset)?;
        let decoder = ParquetMetaDataPushDecoder::try_new_with_metadata(file.len(), ParquetMetaData::clone(plain)).ok()?;
        let mut decoder = decoder.with_page_index_policy(PageIndexPolicy::Optional);
        let DecodeResult::NeedsData(mut ranges) = decoder.try_decode().ok()? else { return None };
        let range = ranges.pop()?;
        let encoded = read(&range)?;
        decoder.push_range(range.clone(), encoded.clone()).ok()?;
        let DecodeResult::Data(indexed) = decoder.try_decode().ok()? else { return None };
        let options = ArrowReaderOptions::default().with_schema(self.metadata.schema().clone());
        let metadata = ArrowReaderMetadata::try_new(Arc::new(indexed), options).ok()?;
        *self.page_index.lock() = Some(PageIndex { range, encoded, metadata: metadata.clone() });
        cache::keep(path, self);
        Some(metadata)
    }

    /// Its size in memory.
    pub fn memory(&self) -> usize {
        let index =
            self.page_index.lock().as_ref().map_or(0, |index| index.encoded.len() + index.metadata.metadata().memory_size());
        self.encoded.len() + self.metadata.metadata().memory_size() + self.stored.len() * COLUMN_BYTES + index
    }
}

/// `schema` replaces that of the file.
fn decode(encoded: &[u8], schema: Option<SchemaDescPtr>) -> Result<ArrowReaderMetadata> {
    let options = schema.map(|schema| ParquetMetaDataOptions::new().with_schema(schema));
    let decode = |encoded: &[u8]| ParquetMetaDataReader::decode_metadata_with_options(encoded, options.as_ref());
    // Dremio wrote a list under the field id that the specification uses for `bloom_filter_length`. The library does not check the type.
    let without_private_fields = || decode(&thrift::hide_lists(encoded, BLOOM_FILTER_LENGTH)?).ok();
    let metadata = decode(encoded).or_else(|error| without_private_fields().ok_or(error))?;
    ArrowReaderMetadata::try_new(Arc::new(without_zero_offsets(metadata)?), ArrowReaderOptions::default())
}

/// A dictionary offset of 0 means that the chunk starts at its data offset.
fn without_zero_offsets(metadata: ParquetMetaData) -> Result<ParquetMetaData> {
    let is_zero = |chunk: &&mut ColumnChunkMetaData| chunk.dictionary_page_offset() == Some(0);
    let mut builder = metadata.into_builder();
    let mut groups = builder.take_row_groups();
    for chunk in groups.iter_mut().flat_map(RowGroupMetaData::columns_mut).filter(is_zero) {
        *chunk = chunk.clone().into_builder().set_dictionary_page_offset(None).build()?;
    }
    Ok(builder.set_row_groups(groups).build())
}
