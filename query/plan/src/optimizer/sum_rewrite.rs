//! `sum(x + 1), sum(x + 2), ...` of one `sum(x)` and one `count(x)`.

use hashbrown::HashMap;

use crate::cost::CostModel;
use crate::{Aggregate, AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Phase};
use crate::{Plan, Query, Value};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, costs: &CostModel) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && aggregate.phase == Phase::Single
                && let Some(exprs) = shared(aggregate, costs, &mut next)
            {
                let input = Box::new(node.take());
                *node = Plan::new(Node::Project { input, exprs });
            }
        });
    }
}

/// What such a sum is made of: the number, and what is added to it.
fn shifted((_, call): &(Field, AggregateCall)) -> Option<(&Expr, i64)> {
    if call.function != F::Sum || call.distinct || call.ty != DataType::Int64 {
        return None;
    }
    let [Expr::Binary { op, left, right, ty }] = &call.args[..] else { return None };
    let (value, added) = match (op, &**left, &**right) {
        (BinaryOp::Add, value, Expr::Literal(Literal { value: Value::Int(added), .. }))
        | (BinaryOp::Add, Expr::Literal(Literal { value: Value::Int(added), .. }), value) => (value, *added),
        (BinaryOp::Sub, value, Expr::Literal(Literal { value: Value::Int(taken), .. })) => (value, taken.checked_neg()?),
        _ => return None,
    };
    // Neither the sum of one row nor that of all may be too large for its type.
    let (least, most) = range(value)?;
    let (low, high) = bounds(*ty)?;
    let fits = i32::try_from(added).is_ok() && least + added >= low && most + added <= high;
    fits.then_some((value, added))
}

/// The least and the greatest value of an integer of at most 32 bits, in a wider type too.
fn range(value: &Expr) -> Option<(i64, i64)> {
    let inner = match value {
        Expr::Cast { input, .. } if input.data_type().is_integer() => range(input),
        _ => None,
    };
    inner.or_else(|| bounds(value.data_type()).filter(|(least, _)| *least > i64::MIN))
}

pub(super) fn bounds(ty: DataType) -> Option<(i64, i64)> {
    Some(match ty {
        DataType::Int8 => (i8::MIN.into(), i8::MAX.into()),
        DataType::Int16 => (i16::MIN.into(), i16::MAX.into()),
        DataType::Int32 => (i32::MIN.into(), i32::MAX.into()),
        DataType::Int64 => (i64::MIN, i64::MAX),
        DataType::UInt8 => (0, u8::MAX.into()),
        DataType::UInt16 => (0, u16::MAX.into()),
        DataType::UInt32 => (0, u32::MAX.into()),
        _ => return None,
    })
}

/// Makes the aggregation share what it can: the values of its former columns.
fn shared(aggregate: &mut Aggregate, costs: &CostModel, next: &mut ColumnId) -> Option<Vec<(Field, Expr)>> {
    if aggregate.calls.iter().filter_map(shifted).count() < costs.min_shifted_sums {
        return None;
    }
    let mut exprs: Vec<(Field, Expr)> = vec![];
    let mut calls: Vec<(Field, AggregateCall)> = vec![];
    let mut known: HashMap<(F, String), Field> = HashMap::new();
    let keys = aggregate.keys.iter().map(|(field, _)| field).chain(&aggregate.grouping_id);
    exprs.extend(keys.map(|field| (field.clone(), Expr::Column(field.id, field.ty))));
    for (field, call) in std::mem::take(&mut aggregate.calls) {
        let own = (field, call);
        let Some((value, added)) = shifted(&own) else {
            exprs.push((own.0.clone(), Expr::Column(own.0.id, own.0.ty)));
            calls.push(own);
            continue;
        };
        let (value, text) = (value.clone(), format!("{value:?} {:?}", own.1.filter));
        let mut part = |function: F| {
            let field = known.entry((function, text.clone())).or_insert_with(|| {
                let nullable = function == F::Sum;
                let field = Field { id: *next, name: own.0.name.clone(), ty: DataType::Int64, nullable };
                next.0 += 1;
                let call = AggregateCall { function, args: vec![value.clone()], ..own.1.clone() };
                calls.push((field.clone(), call));
                field
            });
            Expr::Column(field.id, field.ty)
        };
        let (sum, count) = (part(F::Sum), part(F::Count));
        let added = Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(added) });
        let number = |op, left, right| Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: DataType::Int64 };
        exprs.push((own.0, number(BinaryOp::Add, sum, number(BinaryOp::Mul, count, added))));
    }
    aggregate.calls = calls;
    Some(exprs)
}
