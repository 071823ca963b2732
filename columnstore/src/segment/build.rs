//! Building a segment file from rows in memory.

use std::io::Write;
use std::path::Path;
use std::sync::OnceLock;

use arrow::array::{ArrayRef, AsArray};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;
use rayon::prelude::*;

use super::FileFingerprint;
use super::column::Column;
use super::file::{Blob, SegmentWriter};
use super::footer::{ColumnFooter, encode_footer, required_version};
use super::heap_column::HeapColumn;
use super::sketch::FooterSketch;
use crate::Result;
use crate::definition::{BitmapIndex, ColumnDef};
use crate::disk::{Disk, DiskFile};
use crate::encoding::shredded::{Child, shred};
use crate::encoding::{
    Encoded, EncodedColumn, Encoding, cascade, encode, encode_for_cascade, encode_plain, encode_uuids, encode_validity,
};
use crate::index::bitmap_index::{AUTO_ROWS, AUTO_VALUES, DECLARED_VALUES, build as build_index, fits};
use crate::index::collated::CollatedSummary;
use crate::index::sketch::Sketch;
use crate::index::summary::{Summary, summarize, summarize_bounds, summarize_dictionary, summarize_unordered};
use crate::index::zone::encode_blocks;
use crate::values::nested::Parts;
use crate::version::{NATIVE_VERSION, VERSION_5};

/// With fewer documents, child columns cost more than they save.
const MIN_SHREDDED_ROWS: usize = crate::BLOCK_ROWS;
/// Documents that repeat this often are left to a dictionary, which evaluates paths once per entry.
const DOCUMENT_REPEATS: u64 = 256;

/// Smaller columns would save little, and are soon merged.
const MIN_CASCADED_ROWS: usize = 2 * crate::BLOCK_ROWS;

/// The encodings that a new segment may use.
#[derive(Clone, Copy)]
pub(crate) struct SegmentFormat {
    /// The highest format version that the file may require.
    pub(crate) version: u32,
    /// JSON is shredded even where that does not pay, for tests.
    pub(crate) always_shred: bool,
    /// Binary columns are not compressed, because they hold sketches, which are dense already.
    pub(crate) plain_binary: bool,
}

/// The first stage of encoding.
type Encoder = fn(&ArrayRef) -> Result<Encoded>;

impl SegmentFormat {
    fn cascades(self, rows: usize) -> bool {
        self.version >= VERSION_5 && rows >= MIN_CASCADED_ROWS
    }

    fn encoder(self, rows: usize) -> Encoder {
        if self.cascades(rows) { encode_for_cascade } else { encode }
    }
}

/// A segment file that is written but may not be on disk yet.
pub(crate) struct BuiltSegment {
    pub(crate) file: Box<dyn DiskFile>,
    pub(crate) written: FileFingerprint,
    /// The format version that it requires.
    pub(crate) version: u32,
}

pub(super) struct BuiltColumn {
    pub(super) footer: ColumnFooter,
    data: Vec<u8>,
    block_zones: Vec<u8>,
    bitmap_index: Vec<u8>,
    key_zones: Vec<u8>,
    children: Vec<BuiltColumn>,
}

/// Returns the column at a position, so that it needs to be in memory only while it is encoded.
pub(crate) type ColumnSource<'a> = &'a (dyn Fn(usize) -> Result<ArrayRef> + Sync);

/// Encodes the columns (of equal length and canonical types), in parallel, and writes the file. Each column is requested once.
pub(crate) fn build_segment(
    disk: &dyn Disk,
    path: &Path,
    definitions: &[ColumnDef],
    rows: usize,
    column: ColumnSource<'_>,
    format: SegmentFormat,
) -> Result<BuiltSegment> {
    let built: Vec<Result<BuiltColumn>> = definitions
        .par_iter()
        .enumerate()
        .with_max_len(1)
        .map(|(at, definition)| stoa_scheduler::step(|| cascaded(build_column(definition, &column(at)?, format)?, format)))
        .collect();
    let mut writer = SegmentWriter::create(disk, path)?;
    let footers: Vec<_> = built.into_iter().map(|column| write_column(&mut writer, column?)).collect::<Result<_>>()?;
    let footer = encode_footer(rows, &footers, &writer.page_checksums);
    let (buffered, written) = writer.finish(&footer)?;
    let file = buffered.into_inner().map_err(crate::error::io_error(path))?;
    Ok(BuiltSegment { file: file.0, written, version: required_version(&footers) })
}

