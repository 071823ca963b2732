//! Conjuncts over one column as predicates in the column's own terms.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{Float32Type, Float64Type};
use stoa_columnstore::predicate::ValueFunction;
use stoa_columnstore::{Datum, Predicate};
use stoa_error::FailureKind;
use stoa_functions::budget::Exhausted;
use stoa_functions::floats::one_nan;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, ScanColumn, UnaryOp};

use super::compile::Compiler;
use super::monotonic::first_at_least;
use super::{Expression, Parameters, bounds, value};
use crate::context::fast_paths::FastPath;
use crate::{Batch, Bounds, Layout, LayoutColumn, Result, Settings};

/// Turns a conjunct over exactly one of `columns` into a predicate in the column's own terms; `None` if it reads several or none,
/// or may differ from one evaluation to the next.
///
/// # Errors
/// As [`Expression::compile`].
pub fn scan_predicate(
    expr: &Expr,
    columns: &[ScanColumn],
    parameters: &Parameters,
    settings: &Settings,
) -> Result<Option<(ColumnId, Predicate)>> {
    let [id] = expr.columns()[..] else { return Ok(None) };
    let Some(column) = columns.iter().find(|c| c.field.id == id) else { return Ok(None) };
    if let Some(predicate) = native_predicate(expr, column, parameters, settings)? {
        return Ok(Some((id, predicate)));
    }
    let layout = Layout { columns: vec![LayoutColumn::new(column.field.clone(), Bounds::default())] };
    let compiled = Expression::compile(expr, &layout, parameters, settings)?;
    if compiled.is_volatile() {
        return Ok(None);
    }
    let description = compiled.description().to_owned();
    let function = move |array: &ArrayRef| {
        let batch = Batch { columns: vec![array.clone()], rows: array.len() };
        compiled.filter(&batch).map_err(|error| match error {
            crate::Error::Storage(error) => error,
            crate::Error::Memory { limit, .. } => stoa_columnstore::Error::Arrow(Exhausted::Memory(limit).into()),
            crate::Error::Cancelled => stoa_columnstore::Error::Arrow(Exhausted::Cancelled.into()),
            error if error.kind() == FailureKind::User => stoa_columnstore::Error::Function(error.cause(), error.to_string()),
            other => stoa_columnstore::Error::Invalid(other.to_string()),
        })
    };
    Ok(Some((id, Predicate::Function(ValueFunction { description, function: Arc::new(function) }))))
}

/// As [`scan_predicate`] for a conjunct over this column; `None` also if only a function can decide it.
///
/// # Errors
/// As [`Expression::compile`].
pub fn native_predicate(
    expr: &Expr,
    column: &ScanColumn,
    parameters: &Parameters,
    settings: &Settings,
) -> Result<Option<Predicate>> {
    Maker { id: column.field.id, ty: column.field.ty, parameters, settings }.native(expr)
}

struct Maker<'a> {
    id: ColumnId,
    ty: DataType,
    parameters: &'a Parameters,
    settings: &'a Settings,
}

/// A constant in the column's domain.
enum DomainValue {
    /// NULL: no comparison with it is true.
    Null,
    /// A value of the column's type.
    At(Datum),
    /// Between two neighbouring values of the column's type; this is the lower.
    Above(i128),
}

fn nothing() -> Predicate {
    Predicate::In(Vec::new())
}

