//! The upsert operator. For each chunk of input it reads the conflicting rows once, folds repeated keys in memory and writes once.
//! Deletions by primary key are folded with the other rows, so their order costs nothing.

mod fold;
mod keys;
mod pending;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowNames, RowSet, TableDef, conform};
use stoa_error::internal::{Place, Problem};
use stoa_plan::write::{ConflictAction, OnConflict};

use super::WriteTarget;
use crate::batch::columns::own_bytes;
use crate::{Error, QueryContext, row_bytes};
use fold::{Fold, Version};
use keys::InputKeys;
use pending::Pending;

/// Bounds the row versions that a fold holds.
const CHUNK_ROWS: usize = 16 << 10;
/// A chunk also ends at this fraction of the memory limit.
const CHUNK_SHARE: usize = 32;
/// A chunk is split if the rows that it conflicts with exceed this fraction.
const EXISTING_SHARE: usize = 16;
/// Their size is estimated from this many.
const SAMPLE_ROWS: usize = 16;
/// With this much room per row, the estimate is not worth a read.
const AMPLE_ROW_BYTES: usize = 16 << 10;

/// Evaluates the SET list. The input has a row number, the existing row and the proposed row. The output has the number and the new row,
/// for the rows that pass the WHERE clause.
pub type Assign<'a, E> = dyn Fn(Vec<ArrayRef>) -> Result<RecordBatch, E> + 'a;

/// The effects of an upsert, as if it had run row by row.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpsertCounts {
    /// Inserted rows.
    pub added: u64,
    /// Replaced, updated or deleted rows.
    pub changed: u64,
    /// Updates that left all values as they were.
    pub unchanged: u64,
}

/// The operator.
pub struct Upsert<'a, E> {
    /// Its parameters.
    pub on_conflict: OnConflict,
    /// Called only for actions that update.
    pub assign: &'a Assign<'a, E>,
    /// Its memory budget and cancellation.
    pub ctx: &'a QueryContext,
}

/// The rows of the table that have a key of the input.
struct Existing {
    addresses: Vec<u64>,
    /// Empty if the values are not needed.
    rows: Vec<ArrayRef>,
    /// The row that has each key ID.
    holders: Vec<Option<usize>>,
}

fn changed_twice(def: &TableDef, number: u64) -> Error {
    let problem = Problem::Other("ON CONFLICT DO UPDATE cannot change a row twice: the input row conflicts with an earlier one");
    Error::User(Place::table(&def.name).row(RowNames::ROWS, number).message(problem))
}

