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

/// [`stoa_nested::Parts`] as they are stored: without the validity of the rows, and also for intervals.
pub(crate) struct Parts {
    /// The offsets of a list or map, from 0.
    pub(crate) offsets: Option<OffsetBuffer<i32>>,
    pub(crate) children: Vec<ArrayRef>,
}

impl Parts {
    /// Splits an array. A NULL list has no elements, and the fields of a NULL struct are NULL.
    pub(crate) fn of(array: &dyn Array) -> Result<Parts> {
        let ty = array.data_type();
        let shape = Shape::of(ty).ok_or_else(|| Error::Invalid(format!("a column cannot be of type {ty}")))?;
        let Some(stoa_nested::Parts { offsets, children, nulls }) = stoa_nested::Parts::of(array) else {
            let intervals = array.as_primitive::<IntervalMonthDayNanoType>();
            let children: Vec<ArrayRef> = vec![
                Arc::new(intervals.unary::<_, Int32Type>(|interval| interval.months)),
                Arc::new(intervals.unary::<_, Int32Type>(|interval| interval.days)),
                Arc::new(intervals.unary::<_, Int64Type>(|interval| interval.nanoseconds)),
            ];
            return Ok(Parts { offsets: None, children });
        };
        let mut parts = Parts { offsets, children };
        if let Some(nulls) = nulls.filter(|nulls| nulls.null_count() > 0) {
            parts.clear_null_rows(shape, &nulls)?;
        }
        Ok(parts)
    }

    /// Arrow allows any child values under a NULL row.
    fn clear_null_rows(&mut self, shape: Shape, nulls: &NullBuffer) -> Result<()> {
        match (shape, &mut self.offsets, &mut self.children[..]) {
            (Shape::List, Some(offsets), [elements]) => {
                if offsets.lengths().zip(nulls).any(|(length, valid)| length > 0 && !valid) {
                    let visible = nulls.valid_indices().flat_map(|row| offsets[row] as u32..offsets[row + 1] as u32);
                    *elements = take(elements.as_ref(), &UInt32Array::from(visible.collect::<Vec<_>>()), None)?;
                    let lengths = offsets.lengths().zip(nulls).map(|(length, valid)| length * usize::from(valid));
                    *offsets = OffsetBuffer::from_lengths(lengths);
                }
            }
            (Shape::Vector(width), _, [elements]) => {
                let floats = elements.as_primitive::<Float32Type>();
                let visible = floats.nulls().map(|own| NullBuffer::new(own.inner() | &!nulls.expand(width).inner()));
                *elements = Arc::new(Float32Array::new(floats.values().clone(), visible));
            }
            (_, _, fields) => {
                let hidden = BooleanArray::new(!nulls.inner(), None);
                for field in fields {
                    *field = nullif(field.as_ref(), &hidden)?;
                }
            }
        }
        Ok(())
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
