//! Sums of decimals that leave no room for partial sums: that of one group may overflow although the total does not.
//!
//! Each value is split as `high * base + low`. Both limbs have room, so they are summed separately and combined at the end.

use hashbrown::HashMap;

use super::split::Lower;
use super::{Result, calls};
use crate::construct::literal;
use crate::functions::Function;
use crate::optimizer::fallible::operator_may_fail;
use crate::optimizer::predicates::{binary, substitute};
use crate::optimizer::two_steps::{MOST_DIGITS, average, call, column, new_field, product, sum_type};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, BinaryOp as B, ColumnId, DataType, Expr, Field, Literal, Value};

/// The most digits for which small values are still split with 64-bit arithmetic.
const LOW_DIGITS: u8 = 18;
/// The unscaled base.
const BASE: i128 = 10i128.pow(LOW_DIGITS as u32);
/// While the sum of the high limbs is below this, the total fits a decimal.
const SAFE_HIGH: i128 = 10i128.pow(MOST_DIGITS as u32) / BASE / 2;
const WHOLE: DataType = DataType::Decimal { precision: MOST_DIGITS, scale: 0 };

/// As [`calls::split`], with sums of limbs in place of the calls that need them.
pub(super) fn split(upper: &mut Aggregate, lower: &mut Lower<'_>, defines_view: bool) -> Result<Vec<(Field, Expr)>> {
    let (former, mut combined) = (std::mem::take(&mut upper.calls), vec![]);
    for (field, of) in former {
        let Some(limbs) = Limbs::of(&of) else {
            combined.push((field.clone(), column(&field)));
            upper.calls.push((field, of));
            continue;
        };
        let mut add = |part: AggregateCall| {
            let own = new_field(lower.next, &field.name, part.ty);
            upper.calls.push((own.clone(), part));
            column(&own)
        };
        let [high, low] = limbs.sums(&of).map(&mut add);
        // As with any other sum, a view also stores the count of the values, so that it answers `count` and `avg`.
        let counts = of.function == F::Avg || defines_view;
        let count = counts.then(|| add(AggregateCall { function: F::Count, ty: DataType::Int64, ..of.clone() }));
        let value = match (of.function, count) {
            (F::Avg, Some(count)) => limbs.average(high, low, count),
            _ => limbs.total(high, low).cast(of.ty),
        };
        combined.push((field, value));
    }
    let parts = upper.calls.len();
    let mut outputs = calls::split(upper, lower)?;
    let parts: HashMap<ColumnId, Expr> = outputs.drain(outputs.len() - parts..).map(|(field, value)| (field.id, value)).collect();
    combined.iter_mut().for_each(|(_, value)| substitute(value, &parts));
    outputs.extend(combined);
    Ok(outputs)
}

/// The limbs of decimals of one scale.
#[derive(Clone, Copy)]
struct Limbs {
    scale: i8,
}

impl Limbs {
    /// `None` unless the call is a sum or an average that needs them.
    fn of(of: &AggregateCall) -> Option<Limbs> {
        let adds = !of.distinct && (of.function == F::Sum || of.function == F::Avg && of.ty == DataType::Float64);
        let DataType::Decimal { scale, .. } = of.args.first().filter(|value| adds && is_wide(value))?.data_type() else {
            return None;
        };
        Some(Limbs { scale })
    }

    /// The sums of the high and the low limb of the argument of a call.
    fn sums(self, of: &AggregateCall) -> [AggregateCall; 2] {
        let high = DataType::Decimal { precision: MOST_DIGITS - LOW_DIGITS, scale: 0 };
        let low = DataType::Decimal { precision: LOW_DIGITS.max(self.scale.unsigned_abs()), scale: self.scale };
        [(B::Div, high, WHOLE), (B::Mod, low, self.total_type())].map(|(op, limb, sum)| {
            let args = of.args.iter().map(|value| self.limb(value, op, limb)).collect();
            AggregateCall { filter: of.filter.clone(), ..call(F::Sum, args, sum) }
        })
    }

    /// The sum of the values. `high * base` alone may overflow if `low` has the other sign, so it is added in halves.
    fn total(self, high: Expr, low: Expr) -> Expr {
        let half = arithmetic(B::Div, high.clone(), whole(2), WHOLE);
        let (rest, ty) = (arithmetic(B::Sub, high, half.clone(), WHOLE), self.total_type());
        [half, rest].into_iter().fold(low, |sum, part| arithmetic(B::Add, sum, product(part, self.base(), ty), ty))
    }

    /// The average of the values, whose sum need not fit a decimal.
    fn average(self, high: Expr, low: Expr, count: Expr) -> Expr {
        const DOUBLE: DataType = DataType::Float64;
        let is_large = binary(B::NotEq, arithmetic(B::Div, high.clone(), whole(SAFE_HIGH), WHOLE), whole(0));
        let exact = average(self.total(high.clone(), low.clone()), count.clone());
        let sum = arithmetic(B::Add, product(high.cast(DOUBLE), self.base().cast(DOUBLE), DOUBLE), low.cast(DOUBLE), DOUBLE);
        Expr::Case { branches: vec![(is_large, average(sum, count))], otherwise: Some(Box::new(exact)), ty: DOUBLE }
    }

    /// The truncated quotient or the remainder by the base. Conditions stay outermost, where they can choose among states.
    fn limb(self, value: &Expr, op: B, ty: DataType) -> Expr {
        let limb = |value: &Expr| crate::stack::recurse(|| self.limb(value, op, ty));
        match value {
            Expr::Case { branches, otherwise, .. } => {
                let branches = branches.iter().map(|(condition, value)| (condition.clone(), limb(value))).collect();
                Expr::Case { branches, otherwise: otherwise.as_deref().map(limb).map(Box::new), ty }
            }
            Expr::Function { function: Function::COALESCE, args, .. } => {
                Expr::Function { function: Function::COALESCE, args: args.iter().map(limb).collect(), ty }
            }
            Expr::Literal(Literal { value: value @ (Value::Null | Value::Decimal(0)), .. }) => literal(ty, value.clone()),
            Expr::Cast { input, safe: false, .. }
                if matches!(input.data_type(), DataType::Decimal { scale, .. } if scale == self.scale)
                    && !operator_may_fail(value) =>
            {
                limb(input)
            }
            value => arithmetic(op, value.clone(), self.base(), ty),
        }
    }

    fn base(self) -> Expr {
        literal(self.total_type(), Value::Decimal(BASE))
    }

    fn total_type(self) -> DataType {
        DataType::Decimal { precision: MOST_DIGITS, scale: self.scale }
    }
}

fn is_wide(value: &Expr) -> bool {
    crate::stack::recurse(|| match value {
        Expr::Case { branches, otherwise, .. } => {
            branches.iter().map(|(_, value)| value).chain(otherwise.as_deref()).any(is_wide)
        }
        Expr::Function { function: Function::COALESCE, args, .. } => args.iter().any(is_wide),
        Expr::Literal(Literal { value: Value::Null, .. }) => false,
        value => sum_type(value).is_none(),
    })
}

fn whole(number: i128) -> Expr {
    literal(WHOLE, Value::Decimal(number))
}

fn arithmetic(op: B, left: Expr, right: Expr, ty: DataType) -> Expr {
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }
}
