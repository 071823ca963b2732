//! Encodes a column from the leaves up. Each leaf is one typed loop, and each parent copies ranges of its children's bytes.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, StringViewArray, StringViewBuilder};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, Float32Type, Float64Type, IntervalMonthDayNanoType};
use stoa_nested::Parts;
use stoa_plan::DataType;
use stoa_plan::functions::{Function, JsonFunction};

use super::{END, LARGEST_INLINE, NULL, VALID, ZERO};
use crate::{Argument, Result, budget, evaluate, refused};

/// Spare bytes after the last row, which let short copies have a fixed size.
const SLACK: usize = 16;
/// The greatest size of an integer.
const INTEGER: usize = 17;
const NANOS_PER_DAY: i128 = 86_400_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Key,
    Lossless,
}

/// Encoded rows.
pub(super) struct Rows {
    bytes: Vec<u8>,
    offsets: Vec<i32>,
}

impl Rows {
    /// Encodes each valid row of an array. `size` bounds the total bytes after the rows' first ones.
    #[inline]
    fn write(array: &dyn Array, size: usize, mut write: impl FnMut(usize, &mut Writer<'_>)) -> Result<Rows> {
        let (rows, nulls) = (array.len(), array.logical_nulls().filter(|nulls| nulls.null_count() > 0));
        let size = rows + size + SLACK;
        if i32::try_from(size).is_err() {
            return refused("the nested values of one batch exceed 2 GiB");
        }
        budget::check_available(size + 4 * rows)?;
        let (mut bytes, mut offsets) = (vec![0; size], vec![0; rows + 1]);
        let mut out = Writer { bytes: &mut bytes, at: 0 };
        for (row, end) in offsets[1..].iter_mut().enumerate() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                out.byte(NULL);
            } else {
                write(row, &mut out);
            }
            *end = out.at as i32;
        }
        Ok(Rows { bytes, offsets })
    }

    fn size(&self) -> usize {
        self.offsets[self.offsets.len() - 1] as usize
    }

    #[inline]
    fn span(&self, rows: Range<usize>) -> Range<usize> {
        self.offsets[rows.start] as usize..self.offsets[rows.end] as usize
    }

    pub fn finish(mut self, nulls: Option<NullBuffer>) -> BinaryArray {
        self.bytes.truncate(self.size());
        BinaryArray::new(OffsetBuffer::new(self.offsets.into()), self.bytes.into(), nulls)
    }
}

struct Writer<'a> {
    bytes: &'a mut [u8],
    at: usize,
}

impl Writer<'_> {
    #[inline(always)]
    fn byte(&mut self, byte: u8) {
        self.bytes[self.at] = byte;
        self.at += 1;
    }

    /// Writes all bytes, and keeps the first `length`.
    #[inline(always)]
    fn prefix(&mut self, bytes: &[u8], length: usize) {
        self.bytes[self.at..][..bytes.len()].copy_from_slice(bytes);
        self.at += length;
    }

    #[inline(always)]
    fn copy(&mut self, from: &Rows, rows: Range<usize>) {
        let span = from.span(rows);
        match span.len() {
            length @ ..=SLACK => self.prefix(&from.bytes[span.start..][..SLACK], length),
            length => self.prefix(&from.bytes[span], length),
        }
    }

    #[inline(always)]
    fn integer(&mut self, value: i128) {
        use std::hint::select_unpredictable as select;
        let tag = |width: u8| select(value < 0, ZERO - width, LARGEST_INLINE + width);
        let Ok(value) = i64::try_from(value) else {
            let width = 16 - (value ^ (value >> 127)).leading_zeros() / 8;
            self.byte(tag(width as u8));
            return self.prefix(&(value << (128 - 8 * width)).to_be_bytes(), width as usize);
        };
        let width = 8 - ((value ^ (value >> 63)) | 1).leading_zeros() / 8;
        let is_inline = value as u64 <= u64::from(LARGEST_INLINE - ZERO);
        self.byte(select(is_inline, ZERO.wrapping_add(value as u8), tag(width as u8)));
        self.prefix(&(value << (64 - 8 * width)).to_be_bytes(), select(is_inline, 0, width as usize));
    }

    /// Writes a float whose bits are the top `width` bytes.
    #[inline(always)]
    fn float(&mut self, bits: u64, width: usize) {
        self.byte(VALID);
        self.prefix(&(bits ^ ((bits as i64 >> 63) as u64 | 1 << 63)).to_be_bytes(), width);
    }
}

