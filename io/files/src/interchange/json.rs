//! Nested input as JSON, which is how queries see it without `native_types`.
//!
//! Programs depend on the text of Arrow's JSON writer, so it is overridden only where it fails or loses a value.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Field, FieldRef, Float64Type};
use arrow::json::writer::{Encoder, EncoderFactory, EncoderOptions, NullableEncoder, make_encoder};

use super::Result;

pub(crate) fn to_json(array: &dyn Array) -> Result<ArrayRef> {
    encode(array, &EncoderOptions::default().with_encoder_factory(Arc::new(Lossless)))
}

fn encode(array: &dyn Array, options: &EncoderOptions) -> Result<ArrayRef> {
    let field = Arc::new(Field::new("", array.data_type().clone(), true));
    let mut encoder = make_encoder(&field, array, options)?;
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(array.len()), Vec::new());
    for row in 0..array.len() {
        if encoder.is_null(row) {
            texts.append_null();
            continue;
        }
        text.clear();
        encoder.encode(row, &mut text);
        texts.append_value(String::from_utf8_lossy(&text));
    }
    Ok(Arc::new(texts.finish()))
}

#[derive(Debug)]
struct Lossless;

struct EncodeWith<F>(F);

impl<F: FnMut(usize, &mut Vec<u8>)> Encoder for EncodeWith<F> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        self.0(row, out);
    }
}

fn encoder<'a>(array: &dyn Array, encode: impl FnMut(usize, &mut Vec<u8>) + 'a) -> NullableEncoder<'a> {
    NullableEncoder::new(Box::new(EncodeWith(encode)), array.nulls().cloned())
}

impl EncoderFactory for Lossless {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>> {
        static DEFAULTS: std::sync::LazyLock<EncoderOptions> = std::sync::LazyLock::new(EncoderOptions::default);
        Ok(Some(match array.data_type() {
            Arrow::Map(..) => map_encoder(field, array, options)?,
            // Arrow knows only offsets.
            Arrow::Timestamp(unit, Some(zone)) if !zone.starts_with(['+', '-']) => {
                let texts = encode(&cast(array, &Arrow::Timestamp(*unit, Some("+00:00".into())))?, &DEFAULTS)?;
                encoder(array, move |row, out| out.extend_from_slice(texts.as_string_view().value(row).as_bytes()))
            }
            ty if ty.is_floating() => {
                let values = cast(array, &Arrow::Float64)?.as_primitive::<Float64Type>().values().clone();
                let mut finite = make_encoder(field, array, &DEFAULTS)?;
                encoder(array, move |row, out| match values[row] {
                    f64::INFINITY => out.extend_from_slice(b"\"Infinity\""),
                    f64::NEG_INFINITY => out.extend_from_slice(b"\"-Infinity\""),
                    value if value.is_nan() => out.extend_from_slice(b"\"NaN\""),
                    _ => finite.encode(row, out),
                })
            }
            _ => return Ok(None),
        }))
    }
}

/// Keeps entries with a NULL value, and quotes keys that are not strings.
fn map_encoder<'a>(field: &'a FieldRef, array: &'a dyn Array, options: &'a EncoderOptions) -> Result<NullableEncoder<'a>> {
    let (map, mut key) = (array.as_map(), Vec::new());
    let (mut keys, mut values) = (make_encoder(field, map.keys(), options)?, make_encoder(field, map.values(), options)?);
    let write = |encoder: &mut NullableEncoder<'_>, at: usize, out: &mut Vec<u8>| {
        if encoder.is_null(at) { out.extend_from_slice(b"null") } else { encoder.encode(at, out) }
    };
    Ok(encoder(array, move |row, out| {
        let (first, end) = (map.value_offsets()[row] as usize, map.value_offsets()[row + 1] as usize);
        out.push(b'{');
        for at in first..end {
            out.extend((at > first).then_some(b','));
            key.clear();
            write(&mut keys, at, &mut key);
            if key.starts_with(b"\"") {
                out.extend_from_slice(&key);
            } else {
                // Writing to a vector cannot fail.
                let _ = serde_json::to_writer(&mut *out, &*String::from_utf8_lossy(&key));
            }
            out.push(b':');
            write(&mut values, at, out);
        }
        out.push(b'}');
    }))
}
