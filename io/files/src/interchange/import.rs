//! The native SQL type of any Arrow field, and its values in the engine's representation.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, FixedSizeListArray, IntervalMonthDayNanoArray, ListArray, MapArray, StringViewBuilder, StructArray,
    new_null_array,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Field, IntervalMonthDayNano};
use stoa_functions::Zone;
use stoa_functions::internal::CastRules;
use stoa_plan::types::{DataType, MAX_TYPE_DEPTH};
use uuid::Uuid;

use super::leaves::trimmed;
use super::{POLARS_ENUM_KEY, Result, UUID_EXTENSION, map_metadata};
use crate::{fitted, sql_type, taken};

/// The key of field metadata that marks an interval: the 12 bytes of a Parquet INTERVAL, or the string that Stoa writes instead.
pub(crate) const PARQUET_INTERVAL: &str = "stoa.parquet_interval";

/// The type of a column under `native_types`. A nested type that SQL cannot express, such as an empty struct, is JSON.
#[must_use]
pub fn native_type(field: &Field) -> DataType {
    type_at(&map_metadata::restore(field), 0).and_then(|ty| ty.check_limits().ok()).unwrap_or(DataType::Json)
}

/// As [`native_type`], but a full type registry is an error.
pub(crate) fn checked_type(field: &Field) -> Result<DataType> {
    stoa_plan::types::internal::checked(|| native_type(field))
        .map_err(|error| arrow::error::ArrowError::CastError(error.to_string()))
}

fn type_at(field: &Field, depth: usize) -> Option<DataType> {
    let child = |field: &Field| if depth < MAX_TYPE_DEPTH { type_at(field, depth + 1) } else { None };
    Some(match field.data_type() {
        _ if is_uuid(field) => DataType::Uuid,
        Arrow::FixedSizeBinary(12) | Arrow::Utf8 | Arrow::Utf8View if field.metadata().contains_key(PARQUET_INTERVAL) => {
            DataType::Interval
        }
        Arrow::Dictionary(_, values) => return child(&field.clone().with_data_type((**values).clone())),
        Arrow::RunEndEncoded(_, values) => return child(values),
        ty @ Arrow::FixedSizeList(item, _) if *item.data_type() == Arrow::Float32 => DataType::from_arrow(ty)?,
        ty if let Some(item) = list_item(ty) => DataType::list(child(item)?),
        Arrow::Struct(fields) => {
            let fields = fields.iter().map(|field| Some((field.name().clone(), child(field)?)));
            DataType::structure(fields.collect::<Option<_>>()?).ok()?
        }
        Arrow::Map(entries, _) => {
            let Arrow::Struct(fields) = entries.data_type() else { return None };
            DataType::map(child(fields.first()?)?, child(fields.get(1)?)?).ok()?
        }
        ty if ty.is_nested() => return None,
        _ => match DataType::from_field(field) {
            Some(DataType::Utf8) => polars_enum(field).unwrap_or(DataType::Utf8),
            Some(DataType::Null) | None => sql_type(field),
            Some(ty) => ty,
        },
    })
}

pub(crate) fn is_uuid(field: &Field) -> bool {
    *field.data_type() == Arrow::FixedSizeBinary(16) && field.extension_type_name() == Some(UUID_EXTENSION)
}

fn list_item(ty: &Arrow) -> Option<&Arc<Field>> {
    use Arrow::{FixedSizeList, LargeList, LargeListView, List, ListView};
    match ty {
        List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => Some(item),
        _ => None,
    }
}

fn polars_enum(field: &Field) -> Option<DataType> {
    let (mut rest, mut labels) = (field.metadata().get(POLARS_ENUM_KEY)?.as_str(), vec![]);
    while let Some((length, after)) = rest.split_once(';') {
        let (label, after) = after.split_at_checked(length.parse().ok()?)?;
        labels.push(label.to_owned());
        rest = after;
    }
    if labels.is_empty() { None } else { DataType::enumeration(labels).ok() }
}

/// The values of a foreign column for a reader that wants `ty`. A nested result has exactly that type; a scalar one may need a cast.
///
/// # Errors
/// If a value does not fit a nested type.
pub fn read_as(field: &Field, array: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    if ty.is_nested() || ty == DataType::Interval && checked_type(field)? == ty {
        let own = checked_type(field)?;
        let array = import(array, own)?;
        let conversion = stoa_functions::Conversion { column: Some(field.name()), ..Default::default() };
        return if own == ty { Ok(array) } else { conversion.apply(&array, own, ty) };
    }
    if is_uuid(field) && ty.stored() == DataType::Utf8 { import(array, DataType::Uuid) } else { taken(array) }
}

