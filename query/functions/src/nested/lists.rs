//! One view of list, map and vector arguments: offsets into a flat array of elements.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{DataType as Arrow, FieldRef};
use stoa_kernels::elementwise;

use super::gather::offset;
use super::structs;
use crate::arguments::Arguments;
use crate::{Result, refused};

/// The lists of all rows, or one list for all rows. The elements of a map are its entries.
#[derive(Clone)]
pub(super) struct Lists {
    /// They start at 0 and end at the length of `values`, even if the argument is a slice.
    pub offsets: ScalarBuffer<i32>,
    pub values: ArrayRef,
    /// Describes the logical type of `values`.
    pub field: FieldRef,
    /// The validity of `values`; `None` if no element is NULL.
    pub element_nulls: Option<NullBuffer>,
    nulls: Option<NullBuffer>,
    /// 0 for a constant: all rows read the first list.
    step: usize,
}

impl Lists {
    pub fn of(call: &Arguments<'_>, at: usize) -> Result<Lists> {
        Lists::new(call.array(at), call.is_column(at) || call.rows == 1)
    }

    pub fn new(array: &ArrayRef, is_column: bool) -> Result<Lists> {
        let (offsets, values, field): (ScalarBuffer<i32>, ArrayRef, _) = match array.data_type() {
            Arrow::List(field) => (array.as_list().offsets().inner().clone(), array.as_list::<i32>().values().clone(), field),
            Arrow::Map(field, _) => (array.as_map().offsets().inner().clone(), Arc::new(array.as_map().entries().clone()), field),
            Arrow::FixedSizeList(field, size) => {
                let values = array.as_fixed_size_list().values();
                offset(values.len())?;
                ((0..array.len() as i32 + 1).map(|row| row * size).collect(), values.clone(), field)
            }
            other => return refused(format!("expected a list, not {other}")),
        };
        let (first, last) = (offsets[0], offsets[array.len()]);
        let offsets = if first == 0 { offsets } else { elementwise::map(&offsets, |offset| offset - first).into() };
        let values = values.slice(first as usize, (last - first) as usize);
        let (element_nulls, step) = (nulls_of(&values), usize::from(is_column));
        Ok(Lists { offsets, values, field: field.clone(), element_nulls, nulls: nulls_of(array), step })
    }

    /// One field of elements that are structs: 0 for the keys of a map and 1 for its values.
    pub fn project(&self, at: usize) -> Result<Lists> {
        let (field, values) = structs::field(&self.values, at)?;
        Ok(Lists { element_nulls: nulls_of(&values), values, field, ..self.clone() })
    }

    pub fn is_column(&self) -> bool {
        self.step == 1
    }

    #[inline]
    pub fn is_valid(&self, row: usize) -> bool {
        self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row * self.step))
    }

    /// The validity of each of so many rows.
    pub fn nulls(&self, rows: usize) -> Option<NullBuffer> {
        self.nulls.clone().map(|nulls| if self.is_column() { nulls } else { NullBuffer::new_null(rows) })
    }

    /// The indices of a row's elements. A NULL list has none.
    #[inline]
    pub fn range(&self, row: usize) -> Range<usize> {
        let (start, end) = (self.offsets[row * self.step] as usize, self.offsets[row * self.step + 1] as usize);
        start..if self.is_valid(row) { end } else { start }
    }

    /// Whether the element at an index is not NULL.
    #[inline]
    pub fn has_value(&self, index: usize) -> bool {
        self.element_nulls.as_ref().is_none_or(|nulls| nulls.is_valid(index))
    }

    /// The indices of a row's non-NULL elements.
    #[inline]
    pub fn present(&self, row: usize) -> impl Iterator<Item = usize> {
        self.range(row).filter(|index| self.has_value(*index))
    }

    /// The index of a row's first NULL element.
    #[inline]
    pub fn first_null(&self, row: usize) -> Option<usize> {
        let nulls = self.element_nulls.as_ref()?;
        self.range(row).find(|index| nulls.is_null(*index))
    }
}

/// The validity of an array; `None` if it has no NULL.
pub(super) fn nulls_of(array: &ArrayRef) -> Option<NullBuffer> {
    array.logical_nulls().filter(|nulls| nulls.null_count() > 0)
}
