//! A transaction on a data directory in this process.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowNames, RowSet, Savepoint, Table, TableDef};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::write::{reserve_buffer, spill_threshold};
use stoa_exec::{Answer, CancelToken, ExternalTable, Profile, Progress, QueryContext, Reservation, ResultSink};
use stoa_plan::Query;

use super::{Embedded, Workers, commit_error};
use crate::databases::Names;
use crate::sessions::waits::WaitGraph;
use crate::{FileTables, Result, Store, Transaction};

pub(super) struct EmbeddedTransaction {
    transaction: stoa_columnstore::Transaction,
    savepoint: Option<Savepoint>,
    /// Rows that it added, also those that were undone.
    rows: u64,
    /// From this number on, rows are written as segments.
    segment_threshold_rows: u64,
    /// Of the inserted rows that are not spilled.
    memory: Reservation,
    /// The limit of its latest query, which a resource pool may lower.
    memory_limit: AtomicUsize,
    workers: Workers,
    names: Names,
    /// What the statement reads besides.
    files: FileTables,
}

impl EmbeddedTransaction {
    pub fn begin(store: &Embedded) -> EmbeddedTransaction {
        let mut transaction = store.database.begin();
        transaction.follow_definitions();
        EmbeddedTransaction {
            transaction,
            savepoint: None,
            rows: 0,
            segment_threshold_rows: store.insert_rows() as u64,
            memory: store.workers.admission.memory().reserve("rows of a transaction"),
            memory_limit: store.workers.admission.query_limit(store.workers.memory_limit).into(),
            workers: store.workers.clone(),
            names: store.names.clone(),
            files: FileTables::default(),
        }
    }

    /// Counts inserted rows, and spills if too many are in memory.
    fn added(&mut self, rows: u64) -> Result<u64> {
        self.rows += rows;
        let node = self.workers.admission.memory();
        let threshold = spill_threshold(node.limit().min(*self.memory_limit.get_mut()), &self.workers.settings);
        while !reserve_buffer(&mut self.memory, self.transaction.buffered_bytes(), threshold, node) {
            self.workers.scheduler.workers().install(|| self.transaction.spill())?;
        }
        Ok(rows)
    }
}

impl Transaction for EmbeddedTransaction {
    fn use_database(&mut self, name: &str) -> Result<()> {
        self.names = Names { home: name.into() };
        Ok(())
    }

