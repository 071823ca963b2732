//! INSERT of rows whose unique keys may be there: REPLACE, ON DUPLICATE KEY UPDATE, ON CONFLICT, INSERT IGNORE.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array, UInt64Array, make_comparator};
use arrow::compute::{SortOptions, concat_batches, filter_record_batch, take};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use stoa_columnstore::{RowNames, Table, TableDef, conform};
use stoa_error::FailureKind;
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_sql::{Insert, OnDuplicate};

use super::Session;
use super::cast_errors::CastQuery;
use super::change::{address_column, check_assigned};
use super::returning::rows_table;
use super::rules::{self, Rules};
use crate::{Error, Result, Transaction};

/// What becomes of rows whose keys are there.
pub(super) struct OnKey {
    effect: Effect,
    /// ON CONFLICT: the columns of the key that it names; other keys are enforced.
    key: Option<Vec<u32>>,
    /// Two rows of the statement must not have one key.
    once: bool,
    /// Of the rows that change.
    rules: Option<Rules>,
}

enum Effect {
    /// The rows that are there go.
    Replace,
    /// The first row that is there changes.
    Update(Box<CastQuery>),
    /// The new row is left out.
    Skip,
}

/// What an INSERT did.
#[derive(Default)]
pub(super) struct Written {
    /// Rows that were added.
    pub added: u64,
    /// Rows that were there, and gave way or were updated.
    pub changed: u64,
    /// Updated rows that kept their values; counted for MySQL clients only.
    pub unchanged: u64,
    /// All of these as they have become.
    pub rows: Vec<RecordBatch>,
}

impl OnKey {
    /// Plans it; `None` if a key that is there is an error. `text` has all that it depends on: the plan is kept under it.
    pub fn plan(session: &Session, insert: &Insert, text: Option<&str>, def: &TableDef) -> Result<Option<OnKey>> {
        let effect = match insert.on_duplicate {
            OnDuplicate::Refuse => return Ok(None),
            OnDuplicate::Replace => Effect::Replace,
            OnDuplicate::Skip => Effect::Skip,
            OnDuplicate::Update => {
                check_assigned(def, &insert.assigned)?;
                let bind = || Ok(stoa_sql::bind_duplicate_update(insert, &session.view())?);
                Effect::Update(Box::new(match text {
                    Some(text) => CastQuery::kept(session, text, bind)?,
                    None => CastQuery::plan(session, bind()?.0)?,
                }))
            }
        };
        let named = insert.conflict_key.as_deref().filter(|key| !key.is_empty());
        let key = named.map(|names| unique_key(def, names)).transpose()?;
        let once = insert.conflict_key.is_some() && insert.on_duplicate == OnDuplicate::Update;
        Ok(Some(OnKey { effect, key, once, rules: Rules::of(def) }))
    }

    /// For rows of a file; `None` if a key that is there is an error.
    pub fn of_rows(on_duplicate: OnDuplicate, def: &TableDef) -> Option<OnKey> {
        let effect = match on_duplicate {
            OnDuplicate::Refuse | OnDuplicate::Update => return None,
            OnDuplicate::Replace => Effect::Replace,
            OnDuplicate::Skip => Effect::Skip,
        };
        Some(OnKey { effect, key: None, once: false, rules: Rules::of(def) })
    }

    /// Inserts the rows.
    pub fn run(
        &self,
        session: &Session,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        batches: &[RecordBatch],
        cancel: &CancelToken,
    ) -> Result<Written> {
        let mut upsert = Upsert { on: self, session, transaction, def, cancel, written: Written::default() };
        let Some(first) = batches.first().filter(|_| self.once || matches!(self.effect, Effect::Skip)) else {
            batches.iter().try_for_each(|batch| upsert.batch(batch))?;
            return Ok(upsert.written);
        };
        let mut all = concat_batches(&first.schema(), batches).map_err(stoa_exec::Error::from)?;
        if let (Effect::Skip, [key]) = (&self.effect, &def.unique_keys[..]) {
            all = first_of_each(&conform(def, &all, RowNames::default())?, &key.columns)?;
        }
        upsert.batch(&all)?;
        Ok(upsert.written)
    }
}

