//! Object container files.
//!
//! The reader of `arrow-avro` is not used: it takes a truncated file for a complete one, and does not bound decompression.

use std::io::{self, Read};
use std::sync::Arc;

use super::MAX_BYTES;
use super::batch::Record;
use super::datum::{self, Malformed};
use super::input::Input;
use super::schema::Type;
use crate::Result;

pub(super) const MAGIC: &[u8] = b"Obj\x01";
const SYNC_BYTES: usize = 16;
/// Bounds the count of a block whose records take no space.
const MAX_EMPTY_RECORDS: usize = 1 << 16;

#[derive(Default)]
struct Header {
    schema: String,
    codec: Option<String>,
    sync: Vec<u8>,
}

fn header(input: &mut &[u8]) -> std::result::Result<Header, Malformed> {
    if datum::take(input, MAGIC.len())? != MAGIC {
        return Err(Malformed::Invalid("not an object container; other encodings need SCHEMA or SCHEMA REGISTRY"));
    }
    let mut header = Header::default();
    while let count @ 1.. = datum::item_count(input)? {
        for _ in 0..count {
            match (datum::bytes(input)?, datum::bytes(input)?) {
                (b"avro.schema", value) => header.schema = String::from_utf8_lossy(value).into_owned(),
                (b"avro.codec", value) => header.codec = Some(String::from_utf8_lossy(value).into_owned()),
                _ => {}
            }
        }
    }
    header.sync = datum::take(input, SYNC_BYTES)?.to_vec();
    Ok(header)
}

/// Reads containers. Consecutive ones with the same schema share it, so that their records form one batch.
#[derive(Default)]
pub(super) struct Containers {
    last_schema: Option<(String, Arc<Type>)>,
}

impl Containers {
    pub fn read(&mut self, input: &mut Input<'_>, visit: &mut dyn FnMut(Record<'_>) -> Result<()>) -> Result<()> {
        let header = input.parse(header)?;
        let schema = match &self.last_schema {
            Some((text, schema)) if *text == header.schema => Arc::clone(schema),
            _ => Type::parse(&header.schema, &[]).map_err(|reason| input.damaged(&reason))?,
        };
        self.last_schema = Some((header.schema, Arc::clone(&schema)));
        let (mut block, mut normalized) = (Vec::new(), Vec::new());
        while !input.peek()?.is_empty() {
            let count = input.parse(datum::long)?;
            let length = input.parse(|rest| datum::bytes(rest).map(<[u8]>::len))?;
            decompress(header.codec.as_deref().unwrap_or("null"), input.consumed(length), &mut block)
                .map_err(|error| input.damaged(&format!("cannot decompress an Avro block: {error}")))?;
            if !input.parse(|rest| Ok(datum::take(rest, SYNC_BYTES)? == header.sync.as_slice()))? {
                return Err(input.damaged(&Malformed::Invalid("a block does not end in the sync marker")));
            }
            let wrong_count = || input.damaged(&Malformed::Invalid("the record count of a block does not match its size"));
            let count = usize::try_from(count).ok().filter(|&count| count <= block.len().max(MAX_EMPTY_RECORDS));
            let mut rest = block.as_slice();
            for _ in 0..count.ok_or_else(wrong_count)? {
                let datum = datum::normalize(&schema, rest, &mut normalized).map_err(|malformed| input.damaged(&malformed))?;
                let (bytes, after) = rest.split_at(datum.length);
                visit(Record { schema: &schema, datum, bytes, normalized: &normalized })?;
                rest = after;
            }
            if !rest.is_empty() {
                return Err(wrong_count());
            }
        }
        Ok(())
    }
}

fn decompress(codec: &str, data: &[u8], block: &mut Vec<u8>) -> io::Result<()> {
    let limit = MAX_BYTES as u64 + 1;
    block.clear();
    let length = match codec {
        "null" => Read::take(data, limit).read_to_end(block)?,
        "deflate" => flate2::bufread::DeflateDecoder::new(data).take(limit).read_to_end(block)?,
        "zstandard" => zstd::Decoder::with_buffer(data)?.take(limit).read_to_end(block)?,
        "snappy" => {
            let (data, checksum) = data.split_last_chunk::<4>().ok_or(io::ErrorKind::UnexpectedEof)?;
            let length = snap::raw::decompress_len(data)?;
            if length <= MAX_BYTES {
                *block = snap::raw::Decoder::new().decompress_vec(data)?;
                let mut crc = flate2::Crc::new();
                crc.update(block);
                if crc.sum() != u32::from_be_bytes(*checksum) {
                    return Err(io::Error::other("checksum mismatch"));
                }
            }
            length
        }
        other => return Err(io::Error::other(format!("codec '{other:.40}' is not supported"))),
    };
    if length > MAX_BYTES { Err(io::Error::other(format!("it exceeds {} MiB", MAX_BYTES >> 20))) } else { Ok(()) }
}
