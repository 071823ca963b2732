//! Bytes and integers as texts, and back.

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Int64Type};
use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use stoa_plan::types::internal::push_hex;

use super::charset::Charset;
use crate::arguments::{Argument, Arguments};
use crate::{Result, cast, refused};

/// Writes padding, and reads texts with and without it.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);
/// MySQL's length of a line in base64.
const LINE: usize = 76;

/// How bytes are written.
enum Encoding<'a> {
    Hex,
    Base64,
    /// `charset NAME`: the bytes are text in that character set.
    Text(Charset<'a>),
}

impl<'a> Encoding<'a> {
    fn named(name: &'a str) -> Result<Self> {
        match name.to_ascii_lowercase().as_str() {
            "hex" => Ok(Encoding::Hex),
            "base64" | "base64pad" => Ok(Encoding::Base64),
            _ if let Some(charset) = name.strip_prefix("charset ") => Charset::named(charset).map(Encoding::Text),
            _ => refused(format!("unknown encoding '{name}': use hex or base64")),
        }
    }
}

/// Appends the bytes of hexadecimal digits; false for what is none.
fn read_hex(text: &[u8], out: &mut Vec<u8>) -> bool {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    if !text.len().is_multiple_of(2) {
        return false;
    }
    for pair in text.as_chunks::<2>().0 {
        let (Some(high), Some(low)) = (digit(pair[0]), digit(pair[1])) else { return false };
        out.push(high << 4 | low);
    }
    true
}

pub(super) fn encode(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, names) = (arguments.bytes(0), arguments.texts(1));
    arguments.write_texts(|row, out| {
        match Encoding::named(names.at(row))? {
            Encoding::Hex => push_hex(values.at(row), false, out),
            Encoding::Base64 => BASE64.encode_string(values.at(row), out),
            Encoding::Text(charset) => charset.decode(values.at(row), out)?,
        }
        Ok(())
    })
}

pub(super) fn decode(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, names) = (arguments.bytes(0), arguments.texts(1));
    arguments.write_bytes(|row, out| {
        let (text, name) = (texts.at(row), names.at(row));
        let read = match Encoding::named(name)? {
            Encoding::Hex => read_hex(text, out),
            Encoding::Base64 => BASE64.decode_vec(text, out).is_ok(),
            Encoding::Text(charset) => charset.encode(text, out).map(|()| true)?,
        };
        if read { Ok(true) } else { refused(format!("decode: '{}' is not {name}", String::from_utf8_lossy(text))) }
    })
}

/// MySQL's: of a number its digits, of anything else its bytes.
pub(super) fn hex(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let array = arguments.array(0);
    let array = if array.data_type().is_nested() { &crate::to_json_text(array)? } else { array };
    let ty = if array.data_type().is_numeric() { DataType::Int64 } else { DataType::Binary };
    let passed = cast(array, &ty, false)?;
    let passed = [if arguments.is_column(0) { Argument::Column(passed) } else { Argument::Constant(passed) }];
    let arguments = Arguments::new(&passed, arguments.rows, true);
    if ty == DataType::Int64 {
        return super::integers(&arguments, |number, out| std::fmt::Write::write_fmt(out, format_args!("{number:X}")));
    }
    let values = arguments.bytes(0);
    arguments.write_texts(|row, out| {
        push_hex(values.at(row), true, out);
        Ok(())
    })
}

pub(super) fn unhex(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_bytes(|row, out| {
        let text = texts.at(row).as_bytes();
        // MySQL reads an odd number of digits as if a zero stood before them.
        let padded = if text.len().is_multiple_of(2) { None } else { Some([b"0", text].concat()) };
        Ok(read_hex(padded.as_deref().unwrap_or(text), out))
    })
}

pub(super) fn to_base64(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_texts(|row, out| {
        // Three bytes are four characters.
        for (number, line) in values.at(row).chunks(LINE / 4 * 3).enumerate() {
            out.push_str(if number > 0 { "\n" } else { "" });
            BASE64.encode_string(line, out);
        }
        Ok(())
    })
}

pub(super) fn from_base64(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    let mut dense = Vec::new();
    arguments.write_bytes(|row, out| {
        dense.clear();
        dense.extend(texts.at(row).bytes().filter(|byte| !byte.is_ascii_whitespace()));
        Ok(BASE64.decode_vec(&dense, out).is_ok())
    })
}

pub(super) fn url_encode(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        for byte in texts.at(row).bytes() {
            if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
                out.push(char::from(byte));
            } else {
                out.push('%');
                push_hex(&[byte], true, out);
            }
        }
        Ok(())
    })
}

/// What follows a `%` that has no two digits behind it, and bytes that are no UTF-8, stay as they are written.
pub(super) fn url_decode(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut bytes) = (arguments.texts(0), Vec::new());
    arguments.write_texts(|row, out| {
        let text = texts.at(row);
        bytes.clear();
        let mut parts = text.split('%');
        bytes.extend_from_slice(parts.next().unwrap_or_default().as_bytes());
        for part in parts.map(str::as_bytes) {
            if part.len() >= 2 && read_hex(&part[..2], &mut bytes) {
                bytes.extend_from_slice(&part[2..]);
            } else {
                bytes.push(b'%');
                bytes.extend_from_slice(part);
            }
        }
        out.push_str(std::str::from_utf8(&bytes).unwrap_or(text));
        Ok(())
    })
}

/// MySQL's: digits count up to the first that is none of the base; numbers have 64 bits, which `to` below 0 takes for signed ones.
pub(super) fn convert(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (numbers, from, to) = (arguments.texts(0), arguments.values::<Int64Type>(1), arguments.values::<Int64Type>(2));
    let base = |base: i64| u32::try_from(base.unsigned_abs()).ok().filter(|base| (2..=36).contains(base));
    arguments.write_some_texts(|row, out| {
        let (Some(source), Some(target)) = (base(from.at(row)), base(to.at(row))) else { return Ok(false) };
        let text = numbers.at(row).trim();
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let digits = unsigned.chars().map_while(|digit| digit.to_digit(source));
        let value = digits.fold(0u64, |value, digit| value.saturating_mul(source.into()).saturating_add(digit.into()));
        let value = if text.starts_with('-') { value.wrapping_neg() } else { value };
        let is_negative = to.at(row) < 0 && (value as i64) < 0;
        out.push_str(if is_negative { "-" } else { "" });
        let mut rest = if is_negative { (value as i64).unsigned_abs() } else { value };
        let start = out.len();
        while rest > 0 || out.len() == start {
            let digit = char::from_digit((rest % u64::from(target)) as u32, target).unwrap_or('0');
            out.insert(start, digit.to_ascii_uppercase());
            rest /= u64::from(target);
        }
        Ok(true)
    })
}
