//! Comparison keys of elements. Keys compare as their values do in SQL; the key of a NULL is arbitrary.
//!
//! Integers are their own keys, and floats and short strings map to integers. Other types use the byte keys of [`crate::keys`].

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, Field};
use stoa_kernels::{elementwise, views};
use stoa_plan::DataType;

use super::gather::canonical;
use super::lists::Lists;
use crate::floats::comparison_key;
use crate::footprint::longest;
use crate::{Result, budget, keys, masks, refused};

/// The keys of `N` arrays of one type.
pub(super) enum Keys<const N: usize> {
    Narrow([ScalarBuffer<i32>; N]),
    Wide([ScalarBuffer<i64>; N]),
    Widest([ScalarBuffer<i128>; N]),
    /// String or binary arrays.
    Bytes([ArrayRef; N]),
}

/// Evaluates an expression with slices of keys, whatever their kind.
macro_rules! with_keys {
    ($keys:expr, |[$($name:ident),+]| $body:expr) => {{
        use $crate::nested::elements::{Keys, byte_keys};
        match &$keys {
            Keys::Narrow([$($name),+]) => { $(let $name = &$name[..];)+ $body }
            Keys::Wide([$($name),+]) => { $(let $name = &$name[..];)+ $body }
            Keys::Widest([$($name),+]) => { $(let $name = &$name[..];)+ $body }
            Keys::Bytes([$($name),+]) => { $(let $name = &byte_keys($name)?[..];)+ $body }
        }
    }};
}
pub(super) use with_keys;

impl Lists {
    /// The keys of the elements.
    pub fn keys(&self) -> Result<Keys<1>> {
        Keys::new(&self.field, [self.values.clone()])
    }

    /// The keys of the elements, and of values that are compared with them.
    pub fn keys_with(&self, others: &ArrayRef) -> Result<Keys<2>> {
        Keys::new(&self.field, [self.values.clone(), canonical(others, self.values.data_type())?])
    }
}

impl<const N: usize> Keys<N> {
    pub fn new(field: &Field, mut arrays: [ArrayRef; N]) -> Result<Keys<N>> {
        use DataType as T;
        let Some(ty) = DataType::from_field(field) else {
            return refused(format!("cannot compare elements of type {}", field.data_type()));
        };
        Ok(match ty {
            T::Int32 | T::Date => Keys::Narrow(arrays.each_ref().map(raw)),
            T::Int64 | T::Time | T::Timestamp | T::Instant => Keys::Wide(arrays.each_ref().map(raw)),
            T::Decimal { .. } if matches!(field.data_type(), Arrow::Decimal64(..)) => Keys::Wide(arrays.each_ref().map(raw)),
            T::Decimal { .. } if matches!(field.data_type(), Arrow::Decimal128(..)) => Keys::Widest(arrays.each_ref().map(raw)),
            T::Null => Keys::Narrow(arrays.map(|array| vec![0; array.len()].into())),
            T::Bool => {
                Keys::Narrow(arrays.map(|bits| elementwise::map(&masks::flags_of(bits.as_boolean().values()), i32::from).into()))
            }
            T::Int8 => Keys::Narrow(mapped(&arrays, |value: i8| value.into())?),
            T::Int16 => Keys::Narrow(mapped(&arrays, |value: i16| value.into())?),
            T::UInt8 => Keys::Narrow(mapped(&arrays, |value: u8| value.into())?),
            T::UInt16 => Keys::Narrow(mapped(&arrays, |value: u16| value.into())?),
            T::UInt32 => Keys::Narrow(mapped(&arrays, |value: i32| value ^ i32::MIN)?),
            T::UInt64 => Keys::Wide(mapped(&arrays, |value: i64| value ^ i64::MIN)?),
            T::Float32 => Keys::Wide(mapped(&arrays, |value: f32| comparison_key(value.into()))?),
            T::Float64 => Keys::Wide(mapped(&arrays, comparison_key)?),
            _ if is_plain_text(field) => match arrays.iter().map(longest).max() {
                Some(length) if length > views::INLINE as usize => Keys::Bytes(arrays),
                _ => Keys::Widest(mapped(&arrays, inline_key)?),
            },
            _ => {
                for array in &mut arrays {
                    *array = Arc::new(keys::encode(array.as_ref(), ty)?);
                }
                Keys::Bytes(arrays)
            }
        })
    }
}

