//! An aggregation as two: the first groups by further keys, the second puts its groups together.

use hashbrown::HashMap;

use super::fallible::{digits, is_total};
use super::predicates::{is_volatile, substitute};
use crate::functions::{ConditionFunction, Function, OperatorFunction};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Phase};
use crate::{Plan, Value};

/// In what BIGINTs are added up: a part of them may exceed 64 bits where all of them do not.
const WIDE: DataType = DataType::Decimal { precision: 38, scale: 0 };
/// Digits that a sum has beside those of its values.
const MORE_DIGITS: u8 = 10;
/// As many must be left, or the parts of a sum whose values cancel each other out might not fit.
const LEAST_MORE_DIGITS: u8 = 4;
/// The most digits of a decimal.
pub(crate) const MOST_DIGITS: u8 = 38;

/// The two aggregations, and what makes the columns of the one of them.
pub(crate) struct TwoSteps<'a> {
    next: &'a mut ColumnId,
    /// Columns that all rows of a group of the first aggregation share, and its keys that have their values.
    shared: HashMap<ColumnId, Expr>,
    first_keys: Vec<(Field, Expr)>,
    first: Vec<(Field, AggregateCall)>,
    second_keys: Vec<(Field, Expr)>,
    second: Vec<(Field, AggregateCall)>,
    /// Those of the second aggregation, and its grouping id.
    sets: (Vec<Vec<u32>>, Option<Field>),
    outputs: Vec<(Field, Expr)>,
}

pub(crate) fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty)
}

/// The columns that an expression reads, each once.
pub(crate) fn typed_columns(expr: &Expr) -> Vec<Expr> {
    let mut columns = vec![];
    expr.walk(&mut |part| {
        if part.as_column().is_some() && !columns.contains(part) {
            columns.push(part.clone());
        }
    });
    columns
}

/// Whether the values of a type that are one group are the same: 0 and -0 are not, nor a day and 24 hours.
pub(crate) fn is_exact(ty: DataType) -> bool {
    !ty.is_nested() && !matches!(ty, DataType::Float32 | DataType::Float64 | DataType::Interval)
}

impl Aggregate {
    /// Whether it only makes its keys distinct, in one step.
    pub(crate) fn is_distinct(&self) -> bool {
        let is_plain = matches!(self.phase, Phase::Single | Phase::Unsure) && self.grouping_sets.is_empty();
        is_plain && self.calls.is_empty() && !self.keys.is_empty()
    }
}

/// A column that a projection hands on.
pub(crate) fn as_it_is(field: Field) -> (Field, Expr) {
    let value = column(&field);
    (field, value)
}

pub(crate) fn call(function: F, args: Vec<Expr>, ty: DataType) -> AggregateCall {
    AggregateCall { function, args, distinct: false, filter: None, order_by: vec![], ty }
}

pub(crate) fn function(function: ConditionFunction, value: Expr, other: i64) -> Expr {
    let ty = value.data_type();
    let other = Expr::Literal(Literal { ty, value: Value::Int(other) });
    Expr::Function { function: Function::Condition(function), args: vec![value, other], ty }
}

/// Numbers in a type in which sums of any of them fit.
pub(crate) fn summable(value: &Expr) -> Option<Expr> {
    match value.data_type() {
        DataType::Int64 | DataType::UInt64 if !is_narrow(value) => Some(value.clone().cast(WIDE)),
        ty if is_integer(ty) => Some(value.clone().cast(DataType::Int64)),
        DataType::Float32 | DataType::Float64 => Some(value.clone().cast(DataType::Float64)),
        _ => None,
    }
}

/// The type of sums of parts; `None`: there is none that surely holds those of values whose total fits.
pub(crate) fn sum_type(value: &Expr) -> Option<DataType> {
    match value.data_type() {
        DataType::Decimal { precision, scale } => {
            let precision = (precision + MORE_DIGITS).min(MOST_DIGITS);
            (precision >= digits(value)? + LEAST_MORE_DIGITS).then_some(DataType::Decimal { precision, scale })
        }
        _ => summable(value).map(|value| value.data_type()),
    }
}

/// Whether a call is a sum whose type has room for any number of its values.
pub(crate) fn has_room(call: &AggregateCall) -> bool {
    call.function == F::Sum && call.args.first().and_then(sum_type) == Some(call.ty)
}

