//! Encoding selection by cost: the size of every candidate, known exactly for numbers and from samples for strings, times a
//! penalty for the cost of reading.

use std::borrow::Cow;
use std::cell::LazyCell;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::Float64Type;
use hashbrown::HashSet;

use super::compressed::{self, Codec, Grouping};
use super::condition::Kind;
use super::nulls::Nulls;
use super::residual::Residuals;
use super::values::{Keys, filled, keys, lengths, residuals, strings, strings_of};
use super::width::PACKED;
use super::{Encoded, Encoding, bitpacked, constant, delta, dictionary, float, fsst, nested, packed, plain, runlength, uuid};
use crate::{Error, Result};

/// A dictionary has no more entries.
const DICTIONARY_LIMIT: usize = 1 << 16;

/// From this many bytes in a segment, strings of 32 bytes or more are worth compressing even if their blocks are not cached.
const BULKY: usize = 16 << 20;
/// Other strings are compressed by block from this many bytes.
const MIN_COMPRESSED: usize = 64 << 10;
/// Their blocks have at most this many bytes on average, because a lookup decompresses one.
const MAX_BLOCK_BYTES: usize = 512 << 10;

/// Whether `bytes` that expand into `values` values are better than `rival` bytes that are read in place. Besides its weight,
/// an expansion costs half a bit per value, and 256 bytes to set up.
pub(super) fn expansion_pays(bytes: usize, values: usize, rival: usize) -> bool {
    (bytes as f64 * weight(Encoding::Zstd)) as usize + values / 16 + 256 < rival
}

/// What a byte of an encoding weighs against a byte of bit-packing: how much smaller it must be before its slower reading pays.
fn weight(encoding: Encoding) -> f64 {
    match encoding {
        Encoding::Plain => 0.95,
        Encoding::Constant
        | Encoding::BitPacked
        | Encoding::Fsst
        | Encoding::Nested
        | Encoding::Struct
        | Encoding::Shredded
        | Encoding::Uuid => 1.0,
        Encoding::Dictionary => 1.2,
        Encoding::ScaledFloat => 1.1,
        // A step at a time, and no row without those before it: for keys that are all but consecutive.
        Encoding::Delta => 6.0,
        Encoding::RunLength => 1.5,
        // One row costs a block. TPC-H comments and log messages gain up to 1.5, and are searched much faster with FSST.
        Encoding::Lz4 | Encoding::Zstd => 1.5,
    }
}

