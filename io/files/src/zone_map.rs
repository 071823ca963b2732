//! Compares the bounds of files, row groups or pages with constants.
//!
//! A constant is never converted to the column's type, which could round it. Casts and comparisons are those of SQL expressions, so
//! a bound gives the same result as a row with that value.

use std::cmp::Ordering;

use arrow::array::{Array, ArrayRef, UInt64Array};
use arrow::datatypes::DataType as ArrowType;
use stoa_functions::{cast_value, compare, value_at};
use stoa_plan::{BinaryOp, DataType, Literal, Value};

/// For each part, whether one of its rows may pass; `None`: any may.
pub(crate) type Mask = Option<Vec<bool>>;

/// The bounds of an expression in each part.
pub(crate) struct ZoneMap {
    ty: DataType,
    /// The minimum and maximum, or NULL if unknown. They do not cover NaN.
    ranges: Vec<(Value, Value)>,
    nulls: Option<UInt64Array>,
}

impl ZoneMap {
    /// The zone map of a column. The arrays have the canonical Arrow type of `ty`.
    pub fn new(ty: DataType, min: &ArrayRef, max: &ArrayRef, nulls: Option<UInt64Array>) -> Option<ZoneMap> {
        Some(ZoneMap { ty, ranges: values(min)?.into_iter().zip(values(max)?).collect(), nulls })
    }

    /// The zone map after a CAST or, with `safe`, a TRY_CAST. `None` if the cast can reorder values, or fails for a bound.
    pub fn cast(self, to: DataType, safe: bool) -> Option<ZoneMap> {
        let from = self.ty;
        if !keeps_order(from, to) {
            return None;
        }
        if matches!((from, to), (DataType::Decimal { .. }, DataType::Float32)) {
            // The executor rounds twice here.
            return self.cast(DataType::Float64, safe)?.cast(to, safe);
        }
        let cast = |bound: Value| cast_value(bound, from, to, safe).ok();
        let ranges = self.ranges.into_iter().map(|(min, max)| cast(min).zip(cast(max))).collect::<Option<_>>()?;
        // TRY_CAST can add NULLs even if it succeeds for both bounds, as it does for NaN.
        Some(ZoneMap { ty: to, ranges, nulls: self.nulls.filter(|_| !safe) })
    }

    /// The parts in which `expression IS NULL` may be true.
    pub fn may_be_null(&self) -> Mask {
        Some(self.nulls.as_ref()?.iter().map(|nulls| nulls != Some(0)).collect())
    }

    /// The parts in which `expression op literal` may be true.
    pub fn may_satisfy(&self, op: BinaryOp, literal: &Literal) -> Mask {
        // NaN is greater than every number, so the maximum of floats excludes only equality.
        let has_max = !matches!(self.ty, DataType::Float32 | DataType::Float64);
        let (uses_max, holds): (bool, fn(Ordering) -> bool) = match op {
            BinaryOp::Eq => return self.may_contain(&[literal]),
            BinaryOp::Lt => (false, Ordering::is_lt),
            BinaryOp::LtEq => (false, Ordering::is_le),
            BinaryOp::Gt if has_max => (true, Ordering::is_gt),
            BinaryOp::GtEq if has_max => (true, Ordering::is_ge),
            _ => return None,
        };
        let literal = self.operand(literal)?;
        Some(
            self.ranges
                .iter()
                .map(|(min, max)| self.order(if uses_max { max } else { min }, &literal).is_none_or(holds))
                .collect(),
        )
    }

    /// The parts in which `expression IN (list)` may be true.
    pub fn may_contain(&self, list: &[&Literal]) -> Mask {
        let mut list: Vec<Literal> = list.iter().map(|literal| self.operand(literal)).collect::<Option<_>>()?;
        list.sort_by(|a, b| compare((&a.value, a.ty), (&b.value, b.ty)).unwrap_or(Ordering::Equal));
        let overlaps = |(min, max): &(Value, Value)| {
            let first = list.partition_point(|literal| self.order(min, literal).is_some_and(Ordering::is_gt));
            list.get(first).is_some_and(|literal| self.order(max, literal).is_none_or(Ordering::is_ge))
        };
        Some(self.ranges.iter().map(overlaps).collect())
    }

    /// A literal as rows are compared with it; `None` if the bounds cannot decide that comparison.
    fn operand(&self, literal: &Literal) -> Option<Literal> {
        let is_exact = |ty: DataType| ty.is_integer() || matches!(ty, DataType::Decimal { scale: 0.., .. });
        let value = match &literal.value {
            Value::Float(value) if value.is_nan() => return None,
            Value::Float(value) if literal.ty == DataType::Float32 => Value::Float(f64::from(*value as f32)),
            Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Float(_) | Value::Str(_) => literal.value.clone(),
            _ => return None,
        };
        let is_comparable = literal.ty.stored() == self.ty.stored() || (is_exact(literal.ty) && is_exact(self.ty));
        is_comparable.then_some(Literal { ty: literal.ty, value })
    }

    /// Compares a bound with a literal; `None` if the bound is unknown.
    fn order(&self, bound: &Value, literal: &Literal) -> Option<Ordering> {
        if matches!(bound, Value::Null) { None } else { compare((bound, self.ty), (&literal.value, literal.ty)).ok() }
    }
}

/// Whether a cast never puts a smaller value above a larger one.
pub(crate) fn keeps_order(from: DataType, to: DataType) -> bool {
    from == to || (from.is_numeric() && to.is_numeric()) || (from == DataType::Date && to == DataType::Timestamp)
}

/// The elements of an array of bounds, with NULL in place of NaN.
fn values(bounds: &ArrayRef) -> Option<Vec<Value>> {
    // `value_at` would widen each integer separately.
    let ty = if bounds.data_type().is_signed_integer() { &ArrowType::Int64 } else { bounds.data_type() };
    let bounds = arrow::compute::cast(bounds, ty).ok()?;
    let value = |at: usize| match value_at(&bounds, at).ok()? {
        Value::Float(value) if value.is_nan() => Some(Value::Null),
        value => Some(value),
    };
    (0..bounds.len()).map(value).collect()
}
