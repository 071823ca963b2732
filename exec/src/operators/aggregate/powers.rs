//! Products, skewness and kurtosis of values that were kept. The last two take two passes, for the means and for the distances from them:
//! powers of the values themselves would cancel each other out.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::datatypes::Float64Type;
use stoa_plan::AggregateFunction as F;

use super::calls::CallPlan;
use super::finish::{as_type, mismatch};
use super::rows::Collected;
use crate::{CancelToken, Result};

/// What is known of the values of a group.
#[derive(Clone, Copy, Default)]
struct Sums {
    count: f64,
    /// The sum, which becomes the mean between the passes; or the product.
    total: f64,
    /// Of the powers 2, 3 and 4 of the distances from the mean.
    powers: [f64; 3],
}

impl Sums {
    fn new(function: F) -> Sums {
        Sums { total: if function == F::Product { 1.0 } else { 0.0 }, ..Sums::default() }
    }

    #[inline]
    fn first_pass(&mut self, function: F, value: f64) {
        self.count += 1.0;
        self.total = if function == F::Product { self.total * value } else { self.total + value };
    }

    #[inline]
    fn second_pass(&mut self, value: f64) {
        let (distance, [squares, cubes, fourths]) = (value - self.total, self.powers);
        let square = distance * distance;
        self.powers = [squares + square, cubes + square * distance, fourths + square * square];
    }

    /// Skewness and kurtosis, the excess over that of the normal distribution, are those of a sample, adjusted for its size. There is none
    /// of equal values, nor of fewer than three and four.
    fn value(self, function: F) -> Option<f64> {
        let (n, [squares, cubes, fourths]) = (self.count, self.powers);
        match function {
            F::Product => (n > 0.0).then_some(self.total),
            F::Skewness => (n > 2.0 && squares > 0.0).then(|| n * (n - 1.0).sqrt() / (n - 2.0) * cubes / squares.powf(1.5)),
            _ => {
                let scale = (n - 1.0) / ((n - 2.0) * (n - 3.0));
                (n > 3.0 && squares > 0.0).then(|| scale * (n * (n + 1.0) * fourths / (squares * squares) - 3.0 * (n - 1.0)))
            }
        }
    }
}

/// 2 to the power of 256. Scaling by it is exact.
const SCALE: f64 = f64::from_bits((1023 + 256) << 52);

/// A mergeable state for the same functions, for values that cannot be kept.
#[derive(Clone, Copy, Default)]
pub(crate) struct Powers {
    /// As after the second pass.
    sums: Sums,
    /// A factor and an exponent of [`SCALE`]: the product of some values may overflow although that of all does not.
    product: (f64, i64),
}

impl Powers {
    pub(crate) fn of(value: f64) -> Powers {
        let powers = [if value.is_finite() { 0.0 } else { f64::NAN }; 3];
        Powers { sums: Sums { count: 1.0, total: value, powers }, product: normalized(value, 0) }
    }

    pub(crate) fn merged(self, other: Powers) -> Powers {
        let (a, b) = (self.sums, other.sums);
        if a.count == 0.0 || b.count == 0.0 {
            return if a.count == 0.0 { other } else { self };
        }
        let (count, distance) = (a.count + b.count, b.total - a.total);
        // The binomial expansion of the powers after adding `d` to each distance.
        let shifted = |sums: Sums, d: f64| {
            let ([squares, cubes, fourths], added) = (sums.powers, sums.count * d * d);
            [squares + added, cubes + d * (3.0 * squares + added), fourths + d * (4.0 * cubes + d * (6.0 * squares + added))]
        };
        let step = distance * b.count / count;
        let (left, right) = (shifted(a, -step), shifted(b, distance * a.count / count));
        let sums = Sums { count, total: a.total + step, powers: std::array::from_fn(|at| left[at] + right[at]) };
        Powers { sums, product: normalized(self.product.0 * other.product.0, self.product.1 + other.product.1) }
    }

    pub(crate) fn value(self, function: F) -> Option<f64> {
        let (factor, exponent) = self.product;
        // Six steps take any factor out of the range of DOUBLE.
        let total = (0..exponent.abs().min(6)).fold(factor, |total, _| if exponent > 0 { total * SCALE } else { total / SCALE });
        Sums { total, ..self.sums }.value(function)
    }
}

fn normalized(mut factor: f64, mut exponent: i64) -> (f64, i64) {
    while factor.is_finite() && factor != 0.0 && !(1.0 / SCALE..=SCALE).contains(&factor.abs()) {
        (factor, exponent) = if factor.abs() > 1.0 { (factor / SCALE, exponent + 1) } else { (factor * SCALE, exponent - 1) };
    }
    (factor, exponent)
}

/// The value of a function for some values.
pub(crate) fn of_values(function: F, values: &[f64]) -> Option<f64> {
    let mut sums = Sums::new(function);
    values.iter().for_each(|value| sums.first_pass(function, *value));
    if function != F::Product {
        sums.total /= sums.count;
        values.iter().for_each(|value| sums.second_pass(*value));
    }
    sums.value(function)
}

/// The value of a call for each group. The rows are read where they are, in the order in which they came.
pub(super) fn of_groups(call: &CallPlan, rows: &Collected, groups: usize, cancel: &CancelToken) -> Result<ArrayRef> {
    let (function, mut sums) = (call.function, vec![Sums::new(call.function); groups]);
    each(rows, cancel, |group, value| sums[group].first_pass(function, value))?;
    if function != F::Product {
        sums.iter_mut().for_each(|sums| sums.total /= sums.count);
        each(rows, cancel, |group, value| sums[group].second_pass(value))?;
    }
    as_type(Arc::new(sums.iter().map(|sums| sums.value(function)).collect::<Float64Array>()), call.ty)
}

/// Visits the values that are not NULL, each with its group.
fn each(rows: &Collected, cancel: &CancelToken, mut visit: impl FnMut(usize, f64)) -> Result<()> {
    for (ids, values) in rows.first_column() {
        cancel.check()?;
        let values = values.as_primitive_opt::<Float64Type>().ok_or_else(mismatch)?;
        match values.nulls() {
            None => ids.iter().zip(values.values()).for_each(|(id, value)| visit(*id as usize, *value)),
            Some(nulls) => nulls.valid_indices().for_each(|row| visit(ids[row] as usize, values.value(row))),
        }
    }
    Ok(())
}
