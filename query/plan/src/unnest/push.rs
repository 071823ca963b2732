//! The outer columns as columns of the right side: down to where nothing below reads them, and up again with every node.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::domain::{Outside, Round};
use super::pull::{has, reads_below};
use super::{Result, StandIns, Unnester, column, is_not_distinct, join_of, refused, with};
use crate::barrier::{self, may_fail_by_row};
use crate::construct::is_not_null;
use crate::functions::Function;
use crate::optimizer::filter_pushdown;
use crate::optimizer::predicates::{binary, conjunction, is_volatile, split_conjuncts};
use crate::optimizer::region::turned;
use crate::{
    BinaryOp, ColumnId, DataType, Expr, Field, Frame, Join, JoinKind, Literal, Node, Plan, Recursive, SortKey, SubplanScan,
    UnaryOp, Value, Window, WindowCall, WindowFunction,
};

/// Expressions that equal an outer column in every row that is wanted.
type Equal = (ColumnId, Expr);

impl Unnester<'_> {
    /// The plan with columns that carry the outer ones, and which those are. `equal`: what is known of the rows by conditions above.
    pub(super) fn push(&mut self, plan: Plan, outside: &mut Outside, equal: &[Equal]) -> Result<(Plan, StandIns)> {
        if !needs(&plan, outside) {
            return Ok(self.stop(plan, outside, equal));
        }
        match plan.node {
            Node::Filter { input, predicate } => {
                let mut parts = vec![];
                split_conjuncts(predicate, &mut parts);
                let mut known = equal.to_vec();
                known.extend(parts.iter().filter_map(|part| equality(part, &outside.ids)));
                let (input, stand_ins) = self.push(*input, outside, &known)?;
                Ok((filtered(input, parts, &stand_ins), stand_ins))
            }
            Node::Project { input, exprs } => {
                let map: HashMap<ColumnId, Expr> = exprs.iter().map(|(field, value)| (field.id, value.clone())).collect();
                let reads = |expr: &Expr| expr.columns().iter().any(|id| outside.ids.contains(id));
                let known = equal.iter().map(|(outer, expr)| (*outer, with(expr.clone(), &map))).filter(|(_, expr)| !reads(expr));
                let known: Vec<Equal> = known.filter(|(_, expr)| !is_volatile(expr)).collect();
                let (input, stand_ins) = self.push(*input, outside, &known)?;
                let mut exprs: Vec<(Field, Expr)> =
                    exprs.into_iter().map(|(field, value)| (field, with(value, &stand_ins.map()))).collect();
                for carried in stand_ins.columns.values() {
                    if !exprs.iter().any(|(field, _)| field.id == carried.id) {
                        exprs.push((carried.clone(), column(carried)));
                    }
                }
                Ok((Plan::new(Node::Project { input: Box::new(input), exprs }), stand_ins))
            }
            Node::Join(join) => self.push_join(*join, outside, equal),
            Node::AsofJoin(join) => self.push_asof_join(join, outside),
            Node::Aggregate(aggregate) => self.push_aggregate(*aggregate, outside, equal),
            // Nothing counts off the rows.
            Node::Sort { input, fetch: None, skip: 0, .. } => self.push(*input, outside, equal),
            Node::Sort { input, keys, fetch, skip } => self.push_first(*input, keys, fetch, skip, outside),
            Node::Limit { input, fetch: None, skip: 0 } => self.push_barrier(*input, outside, equal),
            Node::Limit { mut input, fetch, skip } => {
                let keys = exposed_order(&mut input);
                self.push_first(*input, keys, fetch, skip, outside)
            }
            Node::Window(mut window) => {
                let (input, stand_ins) = self.push(window.input.take(), outside, &[])?;
                window.input = input;
                window.expressions_mut().into_iter().for_each(|expr| *expr = with(expr.clone(), &stand_ins.map()));
                window.partition_by.extend(stand_ins.columns.values().map(column));
                Ok((Plan::new(Node::Window(window)), stand_ins))
            }
            Node::Union { inputs, fields } => self.push_union(inputs, fields, outside, equal),
            Node::Generate(mut generate) => {
                let below = generate.input.fields();
                let known: Vec<Equal> = equal.iter().filter(|(_, expr)| has(&below, expr)).cloned().collect();
                let (input, stand_ins) = self.push(generate.input.take(), outside, &known)?;
                generate.input = input;
                generate.args.iter_mut().for_each(|arg| *arg = with(arg.clone(), &stand_ins.map()));
                Ok((Plan::new(Node::Generate(generate)), stand_ins))
            }
            Node::Repeat { input, times } => {
                let (input, stand_ins) = self.push(*input, outside, equal)?;
                let times = with(times, &stand_ins.map());
                Ok((Plan::new(Node::Repeat { input: Box::new(input), times }), stand_ins))
            }
            Node::Recursive(recursive) => self.push_recursive(*recursive, outside),
            Node::SubplanScan(scan) => self.push_round(scan, outside),
            Node::Scan(_) | Node::Values(_) | Node::Exchange { .. } => refused("here"),
        }
    }

    fn push_barrier(&mut self, input: Plan, outside: &mut Outside, equal: &[Equal]) -> Result<(Plan, StandIns)> {
        let known: Vec<Equal> = equal.iter().filter(|(_, expr)| !may_fail_by_row(expr)).cloned().collect();
        let (input, stand_ins) = self.push(input, outside, &known)?;
        Ok((barrier::above(input), stand_ins))
    }

    /// The rows of the round before, which carry the outer columns.
    fn push_round(&mut self, mut scan: SubplanScan, outside: &Outside) -> Result<(Plan, StandIns)> {
        let Some(round) = outside.rounds.iter().find(|round| round.number == scan.subplan) else {
            return refused("here");
        };
        let mut columns = BTreeMap::new();
        for (outer, source) in outside.columns.iter().zip(&round.fields) {
            let carried = self.field(&outer.name, outer.ty, true);
            scan.columns.push((source.id, carried.clone()));
            columns.insert(outer.id, carried);
        }
        Ok((Plan::new(Node::SubplanScan(scan)), StandIns { columns, equal: false }))
    }

    /// The rows of all outer rows at once: the first ones carry the outer columns, and each round hands them on.
    fn push_recursive(&mut self, mut recursive: Recursive, outside: &mut Outside) -> Result<(Plan, StandIns)> {
        let (seed, of_seed) = self.push(recursive.seed.0, outside, &[])?;
        let fields: Vec<Field> = outside.columns.iter().map(|outer| self.field(&outer.name, outer.ty, true)).collect();
        outside.rounds.push(Round { number: recursive.number, fields: fields.clone() });
        let step = self.push(recursive.step.0, outside, &[]);
        outside.rounds.pop();
        let (step, of_step) = step?;
        let mut columns = BTreeMap::new();
        for (outer, field) in outside.columns.iter().zip(fields) {
            recursive.seed.1.push(of_seed.columns[&outer.id].id);
            recursive.step.1.push(of_step.columns[&outer.id].id);
            recursive.fields.push(field.clone());
            columns.insert(outer.id, field);
        }
        (recursive.seed.0, recursive.step.0) = (seed, step);
        Ok((Plan::new(Node::Recursive(Box::new(recursive))), StandIns { columns, equal: of_seed.equal }))
    }

    /// Where nothing below reads an outer column: equal columns carry them, or else their domain does.
    fn stop(&mut self, plan: Plan, outside: &Outside, equal: &[Equal]) -> (Plan, StandIns) {
        let fields = plan.fields();
        let known = |outer: &Field| equal.iter().find(|(id, expr)| *id == outer.id && has(&fields, expr)).map(|(_, expr)| expr);
        if outside.columns.iter().all(|outer| known(outer).is_some()) {
            let mut computed = vec![];
            let mut columns = BTreeMap::new();
            for outer in &outside.columns {
                let Some(expr) = known(outer) else { continue };
                let field = expr.as_column().and_then(|id| fields.iter().find(|field| field.id == id).cloned());
                let field = field.unwrap_or_else(|| {
                    let field = self.field(&outer.name, outer.ty, true);
                    computed.push((field.clone(), expr.clone()));
                    field
                });
                columns.insert(outer.id, field);
            }
            if computed.is_empty() {
                return (plan, StandIns { columns, equal: true });
            }
            let kept = fields.into_iter().map(|field| (field.clone(), column(&field)));
            let exprs = kept.chain(computed).collect();
            return (Plan::new(Node::Project { input: Box::new(plan), exprs }), StandIns { columns, equal: true });
        }
        let (domain, columns) = self.domain(outside);
        let on = outside.columns.iter().filter_map(|outer| Some((known(outer)?.clone(), column(&columns[&outer.id]))));
        let join = join_of(JoinKind::Inner, plan, domain, on.collect(), false);
        (Plan::new(Node::Join(Box::new(join))), StandIns { columns, equal: false })
    }

    fn push_join(&mut self, join: Join, outside: &mut Outside, equal: &[Equal]) -> Result<(Plan, StandIns)> {
        let join = turned(join);
        let mut parts = vec![];
        join.residual.clone().into_iter().for_each(|residual| split_conjuncts(residual, &mut parts));
        let (ours, theirs) = (join.left.fields(), join.right.fields());
        let mut known = equal.to_vec();
        let own: Vec<Equal> = parts.iter().filter_map(|part| equality(part, &outside.ids)).collect();
        let inner = join.kind == JoinKind::Inner;
        if inner {
            known.extend(own.iter().cloned());
        }
        let on_side = |known: &[Equal], fields: &[Field]| -> Vec<Equal> {
            known.iter().filter(|(_, expr)| has(fields, expr)).cloned().collect()
        };
        let (reads_left, reads_right) = (needs(&join.left, outside), needs(&join.right, outside));
        let keys = join.on.iter().flat_map(|(left, right)| [left, right]);
        let reads_condition = keys.chain(&join.residual).any(|expr| expr.columns().iter().any(|id| outside.ids.contains(id)));
        let Join { kind, left, right, on, null_equals_null, .. } = join;
        // A row of a FULL join may come from either side alone.
        let by_left = !reads_right && (inner || (kind != JoinKind::Full && !reads_condition));
        if by_left || (inner && !reads_left) {
            // One side has the outer columns for both.
            let (left, right, stand_ins) = if by_left {
                let (left, stand_ins) = self.push(left, outside, &on_side(&known, &ours))?;
                (left, right, stand_ins)
            } else {
                let (right, stand_ins) = self.push(right, outside, &on_side(&known, &theirs))?;
                (left, right, stand_ins)
            };
            let map = stand_ins.map();
            let on = on.into_iter().map(|(a, b)| (with(a, &map), with(b, &map))).collect();
            let residual = conjunction(parts.into_iter().map(|part| with(part, &map)));
            let join = Join { residual, ..join_of(kind, left, right, on, null_equals_null) };
            return Ok((Plan::new(Node::Join(Box::new(join))), stand_ins));
        }
        let full = kind == JoinKind::Full;
        let (mut left, a) = self.push(left, outside, &on_side(if full { &[] } else { &known }, &ours))?;
        // On the side that is padded, or only asked, the join's own equalities hold for all rows that matter.
        let beside: Vec<Equal> = if full { vec![] } else { known.into_iter().chain(own).collect() };
        let (mut right, b) = self.push(right, outside, &on_side(&beside, &theirs))?;
        if full {
            (left, right) = (present(left, &a), present(right, &b));
        } else if null_equals_null {
            // The stand-ins become keys of this join, where a NULL would match although its equality does not hold.
            right = present(right, &b);
        }
        let mut conditions: Vec<Expr> = parts.into_iter().map(|part| with(part, &a.map())).collect();
        let mut on: Vec<(Expr, Expr)> = on.into_iter().map(|(l, r)| (with(l, &a.map()), with(r, &b.map()))).collect();
        for outer in &outside.columns {
            let (left, right) = (column(&a.columns[&outer.id]), column(&b.columns[&outer.id]));
            if !outer.nullable || a.equal || b.equal || null_equals_null {
                on.push((left, right));
            } else {
                conditions.push(is_not_distinct(left, right));
            }
        }
        let join = Join { residual: conjunction(conditions), ..join_of(kind, left, right, on, null_equals_null) };
        let plan = Plan::new(Node::Join(Box::new(join)));
        if !full {
            return Ok((plan, a));
        }
        Ok(self.either(plan, outside, &a, &b))
    }

    /// The outer columns become keys, so that each binding has its own nearest rows. The condition never reads them.
    fn push_asof_join(&mut self, mut join: Box<Join>, outside: &mut Outside) -> Result<(Plan, StandIns)> {
        let (left, a) = self.push(join.left.take(), outside, &[])?;
        join.left = left;
        if needs(&join.right, outside) {
            let (right, b) = self.push(join.right.take(), outside, &[])?;
            // The outer columns may be NULL, while the other keys must not.
            let keys = join.on.iter().filter(|_| !join.null_equals_null).map(|(_, key)| is_not_null(key.clone()));
            join.right = filter_pushdown::filtered(present(right, &b), keys.collect());
            join.on.extend(outside.columns.iter().map(|outer| (column(&a.columns[&outer.id]), column(&b.columns[&outer.id]))));
            join.null_equals_null = true;
        }
        Ok((Plan::new(Node::AsofJoin(join)), a))
    }

    /// Above a full join, either side may carry the outer columns.
    fn either(&mut self, plan: Plan, outside: &Outside, a: &StandIns, b: &StandIns) -> (Plan, StandIns) {
        let mut exprs: Vec<(Field, Expr)> = plan.fields().into_iter().map(|field| (field.clone(), column(&field))).collect();
        let mut columns = BTreeMap::new();
        for outer in &outside.columns {
            let args = vec![column(&a.columns[&outer.id]), column(&b.columns[&outer.id])];
            let field = self.field(&outer.name, outer.ty, outer.nullable);
            exprs.push((field.clone(), Expr::Function { function: Function::COALESCE, args, ty: outer.ty }));
            columns.insert(outer.id, field);
        }
        (Plan::new(Node::Project { input: Box::new(plan), exprs }), StandIns { columns, equal: false })
    }

    fn push_aggregate(
        &mut self,
        mut aggregate: crate::Aggregate,
        outside: &mut Outside,
        equal: &[Equal],
    ) -> Result<(Plan, StandIns)> {
        let map: HashMap<ColumnId, Expr> = aggregate.keys.iter().map(|(field, key)| (field.id, key.clone())).collect();
        let plain = aggregate.grouping_sets.is_empty();
        let known = equal.iter().filter(|(_, expr)| plain && expr.columns().iter().all(|id| map.contains_key(id)));
        let known: Vec<Equal> = known.map(|(outer, expr)| (*outer, with(expr.clone(), &map))).collect();
        let keys = aggregate.keys.len();
        let has_empty = if plain { keys == 0 } else { aggregate.grouping_sets.iter().any(Vec::is_empty) };
        let (input, below) = self.push(aggregate.input.take(), outside, &known)?;
        aggregate.input = input;
        let replaced = below.map();
        aggregate.keys.iter_mut().for_each(|(_, key)| *key = with(key.clone(), &replaced));
        for (_, call) in &mut aggregate.calls {
            call.expressions_mut().into_iter().for_each(|expr| *expr = with(expr.clone(), &replaced));
        }
        let groups = self.keyed(&mut aggregate, outside, &below);
        if has_empty {
            return Ok(self.with_empty_groups(aggregate, outside, &groups, keys));
        }
        Ok((Plan::new(Node::Aggregate(Box::new(aggregate))), groups))
    }

    /// The first rows of each binding, by their number.
    fn push_first(
        &mut self,
        input: Plan,
        mut keys: Vec<SortKey>,
        fetch: Option<u64>,
        skip: u64,
        outside: &mut Outside,
    ) -> Result<(Plan, StandIns)> {
        let (input, stand_ins) = self.push(input, outside, &[])?;
        keys.iter_mut().for_each(|key| key.expr = with(key.expr.clone(), &stand_ins.map()));
        let number = self.field("row", DataType::Int64, false);
        let call = WindowCall {
            function: WindowFunction::RowNumber,
            args: vec![],
            distinct: false,
            filter: None,
            ignore_nulls: false,
            frame: Frame::default(),
        };
        let partition_by = stand_ins.columns.values().map(column).collect();
        let window = Window { input, partition_by, order_by: keys, calls: vec![(number.clone(), call)], first: None };
        let bound = |rows: u64| {
            let value = Value::Int(i64::try_from(rows).unwrap_or(i64::MAX));
            Expr::Literal(Literal { ty: DataType::Int64, value })
        };
        let last = fetch.map(|rows| binary(BinaryOp::LtEq, column(&number), bound(skip.saturating_add(rows))));
        let first = (skip > 0).then(|| binary(BinaryOp::Gt, column(&number), bound(skip)));
        let plan = Plan::new(Node::Window(Box::new(window)));
        let plan = match conjunction(last.into_iter().chain(first)) {
            Some(predicate) => Plan::new(Node::Filter { input: Box::new(plan), predicate }),
            None => plan,
        };
        Ok((plan, stand_ins))
    }

    fn push_union(
        &mut self,
        inputs: Vec<(Plan, Vec<ColumnId>)>,
        mut fields: Vec<Field>,
        outside: &mut Outside,
        equal: &[Equal],
    ) -> Result<(Plan, StandIns)> {
        let mut all = Vec::with_capacity(inputs.len());
        for (input, mut ids) in inputs {
            let map: HashMap<ColumnId, Expr> =
                fields.iter().zip(&ids).map(|(field, id)| (field.id, Expr::Column(*id, field.ty))).collect();
            let known: Vec<Equal> = equal.iter().map(|(outer, expr)| (*outer, with(expr.clone(), &map))).collect();
            let (input, stand_ins) = self.push(input, outside, &known)?;
            ids.extend(outside.columns.iter().map(|outer| stand_ins.columns[&outer.id].id));
            all.push((input, ids, stand_ins));
        }
        let plain = all.iter().all(|(_, _, stand_ins)| stand_ins.equal);
        let inputs = all.into_iter().map(|(input, ids, stand_ins)| (if plain { input } else { present(input, &stand_ins) }, ids));
        let inputs = inputs.collect();
        let mut columns = BTreeMap::new();
        for outer in &outside.columns {
            let field = self.field(&outer.name, outer.ty, true);
            fields.push(field.clone());
            columns.insert(outer.id, field);
        }
        Ok((Plan::new(Node::Union { inputs, fields }), StandIns { columns, equal: plain }))
    }
}

