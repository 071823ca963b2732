//! Checks the proofs against evaluation on small domains. `materialized_rewrite.slt` tests matching from SQL.

use stoa_kernels::calendar::civil;

use super::grid::{Grid, SECOND};
use super::implication::implies;
use super::normalize::{integer, normalize};
use super::{Shape, plain_call};
use crate::optimizer::predicates::binary;
use crate::{
    Aggregate, AggregateFunction as F, BinaryOp as B, ColumnId, DataType, Expr, Field, Literal, Node, ScanColumn, UnaryOp, Value,
};

const X: Expr = Expr::Column(ColumnId(0), DataType::Int64);
const VALUES: [Option<i64>; 6] = [None, Some(0), Some(1), Some(2), Some(3), Some(4)];

fn number(value: i64) -> Expr {
    Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value) })
}

fn unary(op: UnaryOp, input: Expr) -> Expr {
    Expr::Unary { op, input: Box::new(input) }
}

/// Evaluates with booleans as 0 and 1. Column IDs are positions in the row.
fn evaluate(expr: &Expr, row: &[Option<i64>]) -> Option<i64> {
    let args: Vec<Option<i64>> = expr.children().into_iter().map(|child| evaluate(child, row)).collect();
    Some(i64::from(match expr {
        Expr::Column(id, _) => return row[id.0 as usize],
        Expr::Binary { op: B::And, .. } => !args.contains(&Some(0)) && args[0]? == args[1]?,
        Expr::Binary { op: B::Or, .. } => args.contains(&Some(1)) || args[0]? != args[1]?,
        Expr::Binary { op, .. } => match args[0]? - args[1]? {
            ..0 => matches!(op, B::Lt | B::LtEq | B::NotEq),
            0 => matches!(op, B::LtEq | B::Eq | B::GtEq),
            1.. => matches!(op, B::Gt | B::GtEq | B::NotEq),
        },
        Expr::Unary { op: UnaryOp::Not, .. } => args[0]? == 0,
        Expr::Unary { op: UnaryOp::IsNotTrue, .. } => args[0] != Some(1),
        Expr::Unary { op, .. } => args[0].is_none() == (*op == UnaryOp::IsNull),
        Expr::InList { negated, .. } => args[0].map(|_| args[1..].contains(&args[0]))? != *negated,
        _ => return integer(expr),
    }))
}

fn holds(expr: &Expr, row: &[Option<i64>]) -> bool {
    evaluate(expr, row) == Some(1)
}

fn predicates() -> Vec<Expr> {
    let mut all = vec![unary(UnaryOp::IsNull, X)];
    for bound in 1..4 {
        all.extend([B::Eq, B::Lt, B::LtEq].map(|op| binary(op, number(bound), X)));
        all.push(Expr::InList { input: Box::new(X), list: vec![number(1), number(bound)], negated: false });
    }
    all.extend(all.clone().into_iter().map(|predicate| unary(UnaryOp::Not, predicate)));
    for (a, b) in all.clone().into_iter().zip(all.clone().into_iter().rev()) {
        let either = binary(B::Or, a.clone(), b.clone());
        all.extend([binary(B::And, a, b), unary(UnaryOp::Not, either.clone()), either]);
    }
    all
}

/// `SELECT x / 10, sum(x) FROM t WHERE filters GROUP BY 1`.
fn aggregation(name: &str, ordinal: u32, filters: Vec<Expr>) -> Aggregate {
    let ty = DataType::Int64;
    let columns = vec![ScanColumn { ordinal, field: Field { id: ColumnId(0), name: name.into(), ty, nullable: true } }];
    let keys = vec![Expr::Binary { op: B::Div, left: Box::new(X), right: Box::new(number(10)), ty }];
    let query = Shape { columns, filters, keys, calls: vec![plain_call(F::Sum, vec![X], ty)] }.query("t");
    let Node::Aggregate(aggregate) = &query.root.node else { panic!("not an aggregation") };
    (**aggregate).clone()
}

