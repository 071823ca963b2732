//! An aggregation as seen from one of its tables, the fact table: its scan, and the joins and filters on the way up.
//!
//! Projections on that way are inlined, and filters on the fact table alone move into its scan. The result does not depend on
//! statistics, so a query has the same form as when its view was defined.

use hashbrown::HashMap;

use super::{Result, refuse};
use crate::barrier::may_fail_by_row;
use crate::optimizer::predicates::{can_inline, conjunction, factor, is_volatile, split_conjuncts, substitute};
use crate::{Aggregate, ColumnId, Expr, Field, Join, JoinKind, Node, Plan, Scan, Side};

/// See the module.
pub(super) struct Star {
    pub fact: Scan,
    /// From the scan upward.
    pub steps: Vec<Step>,
    /// The aggregation, without its input.
    pub above: Aggregate,
}

/// An operator between the fact table and the aggregation.
pub(super) enum Step {
    Filter(Expr),
    /// A join, whose input on the side of the fact table is left empty.
    Join(Box<Join>, Side),
    /// See [`crate::barrier`].
    Barrier,
}

impl Step {
    /// Whether rows of the fact table may be lost here.
    pub fn drops_rows(&self) -> bool {
        match self {
            Step::Filter(_) => true,
            Step::Join(join, _) => !matches!(join.kind, JoinKind::Left | JoinKind::Right | JoinKind::LeftMark(_)),
            Step::Barrier => false,
        }
    }

    pub fn over(self, input: Plan) -> Plan {
        Plan::new(match self {
            Step::Filter(predicate) => Node::Filter { input: Box::new(input), predicate },
            Step::Join(mut join, side) => {
                *join.side_mut(side) = input;
                Node::Join(join)
            }
            Step::Barrier => Node::Limit { input: Box::new(input), fetch: None, skip: 0 },
        })
    }
}

/// The scans of a plan that are not below an aggregation, each with its path: the input to take at each node, the lowest first.
pub(super) fn tables(plan: &Plan) -> Vec<(&Scan, Vec<usize>)> {
    match &plan.node {
        Node::Scan(scan) => vec![(scan, vec![])],
        Node::Aggregate(_) => vec![],
        _ => {
            let mut found = vec![];
            for (at, input) in plan.inputs().into_iter().enumerate() {
                for (scan, mut path) in crate::stack::recurse(|| tables(input)) {
                    path.push(at);
                    found.push((scan, path));
                }
            }
            found
        }
    }
}

/// The keys of an aggregation and the expressions of its calls.
pub(super) fn expressions_mut(aggregate: &mut Aggregate) -> impl Iterator<Item = &mut Expr> {
    let calls = aggregate.calls.iter_mut().flat_map(|(_, call)| call.expressions_mut());
    aggregate.keys.iter_mut().map(|(_, key)| key).chain(calls)
}

impl Star {
    /// For the table at a path that [`tables`] returned for the input of the aggregation.
    pub fn of(aggregate: &Aggregate, path: &[usize]) -> Result<Star> {
        let mut above = aggregate.clone();
        let (mut plan, mut nodes) = (above.input.take(), vec![]);
        for &at in path.iter().rev() {
            let input = plan.inputs_mut().swap_remove(at).take();
            nodes.push((std::mem::replace(&mut plan, input), if at == 0 { Side::Left } else { Side::Right }));
        }
        let fields = plan.fields();
        let Node::Scan(fact) = plan.node else { return refuse("the aggregation does not read a table") };
        let (mut star, mut computed) = (Star { fact, steps: vec![], above }, HashMap::new());
        for (mut plan, side) in nodes.into_iter().rev() {
            plan.expressions_mut().into_iter().try_for_each(|expr| inline(expr, &computed))?;
            match plan.node {
                Node::Project { exprs, .. } => computed = exprs.into_iter().map(|(field, value)| (field.id, value)).collect(),
                Node::Filter { predicate, .. } => {
                    let rest = star.push_down(predicate, &fields);
                    star.steps.extend(rest.map(Step::Filter));
                }
                Node::Limit { fetch: None, skip: 0, .. } => star.steps.push(Step::Barrier),
                Node::Join(join) => star.join(join, side, &fields)?,
                _ => return refuse("only filters and joins can come between the table and the aggregation"),
            }
        }
        expressions_mut(&mut star.above).try_for_each(|expr| inline(expr, &computed))?;
        // A condition in WHERE may guard one in ON.
        star.fact.filters.sort_by_key(may_fail_by_row);
        Ok(star)
    }

    fn join(&mut self, mut join: Box<Join>, side: Side, fields: &[Field]) -> Result<()> {
        if join.kind.pads(side) {
            return refuse("the aggregated table is on the nullable side of an outer join");
        }
        if join.kind.searched() == Some(side) {
            return refuse("the table is read by an IN or EXISTS subquery");
        }
        if join.kind == JoinKind::Inner {
            join.residual = join.residual.take().and_then(|residual| self.push_down(residual, fields));
        }
        self.steps.push(Step::Join(join, side));
        Ok(())
    }

    /// Moves the conjuncts over the fact table into its scan, and returns the others.
    fn push_down(&mut self, predicate: Expr, fields: &[Field]) -> Option<Expr> {
        let has_barrier = self.steps.iter().any(|step| matches!(step, Step::Barrier));
        let mut conjuncts = vec![];
        split_conjuncts(predicate, &mut conjuncts);
        let moves = |conjunct: &Expr| conjunct.reads_only(fields) && !(has_barrier && may_fail_by_row(conjunct));
        let (own, rest): (Vec<Expr>, Vec<Expr>) = factor(conjuncts).into_iter().partition(moves);
        self.fact.filters.extend(own);
        conjunction(rest)
    }
}

fn inline(expr: &mut Expr, computed: &HashMap<ColumnId, Expr>) -> Result<()> {
    if is_volatile(expr) {
        return refuse("the query calls a volatile function");
    }
    if !can_inline(expr, computed) {
        return refuse("an expression is too complex");
    }
    substitute(expr, computed);
    Ok(())
}
