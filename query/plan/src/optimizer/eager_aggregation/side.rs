//! The aggregation of one side of a join. Its keys are all that is read of the side above, but for the arguments of the calls that it takes
//! over. The rows of a group therefore meet the same rows of the other side, and end in the same groups.

use hashbrown::HashSet;

use crate::functions::ConditionFunction;
use crate::optimizer::fallible::is_total;
use crate::optimizer::outer_join_simplification::{drops, is_null};
use crate::optimizer::two_steps::{call, column, function, is_exact, new_field, one_group, sum_type, typed_columns};
use crate::{
    Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Field, Join, Literal, Node, Phase, Plan, Side,
    UnaryOp, Value,
};

/// See the module.
pub(super) struct GroupedSide {
    pub side: Side,
    pub keys: Vec<(Field, Expr)>,
    /// Whether its columns are NULL in rows of the other side without a match.
    pub is_padded: bool,
    /// Whether the other side has many strings that are grouped by above.
    pub saves_strings: bool,
    columns: HashSet<ColumnId>,
    calls: Vec<(Field, AggregateCall)>,
}

impl GroupedSide {
    /// For an aggregation over those rows of a join that pass a condition; `None` if the side cannot be grouped.
    pub fn new(above: &Aggregate, condition: Option<&Expr>, join: &Join, side: Side, next: &mut ColumnId) -> Option<GroupedSide> {
        if join.kind.searched() == Some(side) {
            return None;
        }
        let fields = join.side(side).fields();
        let columns = fields.iter().map(|field| field.id).collect();
        let mut grouped =
            GroupedSide { side, keys: vec![], is_padded: join.kind.pads(side), saves_strings: false, columns, calls: vec![] };
        let others = above.calls.iter().filter(|(_, call)| !grouped.takes(call)).flat_map(|(_, call)| call.expressions());
        let read = join.keys(side).chain(&join.residual).chain(condition).chain(above.keys.iter().map(|(_, key)| key));
        let keys = read.chain(others).flat_map(|expr| {
            let is_key = expr.reads_only(&fields) && is_total(expr) && !grouped.is_padded;
            if is_key { vec![expr.clone()] } else { typed_columns(expr) }
        });
        let mut keys: Vec<Expr> = keys.filter(|key| key.reads_only(&fields)).collect();
        if keys.is_empty() {
            keys.push(one_group());
        }
        for key in keys {
            if !is_exact(key.data_type()) || key.data_type() == DataType::Json {
                return None;
            }
            if grouped.keys.iter().all(|(_, known)| *known != key) {
                let name = fields.iter().find(|field| key.as_column() == Some(field.id)).map_or("key", |field| &field.name);
                grouped.keys.push((new_field(next, name, key.data_type()), key));
            }
        }
        Some(grouped)
    }

    /// Whether the side computes the parts of a call. It does so for rows that the join drops too.
    pub fn takes(&self, of: &AggregateCall) -> bool {
        let has_parts = match of.function {
            F::Sum | F::Avg => of.args.first().and_then(sum_type).is_some(),
            function => matches!(function, F::Count | F::Min | F::Max | F::BoolAnd | F::BoolOr) && of.ty != DataType::Null,
        };
        let read: Vec<ColumnId> = of.expressions().into_iter().flat_map(Expr::columns).collect();
        let is_own = !read.is_empty() && read.iter().all(|id| self.columns.contains(id));
        let can_pad = self.skips_padded(of) || of.function == F::Sum && of.filter.is_none();
        let is_safe = can_pad && of.expressions().into_iter().all(is_total);
        has_parts && !of.distinct && of.order_by.is_empty() && is_own && is_safe
    }

    /// Whether rows that the join pads add nothing to a call.
    fn skips_padded(&self, of: &AggregateCall) -> bool {
        !self.is_padded
            || of.args.iter().any(|arg| is_null(arg, &self.columns))
            || of.filter.iter().any(|filter| drops(filter, &self.columns))
    }

    /// What a row of the join adds to a call that the side takes: the value for its group, or for a row of NULLs.
    pub fn part(&mut self, of: AggregateCall, next: &mut ColumnId) -> Expr {
        let Some(mut padded) = of.args.first().filter(|_| !self.skips_padded(&of)).cloned() else {
            return self.of_group(of, next);
        };
        padded.walk_mut(&mut |part| {
            if let Expr::Column(_, ty) = *part {
                *part = Expr::Literal(Literal { ty, value: Value::Null });
            }
        });
        let (ty, is_padded) = (of.ty, Expr::Unary { op: UnaryOp::IsNull, input: Box::new(self.size(next)) });
        Expr::Case { branches: vec![(is_padded, padded.cast(ty))], otherwise: Some(Box::new(self.of_group(of, next))), ty }
    }

    fn size(&mut self, next: &mut ColumnId) -> Expr {
        self.of_group(call(F::Count, vec![], DataType::Int64), next)
    }

    fn of_group(&mut self, of: AggregateCall, next: &mut ColumnId) -> Expr {
        let at = self.calls.iter().position(|(_, known)| *known == of).unwrap_or(self.calls.len());
        if at == self.calls.len() {
            self.calls.push((new_field(next, "part", of.ty), of));
        }
        column(&self.calls[at].0)
    }

    /// For how many of its rows a row of the join stands.
    pub fn weight(&mut self, next: &mut ColumnId) -> Expr {
        let rows = self.size(next);
        if self.is_padded { function(ConditionFunction::Coalesce, rows, 1) } else { rows }
    }

    /// Has an expression read the keys of the groups in the place of the rows.
    pub fn read_groups(&self, expr: &mut Expr) {
        expr.walk_mut(&mut |part| {
            if let Some((field, _)) = self.keys.iter().find(|(_, key)| key == part && !matches!(key, Expr::Literal(_))) {
                *part = column(field);
            }
        });
    }

    /// Puts the aggregation below the join.
    pub fn group(self, join: &mut Join, phase: Phase) {
        let (input, GroupedSide { side, keys, calls, .. }) = (join.side_mut(self.side).take(), self);
        let groups = Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase };
        *join.side_mut(side) = Plan::new(Node::Aggregate(Box::new(groups)));
    }
}
