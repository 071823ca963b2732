//! Object container files.
//!
//! The reader of `arrow-avro` is not used: it takes a truncated file for a complete one, and does not bound decompression.

use std::io::{self, Read};
use std::sync::Arc;

use stoa_exec::Reservation;

use super::batch::Record;
use super::datum::{self, Malformed};
use super::input::Input;
use super::projection::Projection;
use super::schema::Type;
use crate::format::memory::Memory;
use crate::{Error, Result};

pub(super) const MAGIC: &[u8] = b"Obj\x01";
const SYNC_BYTES: usize = 16;
/// Bounds the count of a block whose records take no space.
const MAX_EMPTY_RECORDS: usize = 1 << 16;
/// A block grows by this size, after it was reserved.
const STEP_BYTES: usize = 256 << 10;
/// Enough for the dictionary of xz's highest preset.
const XZ_KIB: u32 = 65 << 10;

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
pub(super) struct Containers<'a> {
    pub memory: &'a Memory,
    /// `None`: records keep the writer's schema.
    projection: Option<Projection<'a>>,
    last_schema: Option<(String, Arc<Type>)>,
}

impl<'a> Containers<'a> {
    pub fn new(projection: Projection<'a>) -> Containers<'a> {
        Containers { projection: Some(projection), ..Containers::unprojected(&projection.fields.memory) }
    }

    pub fn unprojected(memory: &'a Memory) -> Containers<'a> {
        Containers { memory, projection: None, last_schema: None }
    }

    pub fn read(&mut self, input: &mut Input<'_>, visit: &mut dyn FnMut(Record<'_>) -> Result<()>) -> Result<()> {
        let header = input.parse(header)?;
        let schema = match &self.last_schema {
            Some((text, schema)) if *text == header.schema => Arc::clone(schema),
            _ => Type::parse(&header.schema, &[])
                .and_then(|schema| self.projection.map_or(Ok(schema.clone()), |projection| projection.apply(&schema)))
                .map_err(|reason| input.damaged(&reason))?,
        };
        self.last_schema = Some((header.schema, Arc::clone(&schema)));
        let (mut block, mut normalized) = (Vec::new(), Vec::new());
        let memory = self.memory;
        let mut reserved = memory.reserve(0)?;
        while !input.peek()?.is_empty() {
            let count = input.parse(datum::long)?;
            let length = input.parse(|rest| datum::bytes(rest).map(<[u8]>::len))?;
            decompress(header.codec.as_deref().unwrap_or("null"), input.consumed(length), &mut block, memory, &mut reserved)
                .map_err(|error| {
                    error
                        .downcast::<Error>()
                        .unwrap_or_else(|error| input.damaged(&format!("cannot decompress an Avro block: {error}")))
                })?;
            if !input.parse(|rest| Ok(datum::take(rest, SYNC_BYTES)? == header.sync.as_slice()))? {
                return Err(input.damaged(&Malformed::Invalid("a block does not end in the sync marker")));
            }
            let wrong_count = || input.damaged(&Malformed::Invalid("the record count of a block does not match its size"));
            let count = usize::try_from(count).ok().filter(|&count| count <= block.len().max(MAX_EMPTY_RECORDS));
            let mut rest = block.as_slice();
            for _ in 0..count.ok_or_else(wrong_count)? {
                let datum = datum::normalize(&schema, rest, &mut normalized, memory.max_record)
                    .map_err(|malformed| input.damaged(&malformed))?;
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

/// An error of the budget is wrapped in the result.
fn decompress(codec: &str, data: &[u8], block: &mut Vec<u8>, memory: &Memory, reserved: &mut Reservation) -> io::Result<()> {
    let mut reserve = |bytes: usize| {
        if bytes > memory.max_record {
            return Err(io::Error::other(memory.too_large("it")));
        }
        reserved.resize(reserved.bytes().max(bytes + STEP_BYTES)).map_err(|error| io::Error::other(Error::from(error)))
    };
    block.clear();
    let mut reader: Box<dyn Read + '_> = match codec {
        "null" => Box::new(data),
        "deflate" => Box::new(flate2::bufread::DeflateDecoder::new(data)),
        "zstandard" => Box::new(zstd::Decoder::with_buffer(data)?),
        "bzip2" => Box::new(bzip2::bufread::MultiBzDecoder::new(data)),
        "xz" => Box::new(lzma_rust2::XzReader::new_mem_limit(data, true, XZ_KIB)),
        "snappy" => {
            let (data, checksum) = data.split_last_chunk::<4>().ok_or(io::ErrorKind::UnexpectedEof)?;
            reserve(snap::raw::decompress_len(data)?)?;
            *block = snap::raw::Decoder::new().decompress_vec(data)?;
            let mut crc = flate2::Crc::new();
            crc.update(block);
            return if crc.sum() == u32::from_be_bytes(*checksum) { Ok(()) } else { Err(io::Error::other("checksum mismatch")) };
        }
        other => return Err(io::Error::other(format!("codec '{other:.40}' is not supported"))),
    };
    loop {
        reserve(block.len())?;
        if (&mut reader).take(STEP_BYTES as u64).read_to_end(block)? == 0 {
            return Ok(());
        }
    }
}
