//! Arrays whose rows are converted separately to find those that fail.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, LargeBinaryArray};
use arrow::datatypes::DataType;

/// A slice without the bytes of other rows. Arrow's cast from binary to text validates the whole buffer, so one bad value would fail them all.
pub(crate) fn detached(values: &ArrayRef) -> ArrayRef {
    match values.data_type() {
        DataType::Binary => Arc::new(values.as_binary::<i32>().iter().collect::<BinaryArray>()),
        DataType::LargeBinary => Arc::new(values.as_binary::<i64>().iter().collect::<LargeBinaryArray>()),
        _ => values.clone(),
    }
}
