//! The footer of a segment: the type, blobs and statistics of each column.

use std::hash::{DefaultHasher, Hash, Hasher};

use arrow::datatypes::DataType;
use capnp::message::{Builder, ReaderOptions};
use stoa_schema::segment_capnp::{blob, bounds, collated_summary, column, segment_footer};
use stoa_types::Collation;

use super::file::Blob;
use super::sketch::FooterSketch;
use crate::Datum;
use crate::disk::paged::{PagedBlob, offset_in, page_checksum_bytes};
use crate::encoding::Encoding;
use crate::index::alphabet::Alphabet;
use crate::index::collated::CollatedSummary;
use crate::index::frequent::Frequent;
use crate::index::zone::Zone;
use crate::values::types::{MAX_DEPTH, read_type, write_type};

/// Added to the encoding tag of a cascaded column, so that older releases refuse the file.
const CASCADED: u8 = 0x80;

/// The footer's entry of one column.
#[derive(Clone, Debug)]
pub(crate) struct ColumnFooter {
    pub(crate) ty: DataType,
    pub(crate) encoding: Encoding,
    /// Whether some sections of the data are compressed further.
    pub(crate) is_cascaded: bool,
    pub(crate) data: Blob,
    pub(crate) block_zones: Blob,
    pub(crate) bitmap_index: Blob,
    /// The block zone maps of the collation keys.
    pub(crate) key_zones: Blob,
    pub(crate) collated: Option<Box<CollatedSummary>>,
    pub(crate) zone: Zone,
    pub(crate) distinct: u64,
    pub(crate) sketch: FooterSketch,
    pub(crate) frequent: Frequent,
    pub(crate) raw_bytes: u64,
    pub(crate) children: Vec<ColumnFooter>,
}

impl ColumnFooter {
    fn own_blobs(&self) -> [Blob; 4] {
        [self.data, self.block_zones, self.bitmap_index, self.key_zones]
    }

    /// Its blobs and those of its descendants, in the order of the file.
    pub(crate) fn blobs(&self) -> Vec<Blob> {
        self.own_blobs().into_iter().chain(self.children.iter().flat_map(ColumnFooter::blobs)).collect()
    }

    /// The bytes of the file that contain those blobs.
    pub(crate) fn extent(&self) -> std::ops::Range<u64> {
        let own = self.own_blobs().into_iter().map(|blob| blob.offset.saturating_add(blob.length));
        self.data.offset..own.chain(self.children.last().map(|last| last.extent().end)).max().unwrap_or(0)
    }

    /// The sizes of the values, block zone maps and bitmap indexes, including those of its descendants.
    pub(crate) fn sizes(&self) -> [u64; 3] {
        let add = |sum: [u64; 3], child: [u64; 3]| std::array::from_fn(|at| sum[at].saturating_add(child[at]));
        let [data, zones, index, key_zones] = self.own_blobs().map(|blob| blob.length);
        self.children.iter().map(ColumnFooter::sizes).fold([data, zones.saturating_add(key_zones), index], add)
    }

    /// The format version that reading it requires.
    pub(crate) fn version(&self) -> u32 {
        if self.is_cascaded {
            return crate::version::VERSION_5;
        }
        let of_zones = if self.key_zones.length > 0 { crate::version::VERSION_5 } else { 0 };
        self.encoding.version().max(of_zones).max(required_version(&self.children))
    }

    /// Estimates its heap memory, with the page state of its blobs.
    pub(super) fn heap_bytes(&self) -> usize {
        /// The allocations for a type, a sketch and an open column.
        const SMALL_PARTS: usize = 256;
        let zones = std::iter::once(&self.zone).chain(self.collated.iter().map(|summary| &summary.zone));
        let bounds = zones.flat_map(|zone| zone.min.iter().chain(&zone.max));
        let bounds = bounds.map(|bound| if let Datum::Bytes(bytes) = bound { bytes.len() } else { 0 });
        let blobs = self.own_blobs().into_iter().filter(|blob| blob.length > 0).map(|blob| PagedBlob::heap_bytes(blob.length));
        let children = self.children.iter().map(|child| size_of::<ColumnFooter>() + child.heap_bytes());
        SMALL_PARTS + self.collated.as_deref().map_or(0, size_of_val) + bounds.chain(blobs).chain(children).sum::<usize>()
    }

