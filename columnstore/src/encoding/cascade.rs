//! The second stage of encoding, for format version 5: compresses the sections of a blob where that pays.
//!
//! The first stage chooses the form that queries work on, and this stage keeps it. Packed integers become [`super::chunks`], whether
//! they are values, codes, run ends or string lengths. NULL bitmaps and the strings of a dictionary are compressed with zstd.

use arrow::buffer::Buffer;
use arrow::datatypes::DataType;

use super::body::Body;
use super::estimate::{self, expansion_pays};
use super::layout::{self, Part, Reader};
use super::loading::kind_of;
use super::nulls::Nulls;
use super::packed::PackedBlocks;
use super::width::PACKED;
use super::{EncodedColumn, Encoding, chunks, compressed};
use crate::Error;

/// Cascades a blob of the first stage in place. Returns whether it needs format version 5; otherwise it is unchanged.
pub(crate) fn cascade(encoding: Encoding, ty: &DataType, rows: usize, blob: &mut Vec<u8>) -> crate::Result<bool> {
    let original = Buffer::from_vec(std::mem::take(blob));
    let cascaded = rewrite(encoding, ty, rows, &original).map_err(Error::Invalid)?;
    let is_cascaded = cascaded.is_some() || has_short_groups(encoding, rows, &original).map_err(Error::Invalid)?;
    *blob = cascaded.unwrap_or_else(|| original.into_vec().unwrap_or_else(|shared| shared.to_vec()));
    Ok(is_cascaded)
}

fn has_short_groups(encoding: Encoding, rows: usize, blob: &Buffer) -> Result<bool, String> {
    if !matches!(encoding, Encoding::Lz4 | Encoding::Zstd) {
        return Ok(false);
    }
    let mut reader = Reader::new(blob.clone());
    Nulls::open(&mut reader, rows)?;
    compressed::has_short_groups(&mut reader)
}

fn rewrite(encoding: Encoding, ty: &DataType, rows: usize, blob: &Buffer) -> Result<Option<Vec<u8>>, String> {
    use Encoding as E;
    // These are read in place, and their values outweigh their other sections.
    if matches!(encoding, E::Plain | E::Fsst | E::Uuid | E::Nested | E::Struct | E::Shredded) {
        return Ok(None);
    }
    let mut sections = Rewriter { reader: Reader::new(blob.clone()), out: Vec::new(), done: 0 };
    sections.nulls(rows)?;
    // The encoding's own reader finds the parts.
    let open = |payload: &mut Reader| Body::open(encoding, payload, ty, kind_of(ty)?, rows, Vec::new());
    for (start, part) in sections.reader.lazy().parts_of(open)? {
        sections.reader.take(start - sections.reader.position())?;
        match part {
            Part::Packed { values } => sections.packed(values)?,
            Part::Child => sections.entries(ty)?,
        }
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

    fn entries(&mut self, ty: &DataType) -> Result<(), String> {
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
        Ok(())
    }
}
