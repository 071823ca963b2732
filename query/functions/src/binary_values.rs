//! Prepares binary arrays for Arrow's casts.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, LargeBinaryArray};
use arrow::datatypes::DataType;

/// Binary values without the bytes outside of their slice and under NULLs. Arrow's cast to text validates the whole buffer.
#[must_use]
pub fn detached(values: &ArrayRef) -> ArrayRef {
    match values.data_type() {
        DataType::Binary => Arc::new(values.as_binary::<i32>().iter().collect::<BinaryArray>()),
        DataType::LargeBinary => Arc::new(values.as_binary::<i64>().iter().collect::<LargeBinaryArray>()),
        _ => values.clone(),
    }
}
