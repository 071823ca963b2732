//! The assignment cast of foreign arrays, whose fields give their source types.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowNativeTypeOp, DataType as Arrow, Decimal32Type, Decimal64Type, Decimal128Type, DecimalType, Field, TimeUnit,
};
use arrow::error::ArrowError;
use stoa_error::Cause;
use stoa_functions::internal::{CastRules, Misfit};
use stoa_plan::DataType;

use super::{Result, checked_type, import};
use crate::arrays::convert_rows;
use crate::fitted;

/// Values as those of a column with a type. `column` is the name and the declared type that an error shows.
///
/// # Errors
/// The first value that does not fit.
pub fn assign(
    field: &Field,
    array: &ArrayRef,
    to: DataType,
    column: (&str, &str),
    rules: CastRules,
) -> std::result::Result<ArrayRef, Misfit> {
    let from = checked_type(field).map_err(|error| Misfit { row: 0, cause: Cause::Other, what: error.to_string() })?;
    // Storage checks the digits of decimals, and the strings of JSON, UUID and ENUM columns.
    let is_stored = from == to || from == DataType::Utf8 && to.stored() == DataType::Utf8;
    if is_stored && *array.data_type() == to.to_arrow() {
        return Ok(array.clone());
    }
    let values = convert_rows(array, |rows| source(rows, from)).map_err(|misfit| match misfit.cause {
        Cause::WrongValue if to.is_numeric() => Misfit { cause: Cause::OutOfRange, ..misfit },
        _ => misfit,
    })?;
    if is_stored && !from.is_numeric() { Ok(values) } else { rules.assign_array(&values, from, to, column) }
}

/// As [`import`], for an array that nothing has validated.
fn source(array: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    match array.data_type() {
        Arrow::Dictionary(_, values) => source(&cast(array, values)?, ty),
        Arrow::Decimal32(..) => check_digits::<Decimal32Type>(array).and_then(|()| import(array, ty)),
        // The kernels take both widths.
        Arrow::Decimal64(..) => check_digits::<Decimal64Type>(array).map(|()| array.clone()),
        Arrow::Decimal128(..) => check_digits::<Decimal128Type>(array).map(|()| array.clone()),
        // Arrow's direct cast wraps around.
        Arrow::Date64 => import(&fitted(array, &Arrow::Timestamp(TimeUnit::Millisecond, None))?, ty),
        _ => import(array, ty),
    }
}

/// Arrow's casts rely on the precision of a decimal.
fn check_digits<T: DecimalType>(array: &ArrayRef) -> Result<()> {
    let array = array.as_primitive::<T>();
    let most = T::MAX_FOR_EACH_PRECISION[usize::from(array.precision().min(T::MAX_PRECISION))];
    let is_beyond = |value: &T::Native| value.is_gt(most) | value.is_lt(most.neg_wrapping());
    // Without an early exit, so that it vectorizes.
    if array.values().iter().fold(false, |beyond, value| beyond | is_beyond(value))
        && let Some(value) = array.iter().flatten().find(is_beyond)
    {
        let value = T::format_decimal(value, T::MAX_PRECISION, array.scale());
        return Err(ArrowError::CastError(format!("{value} has more than the {} digits of its type", array.precision())));
    }
    Ok(())
}
