//! Dates and times in the MySQL dialect. `stoa_functions::mysql_time` has the kernels.

mod conversions;
mod functions;
mod operators;
mod precision;

use stoa_plan::functions::{Function, MySqlTimeFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use crate::SqlError;
use crate::bind::literals::{cast, folded};
use crate::bind::null;

const PRECISION: Function = Function::MySqlTime(MySqlTimeFunction::Precision);

fn is_temporal(ty: DataType) -> bool {
    matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant)
}

fn is_null(value: &Expr) -> bool {
    matches!(value, Expr::Literal(Literal { value: Value::Null, .. }))
}

/// A call whose arguments already have the types of the signature.
fn apply(function: MySqlTimeFunction, args: Vec<Expr>, ty: DataType) -> Expr {
    if args.iter().any(is_null) {
        return null(ty);
    }
    folded(Expr::Function { function: Function::MySqlTime(function), args: args.into_iter().map(unmarked).collect(), ty })
}

/// Folds a constant that was left as a call to record its precision.
fn unmarked(value: Expr) -> Expr {
    if matches!(value, Expr::Function { function: PRECISION, .. }) { folded(value) } else { value }
}

/// An instant in the session's zone. Other values are unchanged.
fn local(value: Expr) -> Result<Expr, SqlError> {
    if value.data_type() == DataType::Instant { cast(unmarked(value), DataType::Timestamp) } else { Ok(unmarked(value)) }
}

/// NULL for the zero date.
fn nonzero(date: Expr) -> Expr {
    let ty = date.data_type();
    apply(MySqlTimeFunction::NonZero, vec![date], ty)
}
