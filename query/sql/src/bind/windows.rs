//! Window functions.

use sqlparser::ast::{
    Expr as Ast, Function as Called, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, NamedWindowDefinition,
    NamedWindowExpr, Select, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};
use stoa_error::Cause;
use stoa_plan::{
    AggregateCall, AggregateFunction, DataType, Expr, Field, Frame, FrameBound, FrameExclusion, FrameUnits, Literal, Node, Plan,
    SortKey, UnaryOp, Value, Window, WindowCall, WindowFunction,
};

use super::aggregates::Parts;
use super::elements::Origin;
use super::keys::{Purpose, comparison_key, has_key};
use super::literals::cast;
use super::scope::Clause;
use super::volatile::are_alike;
use super::{Aggregates, EXCLUDE, Expressions, Plans, aggregates, column, common_type, extended, zones};
use crate::SqlError;
use crate::error::did_you_mean;
use crate::token::folded;

/// A call, and the rows that it looks at.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Call {
    pub(super) field: Field,
    pub(super) partition_by: Vec<Expr>,
    pub(super) order_by: Vec<SortKey>,
    pub(super) call: WindowCall,
}

impl Call {
    pub(super) fn expressions_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let keys = self.partition_by.iter_mut().chain(self.order_by.iter_mut().map(|key| &mut key.expr));
        keys.chain(self.call.args.iter_mut()).chain(&mut self.call.filter)
    }
}

/// An OVER clause.
#[derive(Clone)]
pub(super) struct Over {
    partition_by: Vec<Expr>,
    order_by: Vec<SortKey>,
    frame: Frame,
}

impl Over {
    /// Whether a call has the same keys, apart from the identity of volatile calls.
    fn is_like(&self, call: &Call) -> bool {
        let same = |(a, b): (&SortKey, &SortKey)| {
            (a.descending, a.nulls_first) == (b.descending, b.nulls_first) && are_alike(&a.expr, &b.expr)
        };
        (self.partition_by.len(), self.order_by.len()) == (call.partition_by.len(), call.order_by.len())
            && self.partition_by.iter().zip(&call.partition_by).all(|(a, b)| are_alike(a, b))
            && self.order_by.iter().zip(&call.order_by).all(same)
    }
}

/// A call with its type.
struct Typed {
    call: WindowCall,
    /// The order in which it takes the values of a frame, if it has one of its own.
    order: Vec<SortKey>,
    ty: DataType,
    nullable: bool,
}

/// Whether the frame of each row is all of its partition.
fn is_whole(frame: &Frame, order_by: &[SortKey]) -> bool {
    let all_are_peers = order_by.is_empty() && frame.units == FrameUnits::Range;
    let reaches = |bound: &FrameBound, end| *bound == end || all_are_peers && *bound == FrameBound::CurrentRow;
    let both = reaches(&frame.start, FrameBound::UnboundedPreceding) && reaches(&frame.end, FrameBound::UnboundedFollowing);
    both && frame.exclude == FrameExclusion::NoOthers
}

/// An aggregate over a frame.
fn of_aggregate(aggregate: AggregateCall, frame: Frame) -> Result<Typed, SqlError> {
    let AggregateCall { function, mut args, mut distinct, mut filter, order_by: mut order, ty } = aggregate;
    let nullable = function != AggregateFunction::Count;
    let function = match function {
        AggregateFunction::FirstValue | AggregateFunction::LastValue => {
            let is_first = function == AggregateFunction::FirstValue;
            // Rows that do not count go to the other end, and have no value.
            if let Some(counts) = filter.take() {
                let key = Expr::Unary { op: UnaryOp::IsTrue, input: Box::new(counts.clone()) };
                order.insert(0, SortKey { expr: key, descending: is_first, nulls_first: false });
                args = vec![Expr::Case { branches: vec![(counts, args.swap_remove(0))], otherwise: None, ty }];
            }
            distinct = false;
            if is_first { WindowFunction::FirstValue } else { WindowFunction::LastValue }
        }
        AggregateFunction::StringAgg | AggregateFunction::ArrayAgg => WindowFunction::Aggregate(function),
        AggregateFunction::PercentileDisc if order.iter().any(|key| key.descending) => {
            return Err(SqlError::unsupported("a discrete percentile in descending order over a window"));
        }
        _ => {
            order.clear();
            WindowFunction::Aggregate(function)
        }
    };
    Ok(Typed { call: WindowCall { function, args, distinct, filter, ignore_nulls: false, frame }, order, ty, nullable })
}

