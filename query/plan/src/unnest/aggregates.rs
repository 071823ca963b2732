//! Aggregations without keys, which have a row for no rows.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::domain::Outside;
use super::{Result, StandIns, Unnester, column, join_of, with};
use crate::functions::Function;
use crate::optimizer::predicates::{binary, conjunction, is_volatile};
use crate::{
    Aggregate, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Literal, Node, Plan, UnaryOp,
    Value,
};

/// Whether the top of a plan is an aggregation without keys, with nothing but projections and filters above it.
pub(super) fn on_top(plan: &Plan) -> bool {
    match &plan.node {
        Node::Project { input, .. } | Node::Filter { input, .. } => {
            // Their expressions will be inlined into each other.
            !plan.expressions().into_iter().any(is_volatile) && on_top(input)
        }
        Node::Aggregate(aggregate) => aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty(),
        _ => false,
    }
}

/// What an aggregate gives for no rows, in the place of the NULL that an outer join has there.
fn over_nothing(function: F, value: Expr) -> Expr {
    if !matches!(function, F::Count | F::RegrCount | F::ApproxDistinct) {
        return value;
    }
    let ty = value.data_type();
    let zero = if ty == DataType::UInt64 { Value::UInt(0) } else { Value::Int(0) };
    Expr::Function { function: Function::COALESCE, args: vec![value, Expr::Literal(Literal { ty, value: zero })], ty }
}

/// What stands above the aggregation, in terms of its columns.
struct Above {
    /// Values of the columns that the plan yields.
    values: Vec<(Field, Expr)>,
    conditions: Vec<Expr>,
    aggregate: Aggregate,
}

fn taken_apart(plan: Plan) -> Option<Above> {
    match plan.node {
        Node::Aggregate(aggregate) => {
            let values = aggregate.calls.iter().map(|(field, _)| (field.clone(), column(field))).collect();
            Some(Above { values, conditions: vec![], aggregate: *aggregate })
        }
        Node::Filter { input, predicate } => {
            let mut above = taken_apart(*input)?;
            above.conditions.push(with(predicate, &map(&above.values)));
            Some(above)
        }
        Node::Project { input, exprs } => {
            let mut above = taken_apart(*input)?;
            let below = map(&above.values);
            above.values = exprs.into_iter().map(|(field, value)| (field, with(value, &below))).collect();
            Some(above)
        }
        _ => None,
    }
}

fn map(values: &[(Field, Expr)]) -> HashMap<ColumnId, Expr> {
    values.iter().map(|(field, value)| (field.id, value.clone())).collect()
}

