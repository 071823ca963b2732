//! Takes Arrow lists, maps, structs and fixed-size lists apart and puts them together again.
//!
//! A slice of a list keeps the whole child array. [`Parts`] trims it, so that code that measures, copies or sends a nested array
//! can recurse into the children as if they were columns.

#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod internal;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, FixedSizeListArray, ListArray, MapArray, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

/// One level of a nested array.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The offsets of a list or map, starting at 0.
    pub offsets: Option<OffsetBuffer<i32>>,
    /// The fields of a struct, or one array of elements or map entries.
    pub children: Vec<ArrayRef>,
    /// Validity of the rows.
    pub nulls: Option<NullBuffer>,
}

impl Parts {
    /// The parts of a nested array; `None` for other arrays.
    #[must_use]
    pub fn of(array: &dyn Array) -> Option<Parts> {
        let offsets = entries(array).map(|(offsets, _)| match offsets[0] {
            0 => offsets.clone(),
            first => OffsetBuffer::new(offsets.iter().map(|offset| offset - first).collect()),
        });
        is_nested(array.data_type()).then(|| Parts { offsets, children: children(array), nulls: array.nulls().cloned() })
    }

    /// The array of a nested type with these parts.
    ///
    /// # Errors
    /// If the parts do not match the type or each other.
    pub fn assemble(self, ty: &DataType) -> Result<ArrayRef, ArrowError> {
        let Parts { offsets, children, nulls } = self;
        Ok(match (ty, offsets, &children[..]) {
            (DataType::Struct(fields), ..) => Arc::new(StructArray::try_new(fields.clone(), children, nulls)?),
            (DataType::FixedSizeList(field, size), _, [child]) => {
                Arc::new(FixedSizeListArray::try_new(field.clone(), *size, child.clone(), nulls)?)
            }
            (DataType::List(field), Some(offsets), [child]) => {
                Arc::new(ListArray::try_new(field.clone(), offsets, child.clone(), nulls)?)
            }
            (DataType::Map(field, sorted), Some(offsets), [child]) if let Some(entries) = child.as_struct_opt() => {
                Arc::new(MapArray::try_new(field.clone(), offsets, entries.clone(), nulls, *sorted)?)
            }
            _ => return Err(ArrowError::SchemaError(format!("child arrays do not match type {ty}"))),
        })
    }
}

/// Whether arrays of a type have [`Parts`].
#[must_use]
pub fn is_nested(ty: &DataType) -> bool {
    matches!(ty, DataType::List(_) | DataType::Map(..) | DataType::Struct(_) | DataType::FixedSizeList(..))
}

/// The offsets of a list or map, and the untrimmed array that they point into.
#[must_use]
pub fn entries(array: &dyn Array) -> Option<(&OffsetBuffer<i32>, ArrayRef)> {
    match array.data_type() {
        DataType::List(_) => array.as_list_opt().map(|lists| (lists.offsets(), lists.values().clone())),
        DataType::Map(..) => array.as_map_opt().map(|maps| (maps.offsets(), Arc::new(maps.entries().clone()) as ArrayRef)),
        _ => None,
    }
}

/// The child values that belong to the rows of an array; none unless it is nested.
#[must_use]
pub fn children(array: &dyn Array) -> Vec<ArrayRef> {
    match (array.data_type(), entries(array)) {
        (_, Some((offsets, child))) => vec![child.slice(offsets[0] as usize, (offsets[array.len()] - offsets[0]) as usize)],
        (DataType::Struct(_), _) => array.as_struct().columns().to_vec(),
        (DataType::FixedSizeList(..), _) => vec![array.as_fixed_size_list().values().clone()],
        _ => vec![],
    }
}

/// Trims an array at every level and replaces each leaf with an array of the same type and length.
///
/// # Errors
/// Those of `replace`.
pub fn map_leaves<E: From<ArrowError>>(
    array: &ArrayRef,
    replace: &dyn Fn(&ArrayRef) -> Result<ArrayRef, E>,
) -> Result<ArrayRef, E> {
    let Some(parts) = Parts::of(array) else { return replace(array) };
    let children = parts.children.iter().map(|child| map_leaves(child, replace)).collect::<Result<_, _>>()?;
    Ok(Parts { children, ..parts }.assemble(array.data_type())?)
}

/// The offsets of lists with these lengths.
///
/// # Errors
/// If they have too many elements for one array.
pub fn offsets_of(lengths: impl Iterator<Item = usize>) -> Result<OffsetBuffer<i32>, ArrowError> {
    let mut end = 0usize;
    let ends = lengths.map(|length| {
        end = end.saturating_add(length);
        end as i32
    });
    let offsets: Vec<i32> = std::iter::once(0).chain(ends).collect();
    check_elements(end)?;
    Ok(OffsetBuffer::new(offsets.into()))
}

/// Checks the number of child values of one array.
///
/// # Errors
/// If 32-bit offsets cannot address them.
pub fn check_elements(count: usize) -> Result<(), ArrowError> {
    match i32::try_from(count) {
        Ok(_) => Ok(()),
        Err(_) => Err(ArrowError::ComputeError(format!("the lists of one batch exceed {} elements", i32::MAX))),
    }
}
