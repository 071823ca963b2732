//! Strings and bytes as their lengths, then all of their bytes: no views, and nothing that no row has.

use arrow::array::{Array, BinaryArray, StringViewArray};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use stoa_kernels::elementwise::{fold, map};
use stoa_kernels::views::{INLINE, view};

use crate::reader::Reader;
use crate::{Writer, numbers};

/// Bytes that a view has beside its length, which is counted as a number.
const REST_OF_VIEW: usize = 12;

pub(crate) fn write(strings: &StringViewArray, writer: &mut Writer) {
    let mut lengths = map(strings.views(), |view| view as i32);
    if let Some(nulls) = strings.nulls() {
        (!nulls.inner()).set_indices().for_each(|row| lengths[row] = 0);
    }
    numbers::write(&lengths, writer);
    writer.unpacked += REST_OF_VIEW * lengths.len();
    let (buffers, out) = (strings.data_buffers(), &mut writer.bytes);
    let mut at = out.len();
    // Short strings are written as 16 bytes, of which the next string overwrites the rest.
    out.resize(at + total(&lengths) + 16, 0);
    for (view, length) in strings.views().iter().zip(lengths) {
        let length = length as u32 as usize;
        if length <= INLINE as usize {
            out[at..at + 16].copy_from_slice(&(view >> 32).to_le_bytes());
        } else {
            let (buffer, offset) = ((view >> 64) as u32 as usize, (view >> 96) as usize);
            out[at..at + length].copy_from_slice(&buffers[buffer][offset..offset + length]);
        }
        at += length;
    }
    out.truncate(at);
}

/// `nulls` has as many rows.
pub(crate) fn read(reader: &mut Reader, rows: usize, nulls: Option<NullBuffer>) -> Option<StringViewArray> {
    let (lengths, bytes) = lengths_and_bytes(reader, rows)?;
    reader.allocate(rows, REST_OF_VIEW)?;
    if !bytes.is_ascii() {
        let (text, mut end) = (simdutf8::basic::from_utf8(&bytes).ok()?, 0);
        let ends_with_a_character = |length: &i32| {
            end += *length as usize;
            text.is_char_boundary(end)
        };
        lengths.iter().all(ends_with_a_character).then_some(())?;
    }
    let (all, mut end) = (bytes.as_slice(), 0);
    let next = |length: &i32| {
        let start = end;
        end += *length as u32;
        view(all, 0, start, *length as u32)
    };
    let views: Vec<u128> = lengths.iter().map(next).collect();
    let has_long = fold(&lengths, 0, i32::max) > INLINE as i32;
    let buffers = if has_long { vec![bytes] } else { vec![] };
    // SAFETY: `view` makes valid views of parts of buffer 0, which is there if one of them is long. The bytes are UTF-8, and each part
    // ends with a character.
    Some(unsafe { StringViewArray::new_unchecked(views.into(), buffers, nulls) })
}

pub(crate) fn write_binary(values: &BinaryArray, writer: &mut Writer) {
    let offsets = values.value_offsets();
    numbers::write(&offsets.windows(2).map(|ends| ends[1] - ends[0]).collect::<Vec<_>>(), writer);
    writer.bytes.extend_from_slice(&values.value_data()[offsets[0] as usize..offsets[values.len()] as usize]);
}

pub(crate) fn read_binary(reader: &mut Reader, rows: usize, nulls: Option<NullBuffer>) -> Option<BinaryArray> {
    let (lengths, bytes) = lengths_and_bytes(reader, rows)?;
    BinaryArray::try_new(OffsetBuffer::from_lengths(lengths.into_iter().map(|length| length as usize)), bytes, nulls).ok()
}

/// Lengths that are not negative, and as many bytes as they have together, which are fewer than 2^31.
fn lengths_and_bytes(reader: &mut Reader, rows: usize) -> Option<(Vec<i32>, Buffer)> {
    let lengths = numbers::read::<i32>(reader, rows)?;
    let bytes = i32::try_from(total(&lengths)).ok()?;
    Some((lengths, reader.buffer(bytes as usize)?))
}

/// A negative length counts as 2^31 or more.
fn total(lengths: &[i32]) -> usize {
    fold(lengths, 0, |sum, length| sum + length as u32 as usize)
}
