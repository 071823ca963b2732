//! Sequences: numbers that never come twice, for columns and for `nextval`.
//!
//! A sequence is a table of one row, with the last number that was taken. So it is as durable, replicated and backed up as the rows that
//! have its numbers. Numbers are taken by transactions of their own, and in ranges that double, so that most statements need none: what is
//! left of a range when the process ends, or the definitions of a cluster change, is a gap. On a cluster, a range is held under a [`lease`].

mod set_value;

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Instant;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{TableName, qualified, relative};
use stoa_sql::{NumberCall, Statement, quote_identifier};

use super::compile::compile_update;
use super::{Writes, run};
use crate::names::kinds::no_sequence;
use crate::names::temporary;
use crate::sequence_ranges::lease::ALL_VALUES;
use crate::sequence_ranges::{Numbers, Sequences, Taken};
use crate::store::existing;
use crate::{Error, Outcome, Result, SequenceAccess, Store, is_sequence, writable};

/// Takes values from sequences for a session.
pub(crate) struct Numbering<'a> {
    pub(super) writes: &'a Writes,
}

impl Numbering<'_> {
    /// Checks an explicit call of `nextval` or `setval`.
    pub(crate) fn check_sequence(&self, name: &str, access: SequenceAccess) -> Result<()> {
        self.writes.transactions().check_writable(name)?;
        self.writes.store().deployment().check_sequence(name, access)
    }

    /// The name in the catalog of the sequence that a call names. `db.s` is in another database, unless a sequence has that very name.
    pub(super) fn resolve<'n>(&self, name: &'n str) -> Cow<'n, str> {
        match name.split_once('.') {
            Some((database, table))
                if TableName::decode(name).database.is_none() && self.writes.store().table(name).is_none() =>
            {
                let qualified = qualified(database.trim_matches('"'), table.trim_matches('"'));
                relative(&qualified, self.writes.store().database_name()).to_owned().into()
            }
            _ => name.into(),
        }
    }

    /// What a call about sequences gives.
    pub(crate) fn number(&self, call: &NumberCall, cancel: &CancelToken) -> Result<i64> {
        let not_yet =
            |what: String| Error::Invalid(format!("{what} has no current value: nextval was not called in this session"));
        match call {
            NumberCall::Next(name) => {
                let name = &self.resolve(name);
                self.check_sequence(name, SequenceAccess::Advance)?;
                let number = self.take_numbers(name, 1, None, cancel)?.first;
                self.note_numbers(name, number);
                Ok(number)
            }
            NumberCall::Current(name) => {
                let name = &self.resolve(name);
                existing(self.writes.store(), name).map_err(|_| no_sequence(name))?;
                self.writes
                    .numbers
                    .lock()
                    .by_sequence
                    .get(&self.session_key(name))
                    .copied()
                    .ok_or_else(|| not_yet(format!("currval('{name}')")))
            }
            NumberCall::Set { name, value, called } => self.set_number(&self.resolve(name), *value, *called, cancel),
            NumberCall::Last => self.writes.numbers.lock().last.ok_or_else(|| not_yet("lastval()".to_owned())),
            NumberCall::LastInsertId => Ok(self.writes.cx().diagnostics.last_insert_id()),
        }
    }

    /// Remembers numbers that a column got.
    pub(super) fn note_numbers(&self, sequence: &str, last: i64) {
        let mut numbers = self.writes.numbers.lock();
        numbers.last = Some(last);
        numbers.by_sequence.insert(self.session_key(sequence), last);
    }

    /// The same text for the plain and the qualified name of a sequence.
    fn session_key(&self, sequence: &str) -> String {
        let (database, table) = TableName::decode(sequence).resolve(self.writes.store().database_name());
        qualified(database, table).to_lowercase()
    }

    /// Takes consecutive numbers above the `explicit` values of a statement. Afterwards, no coordinator generates any of those values.
    pub(super) fn take_numbers(
        &self,
        sequence: &str,
        count: i64,
        explicit: Option<&RangeInclusive<i64>>,
        cancel: &CancelToken,
    ) -> Result<Numbers> {
        // A renewal also serves the statements that queued for the mutex before it.
        let (arrived, above) = (Instant::now(), explicit.map(|values| *values.end()));
        let shared = Sequences::of(self.writes.store(), sequence);
        let mut taken = shared.lock();
        self.revalidate(sequence, &mut taken, cancel)?;
        taken.pass(above);
        let has_leaves = self.writes.store().deployment().has_leaves();
        taken.import.note(above.filter(|_| has_leaves && count == 0));
        // Explicit values only need to know that no other coordinator has set the sequence back.
        let needs_lease = || has_leaves && (count > 0 || self.shares_sequence(sequence));
        if taken.suffices(count, above) && !taken.lease.covers(arrived) && needs_lease() {
            self.renew(sequence, &mut taken, count, cancel)?;
        }
        if !taken.suffices(count, above) {
            taken.ahead = (taken.ahead * 2).clamp(1, MOST_AHEAD);
            let wanted = count.max(taken.ahead).max(taken.import.lookahead(taken.max) / taken.increment.max(1));
            match self.reserve(sequence, &mut taken, wanted, explicit, cancel) {
                // Near the largest BIGINT there is no room to reserve ahead.
                Err(error) if error.cause() == Cause::Overflow => self.reserve(sequence, &mut taken, count, explicit, cancel)?,
                reserved => reserved?,
            }
            if taken.left < count {
                return Err(Error::Invalid(format!("sequence '{sequence}' has reached its MAXVALUE")));
            }
        }
        let (numbers, delay) = (taken.give(count), explicit.map(|values| taken.lease.delay(values, Instant::now())));
        drop(taken);
        delay
            .filter(|delay| !delay.is_zero() && self.shares_sequence(sequence))
            .map_or(Ok(()), |delay| crate::wait(delay, cancel))?;
        Ok(numbers)
    }

    /// Whether another coordinator can hold a range.
    fn shares_sequence(&self, sequence: &str) -> bool {
        self.writes.store().deployment().has_other_coordinators() && !temporary::is_temporary(sequence)
    }

    fn definitions_version(&self) -> u64 {
        self.writes.store().plan_basis().map_or(0, |basis| basis.definitions)
    }

    /// Discards the rest of this process's range.
    pub(super) fn discard_numbers(&self, sequence: &str) {
        Sequences::of(self.writes.store(), sequence).lock().discard();
    }

    /// After DDL, discards a range unless it is still the last one of the same sequence. On a cluster, another coordinator could have
    /// reserved the same range from a restored copy.
    fn revalidate(&self, sequence: &str, taken: &mut Taken, cancel: &CancelToken) -> Result<()> {
        let definitions = self.definitions_version();
        if taken.definitions == definitions {
            return Ok(());
        }
        let identity = self.writes.store().table(sequence).map_or(0, |def| def.identity());
        let is_same = identity == taken.identity;
        let may_continue = is_same && identity != 0 && taken.left > 0 && !self.writes.store().deployment().has_leaves();
        let last = taken.next.saturating_add((taken.left - 1).saturating_mul(taken.increment));
        if !may_continue || self.update_sequence(sequence, ADVANCE, [i64::MIN, 0], vec![], cancel)?.0.last != last {
            *taken = Taken { identity, ahead: if is_same { taken.ahead } else { 0 }, ..Taken::default() };
        }
        taken.definitions = definitions;
        Ok(())
    }

    /// Renews the lease, and discards the range if another coordinator has changed the sequence.
    fn renew(&self, sequence: &str, taken: &mut Taken, count: i64, cancel: &CancelToken) -> Result<()> {
        let requested = Instant::now();
        let stored = match SequenceRow::read(&self.writes.cx().store, sequence, Some(taken.increment), cancel) {
            Err(error) if error.is_altered() => None,
            row => row?.map(|row| row.last),
        };
        if stored < taken.lease.written || taken.definitions != self.definitions_version() {
            // It may have been set back or replaced, so it must pass explicit values again.
            taken.forget();
        } else if stored > taken.lease.written {
            taken.discard();
            if count > 0 {
                // Coordinators that take turns would otherwise waste most values.
                taken.ahead /= 4;
            }
        }
        taken.lease.renew(requested);
        Ok(())
    }

    /// As [`Lease::record`]. The write may have had to wait for a catalog in which the sequence was set back.
    fn record_write(&self, taken: &mut Taken, previous: i64, written: i64) {
        if taken.definitions != self.definitions_version() {
            taken.forget();
        }
        taken.lease.record(previous, written, Instant::now());
    }

    /// Reserves a range above the explicit values. It extends the current range if it follows that one, and otherwise replaces it.
    fn reserve(
        &self,
        sequence: &str,
        taken: &mut Taken,
        count: i64,
        explicit: Option<&RangeInclusive<i64>>,
        cancel: &CancelToken,
    ) -> Result<()> {
        let (requested, is_shared) = (Instant::now(), self.writes.store().deployment().has_leaves());
        let guesses = explicit.filter(|_| is_shared).map(|values| taken.lease.uncontended(values)).unwrap_or_default();
        let above = explicit.map_or(i64::MIN, |values| *values.end());
        let (SequenceRow { last, increment, max }, previous) = match self.advance_own(sequence, taken, above, count, cancel)? {
            Some(advanced) => advanced,
            None => self.update_sequence(sequence, ADVANCE, [above, count], guesses, cancel)?,
        };
        if is_shared {
            self.record_write(taken, previous.min(last.saturating_sub(count * increment)), last);
            taken.lease.renew(requested);
        }
        let first = last.saturating_sub((count - 1) * increment);
        let left = if last <= max { count } else { ((max - first).div_euclid(increment) + 1).clamp(0, count) };
        if taken.left > 0 && taken.next.checked_add(taken.left * taken.increment) == Some(first) {
            taken.left += left;
        } else {
            (taken.next, taken.left) = (first, left);
        }
        (taken.increment, taken.max) = (increment, max);
        Ok(())
    }

    /// As [`ADVANCE`], if the row is still the one that this coordinator wrote. Returns the new row and the previous `last_value`.
    fn advance_own(
        &self,
        sequence: &str,
        taken: &Taken,
        above: i64,
        count: i64,
        cancel: &CancelToken,
    ) -> Result<Option<(SequenceRow, i64)>> {
        let Taken { increment, max, .. } = *taken;
        let Some(own) = taken.lease.written.filter(|_| increment > 0) else { return Ok(None) };
        let Some(last) = count.checked_mul(increment).and_then(|range| own.max(above).checked_add(range)) else {
            return Ok(None);
        };
        let (changed, _) = self.run_update(sequence, SWAP, &[last, increment, own, max], cancel)?;
        Ok(changed.then_some((SequenceRow { last, increment, max }, own)))
    }

    /// Returns the new row, and an upper bound of the previous `last_value`: the end of the first guess that contained it.
    fn update_sequence(
        &self,
        sequence: &str,
        template: &'static str,
        arguments: [i64; 2],
        guesses: Vec<RangeInclusive<i64>>,
        cancel: &CancelToken,
    ) -> Result<(SequenceRow, i64)> {
        for guess in guesses.into_iter().chain([ALL_VALUES]) {
            if let Some(row) = self.update_sequence_if(sequence, template, arguments, &guess, cancel)? {
                return Ok((row, *guess.end()));
            }
        }
        Err(no_sequence(sequence))
    }

    /// Returns the new row, unless `last_value` is outside the `expected` range.
    fn update_sequence_if(
        &self,
        sequence: &str,
        template: &'static str,
        [value, steps]: [i64; 2],
        expected: &RangeInclusive<i64>,
        cancel: &CancelToken,
    ) -> Result<Option<SequenceRow>> {
        Ok(self.run_update(sequence, template, &[value, steps, *expected.start(), *expected.end()], cancel)?.1)
    }

    /// Returns whether the statement matched the row, and the result of its RETURNING.
    fn run_update(
        &self,
        sequence: &str,
        template: &'static str,
        values: &[i64],
        cancel: &CancelToken,
    ) -> Result<(bool, Option<SequenceRow>)> {
        let def = self.writes.store().table(sequence).filter(|def| is_sequence(def)).ok_or_else(|| no_sequence(sequence))?;
        let beside = separate_session(&self.writes.cx().store)?;
        let Statement::Update(update) = &stoa_sql::internal_statement(template, &def.name, values)? else {
            return Ok((false, None));
        };
        let outcome = beside.cx().with_replan(cancel, || {
            let def = writable(beside.store(), &def.name, || cancel.clone())?;
            run::run(&beside, &compile_update(beside.queries(), def, update)?, &[], None, cancel)
        })?;
        let row = if let Outcome::Rows { batches, .. } = outcome { SequenceRow::of(&batches) } else { None };
        Ok((beside.cx().diagnostics.affected_rows() == Some(1), row))
    }
}