/// The windows that a SELECT names.
pub(super) fn named(select: &Select) -> Result<Vec<(String, WindowSpec)>, SqlError> {
    let mut windows: Vec<(String, WindowSpec)> = vec![];
    for NamedWindowDefinition(name, definition) in &select.named_window {
        if windows.iter().any(|(known, _)| *known == folded(name)) {
            return Err(SqlError::at(format!("window '{name}' is already defined"), name.span.start));
        }
        let spec = match definition {
            NamedWindowExpr::NamedWindow(other) => find(&windows, other)?.clone(),
            NamedWindowExpr::WindowSpec(spec) => inherited(&windows, spec.clone())?,
        };
        windows.push((folded(name), spec));
    }
    Ok(windows)
}

fn find<'w>(windows: &'w [(String, WindowSpec)], name: &Ident) -> Result<&'w WindowSpec, SqlError> {
    let found = windows.iter().find(|(known, _)| *known == folded(name));
    found.map(|(_, spec)| spec).ok_or_else(|| {
        let near = did_you_mean(&name.value, windows.iter().map(|(name, _)| name.as_str()));
        SqlError::at(format!("window '{name}' does not exist{near}"), name.span.start)
    })
}

/// A window with what it has of the one that it names.
fn inherited(windows: &[(String, WindowSpec)], mut spec: WindowSpec) -> Result<WindowSpec, SqlError> {
    let Some(name) = spec.window_name.take() else { return Ok(spec) };
    let base = find(windows, &name)?;
    let (exclusions, keys): (Vec<_>, Vec<_>) =
        std::mem::take(&mut spec.partition_by).into_iter().partition(|key| exclusion(key).is_some());
    let problem = if !keys.is_empty() {
        "its PARTITION BY cannot be replaced"
    } else if !spec.order_by.is_empty() && !base.order_by.is_empty() {
        "its ORDER BY cannot be replaced"
    } else if base.window_frame.is_some() {
        "it has a frame"
    } else {
        spec.partition_by = base.partition_by.iter().cloned().chain(exclusions).collect();
        if spec.order_by.is_empty() {
            spec.order_by.clone_from(&base.order_by);
        }
        return Ok(spec);
    };
    Err(SqlError::at(format!("cannot extend window '{name}': {problem}"), name.span.start))
}

/// What a key among those of PARTITION BY excludes from the frame, if it stands for that.
fn exclusion(key: &Ast) -> Option<FrameExclusion> {
    let Ast::Function(call) = key else { return None };
    Some(match call.name.to_string().strip_prefix(EXCLUDE)? {
        "current" => FrameExclusion::CurrentRow,
        "group" => FrameExclusion::Group,
        _ => FrameExclusion::Ties,
    })
}

/// `lag(f(x) IGNORE NULLS)`: the parser gives the clause to `f`.
fn nulls_of_last_argument(call: &mut Called) {
    if let FunctionArguments::List(list) = &mut call.args
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Function(inner)))) = list.args.last_mut()
        && inner.over.is_none()
        && call.null_treatment.is_none()
    {
        call.null_treatment = inner.null_treatment.take();
    }
}