/// Whether the values are strings that compare byte by byte.
pub(super) fn is_plain_text(field: &Field) -> bool {
    *field.data_type() == Arrow::Utf8View
        && matches!(DataType::from_field(field), Some(DataType::Utf8 | DataType::Uuid | DataType::Enum(_)))
}

/// The buffer of an array whose values have the width of `T`.
pub(super) fn raw<T: ArrowNativeType>(array: &ArrayRef) -> ScalarBuffer<T> {
    let data = array.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

fn mapped<T: ArrowNativeType, K: ArrowNativeType, const N: usize>(
    arrays: &[ArrayRef; N],
    key: impl Fn(T) -> K + Copy,
) -> Result<[ScalarBuffer<K>; N]> {
    budget::reserve(arrays.iter().map(Array::len).sum::<usize>() * size_of::<K>())?;
    Ok(arrays.each_ref().map(|array| elementwise::map(&raw::<T>(array), key).into()))
}

/// The bytes of an inline string view in big-endian order, followed by its length.
#[inline]
fn inline_key(view: u128) -> i128 {
    ((view >> 32).swap_bytes() | u128::from(view as u32)).cast_signed() ^ i128::MIN
}

/// Each value's bytes, after a prefix that decides most comparisons.
pub(super) fn byte_keys(array: &ArrayRef) -> Result<Vec<(u64, &[u8])>> {
    fn key(bytes: &[u8]) -> (u64, &[u8]) {
        let padded = || std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
        (u64::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(padded)), bytes)
    }
    budget::reserve(array.len() * size_of::<(u64, &[u8])>())?;
    Ok(match array.as_string_view_opt() {
        Some(strings) => strings.bytes_iter().map(key).collect(),
        None => array.as_binary::<i32>().iter().map(|bytes| key(bytes.unwrap_or_default())).collect(),
    })
}

/// Finds elements in one list at a time. A long list is sorted first, and a constant is prepared only once.
pub(super) struct Finder<'a, K> {
    lists: &'a Lists,
    keys: &'a [K],
    range: std::ops::Range<usize>,
    first_null: Option<usize>,
    sorted: Vec<(K, u32)>,
}

impl<'a, K: Ord + Copy> Finder<'a, K> {
    /// The longest list that is searched linearly.
    const LINEAR: usize = 32;

    pub fn new(lists: &'a Lists, keys: &'a [K]) -> Self {
        Finder { lists, keys, range: 0..0, first_null: None, sorted: Vec::new() }
    }

    /// Selects the list of a row.
    #[inline]
    pub fn select(&mut self, row: usize) {
        let range = self.lists.range(row);
        if range == self.range {
            return;
        }
        (self.range, self.first_null) = (range, self.lists.first_null(row));
        if self.range.len() > Self::LINEAR {
            sort_row(self.lists, self.keys, row, &mut self.sorted);
        }
    }

    /// The index of the first element with a key; `None` looks for a NULL.
    #[inline]
    pub fn find(&self, key: Option<K>) -> Option<usize> {
        let Some(key) = key else { return self.first_null };
        if self.range.len() <= Self::LINEAR {
            let mut elements = self.range.clone().zip(&self.keys[self.range.clone()]);
            return elements.find(|(index, own)| **own == key && self.lists.has_value(*index)).map(|(index, _)| index);
        }
        let (found, index) = self.sorted.get(self.sorted.partition_point(|(own, _)| *own < key))?;
        (*found == key).then_some(*index as usize)
    }

    /// The key of an element, unless it is NULL.
    #[inline]
    pub fn key(&self, index: usize) -> Option<K> {
        self.lists.has_value(index).then(|| self.keys[index])
    }

    /// The indices of the first occurrence of each value in a row.
    #[inline]
    pub fn distinct(&mut self, row: usize, keep_nulls: bool) -> impl Iterator<Item = usize> {
        self.select(row);
        let finder = &*self;
        finder
            .range
            .clone()
            .filter(move |at| (keep_nulls || finder.lists.has_value(*at)) && finder.find(finder.key(*at)) == Some(*at))
    }
}

/// Writes the keys and indices of a row's non-NULL elements, in ascending order.
pub(super) fn sort_row<K: Ord + Copy>(lists: &Lists, keys: &[K], row: usize, sorted: &mut Vec<(K, u32)>) {
    sorted.clear();
    sorted.extend(lists.present(row).map(|index| (keys[index], index as u32)));
    sorted.sort_unstable();
}