impl Maker<'_> {
    fn native(&self, expr: &Expr) -> Result<Option<Predicate>> {
        Ok(match expr {
            Expr::Column(..) if self.ty == DataType::Bool => Some(exactly(1)),
            Expr::Unary { op, input } if self.is_column(input) => match op {
                UnaryOp::IsNull => Some(Predicate::IsNull),
                UnaryOp::IsNotNull => Some(Predicate::IsNotNull),
                UnaryOp::Not | UnaryOp::IsFalse if self.ty == DataType::Bool => Some(exactly(0)),
                UnaryOp::IsTrue if self.ty == DataType::Bool => Some(exactly(1)),
                _ => None,
            },
            Expr::Binary { op: BinaryOp::And, left, right, .. } => {
                let both = self.native(left)?.zip(self.native(right)?);
                both.and_then(|(a, b)| intersect(&a, &b))
            }
            Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
                let both = self.native(left)?.zip(self.native(right)?);
                both.and_then(|(a, b)| unite(a, b))
            }
            Expr::Binary { op, left, right, .. } if self.is_column(left) => self.constant(right)?.and_then(|c| compare(*op, c)),
            Expr::Binary { op, left, right, .. } if self.is_column(right) => {
                let Some(op) = op.mirrored() else { return Ok(None) };
                self.constant(left)?.and_then(|c| compare(op, c))
            }
            Expr::Binary { op, left, right, .. } => match op.mirrored() {
                Some(mirrored) if left.columns().is_empty() => self.of_function(mirrored, right, left)?,
                Some(_) => self.of_function(*op, left, right)?,
                None => None,
            }
            .filter(|_| self.settings.uses(FastPath::MonotonicPredicates)),
            Expr::InList { input, list, negated: false } if self.is_column(input) || self.is_widened_column(input) => {
                let (mut values, range) = (Vec::new(), bounds::of_type(self.ty).filter(|_| !self.is_column(input)));
                for item in list {
                    match self.constant(item)? {
                        None => return Ok(None),
                        Some(DomainValue::At(datum)) if is_zero(&datum) => values.extend(ZEROS),
                        Some(DomainValue::At(Datum::Int(v))) if range.is_some_and(|(low, high)| v < low || v > high) => {}
                        Some(DomainValue::At(datum)) => values.push(datum),
                        Some(DomainValue::Null | DomainValue::Above(_)) => {}
                    }
                }
                Some(Predicate::In(values))
            }
            Expr::Like { input, pattern, escape, negated: false, case_insensitive: false } if self.is_column(input) => {
                match self.constant(pattern)? {
                    Some(DomainValue::At(Datum::Bytes(pattern))) => prefix(&pattern, *escape),
                    _ => None,
                }
            }
            _ => None,
        })
    }

    /// The comparison of a monotonic function of the column with a constant, as a range of the column.
    fn of_function(&self, op: BinaryOp, function: &Expr, constant: &Expr) -> Result<Option<Predicate>> {
        if function.columns() != [self.id] || first_at_least(function, 0).is_none() {
            return Ok(None);
        }
        let place = Maker { ty: function.data_type(), ..*self }.constant(constant)?;
        let Some(Predicate::Range { low, high }) = place.and_then(|place| compare(op, place)) else { return Ok(None) };
        // From the first value that is inside to the first one that is behind.
        let bound = |bound: Option<(Datum, bool)>, is_low: bool| match bound {
            None => Some(None),
            Some((Datum::Int(value), included)) => {
                let first = first_at_least(function, value.checked_add(i128::from(included != is_low))?)?;
                Some(Some((Datum::Int(first), is_low)))
            }
            Some(_) => None,
        };
        Ok(bound(low, true).zip(bound(high, false)).map(|(low, high)| Predicate::Range { low, high }))
    }

    fn is_column(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Column(id, _) if *id == self.id)
    }

    /// Whether an expression casts the column to a numeric type that holds all of its values exactly.
    fn is_widened_column(&self, expr: &Expr) -> bool {
        let Expr::Cast { input, ty, .. } = expr else { return false };
        let limits = |ty: DataType| bounds::of_type(ty).filter(|_| ty.is_integer() || matches!(ty, DataType::Decimal { .. }));
        let fits = || {
            let power = bounds::power_of_ten(u32::try_from(bounds::scale(*ty) - bounds::scale(self.ty)).ok()?)?;
            let (low, high) = limits(self.ty)?;
            Some(bounds::within((low.checked_mul(power)?, high.checked_mul(power)?), limits(*ty)?))
        };
        self.is_column(input) && fits() == Some(true)
    }

    /// The same for what is nothing but a text, or an integer in the unit of the column.
    fn plain(&self, expr: &Expr) -> Option<DomainValue> {
        let literal = match expr {
            Expr::Literal(literal) => literal,
            Expr::Parameter(id, ty) => self.parameters.get(id).filter(|literal| literal.ty == *ty)?,
            _ => return None,
        };
        if let (DataType::Utf8, DataType::Utf8, stoa_plan::Value::Str(text)) = (self.ty, literal.ty, &literal.value) {
            return Some(DomainValue::At(Datum::Bytes(text.as_bytes().into())));
        }
        let is_number = |ty| !matches!(ty, DataType::Bool | DataType::Date | DataType::Time | DataType::Timestamp);
        let alike = is_number(literal.ty) && is_number(self.ty) && bounds::scale(literal.ty) == bounds::scale(self.ty);
        let (low, high) = bounds::of_type(literal.ty).filter(|_| literal.ty == self.ty || alike)?;
        let value = value::integer(&literal.value).filter(|value| (low..=high).contains(value))?;
        bounds::of_type(self.ty).map(|_| DomainValue::At(Datum::Int(value)))
    }

    /// The place of a constant expression among the column's values; `None` if it is none or has another kind.
    fn constant(&self, expr: &Expr) -> Result<Option<DomainValue>> {
        if let Some(place) = self.plain(expr) {
            return Ok(Some(place));
        }
        let layout = Layout::default();
        if !expr.columns().is_empty() {
            return Ok(None);
        }
        let compiled = Compiler { layout: &layout, parameters: self.parameters, settings: self.settings }.root(expr)?;
        let Some(array) = compiled.constant() else { return Ok(None) };
        if array.logical_null_count() > 0 {
            return Ok(Some(DomainValue::Null));
        }
        if let (Some(_), Some(_)) = (bounds::of_type(self.ty), bounds::of_type(compiled.ty)) {
            let time = |ty| matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp);
            if (time(self.ty) || time(compiled.ty)) && self.ty != compiled.ty {
                return Ok(None);
            }
            let shift = bounds::scale(self.ty) - bounds::scale(compiled.ty);
            let Some(power) = bounds::power_of_ten(shift.unsigned_abs()) else { return Ok(None) };
            let v = value::int_at(array, 0)?;
            if shift >= 0 {
                return Ok(v.checked_mul(power).map(|v| DomainValue::At(Datum::Int(v))));
            }
            let floor = v.div_euclid(power);
            return Ok(Some(if v.rem_euclid(power) == 0 {
                DomainValue::At(Datum::Int(floor))
            } else {
                DomainValue::Above(floor)
            }));
        }
        if self.ty != compiled.ty {
            return Ok(None);
        }
        Ok(datum(array, self.ty)?.map(DomainValue::At))
    }
}

