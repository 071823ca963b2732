//! Aggregates: their names, their types, and the query that a call belongs to.

use sqlparser::ast::{
    DuplicateTreatment, Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    NullTreatment, OrderByExpr,
};
use stoa_plan::{AggregateCall, AggregateFunction as F, BinaryOp, DataType, Expr, Literal, SortKey, UnaryOp, Value};

use super::expression::as_condition;
use super::keys::{has_key, row_key};
use super::literals::cast;
use super::operators::balanced;
use super::scope::Clause;
use super::{Aggregates, Expressions, Scopes, column, json};
use crate::SqlError;

const NAMES: [(&str, F); 72] = [
    ("count", F::Count),
    ("sum", F::Sum),
    ("avg", F::Avg),
    ("mean", F::Avg),
    ("min", F::Min),
    ("max", F::Max),
    ("median", F::Median),
    ("percentile_cont", F::PercentileCont),
    ("quantile_cont", F::PercentileCont),
    ("percentile_disc", F::PercentileDisc),
    ("mode", F::Mode),
    ("var", F::VarSamp),
    ("var_samp", F::VarSamp),
    ("var_sample", F::VarSamp),
    ("variance", F::VarSamp),
    ("var_pop", F::VarPop),
    ("var_population", F::VarPop),
    ("variance_pop", F::VarPop),
    ("stddev", F::StddevSamp),
    ("stddev_samp", F::StddevSamp),
    ("stddev_pop", F::StddevPop),
    ("std", F::StddevPop),
    ("covar", F::CovarSamp),
    ("covar_samp", F::CovarSamp),
    ("covar_pop", F::CovarPop),
    ("corr", F::Corr),
    ("approx_distinct", F::ApproxDistinct),
    ("approx_count_distinct", F::ApproxDistinct),
    ("approx_percentile_cont", F::ApproxPercentile),
    ("approx_percentile", F::ApproxPercentile),
    ("approx_quantile", F::ApproxPercentile),
    ("approx_median", F::ApproxPercentile),
    ("bool_and", F::BoolAnd),
    ("every", F::BoolAnd),
    ("bool_or", F::BoolOr),
    ("bit_and", F::BitAnd),
    ("bit_or", F::BitOr),
    ("bit_xor", F::BitXor),
    ("string_agg", F::StringAgg),
    ("array_agg", F::ArrayAgg),
    ("list", F::ArrayAgg),
    ("histogram", F::ArrayAgg),
    ("map_agg", F::ArrayAgg),
    ("group_concat", F::StringAgg),
    ("listagg", F::StringAgg),
    ("first_value", F::FirstValue),
    ("first", F::FirstValue),
    ("last_value", F::LastValue),
    ("last", F::LastValue),
    ("any_value", F::AnyValue),
    ("arbitrary", F::AnyValue),
    ("regr_slope", F::RegrSlope),
    ("regr_intercept", F::RegrIntercept),
    ("regr_r2", F::RegrR2),
    ("regr_count", F::RegrCount),
    ("regr_avgx", F::RegrAvgx),
    ("regr_avgy", F::RegrAvgy),
    ("regr_sxx", F::RegrSxx),
    ("regr_syy", F::RegrSyy),
    ("regr_sxy", F::RegrSxy),
    ("product", F::Product),
    ("skewness", F::Skewness),
    ("kurtosis", F::Kurtosis),
    ("logical_and", F::BoolAnd),
    ("logical_or", F::BoolOr),
    ("stdev", F::StddevSamp),
    ("stdevp", F::StddevPop),
    ("varp", F::VarPop),
    ("variance_samp", F::VarSamp),
    ("covariance", F::CovarSamp),
    ("ndv", F::ApproxDistinct),
    ("stddev_sample", F::StddevSamp),
];

pub(super) fn named(name: &str) -> Option<F> {
    NAMES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
}

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    NAMES.iter().map(|(name, _)| *name)
}