/// The type of the sum that [`average`] makes the value of a call of, if there is one that [`float_average`] takes too.
pub(crate) fn average_sum_type(of: &AggregateCall) -> Option<DataType> {
    let can_scale = |ty: &DataType| match *ty {
        DataType::Decimal { precision, scale } => u8::try_from(scale).is_ok_and(|scale| precision + scale <= MOST_DIGITS),
        _ => true,
    };
    sum_type(of.args.first()?).filter(|ty| of.ty == DataType::Float64 && can_scale(ty))
}

/// The quotient of a sum and a count, rounded as in `avg`.
pub(crate) fn average(sum: Expr, count: Expr) -> Expr {
    if !matches!(sum.data_type(), DataType::Int64 | DataType::Decimal { .. }) {
        return float_average(sum, count);
    }
    Expr::Function { function: Function::Operator(OperatorFunction::ExactAverage), args: vec![sum, count], ty: DataType::Float64 }
}

/// As [`average`], by a division of doubles. A decimal is divided as its unscaled integer, which is exact up to 53 bits.
pub(crate) fn float_average(mut sum: Expr, count: Expr) -> Expr {
    const DOUBLE: DataType = DataType::Float64;
    let mut count = function(ConditionFunction::NullIf, count, 0).cast(DOUBLE);
    if let DataType::Decimal { scale: scale @ 1.., .. } = sum.data_type() {
        let (scale, literal) = (scale.unsigned_abs(), |ty, value| Expr::Literal(Literal { ty, value }));
        let unit = 10i128.pow(scale.into());
        sum = product(sum, literal(DataType::Decimal { precision: scale + 1, scale: 0 }, Value::Decimal(unit)), WIDE);
        count = product(literal(DOUBLE, Value::Float(unit as f64)), count, DOUBLE);
    }
    Expr::Binary { op: BinaryOp::Div, left: Box::new(sum.cast(DOUBLE)), right: Box::new(count), ty: DOUBLE }
}

pub(super) fn product(left: Expr, right: Expr, ty: DataType) -> Expr {
    Expr::Binary { op: BinaryOp::Mul, left: Box::new(left), right: Box::new(right), ty }
}

/// A key that all rows share. Without keys there would be a group over no rows too.
pub(super) fn one_group() -> Expr {
    Expr::Literal(Literal { ty: DataType::Int32, value: Value::Int(0) })
}

/// A column that may be NULL, with the next free id.
pub(crate) fn new_field(next: &mut ColumnId, name: &str, ty: DataType) -> Field {
    let id = *next;
    next.0 += 1;
    Field { id, name: name.to_owned(), ty, nullable: true }
}

fn is_integer(ty: DataType) -> bool {
    use DataType::{Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64};
    matches!(ty, Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64)
}

/// Whether a BIGINT was made of a smaller integer.
fn is_narrow(value: &Expr) -> bool {
    let wide = |ty| matches!(ty, DataType::Int64 | DataType::UInt64);
    match value {
        Expr::Cast { input, .. } => is_integer(input.data_type()) && !wide(input.data_type()),
        Expr::Literal(Literal { value: Value::Int(number), .. }) => i32::try_from(*number).is_ok(),
        _ => false,
    }
}

/// The values that conditions choose from, but for NULL.
fn branches<'a>(value: &'a Expr, found: &mut Vec<&'a Expr>) {
    match value {
        Expr::Case { branches: all, otherwise, .. } => {
            all.iter().for_each(|(_, value)| branches(value, found));
            otherwise.iter().for_each(|value| branches(value, found));
        }
        Expr::Literal(Literal { value: Value::Null, .. }) => {}
        _ => found.push(value),
    }
}

