//! Monotonic functions of a column, such as `year(day)`: a range of their values is a range of the column's, which zone maps and
//! packed values decide.

use stoa_functions::calendar::{DAY, days_of};
use stoa_functions::unit::Unit;
use stoa_plan::functions::{Function, MySqlTimeFunction, TimeFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::bounds;
use super::calendar::Part;

/// The least value of its column for which an expression is at least `value`; `None` if it is not known to ascend with the column.
pub(super) fn first_at_least(expr: &Expr, value: i128) -> Option<i128> {
    let day = i128::from(DAY);
    let (input, first) = match expr {
        Expr::Column(..) => return Some(value),
        Expr::Cast { input, ty, .. } => match (input.data_type(), *ty) {
            (DataType::Timestamp, DataType::Date) => (&**input, value.checked_mul(day)?),
            (DataType::Date, DataType::Timestamp) => (&**input, value.checked_add(day - 1)?.div_euclid(day)),
            (from, to) if is_widening(from, to) => (&**input, value),
            _ => return None,
        },
        Expr::Function { function: Function::Time(function), args, ty } => {
            let [Expr::Literal(Literal { value: Value::Str(name), .. }), input] = args.as_slice() else { return None };
            (input, of_time(*function, name, (input.data_type(), *ty), value)?)
        }
        Expr::Function { function: Function::MySqlTime(MySqlTimeFunction::Extract), args, ty } => {
            let [Expr::Literal(Literal { value: Value::Str(name), .. }), input] = args.as_slice() else { return None };
            let first = of_time(TimeFunction::DatePart, name, (input.data_type(), *ty), value)?;
            // Year 0 starts a day earlier, with the zero date.
            (input, first - i128::from(value == 0) * if input.data_type() == DataType::Date { 1 } else { day })
        }
        _ => return None,
    };
    first_at_least(input, first)
}

fn is_widening(from: DataType, to: DataType) -> bool {
    let limits = |ty: DataType| bounds::of_type(ty).filter(|_| ty.to_arrow().is_integer());
    limits(from).zip(limits(to)).is_some_and(|(from, to)| bounds::within(from, to))
}

fn of_time(function: TimeFunction, name: &str, (from, to): (DataType, DataType), value: i128) -> Option<i128> {
    match (function, from) {
        (TimeFunction::DatePart, DataType::Date | DataType::Timestamp)
            if to.to_arrow().is_integer() && matches!(Part::parse(name, from), Some(Part::Year)) =>
        {
            let days = i128::from(days_of(i32::try_from(value).ok()?.into(), 1, 1));
            Some(if from == DataType::Date { days } else { days * i128::from(DAY) })
        }
        (TimeFunction::DateTrunc, DataType::Timestamp) if to == from => {
            let unit = Unit::parse(name).ok()?;
            unit.start(unit.number(i64::try_from(value).ok()?.checked_sub(1)?) + 1).map(i128::from)
        }
        _ => None,
    }
}
