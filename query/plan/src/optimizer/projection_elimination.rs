//! Takes renames out of plans: a projection that only renames or drops columns goes, and a bare column in another projection keeps
//! the identity that it has below. What is above refers to the columns below then.

use hashbrown::{HashMap, HashSet};

use crate::{ColumnId, Expr, Field, Node, Plan, Query, Subplan, SubplanKind};

type Map = HashMap<ColumnId, ColumnId>;

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    let mut map = Map::new();
    // A subplan that is a value keeps its one column.
    let value = |subplan: &Subplan| match subplan.kind {
        SubplanKind::Scalar(_) => subplan.plan.fields().pop(),
        _ => None,
    };
    let values: Vec<Option<Field>> = query.subplans.iter().map(value).collect();
    for plan in query.plans_mut() {
        collect(plan, &mut map);
    }
    if !map.is_empty() {
        for plan in query.plans_mut() {
            rewrite(plan, &map);
        }
        for field in &mut query.output {
            field.id = resolve(field.id, &map);
        }
    }
    for (subplan, value) in query.subplans.iter_mut().zip(values) {
        let Some(mut field) = value.filter(|_| subplan.plan.fields().len() > 1) else { continue };
        field.id = resolve(field.id, &map);
        let value = Expr::Column(field.id, field.ty);
        subplan.plan = Plan::new(Node::Project { input: Box::new(subplan.plan.take()), exprs: vec![(field, value)] });
    }
}

/// Drops trivial projections bottom-up; `map` learns which column stands for which.
fn collect(plan: &mut Plan, map: &mut Map) {
    for input in plan.inputs_mut() {
        collect(input, map);
    }
    let Node::Project { input, exprs } = &mut plan.node else { return };
    let mut seen: HashSet<ColumnId> = HashSet::new();
    exprs.retain_mut(|(field, expr)| {
        let Expr::Column(id, _) = expr else { return true };
        let id = resolve(*id, map);
        if field.id != id {
            map.insert(field.id, id);
            field.id = id;
        }
        seen.insert(id)
    });
    if exprs.iter().all(|(_, e)| e.as_column().is_some()) {
        *plan = input.take();
    }
}

fn resolve(mut id: ColumnId, map: &Map) -> ColumnId {
    while let Some(next) = map.get(&id) {
        id = *next;
    }
    id
}

fn rewrite(plan: &mut Plan, map: &Map) {
    plan.walk_mut(&mut |node| {
        for expr in node.expressions_mut() {
            expr.walk_mut(&mut |e| {
                if let Expr::Column(id, _) = e {
                    *id = resolve(*id, map);
                }
            });
        }
        match &mut node.node {
            Node::Recursive(recursive) => {
                let ids = recursive.seed.1.iter_mut().chain(&mut recursive.step.1);
                ids.for_each(|id| *id = resolve(*id, map));
            }
            Node::Union { inputs, .. } => {
                inputs.iter_mut().flat_map(|(_, ids)| ids).for_each(|id| *id = resolve(*id, map));
            }
            Node::SubplanScan(scan) => scan.columns.iter_mut().for_each(|(id, _)| *id = resolve(*id, map)),
            _ => {}
        }
    });
}