impl Expressions<'_, '_> {
    /// A call with OVER: a column that is computed once the rows of the query are known.
    pub(super) fn window(&mut self, name: &str, written: &Called) -> Result<Expr, SqlError> {
        let scope = self.scopes.current()?;
        if scope.clause != Clause::Items || scope.in_aggregate {
            return Err(SqlError::new(format!("the window function '{name}' is not allowed here")));
        }
        let spec = match &written.over {
            Some(WindowType::NamedWindow(name)) => find(&scope.named_windows, name)?.clone(),
            Some(WindowType::WindowSpec(spec)) => inherited(&scope.named_windows, spec.clone())?,
            None => return Err(SqlError::new(format!("window function '{name}' requires an OVER clause"))),
        };
        let mut written = written.clone();
        nulls_of_last_argument(&mut written);
        let exclude = spec.partition_by.iter().find_map(exclusion).unwrap_or(FrameExclusion::NoOthers);
        let mut partition_by = vec![];
        for key in spec.partition_by.iter().filter(|key| exclusion(key).is_none()) {
            let key = self.expr(key)?;
            partition_by.push(self.conversions().coerced_value(key));
        }
        partition_by.retain(|key| !matches!(key, Expr::Literal(_)));
        let mut order_by = self.order_of(&spec.order_by)?;
        let frame = self.frame(spec.window_frame.as_ref(), &spec, &order_by, exclude)?;
        let is_offset = |bound: &FrameBound| matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_));
        let reads_key = frame.units == FrameUnits::Range && (is_offset(&frame.start) || is_offset(&frame.end));
        order_by.retain(|key| reads_key || !matches!(key.expr, Expr::Literal(_)));
        let mut over = Over { partition_by, order_by, frame };
        // Functions over `ORDER BY random()` see one order.
        if let Some(known) = self.scopes.current()?.windows.iter().find(|known| over.is_like(known)) {
            (over.partition_by, over.order_by) = (known.partition_by.clone(), known.order_by.clone());
        }
        self.window_call(name, &written, &over)
    }

    fn window_call(&mut self, name: &str, written: &Called, over: &Over) -> Result<Expr, SqlError> {
        let name = match name {
            "first" => "first_value",
            "last" => "last_value",
            name => name,
        };
        let parts = self.parts(name, written)?;
        let ignore_nulls = parts.ignore_nulls;
        let refuse = |clause: &str, why: &str| Err(SqlError::new(format!("'{name}' {why}: {clause} is not allowed")));
        let own = WindowFunction::named(name).filter(|function| !matches!(function, WindowFunction::Aggregate(_)));
        // With an order of its own, `first_value` is the aggregate.
        let is_aggregate = !parts.order_by.is_empty() && !ignore_nulls && aggregates::named(name).is_some();
        let Some(function) = own.filter(|_| !is_aggregate) else {
            let Some(aggregate) = aggregates::named(name) else {
                return Err(SqlError::new(format!("window function '{name}' does not exist")).because(Cause::NoFunction));
            };
            if ignore_nulls {
                return refuse("IGNORE NULLS", "is an aggregate");
            }
            return self.aggregates().aggregate_value(name, aggregate, parts, Some(over));
        };
        if parts.filter.is_some() {
            return refuse("FILTER", "is not an aggregate");
        }
        if parts.distinct {
            return refuse("DISTINCT", "is not an aggregate");
        }
        let picks = !parts.args.is_empty() && function != WindowFunction::Ntile;
        if ignore_nulls && !picks {
            return refuse("IGNORE NULLS", "is not a value window function");
        }
        let mut args = parts.args;
        if let Some(value) = args.get_mut(..1).filter(|_| picks) {
            self.conversions().coerced(value);
        }
        let plain = super::calls::plain_arguments(name, written).unwrap_or_default();
        super::string_constants::resolve_default(self.settings, &mut args, &plain);
        let (args, ty, nullable) = arguments(name, function, args)?;
        let call = WindowCall { function, args, distinct: false, filter: None, ignore_nulls, frame: over.frame.clone() };
        self.aggregates().window_column(name, Typed { call, order: parts.order_by, ty, nullable }, over)
    }

    /// The frame of a window, whose default is up to the current row and its peers.
    fn frame(
        &mut self,
        written: Option<&WindowFrame>,
        spec: &WindowSpec,
        keys: &[SortKey],
        exclude: FrameExclusion,
    ) -> Result<Frame, SqlError> {
        let Some(written) = written else { return Ok(Frame { exclude, ..Frame::default() }) };
        let counts = |bound: &FrameBound| matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_));
        let start = self.bound(&written.start_bound, written.units, spec, keys)?;
        let end = match &written.end_bound {
            Some(end) => self.bound(end, written.units, spec, keys)?,
            None => FrameBound::CurrentRow,
        };
        let problem = match written.units {
            WindowFrameUnits::Groups if spec.order_by.is_empty() => "needs an ORDER BY",
            _ if start == FrameBound::UnboundedFollowing => "cannot start with UNBOUNDED FOLLOWING",
            _ if end == FrameBound::UnboundedPreceding => "cannot end with UNBOUNDED PRECEDING",
            _ => "",
        };
        if !problem.is_empty() {
            return Err(SqlError::new(format!("a {} frame {problem}", written.units)));
        }
        let units = match written.units {
            WindowFrameUnits::Rows => FrameUnits::Rows,
            // Without offsets, groups and ranges are the same.
            WindowFrameUnits::Groups if counts(&start) || counts(&end) => FrameUnits::Groups,
            WindowFrameUnits::Range | WindowFrameUnits::Groups => FrameUnits::Range,
        };
        Ok(Frame { units, start, end, exclude })
    }

    fn bound(
        &mut self,
        written: &WindowFrameBound,
        units: WindowFrameUnits,
        spec: &WindowSpec,
        keys: &[SortKey],
    ) -> Result<FrameBound, SqlError> {
        let (offset, make): (_, fn(Literal) -> FrameBound) = match written {
            WindowFrameBound::CurrentRow => return Ok(FrameBound::CurrentRow),
            WindowFrameBound::Preceding(None) => return Ok(FrameBound::UnboundedPreceding),
            WindowFrameBound::Following(None) => return Ok(FrameBound::UnboundedFollowing),
            WindowFrameBound::Preceding(Some(offset)) => (offset, FrameBound::Preceding),
            WindowFrameBound::Following(Some(offset)) => (offset, FrameBound::Following),
        };
        let Expr::Literal(literal) = self.expr(offset)? else {
            return Err(SqlError::new("a frame offset must be a constant"));
        };
        if units != WindowFrameUnits::Range {
            let count = match (&literal.value, literal.ty) {
                (Value::Int(count), _) => u64::try_from(*count).ok(),
                (Value::UInt(count), _) => Some(*count),
                _ => None,
            };
            let count = count.ok_or_else(|| SqlError::new(format!("a {units} frame requires integer offsets")))?;
            return Ok(make(Literal { ty: DataType::UInt64, value: Value::UInt(count) }));
        }
        let ([key], 1) = (keys, spec.order_by.len()) else {
            return Err(SqlError::new("a RANGE frame with an offset requires exactly one ORDER BY key"));
        };
        offset_of_range(literal, key.expr.data_type(), &spec.order_by[0].expr, offset).map(make)
    }
}

