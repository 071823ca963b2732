//! Computes an expression over rows from the keys of their group, if it has the same value for all rows of the group.

use super::Shape;
use super::buckets::{dependence, fixed_offset, through_local_time, truncation};
use super::grid::Grid;
use crate::functions::{Function, MySqlTimeFunction, OperatorFunction};
use crate::{DataType, Expr, UnaryOp};

impl Shape {
    /// As [`Shape::derive`], for a value that is only grouped or compared, so that any equal value serves.
    pub(super) fn derive_equal(&self, expr: &Expr) -> Result<Expr, Expr> {
        self.stored_key(expr).map_or_else(|| self.derive(expr), Ok)
    }

    /// An expression over the keys of a state. The error is a column that the keys do not determine.
    pub(super) fn derive(&self, expr: &Expr) -> Result<Expr, Expr> {
        if let Some(key) = self.stored_key(expr).filter(|key| !crate::keys::has_variants(key.data_type())) {
            return Ok(key);
        }
        if let Some(derived) = through_local_time(expr).and_then(|local| self.derive(&local).ok()) {
            return Ok(derived);
        }
        let (tests_null, compares) = match expr {
            Expr::Column(..) => return Err(expr.clone()),
            Expr::Unary { op: UnaryOp::IsNull | UnaryOp::IsNotNull, .. } => (true, true),
            Expr::Binary { op, .. } => (false, op.mirrored().is_some()),
            _ => (false, matches!(expr, Expr::InList { .. })),
        };
        let (bucket, mut derived) = (dependence(expr), expr.clone());
        for (at, child) in derived.children_mut().into_iter().enumerate() {
            let substitute = match bucket {
                Some((operand, grid)) if operand == at => self.time_in_same_bucket(child, grid, false),
                _ if tests_null => self.bucket_start(child, &|_| true),
                _ => None,
            };
            *child = match substitute {
                Some(substitute) => substitute,
                None => crate::stack::recurse(|| if compares { self.derive_equal(child) } else { self.derive(child) })?,
            };
        }
        Ok(derived)
    }

    fn stored_key(&self, expr: &Expr) -> Option<Expr> {
        self.keys.iter().position(|key| key == expr).map(|at| self.key_column(at))
    }

    /// A value of the type of `time` that lies in the same bucket of `grid`.
    ///
    /// `keeps_zero`: MySQL's zero date must stand for itself and for no other day, because conversions do not shift it.
    fn time_in_same_bucket(&self, time: &Expr, grid: Grid, keeps_zero: bool) -> Option<Expr> {
        self.bucket_start(time, &|own| own.refines(grid) && (!keeps_zero || own.refines(Grid::DAYS))).or_else(|| {
            let Expr::Function { function, args, ty } = time else { return None };
            let grid = match function {
                Function::Operator(OperatorFunction::ClockOf) => grid.before_adding(fixed_offset(args.get(1)?)?)?,
                Function::Operator(OperatorFunction::InstantOf) => grid.before_adding(-fixed_offset(args.get(1)?)?)?,
                Function::MySqlTime(MySqlTimeFunction::NonZero | MySqlTimeFunction::InRange) => grid.within_days()?,
                _ => return None,
            };
            let (inner, others) = args.split_first()?;
            let mut args = vec![self.time_in_same_bucket(inner, grid, true)?];
            args.extend_from_slice(others);
            Some(Expr::Function { function: *function, args, ty: *ty })
        })
    }

    /// A key that truncates `time` to an accepted grid, in the type of `time`.
    fn bucket_start(&self, time: &Expr, accepts: &dyn Fn(Grid) -> bool) -> Option<Expr> {
        let ty = Some(time.data_type()).filter(|ty| matches!(ty, DataType::Date | DataType::Timestamp))?;
        let timestamp = time.clone().cast(DataType::Timestamp);
        self.keys.iter().enumerate().find_map(|(at, key)| {
            // A cast to DATE loses nothing of a bucket that starts at midnight.
            let key = match key {
                Expr::Cast { input, ty: DataType::Date, .. }
                    if truncation(input).is_some_and(|(_, own)| Grid::DAYS.refines(own)) =>
                {
                    &**input
                }
                _ => key,
            };
            let (operand, grid) = truncation(key)?;
            let fits = **key.children().get(operand)? == timestamp && (ty == DataType::Timestamp || Grid::DAYS.refines(grid));
            (fits && accepts(grid)).then(|| self.key_column(at).cast(ty))
        })
    }
}
