//! Aggregate calls compiled to slots and to the expressions that feed them.

use arrow::compute::SortOptions;
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Field, Literal, Phase, StateKind, UnaryOp, Value,
};

use super::folds::Fold;
use super::slot::SlotKind;
use crate::expression::{Expression, Parameters, bounds};
use crate::{Bounds, Error, Layout, LayoutColumn, Result, Settings};

/// A slot and where its arguments come from.
#[derive(Debug)]
pub(crate) struct SlotPlan {
    pub(crate) kind: SlotKind,
    /// Indices into [`Calls::computed`].
    pub(crate) args: Vec<usize>,
    pub(crate) arg_types: Vec<(DataType, Bounds)>,
    /// Index into [`Calls::filters`].
    pub(crate) filter: Option<usize>,
    /// Fed by the distinct rows of this list, in which `args` are positions, instead of by the input.
    pub(crate) list: Option<usize>,
    /// Keeps the rows of its list for partial states.
    pub(crate) wire: bool,
}

/// The distinct rows of some arguments.
#[derive(Debug, PartialEq)]
pub(crate) struct ListPlan {
    /// Indices into [`Calls::computed`].
    pub(crate) args: Vec<usize>,
    pub(crate) arg_types: Vec<(DataType, Bounds)>,
    /// So many of the first arguments must not be NULL.
    pub(crate) required: usize,
    pub(crate) filter: Option<usize>,
}

/// One aggregate call.
#[derive(Debug)]
pub(crate) struct CallPlan {
    /// For `Finish`, the function whose value it returns.
    pub(crate) function: F,
    pub(crate) ty: DataType,
    /// Types of the arguments as the slots see them, then of the order keys.
    pub(crate) arg_types: Vec<DataType>,
    pub(crate) slots: Vec<usize>,
    /// With DISTINCT: the list that feeds its slots at the end, and the slot with the rows of partial states.
    pub(crate) list: Option<(usize, usize)>,
    pub(crate) order: Vec<SortOptions>,
    /// Whether its order is that of its values, ascending.
    pub(crate) by_value: bool,
    /// The percentile or the separator.
    pub(crate) constant: Option<Value>,
}

impl CallPlan {
    /// The slots that its value is made of, and that of its partial states.
    pub(crate) fn all_slots(&self) -> impl Iterator<Item = &usize> {
        self.slots.iter().chain(self.list.iter().map(|(_, wire)| wire))
    }
}

/// An expression evaluated once a batch.
#[derive(Debug)]
pub(crate) struct Computed {
    /// `None` in the final phase, where nothing is evaluated.
    pub(crate) expression: Option<Expression>,
    pub(crate) filter: Option<usize>,
    pub(crate) expr: Expr,
    nullable: bool,
}

/// All that a batch feeds.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    pub(crate) computed: Vec<Computed>,
    /// The FILTER clauses, and their compiled forms unless the phase is final.
    pub(crate) conditions: Vec<Expr>,
    pub(crate) filters: Vec<Expression>,
    pub(crate) slots: Vec<SlotPlan>,
    pub(crate) lists: Vec<ListPlan>,
    pub(crate) calls: Vec<CallPlan>,
    /// Positions of the keys in `computed`.
    pub(crate) keys: Vec<usize>,
}

impl Calls {
    /// Types of what is computed.
    pub(crate) fn types(&self) -> impl Iterator<Item = DataType> {
        self.computed.iter().map(|computed| computed.expr.data_type())
    }
}

/// Compiles the keys and calls of an aggregation.
pub(crate) struct Builder<'a> {
    pub(crate) calls: Calls,
    layout: Layout,
    input: &'a Layout,
    parameters: &'a Parameters,
    settings: &'a Settings,
    evaluates: bool,
}

/// The first id of columns that stand for computed expressions.
const SYNTHETIC: u32 = u32::MAX - 100_000;

impl<'a> Builder<'a> {
    pub(crate) fn build(
        aggregate: &Aggregate,
        input: &'a Layout,
        parameters: &'a Parameters,
        settings: &'a Settings,
    ) -> Result<Calls> {
        let evaluates = aggregate.phase != Phase::Final;
        let layout = input.clone();
        let mut builder = Builder { calls: Calls::default(), layout, input, parameters, settings, evaluates };
        for (_, expr) in &aggregate.keys {
            let key = builder.compute(expr, None)?;
            builder.calls.keys.push(key);
        }
        for (_, call) in &aggregate.calls {
            builder.call(call)?;
        }
        Ok(builder.calls)
    }