#[test]
fn implications_hold_for_every_value() {
    let (written, mut normal) = (predicates(), predicates());
    normal.iter_mut().for_each(normalize);
    let mut proved = 0;
    for (fact, normal_fact) in written.iter().zip(&normal) {
        for (goal, _) in written.iter().zip(&normal).filter(|(_, goal)| implies(std::slice::from_ref(normal_fact), goal)) {
            assert!(VALUES.iter().all(|x| !holds(fact, &[*x]) || holds(goal, &[*x])), "{fact:?} does not imply {goal:?}");
            proved += 1;
        }
    }
    assert!(proved > 5 * written.len(), "only {proved} implications were proved");
}

#[test]
fn ranges_classify_every_group() {
    let shape = Shape::of(&aggregation("x", 0, vec![])).unwrap();
    let bucketed = shape.bucketed()[0];
    for predicate in predicates() {
        let ranges = shape.matches(&aggregation("x", 0, vec![predicate.clone()])).unwrap().ranges.unwrap();
        for members in 1..(1u32 << VALUES.len()) {
            let group: Vec<_> = (0..VALUES.len()).filter(|at| members & (1 << at) != 0).map(|at| VALUES[at]).collect();
            let values = || group.iter().flatten().copied();
            let mut state = vec![None; 2 + shape.calls.len()];
            state[2] = Some(group.len() as i64);
            state[2 + bucketed.min] = values().min();
            state[2 + bucketed.max] = values().max();
            state[2 + bucketed.count] = Some(values().count() as i64);
            let passing = group.iter().filter(|x| holds(&predicate, &[**x])).count();
            let is_right = match [&ranges.inside, &ranges.cut].map(|tests| tests.iter().all(|test| holds(test, &state))) {
                [true, is_cut] => !is_cut && passing == group.len(),
                [false, true] => group.len() > 1,
                [false, false] => passing == 0,
            };
            assert!(is_right, "{predicate:?} on {group:?}");
        }
    }
}

#[test]
fn a_grid_refines_those_whose_boundaries_it_has() {
    const HOUR: i64 = 3600 * SECOND;
    let bucket = |grid: Grid, time: i64| match (grid, civil(time.div_euclid(24 * HOUR))) {
        (Grid::Fixed { width, origin }, _) => (time - origin).div_euclid(width),
        (Grid::Months { width, origin }, (year, month, _)) => (year * 12 + month - 1 - origin).div_euclid(width),
        (Grid::Split(at), _) => i64::from(time >= at),
    };
    let mut grids = ["hour", "day", "week", "month", "quarter", "year"].map(|unit| Grid::of_unit(unit).unwrap()).to_vec();
    grids.extend(
        [(2, 0), (2, 1), (5, 0), (6, -3), (48, 0)].map(|(width, at)| Grid::Fixed { width: width * HOUR, origin: at * HOUR }),
    );
    grids.push(Grid::of_interval(3, 0, 0, 31 * 24 * HOUR).unwrap());
    for coarse in grids.iter().copied().chain([-1, 0, 31 * 24].map(|at| Grid::Split(at * HOUR))) {
        let starts_at = |grid: Grid, hour: i64| bucket(grid, hour * HOUR) != bucket(grid, hour * HOUR - 1);
        let boundaries: Vec<i64> = (-20_000..30_000).filter(|hour| starts_at(coarse, *hour)).collect();
        for fine in grids.iter().filter(|fine| fine.refines(coarse)) {
            assert!(boundaries.iter().all(|hour| starts_at(*fine, *hour)), "{fine:?} does not refine {coarse:?}");
        }
        assert!(grids[0].refines(coarse));
    }
}

#[test]
fn the_encoding_is_free_of_names_and_ordinals() {
    let shape = |name: &str, ordinal: u32| Shape::of(&aggregation(name, ordinal, vec![binary(B::Gt, X, number(1))])).unwrap();
    let bytes = shape("x", 3).encode().unwrap();
    assert_eq!(bytes, shape("y", 5).encode().unwrap());
    assert_eq!(Shape::decode(&bytes, &[5]).unwrap().with_names(|_| "y".into()), shape("y", 5));
    assert!(Shape::decode(&bytes, &[]).is_err() && Shape::decode(&bytes[..16], &[5]).is_err());
    let reason = shape("x", 3).matches(&aggregation("y", 5, vec![binary(B::Gt, X, number(1))])).unwrap_err();
    assert_eq!(reason.0, "the query does not imply the view's filter x > 1");
}