/// Applies the second stage of encoding to a column and its children, if the format allows it.
fn cascaded(mut column: BuiltColumn, format: SegmentFormat) -> Result<BuiltColumn> {
    let (footer, data) = (&mut column.footer, &mut column.data);
    let rows = footer.zone.rows as usize;
    if format.cascades(rows) {
        stoa_scheduler::checkpoint();
        footer.is_cascaded = cascade(footer.encoding, &footer.ty, rows, data)?;
        column.children = column.children.into_iter().map(|child| cascaded(child, format)).collect::<Result<_>>()?;
    }
    Ok(column)
}

fn write_column(writer: &mut SegmentWriter<impl Write>, column: BuiltColumn) -> Result<ColumnFooter> {
    let mut footer = column.footer;
    footer.data = writer.blob(&column.data)?;
    footer.block_zones = writer.blob(&column.block_zones)?;
    footer.bitmap_index = writer.blob(&column.bitmap_index)?;
    if !column.key_zones.is_empty() {
        footer.key_zones = writer.blob(&column.key_zones)?;
    }
    footer.children = column.children.into_iter().map(|child| write_column(writer, child)).collect::<Result<_>>()?;
    Ok(footer)
}

/// Encodes a column of rows in memory: plain values and zone maps, but no sketch or bitmap index.
pub(super) fn build_in_memory(column: &ArrayRef) -> Result<HeapColumn> {
    let (encoded, children) = if let DataType::Struct(_) = column.data_type() {
        let fields = Parts::of(column)?.children.iter().map(build_in_memory).collect::<Result<_>>()?;
        (encode_validity(Encoding::Struct, column)?, fields)
    } else {
        (encode_plain(column)?, Vec::new())
    };
    let BuiltColumn { mut footer, data, block_zones, .. } = built(column, summarize_bounds(column), encoded, Vec::new());
    footer.distinct = footer.zone.rows - footer.zone.nulls;
    (footer.data.length, footer.block_zones.length) = (data.len() as u64, block_zones.len() as u64);
    footer.children = children.iter().map(|child| child.footer.clone()).collect();
    // The copies are aligned like the blobs of a file.
    let zones = (!block_zones.is_empty()).then(|| Buffer::from_slice_ref(block_zones));
    let fields: Vec<&Column> = children.iter().map(|child| &*child.column).collect();
    let column = Column::from_blobs(&footer, &fields, Buffer::from_slice_ref(data), zones, None);
    Ok(HeapColumn { footer, column: column.map_err(crate::Error::Invalid)?.into(), children, counts: OnceLock::new() })
}

fn build_column(definition: &ColumnDef, column: &ArrayRef, format: SegmentFormat) -> Result<BuiltColumn> {
    if format.plain_binary && definition.ty == DataType::Binary {
        return build_leaf(column, definition.bitmap_index, encode_plain);
    }
    if format.version >= NATIVE_VERSION && definition.is_uuid() {
        return build_leaf(column, definition.bitmap_index, encode_uuids);
    }
    if format.version >= NATIVE_VERSION
        && definition.is_json()
        && let Some(shredded) = build_shredded(column, definition.bitmap_index, format)?
    {
        return Ok(shredded);
    }
    let mut built = build_values(column, definition.bitmap_index, format.encoder(column.len()))?;
    if format.version >= VERSION_5
        && let Some((strings, collation)) = column.as_string_view_opt().zip(definition.collation())
    {
        let (summary, key_zones) = CollatedSummary::of(strings, collation);
        (built.footer.collated, built.key_zones) = (Some(Box::new(summary)), key_zones);
    }
    Ok(built)
}