    /// The index of an expression among those computed. One that contains an earlier one reads its result.
    fn compute(&mut self, expr: &Expr, filter: Option<usize>) -> Result<usize> {
        if let Some(at) = self.calls.computed.iter().position(|c| c.expr == *expr && c.filter == filter) {
            return Ok(at);
        }
        let index = self.calls.computed.len();
        if !self.evaluates {
            self.calls.computed.push(Computed { expression: None, filter, expr: expr.clone(), nullable: true });
            return Ok(index);
        }
        let mut reduced = expr.clone();
        let layout = if filter.is_none() {
            self.reduce(&mut reduced);
            &self.layout
        } else {
            self.input
        };
        let expression = Expression::compile(&reduced, layout, self.parameters, self.settings)?;
        let nullable = nullable(expr, self.input);
        if filter.is_none() {
            let name = expression.description().to_owned();
            let field = Field { id: ColumnId(SYNTHETIC + index as u32), name, ty: expression.data_type(), nullable };
            self.layout.columns.push(LayoutColumn::new(field, expression.bounds()));
        }
        self.calls.computed.push(Computed { expression: Some(expression), filter, expr: expr.clone(), nullable });
        Ok(index)
    }

    fn reduce(&self, expr: &mut Expr) {
        if matches!(expr, Expr::Column(..) | Expr::Literal(_) | Expr::Parameter(..)) {
            return;
        }
        let known = self.calls.computed.iter().position(|c| {
            c.filter.is_none()
                && c.expr == *expr
                && c.expression.as_ref().is_some_and(|e| !e.is_volatile() && e.constant().is_none())
        });
        if let Some(index) = known {
            *expr = Expr::Column(ColumnId(SYNTHETIC + index as u32), expr.data_type());
            return;
        }
        expr.children_mut().into_iter().for_each(|child| self.reduce(child));
    }

    fn call(&mut self, call: &AggregateCall) -> Result<()> {
        let filter = call.filter.as_ref().map(|f| self.filter(f)).transpose()?;
        let function = if let F::Finish(result) = call.function { result.function() } else { call.function };
        let constant = constant_argument(function, &call.args, self.parameters, self.settings)?;
        let used = if constant.is_some() { 1 } else { call.args.len() };
        let mut args: Vec<Expr> = call.args.iter().take(used).map(|a| for_function(call.function, a)).collect();
        let real = args.len();
        let ordered =
            matches!(call.function, F::StringAgg | F::ArrayAgg | F::FirstValue | F::LastValue | F::PercentileDisc | F::Mode);
        let order_by = if ordered { call.order_by.as_slice() } else { &[] };
        args.extend(order_by.iter().map(|k| k.expr.clone()));
        let order = order_by.iter().map(|k| SortOptions { descending: k.descending, nulls_first: k.nulls_first }).collect();
        let arg_types: Vec<DataType> = args.iter().map(Expr::data_type).collect();
        let kinds = kinds(call.function, &arg_types, real, !order_by.is_empty())?;
        let mut slots = Vec::new();
        let mut list = None;
        if call.distinct && !indifferent(call.function) {
            let required = match call.function {
                F::Count => real,
                F::ArrayAgg => 0,
                _ => 1,
            };
            let at = self.list(&args, required, filter)?;
            for (kind, positions) in kinds {
                slots.push(self.fed(kind, positions, at, false));
            }
            list = Some((at, self.fed(SlotKind::Collect, (0..args.len()).collect(), at, true)));
        } else {
            for (kind, positions) in &kinds {
                let args: Vec<Expr> = positions.iter().map(|p| args[*p].clone()).collect();
                slots.push(self.slot(kind.clone(), &args, filter)?);
            }
        }
        let by_value = matches!(order_by, [key] if !key.descending && args.first() == Some(&key.expr));
        self.calls.calls.push(CallPlan { function, ty: call.ty, arg_types, slots, list, order, by_value, constant });
        Ok(())
    }

    fn list(&mut self, args: &[Expr], required: usize, filter: Option<usize>) -> Result<usize> {
        let args = args.iter().map(|arg| self.compute(arg, filter)).collect::<Result<Vec<_>>>()?;
        let arg_types = args.iter().map(|arg| self.known(*arg)).collect();
        let list = ListPlan { args, arg_types, required, filter };
        if let Some(at) = self.calls.lists.iter().position(|known| *known == list) {
            return Ok(at);
        }
        self.calls.lists.push(list);
        Ok(self.calls.lists.len() - 1)
    }

    /// A slot that is fed by a list.
    fn fed(&mut self, kind: SlotKind, args: Vec<usize>, list: usize, wire: bool) -> usize {
        let same = |s: &SlotPlan| s.kind == kind && s.args == args && s.list == Some(list) && s.wire == wire;
        if let Some(at) = self.calls.slots.iter().position(same) {
            return at;
        }
        let arg_types = args.iter().map(|arg| self.calls.lists[list].arg_types[*arg]).collect();
        self.calls.slots.push(SlotPlan { kind, args, arg_types, filter: None, list: Some(list), wire });
        self.calls.slots.len() - 1
    }