/// What a call of an aggregate is made of.
#[derive(Clone)]
pub(super) struct Parts {
    pub(super) args: Vec<Expr>,
    pub(super) distinct: bool,
    pub(super) filter: Option<Expr>,
    pub(super) order_by: Vec<SortKey>,
    pub(super) ignore_nulls: bool,
}

impl Expressions<'_, '_> {
    /// A call of an aggregate: a column of the groups of the query that it belongs to.
    pub(super) fn aggregate(&mut self, name: &str, function: F, call: &Call) -> Result<Expr, SqlError> {
        if std::mem::replace(&mut self.scopes.current()?.in_aggregate, true) {
            return Err(SqlError::new(format!("aggregate '{name}' cannot be nested in another aggregate")));
        }
        let parts = self.parts(name, call);
        self.scopes.current()?.in_aggregate = false;
        self.aggregates().aggregate_value(name, function, parts?, None)
    }

    /// The arguments and clauses of a call.
    pub(super) fn parts(&mut self, name: &str, call: &Call) -> Result<Parts, SqlError> {
        let ignore_nulls = call.null_treatment == Some(NullTreatment::IgnoreNulls);
        let mut parts = Parts { args: vec![], distinct: false, filter: None, order_by: vec![], ignore_nulls };
        if let FunctionArguments::List(list) = &call.args {
            parts.distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
            for arg in &list.args {
                match arg {
                    // A row counts also where one of its values is NULL.
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Tuple(row))) if name == "count" && parts.distinct => {
                        let values = row.iter().map(|value| self.expr(value)).collect::<Result<Vec<_>, _>>()?;
                        parts.args.push(row_key(values));
                    }
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) => parts.args.push(self.expr(arg)?),
                    FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if name == "count" && !parts.distinct => {}
                    FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) if name == "count" => {
                        parts.args.push(self.counted_row(table, parts.distinct)?);
                    }
                    other => return Err(SqlError::new(format!("{name}() has no argument {other}"))),
                }
            }
            let mut separator = None;
            for clause in &list.clauses {
                match clause {
                    FunctionArgumentClause::Separator(text) if name == "group_concat" => {
                        separator = Some(super::literals::literal(text)?);
                    }
                    FunctionArgumentClause::OrderBy(keys) => parts.order_by = self.order_of(keys)?,
                    FunctionArgumentClause::IgnoreOrRespectNulls(treatment) => {
                        parts.ignore_nulls = *treatment == NullTreatment::IgnoreNulls;
                    }
                    other => return Err(SqlError::unsupported(format!("{other} in a call of {name}"))),
                }
            }
            // In the default dialect, as in SQLite, the second of two arguments is the separator.
            if name == "group_concat" && (self.settings.dialect.is_mysql() || separator.is_some() || parts.args.len() != 2) {
                parts.args.push(cast(separator.unwrap_or_else(|| json::text(",")), DataType::Utf8)?);
            }
        }
        if parts.ignore_nulls && call.over.is_none() {
            return Err(SqlError::unsupported("IGNORE NULLS"));
        }
        if !call.within_group.is_empty() {
            parts.order_by = self.order_of(&call.within_group)?;
            // `percentile_cont(p) WITHIN GROUP (ORDER BY x)` is one of x.
            if let ([key], 1, false) =
                (&parts.order_by[..], parts.args.len(), matches!(named(name), Some(F::StringAgg | F::ArrayAgg)))
            {
                parts.args.insert(0, key.expr.clone());
            }
        }
        if let Some(filter) = &call.filter {
            let filter = self.expr(filter)?;
            parts.filter = Some(self.conversions().truth(filter)?);
        }
        Ok(parts)
    }

    pub(super) fn order_of(&mut self, keys: &[OrderByExpr]) -> Result<Vec<SortKey>, SqlError> {
        let key = |key: &OrderByExpr| {
            let value = self.sorted_by(&key.expr, Self::expr)?;
            Ok(self.conversions().sort_key(value, &key.options))
        };
        keys.iter().map(key).collect()
    }
}

