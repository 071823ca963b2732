//! Predicates on stored floats that include NaNs.
//!
//! Storage keeps the bits of a float and uses the IEEE 754 total order, in which NaNs differ and lie beyond both infinities. A zone map
//! therefore shows whether a segment has a NaN on which storage and SQL could disagree. Only such segments are decoded and compared here.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use stoa_columnstore::predicate::ValueFunction;
use stoa_columnstore::{Datum, Predicate, Zone};
use stoa_functions::floats::sort_key;
use stoa_functions::masks::bits_of;
use stoa_kernels::elementwise;

/// The predicate that gives SQL's answer on a column with this zone map. NaN constants must be canonical, as [`super::datum`] makes them.
pub(crate) fn in_sql_order<'a>(predicate: &'a Predicate, zone: &Zone) -> Cow<'a, Predicate> {
    // Positive NaNs already compare correctly with numbers.
    let differs = zone.min.as_ref().is_some_and(is_nan) || (zone.max.as_ref().is_some_and(is_nan) && has_nan(predicate));
    if differs && let Some(function) = as_function(predicate) { Cow::Owned(function) } else { Cow::Borrowed(predicate) }
}

fn is_nan(datum: &Datum) -> bool {
    matches!(datum, Datum::Float(value) if value.is_nan())
}

fn has_nan(predicate: &Predicate) -> bool {
    match predicate {
        Predicate::Range { low, high } => low.iter().chain(high).any(|(bound, _)| is_nan(bound)),
        Predicate::NotEqual(value) => is_nan(value),
        Predicate::In(values) => values.iter().any(is_nan),
        Predicate::IsNull | Predicate::IsNotNull | Predicate::KeySet(_) | Predicate::Function(_) => false,
    }
}

/// `None` if the predicate does not compare floats.
fn as_function(predicate: &Predicate) -> Option<Predicate> {
    let key_of = |datum: &Datum| if let Datum::Float(value) = datum { Some(sort_key(*value)) } else { None };
    Some(match predicate {
        Predicate::Range { low, high } => {
            let low = low.as_ref().map_or(Some(i64::MIN), |(bound, included)| Some(key_of(bound)? + i64::from(!*included)))?;
            let high = high.as_ref().map_or(Some(i64::MAX), |(bound, included)| Some(key_of(bound)? - i64::from(!*included)))?;
            on_keys(predicate, move |key| (low <= key) & (key <= high))
        }
        Predicate::NotEqual(value) => {
            let other = key_of(value)?;
            on_keys(predicate, move |key| key != other)
        }
        Predicate::In(values) => {
            let mut keys = values.iter().map(key_of).collect::<Option<Vec<i64>>>()?;
            keys.sort_unstable();
            on_keys(predicate, move |key| keys.binary_search(&key).is_ok())
        }
        Predicate::IsNull | Predicate::IsNotNull | Predicate::KeySet(_) | Predicate::Function(_) => return None,
    })
}

fn on_keys(original: &Predicate, passes: impl Fn(i64) -> bool + Send + Sync + 'static) -> Predicate {
    let function = move |array: &ArrayRef| -> stoa_columnstore::Result<BooleanArray> {
        let doubles = cast(array, &DataType::Float64)?;
        let values: &[f64] = doubles.as_primitive::<Float64Type>().values();
        let mut words = vec![0; values.len().div_ceil(64)];
        elementwise::test(values, &mut words, |value| passes(sort_key(value)));
        Ok(BooleanArray::new(bits_of(words, values.len()), doubles.nulls().cloned()))
    };
    Predicate::Function(ValueFunction { description: original.to_string(), function: Arc::new(function) })
}
