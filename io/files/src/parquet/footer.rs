//! Decodes the footer, including those of writers that depart from the specification.

use std::sync::Arc;

use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::errors::Result;
use parquet::file::metadata::{
    ColumnChunkMetaData, PageIndexPolicy, ParquetMetaData, ParquetMetaDataOptions, ParquetMetaDataReader, RowGroupMetaData,
};
use parquet::file::reader::ChunkReader;
use parquet::schema::types::SchemaDescPtr;

use super::{thrift, validate};
use crate::remote::Bytes;

/// The path of field ids in parquet.thrift, from `FileMetaData`.
const BLOOM_FILTER_LENGTH: &[i64] = &[4, 1, 3, 15];

/// `schema` replaces that of the file.
pub(super) fn read(file: &Bytes, index: PageIndexPolicy, schema: Option<SchemaDescPtr>) -> Result<ArrowReaderMetadata> {
    let options = schema.map(|schema| ParquetMetaDataOptions::new().with_schema(schema));
    let reader = ParquetMetaDataReader::new().with_page_index_policy(index).with_metadata_options(options.clone());
    let metadata = reader.parse_and_finish(file).or_else(|error| without_private_fields(file, options.as_ref()).ok_or(error))?;
    ArrowReaderMetadata::try_new(Arc::new(without_zero_offsets(metadata)?), ArrowReaderOptions::default())
}

/// Dremio wrote a list under the field id that the specification uses for `bloom_filter_length`. The library does not check the type.
fn without_private_fields(file: &Bytes, options: Option<&ParquetMetaDataOptions>) -> Option<ParquetMetaData> {
    let (start, length) = validate::footer_range(file).ok()??;
    let footer = thrift::hide_lists(&file.get_bytes(start, length).ok()?, BLOOM_FILTER_LENGTH)?;
    ParquetMetaDataReader::decode_metadata_with_options(&footer, options).ok()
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
