//! Boolean algebra on predicates: conjuncts, common factors of a disjunction, what a disjunction implies for some columns alone.

use hashbrown::HashMap;

use crate::functions::{Function, Volatility};
use crate::{BinaryOp, ColumnId, DataType, Expr, Literal, UnaryOp, Value};

/// Appends the conjuncts of `expr` that `out` lacks, in order. Constant TRUE disappears.
pub fn split_conjuncts(expr: Expr, out: &mut Vec<Expr>) {
    into_conjuncts(expr).for_each(|conjunct| push_new(out, conjunct));
}

/// The conjuncts of `expr` other than constant TRUE, in order.
pub fn into_conjuncts(expr: Expr) -> impl Iterator<Item = Expr> {
    let (mut first, mut pending) = (Some(expr), vec![]);
    std::iter::from_fn(move || {
        loop {
            match first.take().or_else(|| pending.pop())? {
                Expr::Binary { op: BinaryOp::And, left, right, .. } => {
                    first = Some(*left);
                    pending.push(*right);
                }
                Expr::Literal(Literal { value: Value::Bool(true), .. }) => {}
                other => return Some(other),
            }
        }
    })
}

/// The operands of a chain of `operator`, such as the conjuncts for AND, in order.
#[must_use]
pub fn operands(expr: &Expr, operator: BinaryOp) -> Vec<&Expr> {
    let (mut found, mut pending) = (vec![], vec![expr]);
    while let Some(next) = pending.pop() {
        match next {
            Expr::Binary { op, left, right, .. } if *op == operator => pending.extend([&**right, &**left]),
            other => found.push(other),
        }
    }
    found
}

/// As [`operands`], for changing them.
pub fn operands_mut(expr: &mut Expr, of: BinaryOp) -> Vec<&mut Expr> {
    let (mut open, mut found) = (vec![expr], vec![]);
    while let Some(expr) = open.pop() {
        if !matches!(expr, Expr::Binary { op, .. } if *op == of) {
            found.push(expr);
        } else if let Expr::Binary { left, right, .. } = expr {
            open.extend([&mut **right, &mut **left]);
        }
    }
    found
}

/// `a AND b AND ...`; `None` of nothing.
pub fn conjunction(parts: impl IntoIterator<Item = Expr>) -> Option<Expr> {
    parts.into_iter().reduce(|a, b| binary(BinaryOp::And, a, b))
}

fn disjunction(parts: impl IntoIterator<Item = Expr>) -> Option<Expr> {
    parts.into_iter().reduce(|a, b| binary(BinaryOp::Or, a, b))
}

/// `left op right` of type boolean.
pub fn binary(op: BinaryOp, left: Expr, right: Expr) -> Expr {
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: DataType::Bool }
}

/// The conjuncts that every branch of a disjunction has are taken out of it: `(a AND b) OR (a AND c)` is `a AND (b OR c)`.
pub fn factor(conjuncts: Vec<Expr>) -> Vec<Expr> {
    let mut out = Vec::new();
    for conjunct in conjuncts {
        let branches: Vec<Vec<Expr>> = operands(&conjunct, BinaryOp::Or).into_iter().map(conjuncts_of).collect();
        let Some((first, others)) = branches.split_first() else { continue };
        let common: Vec<Expr> = first.iter().filter(|c| others.iter().all(|b| b.contains(c))).cloned().collect();
        if others.is_empty() || common.is_empty() || common.iter().any(is_volatile) {
            push_new(&mut out, conjunct);
            continue;
        }
        let rest: Vec<Option<Expr>> =
            branches.iter().map(|b| conjunction(b.iter().filter(|c| !common.contains(c)).cloned())).collect();
        common.into_iter().for_each(|c| push_new(&mut out, c));
        // A branch with nothing left is TRUE, and so is the disjunction.
        if let Some(rest) = rest.into_iter().collect::<Option<Vec<Expr>>>()
            && let Some(rest) = disjunction(rest)
        {
            push_new(&mut out, rest);
        }
    }
    out
}

fn conjuncts_of(expr: &Expr) -> Vec<Expr> {
    let mut out = Vec::new();
    split_conjuncts(expr.clone(), &mut out);
    out
}

