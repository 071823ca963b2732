//! Strings that a row group has as codes of a dictionary stay codes: a query filters, joins and groups each entry once.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, new_null_array};
use arrow::compute::cast;
use arrow::datatypes::{DataType as ArrowType, UInt32Type};
use arrow::error::ArrowError;
use parquet::basic::Encoding;
use parquet::file::metadata::ColumnChunkMetaData;

/// Stored bytes of the dictionary of a chunk, if all its pages have codes.
pub(super) fn dictionary_bytes(chunk: &ColumnChunkMetaData) -> Option<i64> {
    let is_code = |encoding| matches!(encoding, Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY);
    let coded = match chunk.page_encoding_stats_mask() {
        Some(pages) => pages.encodings().all(is_code),
        None => chunk.encodings().all(|encoding| is_code(encoding) || encoding == Encoding::RLE),
    };
    chunk.data_page_offset().checked_sub(chunk.dictionary_page_offset().filter(|_| coded)?)
}

/// Whether a chunk has codes of a dictionary that is small beside its rows.
pub(super) fn has_few_entries(chunk: &ColumnChunkMetaData) -> bool {
    dictionary_bytes(chunk).is_some_and(|bytes| bytes <= chunk.num_values())
}

/// The type in which the decoder keeps codes.
pub(super) fn coded() -> ArrowType {
    ArrowType::Dictionary(Box::new(ArrowType::UInt32), Box::new(ArrowType::Utf8))
}

/// The dictionary of a column as the decoder has it, and as views that all batches share.
#[derive(Default)]
pub(super) struct Entries(Option<(ArrayRef, ArrayRef)>);

impl Entries {
    /// A column of the type [`coded`] with the shared views.
    pub fn shared(&mut self, column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
        let codes = column.as_dictionary::<UInt32Type>();
        let entries = codes.values();
        if entries.is_empty() {
            // The decoder checks no code then.
            let wrong = || ArrowError::ParquetError("codes of an empty dictionary".into());
            return (codes.null_count() == codes.len())
                .then(|| new_null_array(&ArrowType::Utf8View, codes.len()))
                .ok_or_else(wrong);
        }
        let (_, views) = match &mut self.0 {
            Some(known) if known.0.to_data().ptr_eq(&entries.to_data()) => known,
            other => other.insert((entries.clone(), cast(entries, &ArrowType::Utf8View)?)),
        };
        Ok(Arc::new(codes.with_values(views.clone())))
    }
}