/// The keys by which the rows of a plan are sorted, if any. The columns that they read are added to its output.
pub fn exposed_order(plan: &mut Plan) -> Vec<SortKey> {
    crate::stack::recurse(|| match &mut plan.node {
        Node::Sort { keys, .. } => keys.clone(),
        Node::Filter { input, .. } | Node::Limit { input, .. } => exposed_order(input),
        Node::Project { input, exprs } => {
            let keys = exposed_order(input);
            let read: Vec<ColumnId> = keys.iter().flat_map(|key| key.expr.columns()).collect();
            for field in input.fields() {
                if read.contains(&field.id) && !exprs.iter().any(|(own, _)| own.id == field.id) {
                    let value = column(&field);
                    exprs.push((field, value));
                }
            }
            keys
        }
        _ => vec![],
    })
}

/// Whether a plan reads an outer column, or rows that carry it from the round before, or computes volatile values for each outer row.
fn needs(plan: &Plan, outside: &Outside) -> bool {
    if matches!(plan.node, Node::Project { .. }) && plan.expressions().into_iter().any(is_volatile) {
        return true;
    }
    let mut carried = false;
    if !outside.rounds.is_empty() {
        plan.walk(&mut |node| {
            if let Node::SubplanScan(scan) = &node.node {
                carried |= outside.rounds.iter().any(|round| round.number == scan.subplan);
            }
        });
    }
    carried || reads_below(plan, &outside.ids)
}

