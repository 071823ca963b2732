//! ASOF JOIN: each left row with the nearest right row before or after it.

use sqlparser::ast::{Expr as Ast, Value as Written};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, DataType, Expr, Field, Join, JoinKind, Node, Plan, Side};

use super::join::pair;
use super::operators::balanced;
use super::{Plans, column, common_type, extended, filter};
use crate::SqlError;
use crate::rewrite::asof;

/// What decides which rows belong together.
struct Condition {
    /// Of each pair, the left side is that of the left table.
    equal: Vec<(Expr, Expr)>,
    /// The order, as `left op right`.
    order: (BinaryOp, Expr, Expr),
    /// What rows of the right table must fulfil.
    of_right: Vec<Expr>,
}

/// The kind of the join that a MATCH_CONDITION belongs to, and the condition itself if it is one.
pub(super) fn written(condition: &Ast) -> (JoinKind, Option<&Ast>) {
    match condition {
        Ast::Value(value) if value.value == Written::SingleQuotedString(asof::INNER.to_owned()) => (JoinKind::Inner, None),
        Ast::Value(value) if value.value == Written::SingleQuotedString(asof::OUTER.to_owned()) => (JoinKind::Left, None),
        condition => (JoinKind::Left, Some(condition)),
    }
}

fn is_order(op: BinaryOp) -> bool {
    matches!(op, BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq)
}

impl Condition {
    fn of(parts: Vec<Expr>, left: &[Field], right: &[Field]) -> Result<Condition, SqlError> {
        let (mut equal, mut orders, mut of_right) = (vec![], vec![], vec![]);
        for part in parts {
            if let Some(pair) = pair(&part, left, right) {
                equal.push(pair);
                continue;
            }
            match part {
                Expr::Binary { op, left: a, right: b, .. } if is_order(op) && a.reads_only(left) && b.reads_only(right) => {
                    orders.push((op, *a, *b));
                }
                Expr::Binary { op, left: a, right: b, .. } if is_order(op) && a.reads_only(right) && b.reads_only(left) => {
                    orders.push((op.mirrored().unwrap_or(op), *b, *a));
                }
                part if part.reads_only(right) => of_right.push(part),
                _ => {
                    return Err(SqlError::new(
                        "ASOF JOIN supports only equalities between the two tables and one comparison with <, <=, > or >=",
                    ));
                }
            }
        }
        match <[_; 1]>::try_from(orders) {
            Ok([order]) => Ok(Condition { equal, order, of_right }),
            _ => Err(SqlError::new("ASOF JOIN needs one comparison of the two tables with <, <=, > or >=")),
        }
    }
}

impl Plans<'_, '_> {
    /// Each row on the left with the nearest row on the right. `parts` must all hold.
    pub(super) fn nearest(
        &mut self,
        mut left: Plan,
        mut right: Plan,
        kind: &JoinKind,
        parts: Vec<Expr>,
    ) -> Result<Plan, SqlError> {
        let own = left.fields();
        if free_columns(&right).iter().any(|id| own.iter().any(|field| field.id == *id)) {
            return Err(SqlError::unsupported("an ASOF JOIN whose right side refers to its left side"));
        }
        let Condition { equal: mut on, order: (op, a, b), of_right } = Condition::of(parts, &own, &right.fields())?;
        if let Some(condition) = balanced(BinaryOp::And, of_right) {
            right = filter(right, condition);
        }
        for (a, b) in on.iter_mut().filter(|(a, b)| is_volatile(a) || is_volatile(b)) {
            (*a, *b) = (self.computed(&mut left, a.clone()), self.computed(&mut right, b.clone()));
        }
        // No rewrite changes the form of a comparison of two columns.
        let ty = common_type::of_types(&[a.data_type(), b.data_type()])?;
        let (a, b) = (self.computed(&mut left, a.cast(ty)), self.computed(&mut right, b.cast(ty)));
        let residual = Some(Expr::Binary { op, left: Box::new(a), right: Box::new(b), ty: DataType::Bool });
        let (kind, build) = (kind.clone(), Side::Right);
        let join = Join { kind, left, right, on, null_equals_null: false, residual, build, publishes: vec![] };
        Ok(Plan::new(Node::AsofJoin(Box::new(join))))
    }

    /// A value as a column of a plan.
    fn computed(&mut self, plan: &mut Plan, value: Expr) -> Expr {
        if value.as_column().is_some() {
            return value;
        }
        let field = self.field_of("", &value);
        *plan = extended(plan.take(), vec![(field.clone(), value)]);
        column(&field)
    }
}
