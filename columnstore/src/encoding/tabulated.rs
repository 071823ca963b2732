//! Function predicates on bit-packed integers with a small range, such as `month(day) = 2`.
//!
//! The range serves as a dictionary: the function is evaluated once for each of its values, and rows are filtered by their packed codes.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::buffer::Buffer;
use stoa_kernels::mask;

use super::body::{Body, FilterPlan};
use super::condition::{Condition, Kind};
use super::entries::EntrySet;
use super::residual::{Frame, Integer, value};
use super::values::fixed_array;
use super::{EncodedColumn, PreparedPredicate};
use crate::Datum;

/// The largest range.
const MAX_VALUES: usize = 1 << 15;
/// The function is tabulated once it has been asked about this many rows per value. Selective scans therefore never pay for a table.
const ROWS_PER_VALUE: usize = 4;

/// The state for one predicate and segment.
#[derive(Debug, Default)]
pub(crate) struct Tabulation {
    rows: AtomicUsize,
    /// `None` if the function failed, possibly for a value that no row has.
    table: OnceLock<Option<PreparedPredicate>>,
}

impl Tabulation {
    /// The tabulated predicate, if it has been built.
    pub(crate) fn get(&self) -> Option<&PreparedPredicate> {
        self.table.get()?.as_ref()
    }

    /// Counts the rows of a mask, and returns a faster form of `prepared` if that pays. `max` is the largest value of the column.
    pub(crate) fn offer(
        &self,
        column: &EncodedColumn,
        max: &Datum,
        prepared: &PreparedPredicate,
        words: &[u64],
    ) -> Option<&PreparedPredicate> {
        let (Body::BitPacked(body), Condition::Function(_), Datum::Int(max)) = (&column.current().body, &prepared.condition, max)
        else {
            return None;
        };
        if self.table.get().is_none() {
            let last = max.checked_sub(body.frame.base)? / i128::from(body.frame.divisor);
            let (values, rows) = (usize::try_from(last).ok().filter(|last| *last < MAX_VALUES)? + 1, mask::popcount(words));
            if self.rows.fetch_add(rows, Ordering::Relaxed) + rows >= values * ROWS_PER_VALUE {
                // Evaluated outside the lock, because a function may yield to the scheduler.
                let table = tabulate(column, &body.frame, values, prepared);
                self.table.get_or_init(|| table);
            }
        }
        self.get()
    }
}

fn tabulate(column: &EncodedColumn, frame: &Frame, values: usize, prepared: &PreparedPredicate) -> Option<PreparedPredicate> {
    fn range<T: Integer>(frame: &Frame, values: usize) -> Buffer {
        Buffer::from_vec((0..values as u64).map(|residual| value(frame, residual)).collect::<Vec<T>>())
    }
    let buffer = match column.kind {
        Kind::Int { bytes: 1, .. } => range::<i8>(frame, values),
        Kind::Int { bytes: 2, .. } => range::<i16>(frame, values),
        Kind::Int { bytes: 4, .. } => range::<i32>(frame, values),
        Kind::Int { bytes: 8, .. } => range::<i64>(frame, values),
        Kind::Int { bytes: 16, .. } => range::<i128>(frame, values),
        _ => return None,
    };
    let entries = fixed_array(&column.ty, buffer, values, None).ok()?;
    let set = EntrySet::evaluate(&prepared.condition, &entries, column.null_count() > 0).ok()?;
    Some(PreparedPredicate { plan: FilterPlan::Entries(set), kernel: "lookup table", ..prepared.clone() })
}