impl Unnester<'_> {
    /// A dependent join with an aggregation without keys on top: that is grouped by the outer columns, and joined by them. What stands above it
    /// is computed above the join, where a row without a group is known.
    pub(super) fn aggregated(&mut self, mut join: Join, outer: Vec<Field>) -> Result<Plan> {
        let mut outside = self.outside(&mut join, outer)?;
        let Some(Above { mut values, mut conditions, mut aggregate }) = taken_apart(join.right.take()) else {
            return super::refused("here");
        };
        let (input, below) = self.push(aggregate.input.take(), &mut outside, &[])?;
        aggregate.input = input;
        let mut found = HashMap::new();
        for (field, call) in &mut aggregate.calls {
            call.expressions_mut().into_iter().for_each(|expr| *expr = with(std::mem::replace(expr, null()), &below.map()));
            let own = self.field(&field.name, field.ty, true);
            found.insert(field.id, over_nothing(call.function, column(&own)));
            *field = own;
        }
        let stand_ins = self.keyed(&mut aggregate, &outside, &below);
        for value in values.iter_mut().map(|(_, value)| value).chain(&mut conditions) {
            *value = with(std::mem::replace(value, null()), &found);
        }
        // The join's own conditions are about what stands above the aggregation.
        let all = map(&values);
        for (left, right) in std::mem::take(&mut join.on) {
            conditions.push(binary(BinaryOp::Eq, left, with(right, &all)));
        }
        conditions.extend(join.residual.take().map(|residual| with(residual, &all)));
        let kept = join.left.fields();
        let groups = Plan::new(Node::Aggregate(Box::new(aggregate)));
        let beside = join_of(JoinKind::Left, join.left, groups, vec![], false);
        let plan = self.by_stand_ins(beside, &outside.columns, &stand_ins);
        Ok(above_join(join.kind, plan, &kept, values, conjunction(conditions)))
    }

    /// Adds the stand-ins to the keys of an aggregation; the columns that carry them above it.
    pub(super) fn keyed(&mut self, aggregate: &mut Aggregate, outside: &Outside, below: &StandIns) -> StandIns {
        let mut above = StandIns { columns: BTreeMap::new(), equal: below.equal };
        let added = outside.columns.iter().map(|outer| {
            let carried = &below.columns[&outer.id];
            let key = self.field(&outer.name, outer.ty, carried.nullable);
            above.columns.insert(outer.id, key.clone());
            (key, column(carried))
        });
        let added: Vec<(Field, Expr)> = added.collect();
        let count = added.len() as u32;
        // In front, where the bits of the grouping id are the highest: those of the other keys stay what they are.
        for set in &mut aggregate.grouping_sets {
            *set = (0..count).chain(set.iter().map(|key| key + count)).collect();
        }
        aggregate.keys.splice(0..0, added);
        above
    }

    /// An aggregation that has a row for no rows, which a group that is not there has not: the domain has all groups.
    pub(super) fn with_empty_groups(
        &mut self,
        aggregate: Aggregate,
        outside: &Outside,
        groups: &StandIns,
        keys: usize,
    ) -> (Plan, StandIns) {
        let (domain, columns) = self.domain(outside);
        let own = aggregate.fields();
        let calls: HashMap<ColumnId, F> = aggregate.calls.iter().map(|(field, call)| (field.id, call.function)).collect();
        let id = aggregate.grouping_id.clone().map(|field| field.id);
        // The columns of the aggregation get other ids, so that the fixed ones can have theirs.
        let (plan, ids) = crate::copies::renumbered(Plan::new(Node::Aggregate(Box::new(aggregate))), self.next);
        let on = outside.columns.iter().map(|outer| {
            let group = &groups.columns[&outer.id];
            (column(&columns[&outer.id]), Expr::Column(ids[&group.id], group.ty))
        });
        let nulls = !groups.equal && outside.columns.iter().any(|outer| outer.nullable);
        let join = join_of(JoinKind::Left, domain, plan, on.collect(), nulls);
        let carried: Vec<ColumnId> = groups.columns.values().map(|field| field.id).collect();
        let fixed = own.into_iter().filter(|field| !carried.contains(&field.id)).map(|field| {
            let value = Expr::Column(ids[&field.id], field.ty);
            let value = match calls.get(&field.id) {
                Some(function) => over_nothing(*function, value),
                // No key is there: all are rolled up.
                None if id == Some(field.id) => {
                    let all = Literal { ty: field.ty, value: Value::UInt((1 << keys) - 1) };
                    Expr::Function { function: Function::COALESCE, args: vec![value, Expr::Literal(all)], ty: field.ty }
                }
                None => value,
            };
            (Field { nullable: true, ..field }, value)
        });
        let mut exprs: Vec<(Field, Expr)> = fixed.collect();
        exprs.extend(columns.values().map(|field| (field.clone(), column(field))));
        let input = Box::new(Plan::new(Node::Join(Box::new(join))));
        (Plan::new(Node::Project { input, exprs }), StandIns { columns, equal: false })
    }
}

fn null() -> Expr {
    Expr::Literal(Literal { ty: DataType::Null, value: Value::Null })
}

/// What a join of one row each makes of its condition.
fn above_join(kind: JoinKind, plan: Plan, kept: &[Field], values: Vec<(Field, Expr)>, condition: Option<Expr>) -> Plan {
    let same = |field: Field| {
        let value = column(&field);
        (field, value)
    };
    let project = |plan: Plan, new: Vec<(Field, Expr)>| {
        let exprs = kept.iter().cloned().map(same).chain(new).collect();
        Plan::new(Node::Project { input: Box::new(plan), exprs })
    };
    let filter = |plan: Plan, predicate: Expr| Plan::new(Node::Filter { input: Box::new(plan), predicate });
    let holds = |condition: Expr, op: UnaryOp| Expr::Unary { op, input: Box::new(condition) };
    match (kind, condition) {
        (JoinKind::Inner, Some(condition)) => project(filter(plan, condition), values),
        (JoinKind::Left, Some(condition)) => {
            let only = |(field, value): (Field, Expr)| {
                let ty = field.ty;
                (field, Expr::Case { branches: vec![(condition.clone(), value)], otherwise: None, ty })
            };
            project(plan, values.into_iter().map(only).collect())
        }
        (JoinKind::Inner | JoinKind::Left, None) => project(plan, values),
        (JoinKind::LeftSemi, condition) => project(condition.map_or(plan.clone(), |condition| filter(plan, condition)), vec![]),
        (JoinKind::LeftAnti, condition) => {
            let never = Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(false) });
            project(filter(plan, condition.map_or(never, |condition| holds(condition, UnaryOp::IsNotTrue))), vec![])
        }
        (JoinKind::LeftMark(mark), condition) => {
            let always = Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(true) });
            let value = condition.map_or(always, |condition| holds(condition, UnaryOp::IsTrue));
            project(plan, vec![(mark, value)])
        }
        (_, _) => plan,
    }
}
