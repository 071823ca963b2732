//! Which columns of each node are read above it. Operators carry only these.

use hashbrown::{HashMap, HashSet};
use stoa_plan::functions::Function;
use stoa_plan::{Aggregate, ColumnId, Expr, Join, JoinKind, Node, NodeId, Plan, Query, Side};

use crate::query::exchange::{build_side, probe_side};

/// The columns that are read above each node of a plan, by the node's number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Required {
    nodes: HashMap<NodeId, HashSet<ColumnId>>,
    /// Columns of the build sides of joins that are only grouped by above them.
    grouped: HashSet<(NodeId, ColumnId)>,
    /// The expressions of the projection directly above each scan that has nested columns.
    projections: HashMap<NodeId, Vec<Expr>>,
}

impl Required {
    /// The columns of all plans of a query.
    pub fn of(query: &Query) -> Required {
        let mut required = Required::default();
        for subplan in &query.subplans {
            required.add(&subplan.plan, subplan.plan.fields().iter().map(|f| f.id).collect());
        }
        required.add(&query.root, query.output.iter().map(|f| f.id).collect());
        required
    }

    /// Adds a plan whose columns `wanted` are read.
    pub fn add(&mut self, plan: &Plan, wanted: HashSet<ColumnId>) {
        self.read(plan, wanted);
        self.find_grouped(plan, &HashSet::new());
    }

    fn read(&mut self, plan: &Plan, mut wanted: HashSet<ColumnId>) {
        match &plan.node {
            Node::Scan(_) | Node::Values(_) | Node::SubplanScan(_) => {}
            Node::Filter { input, predicate: e } | Node::Repeat { input, times: e } => self.read(input, with(&wanted, [e])),
            Node::Project { input, exprs } => {
                let effects = exprs.iter().filter(|(_, value)| value.calls(Function::changes_session_state));
                wanted.extend(effects.map(|(field, _)| field.id));
                let used = exprs.iter().filter(|(field, _)| wanted.contains(&field.id)).map(|(_, e)| e);
                if matches!(&input.node, Node::Scan(scan) if scan.columns.iter().any(|column| column.field.ty.is_nested())) {
                    self.projections.insert(input.id, used.clone().cloned().collect());
                }
                self.read(input, with(&HashSet::new(), used));
            }
            Node::Join(join) | Node::AsofJoin(join) => self.join(join, &wanted),
            Node::Aggregate(aggregate) => self.read(&aggregate.input, aggregate_inputs(aggregate)),
            // What rounds read is added with each of them.
            Node::Recursive(recursive) => self.read(&recursive.seed.0, recursive.seed.1.iter().copied().collect()),
            Node::Generate(generate) => self.read(&generate.input, with(&wanted, &generate.args)),
            Node::Sort { input, keys, .. } => self.read(input, with(&wanted, keys.iter().map(|k| &k.expr))),
            Node::Window(window) => self.read(&window.input, with(&wanted, window.expressions())),
            Node::Limit { input, .. } | Node::Exchange { input, .. } => {
                let mut wanted = wanted.clone();
                if let Node::Exchange { kind, .. } = &plan.node
                    && let Some(exprs) = kind.shuffle_keys()
                {
                    wanted = with(&wanted, exprs);
                }
                self.read(input, wanted);
            }
            Node::Union { inputs, fields } => {
                for (input, ids) in inputs {
                    let used = fields.iter().zip(ids).filter(|(f, _)| wanted.contains(&f.id)).map(|(_, id)| *id);
                    self.read(input, used.collect());
                }
            }
        }
        let known = self.nodes.insert(plan.id, wanted);
        debug_assert!(known.is_none(), "duplicate plan node ID {}", plan.id.0);
    }

    fn join(&mut self, join: &Join, wanted: &HashSet<ColumnId>) {
        let all = with(wanted, join.residual.iter());
        let side =
            |plan: &Plan| -> HashSet<ColumnId> { plan.fields().iter().map(|f| f.id).filter(|id| all.contains(id)).collect() };
        self.read(&join.left, with(&side(&join.left), join.on.iter().map(|(l, _)| l)));
        self.read(&join.right, with(&side(&join.right), join.on.iter().map(|(_, r)| r)));
    }