    /// A hash of all fields, which shows whether an entry that is decoded again is still the verified one.
    pub(super) fn digest(&self) -> u32 {
        let ColumnFooter { ty, encoding, is_cascaded, collated, zone, distinct, sketch, frequent, raw_bytes, children, .. } =
            self;
        let mut state = DefaultHasher::new();
        (ty, encoding, is_cascaded, self.own_blobs(), distinct, sketch.identity(), raw_bytes).hash(&mut state);
        (frequent.first, frequent.tenth, children.len(), collated.is_some()).hash(&mut state);
        hash_zone(zone, &mut state);
        if let Some(CollatedSummary { collation, zone, extremes, alphabet }) = collated.as_deref() {
            (collation, extremes, alphabet).hash(&mut state);
            hash_zone(zone, &mut state);
        }
        children.iter().for_each(|child| child.digest().hash(&mut state));
        state.finish() as u32
    }
}

fn hash_zone(Zone { min, max, exact, nulls, rows }: &Zone, state: &mut DefaultHasher) {
    (exact, nulls, rows).hash(state);
    for bound in [min, max] {
        bound.as_ref().map(std::mem::discriminant).hash(state);
        match bound {
            Some(Datum::Int(value)) => value.hash(state),
            Some(Datum::Float(value)) => value.to_bits().hash(state),
            Some(Datum::Bytes(value)) => value.hash(state),
            None => {}
        }
    }
}

/// The format version that reading these columns requires.
pub(crate) fn required_version(columns: &[ColumnFooter]) -> u32 {
    columns.iter().map(ColumnFooter::version).fold(crate::version::BASE_VERSION, u32::max)
}

/// The footer's bytes.
pub(crate) fn encode_footer(rows: usize, columns: &[ColumnFooter], page_checksums: &[u8]) -> Vec<u8> {
    let mut message = Builder::new_default();
    let mut footer = message.init_root::<segment_footer::Builder<'_>>();
    footer.set_rows(rows as u64);
    write_columns(columns, rows as u64, page_checksums, footer.init_columns(columns.len() as u32));
    capnp::serialize::write_message_to_words(&message)
}

fn write_columns(
    columns: &[ColumnFooter],
    rows: u64,
    page_checksums: &[u8],
    mut list: capnp::struct_list::Builder<'_, column::Owned>,
) {
    for (i, from) in columns.iter().enumerate() {
        let mut to = list.reborrow().get(i as u32);
        write_type(&from.ty, to.reborrow().init_type());
        to.set_encoding(from.encoding.tag() | if from.is_cascaded { CASCADED } else { 0 });
        write_blob(from.data, page_checksums, to.reborrow().init_data());
        write_blob(from.block_zones, page_checksums, to.reborrow().init_block_zones());
        write_blob(from.bitmap_index, page_checksums, to.reborrow().init_bitmap_index());
        to.set_nulls(from.zone.nulls);
        write_bounds(&from.zone, to.reborrow().init_bounds());
        to.set_distinct(from.distinct);
        to.set_sketch(&from.sketch.read(|| None).unwrap_or_default().to_bytes());
        to.set_most_frequent(from.frequent.first as u32);
        to.set_tenth_frequent(from.frequent.tenth as u32);
        to.set_raw_bytes(from.raw_bytes);
        to.set_rows(if from.zone.rows == rows { 0 } else { from.zone.rows as u32 });
        if let Some(summary) = &from.collated {
            let mut to = to.reborrow().init_collated();
            write_blob(from.key_zones, page_checksums, to.reborrow().init_block_zones());
            write_collated(summary, to);
        }
        if !from.children.is_empty() {
            write_columns(&from.children, from.zone.rows, page_checksums, to.init_children(from.children.len() as u32));
        }
    }
}

