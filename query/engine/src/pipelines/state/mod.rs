//! Reads and writes the state table of a pipeline: totals, cursors, known files, mirrored tables and errors.
//!
//! Every change replaces the totals row and increments its version. Two concurrent changes therefore conflict, and a cached [`State`] is
//! current exactly if its version is.
//!
//! Because the state is a table, replicas, splits and backups carry it together with the loaded rows.

mod errors;
mod known_file;
mod rows;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use arrow::array::RecordBatch;
use rows::{Entry, KIND, RECORD, Row, SHARD, VALUE};
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::CancelToken;

use super::now;
use crate::writes::Writes;
use crate::{Error, Result, Store, Transaction};

pub(crate) use errors::ErrorPages;
pub(crate) use known_file::{FileState, KnownFile, Presence, Writing};
pub(crate) use rows::{Cursor, ErrorRow, ListingStart, MirroredTable, TableCopy, Totals, table};

/// Rows are written in chunks of about this size.
const CHUNK_BYTES: usize = 1 << 20;
/// Bounds the totals, which every batch writes.
const MAX_NOTICES: usize = 100;

/// The committed totals. These functions take the store of the pipeline's database, and check no privileges.
pub(crate) fn totals(store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<Totals> {
    Ok(committed::<Totals>(store, def, cancel)?.pop().unwrap_or_default())
}

/// The committed cursors, by partition.
pub(crate) fn cursors(store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<Vec<Cursor>> {
    let mut cursors = committed::<Cursor>(store, def, cancel)?;
    cursors.sort_unstable_by_key(|cursor| cursor.partition);
    Ok(cursors)
}

/// The committed files, by name.
pub(crate) fn files(store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<Vec<KnownFile>> {
    let mut files = committed::<KnownFile>(store, def, cancel)?;
    files.sort_unstable_by(|a, b| a.file.name.cmp(&b.file.name));
    Ok(files)
}

/// The committed tables of a mirror, by name.
pub(crate) fn tables(store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<Vec<MirroredTable>> {
    let mut tables = committed::<MirroredTable>(store, def, cancel)?;
    tables.sort_unstable_by(|a, b| a.source.name.cmp(&b.source.name));
    Ok(tables)
}

fn read_totals(transaction: &dyn Transaction, def: &TableDef) -> Result<Totals> {
    Ok(look_up::<Totals>(transaction, def, &[Row::key(Totals::KIND, String::new())])?.pop().unwrap_or_default())
}

/// Reads rows by key, without a query.
fn look_up<T: Entry>(transaction: &dyn Transaction, def: &TableDef, keys: &[Row<'_>]) -> Result<Vec<T>> {
    let found = addresses(transaction, def, &rows::record_batch(def, keys)?)?;
    if found.is_empty() { Ok(vec![]) } else { rows::decode(&transaction.read(&def.name, &found)?) }
}

/// The addresses of the stored rows that have the keys of these.
fn addresses(transaction: &dyn Transaction, def: &TableDef, rows: &RecordBatch) -> Result<Vec<u64>> {
    Ok(transaction.duplicates(&def.name, rows)?.into_iter().map(|(_, address)| address).collect())
}

fn committed<T: Entry>(store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<Vec<T>> {
    let (writes, mut tries) = (Writes::internal(store.clone()), store.retry_limit().tries());
    loop {
        // START and STOP alter the table, but keep its rows. DROP can remove it at any time.
        let Some(def) = store.table(&def.name) else { return Ok(vec![]) };
        let table = StateTable { writes: &writes, def: &def, cancel };
        match table.scan(None).map_err(|error| if let Error::Delivered(cause) = error { *cause } else { error }) {
            Err(error) if error.is_altered() || error.cause() == Cause::NoTable => tries.after_alter(error, cancel).map(drop)?,
            Err(error) => tries.after(error, cancel)?,
            entries => return entries,
        }
    }
}

/// One version of a state table, without its errors.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub totals: Totals,
    pub cursors: BTreeMap<i32, Cursor>,
    pub files: BTreeMap<String, KnownFile>,
    pub tables: BTreeMap<String, MirroredTable>,
}

impl State {
    /// An empty change of this version.
    pub fn change(&self) -> Change {
        Change::after(&self.totals)
    }

    /// The files whose names sort after one.
    pub fn files_after<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a KnownFile> + use<'a> {
        self.files.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).map(|(_, known)| known)
    }

    /// Follows a change that has committed.
    pub fn apply(&mut self, change: Change) {
        self.totals = change.totals;
        for cursor in &change.removed_cursors {
            self.cursors.remove(&cursor.partition);
        }
        for known in &change.removed_files {
            self.files.remove(&known.file.name);
        }
        self.cursors.extend(change.cursors);
        self.files.extend(change.files);
        for table in &change.removed_tables {
            self.tables.remove(&table.source.name);
        }
        self.tables.extend(change.tables);
    }
}

/// The writes of one transaction to a state table.
#[derive(Debug, Default)]
pub(crate) struct Change {
    pub totals: Totals,
    pub cursors: BTreeMap<i32, Cursor>,
    /// Written after `removed_files` are deleted.
    pub files: BTreeMap<String, KnownFile>,
    pub removed_cursors: Vec<Cursor>,
    pub removed_files: Vec<KnownFile>,
    pub tables: BTreeMap<String, MirroredTable>,
    pub removed_tables: Vec<MirroredTable>,
    pub clears_errors: bool,
    /// [`Totals::listing`] is worth a commit of its own.
    pub moves_listing: bool,
    errors: Vec<ErrorRow>,
    batch: u64,
}

impl Change {
    fn after(totals: &Totals) -> Change {
        Change {
            totals: Totals { version: totals.version + 1, ..totals.clone() },
            batch: totals.batches + 1,
            ..Change::default()
        }
    }

    /// Whether it changes at most the totals.
    pub fn is_empty(&self) -> bool {
        let removes = self.clears_errors || !self.removed_cursors.is_empty() || !self.removed_files.is_empty();
        let changes_tables = !self.tables.is_empty() || !self.removed_tables.is_empty();
        !removes
            && !changes_tables
            && !self.moves_listing
            && self.cursors.is_empty()
            && self.files.is_empty()
            && self.errors.is_empty()
    }

    /// The ID of the next batch.
    pub fn batch(&self) -> u64 {
        self.batch
    }

    pub fn add_error(&mut self, error: ErrorRow) {
        self.totals.errors += 1;
        self.errors.push(ErrorRow { id: self.totals.errors, batch: self.batch, time: now(), ..error });
    }

    /// Adds a warning, unless the pipeline has reported it before.
    pub fn add_notice(&mut self, notice: &str) {
        let sum = stoa_columnstore::checksum(notice.as_bytes());
        if self.totals.notices.len() < MAX_NOTICES && !self.totals.notices.contains(&sum) {
            self.totals.notices.push(sum);
            self.add_error(ErrorRow::of_source(None, notice.to_owned()));
        }
    }

    pub fn put_file(&mut self, known: KnownFile) {
        self.files.insert(known.file.name.clone(), known);
    }

    pub fn put_table(&mut self, table: MirroredTable) {
        self.tables.insert(table.source.name.clone(), table);
    }

    pub fn errors(&self) -> &[ErrorRow] {
        &self.errors
    }
}

/// Access to a state table within transactions.
pub(crate) struct StateTable<'a> {
    pub writes: &'a Writes,
    pub def: &'a TableDef,
    pub cancel: &'a CancelToken,
}

impl StateTable<'_> {
    pub fn totals(&self, transaction: &dyn Transaction) -> Result<Totals> {
        read_totals(transaction, self.def)
    }

    /// Brings a cached state to the transaction's snapshot. Returns whether it was outdated.
    pub fn refresh(&self, transaction: &dyn Transaction, state: &mut State) -> Result<bool> {
        let totals = self.totals(transaction)?;
        if totals == state.totals {
            return Ok(false);
        }
        *state = State::default();
        let cursors = self.scan::<Cursor>(Some(transaction))?.into_iter().map(|cursor| (cursor.partition, cursor)).collect();
        let files =
            self.scan::<KnownFile>(Some(transaction))?.into_iter().map(|known| (known.file.name.clone(), known)).collect();
        let is_mirror = self.def.pipeline().is_some_and(stoa_columnstore::PipelineDef::is_mirror);
        let tables = if is_mirror { self.scan::<MirroredTable>(Some(transaction))? } else { vec![] };
        let tables = tables.into_iter().map(|table| (table.source.name.clone(), table)).collect();
        *state = State { totals, cursors, files, tables };
        Ok(true)
    }

    /// Writes a change of the version that the transaction sees.
    pub fn write(&self, transaction: &mut dyn Transaction, change: &mut Change) -> Result<()> {
        if change.clears_errors {
            self.writes.delete_rows(self.def, &[(SHARD, 0), (KIND, ErrorRow::KIND)], transaction, self.cancel)?;
            change.totals.cleared = change.totals.errors - change.errors.len() as u64;
        }
        let removed = change.removed_cursors.iter().map(Entry::encode).chain(change.removed_files.iter().map(Entry::encode));
        self.in_chunks(removed.chain(change.removed_tables.iter().map(Entry::encode)), &mut |rows| {
            self.remove(transaction, rows)
        })?;
        let positions = change.cursors.values().map(Entry::encode).chain(change.files.values().map(Entry::encode));
        self.in_chunks(
            positions.chain(change.tables.values().map(Entry::encode)).chain([change.totals.encode()]),
            &mut |rows| {
                self.remove(transaction, rows)?;
                transaction.insert(&self.def.name, rows).map(drop)
            },
        )?;
        self.flush_errors(transaction, change)
    }

    /// Moves the errors that a change has collected into the transaction, which can spill them.
    pub fn flush_errors(&self, transaction: &mut dyn Transaction, change: &mut Change) -> Result<()> {
        let errors = std::mem::take(&mut change.errors);
        self.in_chunks(errors.iter().map(Entry::encode), &mut |rows| transaction.insert(&self.def.name, rows).map(drop))
    }

    fn scan<T: Entry>(&self, transaction: Option<&dyn Transaction>) -> Result<Vec<T>> {
        let (mut entries, key) = (Vec::<T>::new(), [(SHARD, 0), (KIND, T::KIND)]);
        self.writes.scan_state(self.def, &key, &[VALUE, RECORD], transaction, self.cancel, &mut |batch| {
            entries.extend(rows::decode::<T>(batch.columns())?);
            Ok(())
        })?;
        Ok(entries)
    }

    fn remove(&self, transaction: &mut dyn Transaction, rows: &RecordBatch) -> Result<()> {
        let addresses = addresses(transaction, self.def, rows)?;
        if addresses.is_empty() { Ok(()) } else { transaction.delete(&self.def.name, &addresses).map(drop) }
    }

    fn in_chunks<'r>(
        &self,
        all: impl Iterator<Item = Result<Row<'r>>>,
        write: &mut dyn FnMut(&RecordBatch) -> Result<()>,
    ) -> Result<()> {
        let (mut all, mut chunk, mut bytes) = (all.peekable(), vec![], 0);
        while let Some(row) = all.next().transpose()? {
            bytes += row.bytes();
            chunk.push(row);
            if bytes >= CHUNK_BYTES || all.peek().is_none() {
                self.cancel.check()?;
                write(&rows::record_batch(self.def, &chunk)?)?;
                chunk.clear();
                bytes = 0;
            }
        }
        Ok(())
    }
}