impl Aggregates<'_, '_> {
    pub(super) fn of_groups(&mut self, name: &str, mut call: AggregateCall) -> Result<Expr, SqlError> {
        let function = call.function;
        let owner = self.scopes.owner(&call);
        if let Clause::Rows(clause) = self.scopes.stack[owner].clause {
            return Err(SqlError::new(format!("aggregate '{name}' is not allowed in {clause}: use a subquery or HAVING")));
        }
        if matches!(function, F::StringAgg | F::ArrayAgg) && call.order_by.is_empty() && !call.distinct {
            call.order_by.clone_from(&self.scopes.stack[owner].row_order);
        }
        if let Some((field, _)) = self.scopes.stack[owner].aggregates.iter().find(|(_, known)| *known == call) {
            return Ok(column(field));
        }
        let field = self.columns.field(name, call.ty, !never_null(function));
        if let Some(arg) = call.args.first() {
            self.columns.note_aggregate(&field, function, arg, self.settings.dialect);
        }
        let value = column(&field);
        self.scopes.stack[owner].aggregates.push((field, call));
        Ok(value)
    }

    /// Arguments as the function takes them: in MySQL truth values and texts are numbers.
    pub(super) fn aggregated_parts(&self, function: F, mut parts: Parts) -> Result<Parts, SqlError> {
        let takes_any = function == F::ArrayAgg
            || matches!(
                function,
                F::Count | F::ApproxDistinct | F::Min | F::Max | F::AnyValue | F::FirstValue | F::LastValue | F::Mode
            );
        if !takes_any && !matches!(function, F::PercentileDisc | F::StringAgg | F::BoolAnd | F::BoolOr) {
            parts.args = parts
                .args
                .into_iter()
                .map(|arg| self.conversions().numeric_element(super::numbered::as_number(arg)).map(super::literals::plain_text))
                .collect::<Result<_, _>>()?;
        }
        if let (F::Min | F::Max, [arg]) = (function, &mut parts.args[..])
            && arg.data_type().has_numbered_labels()
        {
            *arg = super::numbered::as_text(arg.clone());
        }
        // `sum(a > 5)` counts.
        if let (F::Sum | F::Avg, Some(arg)) = (function, parts.args.first_mut().filter(|arg| arg.data_type() == DataType::Bool)) {
            *arg = cast(arg.clone(), DataType::Int64)?;
        }
        if !self.settings.dialect.is_mysql() {
            return Ok(parts);
        }
        for arg in parts.args.iter_mut().take(1) {
            let value = std::mem::replace(arg, super::integer(0));
            *arg = match function {
                F::StringAgg => self.conversions().text(value)?,
                F::BoolAnd | F::BoolOr if value.data_type().is_integer() => self.conversions().truth(value)?,
                F::BoolAnd | F::BoolOr => value,
                F::PercentileDisc if self.columns.is_element(&value) => value,
                _ if takes_any => value,
                _ if self.conversions().is_mysql_time(&value) && !matches!(function, F::Sum) => value,
                _ if matches!(value, Expr::Literal(_)) && super::literals::is_text(value.data_type()) => {
                    cast(self.conversions().number(value)?, DataType::Float64)?
                }
                _ => self.conversions().number(value)?,
            };
        }
        Ok(parts)
    }
}

impl Scopes {
    /// The innermost query whose columns a call reads.
    fn owner(&self, call: &AggregateCall) -> usize {
        let own = self.stack.len() - 1;
        if own == 0 {
            return own;
        }
        let read: Vec<_> = call.expressions().iter().flat_map(|expr| expr.columns()).collect();
        let reads = |depth: &usize| {
            let columns = self.stack[*depth].columns();
            columns.iter().any(|visible| visible.value.columns().iter().any(|id| read.contains(id)))
        };
        (0..=own).rev().find(reads).unwrap_or(own)
    }
}

fn never_null(function: F) -> bool {
    matches!(function, F::Count | F::ApproxDistinct | F::RegrCount)
}

