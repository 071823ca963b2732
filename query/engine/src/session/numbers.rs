//! Numbers of sequences for the columns that have them.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{Computed, TableDef};
use stoa_error::Cause;
use stoa_exec::CancelToken;

use super::Session;
use crate::{Error, Result};

/// New rows with numbers where a column that is numbered has none. Numbers that are given are passed by the sequence.
pub(super) fn fill(session: &Session, def: &TableDef, rows: &RecordBatch, cancel: &CancelToken) -> Result<RecordBatch> {
    let mut columns = rows.columns().to_vec();
    for (ordinal, column) in columns.iter_mut().enumerate() {
        if let Some(Computed::Numbered { sequence, zero }) = def.computed(ordinal) {
            let named = |what: String| format!("table '{}', column '{}': {what}", def.name, def.columns[ordinal].name);
            *column = numbered(session, (sequence, *zero), column, cancel).map_err(|error| match error {
                // Concurrent DDL may have dropped the sequence with its column.
                _ if session.store.table(&def.name).is_none_or(|now| now.version() != def.version()) => {
                    stoa_columnstore::Error::Altered(def.name.clone()).into()
                }
                Error::Invalid(what) => Error::Invalid(named(what)),
                Error::Known(cause, what) => Error::Known(cause, named(what)),
                other => other,
            })?;
        }
    }
    Ok(RecordBatch::try_new(rows.schema(), columns).map_err(stoa_exec::Error::from)?)
}

/// Corrects the insert id after an upsert: values that were generated for rows that it skipped or turned into updates do not count.
pub(super) struct WrittenIds {
    /// The AUTO_INCREMENT column, until a generated value was written.
    ordinal: Option<usize>,
    generated: Vec<std::ops::RangeInclusive<i64>>,
}

impl WrittenIds {
    /// To be called after the statement has generated its values.
    pub fn begin(session: &Session, def: &TableDef) -> WrittenIds {
        let ordinal = (0..def.columns.len()).find(|ordinal| matches!(def.computed(*ordinal), Some(Computed::Numbered { .. })));
        let generated = ordinal.map(|_| {
            let mut diagnostics = session.diagnostics.lock();
            diagnostics.explicit_id = None;
            std::mem::take(&mut diagnostics.generated)
        });
        WrittenIds { ordinal, generated: generated.unwrap_or_default() }
    }

    pub fn push(&mut self, session: &Session, written: &RecordBatch) -> Result<()> {
        let Some(ordinal) = self.ordinal else { return Ok(()) };
        let ids = cast(written.column(ordinal), &DataType::Int64).map_err(stoa_exec::Error::from)?;
        let mut diagnostics = session.diagnostics.lock();
        for id in ids.as_primitive::<Int64Type>().iter().flatten() {
            if self.generated.iter().any(|range| range.contains(&id)) {
                diagnostics.generated.push(id..=id);
                self.ordinal = None;
                break;
            }
            diagnostics.explicit_id = Some(id);
        }
        Ok(())
    }
}

fn numbered(session: &Session, (sequence, zero): (&str, bool), column: &ArrayRef, cancel: &CancelToken) -> Result<ArrayRef> {
    session.check_writable(sequence)?;
    // What is too large for the numbers of a sequence becomes NULL, and is above all of them.
    let given = cast(column, &DataType::Int64).map_err(stoa_exec::Error::from)?;
    let given = given.as_primitive::<Int64Type>();
    let zero = zero && !session.state.lock().variables.effective.stores_zero_ids;
    let is_missing = |row: usize| column.is_null(row) || (zero && given.is_valid(row) && given.value(row) == 0);
    let missing: BooleanArray = (0..column.len()).map(|row| Some(is_missing(row))).collect();
    let above = (0..column.len()).filter(|row| !missing.value(*row) && given.is_valid(*row)).map(|row| given.value(row)).max();
    let count = missing.true_count() as i64;
    if count == 0 {
        if above.is_some() {
            session.diagnostics.lock().explicit_id = given.iter().next_back().flatten();
            session.take_numbers(sequence, 0, above, cancel)?;
        }
        return Ok(column.clone());
    }
    let taken = session.take_numbers(sequence, count, above, cancel)?;
    let mut place = 0;
    let numbers = missing.values().iter().map(|missing| {
        let number = taken.first + place * taken.increment;
        place += i64::from(missing);
        missing.then_some(number)
    });
    let numbers: ArrayRef = Arc::new(numbers.collect::<Int64Array>());
    let checked = CastOptions { safe: false, ..CastOptions::default() };
    let last = taken.first + (count - 1) * taken.increment;
    let numbers = cast_with_options(&numbers, column.data_type(), &checked);
    let too_large = || format!("the next value of sequence '{sequence}', {last}, is out of range");
    let numbers = numbers.map_err(|_| Error::Known(Cause::OutOfRange, too_large()))?;
    session.note_numbers(sequence, last);
    session.diagnostics.lock().generated.push(taken.first..=last);
    Ok(arrow::compute::kernels::zip::zip(&missing, &numbers, column).map_err(stoa_exec::Error::from)?)
}
