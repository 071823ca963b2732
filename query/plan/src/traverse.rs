//! Walks over plans: every node, every expression, every column that a node defines.

use crate::{AggregateCall, ColumnId, DataType, Expr, Field, Literal, Node, ParameterId, Plan, Query, SortKey, SubplanKind};

impl Plan {
    /// Calls `visit` on this node and every one below it, parents first.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Plan)) {
        visit(self);
        for input in self.inputs() {
            crate::stack::recurse(|| input.walk(visit));
        }
    }

    /// Calls `visit` on this node and every one below it, parents first.
    pub fn walk_mut(&mut self, visit: &mut dyn FnMut(&mut Plan)) {
        visit(self);
        for input in self.inputs_mut() {
            crate::stack::recurse(|| input.walk_mut(visit));
        }
    }

    /// Whether this node or one below it reads a parameter that passes a test.
    #[doc(hidden)]
    pub fn has_parameter(&self, test: impl Fn(ParameterId) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |node| found |= node.expressions().into_iter().any(|expr| expr.has_parameter(&test)));
        found
    }

    /// Replaces the parameters that have a value with literals, in this node and those below it.
    pub fn inline_parameters(&mut self, value: &dyn Fn(ParameterId) -> Option<Literal>) {
        let mut replace = |expr: &mut Expr| {
            if let Expr::Parameter(id, _) = expr
                && let Some(literal) = value(*id)
            {
                *expr = Expr::Literal(literal);
            }
        };
        self.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut replace)));
    }

    /// The expressions of this node alone, in no particular order.
    #[must_use]
    pub fn expressions(&self) -> Vec<&Expr> {
        match &self.node {
            Node::Scan(scan) => scan.filters.iter().collect(),
            Node::Values(values) => values.rows.iter().flatten().collect(),
            Node::Filter { predicate: e, .. } | Node::Repeat { times: e, .. } => vec![e],
            Node::Project { exprs, .. } => exprs.iter().map(|(_, e)| e).collect(),
            Node::Join(join) | Node::AsofJoin(join) => join.on.iter().flat_map(|(l, r)| [l, r]).chain(&join.residual).collect(),
            Node::Aggregate(aggregate) => {
                let mut all: Vec<&Expr> = aggregate.keys.iter().map(|(_, e)| e).collect();
                aggregate.calls.iter().for_each(|(_, call)| all.extend(call.expressions()));
                all
            }
            Node::Generate(generate) => generate.args.iter().collect(),
            Node::Sort { keys, .. } => keys.iter().map(|k| &k.expr).collect(),
            Node::Window(window) => window.expressions(),
            Node::SubplanScan(_) | Node::Limit { .. } | Node::Union { .. } | Node::Recursive(_) | Node::Exchange { .. } => vec![],
        }
    }

    /// The expressions of this node alone, mutable, in the order of [`Plan::expressions`].
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        match &mut self.node {
            Node::Scan(scan) => scan.filters.iter_mut().collect(),
            Node::Values(values) => values.rows.iter_mut().flatten().collect(),
            Node::Filter { predicate: e, .. } | Node::Repeat { times: e, .. } => vec![e],
            Node::Project { exprs, .. } => exprs.iter_mut().map(|(_, e)| e).collect(),
            Node::Join(join) | Node::AsofJoin(join) => {
                join.on.iter_mut().flat_map(|(l, r)| [l, r]).chain(&mut join.residual).collect()
            }
            Node::Aggregate(aggregate) => {
                let mut all: Vec<&mut Expr> = aggregate.keys.iter_mut().map(|(_, e)| e).collect();
                aggregate.calls.iter_mut().for_each(|(_, call)| all.extend(call.expressions_mut()));
                all
            }
            Node::Generate(generate) => generate.args.iter_mut().collect(),
            Node::Sort { keys, .. } => keys.iter_mut().map(|k| &mut k.expr).collect(),
            Node::Window(window) => window.expressions_mut(),
            Node::SubplanScan(_) | Node::Limit { .. } | Node::Union { .. } | Node::Recursive(_) | Node::Exchange { .. } => vec![],
        }
    }

    /// The columns that this node itself defines (not those that it passes on).
    #[must_use]
    pub fn defines(&self) -> Vec<Field> {
        match &self.node {
            Node::Scan(scan) => scan.columns.iter().chain(&scan.filter_columns).map(|c| c.field.clone()).collect(),
            Node::Join(join) | Node::AsofJoin(join) => match &join.kind {
                crate::JoinKind::LeftMark(mark) => vec![mark.clone()],
                _ => vec![],
            },
            Node::Generate(generate) => generate.defines().cloned().collect(),
            Node::Window(window) => window.calls.iter().map(|(field, _)| field.clone()).collect(),
            Node::Values(_)
            | Node::SubplanScan(_)
            | Node::Project { .. }
            | Node::Aggregate(_)
            | Node::Union { .. }
            | Node::Recursive(_) => self.fields(),
            Node::Filter { .. } | Node::Sort { .. } | Node::Limit { .. } | Node::Repeat { .. } | Node::Exchange { .. } => {
                vec![]
            }
        }
    }

    /// The columns that this node itself defines, mutable.
    pub fn defines_mut(&mut self) -> Vec<&mut Field> {
        match &mut self.node {
            Node::Scan(scan) => scan.columns.iter_mut().chain(&mut scan.filter_columns).map(|column| &mut column.field).collect(),
            Node::Values(values) => values.fields.iter_mut().collect(),
            Node::SubplanScan(scan) => scan.columns.iter_mut().map(|(_, field)| field).collect(),
            Node::Project { exprs, .. } => exprs.iter_mut().map(|(field, _)| field).collect(),
            Node::Aggregate(aggregate) => {
                let keys = aggregate.keys.iter_mut().map(|(field, _)| field);
                keys.chain(&mut aggregate.grouping_id).chain(aggregate.calls.iter_mut().map(|(field, _)| field)).collect()
            }
            Node::Join(join) | Node::AsofJoin(join) => match &mut join.kind {
                crate::JoinKind::LeftMark(mark) => vec![mark],
                _ => vec![],
            },
            Node::Union { fields, .. } => fields.iter_mut().collect(),
            Node::Recursive(recursive) => recursive.fields.iter_mut().collect(),
            Node::Generate(generate) => std::iter::once(&mut generate.field).chain(&mut generate.ordinality).collect(),
            Node::Window(window) => window.calls.iter_mut().map(|(field, _)| field).collect(),
            Node::Filter { .. } | Node::Sort { .. } | Node::Limit { .. } | Node::Repeat { .. } | Node::Exchange { .. } => vec![],
        }
    }
}

