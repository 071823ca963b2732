//! Selects rows of columns by a mask or by positions, with one loop per byte width.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, DictionaryArray, PrimitiveArray, StringViewArray,
};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::filter;
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, UInt32Type};
use arrow::downcast_primitive_array;
use stoa_functions::masks::{bits_of, words_of};
use stoa_kernels::filter::Fixed;

use crate::Result;

/// Which rows are kept, as words for kernels and as Arrow has it.
pub(crate) struct Kept<'a> {
    mask: &'a BooleanArray,
    words: Vec<u64>,
    /// Number of rows that are kept.
    pub count: usize,
}

impl<'a> Kept<'a> {
    /// The rows for which `mask`, which has no NULLs, is true.
    pub fn new(mask: &'a BooleanArray) -> Kept<'a> {
        let words = words_of(mask.values());
        Kept { mask, count: stoa_kernels::mask::popcount(&words), words }
    }

    /// The rows of a column that are kept.
    pub fn column(&self, column: &ArrayRef) -> Result<ArrayRef> {
        if self.count == self.mask.len() {
            return Ok(column.clone());
        }
        match self.fixed_width(column) {
            Some(compressed) => Ok(compressed),
            None if stoa_nested::is_nested(column.data_type()) => {
                super::nested::gather(column, &stoa_functions::masks::rows_of(self.mask.values()).into())
            }
            None => Ok(filter(column, self.mask)?),
        }
    }

    /// The elements of a slice that are kept.
    pub fn values<T: Fixed>(&self, values: &[T]) -> Vec<T> {
        let mut kept = Vec::new();
        stoa_kernels::filter::filter(values, &self.words, &mut kept);
        kept
    }
}

impl Picker for Kept<'_> {
    fn input_rows(&self) -> usize {
        self.mask.len()
    }

    fn output_rows(&self) -> usize {
        self.count
    }

    fn pick<T: Fixed>(&self, values: &[T]) -> Vec<T> {
        self.values(values)
    }

    fn nulls(&self, column: &dyn Array) -> Option<NullBuffer> {
        let valid = words_of(column.nulls().filter(|nulls| nulls.null_count() > 0)?.inner());
        Some(NullBuffer::new(bits_of(stoa_kernels::scatter::compress(&valid, &self.words), self.count)))
            .filter(|nulls| nulls.null_count() > 0)
    }
}

/// The rows of a fixed-width column at some positions. `None` for other columns, or if a position is out of range.
pub(super) fn taken(column: &ArrayRef, positions: &[u32]) -> Option<ArrayRef> {
    let is_inside = (stoa_kernels::elementwise::fold(positions, 0, u32::max) as usize) < column.len();
    is_inside.then(|| Positions { positions, rows: column.len() }.fixed_width(column))?
}

/// Positions that are all below `rows`.
struct Positions<'a> {
    positions: &'a [u32],
    rows: usize,
}

impl Picker for Positions<'_> {
    fn input_rows(&self) -> usize {
        self.rows
    }

    fn output_rows(&self) -> usize {
        self.positions.len()
    }

    fn pick<T: Fixed>(&self, values: &[T]) -> Vec<T> {
        let values = &values[..self.rows];
        // SAFETY: all positions are below `rows`.
        stoa_kernels::prefetch::look_up(self.positions, values, |at| at as usize, move |at| unsafe { *values.get_unchecked(at) })
    }

    fn nulls(&self, column: &dyn Array) -> Option<NullBuffer> {
        let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0)?;
        let (bytes, offset) = (&nulls.validity()[..(nulls.offset() + self.rows).div_ceil(8)], nulls.offset());
        // SAFETY: all positions are below `rows`.
        let found: Vec<u8> =
            self.positions.iter().map(move |at| unsafe { *bytes.get_unchecked((*at as usize + offset) / 8) }).collect();
        let mut words = vec![0; found.len().div_ceil(64)];
        let is_valid = move |byte: u8, at: u32| u32::from(byte) >> (at.wrapping_add(offset as u32) % 8) & 1 == 1;
        stoa_kernels::elementwise::test_pairs(&found, self.positions, &mut words, is_valid);
        Some(NullBuffer::new(bits_of(words, found.len()))).filter(|nulls| nulls.null_count() > 0)
    }
}

/// A choice of rows, which is applied to the buffers of a column.
trait Picker {
    fn input_rows(&self) -> usize;
    fn output_rows(&self) -> usize;
    fn pick<T: Fixed>(&self, values: &[T]) -> Vec<T>;
    fn nulls(&self, column: &dyn Array) -> Option<NullBuffer>;