pub(super) fn encode(array: &dyn Array, ty: DataType, form: Form) -> Result<Rows> {
    let (rows, is_key) = (array.len(), form == Form::Key);
    match array.data_type() {
        Arrow::Null => Rows::write(array, 0, |_, _| {}),
        Arrow::Boolean => {
            let values = array.as_boolean();
            Rows::write(array, 0, |row, out| out.byte(ZERO + u8::from(values.value(row))))
        }
        Arrow::Int8 => integers::<i8>(array),
        Arrow::Int16 => integers::<i16>(array),
        Arrow::Int32 | Arrow::Date32 => integers::<i32>(array),
        Arrow::Int64 | Arrow::Decimal64(..) | Arrow::Time64(_) | Arrow::Timestamp(..) => integers::<i64>(array),
        Arrow::Decimal128(..) => integers::<i128>(array),
        Arrow::UInt8 => integers::<u8>(array),
        Arrow::UInt16 => integers::<u16>(array),
        Arrow::UInt32 => integers::<u32>(array),
        Arrow::UInt64 => integers::<u64>(array),
        Arrow::Float32 => {
            let values = array.as_primitive::<Float32Type>().values();
            let normal = |value: f32| if value.is_nan() { 0x7fc0 << 16 } else { (value + 0.0).to_bits() };
            let bits = |value: f32| if is_key { normal(value) } else { value.to_bits() };
            Rows::write(array, 4 * rows, |row, out| out.float(u64::from(bits(values[row])) << 32, 4))
        }
        Arrow::Float64 => {
            let values = array.as_primitive::<Float64Type>().values();
            let normal = |value: f64| if value.is_nan() { 0x7ff8 << 48 } else { (value + 0.0).to_bits() };
            let bits = |value: f64| if is_key { normal(value) } else { value.to_bits() };
            Rows::write(array, 8 * rows, |row, out| out.float(bits(values[row]), 8))
        }
        Arrow::Interval(_) => intervals(array, form),
        Arrow::Utf8View if is_key && ty.is_json() => {
            let documents = [Argument::Column(array.slice(0, rows))];
            encode(&evaluate(Function::Json(JsonFunction::Key), &documents, rows)?, DataType::Binary, form)
        }
        Arrow::Utf8View if is_key && let DataType::Collated(collation) = ty => {
            let (mut keys, mut key) = (StringViewBuilder::with_capacity(rows), String::new());
            for text in array.as_string_view() {
                key.clear();
                collation.write_key(text.unwrap_or_default(), &mut key);
                keys.append_option(text.map(|_| &key));
            }
            texts(&keys.finish())
        }
        Arrow::Utf8View => texts(array.as_string_view()),
        Arrow::Binary => bytes(array.as_binary()),
        Arrow::Struct(_) => structs(array, &ty.children(), form),
        other => match Parts::of(array) {
            Some(parts) => lists(array, &parts, ty, form),
            None => refused(format!("values of type {other} cannot be compared")),
        },
    }
}

fn integers<T: ArrowNativeType + Into<i128>>(array: &dyn Array) -> Result<Rows> {
    let data = array.to_data();
    let values = data.buffer::<T>(0);
    Rows::write(array, size_of::<T>() * array.len(), |row, out| out.integer(values[row].into()))
}

fn intervals(array: &dyn Array, form: Form) -> Result<Rows> {
    let values = array.as_primitive::<IntervalMonthDayNanoType>().values();
    Rows::write(array, (INTEGER + 2) * array.len(), |row, out| {
        let fields: [i128; 3] = [values[row].months.into(), values[row].days.into(), values[row].nanoseconds.into()];
        match (form, fields) {
            (Form::Key, [months, days, nanos]) => out.integer((months * 30 + days) * NANOS_PER_DAY + nanos),
            (Form::Lossless, _) => fields.into_iter().for_each(|field| out.integer(field)),
        }
    })
}

fn texts(array: &StringViewArray) -> Result<Rows> {
    /// Adds 1 to each byte. UTF-8 has no byte that would carry.
    const ONES: u128 = u128::MAX / 255;
    let views = array.views();
    let size = views.iter().map(|view| *view as u32 as usize + 1).sum();
    Rows::write(array, size, |row, out| {
        out.byte(VALID);
        let length = views[row] as u32 as usize;
        if length <= 12 {
            out.prefix(&((views[row] >> 32) + ONES).to_le_bytes(), length);
        } else {
            out.bytes[out.at..].iter_mut().zip(array.value(row).as_bytes()).for_each(|(to, byte)| *to = byte.wrapping_add(1));
            out.at += length;
        }
        out.byte(END);
    })
}

fn bytes(array: &BinaryArray) -> Result<Rows> {
    let size = array.iter().flatten().map(|value| value.len() + memchr::memchr_iter(0, value).count() + 2).sum();
    Rows::write(array, size, |row, out| {
        out.byte(VALID);
        array.value(row).iter().for_each(|byte| out.prefix(&[*byte, u8::MAX], 1 + usize::from(*byte == 0)));
        out.prefix(&[END, END], 2);
    })
}

fn structs(array: &dyn Array, types: &[DataType], form: Form) -> Result<Rows> {
    let field = |(field, ty): (&ArrayRef, &DataType)| encode(field, *ty, form);
    let fields = array.as_struct().columns().iter().zip(types).map(field).collect::<Result<Vec<_>>>()?;
    Rows::write(array, fields.iter().map(Rows::size).sum(), |row, out| {
        out.byte(VALID);
        fields.iter().for_each(|field| out.copy(field, row..row + 1));
    })
}

fn lists(array: &dyn Array, parts: &Parts, ty: DataType, form: Form) -> Result<Rows> {
    // The children of a map type are the fields of its entries.
    let elements = encode(&parts.children[0], ty.element().unwrap_or(ty), form)?;
    let width = parts.children[0].len() / array.len().max(1);
    let (sorts, mut order) = (form == Form::Key && matches!(ty, DataType::Map(_)), vec![]);
    Rows::write(array, elements.size() + array.len(), |row, out| {
        let range = match &parts.offsets {
            Some(offsets) => offsets[row] as usize..offsets[row + 1] as usize,
            None => row * width..(row + 1) * width,
        };
        out.byte(VALID);
        if sorts {
            order.extend(range);
            order.sort_unstable_by_key(|entry| &elements.bytes[elements.span(*entry..entry + 1)]);
            order.drain(..).for_each(|entry| out.copy(&elements, entry..entry + 1));
        } else {
            out.copy(&elements, range);
        }
        out.byte(END);
    })
}
