//! ASOF JOIN: each row with the one row of the other table that comes last before it, or first behind it.
//!
//! The rows of both tables are put into one order, in which a running number counts those of the right one. A row on the left belongs to the
//! row on the right that has its number.

use sqlparser::ast::{Expr as Ast, Value as Written};
use stoa_plan::{
    AggregateFunction, BinaryOp, DataType, Expr, Field, Frame, FrameBound, FrameUnits, JoinKind, Plan, SortKey, UnaryOp,
    WindowCall, WindowFunction, barrier,
};

use super::from::Source;
use super::grouping::replace;
use super::join::pair;
use super::operators::balanced;
use super::scope::Visible;
use super::windows::Call;
use super::{Plans, Relation, boolean, column, common_type, extended, filter, integer, null, project};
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

/// The rows of both tables in one relation.
struct Both {
    plan: Plan,
    /// What is equal in rows that belong together.
    keys: Vec<Field>,
    time: Field,
    /// 1 for rows of the left table, 0 for those of the right one.
    side: Field,
    /// The columns of the left table, NULL in rows of the right one, and the other way round.
    columns: [Vec<Field>; 2],
}

fn is_of(side: &Field, number: i64) -> Expr {
    let (left, right) = (Box::new(column(side)), Box::new(integer(number)));
    Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool }
}

impl Plans<'_, '_> {
    /// Each row on the left with the nearest row on the right. `parts` must all hold; `columns` are what is visible of both.
    pub(super) fn nearest(
        &mut self,
        left: Plan,
        right: Plan,
        kind: &JoinKind,
        parts: Vec<Expr>,
        mut columns: Vec<Visible>,
    ) -> Result<Source, SqlError> {
        let old = [left.fields(), right.fields()];
        let condition = Condition::of(parts, &old[0], &old[1])?;
        let op = condition.order.0;
        let keys: Vec<Expr> = condition.equal.iter().map(|(key, _)| key.clone()).collect();
        let both = self.both(left, right, condition)?;
        let number = self.number_of_right(op, &both);
        let group: Vec<Expr> = both.keys.iter().chain([&number.field]).map(column).collect();
        let from_right = std::iter::once(&both.side).chain(&both.columns[1]);
        let calls: Vec<Call> = from_right.map(|field| self.first_of(field, &both.side, &group)).collect();
        let mut kept = is_of(&both.side, 1);
        if *kind == JoinKind::Inner {
            let (left, right) = (Box::new(kept), Box::new(is_of(&calls[0].field, 0)));
            kept = Expr::Binary { op: BinaryOp::And, left, right, ty: DataType::Bool };
        }
        // A key is computed from the column that partitions the windows, so that filters on it reach both tables.
        let (mut new, mut computed) = (both.columns[0].clone(), vec![]);
        for (old, new) in old[0].iter().zip(&mut new) {
            if let Some((_, key)) = keys.iter().zip(&both.keys).find(|(key, own)| **key == column(old) && own.ty == old.ty) {
                *new = self.columns.field(&old.name, old.ty, true);
                computed.push((new.clone(), column(key)));
            }
        }
        new.extend(calls.iter().skip(1).map(|call| call.field.clone()));
        let plan = self.with_windows(both.plan, vec![number]);
        let plan = extended(barrier::above(filter(self.with_windows(plan, calls), kept)), computed);
        let mut map = vec![];
        for (old, new) in old.iter().flatten().zip(&new) {
            self.columns.note_value(new, &column(old), self.settings.dialect);
            map.push((column(old), column(new)));
        }
        columns.iter_mut().for_each(|column| replace(&mut column.value, &map));
        Ok(Source { plan, columns })
    }

    fn both(&mut self, left: Plan, right: Plan, condition: Condition) -> Result<Both, SqlError> {
        let old = [left.fields(), right.fields()];
        let (_, time, other_time) = condition.order;
        let (mut values, mut other_values): (Vec<Expr>, Vec<Expr>) = condition.equal.into_iter().unzip();
        values.push(time);
        other_values.push(other_time);
        // Nothing is near to NULL.
        let present = |value: &Expr| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value.clone()) };
        let present = other_values.iter().map(present).chain(condition.of_right).collect();
        let right = filter(right, balanced(BinaryOp::And, present).unwrap_or_else(|| boolean(true)));
        let mut sides = vec![];
        for (plan, mut values, side) in [(left, values, 1), (right, other_values, 0)] {
            values.push(integer(side));
            for (at, fields) in old.iter().enumerate() {
                values.extend(fields.iter().map(|field| if at as i64 == 1 - side { column(field) } else { null(field.ty) }));
            }
            let exprs: Vec<(Field, Expr)> = values.into_iter().map(|value| (self.field_of("", &value), value)).collect();
            let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
            sides.push(Relation { plan: project(plan, exprs), columns });
        }
        let types: Vec<[DataType; 2]> = sides[0].columns.iter().zip(&sides[1].columns).map(|(a, b)| [a.ty, b.ty]).collect();
        let types = types.iter().map(|types| common_type::of_types(types)).collect::<Result<Vec<_>, _>>()?;
        let sides = sides.into_iter().map(|side| self.cast_to(side, &types)).collect::<Result<Vec<_>, _>>()?;
        let Relation { plan, mut columns } = self.union(sides);
        let of_right = columns.split_off(columns.len() - old[1].len());
        let of_left = columns.split_off(columns.len() - old[0].len());
        match (columns.pop(), columns.pop()) {
            (Some(side), Some(time)) => Ok(Both { plan, keys: columns, time, side, columns: [of_left, of_right] }),
            _ => Err(SqlError::new("ASOF JOIN without columns")),
        }
    }

    /// Counts the rows of the right table up to each row, in the order in which the nearest one comes last.
    fn number_of_right(&mut self, op: BinaryOp, both: &Both) -> Call {
        let descending = matches!(op, BinaryOp::Lt | BinaryOp::LtEq);
        let equal_first = matches!(op, BinaryOp::LtEq | BinaryOp::GtEq);
        let frame = Frame { units: FrameUnits::Rows, start: FrameBound::UnboundedPreceding, ..Frame::default() };
        let call = WindowCall {
            function: WindowFunction::Aggregate(AggregateFunction::Count),
            args: vec![],
            distinct: false,
            filter: Some(is_of(&both.side, 0)),
            ignore_nulls: false,
            frame,
        };
        let order_by = vec![
            SortKey { expr: column(&both.time), descending, nulls_first: true },
            SortKey { expr: column(&both.side), descending: !equal_first, nulls_first: false },
        ];
        let field = self.columns.field("number", DataType::Int64, false);
        Call { field, partition_by: both.keys.iter().map(column).collect(), order_by, call }
    }

    /// The value of a column in the first row of a group: that of the right table, if it has one.
    fn first_of(&mut self, of: &Field, side: &Field, group: &[Expr]) -> Call {
        let call = WindowCall {
            function: WindowFunction::FirstValue,
            args: vec![column(of)],
            distinct: false,
            filter: None,
            ignore_nulls: false,
            frame: Frame::default(),
        };
        let order_by = vec![SortKey { expr: column(side), descending: false, nulls_first: false }];
        Call { field: self.columns.field(&of.name, of.ty, true), partition_by: group.to_vec(), order_by, call }
    }
}
