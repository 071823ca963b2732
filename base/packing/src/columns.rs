//! A column: its type, which rows are NULL, and its values in the form for that type.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, BooleanArray, DictionaryArray, NullArray, UInt32Array, make_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow::datatypes::{DataType, TimeUnit, UInt32Type};

use crate::reader::Reader;
use crate::{Writer, nested, numbers, strings};

/// Types by their tag, which is never changed.
const TYPES: [DataType; 17] = [
    DataType::Null,
    DataType::Boolean,
    DataType::Int8,
    DataType::Int16,
    DataType::Int32,
    DataType::Int64,
    DataType::UInt8,
    DataType::UInt16,
    DataType::UInt32,
    DataType::UInt64,
    DataType::Float32,
    DataType::Float64,
    DataType::Date32,
    DataType::Time64(TimeUnit::Microsecond),
    DataType::Timestamp(TimeUnit::Microsecond, None),
    DataType::Utf8View,
    DataType::Binary,
];
const DECIMAL_64: u8 = 128;
const DECIMAL_128: u8 = 129;
/// Strings as codes of a dictionary.
const CODES: u8 = 130;

/// Appends a column; `None` if its type has no packed form.
pub(crate) fn write(column: &ArrayRef, writer: &mut Writer) -> Option<()> {
    write_type(column.data_type(), &mut writer.bytes)?;
    let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0);
    writer.bytes.push(u8::from(nulls.is_some()));
    nulls.into_iter().for_each(|nulls| write_bits(nulls.inner(), writer));
    match column.data_type() {
        DataType::Null => {}
        DataType::Boolean => write_bits(column.as_boolean().values(), writer),
        DataType::Utf8View => strings::write(column.as_string_view(), writer),
        DataType::Binary => strings::write_binary(column.as_binary(), writer),
        DataType::Dictionary(..) => {
            let coded = column.as_dictionary_opt::<UInt32Type>()?;
            writer.count(coded.values().len())?;
            write(coded.values(), writer)?;
            numbers::write(coded.keys().values().inner().typed_data::<i32>(), writer);
        }
        ty if stoa_nested::is_nested(ty) => nested::write(column, writer)?,
        ty => {
            let (data, rows) = (column.to_data(), column.len());
            match ty.primitive_width()? {
                1 => numbers::write(&data.buffer::<i8>(0)[..rows], writer),
                2 => numbers::write(&data.buffer::<i16>(0)[..rows], writer),
                4 => numbers::write(&data.buffer::<i32>(0)[..rows], writer),
                8 => numbers::write(&data.buffer::<i64>(0)[..rows], writer),
                _ => numbers::write(&data.buffer::<i128>(0)[..rows], writer),
            }
        }
    }
    Some(())
}

fn write_type(ty: &DataType, out: &mut Vec<u8>) -> Option<()> {
    match ty {
        DataType::Decimal64(precision, scale) => out.extend([DECIMAL_64, *precision, *scale as u8]),
        DataType::Decimal128(precision, scale) => out.extend([DECIMAL_128, *precision, *scale as u8]),
        DataType::Dictionary(_, values) if **values == DataType::Utf8View => out.push(CODES),
        _ if let Some((tag, _)) = nested::describe(ty) => out.push(tag),
        _ => out.push(TYPES.iter().position(|known| known == ty)? as u8),
    }
    Some(())
}

fn write_bits(bits: &BooleanBuffer, writer: &mut Writer) {
    let bytes = bits.len().div_ceil(8);
    writer.bytes.extend_from_slice(&bits.sliced()[..bytes]);
    writer.unpacked += bytes;
}

pub(crate) fn read(reader: &mut Reader, rows: usize, depth: usize) -> Option<ArrayRef> {
    let tag = reader.byte()?;
    if (nested::LIST..=nested::STRUCT).contains(&tag) {
        let nulls = read_nulls(reader, rows)?;
        return nested::read(reader, tag, rows, nulls, depth);
    }
    let ty = read_type(tag, reader)?;
    let nulls = read_nulls(reader, rows)?;
    Some(match ty {
        DataType::Null => Arc::new(NullArray::new(rows)),
        DataType::Boolean => Arc::new(BooleanArray::new(read_bits(reader, rows)?, nulls)),
        DataType::Utf8View => Arc::new(strings::read(reader, rows, nulls)?),
        DataType::Binary => Arc::new(strings::read_binary(reader, rows, nulls)?),
        DataType::Dictionary(..) => {
            let entries = reader.count()?;
            read_type(reader.byte()?, reader).filter(|ty| *ty == DataType::Utf8View)?;
            let entries = read_nulls(reader, entries).and_then(|nulls| strings::read(reader, entries, nulls))?;
            let codes = UInt32Array::new(Buffer::from_vec(numbers::read::<i32>(reader, rows)?).into(), nulls);
            Arc::new(DictionaryArray::try_new(codes, Arc::new(entries)).ok()?)
        }
        ty => {
            let values = match ty.primitive_width()? {
                1 => Buffer::from_vec(numbers::read::<i8>(reader, rows)?),
                2 => Buffer::from_vec(numbers::read::<i16>(reader, rows)?),
                4 => Buffer::from_vec(numbers::read::<i32>(reader, rows)?),
                8 => Buffer::from_vec(numbers::read::<i64>(reader, rows)?),
                _ => Buffer::from_vec(numbers::read::<i128>(reader, rows)?),
            };
            make_array(ArrayData::builder(ty).len(rows).add_buffer(values).nulls(nulls).build().ok()?)
        }
    })
}

fn read_type(tag: u8, reader: &mut Reader) -> Option<DataType> {
    Some(match tag {
        DECIMAL_64 => DataType::Decimal64(reader.byte()?, reader.byte()? as i8),
        DECIMAL_128 => DataType::Decimal128(reader.byte()?, reader.byte()? as i8),
        CODES => DataType::Dictionary(Box::new(DataType::UInt32), Box::new(DataType::Utf8View)),
        tag => TYPES.get(usize::from(tag))?.clone(),
    })
}

/// The inner `None`: no row is NULL.
fn read_nulls(reader: &mut Reader, rows: usize) -> Option<Option<NullBuffer>> {
    Some(if reader.byte()? == 0 { None } else { Some(read_bits(reader, rows)?.into()) })
}

/// Bits are copied, since kernels read them as aligned words.
fn read_bits(reader: &mut Reader, rows: usize) -> Option<BooleanBuffer> {
    reader.allocate(rows.div_ceil(8), 1)?;
    Some(BooleanBuffer::new(Buffer::from_slice_ref(reader.bytes(rows.div_ceil(8))?), 0, rows))
}
