//! Evaluates a cast over an array, for rows that come from files and clients instead of a plan.

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Scalar, new_null_array};
use arrow::compute::kernels::{cmp, zip::zip};
use arrow::compute::{is_not_null, not, nullif};
use arrow::datatypes::DataType as Arrow;
use arrow::error::ArrowError;
use stoa_error::Cause;
use stoa_plan::functions::Function;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr};

use super::CastRules;
use super::nodes::is_temporal;
use crate::mysql_time::VARYING_DIGITS;
use crate::{Argument, Conversion, Result, array_of, cast, evaluate_as, explained, refused, wide_type};

/// Characters of a value that a message shows.
const SHOWN: usize = 60;

/// The first value of an array that does not fit a type.
#[derive(Clone, Debug)]
pub struct Misfit {
    /// Its index.
    pub row: usize,
    /// Decides the error code.
    pub cause: Cause,
    /// The message, without the place of the value.
    pub what: String,
}

impl Misfit {
    /// The error for one value that the cast to a scalar column has refused. `None` if it has no text form.
    #[must_use]
    pub fn of_value(value: &ArrayRef, to: DataType, declared: &str) -> Option<Misfit> {
        let text = text_of(value)?;
        let (shown, more) = text.char_indices().nth(SHOWN).map_or((&text[..], ""), |(end, _)| (&text[..end], "..."));
        let (cause, hint) = match Cause::of_value(&text, to.to_arrow().is_numeric()) {
            // No range is exceeded: `0x31` may mean 1 or 49.
            Cause::OutOfRange if DataType::from_arrow(value.data_type()) == Some(DataType::Binary) => {
                (Cause::WrongNumber, ": a binary string of digits is ambiguous, so write the number or cast it to CHAR")
            }
            cause => (cause, ""),
        };
        Some(Misfit { row: 0, cause, what: format!("'{shown}{more}' is not a valid {declared}{hint}") })
    }
}

impl CastRules {
    /// The assignment cast of values in the Arrow form of `from`. `column` is the name and the declared type that an error shows.
    ///
    /// # Errors
    /// The first value that does not fit.
    pub fn assign_array(
        self,
        values: &ArrayRef,
        from: DataType,
        to: DataType,
        column: (&str, &str),
    ) -> std::result::Result<ArrayRef, Misfit> {
        if values.logical_null_count() == values.len() {
            return Ok(new_null_array(&to.to_arrow(), values.len()));
        }
        let digits = if from == DataType::Date { 0 } else { VARYING_DIGITS };
        let expr = self.assign_later(Expr::Column(ColumnId(0), from), digits, to);
        let run = |values: &ArrayRef| cast(&evaluate(&expr, values)?, &to.to_arrow(), false);
        run(values).map_err(|error| {
            let (mut row, mut end) = (0, values.len());
            while end - row > 1 {
                let middle = row + (end - row) / 2;
                if run(&values.slice(row, middle - row)).is_ok() { row = middle } else { end = middle }
            }
            let value = values.slice(row, 1);
            let (cause, what) = self.explain(&expr, &value, (from, to), column, &run(&value).err().unwrap_or(error));
            Misfit { row, cause, what }
        })
    }

    /// Why one value does not fit, in the words of a write operator.
    fn explain(
        self,
        expr: &Expr,
        value: &ArrayRef,
        (from, to): (DataType, DataType),
        (name, declared): (&str, &str),
        error: &ArrowError,
    ) -> (Cause, String) {
        let message = |error: &ArrowError| explained(error).map_or_else(|| error.to_string(), |(_, what)| what.to_owned());
        if to.is_nested() {
            // Only a conversion that knows the column shows the whole path within the value.
            let conversion = Conversion { column: Some(name), zone: self.zone, ..Conversion::default() };
            let what = message(conversion.apply(value, from, to).as_ref().err().unwrap_or(error));
            return (Cause::WrongValue, what.strip_prefix(&format!("column '{name}': ")).unwrap_or(&what).to_owned());
        }
        let operand = last_operand(expr).and_then(|operand| evaluate(operand, value).ok());
        let own = operand.and_then(|operand| Misfit::of_value(&operand, to, declared)).map(|misfit| misfit.cause);
        let cause = own.unwrap_or_else(|| explained(error).map_or(Cause::Other, |(cause, _)| cause));
        let Some(Misfit { what, .. }) = Misfit::of_value(value, to, declared).filter(|_| !to.is_json()) else {
            return (cause, message(error));
        };
        let is_epoch = from.is_numeric() && is_temporal(to) && to != DataType::Time;
        let hint = if is_epoch { ": for Unix time, load it into a BIGINT column and use to_timestamp(seconds)" } else { "" };
        (cause, what + hint)
    }
}

/// The operand of the outermost cast that changes the form of a value.
fn last_operand(expr: &Expr) -> Option<&Expr> {
    let Expr::Cast { input, ty, .. } = expr else { return None };
    if input.data_type().stored() == ty.stored() { last_operand(input) } else { Some(input) }
}

fn text_of(value: &ArrayRef) -> Option<String> {
    Some(cast(value, &Arrow::Utf8View, true).ok()?.as_string_view_opt()?.iter().next()??.to_owned())
}

/// The value of an expression whose only column is `input`.
fn evaluate(expr: &Expr, input: &ArrayRef) -> Result<ArrayRef> {
    // An operand that is not needed for a row must not fail for it.
    let unless = |expr: &Expr, done: &BooleanArray| evaluate(expr, &nullif(input, done)?);
    match expr {
        Expr::Column(..) => Ok(input.clone()),
        Expr::Cast { input: operand, ty, .. } if operand.data_type().stored() == ty.stored() => evaluate(operand, input),
        Expr::Cast { input: operand, ty, safe } => cast(&evaluate(operand, input)?, &wide_type(*ty), *safe),
        Expr::Function { function: Function::COALESCE, args, .. } if let [first, second] = &args[..] => {
            let first = evaluate(first, input)?;
            if first.null_count() == input.null_count() {
                return Ok(first);
            }
            let done = is_not_null(&first)?;
            zip(&done, &first, &unless(second, &done)?)
        }
        Expr::Function { function, args, ty } => {
            let argument = |arg: &Expr| match arg {
                Expr::Literal(literal) => array_of(literal).map(Argument::Constant),
                _ => cast(&evaluate(arg, input)?, &wide_type(arg.data_type()), false).map(Argument::Column),
            };
            let arguments = args.iter().map(argument).collect::<Result<Vec<_>>>()?;
            cast(&evaluate_as(*function, &arguments, input.len(), ty.stored())?, &wide_type(*ty), false)
        }
        Expr::Case { branches, otherwise: Some(otherwise), .. }
            if let [(Expr::Binary { op: BinaryOp::Eq, left, right, .. }, then)] = &branches[..]
                && let Expr::Literal(right) = &**right =>
        {
            let holds = cmp::not_distinct(&evaluate(left, input)?, &Scalar::new(array_of(right)?))?;
            zip(&holds, &unless(then, &not(&holds)?)?, &unless(otherwise, &holds)?)
        }
        _ => refused("this cast is not supported for loaded rows"),
    }
}