/// A blob: NULLs and payload.
fn blob(array: &ArrayRef, encoding: Encoding, write: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<Encoded> {
    let mut bytes = Vec::new();
    Nulls::write(array.nulls(), &mut bytes);
    write(&mut bytes)?;
    Ok(Encoded { encoding, bytes })
}

fn kind_of(array: &ArrayRef) -> Result<Kind> {
    let rows = array.len();
    if rows == 0 || rows > 1 << 20 {
        return Err(Error::Invalid(format!("invalid segment size of {rows} rows")));
    }
    Kind::of(array.data_type()).ok_or_else(|| Error::Invalid(format!("a column cannot be of type {}", array.data_type())))
}

/// Encodes with the best encoding.
pub(super) fn encode(array: &ArrayRef) -> Result<Encoded> {
    encode_grouped(array, Grouping::Blocks)
}

/// The same for a blob that goes on to [`super::cascade`], and so may need format version 5.
pub(crate) fn encode_for_cascade(array: &ArrayRef) -> Result<Encoded> {
    encode_grouped(array, Grouping::BySize)
}

fn encode_grouped(array: &ArrayRef, grouping: Grouping) -> Result<Encoded> {
    let kind = kind_of(array)?;
    if array.null_count() == array.len() {
        return blob(array, Encoding::Constant, |out| constant::write(array, 0, out));
    }
    let encoded = match kind {
        Kind::Bool => None,
        Kind::Nested => encode_as(Encoding::Nested, array)?,
        Kind::Int { .. } => integers(array)?,
        Kind::Float32 | Kind::Float64 => floats(array, kind)?,
        Kind::Utf8 | Kind::Binary => texts(array, grouping)?,
    };
    match encoded {
        Some(encoded) => Ok(encoded),
        None => match encode_as(Encoding::Constant, array)? {
            Some(encoded) => Ok(encoded),
            None => blob(array, Encoding::Plain, |out| plain::write(array, kind, out)),
        },
    }
}

/// Encodes any number of values without compression.
pub(crate) fn encode_plain(array: &ArrayRef) -> Result<Encoded> {
    match kind_of(&array.slice(0, array.len().min(1)))? {
        Kind::Nested => blob(array, Encoding::Nested, |out| nested::write(array, encode_plain, out)),
        kind => blob(array, Encoding::Plain, |out| plain::write(array, kind, out)),
    }
}

/// Encodes only the NULLs of a column whose values are in child columns.
pub(crate) fn encode_validity(encoding: Encoding, array: &ArrayRef) -> Result<Encoded> {
    blob(array, encoding, |_| Ok(()))
}

/// Encodes a UUID column: as a dictionary if that pays, otherwise as 16 bytes per row unless most rows are NULL.
pub(crate) fn encode_uuids(array: &ArrayRef) -> Result<Encoded> {
    let Some(fixed) = encode_as(Encoding::Uuid, array)? else { return encode(array) };
    let general = texts_repeat(array).then(|| encode(array)).transpose()?;
    Ok(general.filter(|general| general.bytes.len() < fixed.bytes.len()).unwrap_or(fixed))
}

/// Encodes with the given encoding; `None` if it does not fit the column.
pub(super) fn encode_as(encoding: Encoding, array: &ArrayRef) -> Result<Option<Encoded>> {
    let kind = kind_of(array)?;
    let fixed = !matches!(kind, Kind::Bool | Kind::Utf8 | Kind::Binary);
    match encoding {
        Encoding::Nested if kind == Kind::Nested => blob(array, encoding, |out| nested::write(array, encode, out)).map(Some),
        Encoding::Constant if array.len() == 1 => blob(array, encoding, |out| constant::write(array, 0, out)).map(Some),
        _ if kind == Kind::Nested => Ok(None),
        Encoding::Uuid => {
            let Some(payload) = uuid::payload(array) else { return Ok(None) };
            let mut encoded = encode_validity(encoding, array)?;
            encoded.bytes.extend(payload);
            Ok(Some(encoded))
        }
        Encoding::Plain => blob(array, encoding, |out| plain::write(array, kind, out)).map(Some),
        Encoding::Constant => {
            let is_constant = match array.as_boolean_opt() {
                Some(bits) => bits.true_count() == 0 || bits.false_count() == 0,
                None => runlength::count(&keys(array)?) == 1,
            };
            is_constant.then(|| constant_blob(array)).transpose()
        }
        Encoding::RunLength if fixed => {
            let ends = runlength::ends(&keys(array)?);
            let entries = runlength::encode_entries(array, &ends)?;
            blob(array, encoding, |out| runlength::write(&entries, &ends, out)).map(Some)
        }
        Encoding::Dictionary if kind != Kind::Bool => {
            let Some(distinct) = dictionary::distinct(&keys(array)?, DICTIONARY_LIMIT) else { return Ok(None) };
            let entries = dictionary::encode_entries(array, &distinct.rows)?;
            blob(array, encoding, |out| dictionary::write(&entries, &distinct, out)).map(Some)
        }
        Encoding::BitPacked => residuals(array).map(|r| bit_packed(array, &r)).transpose(),
        Encoding::Delta => {
            let Some(residuals) = residuals(array) else { return Ok(None) };
            let Some(steps) = delta::steps(&residuals) else { return Ok(None) };
            blob(array, encoding, |out| {
                delta::write(&residuals, &steps, out);
                Ok(())
            })
            .map(Some)
        }
        Encoding::ScaledFloat => scaled(array, kind)?.map(|s| scaled_float(array, &s)).transpose(),
        Encoding::Fsst => {
            let Some(values) = strings(array) else { return Ok(None) };
            blob(array, encoding, |out| fsst::write(&values, &fsst::train(&values), out)).map(Some)
        }
        Encoding::Lz4 | Encoding::Zstd => strings(array).map(|values| compress(array, encoding, &values, PACKED)).transpose(),
        Encoding::RunLength | Encoding::Dictionary | Encoding::Nested | Encoding::Struct | Encoding::Shredded => Ok(None),
    }
}

/// Encodes the [`strings`] of an array with LZ4 or zstd, in groups of so many rows.
pub(super) fn compress(array: &ArrayRef, encoding: Encoding, values: &[&[u8]], group: usize) -> Result<Encoded> {
    let codec = if encoding == Encoding::Lz4 { Codec::Lz4 } else { Codec::Zstd };
    blob(array, encoding, |out| compressed::write(codec, values, group, out))
}

/// Encodes a column whose values are all equal.
fn constant_blob(array: &ArrayRef) -> Result<Encoded> {
    let row = array.nulls().and_then(|n| n.valid_indices().next()).unwrap_or(0);
    blob(array, Encoding::Constant, |out| constant::write(array, row, out))
}

fn bit_packed(array: &ArrayRef, residuals: &Residuals) -> Result<Encoded> {
    blob(array, Encoding::BitPacked, |out| {
        bitpacked::write(residuals, out);
        Ok(())
    })
}

fn scaled(array: &ArrayRef, kind: Kind) -> Result<Option<float::Scaled>> {
    if kind != Kind::Float64 {
        return Ok(None);
    }
    Ok(float::scale(&filled(Cow::Borrowed(&array.as_primitive::<Float64Type>().values()[..]), array.nulls())))
}

fn scaled_float(array: &ArrayRef, scaled: &float::Scaled) -> Result<Encoded> {
    blob(array, Encoding::ScaledFloat, |out| {
        float::write(scaled, out);
        Ok(())
    })
}

/// Entries of another encoding: small, decoded when the column is opened.
pub(super) fn encode_entries(array: &ArrayRef) -> Result<Encoded> {
    let kind = kind_of(array)?;
    if kind == Kind::Nested {
        return encode_plain(array);
    }
    let without_nulls = |encoding, write: &dyn Fn(&mut Vec<u8>) -> Result<()>| {
        let mut bytes = vec![0];
        write(&mut bytes)?;
        Ok::<_, Error>(Encoded { encoding, bytes })
    };
    let plain = without_nulls(Encoding::Plain, &|out| plain::write(array, kind, out))?;
    let other = match kind {
        Kind::Int { .. } => residuals(array).map(|r| {
            without_nulls(Encoding::BitPacked, &|out| {
                bitpacked::write(&r, out);
                Ok(())
            })
        }),
        Kind::Utf8 | Kind::Binary if plain.bytes.len() > 16_384 => {
            strings(array).map(|v| without_nulls(Encoding::Fsst, &|out| fsst::write(&v, &fsst::train(&v), out)))
        }
        _ => None,
    };
    Ok(other.transpose()?.filter(|other| other.bytes.len() * 10 < plain.bytes.len() * 8).unwrap_or(plain))
}

/// Whether a sample looks as if there were few distinct values.
fn repeats<T: Copy + Eq + std::hash::Hash>(values: &[T]) -> bool {
    let step = (values.len() / 4096).max(1);
    let sample: HashSet<T> = values.iter().step_by(step).copied().collect();
    sample.len() * 5 <= values.len().div_ceil(step) * 3
}

fn few(keys: &Keys<'_>) -> bool {
    match keys {
        Keys::Narrow(values) => repeats(values),
        Keys::Wide(values) => repeats(values),
        Keys::Bytes(values) => repeats(values),
    }
}

/// The most values drawn from a column of strings to see whether they repeat.
const DRAWN: usize = 4096;

/// Whether a column of strings may have few enough distinct values for a dictionary: as many of the values drawn came before as do of
/// [`DICTIONARY_LIMIT`] values that are equally frequent. The places are random, since equal steps miss values that come round.
pub(super) fn texts_repeat(array: &ArrayRef) -> bool {
    let all = array.len();
    if all <= 2 * DRAWN {
        return strings(array).is_some_and(|values| repeats(&values));
    }
    let (mut place, mut drawn) = (0x5DEE_CE66_u64, vec![0u64; all.div_ceil(64)]);
    let mut draw = || {
        place = place.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let row = (((place >> 32) * all as u64) >> 32) as usize;
        drawn[row / 64] |= 1 << (row % 64);
        row
    };
    // Repeats grow with the square of the draws, so a short column needs fewer.
    let draws = DRAWN.min(10 * all.isqrt());
    let Some(values) = strings_of(array, (0..draws).map(|_| draw())) else { return false };
    let distinct: HashSet<&[u8]> = values.into_iter().collect();
    // A short column has many rows drawn twice, which proves nothing. A dictionary needs two rows per value, and those give twice
    // this many repeats among different rows.
    let rows = stoa_kernels::mask::popcount(&drawn);
    let least_repeats = rows * rows / (4 * all);
    rows - distinct.len() >= least_repeats && draws - distinct.len() >= draws * draws / (2 * DICTIONARY_LIMIT)
}

/// A candidate: its encoding, its size, and how to write it.
struct Candidates {
    best: Option<(f64, Encoding)>,
}

impl Candidates {
    fn offer(&mut self, encoding: Encoding, bytes: usize) {
        let score = bytes as f64 * weight(encoding);
        if self.best.is_none_or(|(best, _)| score < best) {
            self.best = Some((score, encoding));
        }
    }

    fn best(&self) -> Option<Encoding> {
        self.best.map(|(_, encoding)| encoding)
    }
}

/// Run-length and dictionary for any fixed-width type, offered if they may pay; what was built on the way is used.
fn by_value(array: &ArrayRef, keys: &Keys<'_>, rival: usize, candidates: &mut Candidates) -> Result<[Option<Encoded>; 2]> {
    let mut built = [None, None];
    if runlength::count(keys) * 8 <= array.len() {
        let ends = runlength::ends(keys);
        let entries = runlength::encode_entries(array, &ends)?;
        candidates.offer(Encoding::RunLength, runlength::size(&entries, &ends));
        if candidates.best() == Some(Encoding::RunLength) {
            built[0] = Some(blob(array, Encoding::RunLength, |out| runlength::write(&entries, &ends, out))?);
        }
    }
    if rival > array.len()
        && few(keys)
        && let Some(distinct) = dictionary::distinct(keys, DICTIONARY_LIMIT.min(array.len() / 2))
    {
        let entries = dictionary::encode_entries(array, &distinct.rows)?;
        candidates.offer(Encoding::Dictionary, dictionary::size(&entries, &distinct));
        if candidates.best() == Some(Encoding::Dictionary) {
            built[1] = Some(blob(array, Encoding::Dictionary, |out| dictionary::write(&entries, &distinct, out))?);
        }
    }
    Ok(built)
}

fn integers(array: &ArrayRef) -> Result<Option<Encoded>> {
    let mut candidates = Candidates { best: None };
    let kind = kind_of(array)?;
    let Kind::Int { bytes, .. } = kind else { return Ok(None) };
    candidates.offer(Encoding::Plain, bytes * array.len());
    let Some(mut residuals) = residuals(array) else {
        let [runs, dictionary] = by_value(array, &keys(array)?, bytes * array.len(), &mut candidates)?;
        return Ok(pick(&candidates, runs, dictionary));
    };
    if residuals.values.iter().all(|v| *v == 0) {
        return encode_as(Encoding::Constant, array);
    }
    let packed = bitpacked::size(&residuals);
    candidates.offer(Encoding::BitPacked, packed);
    let steps = delta::steps(&residuals);
    if let Some(steps) = &steps {
        candidates.offer(Encoding::Delta, delta::size(steps));
    }
    let keys = Keys::Narrow(std::mem::take(&mut residuals.values));
    let [runs, dictionary] = by_value(array, &keys, packed, &mut candidates)?;
    if let Keys::Narrow(values) = keys {
        residuals.values = values;
    }
    match (candidates.best(), steps) {
        (Some(Encoding::BitPacked), _) => bit_packed(array, &residuals).map(Some),
        (Some(Encoding::Delta), Some(steps)) => blob(array, Encoding::Delta, |out| {
            delta::write(&residuals, &steps, out);
            Ok(())
        })
        .map(Some),
        _ => Ok(pick(&candidates, runs, dictionary)),
    }
}

fn pick(candidates: &Candidates, runs: Option<Encoded>, dictionary: Option<Encoded>) -> Option<Encoded> {
    match candidates.best() {
        Some(Encoding::RunLength) => runs,
        Some(Encoding::Dictionary) => dictionary,
        _ => None,
    }
}

fn floats(array: &ArrayRef, kind: Kind) -> Result<Option<Encoded>> {
    let mut candidates = Candidates { best: None };
    let width = if kind == Kind::Float32 { 4 } else { 8 };
    candidates.offer(Encoding::Plain, width * array.len());
    let scaled = scaled(array, kind)?;
    let mut rival = width * array.len();
    if let Some(scaled) = &scaled {
        rival = rival.min(float::size(scaled));
        candidates.offer(Encoding::ScaledFloat, float::size(scaled));
    }
    let keys = keys(array)?;
    if runlength::count(&keys) == 1 {
        return Ok(None);
    }
    let [runs, dictionary] = by_value(array, &keys, rival, &mut candidates)?;
    match (candidates.best(), scaled) {
        (Some(Encoding::ScaledFloat), Some(scaled)) => scaled_float(array, &scaled).map(Some),
        _ => Ok(pick(&candidates, runs, dictionary)),
    }
}

/// Some blocks from all over a column of strings, which predict its compressed size.
struct Sample<'a> {
    blocks: Vec<Vec<&'a [u8]>>,
    /// The bytes of all strings of the column, and of their lengths.
    total: usize,
    framing: usize,
    /// The rows that are compressed together.
    group: usize,
}