/// Builds a JSON column whose frequent paths are child columns; `None` if text suits it better.
fn build_shredded(column: &ArrayRef, index: BitmapIndex, format: SegmentFormat) -> Result<Option<BuiltColumn>> {
    let (count, always) = (column.len() - column.null_count(), format.always_shred);
    let Some(documents) = column.as_string_view_opt().filter(|_| always || count >= MIN_SHREDDED_ROWS) else { return Ok(None) };
    let parent = build_leaf(column, index, |column| encode_validity(Encoding::Shredded, column))?;
    if !always && parent.footer.distinct * DOCUMENT_REPEATS <= count as u64 {
        return Ok(None);
    }
    let Some(children) = shred(documents)? else { return Ok(None) };
    let build = |Child { values, is_typed }| {
        let encode = format.encoder(values.len());
        let mut child =
            if is_typed { build_leaf(&values, index, encode)? } else { build_parent(&values, encode(&values)?, vec![]) };
        // The paths of different segments are unrelated, so their sketches are never merged.
        child.footer.sketch = FooterSketch::Built(Sketch::default());
        Ok(child)
    };
    let children = children.into_par_iter().with_max_len(1).map(|child| stoa_scheduler::step(|| build(child)));
    Ok(Some(BuiltColumn { children: children.collect::<Result<_>>()?, ..parent }))
}

/// Builds a column with the best encoding. The fields of a struct become child columns.
fn build_values(column: &ArrayRef, index: BitmapIndex, encode: Encoder) -> Result<BuiltColumn> {
    if !matches!(column.data_type(), DataType::Struct(_)) {
        return build_leaf(column, index, encode);
    }
    let fields = Parts::of(column)?.children.iter().map(|field| build_values(field, index, encode)).collect::<Result<_>>()?;
    Ok(build_parent(column, encode_validity(Encoding::Struct, column)?, fields))
}

/// Builds a column that has children, and no bounds of its own.
pub(super) fn build_parent(column: &ArrayRef, encoded: Encoded, children: Vec<BuiltColumn>) -> BuiltColumn {
    BuiltColumn { children, ..built(column, summarize_unordered(column), encoded, Vec::new()) }
}

fn build_leaf(column: &ArrayRef, index: BitmapIndex, encode: Encoder) -> Result<BuiltColumn> {
    let rows = column.len();
    let most_codes = match index {
        BitmapIndex::Declared => DECLARED_VALUES,
        BitmapIndex::Auto if rows >= AUTO_ROWS => AUTO_VALUES,
        BitmapIndex::Auto | BitmapIndex::None => 0,
    };
    let Encoded { encoding, bytes: data } = encode(column)?;
    stoa_scheduler::checkpoint();
    let summary = if encoding == Encoding::Dictionary && *column.data_type() == DataType::Utf8View {
        // Unpacking the codes costs less than hashing and comparing every string again.
        let coded = EncodedColumn::open(encoding, column.data_type(), rows, Buffer::from_slice_ref(&data));
        summarize_dictionary(coded.map_err(crate::Error::Invalid)?.read(0, rows, None)?.as_dictionary(), most_codes)
    } else {
        summarize(column, most_codes)
    };
    let bitmap_index = match &summary.codes {
        // Without a declaration, the writer adds an index only where it is small beside the column.
        Some(codes) if index == BitmapIndex::Declared || fits(codes, data.len() / 2) => {
            build_index(column, codes)?.unwrap_or_default()
        }
        _ => Vec::new(),
    };
    Ok(built(column, summary, Encoded { encoding, bytes: data }, bitmap_index))
}

fn built(column: &ArrayRef, summary: Summary, encoded: Encoded, bitmap_index: Vec<u8>) -> BuiltColumn {
    let block_zones = if summary.blocks.len() > 1 { encode_blocks(&summary.blocks, &summary.space) } else { Vec::new() };
    let footer = ColumnFooter {
        ty: column.data_type().clone(),
        encoding: encoded.encoding,
        is_cascaded: false,
        data: Blob::default(),
        block_zones: Blob::default(),
        bitmap_index: Blob::default(),
        key_zones: Blob::default(),
        collated: None,
        distinct: summary.sketch.estimate(),
        sketch: FooterSketch::Built(summary.sketch),
        frequent: summary.frequent,
        zone: summary.zone,
        raw_bytes: summary.raw_bytes,
        children: Vec::new(),
    };
    BuiltColumn { footer, data: encoded.bytes, block_zones, bitmap_index, key_zones: Vec::new(), children: Vec::new() }
}
