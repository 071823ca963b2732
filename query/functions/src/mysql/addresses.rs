//! The text and binary forms of IP addresses and UUIDs.

use std::fmt::Write;
use std::net::{Ipv4Addr, Ipv6Addr};

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use stoa_error::Cause;
use uuid::Uuid;

use crate::arguments::Arguments;
use crate::{Result, refused_for};

/// An address of up to four parts, which may have leading zeros. `127.1` is `127.0.0.1`.
fn short_ipv4(text: &str) -> Option<[u8; 4]> {
    let octet = |part: &str| part.parse::<u8>().ok().filter(|_| !part.starts_with('+'));
    let mut parts = text.split('.');
    let mut octets = [0, 0, 0, octet(parts.next_back()?)?];
    for (at, part) in parts.enumerate() {
        *octets[..3].get_mut(at)? = octet(part)?;
    }
    Some(octets)
}

pub(super) fn ipv4(text: &str) -> Option<[u8; 4]> {
    short_ipv4(text).filter(|_| text.split('.').filter(|part| part.len() <= 3).count() == 4)
}

pub(super) fn ipv6(text: &str) -> Option<[u8; 16]> {
    Some(text.parse::<Ipv6Addr>().ok()?.octets())
}

pub(super) fn inet_aton(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.compute_some::<Int64Type>(|row| Ok(short_ipv4(texts.at(row)).map(|octets| u32::from_be_bytes(octets).into())))
}

pub(super) fn inet6_aton(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_bytes(|row, out| {
        match (ipv4(texts.at(row)), ipv6(texts.at(row))) {
            (Some(octets), _) => out.extend(octets),
            (_, Some(octets)) => out.extend(octets),
            _ => return Ok(false),
        }
        Ok(true)
    })
}

pub(super) fn inet6_ntoa(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_some_texts(|row, out| {
        let value = values.at(row);
        let written = match (<[u8; 4]>::try_from(value), <[u8; 16]>::try_from(value).map(u128::from_be_bytes)) {
            (Ok(octets), _) => write!(out, "{}", Ipv4Addr::from(octets)),
            (_, Ok(bits @ 0x1_0000..=0xffff_ffff)) => write!(out, "::{}", Ipv4Addr::from_bits(bits as u32)),
            (_, Ok(bits)) => write!(out, "{}", Ipv6Addr::from_bits(bits)),
            _ => return Ok(false),
        };
        Ok(written.is_ok())
    })
}

/// Tests binary IPv6 addresses. Other values give false.
pub(super) fn test(arguments: &Arguments<'_>, holds: fn(u128) -> bool) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.test(|row| Ok(<[u8; 16]>::try_from(values.at(row)).map(u128::from_be_bytes).is_ok_and(holds)))
}

pub(super) fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    Uuid::try_parse(text).ok().filter(|_| !text.contains(':')).map(Uuid::into_bytes)
}

fn swaps(arguments: &Arguments<'_>, row: usize) -> bool {
    arguments.len() > 1 && arguments.values::<Int64Type>(1).at(row) != 0
}

pub(super) fn uuid_to_bin(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_bytes(|row, out| {
        let Some(mut bytes) = parse_uuid(texts.at(row)) else {
            return refused_for(Cause::WrongValue, format!("uuid_to_bin: '{:.64}' is not a UUID", texts.at(row)));
        };
        if swaps(arguments, row) {
            bytes[..8].rotate_left(4);
            bytes[..4].rotate_left(2);
        }
        out.extend(bytes);
        Ok(true)
    })
}

pub(super) fn bin_to_uuid(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_some_texts(|row, out| {
        let Ok(mut bytes) = <[u8; 16]>::try_from(values.at(row)) else {
            return refused_for(Cause::WrongValue, "bin_to_uuid requires 16 bytes");
        };
        if swaps(arguments, row) {
            bytes[..4].rotate_right(2);
            bytes[..8].rotate_right(4);
        }
        Ok(write!(out, "{}", Uuid::from_bytes(bytes)).is_ok())
    })
}
