//! The format of `COMPRESS`: the length in four little-endian bytes, then a zlib stream. The empty string stays empty.

use std::io::Read;

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use flate2::Compression;
use flate2::bufread::{ZlibDecoder, ZlibEncoder};

use crate::Result;
use crate::arguments::Arguments;

/// DEFLATE cannot expand its input by more than this factor.
const MAX_RATIO: usize = 1032;

fn split(value: &[u8]) -> Option<(usize, &[u8])> {
    let (length, stream) = value.split_first_chunk::<4>()?;
    (!stream.is_empty()).then_some((u32::from_le_bytes(*length) as usize & 0x3fff_ffff, stream))
}

pub(super) fn compress(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_bytes(|row, out| {
        let value = values.at(row);
        if !value.is_empty() {
            out.extend((value.len() as u32).to_le_bytes());
            ZlibEncoder::new(value, Compression::default()).read_to_end(out)?;
            // A CHAR column would drop a trailing space.
            if out.ends_with(b" ") {
                out.push(b'.');
            }
        }
        Ok(true)
    })
}

pub(super) fn uncompress(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_bytes(|row, out| {
        let Some((length, stream)) = split(values.at(row)) else { return Ok(values.at(row).is_empty()) };
        arguments.account(out.len() + length.min(stream.len() * MAX_RATIO))?;
        Ok(ZlibDecoder::new(stream).take(length as u64 + 1).read_to_end(out).is_ok_and(|read| read == length))
    })
}

pub(super) fn uncompressed_length(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.compute::<Int64Type>(|row| split(values.at(row)).map_or(0, |(length, _)| length as i64))
}