    fn see_files(&mut self, files: &FileTables) {
        self.files = files.clone();
    }

    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.stream_prepared(&PreparedQuery::borrowed(query), &[], cancel, progress, sink)
    }

    fn stream_prepared(
        &self,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        self.memory_limit.store(self.workers.context(cancel).memory.limit(), Ordering::Relaxed);
        self.workers.stream((query, values), &Seen(&self.transaction, &self.names, &self.files), cancel, progress, sink)
    }

    fn attempt<'q>(&self, query: &'q PreparedQuery<'_>, values: &ParameterValues, may_wait: bool) -> Option<Answer<'q>> {
        query.attempt(&Seen(&self.transaction, &self.names, &self.files), values, &self.workers.settings, may_wait)
    }

    fn table(&self, name: &str) -> Option<Arc<TableDef>> {
        Some(self.names.seen_def(&self.transaction.table(&self.names.kept(name))?.def))
    }

    fn follow_definitions(&mut self) -> bool {
        self.transaction.follow_definitions()
    }

    fn revision(&self, name: &str) -> Option<u64> {
        self.transaction.table(&self.names.kept(name)).map(|table| table.def.revision())
    }

    fn insert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64> {
        let (table, names) = (self.names.kept(table), RowNames::default());
        let converted = self
            .transaction
            .table(&table)
            .map(|table| crate::stored_values::converted_rows(&table.def, batch, names))
            .transpose()?;
        let rows = self.transaction.insert(&table, converted.as_deref().unwrap_or(batch), names)?;
        self.added(rows)
    }

    fn insert_numbered(&mut self, table: &str, batch: &RecordBatch, numbers: &[u32]) -> Result<u64> {
        let rows = self.transaction.insert(&self.names.kept(table), batch, numbers)?;
        self.added(rows)
    }

    fn reinsert(&mut self, table: &str, batch: &RecordBatch) -> Result<u64> {
        let rows = self.transaction.reinsert(&self.names.kept(table), batch, RowNames::default())?;
        self.added(rows)
    }

    fn storage(&self, table: &str) -> Option<(&stoa_columnstore::Transaction, String)> {
        Some((&self.transaction, self.names.kept(table).into()))
    }

    fn reinsert_versions(&mut self, table: &str, batch: &RecordBatch, replaced: Replaced<'_>) -> Result<u64> {
        let rows = self.transaction.reinsert_versions(&self.names.kept(table), batch, replaced)?;
        self.added(rows)
    }

    fn patch(&mut self, table: &str, addresses: &[u64], changed: &[u32], values: &[ArrayRef]) -> Result<()> {
        let table = self.names.kept(table);
        self.rows += addresses.len() as u64;
        Ok(self.workers.scheduler.workers().install(|| self.transaction.patch(&table, addresses, changed, values))?)
    }

    fn bulk_insert(
        &mut self,
        def: &TableDef,
        rows: &mut dyn Iterator<Item = Result<RecordBatch>>,
        ctx: &QueryContext,
    ) -> Result<u64> {
        let mut writer = self.transaction.table_writer(&self.names.kept(&def.name))?;
        writer.assume_valid_json(&Vec::from_iter(0..def.columns.len()));
        let (node, mut memory) = (self.workers.admission.memory(), ctx.memory.reserve("rows of a load"));
        let threshold = spill_threshold(node.limit().min(ctx.memory.limit()), &ctx.settings);
        for batch in rows {
            writer.push_from(&batch?, None)?;
            if !reserve_buffer(&mut memory, writer.buffered_bytes()?, threshold, node) {
                writer.spill()?;
                memory.resize(0)?;
            }
        }
        let inserted = writer.rows();
        self.workers.scheduler.workers().install(|| self.transaction.attach(writer))?;
        Ok(inserted)
    }

    fn duplicates(&self, table: &str, batch: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        Ok(self.transaction.duplicates(&self.names.kept(table), batch, RowNames::default())?)
    }

    fn read(&self, table: &str, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        Ok(self.transaction.read(&self.names.kept(table), addresses)?)
    }

    fn delete(&mut self, table: &str, addresses: &[u64]) -> Result<u64> {
        self.delete_set(table, &addresses.iter().copied().collect())
    }

    fn delete_set(&mut self, table: &str, rows: &RowSet) -> Result<u64> {
        Ok(self.transaction.delete_set(&self.names.kept(table), rows)?)
    }

    fn lock_writes(&mut self) -> Result<()> {
        self.transaction.lock_writes();
        Ok(())
    }

    fn lock_rows(&mut self, table: &str, addresses: &[u64], skip_locked: bool) -> Result<Vec<u64>> {
        let skipped = self.transaction.lock_rows(&self.names.kept(table), addresses, skip_locked)?;
        Ok(addresses.iter().copied().filter(|address| !skipped.contains(address)).collect())
    }

    fn lock_table(&mut self, table: &str, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        self.transaction.request_table_lock(&self.names.kept(table), self.transaction.tables_read().is_some());
        self.wait_for_lock(timeout, cancel)
    }

    fn wait_for_lock(&mut self, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        crate::lock_wait::acquire(self.transaction.locks(), timeout, cancel)
    }

    fn lock_owner(&self) -> u64 {
        self.transaction.locks().id()
    }

    fn wait_graph(&self) -> WaitGraph {
        let locks = self.transaction.locks().clone();
        Box::new(move || locks.waits())
    }

    fn release_unused_locks(&mut self) {
        self.transaction.locks().release_unused();
    }

    fn refresh(&mut self) -> Result<()> {
        self.transaction.refresh(0, Duration::ZERO).map_err(commit_error)
    }

    fn check_read_view(&self) -> Result<()> {
        Ok(())
    }

    fn rewind(&mut self) -> Result<()> {
        self.transaction.rewind();
        Ok(())
    }

    fn validate_reads(&mut self) -> Result<()> {
        self.transaction.validate_reads();
        Ok(())
    }

    fn tables_read(&self) -> Vec<String> {
        let seen = |name: String| Some(self.names.seen_def(&self.transaction.table(&name)?.def).name.clone());
        self.transaction.tables_read().into_iter().flatten().filter_map(seen).collect()
    }

    fn savepoint(&mut self) {
        self.savepoint = Some(self.transaction.savepoint());
    }

    fn undo(&mut self) {
        if let Some(savepoint) = self.savepoint.take() {
            self.transaction.undo(savepoint);
        }
    }

    fn set_savepoint(&mut self, number: u32) {
        self.transaction.set_savepoint(number);
    }

    fn undo_to(&mut self, number: u32) {
        self.transaction.undo_to(number);
    }

    /// A commit of few rows waits for the disk and for others, together with as many as there are: no worker has to wait for it.
    fn commit(self: Box<Self>, _: &CancelToken) -> Result<()> {
        let EmbeddedTransaction { transaction, rows, segment_threshold_rows, workers, .. } = *self;
        if rows < segment_threshold_rows {
            return transaction.commit().map_err(commit_error);
        }
        workers.scheduler.workers().install(|| transaction.commit()).map_err(commit_error)
    }
}

/// The tables as a transaction sees them, and those of files.
struct Seen<'a>(&'a stoa_columnstore::Transaction, &'a Names, &'a FileTables);

impl stoa_exec::Storage for Seen<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        self.0.query_table(&self.1.kept(name))?.ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()).into())
    }

    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        self.2.table(name)
    }
}
