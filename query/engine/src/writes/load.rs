//! Rows that come from elsewhere than a statement, into a table with rules.

use std::borrow::Cow;
use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::{Cause, FailureKind};
use stoa_exec::{CancelToken, KeptRows, Progress};
use stoa_plan::write::DistributedWrite;

use super::Writes;
use super::rules::Rules;
use super::target::check_same;
use crate::files::in_file;
use crate::names::kinds::{Operation, or_view};
use crate::stored_values::assigned_rows;
use crate::transaction::idle::Busy;
use crate::transaction::limits::Workload;
use crate::transaction::lock_waits;
use crate::{Error, FileTables, Result, Rows, Transaction, WriteSession, conform};

/// Bytes of a load that wait in memory for its transaction; the rest is spilled.
const PENDING_BYTES: usize = 16 << 20;

impl Writes {
    /// Takes rows for a table. A column of the Arrow type Null is one that they do not have. The load is part of the open transaction.
    pub(crate) fn load(&self, table: &str) -> Result<Box<dyn Rows>> {
        self.open_load(table, None)
    }

    /// As [`Session::load`], for rows that cannot be read again: an autocommit load keeps a copy, so that it can wait for locked keys.
    pub(crate) fn load_stream(&self, table: &str, cancel: &CancelToken) -> Result<Box<dyn Rows>> {
        self.open_load(table, Some(cancel))
    }

    fn open_load(&self, table: &str, waits: Option<&CancelToken>) -> Result<Box<dyn Rows>> {
        let hidden = self.names().temporary_name(table);
        if let (Some(cluster), None) = (self.store().cluster(), &hidden) {
            self.transactions().with_fresh_catalog(|| cluster.check_insert(table))?;
        }
        self.transactions().check_writable(table)?;
        if !self.transactions().writes_in_transaction() {
            let rows = self.store().rows(hidden.as_deref().unwrap_or(table));
            let mut rows = rows.map_err(|error| or_view(error, self.store(), table, Operation::Modify))?;
            Operation::Modify.check(rows.table())?;
            if let Some(cancel) = waits.filter(|_| hidden.is_none() && !rows.table().unique_keys.is_empty()) {
                // The copy gets rows to which the rules have been applied.
                let copy =
                    PendingRows { rules: None, ..PendingRows::new(&self.with_own_transaction(), Arc::new(rows.table().clone())) };
                rows = Box::new(RestartableRows { rows, copy: Some(copy), cancel: cancel.clone() });
            }
            return Ok(self.keep_rules(rows));
        }
        self.transactions().set_has_written(true);
        Ok(Box::new(PendingRows::new(self, self.names().existing(table)?)))
    }

    /// Rows on their way into a table, with what its definition computes and checks.
    pub(crate) fn keep_rules(&self, rows: Box<dyn Rows>) -> Box<dyn Rows> {
        Box::new(RuledRows { rules: Rules::of(rows.table()), rows, writes: self.clone(), names: RowNames::default() })
    }
}

/// A load inside a transaction. The rows enter it together at the end, so an abandoned load leaves nothing to undo.
pub(crate) struct PendingRows {
    _busy: Busy<'static>,
    writes: Writes,
    def: Arc<TableDef>,
    rows: RefCell<KeptRows>,
    rules: Option<Rules>,
    names: RowNames,
    count: u64,
    /// Wherever the numbering restarts: the position of the row, its file and its name.
    origins: Vec<(u64, String, RowNames)>,
}

/// Inserts rows of a load, which errors name by their place in the input.
pub(super) fn insert_named(
    transaction: &mut dyn Transaction,
    def: &TableDef,
    rows: &RecordBatch,
    names: RowNames,
) -> Result<u64> {
    let number = |row: u64| u32::try_from(names.first.saturating_add(row)).unwrap_or(u32::MAX);
    let numbers = Vec::from_iter((0..rows.num_rows() as u64).map(number));
    transaction.insert_numbered(&def.name, &conform(def, rows, names)?, &numbers).map_err(|error| {
        if error.kind() != FailureKind::DuplicateKey || names.unit == RowNames::ROWS {
            return error;
        }
        // Partitions receive the numbers without their unit.
        let mut failure = error.into_failure();
        failure.message = failure.message.replacen("', row ", &format!("', {} ", names.unit), 1);
        failure.into()
    })
}

impl PendingRows {
    pub fn new(writes: &Writes, def: Arc<TableDef>) -> PendingRows {
        let rows = RefCell::new(KeptRows::new(PENDING_BYTES, writes.store().temporary_space()));
        let _busy = Busy::new(Cow::Owned(writes.transactions().clone()));
        PendingRows {
            _busy,
            writes: writes.clone(),
            rules: Rules::of(&def),
            def,
            rows,
            names: RowNames::default(),
            count: 0,
            origins: vec![(0, String::new(), RowNames::default())],
        }
    }

