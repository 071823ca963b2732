//! Fields as an array of strings. The long ones are copied into one buffer, whose UTF-8 is checked at once.

use arrow::array::StringViewArray;
use arrow::buffer::Buffer;
use stoa_kernels::views::{INLINE, view};

use super::{Column, null_buffer};

/// The bits of a view that are set if an inline string is not ASCII.
const NOT_ASCII: u128 = u128::from_le_bytes([0x80; 16]) << 32;
/// A buffer takes no further string beyond this size, since Arrow's offsets are signed.
const MAX_BUFFER: usize = i32::MAX as usize;

/// The strings of a column, or the first row that is not UTF-8.
pub(super) fn array<'a>(column: impl Column<'a>) -> Result<StringViewArray, usize> {
    let rows = column.rows();
    let long_bytes: usize =
        (0..rows).filter_map(|row| column.with_rest(row)).map(|(_, length)| usize::from(length > INLINE as usize) * length).sum();
    let (mut views, mut nulls, mut buffers) = (vec![0; rows], Vec::new(), Vec::new());
    let (mut buffer, mut is_valid) = (Vec::with_capacity(long_bytes.min(MAX_BUFFER)), true);
    for (row, own) in views.iter_mut().enumerate() {
        let Some((rest, length)) = column.with_rest(row) else {
            nulls.push(row);
            continue;
        };
        *own = view(rest, 0, 0, u32::try_from(length).map_err(|_| row)?);
        if length <= INLINE as usize {
            is_valid &= *own & NOT_ASCII == 0 || std::str::from_utf8(&rest[..length]).is_ok();
            continue;
        }
        if buffer.len() + length > MAX_BUFFER {
            buffers.push(Buffer::from_vec(std::mem::take(&mut buffer)));
        }
        *own |= (buffer.len() as u128) << 96 | (buffers.len() as u128) << 64;
        buffer.extend_from_slice(&rest[..length]);
        // In a valid buffer, the strings are valid if none starts with a continuation byte.
        is_valid &= rest[0] & 0xc0 != 0x80;
    }
    buffers.extend((!buffer.is_empty()).then(|| Buffer::from_vec(buffer)));
    if !is_valid || buffers.iter().any(|buffer| simdutf8::basic::from_utf8(buffer).is_err()) {
        return Err((0..rows).find(|row| column.get(*row).is_some_and(|text| std::str::from_utf8(text).is_err())).unwrap_or(0));
    }
    // SAFETY: each view is empty, holds its string, or has the place to which it was copied. All strings are UTF-8.
    Ok(unsafe { StringViewArray::new_unchecked(views.into(), buffers, null_buffer(rows, &nulls)) })
}

#[cfg(test)]
mod tests {
    use arrow::array::Array;
    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn strings_are_valid_exactly_if_the_library_says_so() {
        let text = "plain text, é, 日本語 and 🦀 in a sentence of some length".as_bytes();
        for seed in 0..5000 {
            // Each field continues where the last one ended, which may be inside a character.
            let mut start = 0;
            let field = |number: u64| {
                let end = text.len().min(start + hash_one(number, seed) as usize % 24);
                (!hash_one(seed, number).is_multiple_of(5)).then(|| &text[std::mem::replace(&mut start, end)..end])
            };
            let fields: Vec<Option<&[u8]>> = (0..4).map(field).collect();
            let checked = |(row, field): (usize, &Option<_>)| field.map(std::str::from_utf8).transpose().map_err(|_| row);
            let expected: Result<StringViewArray, usize> = fields.iter().enumerate().map(checked).collect();
            let found = array(&fields[..]).inspect(|strings| strings.to_data().validate_full().unwrap());
            assert_eq!(found, expected, "{fields:?}");
        }
    }
}
