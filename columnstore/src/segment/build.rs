//! Building a segment file from rows in memory.

use std::io::Write;
use std::path::Path;

use arrow::array::ArrayRef;
use arrow::buffer::Buffer;
use rayon::prelude::*;

use super::FileFingerprint;
use super::column::Column;
use super::file::{Blob, SegmentWriter};
use super::footer::{ColumnFooter, encode_footer};
use super::heap_column::HeapColumn;
use crate::definition::{BitmapIndex, ColumnDef};
use crate::disk::{Disk, DiskFile};
use crate::encoding::{Encoded, Encoding, encode, encode_as};
use crate::index::bitmap_index::{AUTO_ROWS, AUTO_VALUES, DECLARED_VALUES, build as build_index, estimate_bytes};
use crate::index::summary::{Summary, summarize};
use crate::index::zone::encode_blocks;
use crate::{BLOCK_ROWS, Result};

/// A segment file that is written but may not be on disk yet.
pub(crate) struct BuiltSegment {
    pub(crate) file: Box<dyn DiskFile>,
    pub(crate) written: FileFingerprint,
}

struct BuiltColumn {
    footer: ColumnFooter,
    data: Vec<u8>,
    block_zones: Vec<u8>,
    bitmap_index: Vec<u8>,
}

/// Encodes the columns (of equal length and canonical types), in parallel, and writes the file.
pub(crate) fn build_segment(
    disk: &dyn Disk,
    path: &Path,
    definitions: &[ColumnDef],
    columns: &[ArrayRef],
) -> Result<BuiltSegment> {
    let built: Vec<Result<BuiltColumn>> = definitions
        .par_iter()
        .zip(columns)
        .with_max_len(1)
        .map(|(definition, column)| stoa_scheduler::step(|| build_column(definition, column)))
        .collect();
    let (buffered, written) = write_columns(SegmentWriter::create(disk, path)?, built, columns)?;
    let file = buffered.into_inner().map_err(|e| crate::error::io_error(path)(e.into_error()))?;
    Ok(BuiltSegment { file: file.0, written })
}

fn write_columns<W: Write>(
    mut writer: SegmentWriter<W>,
    built: Vec<Result<BuiltColumn>>,
    columns: &[ArrayRef],
) -> Result<(W, FileFingerprint)> {
    let rows = columns.first().map_or(0, |c| c.len());
    let mut footers = Vec::with_capacity(built.len());
    for column in built {
        let mut column = column?;
        column.footer.data = writer.blob(&column.data)?;
        column.footer.block_zones = writer.blob(&column.block_zones)?;
        column.footer.bitmap_index = writer.blob(&column.bitmap_index)?;
        footers.push(column.footer);
    }
    writer.finish(&encode_footer(rows, &footers))
}

/// Encodes a column of rows in memory: plain values, zone maps, no bitmap index.
pub(super) fn build_in_memory(column: &ArrayRef) -> Result<HeapColumn> {
    let summary = summarize(column, 0);
    let encoded = match encode_as(Encoding::Plain, column)? {
        Some(plain) => plain,
        None => encode(column)?,
    };
    let BuiltColumn { mut footer, data, block_zones, .. } = built(column, summary, encoded, Vec::new());
    (footer.data.length, footer.block_zones.length) = (data.len() as u64, block_zones.len() as u64);
    // The copies are aligned like the blobs of a file.
    let zones = (!block_zones.is_empty()).then(|| Buffer::from_slice_ref(block_zones));
    let column = Column::from_blobs(&footer, column.len(), Buffer::from_slice_ref(data), zones, None);
    Ok(HeapColumn { footer, column: column.map_err(crate::Error::Invalid)? })
}

fn build_column(definition: &ColumnDef, column: &ArrayRef) -> Result<BuiltColumn> {
    let rows = column.len();
    let most_codes = match definition.bitmap_index {
        BitmapIndex::Declared => DECLARED_VALUES,
        BitmapIndex::Auto if rows >= AUTO_ROWS => AUTO_VALUES,
        BitmapIndex::Auto | BitmapIndex::None => 0,
    };
    let summary = summarize(column, most_codes);
    stoa_scheduler::checkpoint();
    let Encoded { encoding, bytes: data } = encode(column)?;
    let bitmap_index = match &summary.codes {
        // Without a declaration, the writer adds an index only where it is small beside the column.
        Some(codes) if definition.bitmap_index == BitmapIndex::Declared || estimate_bytes(codes) * 2 <= data.len() => {
            build_index(column, codes)?.unwrap_or_default()
        }
        _ => Vec::new(),
    };
    Ok(built(column, summary, Encoded { encoding, bytes: data }, bitmap_index))
}

fn built(column: &ArrayRef, summary: Summary, encoded: Encoded, bitmap_index: Vec<u8>) -> BuiltColumn {
    let block_zones = if column.len() > BLOCK_ROWS { encode_blocks(&summary.blocks, &summary.space) } else { Vec::new() };
    let footer = ColumnFooter {
        ty: column.data_type().clone(),
        encoding: encoded.encoding,
        data: Blob::default(),
        block_zones: Blob::default(),
        bitmap_index: Blob::default(),
        distinct: summary.sketch.estimate(),
        sketch: summary.sketch,
        frequent: summary.frequent,
        zone: summary.zone,
        raw_bytes: summary.raw_bytes,
    };
    BuiltColumn { footer, data: encoded.bytes, block_zones, bitmap_index }
}
