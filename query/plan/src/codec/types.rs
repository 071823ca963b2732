//! Types and literals.

use capnp::struct_list;
use stoa_schema::plan_capnp as wire;

use super::budget::length;
use super::{CodecError, newer};
use crate::types::{MAX_ENUM_LABELS, MAX_TYPE_DEPTH, MAX_TYPE_LEAVES};
use crate::{Collation, DataType, Literal, TypeError, Value};

impl From<TypeError> for CodecError {
    fn from(error: TypeError) -> CodecError {
        capnp::Error::failed(error.to_string()).into()
    }
}

pub(super) fn encode_type(ty: DataType, to: wire::type_::Builder<'_>) {
    encode_logical_type(ty.stored(), to);
}

fn encode_logical_type(ty: DataType, mut to: wire::type_::Builder<'_>) {
    match ty {
        DataType::Null => to.set_null(()),
        DataType::Bool => to.set_bool(()),
        DataType::Int8 => to.set_int8(()),
        DataType::Int16 => to.set_int16(()),
        DataType::Int32 => to.set_int32(()),
        DataType::Int64 => to.set_int64(()),
        DataType::UInt8 => to.set_uint8(()),
        DataType::UInt16 => to.set_uint16(()),
        DataType::UInt32 => to.set_uint32(()),
        DataType::UInt64 | DataType::Bit(_) => to.set_uint64(()),
        DataType::Float32 => to.set_float32(()),
        DataType::Float64 => to.set_float64(()),
        DataType::Decimal { precision, scale } => {
            let mut decimal = to.init_decimal();
            decimal.set_precision(precision);
            decimal.set_scale(scale);
        }
        DataType::Date => to.set_date(()),
        DataType::Time => to.set_time(()),
        DataType::Timestamp => to.set_timestamp(()),
        DataType::Interval => to.set_interval(()),
        DataType::Utf8 => to.set_utf8(()),
        DataType::Binary => to.set_binary(()),
        DataType::Instant => to.set_timestamp_tz(()),
        DataType::Json => to.set_json(()),
        DataType::JsonArray => to.set_json_array(()),
        DataType::JsonMember => to.set_json_member(()),
        DataType::Uuid => to.set_uuid(()),
        DataType::Collated(collation) => to.set_collated(collation.id()),
        DataType::Enum(ty) => {
            let mut labels = to.init_enumeration(ty.labels().len() as u32);
            (0..).zip(ty.labels()).for_each(|(i, label)| labels.set(i, label.as_str()));
        }
        DataType::List(list) => encode_logical_type(list.element(), to.init_list()),
        DataType::Struct(ty) => {
            let mut fields = to.init_structure(ty.fields().len() as u32);
            for (i, (name, ty)) in (0..).zip(ty.fields()) {
                let mut field = fields.reborrow().get(i);
                field.set_name(name.as_str());
                encode_logical_type(*ty, field.init_type());
            }
        }
        DataType::Map(map) => {
            let mut parts = to.init_map(2);
            encode_logical_type(map.key(), parts.reborrow().get(0));
            encode_logical_type(map.value(), parts.get(1));
        }
        DataType::Vector(dimensions) => to.set_vector(dimensions),
    }
}

/// The type; that a decimal's precision and scale fit is for [`crate::validate`] to see.
pub(super) fn decode_type(from: wire::type_::Reader<'_>) -> Result<DataType, CodecError> {
    decode_logical_type(from, 0).map(DataType::stored)
}