fn push_new(out: &mut Vec<Expr>, expr: Expr) {
    if !out.contains(&expr) || is_volatile(&expr) {
        out.push(expr);
    }
}

/// What a disjunction implies for the columns that `own` accepts: in each branch the conjuncts over them alone. `None` if a branch
/// has none, or if `expr` is no disjunction.
pub fn implied(expr: &Expr, own: &dyn Fn(ColumnId) -> bool) -> Option<Expr> {
    let branches = operands(expr, BinaryOp::Or);
    if branches.len() < 2 || is_volatile(expr) {
        return None;
    }
    let parts: Option<Vec<Expr>> = branches
        .into_iter()
        .map(|branch| {
            let mine = conjuncts_of(branch).into_iter().filter(|c| {
                let columns = c.columns();
                !columns.is_empty() && columns.iter().all(|id| own(*id))
            });
            conjunction(mine)
        })
        .collect();
    let mut different: Vec<Expr> = Vec::new();
    parts?.into_iter().for_each(|p| push_new(&mut different, p));
    merge_equalities(&mut different);
    disjunction(different)
}

/// The lists of values that a long disjunction over several columns implies for each of them: `(a, b) IN ((1, 2), (3, 4), ...)` holds
/// only where `a IN (1, 3, ...)`, which a scan tests at once.
pub fn implied_lists(expr: &Expr) -> Vec<Expr> {
    /// Fewer branches cost no more than the lists would; those of more take too long to compare.
    const BRANCHES: std::ops::RangeInclusive<usize> = 8..=10_000;
    if !BRANCHES.contains(&operands(expr, BinaryOp::Or).len()) {
        return vec![];
    }
    let columns = Some(expr.columns()).filter(|columns| columns.len() > 1).unwrap_or_default();
    let lists = columns.into_iter().filter_map(|column| implied(expr, &|id| id == column));
    let is_list = |implied: &Expr| match implied {
        Expr::InList { input, list, .. } => {
            input.as_column().is_some() && list.iter().all(|value| value.data_type() == input.data_type())
        }
        _ => false,
    };
    lists.filter(is_list).collect()
}

/// `x = 1 OR x = 2` as `x IN (1, 2)`, where all parts are equalities of one operand with literals.
fn merge_equalities(parts: &mut Vec<Expr>) {
    let pair = |e: &Expr| match e {
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } if matches!(**right, Expr::Literal(_)) => {
            Some(((**left).clone(), (**right).clone()))
        }
        _ => None,
    };
    let Some(pairs) = parts.iter().map(pair).collect::<Option<Vec<_>>>() else { return };
    let Some((input, _)) = pairs.first().cloned() else { return };
    if pairs.len() > 1 && pairs.iter().all(|(left, _)| *left == input) {
        let list = pairs.into_iter().map(|(_, literal)| literal).collect();
        *parts = vec![Expr::InList { input: Box::new(input), list, negated: false }];
    }
}

/// Whether evaluating the expression twice may give two values: a predicate with such a function stays where it is.
pub fn is_volatile(expr: &Expr) -> bool {
    let varies = |function: &Function| function.signature().volatility != Volatility::Immutable;
    let mut found = false;
    expr.walk_with_bodies(&mut |e| found |= matches!(e, Expr::Function { function, .. } if varies(function)));
    found
}

/// Replaces columns by expressions.
pub fn substitute(expr: &mut Expr, map: &HashMap<ColumnId, Expr>) {
    if let Expr::Column(id, _) = expr {
        if let Some(new) = map.get(id) {
            *expr = new.clone();
        }
        return;
    }
    for child in expr.children_mut() {
        substitute(child, map);
    }
}

/// Whether [`substitute`] leaves an expression of a reasonable size. Each projection in a chain can double it.
pub fn can_inline(expr: &Expr, map: &HashMap<ColumnId, Expr>) -> bool {
    const MAX_OPERATORS: usize = 400;
    let operators = |expr: &Expr| {
        let mut count = 0;
        expr.walk(&mut |part| count += usize::from(!matches!(part, Expr::Column(..) | Expr::Literal(_) | Expr::Parameter(..))));
        count
    };
    let mut added = 0;
    expr.walk(&mut |part| {
        if added <= MAX_OPERATORS {
            added += part.as_column().and_then(|id| map.get(&id)).map_or(0, operators);
        }
    });
    added == 0 || operators(expr) + added <= MAX_OPERATORS
}

