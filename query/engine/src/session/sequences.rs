//! Sequences: numbers that never come twice, for columns and for `nextval`.
//!
//! A sequence is a table of one row, with the last number that was taken. So it is as durable, replicated and backed up as the rows that
//! have its numbers. Numbers are taken by transactions of their own, and in ranges that double, so that most statements need none: what is
//! left of a range when the process ends, or the definitions of a cluster change, is a gap.

pub(super) mod next_value;

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Int64Type};
use parking_lot::Mutex;
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef, TableKind};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::{CreateSequence, NumberCall, Statement};

use super::schema::SchemaTransaction;
use super::{Outcome, Session, write};
use crate::store::existing;
use crate::{Error, Result, SequenceAccess, Store, writable};

/// The largest range that is taken ahead.
const MOST_AHEAD: i64 = 1024;
/// Passes a number and then takes a range.
const ADVANCE: &str = "UPDATE $table SET last_value = greatest(last_value, ?) + ? * increment_by RETURNING *";

/// Ranges of numbers that this process has taken, by sequence.
#[derive(Default)]
pub struct Sequences(Mutex<HashMap<String, Arc<Mutex<Taken>>>>);

/// Numbers that are left of a range.
#[derive(Default)]
struct Taken {
    /// The definitions under which they were taken: a sequence may be dropped and made again.
    definitions: u64,
    /// [`TableDef::identity`] of the sequence.
    identity: u64,
    next: i64,
    left: i64,
    increment: i64,
    /// How many are taken ahead.
    ahead: i64,
}

/// The numbers that a session has taken.
#[derive(Default)]
pub(super) struct SessionNumbers {
    last: Option<i64>,
    by_sequence: HashMap<String, i64>,
}

/// Numbers of a sequence.
pub(super) struct Numbers {
    pub first: i64,
    pub increment: i64,
}

/// Whether a table is a sequence.
#[must_use]
pub fn is_sequence(def: &TableDef) -> bool {
    matches!(def.kind(), TableKind::Sequence { .. })
}

pub(super) fn is_owned(def: &TableDef) -> bool {
    def.kind() == TableKind::Sequence { owned: true }
}

/// The table of a sequence; `owned`: it is dropped with the table of its column.
pub(super) fn definition(name: &str, owned: bool) -> TableDef {
    let column = |name: &str| ColumnDef {
        name: name.to_owned(),
        ty: DataType::Int64,
        nullable: false,
        bitmap_index: BitmapIndex::None,
        sql_type: "BIGINT".to_owned(),
    };
    let columns = ["last_value", "increment_by", "max_value"].map(column).into();
    // The shard key never changes, so that the row stays in one partition.
    TableDef { name: name.to_owned(), columns, shard_key: vec![1], partitions: 1, ..TableDef::default() }
        .with_kind(TableKind::Sequence { owned })
}

/// Creates the table of a sequence with its row.
pub(super) fn create(store: &dyn Store, def: &TableDef, sequence: &CreateSequence) -> Result<()> {
    let first = sequence.start.unwrap_or(1).checked_sub(sequence.increment);
    let first = first.ok_or_else(|| Error::Invalid(format!("the START value of sequence '{}' is too low", def.name)))?;
    let row = [("last_value", first), ("increment_by", sequence.increment), ("max_value", sequence.max)];
    let row = row.map(|(name, value)| (name, Arc::new(Int64Array::from(vec![value])) as ArrayRef));
    let (row, mut tries) = (RecordBatch::try_from_iter(row).map_err(stoa_exec::Error::from)?, store.retry_limit().tries());
    loop {
        let mut rows = store.create_table_rows(def.clone())?;
        match rows.push(&row).and_then(|()| rows.finish()) {
            Ok(_) => return Ok(()),
            Err(error) => tries.after(error, &CancelToken::default())?,
        }
    }
}

/// CREATE SEQUENCE.
pub(super) fn create_statement(session: &Session, sequence: &CreateSequence) -> Result<String> {
    let _exclusive = SchemaTransaction::begin(&*session.store, &[&sequence.name], &session.activity.cancel())?;
    if sequence.if_not_exists && session.store.table(&sequence.name).is_some_and(|def| is_sequence(&def)) {
        return Ok(format!("sequence {} already exists, skipping", sequence.name));
    }
    create(&*session.store, &definition(&sequence.name, false), sequence)?;
    Ok(format!("sequence {} created", sequence.name))
}