impl Query {
    /// The plans, in the order in which they run: the subplans, then the root.
    #[must_use]
    pub fn plans(&self) -> Vec<&Plan> {
        self.subplans.iter().map(|s| &s.plan).chain([&self.root]).collect()
    }

    /// The plans, mutable, in the order in which they run.
    pub fn plans_mut(&mut self) -> Vec<&mut Plan> {
        self.subplans.iter_mut().map(|s| &mut s.plan).chain([&mut self.root]).collect()
    }

    /// The query with literals in the place of parameters.
    #[must_use]
    pub fn with_values(&self, values: &[(ParameterId, Literal)]) -> Query {
        let mut query = self.clone();
        for plan in query.plans_mut() {
            plan.inline_parameters(&|id| values.iter().find(|(own, _)| *own == id).map(|(_, value)| value.clone()));
        }
        query
    }

    /// A column id that is free, and so is every greater one.
    #[must_use]
    pub fn next_column(&self) -> ColumnId {
        let mut next = self.output.iter().map(|f| f.id.0 + 1).max().unwrap_or(0);
        for plan in self.plans() {
            plan.walk(&mut |node| {
                next = node.defines().iter().map(|f| f.id.0.saturating_add(1)).fold(next, u32::max);
                if let Node::Aggregate(aggregate) = &node.node {
                    next = aggregate.fields().iter().map(|f| f.id.0.saturating_add(1)).fold(next, u32::max);
                }
            });
        }
        ColumnId(next)
    }

    /// A number that is free for a shared subplan, and so is every greater one.
    #[must_use]
    pub fn next_shared(&self) -> u32 {
        let numbers = self.subplans.iter().map(|subplan| match subplan.kind {
            SubplanKind::Shared(number) | SubplanKind::Received(number) => number.saturating_add(1),
            SubplanKind::Scalar(_) | SubplanKind::Filter(_) => 0,
        });
        let mut next = numbers.max().unwrap_or(0);
        for plan in self.plans() {
            plan.walk(&mut |node| {
                if let Node::Recursive(recursive) = &node.node {
                    next = next.max(recursive.number.saturating_add(1));
                }
            });
        }
        next
    }

    /// Numbers all nodes: subplans first, each tree in pre-order, from 0.
    pub fn number(&mut self) {
        let mut next = 0;
        for plan in self.plans_mut() {
            plan.walk_mut(&mut |node| {
                node.id = crate::NodeId(next);
                next += 1;
            });
        }
    }
}

impl AggregateCall {
    /// Whether it is over every row once, in any order: without DISTINCT, FILTER and ORDER BY.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        !self.distinct && self.filter.is_none() && self.order_by.is_empty()
    }

    /// Whether its value is the same however often each row comes.
    pub(crate) fn ignores_duplicates(&self) -> bool {
        use crate::AggregateFunction::{ApproxDistinct, BitAnd, BitOr, BoolAnd, BoolOr, Max, Min};
        self.distinct || matches!(self.function, Min | Max | BoolAnd | BoolOr | BitAnd | BitOr | ApproxDistinct)
    }

    /// All expressions of the call.
    #[must_use]
    pub fn expressions(&self) -> Vec<&Expr> {
        self.args.iter().chain(&self.filter).chain(self.order_by.iter().map(|k| &k.expr)).collect()
    }

    /// All expressions of the call, mutable.
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        self.args.iter_mut().chain(&mut self.filter).chain(self.order_by.iter_mut().map(|k: &mut SortKey| &mut k.expr)).collect()
    }
}

impl Expr {
    /// Calls `visit` on this expression and every one below it, parents first.
    pub fn walk_mut(&mut self, visit: &mut dyn FnMut(&mut Expr)) {
        visit(self);
        for child in self.children_mut() {
            child.walk_mut(visit);
        }
    }

    /// Whether it reads a parameter that passes a test.
    #[doc(hidden)]
    #[must_use]
    pub fn has_parameter(&self, test: impl Fn(ParameterId) -> bool) -> bool {
        let mut has = false;
        self.walk(&mut |part| has |= matches!(part, Expr::Parameter(id, _) if test(*id)));
        has
    }

    /// Whether it reads columns among these fields, and no others.
    #[must_use]
    pub fn reads_only(&self, fields: &[Field]) -> bool {
        let columns = self.columns();
        !columns.is_empty() && columns.iter().all(|id| fields.iter().any(|field| field.id == *id))
    }

    /// The value in a type; a cast that fails is an error.
    #[must_use]
    pub fn cast(self, ty: DataType) -> Expr {
        if self.data_type() == ty { self } else { Expr::Cast { input: Box::new(self), ty, safe: false } }
    }

    /// The column, if this is nothing but one.
    #[must_use]
    pub fn as_column(&self) -> Option<ColumnId> {
        match self {
            Expr::Column(id, _) => Some(*id),
            _ => None,
        }
    }
}