impl<'a> Sample<'a> {
    /// `None` unless the array has strings.
    fn of(array: &'a ArrayRef, grouping: Grouping) -> Option<Sample<'a>> {
        let (rows, lengths) = (array.len(), lengths(array)?);
        let starts = (0..rows).step_by(PACKED * rows.div_ceil(PACKED).div_ceil(4));
        let blocks = starts.map(|start| strings_of(array, start..rows.min(start + PACKED))).collect::<Option<_>>()?;
        let total = lengths.iter().sum::<u64>() as usize;
        Some(Sample { blocks, total, framing: packed::size(&lengths, true), group: grouping.rows(rows, total) })
    }

    fn sum(&self, size: impl Fn(&[u8]) -> usize) -> usize {
        self.blocks.iter().flatten().map(|value| size(value)).sum()
    }

    fn has_small_blocks(&self) -> bool {
        self.sum(<[u8]>::len) <= self.blocks.len() * MAX_BLOCK_BYTES
    }

    fn extrapolate(&self, stored: usize) -> usize {
        (stored as f64 / self.sum(<[u8]>::len).max(1) as f64 * self.total as f64) as usize + self.framing
    }

    /// The size of the column with FSST, given that of the sampled strings.
    fn fsst_size(&self, stored: usize) -> usize {
        self.extrapolate(stored + self.blocks.len() * 4 * PACKED / fsst::GROUP)
    }

    fn compressed_size(&self, codec: Codec) -> Result<usize> {
        let groups = self.blocks.iter().flat_map(|block| block.chunks(self.group));
        let sizes = groups.map(|group| Ok(compressed::block(codec, group)?.len()));
        Ok(self.extrapolate(sizes.sum::<Result<usize>>()?))
    }
}

/// The strings of a dictionary with zstd, if that pays against `rival` bytes. Entries of this encoding need format version 5.
pub(super) fn compress_entries(array: &ArrayRef, rival: usize) -> Result<Option<Encoded>> {
    let Some(sample) = Sample::of(array, Grouping::Blocks) else { return Ok(None) };
    let pays = |bytes: usize| expansion_pays(bytes, array.len(), rival);
    if !sample.has_small_blocks() || !pays(sample.compressed_size(Codec::Zstd)?) {
        return Ok(None);
    }
    Ok(encode_as(Encoding::Zstd, array)?.filter(|encoded| pays(encoded.bytes.len())))
}

/// The distinct values among the [`strings`] of an array, if they are few enough for a dictionary.
fn distinct_texts(array: &ArrayRef) -> Result<Option<dictionary::Distinct>> {
    let limit = DICTIONARY_LIMIT.min(array.len().div_ceil(2));
    Ok(match array.as_string_view_opt() {
        _ if !texts_repeat(array) => None,
        Some(strings) => dictionary::distinct_strings(strings, limit),
        None => dictionary::distinct(&keys(array)?, limit),
    })
}

fn texts(array: &ArrayRef, grouping: Grouping) -> Result<Option<Encoded>> {
    let distinct = distinct_texts(array)?;
    if distinct.as_ref().is_some_and(|distinct| distinct.rows.len() == 1) {
        return constant_blob(array).map(Some);
    }
    let Some(sample) = Sample::of(array, grouping) else { return Ok(None) };
    // A dictionary needs only the sample.
    let values = LazyCell::new(|| strings(array).unwrap_or_default());
    let plain_size = sample.total + sample.framing;
    let is_bulky = sample.total >= BULKY && sample.total >= array.len() * 32;
    let compressor = LazyCell::new(|| fsst::train(&values));
    let fsst_size =
        LazyCell::new(|| sample.fsst_size(sample.blocks.iter().map(|block| fsst::compressed_bytes(block, &compressor)).sum()));
    if let Some(distinct) = distinct {
        let entries = dictionary::encode_entries(array, &distinct.rows)?;
        // Codes are so much better to work on than strings that a dictionary may even be larger, of many rows than the strings themselves.
        let size = dictionary::size(&entries, &distinct);
        // A symbol has at most 8 bytes. This bound usually saves the training.
        let least_fsst_size = sample.fsst_size(sample.sum(|value| value.len().div_ceil(8)));
        if (size < plain_size || array.len() > DICTIONARY_LIMIT)
            && (size < 2 * least_fsst_size || size < 2 * *fsst_size)
            // Only the entries count here. Zstd always beats the codes of long runs, but those are at most 1/16 of bulky strings.
            && (!is_bulky || entries.bytes.len() < 2 * sample.compressed_size(Codec::Zstd)?)
        {
            return blob(array, Encoding::Dictionary, |out| dictionary::write(&entries, &distinct, out)).map(Some);
        }
    }
    let mut candidates = Candidates { best: None };
    candidates.offer(Encoding::Plain, plain_size);
    candidates.offer(Encoding::Fsst, *fsst_size + 9 * compressor.n_symbols());
    if is_bulky {
        candidates.offer(Encoding::Lz4, sample.compressed_size(Codec::Lz4)?);
    }
    if is_bulky || sample.total >= MIN_COMPRESSED && sample.has_small_blocks() {
        candidates.offer(Encoding::Zstd, sample.compressed_size(Codec::Zstd)?);
    }
    match candidates.best() {
        Some(Encoding::Fsst) => blob(array, Encoding::Fsst, |out| fsst::write(&values, &compressor, out)).map(Some),
        Some(encoding @ (Encoding::Lz4 | Encoding::Zstd)) => compress(array, encoding, &values, sample.group).map(Some),
        Some(encoding) => encode_as(encoding, array),
        None => Ok(None),
    }
}
