//! The column types that storage keeps, and their form in the schemas.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, TimeUnit};
use stoa_schema::segment_capnp::{TypeKind, column_type, type_field};

use super::nested::child_fields;

/// The deepest nesting of Arrow fields. A map takes two levels.
pub(crate) const MAX_DEPTH: usize = 66;

/// Whether columns of this Arrow type can be stored; see the crate's documentation for the list.
#[must_use]
pub fn is_storable(ty: &DataType) -> bool {
    let is_canonical = || {
        stoa_types::DataType::from_arrow(ty).is_some_and(|logical| logical.to_arrow() == *ty && logical.check_limits().is_ok())
    };
    kind_of(ty).is_some()
        && (!ty.is_nested()
            || stoa_types::internal::stored(is_canonical)
                && descendants(ty).iter().all(|field| kind_of(field.data_type()).is_some()))
}

/// All fields within a type, in preorder.
pub(crate) fn descendants(ty: &DataType) -> Vec<&FieldRef> {
    child_fields(ty).iter().flat_map(|field| std::iter::once(field).chain(descendants(field.data_type()))).collect()
}

/// The domain in which values of a type are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Domain {
    /// [`crate::Datum::Int`]
    Integer,
    /// [`crate::Datum::Float`]
    Float,
    /// [`crate::Datum::Bytes`]
    Bytes,
}

/// The domain of a storable type.
pub(crate) fn domain(ty: &DataType) -> Domain {
    match ty {
        DataType::Float32 | DataType::Float64 => Domain::Float,
        DataType::Utf8View | DataType::Binary => Domain::Bytes,
        _ => Domain::Integer,
    }
}

fn kind_of(ty: &DataType) -> Option<TypeKind> {
    Some(match ty {
        DataType::Boolean => TypeKind::Boolean,
        DataType::Int8 => TypeKind::Int8,
        DataType::Int16 => TypeKind::Int16,
        DataType::Int32 => TypeKind::Int32,
        DataType::Int64 => TypeKind::Int64,
        DataType::UInt8 => TypeKind::Uint8,
        DataType::UInt16 => TypeKind::Uint16,
        DataType::UInt32 => TypeKind::Uint32,
        DataType::UInt64 => TypeKind::Uint64,
        DataType::Float32 => TypeKind::Float32,
        DataType::Float64 => TypeKind::Float64,
        DataType::Decimal64(..) => TypeKind::Decimal64,
        DataType::Decimal128(..) => TypeKind::Decimal128,
        DataType::Date32 => TypeKind::Date32,
        DataType::Time64(TimeUnit::Microsecond) => TypeKind::Time64Micros,
        DataType::Timestamp(TimeUnit::Microsecond, None) => TypeKind::TimestampMicros,
        DataType::Utf8View => TypeKind::Utf8,
        DataType::Binary => TypeKind::Binary,
        DataType::Interval(IntervalUnit::MonthDayNano) => TypeKind::Interval,
        DataType::List(_) => TypeKind::List,
        DataType::Struct(_) => TypeKind::Record,
        DataType::Map(_, false) => TypeKind::Map,
        DataType::FixedSizeList(..) => TypeKind::Vector,
        _ => return None,
    })
}

/// Writes a type. A type that cannot be stored is refused before this ([`is_storable`]); it is written as its nearest kind.
pub(crate) fn write_type(ty: &DataType, mut out: column_type::Builder<'_>) {
    write_node(ty, out.reborrow());
    let fields = descendants(ty);
    if fields.is_empty() {
        return;
    }
    let mut list = out.init_fields(fields.len() as u32);
    for (at, field) in (0..).zip(fields) {
        let mut out = list.reborrow().get(at);
        out.set_name(field.name());
        out.set_nullable(field.is_nullable());
        write_node(field.data_type(), out.reborrow().init_type());
        let sorted: BTreeMap<_, _> = field.metadata().iter().collect();
        let mut metadata = out.init_metadata(2 * sorted.len() as u32);
        (0..).zip(sorted.into_iter().flat_map(<[_; 2]>::from)).for_each(|(at, text)| metadata.set(at, text.as_str()));
    }
}