impl<'a> TwoSteps<'a> {
    /// Two aggregations by the keys of one, without its calls.
    pub fn new(aggregate: &Aggregate, next: &'a mut ColumnId) -> TwoSteps<'a> {
        TwoSteps::with_late_keys(aggregate, |_| false, next)
    }

    /// The same; the first one groups by the columns of the keys that are late, and the second computes these.
    pub fn with_late_keys(aggregate: &Aggregate, is_late: fn(&Expr) -> bool, next: &'a mut ColumnId) -> TwoSteps<'a> {
        let mut steps = TwoSteps {
            next,
            shared: HashMap::new(),
            first_keys: vec![],
            first: vec![],
            second_keys: vec![],
            second: vec![],
            sets: (aggregate.grouping_sets.clone(), aggregate.grouping_id.clone()),
            outputs: vec![],
        };
        for (field, key) in &aggregate.keys {
            let mut second = key.clone();
            if is_late(key) {
                typed_columns(key).iter().for_each(|read| drop(steps.key(&field.name, read)));
                substitute(&mut second, &steps.shared);
            } else {
                second = column(&steps.key(&field.name, key));
            }
            steps.second_keys.push((field.clone(), second));
            steps.output(field, column(field));
        }
        aggregate.grouping_id.iter().for_each(|field| steps.output(field, column(field)));
        steps
    }

    /// Has the first aggregation group by strings in place of their collation keys.
    pub fn by_spelling(mut self) -> TwoSteps<'a> {
        for (field, key) in &mut self.first_keys {
            let Some((text, collation)) = key.as_collation_key() else { continue };
            for (_, second) in self.second_keys.iter_mut().filter(|(_, second)| second.as_column() == Some(field.id)) {
                *second = column(field).collation_key(collation);
            }
            *key = text.clone();
        }
        self
    }

    /// Two aggregations with all keys and calls of one, if the values of these come from those of parts.
    pub fn of_parts(aggregate: &Aggregate, next: &'a mut ColumnId) -> Option<TwoSteps<'a>> {
        let mut steps = TwoSteps::new(aggregate, next);
        for (field, call) in &aggregate.calls {
            let value = steps.of_call(call)?;
            steps.output(field, value);
        }
        Some(steps)
    }

    /// As [`TwoSteps::in_parts`], of any call: `None` if it has more than arguments, or if the sums of parts might not fit.
    pub fn of_call(&mut self, call: &AggregateCall) -> Option<Expr> {
        let fits = call.function != F::Sum || call.args.first().and_then(sum_type).is_some();
        self.in_parts(call).filter(|_| fits && call.is_plain())
    }

    /// The keys of the first aggregation.
    pub fn first_keys(&self) -> impl Iterator<Item = &Expr> {
        self.first_keys.iter().map(|(_, key)| key)
    }

    /// A key of the former aggregation, by the columns of the first one.
    pub fn second_key(&self, id: ColumnId) -> Option<&Expr> {
        self.second_keys.iter().find(|(field, _)| field.id == id).map(|(_, key)| key)
    }

    /// A key of the first aggregation; a column is one only once.
    pub fn key(&mut self, name: &str, key: &Expr) -> Field {
        if let Some((known, _)) = self.first_keys.iter().find(|(_, known)| known == key && key.as_column().is_some()) {
            return known.clone();
        }
        let field = new_field(self.next, name, key.data_type());
        self.shared.extend(key.as_column().map(|id| (id, column(&field))));
        self.first_keys.push((field.clone(), key.clone()));
        field
    }

    /// The value of a column of the former aggregation.
    pub fn output(&mut self, field: &Field, value: Expr) {
        self.outputs.push((field.clone(), value));
    }

    /// The value of a call of the second aggregation.
    pub fn then(&mut self, call: AggregateCall) -> Expr {
        let field = new_field(self.next, "all", call.ty);
        let value = column(&field);
        self.second.push((field, call));
        value
    }

    /// The value of a call of the first aggregation.
    pub fn first(&mut self, call: AggregateCall) -> Expr {
        let known = self.first.iter().find(|(_, known)| *known == call).map(|(field, _)| column(field));
        known.unwrap_or_else(|| {
            let field = new_field(self.next, "part", call.ty);
            let value = column(&field);
            self.first.push((field, call));
            value
        })
    }

    /// Whether a value is chosen by conditions that are the same for all rows of a group, among values that any row has.
    fn is_chosen(&self, value: &Expr) -> bool {
        let Expr::Case { branches: cases, otherwise, .. } = value else { return false };
        let mut values = cases.iter().map(|(_, value)| value).chain(otherwise.as_deref());
        let is_shared = |(condition, _): &(Expr, Expr)| condition.columns().iter().all(|id| self.shared.contains_key(id));
        cases.iter().all(is_shared) && values.all(is_total)
    }

    /// What `part` makes of a value; of each branch, where all rows of a group have the same one.
    fn chosen(&mut self, value: &Expr, ty: DataType, part: &mut dyn FnMut(&mut Self, &Expr) -> Expr) -> Expr {
        match value {
            Expr::Case { branches, otherwise, .. } if self.is_chosen(value) => {
                let mut chosen = Vec::with_capacity(branches.len());
                for (condition, value) in branches {
                    let mut condition = condition.clone();
                    substitute(&mut condition, &self.shared);
                    chosen.push((condition, self.chosen(value, ty, part)));
                }
                let otherwise = otherwise.as_ref().map(|value| Box::new(self.chosen(value, ty, part)));
                Expr::Case { branches: chosen, otherwise, ty }
            }
            Expr::Literal(Literal { value: Value::Null, .. }) => Expr::Literal(Literal { ty, value: Value::Null }),
            _ => part(self, value),
        }
    }

    fn sum(&mut self, value: &Expr, ty: DataType) -> Option<Expr> {
        let mut numbers = vec![];
        branches(value, &mut numbers);
        let wide = numbers.iter().filter_map(|value| summable(value)).map(|value| value.data_type()).max_by_key(|ty| *ty == WIDE);
        let ty = if matches!(value.data_type(), DataType::Decimal { .. }) { ty } else { wide? };
        let sums = self.chosen(value, ty, &mut |steps, value| match value {
            Expr::Literal(Literal { value: Value::Int(0), .. }) if is_integer(value.data_type()) => value.clone().cast(ty),
            Expr::Literal(Literal { value: Value::Decimal(0), .. }) => value.clone().cast(ty),
            Expr::Literal(Literal { value: Value::Int(1), .. }) if is_integer(value.data_type()) => {
                steps.first(call(F::Count, vec![], DataType::Int64)).cast(ty)
            }
            _ => {
                let number =
                    if matches!(value.data_type(), DataType::Decimal { .. }) { value.clone() } else { value.clone().cast(ty) };
                steps.first(call(F::Sum, vec![number], ty))
            }
        });
        Some(self.then(call(F::Sum, vec![sums], ty)))
    }

    fn count(&mut self, args: &[Expr]) -> Expr {
        let counts = match args {
            [value] => self.chosen(value, DataType::Int64, &mut |steps, value| {
                let args = if matches!(value, Expr::Literal(_)) { vec![] } else { vec![value.clone()] };
                steps.first(call(F::Count, args, DataType::Int64))
            }),
            _ => self.first(call(F::Count, args.to_vec(), DataType::Int64)),
        };
        self.then(call(F::Sum, vec![counts], DataType::Int64))
    }

    /// The key of the first aggregation that has a value.
    fn first_key(&self, value: &Expr) -> Option<Expr> {
        let is_same = value.as_column().is_some() || value.data_type() == DataType::Utf8 && !is_volatile(value);
        self.first_keys.iter().find(|(_, key)| is_same && key == value).map(|(field, _)| column(field))
    }

    /// A call whose value for a group comes from those of its parts.
    pub fn in_parts(&mut self, of: &AggregateCall) -> Option<Expr> {
        let arg = of.args.first();
        match of.function {
            F::Count => Some(function(ConditionFunction::Coalesce, self.count(&of.args), 0)),
            F::Min | F::Max if let Some(key) = self.first_key(arg?) => Some(self.then(call(of.function, vec![key], of.ty))),
            F::Min | F::Max => {
                let ends =
                    self.chosen(arg?, of.ty, &mut |steps, value| steps.first(call(of.function, vec![value.clone()], of.ty)));
                Some(self.then(call(of.function, vec![ends], of.ty)))
            }
            F::Sum => Some(self.sum(arg?, of.ty)?.cast(of.ty)),
            F::Avg if of.ty == DataType::Float64 && !matches!(arg?.data_type(), DataType::Decimal { .. }) => {
                Some(average(self.sum(arg?, of.ty)?, self.count(&of.args)))
            }
            _ => None,
        }
    }

    /// The two aggregations over an input, and the columns of the former one.
    pub fn plan(self, input: Plan) -> Plan {
        self.plan_with(input, |first, _| first)
    }

    /// The same; the second aggregation reads what `between` makes of the first.
    pub fn plan_with(self, input: Plan, between: impl FnOnce(Plan, &mut ColumnId) -> Plan) -> Plan {
        let aggregate = |input, keys, calls, (grouping_sets, grouping_id)| {
            let aggregate = Aggregate { input, keys, grouping_sets, grouping_id, calls, phase: Phase::Single };
            Plan::new(Node::Aggregate(Box::new(aggregate)))
        };
        let first = aggregate(input, self.first_keys, self.first, (vec![], None));
        let second = aggregate(between(first, self.next), self.second_keys, self.second, self.sets);
        Plan::new(Node::Project { input: Box::new(second), exprs: self.outputs })
    }
}
