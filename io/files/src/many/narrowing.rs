//! A file that was not inspected can have wider types than its table. Its values are read only if the conversion preserves them.

use arrow::array::{Array, ArrayRef, AsArray, make_array};
use arrow::datatypes::{DataType as ArrowType, Float64Type};
use stoa_plan::DataType;

use super::schema::wider;
use crate::fitted;

/// The SQL type of numbers, booleans, dates and times.
fn scalar_type(ty: &ArrowType) -> Option<DataType> {
    match ty {
        ArrowType::Dictionary(_, values) => scalar_type(values),
        ArrowType::Timestamp(..) => Some(DataType::Timestamp),
        ArrowType::Duration(_) => Some(DataType::Interval),
        ArrowType::Float16 => Some(DataType::Float32),
        _ if ty.is_primitive() || *ty == ArrowType::Boolean => DataType::from_arrow(ty),
        _ => None,
    }
}

/// The types of a file's column and of the table's, if the cast between them can change a value without an error.
fn narrowing(own: &ArrowType, ty: &ArrowType) -> Option<(DataType, DataType)> {
    scalar_type(own).zip(scalar_type(ty)).filter(|(own, ty)| !(own.is_integer() && ty.is_integer()) && wider(*own, *ty) != *ty)
}

pub(crate) fn may_narrow(own: &ArrowType, ty: &ArrowType) -> bool {
    narrowing(own, ty).is_some()
}

/// A column of a file in the type of the table's column.
pub(super) fn without_loss(array: &ArrayRef, ty: &ArrowType) -> Result<ArrayRef, String> {
    let cast = |array: &ArrayRef, ty: &ArrowType| fitted(array, ty).map_err(|error| error.to_string());
    let converted = cast(array, ty)?;
    let Some((from, to)) = narrowing(array.data_type(), ty) else { return Ok(converted) };
    let own = from.to_arrow();
    let is_preserved = if own.is_temporal() != ty.is_temporal() {
        converted.null_count() == converted.len()
    } else if own.is_floating() {
        let (before, after) = (cast(array, &ArrowType::Float64)?, cast(&cast(&converted, &own)?, &ArrowType::Float64)?);
        let mut pairs = before.as_primitive::<Float64Type>().iter().zip(after.as_primitive::<Float64Type>());
        pairs.all(|(before, after)| before == after || after.is_some_and(f64::is_nan))
    } else {
        cast(&converted, &own)?.to_data() == cast(array, &own)?.to_data()
    };
    is_preserved.then_some(converted).ok_or_else(|| {
        format!("its {} values do not fit the {} of the other files: use union_by_name = true", from.name(), to.name())
    })
}

/// The same check for the leaves of a nested column, which is in the representation of its own native type.
/// With `all_fields`, a value in a struct field that `ty` lacks is an error too.
pub(crate) fn check_leaves(array: &ArrayRef, ty: &ArrowType, all_fields: bool) -> Result<(), String> {
    use ArrowType::{FixedSizeList, List, Map, Struct};
    let check = |array: &ArrayRef, ty: &ArrowType| check_leaves(array, ty, all_fields);
    match (array.data_type(), ty) {
        (Struct(own), Struct(wanted)) => own.iter().zip(array.as_struct().columns()).try_for_each(|(field, values)| {
            let name = field.name();
            match wanted.iter().find(|other| other.name().eq_ignore_ascii_case(name)) {
                Some(same) => check(values, same.data_type()),
                None if all_fields && values.logical_null_count() < values.len() => {
                    Err(format!("the other files have no field '{name}': use union_by_name = true to combine their fields"))
                }
                None => Ok(()),
            }
        }),
        (List(_), List(item) | FixedSizeList(item, _)) => check(array.as_list::<i32>().values(), item.data_type()),
        (FixedSizeList(..), List(item)) => check(array.as_fixed_size_list().values(), item.data_type()),
        (Map(..), Map(entry, _)) => check(&make_array(array.as_map().entries().to_data()), entry.data_type()),
        (own, _) if may_narrow(own, ty) => without_loss(array, ty).map(drop),
        _ => Ok(()),
    }
}