/// The first element of an array, which is not NULL, in the domain of a column of its type; `None` if columns compare it otherwise.
pub(crate) fn datum(array: &ArrayRef, ty: DataType) -> Result<Option<Datum>> {
    if bounds::of_type(ty).is_some() {
        return value::int_at(array, 0).map(|value| Some(Datum::Int(value)));
    }
    let canonical = crate::batch::canonical(array, ty)?;
    Ok(match ty {
        DataType::Float64 => Some(Datum::Float(one_nan(canonical.as_primitive::<Float64Type>().value(0)))),
        DataType::Float32 => Some(Datum::Float(one_nan(canonical.as_primitive::<Float32Type>().value(0).into()))),
        DataType::Utf8 => Some(Datum::Bytes(canonical.as_string_view().value(0).into())),
        DataType::Binary => Some(Datum::Bytes(canonical.as_binary::<i32>().value(0).into())),
        _ => None,
    })
}

fn exactly(value: i128) -> Predicate {
    let bound = Some((Datum::Int(value), true));
    Predicate::Range { low: bound.clone(), high: bound }
}

fn compare(op: BinaryOp, place: DomainValue) -> Option<Predicate> {
    let datum = match place {
        DomainValue::Null if matches!(op, BinaryOp::IsDistinctFrom | BinaryOp::IsNotDistinctFrom) => return None,
        DomainValue::Null => return Some(nothing()),
        DomainValue::Above(floor) => {
            let floor = Some((Datum::Int(floor), true));
            return match op {
                BinaryOp::Eq => Some(nothing()),
                BinaryOp::NotEq => Some(Predicate::IsNotNull),
                BinaryOp::Lt | BinaryOp::LtEq => Some(Predicate::Range { low: None, high: floor }),
                BinaryOp::Gt | BinaryOp::GtEq => Some(Predicate::Range { low: floor.map(|(d, _)| (d, false)), high: None }),
                _ => None,
            };
        }
        DomainValue::At(datum) if is_zero(&datum) => return compare_with_zero(op),
        DomainValue::At(datum) => datum,
    };
    Some(match op {
        BinaryOp::Eq | BinaryOp::IsNotDistinctFrom => {
            Predicate::Range { low: Some((datum.clone(), true)), high: Some((datum, true)) }
        }
        BinaryOp::NotEq => Predicate::NotEqual(datum),
        BinaryOp::Lt => Predicate::Range { low: None, high: Some((datum, false)) },
        BinaryOp::LtEq => Predicate::Range { low: None, high: Some((datum, true)) },
        BinaryOp::Gt => Predicate::Range { low: Some((datum, false)), high: None },
        BinaryOp::GtEq => Predicate::Range { low: Some((datum, true)), high: None },
        _ => return None,
    })
}