    /// Finds the columns of build sides that are only grouped by above their joins; of those of this node, `only` are.
    fn find_grouped(&mut self, plan: &Plan, only: &HashSet<ColumnId>) {
        let without = |only: &HashSet<ColumnId>, read: &HashSet<ColumnId>| only.difference(read).copied().collect();
        match &plan.node {
            Node::Aggregate(aggregate) if aggregate.phase != stoa_plan::Phase::Final => {
                let (plain, computed): (Vec<&Expr>, Vec<&Expr>) =
                    aggregate.keys.iter().map(|(_, key)| key).partition(|key| key.as_column().is_some());
                let read = with(&HashSet::new(), computed.into_iter().chain(call_inputs(aggregate)));
                let keys = plain.into_iter().filter_map(Expr::as_column).collect();
                self.find_grouped(&aggregate.input, &without(&keys, &read));
            }
            Node::Project { input, exprs } => {
                let passes = |(field, expr): &&(stoa_plan::Field, Expr)| expr.as_column().is_some() && only.contains(&field.id);
                let (passed, read): (Vec<_>, Vec<_>) = exprs.iter().partition(passes);
                let passed = passed.iter().filter_map(|(_, expr)| expr.as_column()).collect();
                self.find_grouped(input, &without(&passed, &with(&HashSet::new(), read.iter().map(|(_, expr)| expr))));
            }
            Node::Filter { input, predicate } => self.find_grouped(input, &without(only, &with(&HashSet::new(), [predicate]))),
            Node::Join(join) => {
                let on = join.on.iter().flat_map(|(left, right)| [left, right]);
                let only = without(only, &with(&HashSet::new(), on.chain(&join.residual)));
                if matches!(
                    (&join.kind, join.build),
                    (JoinKind::Inner, _) | (JoinKind::Left, Side::Left) | (JoinKind::Right, Side::Right)
                ) {
                    let columns = build_side(join).fields().into_iter().map(|field| field.id).filter(|id| only.contains(id));
                    self.grouped.extend(columns.map(|id| (plan.id, id)));
                }
                self.find_grouped(probe_side(join), &only);
                self.find_grouped(build_side(join), &HashSet::new());
            }
            _ => plan.inputs().into_iter().for_each(|input| self.find_grouped(input, &HashSet::new())),
        }
    }

    /// Whether a column of a join's build side is only grouped by above the join.
    pub fn is_grouped(&self, join: &Plan, column: ColumnId) -> bool {
        self.grouped.contains(&(join.id, column))
    }

    /// All expressions that read the output of a scan, if they are known.
    pub fn projection(&self, scan: &Plan) -> Option<&[Expr]> {
        self.projections.get(&scan.id).map(Vec::as_slice)
    }

    /// Whether a column of a node is read above it. A node that was never added has all its columns read.
    pub fn wants(&self, plan: &Plan, column: ColumnId) -> bool {
        self.nodes.get(&(plan.id)).is_none_or(|set| set.contains(&column))
    }
}

/// The columns that an aggregation reads; those of the states of the final step too.
fn aggregate_inputs(aggregate: &Aggregate) -> HashSet<ColumnId> {
    if aggregate.phase == stoa_plan::Phase::Final {
        return aggregate.input.fields().iter().map(|f| f.id).collect();
    }
    with(&HashSet::new(), aggregate.keys.iter().map(|(_, e)| e).chain(call_inputs(aggregate)))
}

fn call_inputs(aggregate: &Aggregate) -> impl Iterator<Item = &Expr> {
    aggregate.calls.iter().flat_map(|(_, call)| call.args.iter().chain(&call.filter).chain(call.order_by.iter().map(|k| &k.expr)))
}

/// `base` and the columns of expressions.
fn with<'a>(base: &HashSet<ColumnId>, exprs: impl IntoIterator<Item = &'a Expr>) -> HashSet<ColumnId> {
    let mut all = base.clone();
    for expr in exprs {
        all.extend(expr.columns());
    }
    all
}