/// The columns of the unique key that ON CONFLICT names.
fn unique_key(def: &TableDef, names: &[String]) -> Result<Vec<u32>> {
    let named: Option<HashSet<u32>> = names.iter().map(|name| def.ordinal(name).map(|ordinal| ordinal as u32)).collect();
    let is_named = |key: &&stoa_columnstore::UniqueKey| Some(key.columns.iter().copied().collect()) == named;
    let no_key = || Error::Invalid(format!("ON CONFLICT ({}) matches no unique key of table '{}'", names.join(", "), def.name));
    Ok(def.unique_keys.iter().find(is_named).ok_or_else(no_key)?.columns.clone())
}

/// Of rows with the same key the first; a key with a NULL equals none.
fn first_of_each(rows: &RecordBatch, key: &[u32]) -> Result<RecordBatch> {
    let columns: Vec<ArrayRef> = key.iter().map(|column| rows.column(*column as usize).clone()).collect();
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
    let keys =
        RowConverter::new(fields).and_then(|converter| converter.convert_columns(&columns)).map_err(stoa_exec::Error::from)?;
    let mut seen = HashSet::with_capacity(rows.num_rows());
    let is_first = |row: usize| columns.iter().any(|column| column.is_null(row)) || seen.insert(keys.row(row));
    let first: BooleanArray = (0..rows.num_rows()).map(is_first).map(Some).collect();
    Ok(filter_record_batch(rows, &first).map_err(stoa_exec::Error::from)?)
}

/// An INSERT that goes on.
struct Upsert<'a> {
    on: &'a OnKey,
    session: &'a Session,
    transaction: &'a mut dyn Transaction,
    def: &'a TableDef,
    cancel: &'a CancelToken,
    written: Written,
}

impl Upsert<'_> {
    /// Rows have their effect one after the other; where they do not meet, together.
    fn batch(&mut self, batch: &RecordBatch) -> Result<()> {
        self.cancel.check()?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let found = match self.transaction.duplicates(&self.def.name, batch) {
            Ok(found) => self.of_key(batch, found)?,
            Err(error) if error.kind() == FailureKind::DuplicateKey && !self.on.once => return self.halves(batch),
            Err(error) if error.kind() == FailureKind::DuplicateKey => return Err(twice(&error.to_string())),
            Err(other) => return Err(other),
        };
        match &self.on.effect {
            Effect::Skip => self.insert(&without(batch, &found)?),
            _ if !is_apart(&found) && self.on.once => Err(twice("two new rows conflict with the same row")),
            _ if !is_apart(&found) && batch.num_rows() > 1 => self.halves(batch),
            Effect::Replace => {
                let addresses: Vec<u64> = found.iter().map(|(_, address)| *address).collect();
                self.written.changed += self.transaction.delete(&self.def.name, &addresses)?;
                self.insert(batch)
            }
            Effect::Update(evaluation) => {
                let mut first = found;
                first.dedup_by_key(|(row, _)| *row);
                self.insert(&without(batch, &first)?)?;
                self.update(batch, &first, evaluation)
            }
        }
    }

    fn halves(&mut self, batch: &RecordBatch) -> Result<()> {
        let rows = batch.num_rows();
        self.batch(&batch.slice(0, rows / 2))?;
        self.batch(&batch.slice(rows / 2, rows - rows / 2))
    }

    /// Of the rows that are there, those whose key is the one that ON CONFLICT names.
    fn of_key(&self, batch: &RecordBatch, found: Vec<(usize, u64)>) -> Result<Vec<(usize, u64)>> {
        let Some(key) = self.on.key.as_ref().filter(|_| !found.is_empty() && self.def.unique_keys.len() > 1) else {
            return Ok(found);
        };
        let addresses: Vec<u64> = found.iter().map(|(_, address)| *address).collect();
        let there = self.transaction.read(&self.def.name, &addresses)?;
        let new = conform(self.def, batch, RowNames::default())?;
        let mut same = vec![true; found.len()];
        for column in key.iter().map(|column| *column as usize) {
            let new = new.column(column);
            let compare = make_comparator(new, &there[column], SortOptions::default()).map_err(stoa_exec::Error::from)?;
            for (at, (row, _)) in found.iter().enumerate() {
                same[at] &= new.is_valid(*row) && compare(*row, at) == Ordering::Equal;
            }
        }
        Ok(found.into_iter().zip(same).filter_map(|(found, same)| same.then_some(found)).collect())
    }

    fn insert(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() > 0 {
            self.written.added += self.transaction.insert(&self.def.name, batch)?;
            self.written.rows.push(batch.clone());
        }
        Ok(())
    }

    fn update(&mut self, batch: &RecordBatch, found: &[(usize, u64)], evaluation: &CastQuery) -> Result<()> {
        if found.is_empty() {
            return Ok(());
        }
        let addresses: Vec<u64> = found.iter().map(|(_, address)| *address).collect();
        let there = self.transaction.read(&self.def.name, &addresses)?;
        let rows = UInt32Array::from_iter_values(found.iter().map(|(row, _)| *row as u32));
        let batch = conform(self.def, batch, RowNames::default())?;
        let values = batch.columns().iter().map(|c| take(c, &rows, None)).collect::<std::result::Result<Vec<_>, _>>();
        let values = values.map_err(stoa_exec::Error::from)?;
        let run = |plan: &Query| {
            let table = duplicates_table(self.def, &addresses, there.clone(), values.clone())?;
            self.session.store.execute_over(plan, table, self.cancel)
        };
        let result = evaluation.run(self.session, self.def, &run)?;
        let changed = rules::keep_addressed(self.on.rules.as_ref(), self.session, result.batches, self.cancel)?;
        if self.session.mysql {
            let places: HashMap<u64, u32> = addresses.iter().copied().zip(0..).collect();
            self.written.unchanged += super::unchanged::count(self.def, &changed, |wanted| {
                let rows: UInt32Array = wanted.iter().map(|address| places.get(address).copied()).collect();
                Ok(arrow::compute::take_arrays(&there, &rows, None).map_err(stoa_exec::Error::from)?)
            })?;
        }
        let (changed, rows) = replace(self.transaction, &self.def.name, &changed)?;
        self.written.changed += changed;
        self.written.rows.extend(rows);
        Ok(())
    }
}