/// A call with the types that the function takes and gives.
pub(super) fn typed(name: &str, function: F, parts: Parts) -> Result<AggregateCall, SqlError> {
    let Parts { mut args, distinct, filter, mut order_by, .. } = parts;
    let takes = |least: usize, most: usize, args: &[Expr]| {
        if (least..=most).contains(&args.len()) {
            return Ok(());
        }
        let (takes, s) = if least == most {
            (least.to_string(), if least == 1 { "" } else { "s" })
        } else {
            (format!("{least} to {most}"), "s")
        };
        Err(SqlError::new(format!("{name} takes {takes} argument{s}, not {}", args.len())))
    };
    match function {
        F::Count => {}
        F::PercentileCont | F::ApproxPercentile if name == "approx_median" => {
            takes(1, 1, &args)?;
            args.push(Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(0.5) }));
        }
        F::PercentileCont | F::PercentileDisc => takes(2, 2, &args)?,
        F::ApproxPercentile => takes(2, 3, &args)?,
        F::StringAgg => takes(1, 2, &args)?,
        F::CovarPop | F::CovarSamp | F::Corr | F::RegrSlope | F::RegrIntercept | F::RegrR2 | F::RegrCount => takes(2, 2, &args)?,
        F::RegrAvgx | F::RegrAvgy | F::RegrSxx | F::RegrSyy | F::RegrSxy => takes(2, 2, &args)?,
        _ => takes(1, 1, &args)?,
    }
    if matches!(function, F::Count | F::ApproxDistinct) {
        // A bare NULL has no type; one that has NULLs is expected.
        args.iter_mut().filter(|arg| arg.data_type() == DataType::Null).for_each(|arg| *arg = super::null(DataType::Bool));
    }
    if !matches!(function, F::Count | F::ApproxDistinct | F::Min | F::Max | F::FirstValue | F::LastValue | F::AnyValue | F::Mode)
        && !matches!(function, F::PercentileDisc | F::ArrayAgg | F::StringAgg | F::BoolAnd | F::BoolOr)
    {
        args = args.into_iter().map(json::as_number).collect();
    }
    let ty = result(name, function, &mut args)?;
    let mut call = AggregateCall { function, args, distinct, filter, order_by: vec![], ty };
    if matches!(function, F::PercentileCont | F::ApproxPercentile) {
        share(&mut call, &order_by)?;
        order_by.clear();
    }
    if !matches!(function, F::Count | F::Sum | F::Avg | F::Min | F::Max | F::Mode) {
        call.order_by = order_by;
    }
    Ok(normalized(call))
}

/// The type of the value; arguments that are read as something else are cast.
fn result(name: &str, function: F, args: &mut Vec<Expr>) -> Result<DataType, SqlError> {
    use DataType::{Float64, Int64, UInt64, Utf8};
    if let Some(arg) = args.first_mut().filter(|arg| arg.data_type() == DataType::Null)
        && matches!(function, F::Sum | F::Median | F::PercentileCont | F::BitAnd | F::BitOr | F::BitXor)
    {
        *arg = super::null(Int64);
    }
    let first = args.first().map_or(DataType::Null, Expr::data_type);
    let refused = |takes: &str, ty: DataType| {
        let ty = ty.name();
        Err(SqlError::of_type(format!("{name} requires {takes}, not a value of type {ty}")))
    };
    let numbers = args.iter().map(Expr::data_type).find(|ty| !ty.is_numeric() && *ty != DataType::Null);
    Ok(match function {
        F::Count => Int64,
        F::ApproxDistinct => UInt64,
        F::RegrCount => UInt64,
        F::Min | F::Max | F::FirstValue | F::LastValue | F::AnyValue | F::Mode | F::PercentileDisc => first,
        F::ArrayAgg => DataType::list(first).check_limits().map_err(|error| SqlError::of_type(error.to_string()))?,
        F::BoolAnd | F::BoolOr => {
            args[0] = as_condition(args[0].clone())?;
            DataType::Bool
        }
        F::BitAnd | F::BitOr | F::BitXor if !first.is_integer() => return refused("integers", first),
        F::BitAnd | F::BitOr | F::BitXor => first,
        F::StringAgg => {
            args[0] = cast(args[0].clone(), Utf8)?;
            if args.len() == 1 {
                let separator = if name == "listagg" { "" } else { "," };
                args.push(Expr::Literal(Literal { ty: Utf8, value: Value::Str(separator.to_owned()) }));
            }
            Utf8
        }
        F::Sum => match first {
            ty if ty.is_integer() => {
                if matches!(ty, DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | UInt64) {
                    UInt64
                } else {
                    Int64
                }
            }
            DataType::Decimal { precision, scale } => DataType::Decimal { precision: (precision + 10).min(38), scale },
            DataType::Float32 | Float64 => Float64,
            ty => return refused("numbers", ty),
        },
        F::Median | F::PercentileCont | F::ApproxPercentile => match first {
            DataType::Float32 => DataType::Float32,
            ty if ty.is_numeric() => Float64,
            ty => return refused("numbers", ty),
        },
        _ if numbers.is_some_and(|ty| ty != Utf8 || function != F::Avg) => return refused("numbers", numbers.unwrap_or(first)),
        _ => {
            for arg in args.iter_mut().filter(|arg| matches!(arg.data_type(), Utf8 | DataType::Null)) {
                *arg = cast(arg.clone(), Float64)?;
            }
            Float64
        }
    })
}

