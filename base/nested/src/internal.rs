//! Items for the other crates of Stoa. They may change in any release.

use arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, GenericBinaryArray, OffsetSizeTrait};
use arrow::compute::CastOptions;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

/// Arrow's cast, except that a cast from binary to text ignores the bytes outside of a slice and under NULLs.
///
/// # Errors
/// Those of Arrow's cast.
pub fn cast_with_options(array: &dyn Array, to: &DataType, options: &CastOptions<'_>) -> Result<ArrayRef, ArrowError> {
    let cast = |array: &dyn Array| arrow::compute::cast_with_options(array, to, options);
    match array.data_type() {
        _ if !to.is_string() => cast(array),
        DataType::Binary => cast_own_bytes(array.as_binary::<i32>(), cast),
        DataType::LargeBinary => cast_own_bytes(array.as_binary::<i64>(), cast),
        DataType::BinaryView => cast(array).or_else(|_| cast(&array.as_binary_view().iter().collect::<BinaryViewArray>())),
        _ => cast(array),
    }
}

/// Arrow validates the whole buffer, which for a slice is also slower than a copy.
fn cast_own_bytes<O: OffsetSizeTrait>(
    values: &GenericBinaryArray<O>,
    cast: impl Fn(&dyn Array) -> Result<ArrayRef, ArrowError>,
) -> Result<ArrayRef, ArrowError> {
    let (offsets, copied) = (values.value_offsets(), || cast(&values.iter().collect::<GenericBinaryArray<O>>()));
    let is_slice = (offsets[values.len()] - offsets[0]).as_usize() < values.value_data().len();
    if is_slice { copied() } else { cast(values).or_else(|_| copied()) }
}

#[cfg(test)]
mod tests {
    use arrow::array::{BinaryArray, BooleanArray};
    use arrow::compute::{cast, nullif};

    use super::*;

    #[test]
    fn only_the_bytes_of_values_must_be_text() {
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        for from in [DataType::Binary, DataType::LargeBinary, DataType::BinaryView] {
            let both = cast(&BinaryArray::from_iter_values([b"a", b"\xff"]), &from).unwrap();
            assert!(cast_with_options(&both, &DataType::Utf8View, &strict).is_err());
            for values in [both.slice(0, 1), nullif(&both, &BooleanArray::from(vec![false, true])).unwrap()] {
                assert_eq!(cast_with_options(&values, &DataType::Utf8View, &strict).unwrap().as_string_view().value(0), "a");
            }
        }
    }
}
