//! Split-block Bloom filters. A lookup reads only the 32 bytes of its block. A filter that is damaged or of an unknown kind excludes nothing.

use std::ops::Range;

use arrow::datatypes::{DataType as ArrowType, TimeUnit};
use parquet::basic::Type as Physical;
use parquet::file::metadata::ColumnChunkMetaData;
use stoa_plan::{DataType, Literal, Value};

use super::thrift;
use crate::remote::Bytes;

const BLOCK_BYTES: u64 = 32;
/// From the Parquet specification.
const SALTS: [u32; 8] = [0x47b6_137b, 0x4497_4d91, 0x8824_ad5b, 0xa2b7_289d, 0x7054_95c7, 0x2df1_424b, 0x9efc_4947, 0x5c6b_fb31];
/// The header after its size field: the algorithm BLOCK, the hash XXHASH and no compression.
const HEADER_END: [u8; 13] = [0x1c, 0x1c, 0, 0, 0x1c, 0x1c, 0, 0, 0x1c, 0x1c, 0, 0, 0];

/// The hash of a constant in a column that is decoded as `ty`. `None` unless equal values are certain to have the same stored bytes.
pub(super) fn hash(literal: &Literal, ty: &ArrowType, physical: Physical) -> Option<u64> {
    let integer = match (&literal.value, literal.ty, ty) {
        (Value::Str(text), DataType::Utf8, ArrowType::Utf8View | ArrowType::LargeUtf8) => {
            return (physical == Physical::BYTE_ARRAY).then(|| xxh64(text.as_bytes()));
        }
        (Value::Int(value), own, _) if own.is_integer() && ty.is_integer() => *value,
        (Value::UInt(value), own, _) if own.is_integer() && ty.is_integer() => *value as i64,
        (Value::Int(value), DataType::Date, ArrowType::Date32)
        | (Value::Int(value), DataType::Timestamp, ArrowType::Timestamp(TimeUnit::Microsecond, None)) => *value,
        (Value::Decimal(value), DataType::Decimal { scale, .. }, ArrowType::Decimal64(_, own)) if scale == *own => *value as i64,
        _ => return None,
    };
    // A constant that is truncated here equals no value of the column, so any answer is right.
    match physical {
        Physical::INT32 => Some(xxh64(&(integer as i32).to_le_bytes())),
        Physical::INT64 => Some(xxh64(&integer.to_le_bytes())),
        _ => None,
    }
}

/// The position of a chunk's filter, if the footer has its length.
pub(super) fn range(chunk: &ColumnChunkMetaData) -> Option<Range<u64>> {
    let start = u64::try_from(chunk.bloom_filter_offset()?).ok()?;
    Some(start..start + u64::try_from(chunk.bloom_filter_length()?).ok()?)
}

/// Whether a chunk has no value with one of these hashes.
pub(super) fn excludes(file: &Bytes, chunk: &ColumnChunkMetaData, hashes: &[u64]) -> bool {
    let Some((start, blocks)) = bitset(file, chunk) else { return false };
    hashes.iter().all(|hash| {
        let mut block = [0; BLOCK_BYTES as usize];
        let lacks =
            |(word, salt): (&[u8; 4], u32)| u32::from_le_bytes(*word) & (1 << ((*hash as u32).wrapping_mul(salt) >> 27)) == 0;
        file.read_exact_at(&mut block, start + (((hash >> 32) * blocks) >> 32) * BLOCK_BYTES).is_ok()
            && block.as_chunks::<4>().0.iter().zip(SALTS).any(lacks)
    })
}

/// The offset of the first block, and the number of blocks.
fn bitset(file: &Bytes, chunk: &ColumnChunkMetaData) -> Option<(u64, u64)> {
    let (offset, mut header, mut size) = (u64::try_from(chunk.bloom_filter_offset()?).ok()?, [0; 6 + HEADER_END.len()], None);
    file.read_exact_at(&mut header, offset).ok()?;
    thrift::walk(&header, |path, value| size = size.or(value.filter(|_| path == [1])));
    let size = u64::from(u32::try_from(size?).ok()?);
    let start = offset + (memchr::memmem::find(&header, &HEADER_END)? + HEADER_END.len()) as u64;
    let is_valid = size > 0 && size.is_multiple_of(BLOCK_BYTES) && range(chunk).is_none_or(|range| range.end == start + size);
    is_valid.then_some((start, size / BLOCK_BYTES))
}

