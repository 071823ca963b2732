//! Kernels of scalar functions, and casts. The front end folds constants with them and the executor computes columns, so that both give
//! one value.
//!
//! `stoa_plan::functions` is the table of functions. Each family has a `match` over its enum here: [`evaluate`] leads to it.

mod arguments;
pub mod budget;
pub mod calendar;
mod cast;
mod cast_rules;
mod condition;
mod constant;
mod convert;
mod digits;
pub mod flattened;
pub mod floats;
mod footprint;
mod hash;
mod integer_texts;
#[doc(hidden)]
pub mod internal;
mod interpreter;
mod interval;
pub mod json;
pub mod keys;
pub mod masks;
mod mysql;
pub mod mysql_time;
mod nested;
mod number;
mod numbered;
mod operator;
mod packed_floats;
mod parse;
mod pattern;
mod ranges;
mod regexp;
mod results;
mod text;
mod time;
mod timestamp;
pub mod unit;
mod zone;

use arrow::array::{Array, ArrayRef, new_null_array};
use arrow::datatypes::{DataType, TimeUnit};
use arrow::error::ArrowError;
use stoa_error::{Cause, Failure, FailureKind};
use stoa_plan::functions::{Function, Nulls};

pub use arguments::Argument;
use arguments::Arguments;
pub use cast::cast;
pub use constant::{array_of, value_at, wide_type};
pub use convert::{Conversion, can_convert, convert, drops_fields, from_json_text, to_json_text};
pub use digits::exact;
pub use footprint::{copied_bytes, shared_bytes};
pub use interpreter::{Lookup, cast as cast_value, compare, fold, interpret, like_expression};
pub use interval::{by_length, in_words, write_interval, write_time};
pub use mysql::SeededRandom;
pub use number::scaled_quotient;
pub use operator::SEVERAL_ROWS;
pub use regexp::literals::like_superset;
pub use regexp::{check_regex, regex};
pub use text::digits_behind_point;
pub use time::at;
pub use time::zoned::has_zone_field;
pub use zone::Zone;

/// Result of a kernel. [`explained`] gives the message of an error that the arguments are to blame for.
pub type Result<T> = std::result::Result<T, ArrowError>;

/// A TIMESTAMP.
const TIME: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
/// A TIME.
const CLOCK: DataType = DataType::Time64(TimeUnit::Microsecond);

/// The value of a function for `rows` rows; with constants alone, for one.
///
/// Arguments are in the types that the function's signature passes them in, DECIMALs of any precision in 128 bits. The result is one of the
/// function's type or, where all rows are NULL, of [`DataType::Null`].
///
/// # Errors
/// What an argument makes impossible.
pub fn evaluate(function: Function, arguments: &[Argument], rows: usize) -> Result<ArrayRef> {
    let type_of = |argument: &Argument| stoa_plan::DataType::from_arrow(argument.array().data_type());
    let types: Vec<_> = arguments.iter().filter_map(type_of).collect();
    let ty = if let Function::Nested(function) = function {
        function.signature().result(&types, &[])
    } else {
        stoa_plan::DataType::Null
    };
    evaluate_as(function, arguments, rows, ty)
}

/// As [`evaluate`], with the type of the result, from which nested values take their field names and logical types.
///
/// # Errors
/// If an argument is invalid, or a nested result cannot have the type.
pub fn evaluate_as(function: Function, arguments: &[Argument], rows: usize, ty: stoa_plan::DataType) -> Result<ArrayRef> {
    let is_null = |argument: &Argument| matches!(argument, Argument::Constant(value) if value.logical_null_count() > 0);
    let strict = function.signature().nulls == Nulls::Propagate;
    if strict && arguments.iter().any(is_null) {
        return Ok(new_null_array(&DataType::Null, rows));
    }
    json::check_depth(function, arguments)?;
    let arguments = Arguments::new(arguments, rows, strict).reserved_for(function)?;
    let result = match function {
        Function::Condition(function) => condition::evaluate(function, &arguments),
        Function::Text(function) => text::evaluate(function, &arguments),
        Function::Pattern(function) => regexp::evaluate(function, &arguments),
        Function::Number(function) => number::evaluate(function, &arguments),
        Function::Time(function) => time::evaluate(function, &arguments),
        Function::Json(function) => json::evaluate(function, &arguments),
        Function::MySql(function) => mysql::evaluate(function, &arguments),
        Function::MySqlTime(function) => mysql_time::evaluate(function, &arguments),
        Function::Hash(function) => hash::evaluate(function, &arguments),
        Function::Operator(function) => operator::evaluate(function, &arguments),
        Function::Nested(function) => nested::evaluate(function, &arguments, ty),
    };
    // An interrupted kernel may have stopped early without an error.
    budget::spend(0)?;
    result
}

/// An error of the user's making.
fn refused<T>(message: impl Into<String>) -> Result<T> {
    Err(ArrowError::ComputeError(message.into()))
}

/// The same, with a cause that clients know.
fn refused_for<T>(cause: Cause, message: impl Into<String>) -> Result<T> {
    Err(ArrowError::ExternalError(Box::new(Failure::new(FailureKind::User, message).because(cause))))
}

/// A result is beyond the range of its type.
fn overflow<T>(message: impl Into<String>) -> Result<T> {
    refused_for(Cause::Overflow, message)
}

/// What is wrong with the arguments of a kernel, and its cause; `None`: they are not to blame.
#[must_use]
pub fn explained(error: &ArrowError) -> Option<(Cause, &str)> {
    Some(match error {
        ArrowError::ExternalError(error) => {
            let failure: &Failure = error.downcast_ref()?;
            (failure.cause, &failure.message)
        }
        ArrowError::DivideByZero => (Cause::DivisionByZero, "division by zero"),
        ArrowError::ArithmeticOverflow(what) => (Cause::Overflow, what),
        ArrowError::CastError(what) | ArrowError::ParseError(what) => (Cause::WrongValue, what),
        ArrowError::ComputeError(what) | ArrowError::InvalidArgumentError(what) => (Cause::Other, what),
        _ => return None,
    })
}
