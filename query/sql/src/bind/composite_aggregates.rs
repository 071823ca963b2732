//! Aggregates that are computed from other aggregates, over groups and over windows alike.

use stoa_plan::functions::{Function, NestedFunction, TextFunction};
use stoa_plan::keys::from_bytes;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{AggregateFunction as F, BinaryOp, DataType, Expr, Literal, SortKey, UnaryOp, Value};

use super::aggregates::{Parts, typed};
use super::cases::chosen;
use super::json::text;
use super::keys::{exact_bytes, has_key};
use super::literals::cast;
use super::operators::balanced;
use super::windows::Over;
use super::zones::retyped;
use super::{Aggregates, collations, integer, intervals, numbers};
use crate::SqlError;

impl Aggregates<'_, '_> {
    /// The value of an aggregate for each group, or for each frame of a window.
    pub(super) fn aggregate_value(
        &mut self,
        name: &str,
        function: F,
        mut parts: Parts,
        over: Option<&Over>,
    ) -> Result<Expr, SqlError> {
        if let "histogram" | "map_agg" = name {
            return self.map_aggregate(name, parts, over);
        }
        if matches!(function, F::Min | F::Max | F::AnyValue | F::StringAgg)
            && let Some(first) = parts.args.get_mut(..1)
        {
            self.conversions().coerced(first);
        }
        if parts.distinct && matches!(function, F::Count) {
            parts.args = parts.args.into_iter().map(|arg| self.conversions().coerced_value(arg)).collect();
        }
        if name == "group_concat" && (self.settings.dialect.is_mysql() || parts.args.len() != 2) {
            return self.group_concat(parts, over);
        }
        // SingleStore's `first(value, time)` and `last(value, time)`.
        if let ("first" | "last", 2, true) = (name, parts.args.len(), parts.order_by.is_empty()) {
            parts.order_by = vec![SortKey { expr: parts.args.remove(1), descending: false, nulls_first: name == "last" }];
        }
        let collation = collations::derived(parts.args.first());
        let collated = |value| collations::applied(value, collation);
        if let Some(value) = self.distinct_by_key(name, function, &parts, over)? {
            return Ok(collated(value));
        }
        let parts = self.aggregated_parts(function, parts)?;
        let second_varies = matches!(&parts.args[..], [_, second] if !second.columns().is_empty() || is_volatile(second));
        match (function, parts.args.first().map(Expr::data_type)) {
            (F::Sum | F::Avg, Some(DataType::Interval)) => self.of_spans(name, function, &parts, over),
            (
                F::Avg | F::Median | F::PercentileCont | F::ApproxPercentile,
                Some(DataType::Date | DataType::Timestamp | DataType::Instant | DataType::Interval),
            ) => self.between_times(name, function, parts, over),
            (F::Sum, Some(ty)) if ty.is_integer() => self.integer_sum(name, parts, over),
            (F::BitAnd | F::BitOr | F::BitXor, Some(_)) if self.settings.dialect.is_mysql() => {
                self.bit_aggregate(name, function, parts, over)
            }
            (F::StringAgg, _) if second_varies => self.with_separators(name, parts, over).map(collated),
            (F::PercentileDisc, _) if second_varies => {
                Err(SqlError::new("the percentile fraction must be a constant from 0 to 1"))
            }
            _ => self.primitive(name, function, parts, over).map(collated),
        }
    }

