//! The elements of lists, vectors and maps as one dense array, so that fallible kernels see only values that belong to a row.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt32Array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::take;
use arrow::datatypes::DataType as Arrow;
use stoa_plan::DataType;

use crate::{Result, refused};

/// A column of lists whose offsets start at 0 and end at the last element, and whose NULL rows are empty.
#[derive(Clone, Debug)]
pub struct Flattened {
    /// The boundaries of the rows in `elements`.
    pub offsets: OffsetBuffer<i32>,
    /// The elements of all rows; key-value structs for maps.
    pub elements: ArrayRef,
    /// The validity of the rows.
    pub nulls: Option<NullBuffer>,
}

impl Flattened {
    /// Flattens one level. Elements are copied only if a NULL row covers some.
    ///
    /// # Errors
    /// If the array is not a list, vector or map.
    pub fn new(array: &dyn Array) -> Result<Flattened> {
        let (offsets, elements) = match array.data_type() {
            Arrow::List(_) => (array.as_list::<i32>().offsets().clone(), array.as_list::<i32>().values().clone()),
            Arrow::Map(..) => (array.as_map().offsets().clone(), Arc::new(array.as_map().entries().clone()) as ArrayRef),
            Arrow::FixedSizeList(_, length) if i32::try_from(array.as_fixed_size_list().values().len()).is_ok() => {
                let lengths = std::iter::repeat_n(*length as usize, array.len());
                (OffsetBuffer::from_lengths(lengths), array.as_fixed_size_list().values().clone())
            }
            Arrow::LargeList(item) | Arrow::ListView(item) | Arrow::LargeListView(item) => {
                return Flattened::new(&arrow::compute::cast(array, &Arrow::List(item.clone()))?);
            }
            other => return refused(format!("expected a list, found {other}")),
        };
        let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0).cloned();
        if let Some(valid) = &nulls
            && (!valid.inner()).set_indices().any(|row| offsets[row] != offsets[row + 1])
        {
            let kept: Vec<u32> = valid.valid_slices().flat_map(|(from, to)| offsets[from] as u32..offsets[to] as u32).collect();
            let lengths = offsets.lengths().zip(valid).map(|(length, is_valid)| if is_valid { length } else { 0 });
            let offsets = OffsetBuffer::from_lengths(lengths);
            return Ok(Flattened { offsets, elements: take(&elements, &UInt32Array::from(kept), None)?, nulls });
        }
        let (first, last) = (offsets[0], offsets[array.len()]);
        let offsets = if first == 0 { offsets } else { OffsetBuffer::new(offsets.iter().map(|at| at - first).collect()) };
        Ok(Flattened { offsets, elements: elements.slice(first as usize, (last - first) as usize), nulls })
    }

    /// The number of lists.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.offsets.len() - 1
    }

    /// Whether a row is not NULL.
    #[inline]
    #[must_use]
    pub fn is_valid(&self, row: usize) -> bool {
        self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
    }

    /// The positions of a row's elements.
    #[inline]
    #[must_use]
    pub fn range(&self, row: usize) -> Range<usize> {
        self.offsets[row] as usize..self.offsets[row + 1] as usize
    }

    /// The list array of these rows, whose elements are in the canonical form of `element`.
    ///
    /// # Errors
    /// If they are not.
    pub fn into_list(self, element: DataType) -> Result<ArrayRef> {
        let Arrow::List(item) = DataType::list(element).to_arrow() else { return refused("expected a list type") };
        Ok(Arc::new(ListArray::try_new(item, self.offsets, self.elements, self.nulls)?))
    }
}

/// The row that contains an element.
pub(crate) fn row_of(offsets: &[i32], element: usize) -> usize {
    offsets.partition_point(|start| *start as usize <= element) - 1
}

/// The row of each element in a range.
#[must_use]
pub fn parent_rows(offsets: &[i32], elements: Range<usize>) -> Vec<u32> {
    // Marking row starts and taking a running maximum avoids a mispredicted branch per list.
    let first = row_of(offsets, elements.start);
    let mut rows = vec![0; elements.len()];
    for (row, start) in offsets.iter().enumerate().skip(first + 1) {
        let Some(slot) = rows.get_mut(*start as usize - elements.start) else { break };
        *slot = row as u32;
    }
    let mut current = first as u32;
    for row in &mut rows {
        current = current.max(*row);
        *row = current;
    }
    rows
}

/// The 1-based index within its list of each element from `first` on, given [`parent_rows`].
#[must_use]
pub fn element_indexes(offsets: &[i32], first: usize, parents: &[u32]) -> Vec<i64> {
    parents.iter().enumerate().map(|(at, row)| (first + at + 1) as i64 - i64::from(offsets[*row as usize])).collect()
}