/// As [`read_as`], with the zone of local times that become TIMESTAMPTZ values.
///
/// # Errors
/// As [`read_as`].
pub fn read_in_zone(field: &Field, array: &ArrayRef, ty: DataType, zone: Zone) -> Result<ArrayRef> {
    if zone == Zone::UTC || !(ty.is_nested() || ty == DataType::Instant) {
        return read_as(field, array, ty);
    }
    super::assign(field, array, ty, (field.name(), &ty.name()), CastRules::in_zone(zone))
        .map_err(|misfit| arrow::error::ArrowError::CastError(misfit.what))
}

/// An array in the canonical representation of its [`native_type`]. Struct fields that were not read are NULL.
pub(crate) fn import(array: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    let (target, nulls) = (ty.to_arrow(), array.nulls().cloned());
    Ok(match (array.data_type(), ty) {
        (own, _) if *own == target => array.clone(),
        (Arrow::Null, _) => new_null_array(&target, array.len()),
        (Arrow::Dictionary(_, values), _) => import(&cast(array, values)?, ty)?,
        (Arrow::RunEndEncoded(_, values), _) => import(&cast(array, values.data_type())?, ty)?,
        (Arrow::FixedSizeBinary(16), DataType::Uuid) => uuids(array),
        (Arrow::FixedSizeBinary(12), DataType::Interval) => intervals(array),
        (Arrow::Utf8 | Arrow::Utf8View, DataType::Interval) => stoa_functions::cast(array, &target, false)?,
        (Arrow::FixedSizeList(..), DataType::Vector(_)) if let Arrow::FixedSizeList(item, length) = &target => {
            Arc::new(FixedSizeListArray::try_new(item.clone(), *length, array.as_fixed_size_list().values().clone(), nulls)?)
        }
        (own, DataType::List(list)) if let Some(item) = list_item(own) => {
            let lists = cast(array, &Arrow::List(item.clone()))?;
            let (offsets, values) = trimmed(lists.as_list().offsets(), lists.as_list::<i32>().values());
            Arc::new(ListArray::try_new(list.arrow_field(), offsets, import(&values, list.element())?, nulls)?)
        }
        (Arrow::Struct(fields), DataType::Struct(wanted)) => {
            let mut read = fields.iter().zip(array.as_struct().columns()).peekable();
            let children = wanted.fields().iter().map(|(name, ty)| match read.next_if(|(field, _)| field.name() == name) {
                Some((_, child)) => import(child, *ty),
                None => Ok(new_null_array(&ty.to_arrow(), array.len())),
            });
            Arc::new(StructArray::try_new(wanted.arrow_fields(), children.collect::<Result<_>>()?, nulls)?)
        }
        (Arrow::Map(..), DataType::Map(map)) if let Arrow::Struct(fields) = map.arrow_field().data_type() => {
            let (offsets, entries) = trimmed(array.as_map().offsets(), array.as_map().entries());
            let children = entries.as_struct().columns().iter().zip([map.key(), map.value()]);
            let children = children.map(|(child, ty)| import(child, ty)).collect::<Result<_>>()?;
            let entries = StructArray::try_new(fields.clone(), children, None)?;
            Arc::new(MapArray::try_new(map.arrow_field(), offsets, entries, nulls, false)?)
        }
        _ => fitted(&taken(array)?, &target)?,
    })
}

fn intervals(array: &ArrayRef) -> ArrayRef {
    let interval = |bytes: &[u8]| {
        let ([months, days, millis], []) = bytes.as_chunks::<4>() else { return None };
        let nanos = i64::from(u32::from_le_bytes(*millis)) * 1_000_000;
        Some(IntervalMonthDayNano::new(i32::from_le_bytes(*months), i32::from_le_bytes(*days), nanos))
    };
    Arc::new(array.as_fixed_size_binary().iter().map(|bytes| interval(bytes?)).collect::<IntervalMonthDayNanoArray>())
}

fn uuids(array: &ArrayRef) -> ArrayRef {
    let (mut texts, mut buffer) = (StringViewBuilder::with_capacity(array.len()), Uuid::encode_buffer());
    for value in array.as_fixed_size_binary() {
        let uuid = value.and_then(|bytes| Uuid::from_slice(bytes).ok());
        texts.append_option(uuid.map(|uuid| uuid.hyphenated().encode_lower(&mut buffer)));
    }
    Arc::new(texts.finish())
}