/// DROP SEQUENCE.
pub(super) fn drop_statement(session: &Session, names: &[String], if_exists: bool) -> Result<String> {
    let held: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut transaction = SchemaTransaction::begin(&*session.store, &held, &session.activity.cancel())?;
    for name in names {
        match session.store.table(name) {
            None if if_exists => continue,
            Some(def) if is_sequence(&def) => transaction.drop_table(&def),
            _ => return Err(no_sequence(name)),
        }
        let uses = |def: &&Arc<TableDef>| sequences_of(def).any(|used| used.eq_ignore_ascii_case(name));
        if let Some(def) = session.store.tables().iter().find(uses) {
            let way_out = format!("DROP the DEFAULT of the column, or the table '{}'", def.name);
            return Err(Error::Invalid(format!("sequence '{name}' is used by table '{}': {way_out} first", def.name)));
        }
    }
    transaction.commit()?;
    Ok(format!("sequence {} dropped", names.join(", ")))
}

/// The sequences that number the rows of a table.
pub(super) fn sequences_of(def: &TableDef) -> impl Iterator<Item = &str> {
    (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)?.sequence())
}

pub(super) fn check_exists(store: &dyn Store, name: &str) -> Result<()> {
    store.table(name).filter(|def| is_sequence(def)).map(drop).ok_or_else(|| no_sequence(name))
}

fn no_sequence(name: &str) -> Error {
    Error::Invalid(format!("sequence '{name}' does not exist"))
}

impl Session {
    /// What a call about sequences gives.
    pub(super) fn number(&self, call: &NumberCall, cancel: &CancelToken) -> Result<i64> {
        let not_yet =
            |what: String| Error::Invalid(format!("{what} has no current value: nextval was not called in this session"));
        match call {
            NumberCall::Next(name) => {
                self.check_sequence(name, SequenceAccess::Advance)?;
                let number = self.take_numbers(name, 1, None, cancel)?.first;
                let mut numbers = self.numbers.lock();
                numbers.last = Some(number);
                numbers.by_sequence.insert(name.to_lowercase(), number);
                Ok(number)
            }
            NumberCall::Current(name) => {
                existing(&*self.store, name).map_err(|_| no_sequence(name))?;
                self.numbers
                    .lock()
                    .by_sequence
                    .get(&name.to_lowercase())
                    .copied()
                    .ok_or_else(|| not_yet(format!("currval('{name}')")))
            }
            NumberCall::Set { name, value, called } => self.set_number(name, *value, *called, cancel),
            NumberCall::Last => self.numbers.lock().last.ok_or_else(|| not_yet("lastval()".to_owned())),
            NumberCall::LastInsertId => Ok(self.last_insert_id()),
        }
    }

    /// Remembers numbers that a column got.
    pub(super) fn note_numbers(&self, sequence: &str, last: i64) {
        let mut numbers = self.numbers.lock();
        numbers.last = Some(last);
        numbers.by_sequence.insert(sequence.to_lowercase(), last);
    }

    /// Takes numbers that follow each other, all greater than `above`.
    pub(super) fn take_numbers(&self, sequence: &str, count: i64, above: Option<i64>, cancel: &CancelToken) -> Result<Numbers> {
        let (scope, definitions) =
            self.store.plan_basis().map_or_else(Default::default, |basis| (basis.scope, basis.definitions));
        let taken = self.store.sequences().of(&scope, sequence);
        let mut taken = taken.lock();
        if taken.definitions != definitions {
            self.revalidate(sequence, &mut taken, cancel)?;
            taken.definitions = definitions;
        }
        taken.pass(above);
        let is_passed = taken.increment > 0 && above.is_none_or(|above| above < taken.next);
        if taken.left < count || !is_passed {
            taken.ahead = (taken.ahead * 2).clamp(1, MOST_AHEAD);
            let wanted = count.max(taken.ahead);
            let (first, increment, left) = match self.take_range(sequence, wanted, above, cancel) {
                // Near the largest BIGINT there is no room to reserve ahead.
                Err(error) if error.cause() == Cause::Overflow => self.take_range(sequence, count, above, cancel)?,
                range => range?,
            };
            let follows = taken.left > 0 && taken.next.checked_add(taken.left * taken.increment) == Some(first);
            if follows {
                taken.left += left;
            } else {
                (taken.next, taken.left) = (first, left);
            }
            taken.increment = increment;
            if taken.left < count {
                return Err(Error::Invalid(format!("sequence '{sequence}' has reached its MAXVALUE")));
            }
        }
        Ok(taken.give(count))
    }

