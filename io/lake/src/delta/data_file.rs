//! A data file in a scan: its partition values and its deletion vector.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use roaring::RoaringBitmap;
use stoa_files::internal::{DataFile, percent_decoded};

use super::Context;
use super::actions::{LogicalFile, Vector};
use crate::values::{parsed, value_type};
use crate::{Result, invalid, vectors};

/// Of a UUID in Z85.
const UUID_CHARS: usize = 20;
/// A file of vectors starts with a version byte.
const FIRST_OFFSET: u64 = 1;

pub(super) struct DeltaFile {
    pub context: Arc<Context>,
    pub file: Arc<LogicalFile>,
}

impl DataFile for DeltaFile {
    fn constant(&self, field: usize) -> Result<Option<ArrayRef>> {
        let (column, field) = (&self.context.schema.columns[field], &self.context.schema.table.fields()[field]);
        let Some(text) = column.is_partition.then(|| self.file.partition_value(&column.physical_name)).flatten() else {
            return Ok(None);
        };
        let value = value_type(&field.ty).map(|ty| parsed(&ty, [Some(text)].into_iter())).filter(|value| value.is_valid(0));
        let what = || format!("partition value '{text}' does not fit column '{}'", field.name);
        value.map(Some).ok_or_else(|| invalid(&self.context.location(&self.file.path), what()))
    }

    fn deleted_rows(&self) -> Result<RoaringBitmap> {
        let Some(vector) = self.file.vector.as_deref() else { return Ok(RoaringBitmap::new()) };
        let Vector { storage_type, path_or_inline_dv: text, offset, size_in_bytes, cardinality } = vector;
        let wrong = |what: &str| invalid(&self.context.location(&self.file.path), what);
        let path = match storage_type.as_str() {
            "i" => {
                let bytes = z85::decode(text).ok();
                let data = bytes.as_ref().and_then(|bytes| bytes.get(..usize::try_from(*size_in_bytes).ok()?));
                let data = data.ok_or_else(|| wrong("its inline deletion vector is damaged"))?;
                return vectors::decode(data, *cardinality).map_err(|what| wrong(&what));
            }
            "u" => relative_path(text).ok_or_else(|| wrong("the name of its deletion vector is damaged"))?,
            "p" => percent_decoded(text),
            other => return Err(wrong(&format!("deletion vectors with storage type '{other}' are not supported"))),
        };
        let range = (offset.unwrap_or(FIRST_OFFSET), size_in_bytes.saturating_add(vectors::FRAME_BYTES));
        vectors::read(&self.context.storage, &self.context.location(&path), range, *cardinality)
    }
}

/// The path of a vector from an optional folder, followed by a UUID.
fn relative_path(text: &str) -> Option<String> {
    let (folder, uuid) = text.split_at_checked(text.len().checked_sub(UUID_CHARS)?)?;
    let uuid = uuid::Uuid::from_slice(&z85::decode(uuid).ok()?).ok()?;
    Some(format!("{folder}{}deletion_vector_{uuid}.bin", if folder.is_empty() { "" } else { "/" }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_are_named_by_a_folder_and_a_uuid() {
        let uuid = z85::encode(0x0001_0203_0405_0607_0809_0a0b_0c0d_0eff_u128.to_be_bytes());
        assert_eq!(relative_path(&format!("ab{uuid}")).unwrap(), "ab/deletion_vector_00010203-0405-0607-0809-0a0b0c0d0eff.bin");
        assert_eq!((relative_path(&uuid[1..]), relative_path(&"\u{e9}".repeat(10))), (None, None));
    }
}