/// XXH64 with the seed 0. The Parquet library hashes only for filters that it has read whole.
fn xxh64(bytes: &[u8]) -> u64 {
    const P: [u64; 5] =
        [0x9e37_79b1_85eb_ca87, 0xc2b2_ae3d_27d4_eb4f, 0x1656_67b1_9e37_79f9, 0x85eb_ca77_c2b2_ae63, 0x27d4_eb2f_1656_67c5];
    let round = |lane: u64, word: u64| lane.wrapping_add(word.wrapping_mul(P[1])).rotate_left(31).wrapping_mul(P[0]);
    let (words, rest) = bytes.as_chunks::<8>();
    let ((stripes, words), (halves, rest)) = (words.as_chunks::<4>(), rest.as_chunks::<4>());
    let mut hash = P[4];
    if !stripes.is_empty() {
        let mut lanes = [P[0].wrapping_add(P[1]), P[1], 0, P[0].wrapping_neg()];
        for stripe in stripes {
            lanes = std::array::from_fn(|at| round(lanes[at], u64::from_le_bytes(stripe[at])));
        }
        hash = lanes.iter().zip([1, 7, 12, 18]).map(|(lane, bits)| lane.rotate_left(bits)).fold(0, u64::wrapping_add);
        hash = lanes.iter().fold(hash, |hash, lane| (hash ^ round(0, *lane)).wrapping_mul(P[0]).wrapping_add(P[3]));
    }
    hash = hash.wrapping_add(bytes.len() as u64);
    for word in words {
        hash = (hash ^ round(0, u64::from_le_bytes(*word))).rotate_left(27).wrapping_mul(P[0]).wrapping_add(P[3]);
    }
    for half in halves {
        hash ^= u64::from(u32::from_le_bytes(*half)).wrapping_mul(P[0]);
        hash = hash.rotate_left(23).wrapping_mul(P[1]).wrapping_add(P[2]);
    }
    for byte in rest {
        hash = (hash ^ u64::from(*byte).wrapping_mul(P[4])).rotate_left(11).wrapping_mul(P[0]);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(P[1]);
    hash = (hash ^ (hash >> 29)).wrapping_mul(P[2]);
    hash ^ (hash >> 32)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, RecordBatch, StringArray};
    use parquet::arrow::ArrowWriter;
    use parquet::bloom_filter::Sbbf;
    use parquet::file::properties::WriterProperties;

    use super::*;

    #[test]
    fn lookups_agree_with_the_library() {
        let text = |length: usize| (0..length).map(|at| char::from(b'a' + (at * length % 26) as u8)).collect::<String>();
        let values: ArrayRef = Arc::new(StringArray::from_iter_values((0..300).step_by(3).map(text)));
        let (batch, file) = (RecordBatch::try_from_iter([("s", values)]).unwrap(), tempfile::tempfile().unwrap());
        let properties = WriterProperties::builder().set_bloom_filter_enabled(true).build();
        let mut writer = ArrowWriter::try_new(&file, batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        let metadata = writer.close().unwrap();
        let (chunk, file) = (metadata.row_group(0).column(0), Bytes::Local(Arc::new(file)));
        let filter = Sbbf::read_from_column_chunk(chunk, &file).unwrap().unwrap();
        for value in (0..300).map(text) {
            assert_eq!(excludes(&file, chunk, &[xxh64(value.as_bytes())]), !filter.check(value.as_str()), "{value}");
        }
        let misplaced = chunk.clone().into_builder().set_bloom_filter_offset(Some(4)).build().unwrap();
        assert!((0..100).all(|hash| !excludes(&file, &misplaced, &[hash])));
    }
}