    /// Type and bounds of what is computed.
    fn known(&self, index: usize) -> (DataType, Bounds) {
        let computed = &self.calls.computed[index];
        (computed.expr.data_type(), computed.expression.as_ref().map_or(Bounds::default(), Expression::bounds))
    }

    fn filter(&mut self, expr: &Expr) -> Result<usize> {
        if let Some(at) = self.calls.conditions.iter().position(|f| f == expr) {
            return Ok(at);
        }
        if self.evaluates {
            self.calls.filters.push(Expression::compile(expr, self.input, self.parameters, self.settings)?);
        }
        self.calls.conditions.push(expr.clone());
        Ok(self.calls.conditions.len() - 1)
    }

    fn slot(&mut self, kind: SlotKind, args: &[Expr], filter: Option<usize>) -> Result<usize> {
        let mut indices = Vec::new();
        for arg in args {
            let index = self.compute(arg, filter)?;
            // Rows whose argument cannot be NULL count whole.
            if kind != SlotKind::Count || self.calls.computed[index].nullable {
                indices.push(index);
            }
        }
        let same = |s: &SlotPlan| s.kind == kind && s.args == indices && s.filter == filter && s.list.is_none();
        if let Some(at) = self.calls.slots.iter().position(same) {
            return Ok(at);
        }
        let arg_types = indices.iter().map(|index| self.known(*index)).collect();
        self.calls.slots.push(SlotPlan { kind, args: indices, arg_types, filter, list: None, wire: false });
        Ok(self.calls.slots.len() - 1)
    }
}

/// The percentile or the separator of the functions that have one.
pub(crate) fn constant_argument(
    function: F,
    args: &[Expr],
    parameters: &Parameters,
    settings: &Settings,
) -> Result<Option<Value>> {
    if !matches!(function, F::PercentileCont | F::PercentileDisc | F::ApproxPercentile | F::StringAgg) {
        return Ok(None);
    }
    let wrong = || Error::Unsupported(format!("{function:?} with a second argument that is not a constant"));
    let Some(expr) = args.get(1) else {
        return if function == F::StringAgg { Ok(Some(Value::Str(String::new()))) } else { Err(wrong()) };
    };
    let ty = if function == F::StringAgg { DataType::Utf8 } else { DataType::Float64 };
    let expr = Expr::Cast { input: Box::new(expr.clone()), ty, safe: false };
    let compiled = Expression::compile(&expr, &Layout::default(), parameters, settings)?;
    let array = compiled.constant().ok_or_else(wrong)?;
    use arrow::array::{Array, AsArray};
    if array.is_null(0) {
        return Ok(Some(Value::Null));
    }
    if ty == DataType::Utf8 {
        return Ok(Some(Value::Str(array.as_string_view().value(0).to_owned())));
    }
    let p = array.as_primitive::<arrow::datatypes::Float64Type>().value(0);
    if (0.0..=1.0).contains(&p) {
        Ok(Some(Value::Float(p)))
    } else {
        Err(Error::User(format!("a percentile must be from 0 to 1, not {p}")))
    }
}

/// Whether DISTINCT changes nothing.
fn indifferent(function: F) -> bool {
    matches!(
        function,
        F::Min
            | F::Max
            | F::BoolAnd
            | F::BoolOr
            | F::BitAnd
            | F::BitOr
            | F::AnyValue
            | F::ApproxDistinct
            | F::FirstValue
            | F::LastValue
    )
}

/// The argument in the type that the function works in.
pub(crate) fn for_function(function: F, arg: &Expr) -> Expr {
    let ty = arg.data_type();
    let number = bounds::of_type(ty).is_some();
    let target = match function {
        F::Sum | F::Avg | F::Min | F::Max if ty == DataType::Float32 => DataType::Float64,
        F::Median | F::PercentileCont if ty == DataType::Float32 => DataType::Float64,
        F::Sum | F::Avg if !number => DataType::Float64,
        F::StringAgg => DataType::Utf8,
        F::ApproxPercentile
        | F::State(StateKind::Quantiles | StateKind::Moments)
        | F::Product
        | F::Skewness
        | F::Kurtosis
        | F::VarPop
        | F::VarSamp
        | F::StddevPop
        | F::StddevSamp
        | F::CovarPop
        | F::CovarSamp
        | F::Corr
        | F::RegrSlope
        | F::RegrIntercept
        | F::RegrR2
        | F::RegrCount
        | F::RegrAvgx
        | F::RegrAvgy
        | F::RegrSxx
        | F::RegrSyy
        | F::RegrSxy => DataType::Float64,
        _ => ty,
    };
    arg.clone().cast(target)
}