fn write_node(ty: &DataType, mut out: column_type::Builder<'_>) {
    out.set_kind(kind_of(ty).unwrap_or(TypeKind::Binary));
    match ty {
        DataType::Decimal64(precision, scale) | DataType::Decimal128(precision, scale) => {
            out.set_precision(*precision);
            out.set_scale(*scale);
        }
        DataType::Struct(fields) => out.set_width(fields.len() as u32),
        DataType::FixedSizeList(_, width) => out.set_width(*width as u32),
        _ => {}
    }
}

/// Reads a type.
pub(crate) fn read_type(input: column_type::Reader<'_>) -> Result<DataType, String> {
    let ty = read_node(input, &mut input.get_fields().map_err(|e| e.to_string())?.iter(), 0)?;
    if is_storable(&ty) { Ok(ty) } else { Err(format!("invalid column type {ty}")) }
}

/// The fields that are yet to be read.
type Fields<'a, 'm> = &'a mut dyn Iterator<Item = type_field::Reader<'m>>;

fn read_field(fields: Fields<'_, '_>, depth: usize) -> capnp::Result<FieldRef> {
    let field = fields.next().filter(|_| depth <= MAX_DEPTH).ok_or_else(|| capnp::Error::failed("invalid nested type".into()))?;
    let ty = read_node(field.get_type()?, fields, depth).map_err(capnp::Error::failed)?;
    let texts: Vec<String> = field.get_metadata()?.iter().map(|text| Ok(text?.to_string()?)).collect::<capnp::Result<_>>()?;
    let metadata = texts.as_chunks::<2>().0.iter().cloned().map(<(String, String)>::from).collect();
    Ok(Arc::new(Field::new(field.get_name()?.to_str()?, ty, field.get_nullable()).with_metadata(metadata)))
}

fn read_node(input: column_type::Reader<'_>, fields: Fields<'_, '_>, depth: usize) -> Result<DataType, String> {
    let mut field = || read_field(fields, depth + 1).map_err(|e| e.extra);
    let kind = input.get_kind().map_err(|_| "unknown column type".to_string())?;
    let (precision, scale) = (input.get_precision(), input.get_scale());
    let decimal = |most: u8| {
        if precision == 0 || precision > most || scale.unsigned_abs() > precision {
            return Err(format!("DECIMAL({precision},{scale}) is out of range"));
        }
        Ok(())
    };
    Ok(match kind {
        TypeKind::Boolean => DataType::Boolean,
        TypeKind::Int8 => DataType::Int8,
        TypeKind::Int16 => DataType::Int16,
        TypeKind::Int32 => DataType::Int32,
        TypeKind::Int64 => DataType::Int64,
        TypeKind::Uint8 => DataType::UInt8,
        TypeKind::Uint16 => DataType::UInt16,
        TypeKind::Uint32 => DataType::UInt32,
        TypeKind::Uint64 => DataType::UInt64,
        TypeKind::Float32 => DataType::Float32,
        TypeKind::Float64 => DataType::Float64,
        TypeKind::Decimal64 => decimal(18).map(|()| DataType::Decimal64(precision, scale))?,
        TypeKind::Decimal128 => decimal(38).map(|()| DataType::Decimal128(precision, scale))?,
        TypeKind::Date32 => DataType::Date32,
        TypeKind::Time64Micros => DataType::Time64(TimeUnit::Microsecond),
        TypeKind::TimestampMicros => DataType::Timestamp(TimeUnit::Microsecond, None),
        TypeKind::Utf8 => DataType::Utf8View,
        TypeKind::Binary => DataType::Binary,
        TypeKind::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
        TypeKind::List => DataType::List(field()?),
        TypeKind::Record => DataType::Struct((0..input.get_width()).map(|_| field()).collect::<Result<_, _>>()?),
        TypeKind::Map => DataType::Map(field()?, false),
        TypeKind::Vector => DataType::FixedSizeList(field()?, input.get_width() as i32),
    })
}