/// The two floats that are equal, and neighbours in the order of storage.
const ZEROS: [Datum; 2] = [Datum::Float(-0.0), Datum::Float(0.0)];

fn is_zero(datum: &Datum) -> bool {
    matches!(datum, Datum::Float(value) if *value == 0.0)
}

fn compare_with_zero(op: BinaryOp) -> Option<Predicate> {
    let [lower, upper] = ZEROS;
    Some(match op {
        BinaryOp::Eq => Predicate::Range { low: Some((lower, true)), high: Some((upper, true)) },
        BinaryOp::Lt => Predicate::Range { low: None, high: Some((lower, false)) },
        BinaryOp::LtEq => Predicate::Range { low: None, high: Some((upper, true)) },
        BinaryOp::Gt => Predicate::Range { low: Some((upper, false)), high: None },
        BinaryOp::GtEq => Predicate::Range { low: Some((lower, true)), high: None },
        _ => return None,
    })
}

/// `BETWEEN`: one range open above, the other below.
pub(crate) fn intersect(a: &Predicate, b: &Predicate) -> Option<Predicate> {
    match (a, b) {
        (Predicate::Range { low, high: None }, Predicate::Range { low: None, high })
        | (Predicate::Range { low: None, high }, Predicate::Range { low, high: None }) => {
            Some(Predicate::Range { low: low.clone(), high: high.clone() })
        }
        _ => None,
    }
}

fn unite(a: Predicate, b: Predicate) -> Option<Predicate> {
    let list = |p: Predicate| match p {
        Predicate::In(values) => Some(values),
        other => other.point().map(|value| if is_zero(value) { ZEROS.to_vec() } else { vec![value.clone()] }),
    };
    let mut values = list(a)?;
    values.extend(list(b)?);
    Some(Predicate::In(values))
}

/// `LIKE 'prefix%'` as a range.
fn prefix(pattern: &[u8], escape: Option<char>) -> Option<Predicate> {
    let literal = pattern.strip_suffix(b"%")?;
    let special = |b: &u8| matches!(b, b'%' | b'_' | b'\\') || escape.is_some_and(|e| !e.is_ascii() || e as u32 == u32::from(*b));
    if literal.is_empty() || literal.iter().any(special) {
        return None;
    }
    let mut end = literal.to_vec();
    *end.last_mut()? = end.last()?.checked_add(1)?;
    Some(Predicate::Range { low: Some((Datum::Bytes(literal.to_vec()), true)), high: Some((Datum::Bytes(end), false)) })
}
