//! Composite values as arrays of their parts: lists, maps, structs, vectors and intervals.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float32Array, IntervalMonthDayNanoArray, UInt32Array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{nullif, take};
use arrow::datatypes::{
    DataType, FieldRef, Float32Type, Int32Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
};

use crate::{Error, Result};

/// How the values of the children belong to rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// One child with any number of values per row: lists and maps.
    List,
    /// One child with this many values per row.
    Vector(usize),
    /// Several children with one value per row: structs and intervals.
    Record,
}

impl Shape {
    /// `None` for a scalar type.
    pub(crate) fn of(ty: &DataType) -> Option<Shape> {
        match ty {
            DataType::List(_) | DataType::Map(..) => Some(Shape::List),
            DataType::FixedSizeList(element, width) if *element.data_type() == DataType::Float32 && *width > 0 => {
                Some(Shape::Vector(*width as usize))
            }
            DataType::Struct(_) | DataType::Interval(IntervalUnit::MonthDayNano) => Some(Shape::Record),
            _ => None,
        }
    }
}

/// The Arrow fields directly within a type.
pub(crate) fn child_fields(ty: &DataType) -> &[FieldRef] {
    match ty {
        DataType::List(field) | DataType::Map(field, _) | DataType::FixedSizeList(field, _) => std::slice::from_ref(field),
        DataType::Struct(fields) => fields,
        _ => &[],
    }
}

/// The types of [`Parts::children`].
pub(crate) fn child_types(ty: &DataType) -> Vec<DataType> {
    match ty {
        DataType::Interval(_) => vec![DataType::Int32, DataType::Int32, DataType::Int64],
        _ => child_fields(ty).iter().map(|field| field.data_type().clone()).collect(),
    }
}

/// The offsets and elements of a list or map.
pub(crate) fn as_list(array: &dyn Array) -> Option<(&OffsetBuffer<i32>, &dyn Array)> {
    match array.data_type() {
        DataType::List(_) => array.as_list_opt::<i32>().map(|list| (list.offsets(), list.values().as_ref())),
        DataType::Map(..) => array.as_map_opt().map(|map| (map.offsets(), map.entries() as &dyn Array)),
        _ => None,
    }
}

/// A composite array without its NULLs.
pub(crate) struct Parts {
    /// The offsets of a list or map, from 0.
    pub(crate) offsets: Option<OffsetBuffer<i32>>,
    pub(crate) children: Vec<ArrayRef>,
}

impl Parts {
    /// Splits an array. A NULL list has no elements, and the fields of a NULL struct are NULL.
    pub(crate) fn of(array: &dyn Array) -> Result<Parts> {
        let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0);
        if let Some((offsets, elements)) = as_list(array) {
            return Parts::of_list(offsets, elements, nulls);
        }
        let children: Vec<ArrayRef> = match (array.data_type(), Shape::of(array.data_type())) {
            (ty, None) => return Err(Error::Invalid(format!("a column cannot be of type {ty}"))),
            (_, Some(Shape::Vector(width))) => {
                let floats = array.as_fixed_size_list().values().as_primitive::<Float32Type>();
                let visible = |own: &NullBuffer| {
                    nulls.map_or_else(|| own.clone(), |rows| NullBuffer::new(own.inner() | &!rows.expand(width).inner()))
                };
                vec![Arc::new(Float32Array::new(floats.values().clone(), floats.nulls().map(visible)))]
            }
            (DataType::Struct(_), _) => {
                let hidden = nulls.map(|nulls| BooleanArray::new(!nulls.inner(), None));
                let field = |field: &ArrayRef| {
                    Ok(hidden.as_ref().map_or_else(|| Ok(Arc::clone(field)), |hidden| nullif(field, hidden))?)
                };
                array.as_struct().columns().iter().map(field).collect::<Result<_>>()?
            }
            _ => {
                let intervals = array.as_primitive::<IntervalMonthDayNanoType>();
                vec![
                    Arc::new(intervals.unary::<_, Int32Type>(|interval| interval.months)),
                    Arc::new(intervals.unary::<_, Int32Type>(|interval| interval.days)),
                    Arc::new(intervals.unary::<_, Int64Type>(|interval| interval.nanoseconds)),
                ]
            }
        };
        Ok(Parts { offsets: None, children })
    }

    fn of_list(offsets: &OffsetBuffer<i32>, elements: &dyn Array, nulls: Option<&NullBuffer>) -> Result<Parts> {
        let hides = |nulls: &&NullBuffer| offsets.lengths().zip(nulls.iter()).any(|(length, valid)| length > 0 && !valid);
        let (offsets, elements) = if let Some(nulls) = nulls.filter(hides) {
            let visible: Vec<u32> = nulls.valid_indices().flat_map(|row| offsets[row] as u32..offsets[row + 1] as u32).collect();
            let lengths = offsets.lengths().zip(nulls).map(|(length, valid)| length * usize::from(valid));
            (OffsetBuffer::from_lengths(lengths), take(elements, &UInt32Array::from(visible), None)?)
        } else {
            let (first, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
            let offsets = if first == 0 { offsets.clone() } else { OffsetBuffer::from_lengths(offsets.lengths()) };
            (offsets, elements.slice(first, end - first))
        };
        Ok(Parts { offsets: Some(offsets), children: vec![elements] })
    }

    /// The inverse of [`Parts::of`]. The children have the [`child_types`].
    pub(crate) fn assemble(self, ty: &DataType, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let Parts { offsets, children } = self;
        let (DataType::Interval(_), [months, days, nanoseconds]) = (ty, &children[..]) else {
            return Ok(stoa_nested::Parts { offsets, children, nulls }.assemble(ty)?);
        };
        let [months, days] = [months, days].map(|part| part.as_primitive::<Int32Type>().values());
        let parts = months.iter().zip(days).zip(nanoseconds.as_primitive::<Int64Type>().values());
        let values = parts.map(|((months, days), nanoseconds)| IntervalMonthDayNano::new(*months, *days, *nanoseconds));
        Ok(Arc::new(IntervalMonthDayNanoArray::try_new(values.collect(), nulls)?))
    }
}
