//! Distances and norms of vectors and of lists of floats.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, Float64Array, PrimitiveArray};
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type};
use stoa_kernels::distance::{self, Float, Metric};
use stoa_plan::DataType;
use stoa_plan::functions::NestedFunction;

use super::gather::{list_array, reserve_elements};
use super::lists::Lists;
use super::structs::column;
use crate::arguments::Arguments;
use crate::{Result, refused};

/// A function of the metric of two arguments, or of one argument with itself.
pub(super) fn measure(
    function: NestedFunction,
    call: &Arguments<'_>,
    metric: Metric,
    finish: impl Fn(f64) -> f64,
) -> Result<ArrayRef> {
    let mut results = metrics(function, call, metric)?;
    // Division by zero gives a negative NaN on some CPUs, which a node of an older release would sort first.
    results.iter_mut().for_each(|result| *result = if result.is_nan() { f64::NAN } else { finish(*result) });
    Ok(Arc::new(Float64Array::new(results.into(), call.nulls.clone())))
}

fn metrics(function: NestedFunction, call: &Arguments<'_>, metric: Metric) -> Result<Vec<f64>> {
    let sides = [Lists::of(call, 0)?, Lists::of(call, call.len() - 1)?];
    match sides[0].values.data_type() {
        Arrow::Float32 => typed_metrics::<Float32Type>(function.signature().name, call, metric, &sides),
        _ => typed_metrics::<Float64Type>(function.signature().name, call, metric, &sides),
    }
}

fn typed_metrics<P: ArrowPrimitiveType<Native: Float>>(
    name: &str,
    call: &Arguments<'_>,
    metric: Metric,
    sides: &[Lists; 2],
) -> Result<Vec<f64>> {
    let values = sides.each_ref().map(|side| side.values.as_primitive::<P>().values());
    let mut pairs: Vec<(&[_], &[_])> = vec![(&[], &[]); call.rows];
    for (row, pair) in pairs.iter_mut().enumerate().filter(|(row, _)| call.is_valid(*row)) {
        let (a, b) = (&values[0][sides[0].range(row)], &values[1][sides[1].range(row)]);
        if a.len() != b.len() {
            return refused(format!("{name} requires arrays of equal length, not {} and {}", a.len(), b.len()));
        }
        if sides.iter().any(|side| has_null(side, row)) {
            return refused(format!("{name} requires numbers, not null"));
        }
        *pair = if sides[0].is_column() { (a, b) } else { (b, a) };
    }
    let mut results = vec![0.0; call.rows];
    distance::measure(metric, &pairs, &mut results);
    Ok(results)
}

#[inline]
fn has_null(lists: &Lists, row: usize) -> bool {
    lists.element_nulls.as_ref().is_some_and(|nulls| {
        let range = lists.range(row);
        nulls.buffer().count_set_bits_offset(nulls.offset() + range.start, range.len()) < range.len()
    })
}

pub(super) fn normalize(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    fn scaled<P: ArrowPrimitiveType<Native: Float>>(
        lists: &Lists,
        squares: &[f64],
        round: impl Fn(f64) -> P::Native,
    ) -> ArrayRef {
        let mut values = lists.values.as_primitive::<P>().values().to_vec();
        for (row, norm) in squares.iter().map(|square| square.sqrt()).enumerate().filter(|(_, norm)| *norm != 0.0) {
            values[lists.range(row)].iter_mut().for_each(|value| *value = round((*value).into() / norm));
        }
        Arc::new(PrimitiveArray::<P>::new(values.into(), None))
    }
    let (lists, squares) = (Lists::new(&column(call, 0)?, true)?, metrics(NestedFunction::Normalize, call, Metric::Dot)?);
    reserve_elements(lists.values.len(), size_of::<f64>())?;
    let values = match lists.values.data_type() {
        Arrow::Float32 => scaled::<Float32Type>(&lists, &squares, |value| value as f32),
        _ => scaled::<Float64Type>(&lists, &squares, |value| value),
    };
    list_array(ty, lists.offsets, &values, call.nulls.clone())
}
