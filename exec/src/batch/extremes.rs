//! The bounds of columns that are in memory.

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, PrimitiveArray};
use stoa_functions::masks::or_else;
use stoa_kernels::elementwise;

use crate::Bounds;

impl Bounds {
    /// Those of the values of arrays of one type.
    pub(crate) fn of<'a>(arrays: impl IntoIterator<Item = &'a ArrayRef>) -> Bounds {
        let mut range = None;
        arrays.into_iter().for_each(|array| widen(&mut range, array));
        Bounds { range }
    }
}

fn extremes<T: ArrowPrimitiveType<Native: Ord>>(array: &PrimitiveArray<T>) -> Option<(T::Native, T::Native)> {
    let first = array.iter().flatten().next()?;
    elementwise::extremes(&or_else(array.values(), array.nulls(), first))
}

/// Widens the range of a column's values by those of an array of integers of any kind.
fn widen(range: &mut Option<(i128, i128)>, array: &ArrayRef) {
    use arrow::datatypes::{
        Date32Type, Decimal64Type, Decimal128Type, Int8Type, Int16Type, Int32Type, Int64Type, Time64MicrosecondType,
        TimestampMicrosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
    };
    macro_rules! extremes {
        ($($ty:ty),*) => {
            $(if let Some(array) = array.as_any().downcast_ref::<PrimitiveArray<$ty>>() {
                extremes(array).map(|(low, high)| (i128::from(low), i128::from(high)))
            } else)* {
                None
            }
        };
    }
    let found = extremes!(
        Int8Type,
        Int16Type,
        Int32Type,
        Int64Type,
        UInt8Type,
        UInt16Type,
        UInt32Type,
        UInt64Type,
        Date32Type,
        Decimal64Type,
        Decimal128Type,
        Time64MicrosecondType,
        TimestampMicrosecondType
    );
    if let Some((low, high)) = found {
        *range = Some(range.map_or((low, high), |(l, h)| (l.min(low), h.max(high))));
    }
}