    /// After DDL, discards a range unless it is still the last one of the same sequence. On a cluster, another coordinator could have
    /// reserved the same range from a restored copy.
    fn revalidate(&self, sequence: &str, taken: &mut Taken, cancel: &CancelToken) -> Result<()> {
        let identity = self.store.table(sequence).map_or(0, |def| def.identity());
        let is_same = identity == taken.identity;
        let may_continue = is_same && identity != 0 && taken.left > 0 && self.store.cluster().is_none();
        let last = taken.next.saturating_add((taken.left - 1).saturating_mul(taken.increment));
        if !may_continue || self.update_sequence(sequence, ADVANCE, [i64::MIN, 0], cancel)?[0] != last {
            *taken = Taken { identity, ahead: if is_same { taken.ahead } else { 0 }, ..Taken::default() };
        }
        Ok(())
    }

    /// Has a sequence go on behind a number, or with it.
    fn set_number(&self, sequence: &str, value: i64, called: bool, cancel: &CancelToken) -> Result<i64> {
        self.check_sequence(sequence, SequenceAccess::Set)?;
        let scope = self.store.plan_basis().map(|basis| basis.scope).unwrap_or_default();
        let taken = self.store.sequences().of(&scope, sequence);
        let mut taken = taken.lock();
        let set = "UPDATE $table SET last_value = ? - ? * increment_by RETURNING *";
        self.update_sequence(sequence, set, [value, (!called).into()], cancel)?;
        *taken = Taken::default();
        Ok(value)
    }

    /// Takes a range from the sequence: its first number, their distance, how many they are.
    fn take_range(&self, sequence: &str, count: i64, above: Option<i64>, cancel: &CancelToken) -> Result<(i64, i64, i64)> {
        let [last, increment, max] = self.update_sequence(sequence, ADVANCE, [above.unwrap_or(i64::MIN), count], cancel)?;
        let first = last.saturating_sub((count - 1) * increment);
        let left = if last <= max { count } else { ((max - first).div_euclid(increment) + 1).clamp(0, count) };
        Ok((first, increment, left))
    }

    /// Sets the last number of a sequence: that number, the increment and the largest one.
    fn update_sequence(
        &self,
        sequence: &str,
        template: &'static str,
        values: [i64; 2],
        cancel: &CancelToken,
    ) -> Result<[i64; 3]> {
        let def = self.store.table(sequence).filter(|def| is_sequence(def)).ok_or_else(|| no_sequence(sequence))?;
        let Statement::Update(update) = &stoa_sql::internal_statement(template, &def.name, &values)? else {
            return Err(no_sequence(sequence));
        };
        // It is no part of an open transaction: numbers that are rolled back are gaps.
        let beside = Session::new(self.store.separate()?.unwrap_or_else(|| self.store.clone()));
        let outcome = beside.with_replan(cancel, || {
            let def = writable(&*beside.store, &def.name, || cancel.clone())?;
            write::update_table(&beside, &def, update, cancel)
        })?;
        let Outcome::Rows { batches, .. } = outcome else { return Err(no_sequence(sequence)) };
        let row = batches.iter().find(|rows| rows.num_rows() == 1).ok_or_else(|| no_sequence(sequence))?;
        Ok([0, 1, 2].map(|at| row.column(at).as_primitive::<Int64Type>().value(0)))
    }
}

impl Sequences {
    fn of(&self, scope: &str, sequence: &str) -> Arc<Mutex<Taken>> {
        self.0.lock().entry(format!("{scope}\n{}", sequence.to_lowercase())).or_default().clone()
    }
}

impl Taken {
    /// Leaves out the numbers up to `above`.
    fn pass(&mut self, above: Option<i64>) {
        if let Some(above) = above.filter(|above| self.left > 0 && *above >= self.next) {
            let passed = ((above - self.next) / self.increment).saturating_add(1).min(self.left);
            self.give(passed);
        }
    }

    fn give(&mut self, count: i64) -> Numbers {
        let numbers = Numbers { first: self.next, increment: self.increment };
        self.next = self.next.saturating_add(count.saturating_mul(self.increment));
        self.left -= count;
        numbers
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stoa_columnstore::Options;
    use stoa_exec::{Progress, Settings};

    use super::*;
    use crate::Embedded;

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
