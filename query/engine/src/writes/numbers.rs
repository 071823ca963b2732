//! Numbers of sequences for the columns that have them.

use std::ops::RangeInclusive;

use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch};
use arrow::compute::{cast, max, min};
use arrow::datatypes::DataType;
use stoa_columnstore::{Computed, TableDef};
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::CancelToken;
use stoa_exec::write::internal::{as_integers, id_collision};
use stoa_exec::write::{IdColumn, IdDemand, IdRange, id_columns};
use stoa_plan::write::IdRule;

use super::Writes;
use crate::{Error, Result, SequenceAccess};

/// An [`IdDemand`] with both bounds of the explicit values.
struct Request {
    missing: u64,
    explicit: Option<RangeInclusive<i64>>,
}

fn bounds(ids: &ArrayRef) -> Result<Option<RangeInclusive<i64>>> {
    let ids = as_integers(ids)?;
    Ok(min(&ids).zip(max(&ids)).map(|(smallest, largest)| smallest..=largest))
}

/// Whether a column is AUTO_INCREMENT, as opposed to SERIAL, an identity column or one that defaults to `nextval`.
fn is_auto_increment(def: &TableDef, ordinal: usize) -> bool {
    matches!(def.computed(ordinal), Some(Computed::Numbered { zero: true, .. }))
}

/// The ordinals of the AUTO_INCREMENT columns in a SET list. As in PostgreSQL, an update does not advance any other sequence.
pub(super) fn assigned_ids(def: &TableDef, assigned: &[String]) -> Vec<usize> {
    assigned.iter().filter_map(|name| def.ordinal(name)).filter(|ordinal| is_auto_increment(def, *ordinal)).collect()
}

/// Advances the sequence of a column past the values that an update assigns.
pub(crate) fn pass(writes: &Writes, def: &TableDef, ordinal: usize, ids: &ArrayRef, cancel: &CancelToken) -> Result<()> {
    serve(writes, def, ordinal, &Request { missing: 0, explicit: bounds(ids)? }, cancel).map(drop)
}

/// Generates the missing values of an auto-increment column, and advances its sequence past the others.
pub(super) fn filled(
    writes: &Writes,
    def: &TableDef,
    ordinal: usize,
    values: &ArrayRef,
    cancel: &CancelToken,
) -> Result<ArrayRef> {
    let given = IdColumn::new(values, session_rule(writes, declared_rule(def, ordinal)))?;
    let explicit = if given.demand.largest.is_some() { bounds(values)? } else { None };
    let range = serve(writes, def, ordinal, &Request { missing: given.demand.missing, explicit }, cancel)?;
    if given.demand.missing == 0 && given.demand.largest.is_some() {
        writes.cx().diagnostics.current().explicit_id = given.last;
    }
    Ok(given.filled(&range, 0)?)
}

/// Skips the reserved ids of a column, so that repeated attempts cross a run of used ids in growing steps.
pub(crate) fn discard(writes: &Writes, def: &TableDef, ordinal: usize) {
    if let Some(sequence) = def.computed(ordinal).and_then(Computed::sequence) {
        writes.numbering().discard_numbers(sequence);
    }
}

/// Prepares the next attempt after the error of a leaf, whose conflict may be a generated id that is in use.
pub(super) fn prepare_restart(writes: &Writes, def: &TableDef, error: &Error) {
    if error.cause() == Cause::RowChanged {
        let allocated = writes.cx().diagnostics.current().allocated.clone();
        for (ordinal, _) in allocated {
            discard(writes, def, ordinal);
        }
    }
}

/// Prepares the next attempt of an upsert whose generated id is in use, and returns the error that causes it.
pub(super) fn restart(writes: &Writes, def: &TableDef, ordinal: usize, id: i64) -> Error {
    discard(writes, def, ordinal);
    let (collision, mut diagnostics) = (id_collision(def, ordinal, id), writes.cx().diagnostics.current());
    // The copy of a client's stream keeps its ids, so a restart does not help it.
    if diagnostics.collided_id.replace(id) == Some(id) {
        return Failure::new(FailureKind::DuplicateKey, collision.message).into();
    }
    diagnostics.generated.clear();
    collision.into()
}

/// Corrects the insert id after an upsert: values that were generated for rows that it skipped or turned into updates do not count.
pub(crate) struct WrittenIds {
    /// The AUTO_INCREMENT column, until a generated value was written.
    ordinal: Option<usize>,
    generated: Vec<RangeInclusive<i64>>,
}

impl WrittenIds {
    /// To be called after the statement has generated its values.
    pub fn begin(writes: &Writes, def: &TableDef) -> WrittenIds {
        let ordinal = id_columns(def).next();
        let generated = ordinal.map(|_| {
            let mut diagnostics = writes.cx().diagnostics.current();
            diagnostics.explicit_id = None;
            std::mem::take(&mut diagnostics.generated)
        });
        WrittenIds { ordinal, generated: generated.unwrap_or_default() }
    }