impl Aggregates<'_, '_> {
    /// An aggregate over the frames of a window.
    pub(super) fn of_frames(
        &mut self,
        name: &str,
        function: AggregateFunction,
        parts: Parts,
        over: &Over,
    ) -> Result<Expr, SqlError> {
        let mut call = aggregates::typed(name, function, parts)?;
        // The least value is otherwise the first one in its own order, which a moving frame cannot have.
        let is_extreme = matches!(function, AggregateFunction::Min | AggregateFunction::Max);
        if is_extreme && (call.ty == DataType::Interval || has_key(call.ty)) && !is_whole(&over.frame, &over.order_by) {
            call.function = function;
        }
        self.window_column(name, of_aggregate(call, over.frame.clone())?, over)
    }

    /// The column with the results of a call.
    fn window_column(&mut self, name: &str, typed: Typed, over: &Over) -> Result<Expr, SqlError> {
        let Typed { mut call, order, ty, nullable } = typed;
        let Over { partition_by, mut order_by, frame: Frame { exclude, .. } } = over.clone();
        if !order.is_empty() && order != order_by {
            if !is_whole(&call.frame, &order_by) {
                let what = format!("ORDER BY in '{name}' over a frame that is not the whole partition");
                return Err(SqlError::unsupported(what));
            }
            let (start, end) = (FrameBound::UnboundedPreceding, FrameBound::UnboundedFollowing);
            (order_by, call.frame) = (order, Frame { units: FrameUnits::Rows, start, end, exclude });
        }
        let scope = self.scopes.current()?;
        let same = |known: &&Call| known.call == call && known.partition_by == partition_by && known.order_by == order_by;
        if let Some(known) = scope.windows.iter().find(same) {
            return Ok(column(&known.field));
        }
        let field = self.columns.field(name, ty, nullable);
        if let (WindowFunction::Aggregate(function), Some(arg)) = (call.function, call.args.first()) {
            self.columns.note_aggregate(&field, function, arg, self.settings.dialect);
        } else if let Some(arg) = call.args.first().filter(|arg| arg.data_type() == ty) {
            self.columns.note_value(&field, arg, self.settings.dialect);
            self.columns.lineages.forget(field.id);
            // The default of `lag` or `lead` must not get the quotes of JSON.
            let most = if call.args.len() > 2 { Origin::Element } else { Origin::Entry };
            self.columns.origins.extend(self.columns.origin_before_cast(arg).map(|origin| (field.id, origin.min(most))));
        }
        let value = column(&field);
        self.scopes.current()?.windows.push(Call { field, partition_by, order_by, call });
        Ok(value)
    }
}