fn twice(why: &str) -> Error {
    Error::Invalid(format!("ON CONFLICT DO UPDATE cannot change a row twice: {why}"))
}

/// Whether no two rows change the same row, so that they can be taken together.
fn is_apart(found: &[(usize, u64)]) -> bool {
    let mut addresses: Vec<u64> = found.iter().map(|(_, address)| *address).collect();
    addresses.sort_unstable();
    addresses.windows(2).all(|pair| pair[0] != pair[1])
}

/// The rows of a batch that are not among those found.
fn without(batch: &RecordBatch, found: &[(usize, u64)]) -> Result<RecordBatch> {
    let found: HashSet<usize> = found.iter().map(|(row, _)| *row).collect();
    let fresh = BooleanArray::from_iter((0..batch.num_rows()).map(|row| Some(!found.contains(&row))));
    Ok(filter_record_batch(batch, &fresh).map_err(stoa_exec::Error::from)?)
}

/// Puts rows in the place of those whose address is their first column: how many, and the rows without it.
pub(super) fn replace(
    transaction: &mut dyn Transaction,
    table: &str,
    batches: &[RecordBatch],
) -> Result<(u64, Vec<RecordBatch>)> {
    let mut addresses = Vec::new();
    for batch in batches {
        addresses.extend(address_column(batch)?);
    }
    transaction.delete(table, &addresses)?;
    let rows = without_address(batches)?;
    for batch in rows.iter().filter(|batch| batch.num_rows() > 0) {
        transaction.insert(table, batch)?;
    }
    Ok((addresses.len() as u64, rows))
}

/// Rows without their first column.
pub(super) fn without_address(batches: &[RecordBatch]) -> Result<Vec<RecordBatch>> {
    let columns = |batch: &RecordBatch| (1..batch.num_columns()).collect::<Vec<usize>>();
    let rows = batches.iter().map(|batch| batch.project(&columns(batch))).collect::<std::result::Result<_, _>>();
    Ok(rows.map_err(stoa_exec::Error::from)?)
}

/// What ON DUPLICATE KEY UPDATE reads: rows that are there, beside those that were to be inserted.
fn duplicates_table(def: &TableDef, addresses: &[u64], there: Vec<ArrayRef>, values: Vec<ArrayRef>) -> Result<Table> {
    let mut columns = vec![("$row".to_owned(), DataType::UInt64)];
    columns.extend(def.columns.iter().map(|c| (c.name.clone(), c.ty.clone())));
    columns.extend(def.columns.iter().map(|c| (format!("values${}", c.name), c.ty.clone())));
    let row: ArrayRef = std::sync::Arc::new(UInt64Array::from(addresses.to_vec()));
    rows_table(def, stoa_sql::DUPLICATES, columns, std::iter::once(row).chain(there).chain(values).collect())
}