/// The slots of a function with the positions of their arguments.
fn kinds(function: F, types: &[DataType], args: usize, ordered: bool) -> Result<Vec<(SlotKind, Vec<usize>)>> {
    let wrong = || Error::Unsupported(format!("{function:?} of {types:?}"));
    let ty = types.first().copied();
    let needed = match function {
        F::Count => 0,
        F::CovarPop | F::CovarSamp | F::Corr => 2,
        F::RegrSlope
        | F::RegrIntercept
        | F::RegrR2
        | F::RegrCount
        | F::RegrAvgx
        | F::RegrAvgy
        | F::RegrSxx
        | F::RegrSyy
        | F::RegrSxy => 2,
        _ => 1,
    };
    if args < needed {
        return Err(wrong());
    }
    let number = ty.is_some_and(|ty| bounds::of_type(ty).is_some());
    let float = ty == Some(DataType::Float64);
    let with_count = |kind| Ok(vec![(kind, vec![0]), (SlotKind::Count, vec![0])]);
    let int_or_float = |fold| match () {
        () if number => with_count(SlotKind::Ints(fold)),
        () if float => with_count(SlotKind::Floats(fold)),
        () => Err(wrong()),
    };
    let all: Vec<usize> = (0..types.len()).collect();
    match function {
        F::Count => Ok(vec![(SlotKind::Count, all)]),
        F::Sum | F::Avg => int_or_float(Fold::Sum),
        F::Min | F::Max => match ty {
            Some(DataType::Utf8 | DataType::Binary) => Ok(vec![(SlotKind::Bytes { max: function == F::Max }, vec![0])]),
            Some(DataType::Null) => Ok(vec![(SlotKind::Pick { last: false, skip_nulls: false }, vec![0])]),
            _ => int_or_float(if function == F::Max { Fold::Max } else { Fold::Min }),
        },
        F::BoolAnd if number => with_count(SlotKind::Ints(Fold::Min)),
        F::BoolOr if number => with_count(SlotKind::Ints(Fold::Max)),
        F::BitAnd if number => with_count(SlotKind::Ints(Fold::And)),
        F::BitOr if number => with_count(SlotKind::Ints(Fold::Or)),
        F::BitXor if number => with_count(SlotKind::Ints(Fold::Xor)),
        F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor => Err(wrong()),
        F::Median | F::PercentileCont if number || float => Ok(vec![(SlotKind::Collect, vec![0])]),
        F::Median | F::PercentileCont => Err(wrong()),
        F::ApproxPercentile => Ok(vec![(SlotKind::Quantiles, vec![0])]),
        F::State(kind) => Ok(vec![(SlotKind::of_state(kind), all)]),
        F::MergeStates(kind) => Ok(vec![(SlotKind::Merged(kind), vec![0])]),
        F::Finish(result) => Ok(vec![(SlotKind::Merged(result.kind()), vec![0])]),
        F::ApproxDistinct => Ok(vec![(SlotKind::Sketch, vec![0])]),
        F::StringAgg | F::ArrayAgg | F::PercentileDisc | F::Mode => Ok(vec![(SlotKind::Collect, all)]),
        F::Product | F::Skewness | F::Kurtosis => Ok(vec![(SlotKind::Collect, vec![0])]),
        F::FirstValue | F::LastValue if ordered => Ok(vec![(SlotKind::Collect, all)]),
        F::FirstValue | F::LastValue => Ok(vec![(SlotKind::Pick { last: function == F::LastValue, skip_nulls: false }, vec![0])]),
        F::AnyValue => Ok(vec![(SlotKind::Pick { last: false, skip_nulls: true }, vec![0])]),
        F::VarPop | F::VarSamp | F::StddevPop | F::StddevSamp => Ok(vec![(SlotKind::Moments, vec![0])]),
        _ => Ok(vec![(SlotKind::Moments, vec![0, 1])]),
    }
}

/// Whether an expression may be NULL, as far as its form shows.
fn nullable(expr: &Expr, layout: &Layout) -> bool {
    let any = |list: Vec<&Expr>| list.into_iter().any(|e| nullable(e, layout));
    match expr {
        Expr::Column(id, _) => {
            layout.columns.iter().find(|c| c.field.id == *id).is_none_or(|c| c.field.nullable && !c.without_nulls)
        }
        Expr::Literal(Literal { value, .. }) => *value == Value::Null,
        // JSON null becomes NULL.
        Expr::Cast { ty, .. } if ty.is_nested() => true,
        Expr::Binary { .. } | Expr::InList { .. } | Expr::Like { .. } | Expr::Cast { safe: false, .. } => any(expr.children()),
        Expr::Unary { op: UnaryOp::Not | UnaryOp::Negate, input } => nullable(input, layout),
        Expr::Unary { .. } => false,
        Expr::Case { branches, otherwise, .. } => {
            otherwise.as_ref().is_none_or(|o| nullable(o, layout)) || branches.iter().any(|(_, r)| nullable(r, layout))
        }
        _ => true,
    }
}
