//! The equalities in the condition of a join of which every matching pair has one.

use stoa_plan::internal::operands;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, DataType, Expr, Join, Literal, Side, Value};

use super::side_key;
use crate::context::fast_paths::FastPath;
use crate::expression::Expression;
use crate::query::executor::Executor;
use crate::{Layout, Result};

/// Each costs an index.
const MOST: usize = 32;

/// The key of each alternative over the rows of one side; none where the join has no such alternatives.
pub(super) fn keys(exec: &Executor<'_>, join: &Join, side: Side, layout: &Layout) -> Result<Vec<Expression>> {
    let residual = join.residual.as_ref().filter(|_| !join.null_equals_null);
    let of_conjunct = |conjunct| equalities(join, conjunct).filter(|all| all.len() <= MOST && all.iter().any(is_across));
    let equalities = residual.and_then(|residual| operands(residual, BinaryOp::And).into_iter().find_map(of_conjunct));
    let equalities = equalities.filter(|_| exec.ctx.settings.uses(FastPath::DisjunctiveJoin));
    equalities.iter().flatten().map(|pair| exec.compile(&side_key(pair, side), layout)).collect()
}

/// Values of the left and the right side of which two are equal wherever the condition holds.
fn equalities(join: &Join, condition: &Expr) -> Option<Vec<(Expr, Expr)>> {
    let truth = || Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(true) });
    match condition {
        _ if is_volatile(condition) => None,
        // A row for which it holds is paired with all of the other side.
        _ if condition.reads_only(&join.left.fields()) => Some(vec![(condition.clone(), truth())]),
        _ if condition.reads_only(&join.right.fields()) => Some(vec![(truth(), condition.clone())]),
        Expr::Binary { op: BinaryOp::And, .. } => {
            let parts = operands(condition, BinaryOp::And).into_iter().filter_map(|part| equalities(join, part));
            parts.min_by_key(|pairs| !pairs.iter().all(is_across))
        }
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => Some([equalities(join, left)?, equalities(join, right)?].concat()),
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } => Some(vec![across(join, left, right)?]),
        Expr::InList { input, list, negated: false } => list.iter().map(|other| across(join, input, other)).collect(),
        _ => None,
    }
}

/// Whether both values depend on their rows.
fn is_across((left, right): &(Expr, Expr)) -> bool {
    !matches!(left, Expr::Literal(_)) && !matches!(right, Expr::Literal(_))
}

/// The two values, that of the left side first, if each is of one side and they can be keys.
fn across(join: &Join, one: &Expr, other: &Expr) -> Option<(Expr, Expr)> {
    let (left, right) = (join.left.fields(), join.right.fields());
    let pair = [(one, other), (other, one)].into_iter().find(|(l, r)| l.reads_only(&left) && r.reads_only(&right))?;
    let ty = one.data_type();
    let is_key = ty == other.data_type() && !matches!(ty, DataType::Interval | DataType::Null);
    is_key.then(|| (pair.0.clone(), pair.1.clone()))
}
