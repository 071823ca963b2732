//! The forms of plans that the leaves of earlier releases reject, or evaluate differently. Plan version 2 needs feature level 1.

use crate::functions::{Function, HashFunction, JsonFunction, OperatorFunction, TextFunction, TimeFunction};
use crate::{
    AggregateCall, AggregateFunction, Collation, DataType, ExchangeKind, Expr, FrameBound, Literal, Node, Phase, Plan, Query,
    TableFunction, Value,
};

impl Expr {
    /// The lowest feature level at which all leaves evaluate it correctly.
    pub(crate) fn level(&self) -> u16 {
        let mut found = false;
        self.walk_with_bodies(&mut |part| {
            found |= has_new_collation(part.data_type());
            found |= matches!(part, Expr::Function { function, args, .. } if call_needs_level_2(*function, args));
        });
        if found { 2 } else { self.needs_version_2().into() }
    }

    fn needs_version_2(&self) -> bool {
        let mut found = false;
        self.walk(&mut |part| {
            found |= part.data_type().is_nested() || matches!(part, Expr::Function { function, .. } if is_new(*function));
            found |= matches!(part, Expr::Literal(Literal { ty: DataType::Time, value: Value::Int(..0 | 86_400_000_000..) }));
        });
        found
    }
}

fn has_new_collation(ty: DataType) -> bool {
    ty.contains(&|part| part.text_collation().is_some_and(|collation| collation.version() == 2))
}

fn call_needs_level_2(function: Function, args: &[Expr]) -> bool {
    use {OperatorFunction as O, TimeFunction as T};
    // Whether a later string argument passes a test, or is not constant.
    let may_have = |test: fn(&str) -> bool| {
        args.iter().skip(1).any(|arg| match arg {
            Expr::Literal(literal) => matches!(&literal.value, Value::Str(text) if test(text)),
            other => other.data_type() == DataType::Utf8,
        })
    };
    match function {
        Function::Operator(O::CollationKey | O::CollationFold) => args.len() > 2 || may_have(Collation::is_version_2_in),
        Function::Operator(O::LabelNumber | O::NumberLabel) => may_have(Collation::is_version_2_in),
        Function::Operator(O::CutText | O::FromBytes) => args.len() > 2,
        Function::Operator(O::ToBytes) | Function::Text(TextFunction::Upper | TextFunction::Lower) => args.len() > 1,
        Function::Hash(HashFunction::Encode | HashFunction::Decode) => may_have(|format| !matches!(format, "hex" | "base64")),
        Function::Time(
            T::Strptime
            | T::TryStrptime
            | T::ToDate
            | T::ToTimestamp
            | T::ToTimestampMillis
            | T::ToTimestampMicros
            | T::ToTimestampNanos,
        )
        | Function::Operator(O::InstantToChar) => may_have(|pattern| {
            pattern.split('%').skip(1).any(|field| field.trim_start_matches([':', '#']).starts_with(['z', 'Z', '+', 's']))
        }),
        Function::Json(JsonFunction::Contains) if args.len() > 3 => true,
        Function::Json(JsonFunction::Remove) => may_have(|path| !path.starts_with('$')),
        _ => false,
    }
}

fn is_new(function: Function) -> bool {
    use OperatorFunction as O;
    match function {
        Function::MySql(_) | Function::MySqlTime(_) => true,
        Function::Operator(O::CollationKey | O::CollationFold | O::SortKey | O::ToBytes | O::FromBytes) => true,
        Function::Operator(O::AddInZone | O::TruncateInZone | O::InstantToChar | O::UtcOffset | O::IntervalToText) => true,
        Function::Operator(O::TruncateInterval | O::IntervalToChar | O::ScientificField | O::GeneralField | O::PadField) => true,
        Function::Operator(O::LabelNumber | O::NumberLabel | O::BytesToBits | O::BitsToBytes) => true,
        Function::Operator(O::JsonTable | O::CutText | O::ExactAverage) => true,
        Function::Json(function) => function.is_new(),
        Function::Operator(O::ConcatMembers | O::JsonMinus | O::RangeKey | O::RangeBounds | O::RangeNumber) => true,
        _ => matches!(function, Function::Nested(_)),
    }
}

impl AggregateCall {
    fn needs_version_2(&self) -> bool {
        self.ty.is_nested() || self.function.is_step() || self.function == AggregateFunction::ApproxPercentile
    }
}

impl Plan {
    /// As [`Expr::level`], for this node and those below it.
    pub(crate) fn level(&self) -> u16 {
        let has_zone = |bound: &FrameBound| matches!(bound, FrameBound::Preceding(offset) | FrameBound::Following(offset) if FrameBound::distance(offset).1.is_some());
        let mut found = false;
        self.walk(&mut |node| {
            found = found
                || node.defines().iter().any(|field| has_new_collation(field.ty))
                || node.expressions().into_iter().any(|expr| expr.level() == 2)
                || match &node.node {
                    Node::AsofJoin(_) => true,
                    Node::Generate(rows) => {
                        matches!(rows.function, TableFunction::Series | TableFunction::Range) && rows.args.len() > 3
                    }
                    Node::Window(window) => {
                        window.calls.iter().any(|(_, call)| has_zone(&call.frame.start) || has_zone(&call.frame.end))
                    }
                    _ => false,
                };
        });
        if found { 2 } else { self.needs_version_2().into() }
    }

    /// Whether this node or any node below it has a form of version 2.
    pub(crate) fn needs_version_2(&self) -> bool {
        let mut found = false;
        self.walk(&mut |node| {
            found = found
                || node.defines().iter().any(|field| field.ty.is_nested())
                || node.expressions().into_iter().any(Expr::needs_version_2)
                || match &node.node {
                    Node::Aggregate(aggregate) => {
                        let is_shuffled = aggregate.phase == Phase::Final && matches!(aggregate.input.node, Node::SubplanScan(_));
                        is_shuffled && !aggregate.grouping_sets.is_empty()
                            || matches!(aggregate.phase, Phase::View(_))
                            || aggregate.calls.iter().any(|(_, call)| call.needs_version_2())
                    }
                    Node::Window(window) => window.calls.iter().any(|(_, call)| call.key().is_some()),
                    Node::Exchange { kind, .. } => matches!(kind, ExchangeKind::SkewedShuffle(..)),
                    _ => false,
                };
        });
        found
    }
}

/// Whether only the leaves of a cluster at feature level 2 can run all of a query.
#[must_use]
pub fn needs_level_2(query: &Query) -> bool {
    query.plans().into_iter().any(|plan| plan.level() == 2)
}

impl Query {
    /// The oldest plan version that can express the query.
    #[must_use]
    pub fn version(&self) -> u32 {
        if self.plans().into_iter().any(Plan::needs_version_2) { 2 } else { 1 }
    }
}