impl<E: From<Error> + From<stoa_columnstore::Error>> Upsert<'_, E> {
    /// Runs it. Passes the row that each input row wrote to `written`, in input order.
    ///
    /// # Errors
    /// If a value does not fit its column or a constraint is violated; those of the target.
    pub fn run(
        &self,
        target: &mut dyn WriteTarget<Error = E>,
        def: &TableDef,
        input: &mut dyn Iterator<Item = crate::Result<RecordBatch>>,
        written: &mut dyn FnMut(RecordBatch) -> Result<(), E>,
    ) -> Result<UpsertCounts, E> {
        self.run_shaped(target, (def, def), input, written)
    }

    /// The same for input with the columns of `shape`, which is the table or its [`super::program::change_shape`].
    pub(super) fn run_shaped(
        &self,
        target: &mut dyn WriteTarget<Error = E>,
        (def, shape): (&TableDef, &TableDef),
        input: &mut dyn Iterator<Item = crate::Result<RecordBatch>>,
        written: &mut dyn FnMut(RecordBatch) -> Result<(), E>,
    ) -> Result<UpsertCounts, E> {
        let (mut input, mut pending) = (input.peekable(), None);
        let (mut names, mut total) = (RowNames::default(), UpsertCounts::default());
        loop {
            let (mut parts, mut rows, mut memory) = (Vec::new(), 0, self.ctx.memory.reserve("upsert"));
            while rows < CHUNK_ROWS
                && memory.bytes() <= self.ctx.memory.limit() / CHUNK_SHARE
                && let Some(batch) = input.next()
            {
                let batch = conform(shape, &batch?, names)?;
                memory.grow(row_bytes(&batch))?;
                names.first += batch.num_rows() as u64;
                rows += batch.num_rows();
                parts.push(batch);
            }
            let Some(schema) = parts.first().map(RecordBatch::schema) else { break };
            let all = concat_batches(&schema, &parts).map_err(Error::from)?;
            drop(parts);
            let (mut left, mut most_rows) = (rows, CHUNK_ROWS);
            while left > 0 {
                let mut chunk = all.slice(rows - left, most_rows.min(left));
                let deletes = (chunk.num_columns() > def.columns.len()).then(|| chunk.remove_column(def.columns.len()));
                let changes = (&chunk, deletes.as_ref().map(AsArray::as_boolean));
                if self.on_conflict.action == ConflictAction::UpdateOnce && (rows > most_rows || input.peek().is_some()) {
                    pending.get_or_insert_with(|| Pending::new(self.ctx));
                }
                let Some(counts) = self.chunk(target, def, changes, names.first - left as u64, pending.as_mut(), written)? else {
                    most_rows = chunk.num_rows() / 4;
                    continue;
                };
                left -= chunk.num_rows();
                total.added += counts.added;
                total.changed += counts.changed;
                total.unchanged += counts.unchanged;
            }
        }
        pending.map_or(Ok(()), |pending| pending.finish(target, def))?;
        Ok(total)
    }

    /// `first` is the number of its first row in the statement. `None` if the chunk must be split.
    fn chunk(
        &self,
        target: &mut dyn WriteTarget<Error = E>,
        def: &TableDef,
        (input, deletes): (&RecordBatch, Option<&BooleanArray>),
        first: u64,
        mut pending: Option<&mut Pending>,
        written: &mut dyn FnMut(RecordBatch) -> Result<(), E>,
    ) -> Result<Option<UpsertCounts>, E> {
        let keys = InputKeys::new(def, input.columns())?;
        let Some(existing) = self.existing(target, def, input, &keys, pending.as_deref())? else { return Ok(None) };
        let mut fold = Fold::new(self, def, input.columns(), first, &keys, &existing);
        let deferred = fold.run(deletes, true);
        // An error may also come from an update that an earlier key change would have prevented.
        if fold.order_matters || (deferred.is_err() && input.num_rows() > 1) {
            fold = Fold::new(self, def, input.columns(), first, &keys, &existing);
            fold.run(deletes, false).map_err(|error| deferred.err().unwrap_or(error))?;
        } else {
            deferred?;
        }
        if let Some(pending) = &mut pending {
            for (at, address) in existing.addresses.iter().enumerate() {
                fold.matched_by(at).map_or(Ok(()), |number| pending.note_match(def, *address, number))?;
            }
        }
        let ((last, numbers), all): (_, Vec<Version>) = (fold.final_versions(), fold.written.iter().flatten().copied().collect());
        let obsolete = existing.addresses.iter().enumerate().filter(|(at, _)| fold.is_obsolete(*at));
        let obsolete: RowSet = obsolete.map(|(_, address)| *address).collect();
        if pending.is_none() && !obsolete.is_empty() {
            target.delete(&obsolete)?;
        }
        if last.is_empty() {
            return Ok(Some(fold.counts));
        }
        let batch = |versions: &[Version]| RecordBatch::try_new(input.schema(), fold.gather(versions)?).map_err(Error::from);
        let rows = batch(&last)?;
        let may_collide = fold.changed_keys || (self.on_conflict.key.is_some() && def.unique_keys.len() > 1);
        if let Some(pending) = pending {
            pending.push(&obsolete, &rows, numbers, may_collide)?;
        } else if may_collide {
            target.insert(&rows, &mut numbers.into_iter())?;
        } else {
            let pairs = fold.replaced(&last);
            let changed = fold.changed(&last, &pairs)?;
            let older = Vec::from_iter(pairs.into_iter().map(|(row, at)| (row, existing.addresses[at])));
            target.reinsert_versions(&rows, Replaced { rows: &older, changed: &changed })?;
        }
        written(if all == last { rows } else { batch(&all)? })?;
        Ok(Some(fold.counts))
    }

    /// `None` if the rows are too large to read at once.
    fn existing(
        &self,
        target: &dyn WriteTarget<Error = E>,
        def: &TableDef,
        input: &RecordBatch,
        keys: &InputKeys,
        pending: Option<&Pending>,
    ) -> Result<Option<Existing>, E> {
        let mut found: Vec<(u64, usize)> = Vec::new();
        for group in keys.probes(input.num_rows()) {
            self.ctx.cancel.check()?;
            let group = UInt32Array::from(group);
            let rows = if group.len() == input.num_rows() { Ok(input.clone()) } else { take_record_batch(input, &group) };
            let duplicates = target.duplicates(&rows.map_err(Error::from)?)?;
            found.extend(duplicates.into_iter().map(|(row, address)| (address, group.value(row) as usize)));
        }
        found.retain(|(address, _)| pending.is_none_or(|pending| !pending.deleted.contains(*address)));
        found.sort_unstable();
        found.dedup_by_key(|(address, _)| *address);
        let addresses: Vec<u64> = found.iter().map(|(address, _)| *address).collect();
        // With one key, an existing row has the key of the input row that found it.
        let needs_keys = !found.is_empty() && def.unique_keys.len() > 1;
        let updates = matches!(self.on_conflict.action, ConflictAction::Update | ConflictAction::UpdateOnce);
        let reads = needs_keys || (updates && !found.is_empty());
        if reads && input.num_rows() > SAMPLE_ROWS && !self.fit(target, &addresses)? {
            return Ok(None);
        }
        let rows = if reads { target.read(&addresses)? } else { vec![] };
        let own = needs_keys.then(|| keys.look_up(&rows)).transpose()?;
        let mut holders = vec![None; keys.uses.len()];
        for (at, (_, row)) in found.iter().enumerate() {
            let ids = own.as_ref().map_or_else(|| keys.rows.of(*row), |own| own.of(at));
            ids.iter().flatten().for_each(|id| holders[*id] = Some(at));
        }
        Ok(Some(Existing { addresses, rows, holders }))
    }

    /// Whether existing rows fit in their share of memory, by a sample. They can be much wider than the input.
    fn fit(&self, target: &dyn WriteTarget<Error = E>, addresses: &[u64]) -> Result<bool, E> {
        let per_row = self.ctx.memory.limit() / EXISTING_SHARE / addresses.len();
        if per_row >= AMPLE_ROW_BYTES {
            return Ok(true);
        }
        let sample: Vec<u64> = addresses.iter().copied().step_by(addresses.len().div_ceil(SAMPLE_ROWS)).collect();
        Ok(target.read(&sample)?.iter().map(own_bytes).sum::<usize>() <= per_row * sample.len())
    }
}
