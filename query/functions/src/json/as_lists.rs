//! List functions of JSON arrays: the arrays are read as lists, and the result of the list kernel is written as JSON.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Float64Builder};
use arrow::datatypes::Int64Type;
use stoa_plan::DataType;
use stoa_plan::functions::{Function, NestedFunction, Takes};

use super::{Kind, Value, double, elements_of};
use crate::arguments::{Argument, Arguments};
use crate::nested::strings::substrings;
use crate::nested::{list_array, reserve_elements};
use crate::{Result, masks, refused, to_json_text};

pub(super) fn evaluate(function: NestedFunction, call: &Arguments<'_>) -> Result<ArrayRef> {
    use NestedFunction as F;
    let mut arguments = Vec::new();
    for (at, parameter) in function.signature().parameters.iter().enumerate().take(call.len()) {
        let (given, is_column) = (call.argument(at), call.is_column(at));
        let mut own = Arguments::new(std::slice::from_ref(given), given.array().len(), false);
        own.nulls = call.nulls.clone().filter(|_| is_column);
        let array = match parameter.takes {
            Takes::List => documents(&own, matches!(function, F::ListSort | F::ListDistinct | F::ListReverse | F::ListSlice))?,
            Takes::Numbers | Takes::Doubles | Takes::Vector => numbers(function, &own)?,
            _ => given.array().clone(),
        };
        arguments.push(if is_column { Argument::Column(array) } else { Argument::Constant(array) });
    }
    if function == F::ListDistinct {
        arguments.push(Argument::Constant(Arc::new(BooleanArray::from(vec![true]))));
    }
    let result = crate::evaluate(Function::Nested(function), &arguments, call.rows)?;
    if result.data_type().is_nested() { to_json_text(&result) } else { Ok(result) }
}

/// The smallest element, or the largest where the second argument is not 0.
pub(crate) fn extreme_element(call: &Arguments<'_>) -> Result<ArrayRef> {
    let largest = call.values::<Int64Type>(1);
    if call.is_column(1) {
        let rows = masks::passing(call.array(1).as_primitive::<Int64Type>().values(), |largest| largest != 0);
        return masks::replaced(&evaluate(NestedFunction::ListMin, call)?, &rows, &evaluate(NestedFunction::ListMax, call)?);
    }
    evaluate(if largest.at(0) == 0 { NestedFunction::ListMin } else { NestedFunction::ListMax }, call)
}

/// Lists of JSON elements. If `lenient`, a document that is not an array has no elements.
fn documents(arrays: &Arguments<'_>, lenient: bool) -> Result<ArrayRef> {
    let lists = substrings(arrays, |_, text, parts| {
        for element in if lenient { Value::of(text).elements() } else { elements_of(text)? } {
            parts.push((element.kind() != Kind::Null).then(|| element.range()))?;
        }
        Ok(true)
    })?;
    let (_, offsets, values, nulls) = lists.as_list::<i32>().clone().into_parts();
    list_array(DataType::list(DataType::Json), offsets.into_inner(), &values, nulls)
}

fn numbers(function: NestedFunction, arrays: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, rows) = (arrays.texts(0), (0..arrays.rows).filter(|row| arrays.is_valid(*row)));
    let most = rows.map(|row| memchr::memchr_iter(b',', texts.at(row).as_bytes()).count() + 1).sum();
    reserve_elements(most, size_of::<f64>())?;
    let (mut offsets, mut values) = (vec![0], Float64Builder::with_capacity(most));
    for row in 0..arrays.rows {
        let text = if arrays.is_valid(row) { texts.at(row) } else { "[]" };
        crate::budget::spend(text.len())?;
        for element in elements_of(text)? {
            match double(element) {
                Some(number) => values.append_value(number),
                None if element.kind() == Kind::Null => values.append_null(),
                None => return refused(format!("{} requires numbers, not {:.60}", function.signature().name, element.text())),
            }
        }
        offsets.push(crate::nested::offset(values.values_slice().len())?);
    }
    let values: ArrayRef = Arc::new(values.finish());
    list_array(DataType::list(DataType::Float64), offsets.into(), &values, arrays.nulls.clone())
}
