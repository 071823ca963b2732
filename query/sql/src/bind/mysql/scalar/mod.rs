//! MySQL's string and numeric functions, operators and implicit conversions.
//!
//! Most calls use the kernels of the default dialect, after converting their arguments.

mod binary_strings;
mod calls;
mod casts;
mod conversions;
mod numeric;
mod patterns;

use stoa_plan::functions::{Function, MySqlFunction, Volatility};
use stoa_plan::types::internal::is_float;
use stoa_plan::{DataType, Expr};

use crate::SqlError;
use crate::bind::literals::{cast, folded, plain_text};

pub(in crate::bind) use patterns::regex_operand;

/// A typed call, without the conversions and collations of the session.
fn apply(function: Function, args: Vec<Expr>) -> Result<Expr, SqlError> {
    let (signature, args) = (function.signature(), args.into_iter().map(plain_text).collect::<Vec<_>>());
    let passed = signature.pass(&args.iter().map(Expr::data_type).collect::<Vec<_>>()).map_err(SqlError::of_type)?;
    let ty = signature.result(&passed, &[]);
    let args = args.into_iter().zip(passed).map(|(arg, ty)| cast(arg, ty)).collect::<Result<_, _>>()?;
    let call = Expr::Function { function, args, ty };
    Ok(if signature.volatility == Volatility::Immutable { folded(call) } else { call })
}

fn convert(function: MySqlFunction, value: Expr) -> Result<Expr, SqlError> {
    apply(Function::MySql(function), vec![value])
}

fn is_binary(value: &Expr) -> bool {
    value.data_type() == DataType::Binary
}
