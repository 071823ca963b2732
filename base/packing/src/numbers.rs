//! Frame of reference: numbers as their differences to the least one, in 0, 1, 2, 4 or 8 bytes each.
//!
//! Whole bytes make packing and unpacking one vectorized loop. All types are treated as the signed integer of their size, with wrapping
//! arithmetic: that is exact for unsigned ones and floats too, which at worst gain nothing.

use arrow::datatypes::{ArrowNativeType, ToByteSlice};
use stoa_kernels::elementwise::{extremes, map};

use crate::Writer;
use crate::reader::Reader;

/// A signed integer of any size.
pub(crate) trait Number: ArrowNativeType + Ord + Into<i128> {
    /// The lowest 64 bits of its difference to another one.
    fn minus(self, other: Self) -> u64;
    fn plus(self, difference: u64) -> Self;
    /// The values that little-endian bytes hold.
    fn all(bytes: &[u8]) -> Vec<Self>;
}

macro_rules! numbers {
    ($($ty:ty)*) => {$(
        impl Number for $ty {
            #[inline(always)]
            fn minus(self, other: Self) -> u64 {
                self.wrapping_sub(other) as u64
            }

            #[inline(always)]
            fn plus(self, difference: u64) -> Self {
                self.wrapping_add(difference as Self)
            }

            fn all(bytes: &[u8]) -> Vec<Self> {
                bytes.as_chunks().0.iter().map(|value| Self::from_le_bytes(*value)).collect()
            }
        }
    )*};
}
numbers!(i8 i16 i32 i64 i128);

pub(crate) fn write<T: Number>(values: &[T], writer: &mut Writer) {
    let (least, greatest) = extremes(values).unwrap_or_default();
    let bits = u128::BITS - greatest.into().abs_diff(least.into()).leading_zeros();
    let width = if bits == 0 { 0 } else { bits.div_ceil(8).next_power_of_two() as usize };
    writer.unpacked += size_of_val(values);
    let out = &mut writer.bytes;
    out.push(width as u8);
    if width == size_of::<T>() {
        return out.extend_from_slice(values.to_byte_slice());
    }
    out.extend_from_slice(least.to_byte_slice());
    match width {
        0 => {}
        1 => out.extend_from_slice(&map(values, |value| value.minus(least) as u8)),
        2 => out.extend_from_slice(map(values, |value| value.minus(least) as u16).to_byte_slice()),
        4 => out.extend_from_slice(map(values, |value| value.minus(least) as u32).to_byte_slice()),
        _ => out.extend_from_slice(map(values, |value| value.minus(least)).to_byte_slice()),
    }
}

pub(crate) fn read<T: Number>(reader: &mut Reader, rows: usize) -> Option<Vec<T>> {
    reader.allocate(rows, size_of::<T>())?;
    let width = usize::from(reader.byte()?);
    if width >= size_of::<T>() {
        return reader.bytes(rows * width).filter(|_| width == size_of::<T>()).map(T::all);
    }
    let least = T::all(reader.bytes(size_of::<T>())?)[0];
    let bytes = reader.bytes(rows * width)?;
    Some(match width {
        0 => vec![least; rows],
        1 => map(bytes, |difference| least.plus(difference.into())),
        2 => map(bytes.as_chunks().0, |difference| least.plus(u16::from_le_bytes(difference).into())),
        4 => map(bytes.as_chunks().0, |difference| least.plus(u32::from_le_bytes(difference).into())),
        8 => map(bytes.as_chunks().0, |difference| least.plus(u64::from_le_bytes(difference))),
        _ => return None,
    })
}
