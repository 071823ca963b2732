//! Widening: changes of a column's type that keep the integer of every value, and with it zone maps, sort order and hashes.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Decimal64Type, Decimal128Type};

use crate::Result;

/// Whether `to` is a larger integer type than `from`, or a decimal type with the same scale and a higher precision.
#[must_use]
pub fn widens(from: &DataType, to: &DataType) -> bool {
    use DataType::{Decimal64, Decimal128};
    match (from, to) {
        (Decimal64(narrow, before), Decimal64(wide, after) | Decimal128(wide, after))
        | (Decimal128(narrow, before), Decimal128(wide, after)) => narrow < wide && before == after,
        _ => {
            let keeps_sign = from.is_integer() && to.is_signed_integer() || from.is_unsigned_integer() && to.is_integer();
            keeps_sign && from.primitive_width() < to.primitive_width()
        }
    }
}

/// The values in their own type or a wider one.
pub(crate) fn widen(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    use DataType::{Decimal64, Decimal128};
    let narrow = || values.as_primitive::<Decimal64Type>();
    Ok(match (values.data_type(), to) {
        (from, _) if from == to => Arc::clone(values),
        (Decimal64(..), Decimal64(..)) => Arc::new(narrow().clone().with_data_type(to.clone())),
        (Decimal64(..), Decimal128(..)) => Arc::new(narrow().unary::<_, Decimal128Type>(i128::from).with_data_type(to.clone())),
        (Decimal128(..), Decimal128(..)) => Arc::new(values.as_primitive::<Decimal128Type>().clone().with_data_type(to.clone())),
        _ => arrow::compute::cast(values, to)?,
    })
}
