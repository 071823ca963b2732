//! Hashes, encodings of bytes and numbers, and identifiers.

mod charset;
mod digest;
mod encoding;
mod keys;

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arrow::array::ArrayRef;
use arrow::datatypes::{Int64Type, UInt64Type};
use rand::RngExt;
use stoa_plan::functions::HashFunction;

use crate::Result;
use crate::arguments::Arguments;
use digest::Algorithm;
pub(crate) use keys::of_keys;

pub(crate) fn evaluate(function: HashFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    use HashFunction as H;
    match function {
        H::Md5 => digest::written(arguments, Algorithm::Md5),
        H::Sha1 => digest::written(arguments, Algorithm::Sha1),
        H::Sha224 => digest::written(arguments, Algorithm::Sha224),
        H::Sha256 => digest::written(arguments, Algorithm::Sha256),
        H::Sha384 => digest::written(arguments, Algorithm::Sha384),
        H::Sha512 => digest::written(arguments, Algorithm::Sha512),
        H::Sha2 => digest::sha2(arguments),
        H::Digest => digest::digest(arguments),
        H::Crc32 => {
            let values = arguments.bytes(0);
            arguments.compute::<Int64Type>(|row| crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, values.at(row)) as i64)
        }
        H::Hash => hash(arguments),
        H::Encode => encoding::encode(arguments),
        H::Decode => encoding::decode(arguments),
        H::Hex => encoding::hex(arguments),
        H::ToHex => integers(arguments, |number, out| write!(out, "{number:x}")),
        H::Bin => integers(arguments, |number, out| write!(out, "{number:b}")),
        H::Unhex => encoding::unhex(arguments),
        H::ToBase64 => encoding::to_base64(arguments),
        H::FromBase64 => encoding::from_base64(arguments),
        H::UrlEncode => encoding::url_encode(arguments),
        H::UrlDecode => encoding::url_decode(arguments),
        H::Convert => encoding::convert(arguments),
        H::AddressNumber => {
            let texts = arguments.texts(0);
            arguments.compute_some::<Int64Type>(|row| Ok(texts.at(row).parse::<Ipv4Addr>().ok().map(|ip| ip.to_bits().into())))
        }
        H::AddressText => {
            let numbers = arguments.values::<Int64Type>(0);
            let written = |ip: u32, out: &mut String| write!(out, "{}", Ipv4Addr::from_bits(ip)).is_ok();
            arguments.write_some_texts(|row, out| Ok(u32::try_from(numbers.at(row)).is_ok_and(|ip| written(ip, out))))
        }
        H::Uuid => uuid(arguments, None),
        H::TimeUuid => uuid(arguments, SystemTime::now().duration_since(UNIX_EPOCH).ok()),
    }
}

fn integers(arguments: &Arguments<'_>, write: fn(i64, &mut String) -> std::fmt::Result) -> Result<ArrayRef> {
    let numbers = arguments.values::<Int64Type>(0);
    arguments.write_texts(|row, out| {
        // Writing to a text does not fail.
        let _ = write(numbers.at(row), out);
        Ok(())
    })
}

/// The bytes of the values, eight at a time, through the finalizer of SplitMix64. Stored samples depend on it: it never changes.
fn hash(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mix = |state: u64, word: u64| {
        let x = (state ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
        let x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ x >> 31
    };
    let word = |bytes: &[u8]| bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let mut states = vec![0; arguments.rows];
    for at in 0..arguments.len() {
        let values = arguments.texts(at);
        for (row, state) in states.iter_mut().enumerate() {
            *state = match arguments.is_present(at, row).then(|| values.at(row).as_bytes()) {
                Some(bytes) => bytes.chunks(8).map(word).fold(mix(*state, bytes.len() as u64), mix),
                None => mix(*state, u64::MAX),
            };
        }
    }
    arguments.compute::<UInt64Type>(|row| states[row])
}

/// UUIDs of version 4, or with a time since 1970 of version 7 (RFC 9562).
fn uuid(arguments: &Arguments<'_>, time: Option<Duration>) -> Result<ArrayRef> {
    let mut random = rand::rng();
    let (free, fixed) = time.map_or((u128::MAX, 0x4000 << 64), |time| (u128::MAX >> 48, time.as_millis() << 80 | 0x7000 << 64));
    arguments.write_texts(|_, text| {
        let bits = (random.random::<u128>() & free & !(0xF000 << 64 | 0xC000 << 48)) | fixed | 0x8000 << 48;
        let part = |from: u32, digits: u32| (bits >> from) & ((1 << (4 * digits)) - 1);
        let (a, b, c, d, e) = (part(96, 8), part(80, 4), part(64, 4), part(48, 4), part(0, 12));
        let _ = write!(text, "{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}");
        Ok(())
    })
}