fn decode_logical_type(from: wire::type_::Reader<'_>, depth: usize) -> Result<DataType, CodecError> {
    use wire::type_::Which;
    length("levels in a type", depth, MAX_TYPE_DEPTH)?;
    let child = |from| decode_logical_type(from, depth + 1);
    Ok(match from.which().map_err(|e| newer("type", e))? {
        Which::Null(()) => DataType::Null,
        Which::Bool(()) => DataType::Bool,
        Which::Int8(()) => DataType::Int8,
        Which::Int16(()) => DataType::Int16,
        Which::Int32(()) => DataType::Int32,
        Which::Int64(()) => DataType::Int64,
        Which::Uint8(()) => DataType::UInt8,
        Which::Uint16(()) => DataType::UInt16,
        Which::Uint32(()) => DataType::UInt32,
        Which::Uint64(()) => DataType::UInt64,
        Which::Float32(()) => DataType::Float32,
        Which::Float64(()) => DataType::Float64,
        Which::Decimal(decimal) => DataType::Decimal { precision: decimal.get_precision(), scale: decimal.get_scale() },
        Which::Date(()) => DataType::Date,
        Which::Time(()) => DataType::Time,
        Which::Timestamp(()) => DataType::Timestamp,
        Which::Interval(()) => DataType::Interval,
        Which::Utf8(()) => DataType::Utf8,
        Which::Binary(()) => DataType::Binary,
        Which::TimestampTz(()) => DataType::Instant,
        Which::Json(()) => DataType::Json,
        Which::JsonArray(()) => DataType::JsonArray,
        Which::JsonMember(()) => DataType::JsonMember,
        Which::Uuid(()) => DataType::Uuid,
        Which::Collated(id) => {
            DataType::Collated(Collation::from_id(id).ok_or_else(|| newer("collation", capnp::NotInSchema(id)))?)
        }
        Which::Enumeration(labels) => {
            let labels = labels?;
            length("labels in an ENUM", labels.len() as usize, MAX_ENUM_LABELS)?;
            DataType::enumeration(labels.iter().map(|label| Ok(label?.to_string()?)).collect::<Result<_, CodecError>>()?)?
        }
        Which::List(element) => DataType::list(child(element?)?),
        Which::Structure(fields) => {
            let fields = fields?;
            length("fields in a STRUCT", fields.len() as usize, MAX_TYPE_LEAVES)?;
            let fields = fields.iter().map(|field| Ok((field.get_name()?.to_string()?, child(field.get_type()?)?)));
            DataType::structure(fields.collect::<Result<_, CodecError>>()?)?
        }
        Which::Map(parts) => {
            let parts = parts?;
            let part = |i| parts.try_get(i).ok_or_else(|| capnp::Error::failed("MAP needs a key type and a value type".into()));
            DataType::map(child(part(0)?)?, child(part(1)?)?)?
        }
        Which::Vector(dimensions) => DataType::vector(dimensions.into())?,
    })
}

pub(super) fn encode_literal(literal: &Literal, mut to: wire::literal::Builder<'_>) {
    encode_type(literal.ty, to.reborrow().init_type());
    encode_value(&literal.value, to);
}

fn encode_value(value: &Value, mut to: wire::literal::Builder<'_>) {
    match value {
        Value::Null => to.set_null(()),
        Value::Bool(value) => to.set_bool(*value),
        Value::Int(value) => to.set_int(*value),
        Value::UInt(value) => to.set_uint(*value),
        Value::Float(value) => to.set_float(*value),
        Value::Decimal(value) => {
            let mut decimal = to.init_decimal();
            decimal.set_low(*value as u64);
            decimal.set_high((*value >> 64) as i64);
        }
        Value::Str(value) => to.set_string(value.as_str()),
        Value::Bytes(value) => to.set_bytes(value),
        Value::List(values) => encode_values(values, to.init_list(values.len() as u32)),
        Value::Struct(values) => encode_values(values, to.init_structure(values.len() as u32)),
        Value::Interval { months, days, nanos } => {
            let mut interval = to.init_interval();
            interval.set_months(*months);
            interval.set_days(*days);
            interval.set_nanos(*nanos);
        }
    }
}

/// The literal; that the value fits the type is for [`crate::validate`] to see.
pub(super) fn decode_literal(from: wire::literal::Reader<'_>) -> Result<Literal, CodecError> {
    Ok(Literal { ty: decode_type(from.get_type()?)?, value: decode_value(from, 0)? })
}

fn decode_value(from: wire::literal::Reader<'_>, depth: usize) -> Result<Value, CodecError> {
    use wire::literal::Which;
    Ok(match from.which().map_err(|e| newer("kind of literal", e))? {
        Which::Null(()) => Value::Null,
        Which::Bool(value) => Value::Bool(value),
        Which::Int(value) => Value::Int(value),
        Which::Uint(value) => Value::UInt(value),
        Which::Float(value) => Value::Float(value),
        Which::Decimal(value) => Value::Decimal((i128::from(value.get_high()) << 64) | i128::from(value.get_low())),
        Which::String(value) => Value::Str(value?.to_str()?.to_owned()),
        Which::Bytes(value) => Value::Bytes(value?.to_vec()),
        Which::Interval(value) => {
            Value::Interval { months: value.get_months(), days: value.get_days(), nanos: value.get_nanos() }
        }
        Which::List(values) => Value::List(decode_values(values?, depth)?),
        Which::Structure(values) => Value::Struct(decode_values(values?, depth)?),
    })
}

fn encode_values(values: &[Value], mut to: struct_list::Builder<'_, wire::literal::Owned>) {
    (0..).zip(values).for_each(|(i, value)| encode_value(value, to.reborrow().get(i)));
}

fn decode_values(from: struct_list::Reader<'_, wire::literal::Owned>, depth: usize) -> Result<Vec<Value>, CodecError> {
    // A map takes two levels: the list and its entries.
    length("levels in a literal", depth, 2 * MAX_TYPE_DEPTH)?;
    from.iter().map(|value| decode_value(value, depth + 1)).collect()
}