    /// Hands on all rows and keeps them, since a statement restarts after a lock wait.
    pub fn replay(&self, take: &mut dyn FnMut(&RecordBatch, RowNames) -> Result<()>) -> Result<()> {
        let mut rows = self.rows.replace(KeptRows::new(PENDING_BYTES, self.writes.store().temporary_space()));
        let (mut taken, mut position) = (Ok(()), 0);
        while let Some(batch) = rows.pop()? {
            let names = self.def.columns.iter().map(|column| &column.name);
            let batch = RecordBatch::try_from_iter(names.zip(batch.columns)).map_err(stoa_exec::Error::from)?;
            self.rows.borrow_mut().push(&batch)?;
            let (start, file, names) = &self.origins[self.origins.partition_point(|(start, ..)| *start <= position) - 1];
            let names = RowNames { first: names.first.saturating_add(position - start), ..*names };
            let located = |error: Error| match error.kind() {
                FailureKind::DuplicateKey if !file.is_empty() => in_file(error, Path::new(file)),
                _ => error,
            };
            taken = taken.and_then(|()| take(&batch, names).map_err(located));
            position += batch.num_rows() as u64;
        }
        taken
    }

    /// Inserts all rows as one statement, which waits for locks.
    fn insert(&self, cancel: &CancelToken) -> Result<u64> {
        lock_waits::within(self.writes.transactions(), &self.def.name, cancel, &|transaction| {
            check_same(transaction, &self.def)?;
            let mut inserted = 0;
            self.replay(&mut |batch, names| {
                cancel.check()?;
                insert_named(transaction, &self.def, batch, names).map(|rows| inserted += rows)
            })?;
            Ok(inserted)
        })
    }
}

impl Rows for PendingRows {
    fn table(&self) -> &TableDef {
        &self.def
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        if (unit, first) != (self.names.unit, self.names.first) || self.origins.last().is_some_and(|(_, last, _)| last != file) {
            self.names = RowNames { unit, first };
            self.origins.push((self.count, file.to_owned(), self.names));
        }
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let cx = self.writes.cx();
        let batch = &*assigned_rows(&self.def, batch, self.names, cx.casts(cx.client_dialect()))?;
        let kept =
            self.rules.as_ref().map(|rules| rules.keep(&self.writes, batch, self.names, &CancelToken::default())).transpose()?;
        self.rows.get_mut().push(&conform(&self.def, kept.as_ref().unwrap_or(batch), self.names)?)?;
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        self.count += batch.num_rows() as u64;
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        let writes = &self.writes;
        writes.transactions().begin_implicitly()?;
        if !writes.transactions().in_transaction() {
            return Err(Error::Invalid("the transaction ended before its load: no row was inserted".into()));
        }
        self.insert(&writes.cx().cancel_token())
    }
}

/// A bulk load, which takes no locks. If its commit meets one, a copy of its rows is inserted instead.
struct RestartableRows {
    rows: Box<dyn Rows>,
    /// `None` if it could not be kept. Few loads need it, so that is no error.
    copy: Option<PendingRows>,
    cancel: CancelToken,
}

impl Rows for RestartableRows {
    fn table(&self) -> &TableDef {
        self.rows.table()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.rows.number_rows(file, unit, first);
        self.copy.iter_mut().for_each(|copy| copy.number_rows(file, unit, first));
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.rows.push(batch)?;
        if let Some(Err(error)) = self.copy.as_mut().map(|copy| copy.push(batch)) {
            tracing::debug!(%error, "a load could not keep a copy of its rows, and will not wait for locks");
            self.copy = None;
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        match (self.rows.finish(), self.copy) {
            (Err(error), Some(copy)) if error.cause() == Cause::RowLocked => copy.insert(&self.cancel),
            (done, _) => done,
        }
    }
}

/// Each batch takes its own turn in the pool, so a client that pauses holds no slot.
pub(crate) struct LimitedRows {
    pub rows: Box<dyn Rows>,
    pub writes: Writes,
    pub began: Instant,
}

impl Rows for LimitedRows {
    fn table(&self) -> &TableDef {
        self.rows.table()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.rows.number_rows(file, unit, first);
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.writes
            .transactions()
            .limits()
            .limit_after(self.began.elapsed(), Workload::Other, &CancelToken::default(), |_| self.rows.push(batch))
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        let LimitedRows { rows, writes, began } = *self;
        writes.transactions().limits().limit_after(began.elapsed(), Workload::Metadata, &CancelToken::default(), |cancel| {
            let _intent = writes.transactions().locks().table_intent(&rows.table().name, cancel)?;
            rows.finish()
        })
    }
}

struct RuledRows {
    rows: Box<dyn Rows>,
    rules: Option<Rules>,
    writes: Writes,
    names: RowNames,
}

impl Rows for RuledRows {
    fn table(&self) -> &TableDef {
        self.rows.table()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.names = RowNames { unit, first };
        self.rows.number_rows(file, unit, first);
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let cx = self.writes.cx();
        let mut kept = assigned_rows(self.rows.table(), batch, self.names, cx.casts(cx.client_dialect()))?;
        if let Some(rules) = &self.rules {
            kept = Cow::Owned(rules.keep(&self.writes, &kept, self.names, &CancelToken::default())?);
        }
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        self.rows.push(&kept)
    }

    /// The operator has the rules.
    fn write_on_leaves(
        &mut self,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<bool> {
        self.rows.write_on_leaves(write, session, files, cancel, progress)
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        self.rows.finish()
    }
}
