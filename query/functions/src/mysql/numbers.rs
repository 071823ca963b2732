//! Domain checks, shifts and `INTERVAL()`.

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int64Type, UInt64Type};

use crate::arguments::Arguments;
use crate::{Result, overflow};

/// Scans without branches, including the slots of NULLs, so that the usual batch is passed on as it is.
fn holds_for_all(arguments: &Arguments<'_>, holds: impl Fn(f64) -> bool) -> bool {
    let values = arguments.values::<Float64Type>(0);
    (0..arguments.rows).fold(true, |all, row| all & holds(values.at(row)))
}

pub(super) fn null_unless(arguments: &Arguments<'_>, holds: impl Fn(f64) -> bool + Copy) -> Result<ArrayRef> {
    if holds_for_all(arguments, holds) {
        return Ok(arguments.array(0).clone());
    }
    let values = arguments.values::<Float64Type>(0);
    arguments.compute_some::<Float64Type>(|row| Ok(holds(values.at(row)).then_some(values.at(row))))
}

pub(super) fn finite(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.values::<Float64Type>(0);
    if (0..arguments.rows).any(|row| !values.at(row).is_finite() && arguments.is_valid(row)) {
        return overflow("DOUBLE value is out of range");
    }
    Ok(arguments.array(0).clone())
}

pub(super) fn shift(arguments: &Arguments<'_>, shift: impl Fn(u64, u32) -> Option<u64>) -> Result<ArrayRef> {
    let (bits, counts) = (arguments.values::<Int64Type>(0), arguments.values::<Int64Type>(1));
    arguments
        .compute::<UInt64Type>(|row| shift(bits.at(row) as u64, u32::try_from(counts.at(row)).unwrap_or(u32::MAX)).unwrap_or(0))
}

pub(super) fn interval(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values: Vec<_> = (0..arguments.len()).map(|at| arguments.values::<Float64Type>(at)).collect();
    arguments.compute::<Int64Type>(|row| {
        let is_reached = |at: &usize| !arguments.is_present(*at, row) || values[*at].at(row) <= values[0].at(row);
        if arguments.is_present(0, row) { (1..values.len()).take_while(is_reached).count() as i64 } else { -1 }
    })
}