/// `outer column = expression` over others.
fn equality(part: &Expr, outer: &[ColumnId]) -> Option<Equal> {
    let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = part else { return None };
    let of = |outside: &Expr, inside: &Expr| {
        let id = outside.as_column().filter(|id| outer.contains(id))?;
        let columns = inside.columns();
        let own = !columns.is_empty() && !is_volatile(inside) && !columns.iter().any(|id| outer.contains(id));
        (own && outside.data_type() == inside.data_type()).then(|| (id, inside.clone()))
    };
    of(left, right).or_else(|| of(right, left))
}

/// The rows that equalities with stand-ins leave: conditions that are left out with [`filtered`] do not hold for NULL.
pub(super) fn present(input: Plan, stand_ins: &StandIns) -> Plan {
    let is_present = |field: &Field| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(column(field)) };
    match conjunction(stand_ins.columns.values().filter(|field| stand_ins.equal && field.nullable).map(is_present)) {
        Some(predicate) => Plan::new(Node::Filter { input: Box::new(input), predicate }),
        None => input,
    }
}

/// The conditions over the stand-ins. One that only compares a column with itself is what it stands in for.
fn filtered(input: Plan, parts: Vec<Expr>, stand_ins: &StandIns) -> Plan {
    let map = stand_ins.map();
    let parts = parts.into_iter().map(|part| with(part, &map));
    let trivial = |part: &Expr| {
        stand_ins.equal
            && matches!(part, Expr::Binary { op: BinaryOp::Eq, left, right, .. } if left == right && left.as_column().is_some())
    };
    match conjunction(parts.filter(|part| !trivial(part))) {
        Some(predicate) => Plan::new(Node::Filter { input: Box::new(input), predicate }),
        None => input,
    }
}