    pub fn push(&mut self, writes: &Writes, written: &RecordBatch) -> Result<()> {
        let Some(ordinal) = self.ordinal else { return Ok(()) };
        let ids = as_integers(written.column(ordinal))?;
        let mut diagnostics = writes.cx().diagnostics.current();
        for id in ids.iter().flatten() {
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

/// The rule of an auto-increment column for which a statement supplies values, without NO_AUTO_VALUE_ON_ZERO.
pub(super) fn declared_rule(def: &TableDef, ordinal: usize) -> IdRule {
    if is_auto_increment(def, ordinal) { IdRule::IfNullOrZero } else { IdRule::IfNull }
}

/// A rule under the session's `sql_mode`.
pub(super) fn session_rule(writes: &Writes, rule: IdRule) -> IdRule {
    if rule == IdRule::IfNullOrZero && writes.cx().variables.effective().stores_zero_ids { IdRule::IfNull } else { rule }
}

/// Advances the sequence of a column past its explicit values, and takes the missing ones.
pub(super) fn allocate(
    writes: &Writes,
    def: &TableDef,
    ordinal: usize,
    demand: IdDemand,
    cancel: &CancelToken,
) -> Result<IdRange> {
    let request = Request { missing: demand.missing, explicit: demand.largest.map(|largest| i64::MIN..=largest) };
    serve(writes, def, ordinal, &request, cancel)
}

fn serve(writes: &Writes, def: &TableDef, ordinal: usize, request: &Request, cancel: &CancelToken) -> Result<IdRange> {
    let Some(sequence) = def.computed(ordinal).and_then(Computed::sequence) else { return Ok(IdRange::default()) };
    let column = &def.columns[ordinal];
    let named = |what: String| format!("table '{}', column '{}': {what}", def.name, column.name);
    let series = if is_auto_increment(def, ordinal) { writes.cx().variables.effective().id_series } else { [1, 1] };
    let range = take(writes, sequence, &column.ty, request, series, cancel).map_err(|error| match error {
        // Concurrent DDL may have dropped the sequence with its column.
        _ if writes.store().table(&def.name).is_none_or(|now| now.version() != def.version()) => {
            stoa_columnstore::Error::Altered(def.name.clone()).into()
        }
        Error::Invalid(what) => Error::Invalid(named(what)),
        Error::Known(cause, what) => Error::Known(cause, named(what)),
        other => other,
    })?;
    let mut diagnostics = writes.cx().diagnostics.current();
    if let Some(explicit) = &request.explicit {
        // A later row may name an id that the statement has generated, and is then meant to conflict.
        let is_apart = |ids: &IdRange| *explicit.end() < ids.first || ids.last() < Some(*explicit.start());
        diagnostics.allocated.retain(|(column, ids)| *column != ordinal || is_apart(ids));
    }
    if let Some(last) = range.last() {
        diagnostics.generated.push(range.first..=last);
        diagnostics.allocated.push((ordinal, range));
    }
    Ok(range)
}

/// Calls `nextval` for each row of a column. Unlike [`allocate`], it needs a privilege on the sequence and sets no insert id.
pub(super) fn next_values(writes: &Writes, sequence: &str, ty: &DataType, rows: u64, cancel: &CancelToken) -> Result<IdRange> {
    if rows == 0 {
        return Ok(IdRange::default());
    }
    writes.numbering().check_sequence(sequence, SequenceAccess::Advance)?;
    take(writes, sequence, ty, &Request { missing: rows, explicit: None }, [1, 1], cancel)
}

/// Takes values of the series `offset + n * step`. Any `step` consecutive numbers contain one.
fn take(
    writes: &Writes,
    sequence: &str,
    ty: &DataType,
    request: &Request,
    [step, offset]: [i64; 2],
    cancel: &CancelToken,
) -> Result<IdRange> {
    writes.transactions().check_writable(sequence)?;
    if request.missing == 0 && request.explicit.is_none() {
        return Ok(IdRange::default());
    }
    let taken = writes.numbering().take_numbers(
        sequence,
        (request.missing as i64).saturating_mul(step),
        request.explicit.as_ref(),
        cancel,
    )?;
    let skipped = (offset - taken.first % step).rem_euclid(step);
    let first = taken.first.saturating_add(skipped.saturating_mul(taken.increment));
    let range = IdRange { first, increment: taken.increment.saturating_mul(step), count: request.missing };
    if let Some(last) = range.last() {
        if !cast(&Int64Array::from(vec![range.first, last]), ty).is_ok_and(|ends| ends.null_count() == 0) {
            let what = format!("the next value of sequence '{sequence}', {last}, is out of range");
            return Err(Error::Known(Cause::OutOfRange, what));
        }
        writes.numbering().note_numbers(sequence, last);
    }
    Ok(range)
}