/// `1 - p`, without the noise of binary fractions: 0.1 for 0.9.
fn descending_share(share: f64) -> f64 {
    ((1.0 - share) * 1e15).round() / 1e15
}

/// The share of a percentile is a constant; in descending order it is the other one.
fn share(call: &mut AggregateCall, order_by: &[SortKey]) -> Result<(), SqlError> {
    call.args.truncate(2);
    let written = call.args.get(1).cloned().ok_or_else(|| SqlError::new("a percentile requires a fraction"))?;
    let Ok(Expr::Literal(Literal { value: Value::Float(share), .. })) = cast(written, DataType::Float64) else {
        return Err(SqlError::new("the percentile fraction must be a constant from 0 to 1"));
    };
    if !(0.0..=1.0).contains(&share) {
        return Err(SqlError::new(format!("the percentile fraction must be from 0 to 1, not {share}")));
    }
    let share = if order_by.iter().any(|key| key.descending) { descending_share(share) } else { share };
    call.args[1] = Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(share) });
    Ok(())
}

/// The call in the form that the executor computes.
pub(super) fn normalized(mut call: AggregateCall) -> AggregateCall {
    if let (F::AnyValue, [arg], false) = (call.function, &call.args[..], call.order_by.is_empty()) {
        // The first one that there is.
        let present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(arg.clone()) };
        let kept = balanced(BinaryOp::And, call.filter.take().into_iter().chain([present]).collect());
        return AggregateCall { function: F::FirstValue, filter: kept, ..call };
    }
    if let (F::Min | F::Max, [arg]) = (call.function, &call.args[..])
        && (arg.data_type() == DataType::Interval || has_key(arg.data_type()))
    {
        // Equal ones may be written otherwise, so that the value is one of those that are there.
        call.order_by = vec![SortKey { expr: arg.clone(), descending: call.function == F::Max, nulls_first: false }];
        return AggregateCall { function: F::FirstValue, distinct: false, ..call };
    }
    let constant = |arg: &Expr| matches!(arg, Expr::Literal(literal) if literal.value != Value::Null);
    match call.function {
        F::Count if call.args.iter().all(constant) && !call.distinct => call.args.clear(),
        F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr => call.distinct = false,
        _ => {}
    }
    call
}

/// The representative of a group whose equal values can differ, such as a day and 24 hours.
pub(super) fn one_of(key: &Expr) -> AggregateCall {
    AggregateCall {
        function: F::AnyValue,
        args: vec![key.clone()],
        distinct: false,
        filter: None,
        order_by: vec![],
        ty: key.data_type(),
    }
}