/// The largest range that is taken ahead.
const MOST_AHEAD: i64 = 1024;

/// Passes a number and then takes a range.
const ADVANCE: &str =
    "UPDATE $table SET last_value = greatest(last_value, ?) + ? * increment_by WHERE last_value BETWEEN ? AND ? RETURNING *";

/// Compare-and-swap. With the shard key and without RETURNING, it is a single call to one leaf.
const SWAP: &str = "UPDATE $table SET last_value = ? WHERE increment_by = ? AND last_value = ? AND max_value = ?";

/// The row of a sequence.
pub(crate) struct SequenceRow {
    pub last: i64,
    pub increment: i64,
    max: i64,
}

/// The numbers that a session has taken.
#[derive(Default)]
pub(crate) struct SessionNumbers {
    last: Option<i64>,
    by_sequence: HashMap<String, i64>,
}

/// A session outside any open transaction: numbers that are rolled back are gaps.
fn separate_session(store: &Arc<dyn Store>) -> Result<Writes> {
    Ok(Writes::internal(store.separate()?.unwrap_or_else(|| store.clone())))
}

impl SequenceRow {
    fn of(batches: &[RecordBatch]) -> Option<SequenceRow> {
        let row = batches.iter().find(|rows| rows.num_rows() == 1)?;
        let value = |at: usize| Some(row.columns().get(at)?.as_primitive_opt::<Int64Type>()?.value(0));
        Some(SequenceRow { last: value(0)?, increment: value(1)?, max: value(2)? })
    }

