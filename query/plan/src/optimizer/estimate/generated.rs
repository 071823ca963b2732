//! Cardinality of set-returning functions.

use super::{ColumnEstimate, Estimate};
use crate::{Expr, Generate, TableFunction, Value};

/// Values that a function is thought to give for a row if nothing is known of its arguments.
const UNKNOWN_VALUES: f64 = 10.0;
const MICROS_A_MONTH: f64 = 30.0 * MICROS_A_DAY;
const MICROS_A_DAY: f64 = 86_400e6;

/// The input's rows with the values of the function beside them.
pub fn estimate(generate: &Generate, input: Estimate) -> Estimate {
    let values = match generate.function {
        TableFunction::Elements => generate.args.len() as f64,
        TableFunction::Series | TableFunction::Range => steps(&generate.args).unwrap_or(UNKNOWN_VALUES),
        TableFunction::StringToTable | TableFunction::StringSplit | TableFunction::RegexpSplitToTable => UNKNOWN_VALUES,
        TableFunction::JsonElements | TableFunction::JsonEntries | TableFunction::Unnest => UNKNOWN_VALUES,
    };
    let mut out = input;
    out.rows *= values;
    out.unfiltered *= values;
    out.columns.extend(generate.defines().map(|field| (field.id, ColumnEstimate::of(values))));
    out
}

/// How many values a series of literals has.
fn steps(args: &[Expr]) -> Option<f64> {
    let number = |expr: &Expr| match expr {
        Expr::Literal(literal) => match literal.value {
            Value::Int(value) => Some(value as f64),
            Value::Interval { months, days, nanos } => {
                Some(f64::from(months) * MICROS_A_MONTH + f64::from(days) * MICROS_A_DAY + nanos as f64 / 1e3)
            }
            _ => None,
        },
        _ => None,
    };
    let [start, stop, step, ..] = args else { return None };
    let steps = (number(stop)? - number(start)?) / number(step)?;
    steps.is_finite().then(|| (steps + 1.0).max(0.0))
}