    /// `histogram` and `map_agg`, which collect a list and convert it to a map.
    fn map_aggregate(&mut self, name: &str, mut parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        let function = match (name, &parts.args[..]) {
            ("histogram", [_]) => NestedFunction::ListHistogram,
            ("histogram", args) => return Err(SqlError::new(format!("histogram takes 1 argument, not {}", args.len()))),
            (_, [key, value]) => {
                let present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(self.functions().copied(key)?) };
                parts.filter = balanced(BinaryOp::And, parts.filter.into_iter().chain([present]).collect());
                let key = super::constructors::uncollated(key.clone());
                parts.args =
                    vec![self.functions().structure(vec![("key".to_owned(), key), ("value".to_owned(), value.clone())])?];
                NestedFunction::MapFromEntries
            }
            (_, args) => return Err(SqlError::new(format!("{name} takes 2 arguments, not {}", args.len()))),
        };
        let list = match self.distinct_by_key(name, F::ArrayAgg, &parts, over)? {
            Some(list) => list,
            None => self.primitive(name, F::ArrayAgg, parts, over)?,
        };
        self.functions().call(Function::Nested(function), vec![list])
    }

    /// DISTINCT in an aggregate that returns its values, if these have a comparison key: the first value of each key remains.
    fn distinct_by_key(&mut self, name: &str, function: F, parts: &Parts, over: Option<&Over>) -> Result<Option<Expr>, SqlError> {
        let Some((value, rest)) = parts.args.split_first().filter(|_| parts.distinct) else { return Ok(None) };
        let ty = value.data_type();
        let separator = match (function, rest) {
            (F::ArrayAgg, []) if ty.is_nested() => None,
            _ if !value.has_variants() => return Ok(None),
            (F::ArrayAgg, []) => None,
            (F::StringAgg, []) => Some(text(if name == "listagg" { "" } else { "," })),
            (F::StringAgg, [separator @ Expr::Literal(_)]) => Some(separator.clone()),
            _ => return Ok(None),
        };
        // Identical values are removed early. The executor would replace floats and intervals with their keys, so they pass as bytes.
        let collected = if has_key(ty) { value.clone() } else { exact_bytes(value.clone()) };
        let mut parts = Parts { args: vec![collected], ..parts.clone() };
        if separator.is_some() {
            let present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value.clone()) };
            parts.filter = balanced(BinaryOp::And, parts.filter.into_iter().chain([present]).collect());
        }
        let mut all = self.primitive(name, F::ArrayAgg, parts, over)?;
        if !has_key(ty) {
            all = self.functions().transform_list(all, |_, bytes| Ok(from_bytes(bytes, ty)))?;
        }
        let distinct = self.functions().call(Function::Nested(NestedFunction::ListDistinct), vec![all, super::boolean(true)])?;
        match separator {
            Some(separator) => {
                let texts = self
                    .functions()
                    .transform_list(distinct, |binder, element| binder.conversions().text(retyped(element, ty)))?;
                self.functions().call(Function::Nested(NestedFunction::ListToString), vec![texts, separator]).map(Some)
            }
            None => Ok(Some(distinct)),
        }
    }

    /// An aggregate that the executor computes itself.
    pub(super) fn primitive(&mut self, name: &str, function: F, parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        match over {
            Some(over) => self.of_frames(name, function, parts, over),
            None => self.of_groups(name, typed(name, function, parts)?),
        }
    }

    /// The average of times, or the time or INTERVAL at a share of them: that of their seconds.
    fn between_times(&mut self, name: &str, mut function: F, mut parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        if function == F::ApproxPercentile && parts.args.len() <= 3 {
            // An error of 1% in the seconds since 1970 would be months.
            function = F::PercentileCont;
            parts.args.truncate(2);
        }
        let time = std::mem::replace(&mut parts.args[0], integer(0));
        let is_span = time.data_type() == DataType::Interval;
        let ty = if time.data_type() == DataType::Instant { DataType::Instant } else { DataType::Timestamp };
        let time = if is_span { time } else { cast(time, ty)? };
        parts.args[0] = self.functions().time_part("epoch", time)?;
        let seconds = self.primitive(name, function, parts, over)?;
        let start = Expr::Literal(Literal { ty: DataType::Timestamp, value: Value::Int(0) });
        let span = intervals::spans("1 second", &seconds)?;
        if is_span { Ok(span) } else { Ok(retyped(numbers::arithmetic(BinaryOp::Add, start, span)?, ty)) }
    }

    /// The sum or the average of INTERVALs: that of their months, days and seconds.
    fn of_spans(&mut self, name: &str, function: F, parts: &Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        const UNITS: [(&str, &[(&str, i64)]); 3] = [
            ("1 month", &[("year", 12), ("month", 1)]),
            ("1 day", &[("day", 1)]),
            ("1 second", &[("hour", 3600), ("minute", 60), ("second", 1)]),
        ];
        if parts.distinct {
            return Err(SqlError::unsupported(format!("{name}(DISTINCT x) of an INTERVAL")));
        }
        let mut total = None;
        for (unit, fields) in UNITS {
            let mut amount = integer(0);
            for (field, factor) in fields {
                let part = self.functions().time_part(field, parts.args[0].clone())?;
                amount = numbers::arithmetic(BinaryOp::Add, amount, numbers::arithmetic(BinaryOp::Mul, part, integer(*factor))?)?;
            }
            let filter = parts.filter.clone();
            let parts = Parts { args: vec![amount], distinct: false, filter, order_by: vec![], ignore_nulls: false };
            let value = self.primitive(name, function, parts, over)?;
            let span = intervals::spans(unit, &value)?;
            total = Some(match total {
                Some(before) => numbers::arithmetic(BinaryOp::Add, before, span)?,
                None => span,
            });
        }
        total.ok_or_else(|| SqlError::new("an INTERVAL without units"))
    }

    /// `string_agg` with a separator per row. Every value is preceded by its separator, and the first separator is then cut off.
    fn with_separators(&mut self, name: &str, mut parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        if parts.distinct {
            return Err(SqlError::unsupported(format!("{name}(DISTINCT ...) with a separator that is not constant")));
        }
        let (value, separator) = (cast(parts.args[0].clone(), DataType::Utf8)?, self.conversions().text(parts.args[1].clone())?);
        let separator = self.functions().call(Function::COALESCE, vec![separator, text("")])?;
        let length = self.functions().call(Function::Text(TextFunction::Length), vec![separator.clone()])?;
        // Both aggregates must start with a separator of the same length, however ties are sorted.
        if over.is_none() && !parts.order_by.is_empty() {
            parts.order_by.push(SortKey { expr: length.clone(), descending: false, nulls_first: false });
        }
        let length = chosen(vec![Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value.clone()) }], vec![length])?;
        let piece = Expr::Binary { op: BinaryOp::Concat, left: Box::new(separator), right: Box::new(value), ty: DataType::Utf8 };
        let pieces = self.primitive(name, F::StringAgg, Parts { args: vec![piece, text("")], ..parts.clone() }, over)?;
        // Without ORDER BY, only the same aggregate function is sure to see the rows in the same order.
        let lengths = self.primitive(name, F::StringAgg, Parts { args: vec![length, text(",")], ..parts }, over)?;
        let first = self.functions().call(Function::Text(TextFunction::SplitPart), vec![lengths, text(","), integer(1)])?;
        let start = numbers::arithmetic(BinaryOp::Add, cast(first, DataType::Int64)?, integer(1))?;
        self.functions().call(Function::Text(TextFunction::Substring), vec![pieces, start])
    }
}
