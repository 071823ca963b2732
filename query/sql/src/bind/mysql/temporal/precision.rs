//! The fractional seconds precision of expressions, which decides how they are printed and converted to numbers.

use stoa_functions::mysql_time::VARYING_DIGITS;
use stoa_plan::functions::{Function, MySqlTimeFunction, OperatorFunction};
use stoa_plan::{DataType, Expr, Field, Literal, Value};

use super::{PRECISION, apply, is_null, is_temporal};
use crate::Dialect;
use crate::bind::{Columns, Conversions, Queries, integer};
use crate::dialect::SqlMode;

impl Queries<'_, '_> {
    /// Records the declared precisions of a table's columns.
    pub(in crate::bind) fn note_declared_precisions(&mut self, table: &str, ordinals: &[usize], fields: &[Field]) {
        if fields.iter().any(|field| is_temporal(field.ty) && field.ty != DataType::Date) {
            let digits = self.namespace.catalog.second_digits(table);
            let declared = fields.iter().zip(ordinals.iter().map_while(|at| digits.get(*at).copied()));
            self.columns.declare_precisions(declared, self.settings.dialect);
        }
    }
}

impl Conversions<'_> {
    /// Records the precision of a time. The call is not folded, because a literal cannot record one.
    pub(in crate::bind) fn with_digits(&self, time: Expr, digits: u8) -> Expr {
        let ty = time.data_type();
        if !is_temporal(ty)
            || ty == DataType::Date
            || is_null(&time)
            || digits >= VARYING_DIGITS
            || digits == self.columns.second_digits(&time, self.settings.dialect)
        {
            return time;
        }
        Expr::Function { function: PRECISION, args: vec![super::unmarked(time), integer(digits.into())], ty }
    }

    /// Rounds a time to a precision.
    pub(super) fn rounded_time(&self, time: Expr, digits: u8) -> Expr {
        let (ty, is_exact) = (time.data_type(), self.columns.second_digits(&time, self.settings.dialect).min(6) <= digits);
        let time = if is_exact { time } else { apply(MySqlTimeFunction::Round, vec![time, integer(digits.into())], ty) };
        self.with_digits(time, digits)
    }
}

impl Columns {
    /// Replaces what is known of the precisions of some columns with what they declare.
    pub(in crate::bind) fn declare_precisions<'f>(
        &mut self,
        declared: impl Iterator<Item = (&'f Field, Option<u8>)>,
        dialect: Dialect,
    ) {
        // A column without a precision is dumped with 6, and must print the same after a restore.
        let is_exact = dialect.has(SqlMode::DATETIME_PRECISION);
        for (field, digits) in declared {
            match digits.filter(|digits| is_exact || *digits != 6) {
                Some(digits) => self.precisions.insert(field.id, digits),
                None => self.precisions.remove(&field.id),
            };
        }
    }

    /// The precision of a time, or of a string or number that is read as one. [`VARYING_DIGITS`] if it has none.
    pub(in crate::bind) fn second_digits(&self, value: &Expr, dialect: Dialect) -> u8 {
        use OperatorFunction::{ClockOf, InstantOf};
        match (value, value.data_type()) {
            (_, ty) if ty.is_integer() || ty == DataType::Date || is_null(value) => 0,
            (_, DataType::Decimal { scale, .. }) => self.shown_scale(value).unwrap_or(scale).clamp(0, 6) as u8,
            (Expr::Literal(Literal { value: Value::Str(text), .. }), _) => written_digits(text),
            (Expr::Literal(Literal { value: Value::Int(micros), .. }), _) if micros % 1_000_000 == 0 => 0,
            (_, ty) if !is_temporal(ty) && dialect.has(SqlMode::DATETIME_PRECISION) => 6,
            (_, ty) if !is_temporal(ty) => VARYING_DIGITS,
            (Expr::Column(id, _), _) => self.precisions.get(id).copied().unwrap_or(VARYING_DIGITS),
            (Expr::Parameter(id, _), _) => {
                // A lifted constant has no column, and is listed under its own id.
                let column = self.parameters.get(id.0 as usize).map_or(stoa_plan::ColumnId(id.0), |(column, _)| *column);
                self.precisions.get(&column).copied().unwrap_or(VARYING_DIGITS)
            }
            (Expr::Function { function: PRECISION, args, .. }, _) => match args.last() {
                Some(Expr::Literal(Literal { value: Value::Int(digits), .. })) => *digits as u8,
                _ => VARYING_DIGITS,
            },
            (Expr::Cast { input, .. }, _) => self.second_digits(input, dialect),
            (
                Expr::Case { .. }
                | Expr::Function { function: Function::Condition(_) | Function::Operator(ClockOf | InstantOf), .. },
                _,
            ) => {
                let times = value.children().into_iter().filter(|child| is_temporal(child.data_type()));
                times.map(|time| self.second_digits(time, dialect)).max().unwrap_or(VARYING_DIGITS)
            }
            _ => VARYING_DIGITS,
        }
    }

    /// Records that a column has values of `value`.
    pub(in crate::bind) fn note_precision(&mut self, field: &Field, value: &Expr, dialect: Dialect) {
        if is_temporal(field.ty) {
            let digits = self.second_digits(value, dialect);
            self.precisions.entry(field.id).and_modify(|known| *known = digits.max(*known)).or_insert(digits);
        }
    }
}

/// Dots also delimit the fields of `2024.01.31 10.20.30`.
fn written_digits(text: &str) -> u8 {
    let Some((before, fraction)) = text.rsplit_once('.') else { return 0 };
    let is_delimiter = before.trim_end_matches(|c: char| c.is_ascii_digit()).ends_with('.')
        && before.split(|c: char| !c.is_ascii_digit()).count() < 6;
    if is_delimiter { 0 } else { fraction.bytes().take(6).take_while(u8::is_ascii_digit).count() as u8 }
}