    /// The rows of a column whose values are of fixed width.
    fn fixed_width(&self, column: &ArrayRef) -> Option<ArrayRef> {
        if column.len() != self.input_rows() {
            return None;
        }
        let column: &dyn Array = column;
        match column.data_type() {
            Arrow::Utf8View => {
                let strings = column.as_string_view();
                let views = self.pick(strings.views());
                // SAFETY: each view is a view of the input, whose buffers are the same.
                Some(Arc::new(unsafe {
                    StringViewArray::new_unchecked(views.into(), strings.data_buffers().to_vec(), self.nulls(column))
                }))
            }
            Arrow::Dictionary(..) => {
                let dictionary = column.as_dictionary_opt::<UInt32Type>()?;
                let keys = self.primitive(dictionary.keys())?;
                // SAFETY: each key is a key of the input, whose values are the same.
                Some(Arc::new(unsafe { DictionaryArray::new_unchecked(keys, dictionary.values().clone()) }))
            }
            _ => downcast_primitive_array!(
                column => Some(Arc::new(self.primitive(column)?) as ArrayRef),
                _ => None
            ),
        }
    }

    fn primitive<T: ArrowPrimitiveType>(&self, column: &PrimitiveArray<T>) -> Option<PrimitiveArray<T>> {
        let buffer = column.values().inner().clone();
        let kept = match size_of::<T::Native>() {
            1 => self.buffer::<u8>(buffer),
            2 => self.buffer::<u16>(buffer),
            4 => self.buffer::<u32>(buffer),
            8 => self.buffer::<u64>(buffer),
            16 if align_of::<T::Native>() == align_of::<u128>() => self.buffer::<u128>(buffer),
            _ => return None,
        };
        let values = ScalarBuffer::<T::Native>::new(kept, 0, self.output_rows());
        Some(PrimitiveArray::<T>::new(values, self.nulls(column)).with_data_type(column.data_type().clone()))
    }

    fn buffer<T: Fixed + ArrowNativeType>(&self, values: Buffer) -> Buffer {
        let values = ScalarBuffer::<T>::new(values, 0, self.input_rows());
        Buffer::from_vec(self.pick(&values))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Date32Array, Decimal128Array, Int8Array, Int16Array, Int64Array, StringArray, UInt32Array};

    use super::*;

    fn columns(rows: usize) -> Vec<ArrayRef> {
        let i = 0..rows as i64;
        let text = |i: i64| format!("a string that is long enough for a buffer {i}");
        let values: ArrayRef = Arc::new(StringViewArray::from(vec!["x", "y", "a third entry of the dictionary"]));
        let keys = UInt32Array::from_iter_values(i.clone().map(|i| (i % 3) as u32));
        vec![
            Arc::new(Int8Array::from_iter_values(i.clone().map(|i| i as i8))),
            Arc::new(Int16Array::from_iter_values(i.clone().map(|i| i as i16))),
            Arc::new(Date32Array::from_iter_values(i.clone().map(|i| i as i32))),
            Arc::new(Int64Array::from_iter_values(i.clone())),
            Arc::new(i.clone().map(|i| (i % 5 > 0).then_some(i)).collect::<Int64Array>()),
            Arc::new(
                Decimal128Array::from_iter_values(i.clone().map(i128::from)).with_precision_and_scale(38, 4).expect("scale"),
            ),
            Arc::new(StringViewArray::from_iter_values(i.clone().map(text))),
            Arc::new(StringArray::from_iter_values(i.clone().map(text))),
            Arc::new(BooleanArray::from_iter(i.map(|i| Some(i % 7 > 2)))),
            Arc::new(DictionaryArray::new(keys, values)),
        ]
    }

    #[test]
    fn as_arrow_takes() {
        for count in [0, 1, 64, 700] {
            let positions = UInt32Array::from_iter_values((0..count).map(|i| i * i % 97));
            for column in columns(110).iter().map(|column| column.slice(11, 97)) {
                let expected = arrow::compute::take(&column, &positions, None).expect("take");
                let is_fixed = !matches!(column.data_type(), Arrow::Utf8 | Arrow::Boolean);
                assert_eq!(taken(&column, positions.values()), is_fixed.then_some(expected));
                assert!(taken(&column, &[97]).is_none());
            }
        }
    }

    #[test]
    fn as_arrow_filters() {
        for rows in [0, 1, 63, 64, 65, 1000] {
            for (offset, rows) in [(0, rows), (rows / 3, rows - rows / 3)] {
                for modulus in [1, 2, 9, 2000] {
                    let mask =
                        BooleanArray::from_iter((0..offset + rows).map(|i| Some((i * i) % modulus == 0))).slice(offset, rows);
                    let kept = Kept::new(&mask);
                    assert_eq!(kept.count, mask.true_count());
                    for column in columns(offset + rows) {
                        let column = column.slice(offset, rows);
                        assert_eq!(&kept.column(&column).expect("kept"), &filter(&column, &mask).expect("filter"));
                    }
                }
            }
        }
    }
}
