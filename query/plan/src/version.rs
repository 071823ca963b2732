//! The forms that plan version 2 added. Nodes below feature level 1 cannot run them.

use crate::functions::{Function, OperatorFunction};
use crate::{AggregateCall, AggregateFunction, DataType, ExchangeKind, Expr, Literal, Node, Phase, Plan, Query, Value};

impl Expr {
    pub(crate) fn needs_version_2(&self) -> bool {
        let mut found = false;
        self.walk(&mut |part| {
            found |= part.data_type().is_nested() || matches!(part, Expr::Function { function, .. } if is_new(*function));
            found |= matches!(part, Expr::Literal(Literal { ty: DataType::Time, value: Value::Int(..0 | 86_400_000_000..) }));
        });
        found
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

impl Query {
    /// The oldest plan version that can express the query.
    #[must_use]
    pub fn version(&self) -> u32 {
        if self.plans().into_iter().any(Plan::needs_version_2) { 2 } else { 1 }
    }
}