    /// Reads the committed row. With the increment, which is the shard key, only one leaf is asked.
    pub fn read(
        store: &Arc<dyn Store>,
        sequence: &str,
        increment: Option<i64>,
        cancel: &CancelToken,
    ) -> Result<Option<SequenceRow>> {
        let beside = separate_session(store)?;
        let key = format!("SEQUENCE by{} {}", increment.unwrap_or(0), quote_identifier(sequence));
        let template = if increment.is_some() { "SELECT * FROM $table WHERE increment_by = ?" } else { "SELECT * FROM $table" };
        let query = || Ok(stoa_sql::internal_statement(template, sequence, increment.as_slice())?);
        let plan = beside.queries().internal_plan(&key, query)?;
        Ok(SequenceRow::of(&beside.store().execute(&plan, cancel)?.batches))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stoa_columnstore::Options;
    use stoa_exec::{Progress, Settings};

    use super::*;
    use crate::{Embedded, Session};

    fn open(folder: &Path) -> Arc<dyn Store> {
        Arc::new(Embedded::open(folder, Options::default(), Settings::default(), 2, 1 << 28).unwrap())
    }

    fn run(session: &Session, sql: &str) -> Vec<RecordBatch> {
        let mut rows = Vec::new();
        let mut each = |outcome| {
            if let Outcome::Rows { batches, .. } = outcome {
                rows = batches;
            }
            Ok::<(), Error>(())
        };
        session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap();
        rows
    }

    fn number(session: &Session, sql: &str) -> i64 {
        run(session, sql)[0].column(0).as_primitive::<Int64Type>().value(0)
    }

    #[test]
    fn no_number_comes_twice_from_several_sessions_and_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path());
        run(&Session::new(store.clone()), "CREATE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, v INT)");
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let session = Session::new(store.clone());
                    (0..25).for_each(|_| drop(run(&session, "INSERT INTO t (v) VALUES (1), (2)")));
                });
            }
        });
        drop(store);
        for rows in [202, 204, 206] {
            let session = Session::new(open(folder.path()));
            run(&session, "INSERT INTO t (v) VALUES (1), (2)");
            assert_eq!(number(&session, "SELECT count(DISTINCT id) FROM t"), rows);
            assert!(session.last_insert_id() > 200);
        }
    }

    #[test]
    fn temporary_tables_are_the_sessions_own_and_end_with_it() {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path());
        let (one, other) = (Session::new(store.clone()), Session::new(store.clone()));
        run(&one, "CREATE TABLE t (a BIGINT); INSERT INTO t VALUES (1)");
        let sum = "SELECT CAST(sum(a) AS BIGINT) FROM t";
        assert_eq!((number(&one, sum), number(&other, sum)), (1, 1));
        run(&one, "CREATE TEMPORARY TABLE t (a BIGINT, id SERIAL); INSERT INTO t (a) VALUES (10), (20)");
        run(&other, "CREATE TEMPORARY TABLE t (a BIGINT); INSERT INTO t VALUES (5)");
        assert_eq!((number(&one, sum), number(&other, sum)), (30, 5));
        assert_eq!(number(&Session::new(store.clone()), sum), 1);
        assert_eq!(store.tables().len(), 4);
        drop((one, other));
        assert_eq!(store.tables().len(), 1);
    }
}
