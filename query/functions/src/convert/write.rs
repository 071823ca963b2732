//! Nested values as compact JSON. Structs and maps are objects; scalars are written as by `to_json`.

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, StringViewArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::DataType as Arrow;
use stoa_plan::DataType;
use stoa_plan::types::internal::push_hex;

use super::{Conversion, field_values};
use crate::arguments::{Argument, Arguments};
use crate::flattened::Flattened;
use crate::json::quote;
use crate::{Result, Zone, budget, cast, refused};

/// Marks a BLOB that is written in hexadecimal.
pub(super) const HEX_PREFIX: &str = "\\x";

/// A column whose scalars have been formatted.
struct Writer {
    nulls: Option<NullBuffer>,
    shape: Shape,
}

enum Shape {
    /// Exact numbers, booleans and documents.
    Plain(StringViewArray),
    Float {
        texts: StringViewArray,
        keeps_non_finite: bool,
    },
    Quoted(StringViewArray),
    UtcTime(StringViewArray),
    Bytes(BinaryArray),
    List(OffsetBuffer<i32>, Box<Writer>),
    /// Keys and values.
    Map(OffsetBuffer<i32>, Box<[Writer; 2]>),
    /// Each field with the text that precedes its value.
    Struct(Vec<(String, Writer)>),
}

impl Conversion<'_> {
    /// NaN and infinities are `null` if the target is JSON, and strings if it is TEXT.
    pub(super) fn write(self, array: &ArrayRef, ty: DataType, to: DataType) -> Result<ArrayRef> {
        let input = [Argument::Column(array.clone())];
        let arguments = Arguments::new(&input, array.len(), true);
        let writer = self.writer(array, ty, self.lossless || !to.is_json())?;
        arguments.write_texts(|row, out| {
            writer.write(row, out);
            Ok(())
        })
    }

    /// Also reserves the approximate size of the output, since one row can be arbitrarily large.
    fn writer(self, array: &ArrayRef, ty: DataType, keeps_non_finite: bool) -> Result<Writer> {
        let texts = |array: &ArrayRef| -> Result<StringViewArray> {
            budget::reserve(array.len() * size_of::<u128>())?;
            let texts = cast(array, &Arrow::Utf8View, false)?.as_string_view().clone();
            budget::reserve(texts.total_buffer_bytes_used())?;
            Ok(texts)
        };
        let shape = match ty {
            _ if let Some(element) = ty.element() => {
                let lists = Flattened::new(array)?;
                Shape::List(lists.offsets, Box::new(self.writer(&lists.elements, element, keeps_non_finite)?))
            }
            DataType::Map(map) if array.as_map_opt().is_some() => {
                let maps = Flattened::new(array)?;
                let entries = maps.elements.as_struct();
                let keys = self.writer(entries.column(0), map.key(), keeps_non_finite || map.key().is_numeric())?;
                let both = [keys, self.writer(entries.column(1), map.value(), keeps_non_finite)?];
                Shape::Map(maps.offsets, Box::new(both))
            }
            DataType::Struct(own) if let Some(structs) = array.as_struct_opt() => {
                let field = |(at, (name, ty)): (usize, &(String, DataType))| {
                    let mut prefix = String::from(if at == 0 { "{" } else { "," });
                    quote(name, &mut prefix);
                    budget::reserve(prefix.len() * array.len())?;
                    Ok((prefix + ":", self.writer(&field_values(structs, at)?, *ty, keeps_non_finite)?))
                };
                Shape::Struct(own.fields().iter().enumerate().map(field).collect::<Result<_>>()?)
            }
            _ if ty.is_nested() => return refused(format!("expected {}, found {}", ty.name(), array.data_type())),
            DataType::Float32 | DataType::Float64 => Shape::Float { texts: texts(array)?, keeps_non_finite },
            DataType::Instant if self.lossless => Shape::UtcTime(texts(array)?),
            DataType::Instant => Shape::Quoted(texts(&self.shifted(array, Zone::clock)?)?),
            DataType::Binary => Shape::Bytes(cast(array, &Arrow::Binary, false)?.as_binary().clone()),
            _ if ty.is_numeric() || ty.is_json() || ty == DataType::Bool => Shape::Plain(texts(array)?),
            _ => Shape::Quoted(texts(array)?),
        };
        Ok(Writer { nulls: array.logical_nulls(), shape })
    }
}

impl Writer {
    fn write(&self, row: usize, out: &mut String) {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return out.push_str("null");
        }
        match &self.shape {
            Shape::Plain(texts) => out.push_str(texts.value(row).trim_ascii()),
            Shape::Float { texts, keeps_non_finite } => match texts.value(row) {
                finite if !finite.ends_with(['f', 'N']) => out.push_str(finite),
                special if *keeps_non_finite => quote(special, out),
                _ => out.push_str("null"),
            },
            Shape::Quoted(texts) => quote(texts.value(row), out),
            Shape::UtcTime(texts) => out.extend(["\"", texts.value(row), "+00:00\""]),
            Shape::Bytes(values) => write_bytes(values.value(row), out),
            Shape::List(offsets, elements) => write_items(['[', ']'], &offsets[row..], out, |at, out| elements.write(at, out)),
            Shape::Map(offsets, entries) => write_items(['{', '}'], &offsets[row..], out, |at, out| {
                entries[0].write_key(at, out);
                out.push(':');
                entries[1].write(at, out);
            }),
            Shape::Struct(fields) => {
                for (prefix, field) in fields {
                    out.push_str(prefix);
                    field.write(row, out);
                }
                out.push('}');
            }
        }
    }

    /// Object keys must be strings.
    fn write_key(&self, row: usize, out: &mut String) {
        let start = out.len();
        self.write(row, out);
        match out.as_bytes().get(start) {
            Some(b'"') => {}
            Some(b'[' | b'{') => quote(&out.split_off(start), out),
            _ => {
                out.insert(start, '"');
                out.push('"');
            }
        }
    }
}

/// Writes the items between the first two offsets.
fn write_items([open, close]: [char; 2], offsets: &[i32], out: &mut String, item: impl Fn(usize, &mut String)) {
    out.push(open);
    for at in offsets[0]..offsets[1] {
        if at > offsets[0] {
            out.push(',');
        }
        item(at as usize, out);
    }
    out.push(close);
}

/// A BLOB is written as text if it reads back unambiguously.
fn write_bytes(bytes: &[u8], out: &mut String) {
    if let Some(text) = std::str::from_utf8(bytes).ok().filter(|text| !text.starts_with(HEX_PREFIX)) {
        return quote(text, out);
    }
    out.extend(["\"\\", HEX_PREFIX]);
    push_hex(bytes, false, out);
    out.push('"');
}
