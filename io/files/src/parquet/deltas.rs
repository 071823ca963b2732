//! Delta-encoded pages that the library cannot take as they are.
//!
//! It refuses the 33-bit deltas that DuckDB writes for 32-bit integers, and fails to skip deltas that wrap around, so those pages become
//! PLAIN. For strings it allocates by the declared count, which is checked first.

use parquet::basic::{Encoding, Type};
use parquet::column::page::Page;
use parquet::errors::Result;
use parquet::schema::types::ColumnDescriptor;

use super::thrift::{varint, zigzag};
use super::validate::damaged;

/// Larger pages of integers are not expanded.
const MAX_EXPANDED_VALUES: usize = 16 << 20;
/// The lengths of more strings would exceed the size limit of a page.
const MAX_STRINGS: usize = 256 << 20;

/// A page with the same values, for the library.
pub(super) fn prepare(mut page: Page, column: &ColumnDescriptor) -> Result<Page> {
    let (most, invalid) = (page.num_values() as usize, || damaged("a delta-encoded page is invalid"));
    match page.encoding() {
        Encoding::DELTA_BINARY_PACKED if column.physical_type() == Type::INT32 && most <= MAX_EXPANDED_VALUES => {
            let plain = split(&page, column).and_then(|(levels, values)| expand(levels, values, most)).ok_or_else(invalid)?;
            if let Page::DataPage { buf, encoding, .. } | Page::DataPageV2 { buf, encoding, .. } = &mut page {
                (*buf, *encoding) = (plain.into(), Encoding::PLAIN);
            }
        }
        encoding @ (Encoding::DELTA_LENGTH_BYTE_ARRAY | Encoding::DELTA_BYTE_ARRAY) => {
            let (_, mut values) = split(&page, column).ok_or_else(invalid)?;
            // The lengths of shared prefixes precede those of the suffixes.
            for _ in 0..=u8::from(encoding == Encoding::DELTA_BYTE_ARRAY) {
                walk(&mut values, most.min(MAX_STRINGS), |_| ()).ok_or_else(invalid)?;
            }
        }
        _ => {}
    }
    Ok(page)
}

/// The levels and the values of a data page.
fn split<'a>(page: &'a Page, column: &ColumnDescriptor) -> Option<(&'a [u8], &'a [u8])> {
    match page {
        Page::DataPage { buf, num_values, rep_level_encoding, def_level_encoding, .. } => {
            let mut start = 0;
            for (level, encoding) in [(column.max_rep_level(), rep_level_encoding), (column.max_def_level(), def_level_encoding)]
            {
                start += match level.checked_ilog2() {
                    None => 0,
                    Some(_) if *encoding == Encoding::RLE => 4 + u32::from_le_bytes(*buf.get(start..)?.first_chunk()?) as usize,
                    Some(bits) => (*num_values as usize * (bits as usize + 1)).div_ceil(8),
                };
            }
            buf.split_at_checked(start)
        }
        Page::DataPageV2 { buf, rep_levels_byte_len, def_levels_byte_len, .. } => {
            buf.split_at_checked(*rep_levels_byte_len as usize + *def_levels_byte_len as usize)
        }
        Page::DictionaryPage { .. } => None,
    }
}

/// `count` deltas, each of which is `base` plus an integer of `width` bits from `bytes`.
struct Miniblock<'a> {
    base: i64,
    width: usize,
    count: usize,
    bytes: &'a [u8],
}

/// Consumes a DELTA_BINARY_PACKED sequence of at most `most` values. The first value is visited as a delta from zero.
fn walk(bytes: &mut &[u8], most: usize, mut visit: impl FnMut(Miniblock<'_>)) -> Option<()> {
    if bytes.is_empty() {
        return Some(());
    }
    let mut size = || u32::try_from(varint(bytes)?).ok().map(|size| size as usize);
    let (block, miniblocks, total) = (size()?, size()?, size().filter(|total| *total <= most)?);
    visit(Miniblock { base: zigzag(bytes)?, width: 0, count: total.min(1), bytes });
    let mut left = total.saturating_sub(1);
    while left > 0 {
        let each =
            block.checked_div(miniblocks).filter(|each| *each > 0 && each.is_multiple_of(32) && each * miniblocks == block)?;
        let base = zigzag(bytes)?;
        for width in bytes.split_off(..miniblocks)?.iter().take(left.div_ceil(each)) {
            let (width, count) = (usize::from(*width), each.min(left));
            if width > 64 || bytes.len() * 8 < width * count {
                return None;
            }
            visit(Miniblock { base, width, count, bytes });
            // Some writers omit the padding of the last miniblock.
            *bytes = bytes.get(each / 8 * width..).unwrap_or_default();
            left -= count;
        }
    }
    Some(())
}

/// The levels, followed by plain values. Only the low 32 bits of a delta affect them.
fn expand(levels: &[u8], mut values: &[u8], most: usize) -> Option<Vec<u8>> {
    let (mut plain, mut value) = (Vec::with_capacity(levels.len() + 4 * most), 0u32);
    plain.extend_from_slice(levels);
    walk(&mut values, most, |Miniblock { base, width, count, bytes }| {
        let (start, mask) = (plain.len(), (1u64 << width.min(32)) - 1);
        plain.resize(start + 4 * count, 0);
        for (at, slot) in plain[start..].as_chunks_mut().0.iter_mut().enumerate() {
            let rest = &bytes[at * width / 8..];
            let word =
                rest.first_chunk().copied().unwrap_or_else(|| std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0)));
            let delta = (u64::from_le_bytes(word) >> (at * width % 8)) & mask;
            value = value.wrapping_add(base as u32).wrapping_add(delta as u32);
            *slot = value.to_le_bytes();
        }
    })?;
    Some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deltas_may_have_33_bits() {
        // From i32::MAX, by -(2^32 - 1) plus 0 and plus 2^33 - 2.
        let header = [0x80, 1, 4, 3, 0xfe, 0xff, 0xff, 0xff, 0x0f, 0xfd, 0xff, 0xff, 0xff, 0x1f, 33, 0xff, 0xff, 0xff];
        let page = [&header[..], &(((1u128 << 33) - 2) << 33).to_le_bytes()[..9]].concat();
        assert_eq!(expand(&[], &page, 3).unwrap(), [i32::MAX, i32::MIN, i32::MAX].map(i32::to_le_bytes).concat());
        assert!(expand(&[], &page, 2).is_none());
        assert!((1..page.len()).all(|length| expand(&[], &page[..length], 3).is_none()));
    }
}