impl Plans<'_, '_> {
    /// The window functions of a query, computed above its rows.
    pub(super) fn with_windows(&mut self, mut plan: Plan, calls: Vec<Call>) -> Plan {
        let mut rest = calls;
        while !rest.is_empty() {
            let (partition_by, order_by) = (rest[0].partition_by.clone(), rest[0].order_by.clone());
            let (same, others): (Vec<Call>, Vec<Call>) =
                rest.into_iter().partition(|call| call.partition_by == partition_by && call.order_by == order_by);
            rest = others;
            // Rows can be sent elsewhere by columns.
            let mut computed: Vec<(Field, Expr)> = vec![];
            let mut keys = vec![];
            for key in partition_by {
                let key = comparison_key(key, Purpose::Equality);
                if key.as_column().is_some() {
                    keys.push(key);
                    continue;
                }
                let field = self.columns.field("partition key", key.data_type(), true);
                keys.push(column(&field));
                computed.push((field, key));
            }
            let calls = same.into_iter().map(|call| (call.field, call.call)).collect();
            let window = Window { input: extended(plan, computed), partition_by: keys, order_by, calls, first: None };
            plan = Plan::new(Node::Window(Box::new(window)));
        }
        plan
    }
}

/// An offset of RANGE, in the type of what it is added to.
fn offset_of_range(literal: Literal, key: DataType, written: &Ast, offset: &Ast) -> Result<Literal, SqlError> {
    let is_time = matches!(key, DataType::Date | DataType::Timestamp | DataType::Instant);
    if !is_time && !key.is_numeric() {
        return Err(SqlError::new(
            "a RANGE frame with an offset requires an ORDER BY key that is a number, a DATE or a TIMESTAMP",
        ));
    }
    let takes = if is_time && literal.ty != DataType::Interval {
        "an INTERVAL"
    } else if !is_time && !literal.ty.is_numeric() {
        "a number"
    } else if key.is_integer() && !literal.ty.is_integer() {
        "an integer"
    } else {
        ""
    };
    if !takes.is_empty() {
        return Err(SqlError::new(format!("a RANGE frame over key {written} requires {takes} as its offset, not {offset}")));
    }
    match &literal.value {
        Value::Interval { months, days, nanos } if *months < 0 || *days < 0 || *nanos < 0 => {
            Err(SqlError::new("a frame offset cannot be a negative INTERVAL"))
        }
        Value::Interval { .. } if key == DataType::Instant => zones::frame_offset(literal),
        Value::Interval { .. } => Ok(literal),
        _ => match cast(Expr::Literal(literal), key)? {
            Expr::Literal(literal) => Ok(literal),
            _ => Err(SqlError::new("a frame offset must be a constant")),
        },
    }
}

/// The arguments of a function that is no aggregate, and the type that it gives.
fn arguments(name: &str, function: WindowFunction, mut args: Vec<Expr>) -> Result<(Vec<Expr>, DataType, bool), SqlError> {
    use WindowFunction::{CumeDist, DenseRank, FirstValue, Lag, LastValue, Lead, NthValue, Ntile, PercentRank, Rank, RowNumber};
    let (least, most) = match function {
        Ntile | FirstValue | LastValue => (1, 1),
        Lag | Lead => (1, 3),
        NthValue => (2, 2),
        _ => (0, 0),
    };
    if args.len() < least || args.len() > most {
        let takes = if least == most { least.to_string() } else { format!("{least} to {most}") };
        return Err(SqlError::new(format!("{name} takes {takes} arguments, not {}", args.len())));
    }
    if function == Ntile {
        args[0] = cast(args[0].clone(), DataType::Int64)?;
    }
    if let Some(offset) = args.get_mut(1) {
        *offset = cast(offset.clone(), DataType::Int64)?;
    }
    if args.len() == 3 {
        let ty = common_type::result_type(&[args[0].clone(), args[2].clone()])?;
        args[0] = cast(args[0].clone(), ty)?;
        args[2] = cast(args[2].clone(), ty)?;
    }
    let (ty, nullable) = match function {
        RowNumber | Rank | DenseRank => (DataType::Int64, false),
        Ntile => (DataType::Int64, true),
        PercentRank | CumeDist => (DataType::Float64, false),
        _ => (args.first().map_or(DataType::Null, Expr::data_type), true),
    };
    Ok((args, ty, nullable))
}
