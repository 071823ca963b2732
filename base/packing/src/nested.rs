//! Lists, maps, vectors and structs: their child fields, and their children as columns.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Field, FieldRef};
use stoa_nested::{Parts, offsets_of};

use crate::reader::Reader;
use crate::{Writer, columns, numbers};

pub(crate) const LIST: u8 = 131;
const MAP: u8 = 132;
const VECTOR: u8 = 133;
pub(crate) const STRUCT: u8 = 134;
/// Types have up to 32 levels, and a map takes two here.
const MAX_DEPTH: usize = 64;

/// The tag and child fields of a nested type.
pub(crate) fn describe(ty: &DataType) -> Option<(u8, &[FieldRef])> {
    Some(match ty {
        DataType::List(field) => (LIST, std::slice::from_ref(field)),
        DataType::Map(field, false) => (MAP, std::slice::from_ref(field)),
        DataType::FixedSizeList(field, _) => (VECTOR, std::slice::from_ref(field)),
        DataType::Struct(fields) => (STRUCT, fields),
        _ => return None,
    })
}

pub(crate) fn write(column: &ArrayRef, writer: &mut Writer) -> Option<()> {
    let (parts, (_, fields)) = (Parts::of(column)?, describe(column.data_type())?);
    match (column.data_type(), parts.offsets) {
        (_, Some(offsets)) => numbers::write(&offsets.lengths().map(|length| length as i32).collect::<Vec<_>>(), writer),
        (DataType::FixedSizeList(_, size), _) => writer.count(*size as usize)?,
        _ => writer.count(fields.len())?,
    }
    for (field, child) in fields.iter().zip(&parts.children) {
        write_text(field.name(), writer)?;
        writer.bytes.push(u8::from(field.is_nullable()));
        writer.count(field.metadata().len())?;
        field.metadata().iter().flat_map(|(key, value)| [key, value]).try_for_each(|text| write_text(text, writer))?;
        columns::write(child, writer)?;
    }
    Some(())
}

fn write_text(text: &str, writer: &mut Writer) -> Option<()> {
    writer.count(text.len())?;
    writer.bytes.extend_from_slice(text.as_bytes());
    Some(())
}

pub(crate) fn read(reader: &mut Reader, tag: u8, rows: usize, nulls: Option<NullBuffer>, depth: usize) -> Option<ArrayRef> {
    let (ty, offsets, children) = match tag {
        _ if depth >= MAX_DEPTH => return None,
        STRUCT => {
            let (fields, children): (Vec<_>, _) =
                (0..reader.count()?).map(|_| read_child(reader, rows, depth)).collect::<Option<_>>()?;
            (DataType::Struct(fields.into()), None, children)
        }
        VECTOR => {
            let size = i32::try_from(reader.count()?).ok().filter(|size| *size > 0)?;
            let elements = i32::try_from(rows).ok()?.checked_mul(size)?;
            let (field, child) = read_child(reader, elements as usize, depth)?;
            (DataType::FixedSizeList(field, size), None, vec![child])
        }
        _ => {
            let offsets = offsets_of(numbers::read::<i32>(reader, rows)?.into_iter().map(|length| length as usize)).ok()?;
            let (field, child) = read_child(reader, offsets[rows] as usize, depth)?;
            (if tag == LIST { DataType::List(field) } else { DataType::Map(field, false) }, Some(offsets), vec![child])
        }
    };
    Parts { offsets, children, nulls }.assemble(&ty).ok()
}

fn read_child(reader: &mut Reader, rows: usize, depth: usize) -> Option<(FieldRef, ArrayRef)> {
    let (name, nullable) = (read_text(reader)?, reader.byte()? != 0);
    let metadata = (0..reader.count()?).map(|_| Some((read_text(reader)?, read_text(reader)?))).collect::<Option<_>>()?;
    let child = columns::read(reader, rows, depth + 1)?;
    Some((Arc::new(Field::new(name, child.data_type().clone(), nullable).with_metadata(metadata)), child))
}

fn read_text(reader: &mut Reader) -> Option<String> {
    let length = reader.count()?;
    Some(std::str::from_utf8(reader.bytes(length)?).ok()?.to_owned())
}