fn write_collated(from: &CollatedSummary, mut to: collated_summary::Builder<'_>) {
    to.set_collation(from.collation.id());
    to.set_least_row(from.extremes[0]);
    to.set_greatest_row(from.extremes[1]);
    to.set_printable(from.alphabet.printable);
    to.set_letters(from.alphabet.letters);
    to.set_padded(from.alphabet.padded);
    to.set_aliased_low(from.alphabet.aliased as u64);
    to.set_aliased_high((from.alphabet.aliased >> 64) as u64);
    write_bounds(&from.zone, to.init_bounds());
}

fn write_blob(from: Blob, page_checksums: &[u8], mut to: blob::Builder<'_>) {
    to.set_offset(from.offset);
    to.set_length(from.length);
    to.set_checksum(from.checksum);
    if let Some(own) = from.page_checksums() {
        to.set_pages(&page_checksums[own]);
    }
}

fn write_bounds(zone: &Zone, mut to: bounds::Builder<'_>) {
    match (&zone.min, &zone.max) {
        (Some(Datum::Int(min)), Some(Datum::Int(max))) => {
            let mut integer = to.init_integer();
            integer.set_min_low(*min as u64);
            integer.set_min_high((min >> 64) as i64);
            integer.set_max_low(*max as u64);
            integer.set_max_high((max >> 64) as i64);
        }
        (Some(Datum::Float(min)), Some(Datum::Float(max))) => {
            let mut float = to.init_float();
            float.set_min(*min);
            float.set_max(*max);
        }
        (Some(Datum::Bytes(min)), max) => {
            let mut bytes = to.init_bytes();
            bytes.set_min(min);
            bytes.set_min_exact(zone.exact);
            bytes.set_max_exact(zone.exact);
            match max {
                Some(Datum::Bytes(max)) => bytes.set_max(max),
                _ => bytes.set_max_unbounded(true),
            }
        }
        _ => to.set_none(()),
    }
}

/// Reads a footer; `Err` describes the damage.
pub(crate) fn decode_footer(bytes: &[u8]) -> Result<(u64, Vec<ColumnFooter>), String> {
    // The bytes may be mapped, so a copy is parsed. Positions in it are those in the footer.
    decode_columns(&arrow::buffer::Buffer::from_slice_ref(bytes), 0..u32::MAX)
}

/// Reads the entry of one column in place, if it still has the [digest](ColumnFooter::digest) that it had in the verified footer.
pub(super) fn decode_column(bytes: &[u8], at: usize, digest: u32) -> Option<ColumnFooter> {
    decode_columns(bytes, at as u32..at as u32 + 1).ok()?.1.pop().filter(|column| column.digest() == digest)
}

fn decode_columns(bytes: &[u8], wanted: std::ops::Range<u32>) -> Result<(u64, Vec<ColumnFooter>), String> {
    let damaged = |e: capnp::Error| format!("its footer cannot be read ({e})");
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(bytes.len().saturating_mul(2))).nesting_limit(2 * MAX_DEPTH as i32);
    let message = capnp::serialize::read_message_from_flat_slice(&mut &*bytes, options).map_err(damaged)?;
    let footer = message.get_root::<segment_footer::Reader<'_>>().map_err(damaged)?;
    let (rows, columns) = (footer.get_rows(), footer.get_columns().map_err(damaged)?);
    let read =
        (wanted.start..wanted.end.min(columns.len())).map(|at| read_column(columns.get(at), rows, bytes).map_err(damaged)?);
    Ok((rows, read.collect::<Result<_, String>>()?))
}

