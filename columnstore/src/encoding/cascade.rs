//! The second stage of encoding, for format version 5: compresses the sections of a blob where that pays.
//!
//! The first stage chooses the form that queries work on, and this stage keeps it. Packed integers become [`super::chunks`], whether
//! they are values, codes, run ends or string lengths. NULL bitmaps and the strings of a dictionary are compressed with zstd.

use arrow::buffer::Buffer;
use arrow::datatypes::DataType;

use super::estimate::{self, expansion_pays};
use super::layout::{self, Reader};
use super::nulls::Nulls;
use super::packed::PackedBlocks;
use super::width::PACKED;
use super::{EncodedColumn, Encoding, chunks};
use crate::Error;

/// The size of a [`super::residual::Frame`].
const FRAME_BYTES: usize = 24;

/// Cascades a blob of the first stage in place. Returns whether that paid; otherwise the blob is unchanged.
pub(crate) fn cascade(encoding: Encoding, ty: &DataType, rows: usize, blob: &mut Vec<u8>) -> crate::Result<bool> {
    let original = Buffer::from_vec(std::mem::take(blob));
    let cascaded = rewrite(encoding, ty, rows, &original).map_err(Error::Invalid)?;
    let is_cascaded = cascaded.is_some();
    *blob = cascaded.unwrap_or_else(|| original.into_vec().unwrap_or_else(|shared| shared.to_vec()));
    Ok(is_cascaded)
}

fn rewrite(encoding: Encoding, ty: &DataType, rows: usize, blob: &Buffer) -> Result<Option<Vec<u8>>, String> {
    let mut sections = Rewriter { reader: Reader::new(blob.clone()), out: Vec::new(), done: 0 };
    match encoding {
        Encoding::BitPacked | Encoding::Delta => {
            sections.nulls(rows)?;
            sections.reader.take(FRAME_BYTES + if encoding == Encoding::Delta { 8 * rows.div_ceil(PACKED) } else { 0 })?;
            sections.packed(rows)?;
        }
        Encoding::ScaledFloat => {
            sections.nulls(rows)?;
            sections.reader.u8()?;
            let exceptions = sections.reader.u32()? as usize;
            sections.reader.take(12 * exceptions + FRAME_BYTES)?;
            sections.packed(rows)?;
        }
        Encoding::Constant | Encoding::Dictionary | Encoding::RunLength => {
            sections.nulls(rows)?;
            let entries = sections.entries(ty)?;
            if encoding != Encoding::Constant {
                sections.packed(if encoding == Encoding::Dictionary { rows } else { entries })?;
            }
        }
        Encoding::Lz4 | Encoding::Zstd => {
            sections.nulls(rows)?;
            sections.reader.u32()?;
            sections.packed(rows)?;
        }
        // These are read in place, and their values outweigh their other sections.
        Encoding::Plain | Encoding::Fsst | Encoding::Uuid | Encoding::Nested | Encoding::Struct | Encoding::Shredded => {}
    }
    let Rewriter { out, done, .. } = sections;
    Ok((done > 0).then(|| [&out[..], &blob[done..]].concat()))
}

/// Walks a blob and replaces some of its sections.
struct Rewriter {
    reader: Reader,
    /// Replaces the first `done` bytes of the blob.
    out: Vec<u8>,
    done: usize,
}

impl Rewriter {
    /// Drops the section from `start` to the cursor. The caller appends its replacement.
    fn replace(&mut self, start: usize) -> &mut Vec<u8> {
        self.out.extend_from_slice(&self.reader.source()[self.done..start]);
        self.done = self.reader.position();
        &mut self.out
    }

    fn nulls(&mut self, rows: usize) -> Result<(), String> {
        if let Some(section) = Nulls::open(&mut self.reader, rows)?.compressed()?
            && expansion_pays(section.len(), 0, self.reader.position())
        {
            self.replace(0).extend(section);
        }
        Ok(())
    }

    fn packed(&mut self, count: usize) -> Result<(), String> {
        let start = self.reader.position();
        let packed = PackedBlocks::open(&mut self.reader, count)?;
        let values = count.min(PACKED * packed.frames().iter().filter(|block| block.width > 0).count());
        let pays = |bytes: usize| expansion_pays(bytes, values, packed.bytes());
        if !pays(0) {
            return Ok(());
        }
        let (transform, estimated) = chunks::estimate(&packed, count)?;
        let written = pays(estimated).then(|| chunks::write(&packed, count, transform)).transpose()?;
        if let Some(chunks) = written.filter(|chunks| pays(chunks.len())) {
            packed.write_cascaded(&chunks, self.replace(start));
        }
        Ok(())
    }

    /// Returns the number of entries.
    fn entries(&mut self, ty: &DataType) -> Result<usize, String> {
        let start = self.reader.position();
        let (first_stage, count, mut blob) = self.reader.child()?;
        let mut encoding = first_stage;
        if matches!(ty, DataType::Utf8View | DataType::Binary) && expansion_pays(0, count, blob.len()) {
            let values = EncodedColumn::open(encoding, ty, count, blob.clone())?.read(0, count, None);
            let compressed = values.and_then(|values| estimate::compress_entries(&values, blob.len()));
            if let Some(compressed) = compressed.map_err(|error| error.to_string())? {
                (encoding, blob) = (compressed.encoding, Buffer::from_vec(compressed.bytes));
            }
        }
        let cascaded = rewrite(encoding, ty, count, &blob)?;
        // A child that moves needs other padding.
        if cascaded.is_some() || encoding != first_stage || self.done > 0 {
            let bytes = cascaded.as_deref().unwrap_or(blob.as_slice());
            layout::child(self.replace(start), encoding, count, bytes).map_err(|error| error.to_string())?;
        }
        Ok(count)
    }
}