/// Folds what is constant in boolean expressions: `NOT TRUE`, `x AND FALSE`, `x OR TRUE`, operators on TRUE and FALSE, and
/// whether two texts or integers are equal.
pub fn fold(expr: &mut Expr) {
    for child in expr.children_mut() {
        fold(child);
    }
    let folded = match expr {
        Expr::Binary { op, left, right, .. } => fold_binary(*op, left, right),
        Expr::Unary { op: UnaryOp::Not, input } => constant(input).map(|value| boolean(!value)),
        _ => None,
    };
    if let Some(folded) = folded {
        *expr = folded;
    }
}

fn fold_binary(op: BinaryOp, left: &Expr, right: &Expr) -> Option<Expr> {
    let (dominant, neutral) = match op {
        BinaryOp::And => (false, true),
        BinaryOp::Or => (true, false),
        BinaryOp::Eq | BinaryOp::NotEq => return are_equal(left, right).map(|equal| boolean(equal == (op == BinaryOp::Eq))),
        _ => return None,
    };
    match (constant(left), constant(right)) {
        (Some(value), _) | (_, Some(value)) if value == dominant => Some(boolean(dominant)),
        (Some(value), _) if value == neutral => Some(right.clone()),
        (_, Some(value)) if value == neutral => Some(left.clone()),
        _ => None,
    }
}

fn are_equal(left: &Expr, right: &Expr) -> Option<bool> {
    let (Expr::Literal(left), Expr::Literal(right)) = (left, right) else { return None };
    let are_plain = matches!((&left.value, &right.value), (Value::Str(_), Value::Str(_)) | (Value::Int(_), Value::Int(_)));
    (are_plain && left.ty == right.ty).then(|| left.value == right.value)
}

/// The value of TRUE or FALSE.
pub fn constant(expr: &Expr) -> Option<bool> {
    match expr {
        Expr::Literal(Literal { value: Value::Bool(value), .. }) => Some(*value),
        _ => None,
    }
}

pub(crate) fn boolean(value: bool) -> Expr {
    Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(value) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(id: u32) -> Expr {
        Expr::Column(ColumnId(id), DataType::Int64)
    }

    fn equal(id: u32, value: i64) -> Expr {
        binary(BinaryOp::Eq, column(id), Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value) }))
    }

    fn and(a: Expr, b: Expr) -> Expr {
        binary(BinaryOp::And, a, b)
    }

    fn or(a: Expr, b: Expr) -> Expr {
        binary(BinaryOp::Or, a, b)
    }

    #[test]
    fn common_conjuncts_come_out_of_a_disjunction() {
        let join = binary(BinaryOp::Eq, column(1), column(2));
        let input = or(and(join.clone(), equal(3, 1)), and(join.clone(), equal(3, 2)));
        assert_eq!(factor(vec![input]), vec![join.clone(), or(equal(3, 1), equal(3, 2))]);
        assert_eq!(factor(vec![or(and(join.clone(), equal(3, 1)), join.clone())]), vec![join]);
    }

    #[test]
    fn a_disjunction_implies_filters_of_one_side() {
        let pairs = or(and(equal(1, 7), equal(2, 8)), and(equal(1, 8), equal(2, 7)));
        let first = implied(&pairs, &|id| id == ColumnId(1)).expect("each branch has one");
        let Expr::InList { input, list, negated: false } = first else { panic!("equalities become a list: {first:?}") };
        assert_eq!((*input, list.len()), (column(1), 2));
        assert_eq!(implied(&or(equal(1, 7), equal(2, 7)), &|id| id == ColumnId(1)), None);
        assert_eq!(implied(&equal(1, 7), &|_| true), None);
    }

    #[test]
    fn constants_fold() {
        let mut expr = and(or(boolean(false), equal(1, 1)), boolean(true));
        fold(&mut expr);
        assert_eq!(expr, equal(1, 1));
        let mut expr = and(equal(1, 1), boolean(false));
        fold(&mut expr);
        assert_eq!(expr, boolean(false));
    }
}