/// The outer error is the message's, the inner one the content's.
fn read_column(from: column::Reader<'_>, rows: u64, footer: &[u8]) -> capnp::Result<Result<ColumnFooter, String>> {
    let Some(encoding) = Encoding::from_tag(from.get_encoding() & !CASCADED) else {
        return Ok(Err(format!("unknown encoding {}", from.get_encoding())));
    };
    let Some(sketch) = FooterSketch::within(footer, from.get_sketch()?) else {
        return Ok(Err("its distinct-count sketch is invalid".into()));
    };
    let ty = match read_type(from.get_type()?) {
        Ok(ty) => ty,
        Err(what) => return Ok(Err(what)),
    };
    let nulls = from.get_nulls();
    if nulls > rows {
        return Ok(Err(format!("{nulls} NULLs in {rows} rows")));
    }
    let mut children = Vec::new();
    for child in from.get_children()? {
        let rows = if child.get_rows() == 0 { rows } else { child.get_rows().into() };
        match read_column(child, rows, footer)? {
            _ if rows > crate::MAX_SEGMENT_ROWS as u64 => return Ok(Err(format!("a child column of {rows} rows"))),
            Ok(child) => children.push(child),
            Err(what) => return Ok(Err(what)),
        }
    }
    let collated = read_collated(from.get_collated()?, nulls, rows)?.filter(|_| ty == DataType::Utf8View);
    Ok(Ok(ColumnFooter {
        ty,
        encoding,
        is_cascaded: from.get_encoding() & CASCADED != 0,
        data: read_blob(from.get_data()?, footer),
        block_zones: read_blob(from.get_block_zones()?, footer),
        bitmap_index: read_blob(from.get_bitmap_index()?, footer),
        key_zones: read_blob(from.get_collated()?.get_block_zones()?, footer),
        collated,
        zone: read_bounds(from.get_bounds()?, nulls, rows)?,
        distinct: from.get_distinct(),
        sketch,
        frequent: Frequent { first: from.get_most_frequent().into(), tenth: from.get_tenth_frequent().into() },
        raw_bytes: from.get_raw_bytes(),
        children,
    }))
}

fn read_collated(from: collated_summary::Reader<'_>, nulls: u64, rows: u64) -> capnp::Result<Option<Box<CollatedSummary>>> {
    let Some(collation) = Collation::from_id(from.get_collation()) else { return Ok(None) };
    let aliased = u128::from(from.get_aliased_high()) << 64 | u128::from(from.get_aliased_low());
    let alphabet = Alphabet { printable: from.get_printable(), letters: from.get_letters(), padded: from.get_padded(), aliased };
    let (zone, extremes) = (read_bounds(from.get_bounds()?, nulls, rows)?, [from.get_least_row(), from.get_greatest_row()]);
    Ok(extremes
        .iter()
        .all(|row| u64::from(*row) < rows)
        .then(|| Box::new(CollatedSummary { collation, zone, extremes, alphabet })))
}

fn read_blob(from: blob::Reader<'_>, footer: &[u8]) -> Blob {
    let pages = from.get_pages().ok().filter(|pages| pages.len() == page_checksum_bytes(from.get_length()));
    let pages = pages.and_then(|pages| u32::try_from(offset_in(footer, pages)?).ok());
    Blob { offset: from.get_offset(), length: from.get_length(), checksum: from.get_checksum(), pages }
}

fn read_bounds(from: bounds::Reader<'_>, nulls: u64, rows: u64) -> capnp::Result<Zone> {
    let joined = |low: u64, high: i64| Datum::Int(i128::from(high) << 64 | i128::from(low));
    let (min, max, exact) = match from.which()? {
        bounds::None(()) => (None, None, nulls == rows),
        bounds::Integer(i) => {
            let min = joined(i.get_min_low(), i.get_min_high());
            (Some(min), Some(joined(i.get_max_low(), i.get_max_high())), true)
        }
        bounds::Float(f) => (Some(Datum::Float(f.get_min())), Some(Datum::Float(f.get_max())), true),
        bounds::Bytes(b) => {
            let max = if b.get_max_unbounded() { None } else { Some(Datum::Bytes(b.get_max()?.to_vec())) };
            (Some(Datum::Bytes(b.get_min()?.to_vec())), max, b.get_min_exact() && b.get_max_exact())
        }
    };
    Ok(Zone { min, max, exact, nulls, rows })
}
