//! Dates and times in the MySQL dialect. `stoa_functions::mysql_time` has the kernels.

mod conversions;
mod functions;
mod operators;
mod precision;

use stoa_functions::internal::mysql::{PRECISION, apply, unmarked};
use stoa_functions::internal::nodes::is_temporal;
use stoa_plan::functions::MySqlTimeFunction;
use stoa_plan::{Expr, Literal, Value};

use crate::SqlError;
use crate::bind::zones;
use crate::error::of_arrow;

fn is_null(value: &Expr) -> bool {
    matches!(value, Expr::Literal(Literal { value: Value::Null, .. }))
}

/// An instant in the session's zone. Other values are unchanged.
fn local(value: Expr) -> Result<Expr, SqlError> {
    zones::casts().local(value).map_err(|error| of_arrow(&error))
}

/// NULL for the zero date.
fn nonzero(date: Expr) -> Expr {
    let ty = date.data_type();
    apply(MySqlTimeFunction::NonZero, vec![date], ty)
}
