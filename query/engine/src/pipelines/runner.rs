//! One attempt at a batch: poll, plan, write, commit.
//!
//! The cached state moves only after a confirmed commit, and each transaction compares it with the stored totals first. After a conflict or an
//! unknown outcome, the next attempt therefore continues from whatever has committed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_error::{Cause, FailureKind};
use stoa_exec::CancelToken;
use stoa_ingest::Origin;
use stoa_ingest::internal::Slice;
use stoa_ingest::source::Source;

use super::Pipeline;
use super::backoff::Fault;
use super::mirror::{self, Mirror};
use super::planner::{Batch, Limits, Mode, Planner};
use super::state::{Change, ErrorRow, State, StateTable};
use super::status::Monitor;
use crate::session::pipelines::plan::BatchPlan;
use crate::session::pipelines::write::Written;
use crate::writes::Writes;
use crate::{Error, Result, Store, Transaction, writable};

/// How often an idle runner looks for changes that statements have made to its state.
const REVALIDATE: Duration = Duration::from_secs(1);
/// A batch that has lost so often to other writers locks the table, so that it cannot starve.
const OPTIMISTIC_ATTEMPTS: u32 = 2;
/// Short, because other writers queue behind the table lock meanwhile.
const LOCK_WAIT: Duration = Duration::from_millis(250);
const MAX_LOCK_WAITS: u32 = 8;
/// The savepoint to which a batch returns before it waits for a lock.
const BEFORE_WRITE: u32 = 1;
/// A batch size that was reduced for lack of memory doubles after so many batches.
const REGROW_BATCHES: u64 = 4;

/// The result of a successful attempt.
#[derive(Default)]
pub(super) struct Step {
    /// 0 if there was nothing to read.
    pub batches: u64,
    pub rows: u64,
    pub rejected: u64,
    /// Findings about the source, which are also in the errors table.
    pub warnings: Vec<String>,
    /// The source holds more that can be loaded now.
    pub has_backlog: bool,
}

/// Runs the batches of one definition of a pipeline.
pub(super) struct Runner {
    /// The session of the statement or the worker, which accesses the state table.
    pub writes: Writes,
    pub mode: Mode,
    pub store: Arc<dyn Store>,
    pub pipeline: Pipeline,
    pub state: State,
    pub planner: Planner,
    pub monitor: Arc<Monitor>,
    /// When `state` was last known to be current.
    validated: Option<Instant>,
    writer: Option<Writer>,
    /// The connections of a mirror. Like the writer, a failed attempt does not put them back.
    pub mirror: Option<Mirror>,
    conflicts: u32,
    pub halvings: u32,
}

/// The session that writes the target, and its plan. In the background it is the definer's.
struct Writer {
    writes: Writes,
    plan: BatchPlan,
}

impl Runner {
    pub fn new(writes: &Writes, pipeline: &Pipeline, mode: Mode) -> Runner {
        let store = writes.cx().store.clone();
        Runner {
            writes: writes.clone(),
            mode,
            monitor: Monitor::of(store.database_name(), pipeline),
            store,
            pipeline: pipeline.clone(),
            state: State::default(),
            planner: Planner::new(mode),
            validated: None,
            writer: None,
            mirror: None,
            conflicts: 0,
            halvings: 0,
        }
    }

    /// Whether the pipeline was started, stopped, altered or dropped since the runner began.
    pub fn is_superseded(&self) -> bool {
        self.store.table(&self.pipeline.table.name).is_none_or(|def| def.pipeline() != Some(self.pipeline.stored()))
    }

    /// Follows changes of the state table that keep the definition, such as a split of the database.
    pub fn adopt_table(&mut self) -> Result<()> {
        let current = self.store.table(&self.pipeline.table.name).filter(|def| def.pipeline() == Some(self.pipeline.stored()));
        self.pipeline.table = current.ok_or_else(|| self.superseded())?;
        Ok(())
    }

    fn superseded(&self) -> Error {
        Error::Invalid(format!("pipeline '{}' was started, stopped, altered or dropped concurrently", self.pipeline.name))
    }

    fn table<'a>(&'a self, cancel: &'a CancelToken) -> StateTable<'a> {
        StateTable { writes: &self.writes, def: &self.pipeline.table, cancel }
    }

    fn refresh(&mut self, transaction: &dyn Transaction, cancel: &CancelToken) -> Result<()> {
        let table = StateTable { writes: &self.writes, def: &self.pipeline.table, cancel };
        if table.refresh(transaction, &mut self.state)? {
            self.planner.files.reset();
            self.conflicts = 0;
        }
        self.validated = Some(Instant::now());
        Ok(())
    }

    pub fn open_source(&self) -> Result<Source> {
        if self.pipeline.definition.is_mirror() {
            return Err(Error::Invalid("a POSTGRES pipeline has no files or offsets: use RESYNC".into()));
        }
        Ok(Source::open(&self.pipeline.source_spec(), &self.writes.names().source_access()?)?)
    }

    /// Reads the state, unless that was done recently.
    pub fn revalidate(&mut self, cancel: &CancelToken) -> Result<()> {
        self.adopt_table()?;
        if self.validated.is_none_or(|time| time.elapsed() >= REVALIDATE) {
            self.validated = None;
            let transaction = self.store.begin()?;
            self.refresh(&*transaction, cancel)?;
        }
        Ok(())
    }

    /// The session that writes the targets, once it has the privileges for that.
    pub fn writing_session(&self) -> Result<Writes> {
        let writes =
            if self.mode == Mode::Background { self.pipeline.definer_session(&self.store)? } else { self.writes.clone() };
        self.pipeline.check_privileges(writes.store()).map(|()| writes)
    }

    /// Reads the state and polls the source, and publishes the lag.
    pub fn survey(&mut self, cancel: &CancelToken) -> Result<()> {
        self.revalidate(cancel)?;
        if self.pipeline.definition.is_mirror() {
            return mirror::survey(self, cancel);
        }
        let polled = self.open_source().and_then(|source| self.planner.poll(&self.pipeline, &source, &self.state, cancel));
        self.publish();
        polled
    }

    fn publish(&self) {
        self.monitor.observe(&self.state.totals, |status| self.planner.describe(&self.state, status));
    }

    pub fn plan(&self, cancel: &CancelToken) -> Result<Batch> {
        let readers = if self.pipeline.definition.aggregator { 1 } else { self.store.net().leaves };
        let limits = Limits::new(&self.pipeline, self.store.write_context(cancel).memory.limit(), readers, self.halvings);
        self.planner.plan(&self.state, limits, self.pipeline.definition.stop_on_error)
    }

    /// Loads the next batch, if there is one.
    pub fn step(&mut self, cancel: &CancelToken) -> Result<Step> {
        let writes = self.writes.clone();
        writes.cx().catch_panic(|| self.attempt(cancel)).inspect_err(|error| {
            self.validated = None;
            self.planner.files.invalidate();
            self.conflicts = self.conflicts.saturating_add(error.is_conflict().into());
            // Other writers must not wait for attempts that are likely to fail anyway.
            if matches!(Fault::of(error), Fault::Source | Fault::Memory) {
                self.conflicts = 0;
            }
            if Fault::of(error) == Fault::Memory {
                self.halvings = (self.halvings + 2).min(Limits::MAX_HALVINGS);
            }
        })
    }

    fn attempt(&mut self, cancel: &CancelToken) -> Result<Step> {
        if self.pipeline.definition.is_mirror() {
            return mirror::step(self, cancel);
        }
        self.adopt_table()?;
        let writer = self.writer()?;
        self.survey(cancel)?;
        let cancel = &writer.writes.transactions().limits().pooled(cancel);
        let batch = self.plan(cancel)?;
        let mut step = Step::default();
        if !batch.is_empty() {
            let target = &writer.plan.target().name;
            writable(&*self.store, target, || cancel.clone())?;
            step = writer
                .writes
                .transactions()
                .limits()
                .admit_batch(std::slice::from_ref(target), cancel, || self.load_or_skip(&writer, batch, cancel))?;
        }
        self.writer = Some(writer);
        Ok(Step { has_backlog: self.planner.has_backlog(&self.state), ..step })
    }

    /// Takes the writer, which a failed attempt does not put back.
    fn writer(&mut self) -> Result<Writer> {
        let target = self.pipeline.target(&*self.store)?;
        if let Some(writer) = self.writer.take().filter(|writer| *writer.plan.target() == target) {
            self.pipeline.check_privileges(&*writer.writes.cx().store.clone())?;
            return Ok(writer);
        }
        let writes = self.writing_session()?;
        Ok(Writer { plan: BatchPlan::new(&writes, &self.pipeline)?, writes })
    }

    /// A file that turns out to be damaged after some of its records fails the batch. If the pipeline skips such errors, all of it is skipped.
    fn load_or_skip(&mut self, writer: &Writer, batch: Batch, cancel: &CancelToken) -> Result<Step> {
        let slices = batch.slices.clone();
        self.load(writer, batch, cancel).or_else(|error| match self.skipped_file(&error) {
            Some(change) => self.load(writer, Batch { slices: vec![], change }, cancel),
            // A duplicate key can come from another runner that has just loaded the same records.
            None if Fault::of(&error) == Fault::Record => self.check_state(&*self.store.begin()?, cancel).and(Err(error)),
            None => {
                error.ingest().inspect(|error| self.planner.files.note_failure(error, &slices));
                Err(error)
            }
        })
    }

    fn skipped_file(&self, error: &Error) -> Option<Change> {
        let stoa_ingest::Error::Record(rejected) = error.ingest()? else { return None };
        let Origin::File { name, line } = &rejected.origin else { return None };
        let definition = &self.pipeline.definition;
        let skips = !definition.stop_on_error || definition.skip.parser && line.is_none();
        let mut change = skips.then(|| self.state.change())?;
        self.planner.files.add_findings(&mut change);
        self.planner.files.reject(name, &mut change);
        let message = format!("{}; the whole file was skipped", rejected.reason);
        change.add_error(ErrorRow { message, ..ErrorRow::from((**rejected).clone()) });
        Some(change)
    }

    /// The transaction of a batch.
    fn load(&mut self, writer: &Writer, mut batch: Batch, cancel: &CancelToken) -> Result<Step> {
        let began = Instant::now();
        let mut transaction = writer.writes.cx().store.clone().begin()?;
        let written = if batch.slices.is_empty() {
            self.check_state(&*transaction, cancel).map(|()| None)?
        } else {
            let written = self.write(writer, &mut *transaction, &batch, cancel)?;
            self.planner.advance(&mut batch, &written.report)?.then_some(written)
        };
        let mut step = Step { warnings: batch.change.errors().iter().map(warning).collect(), ..Step::default() };
        let on_leaves = written.as_ref().map(|written| written.on_leaves);
        if let Some(written) = written {
            (step.batches, step.rows) = (1, written.counts.proposed.saturating_sub(written.ignored));
            batch.change.totals.ignored += written.ignored;
            step.rejected = self.store_rejected(&mut *transaction, written, &mut batch.change, cancel)?;
            batch.change.totals.rows += step.rows;
            batch.change.totals.rejected += step.rejected;
        } else if batch.change.is_empty() {
            self.planner.files.committed(&batch.slices, &batch.change);
            return Ok(step);
        }
        self.commit(transaction, &batch.slices, batch.change, cancel)?;
        self.conflicts = 0;
        if let Some(on_leaves) = on_leaves {
            self.note_batch(began, step.rows, on_leaves);
        }
        self.publish();
        Ok(step)
    }

    /// Follows a batch that has committed.
    pub fn note_batch(&mut self, began: Instant, rows: u64, on_leaves: bool) {
        self.monitor.note_batch(began, rows, on_leaves);
        self.halvings = self.halvings.saturating_sub(self.state.totals.batches.is_multiple_of(REGROW_BATCHES).into());
    }

    /// Fails unless the transaction sees the state that the batch was planned for.
    pub fn check_state(&self, transaction: &dyn Transaction, cancel: &CancelToken) -> Result<()> {
        let planned = &self.pipeline.table;
        transaction.table(&planned.name).map_or(Ok(()), |seen| seen.check_revision(planned.revision()))?;
        if self.table(cancel).totals(transaction)? == self.state.totals {
            return Ok(());
        }
        Err(conflict("another transaction changed the offsets of the pipeline".to_owned()))
    }

    fn write(&self, writer: &Writer, transaction: &mut dyn Transaction, batch: &Batch, cancel: &CancelToken) -> Result<Written> {
        let mut waits = 0;
        if self.conflicts >= OPTIMISTIC_ATTEMPTS {
            transaction.lock_writes()?;
            transaction.lock_table(&writer.plan.target().name, LOCK_WAIT, cancel)?;
            transaction.refresh()?;
            transaction.set_savepoint(BEFORE_WRITE);
            // Only an upsert needs rows that other transactions may have locked.
            if self.pipeline.definition.on_duplicate != stoa_sql::OnDuplicate::Refuse {
                waits = MAX_LOCK_WAITS;
            }
        }
        loop {
            self.check_state(transaction, cancel)?;
            match writer.plan.write(&writer.writes, transaction, batch.slices.clone(), batch.change.batch(), cancel) {
                Err(error) if waits > 0 && matches!(error.cause(), Cause::RowLocked | Cause::RowChanged) => waits -= 1,
                written => return written,
            }
            transaction.undo_to(BEFORE_WRITE);
            transaction.wait_for_lock(LOCK_WAIT, cancel)?;
            transaction.refresh()?;
        }
    }

    /// Writes the rejected records part by part, and returns their number.
    fn store_rejected(
        &self,
        transaction: &mut dyn Transaction,
        mut written: Written,
        change: &mut Change,
        cancel: &CancelToken,
    ) -> Result<u64> {
        let (mut part, mut count) = (Some(std::mem::take(&mut written.report.rejected)), 0);
        while let Some(records) = part {
            count += records.len() as u64;
            for rejected in records {
                if let Origin::File { name, line: None } = &rejected.origin {
                    self.planner.files.reject(name, change);
                }
                change.add_error(rejected.into());
            }
            self.table(cancel).flush_errors(transaction, change)?;
            part = written.spooled.pop()?;
        }
        Ok(count)
    }

    /// A change of the definition before the check fails the check, and a later one fails the commit.
    pub fn commit(
        &mut self,
        mut transaction: Box<dyn Transaction>,
        slices: &[Slice],
        mut change: Change,
        cancel: &CancelToken,
    ) -> Result<()> {
        self.table(cancel).write(&mut *transaction, &mut change)?;
        if self.is_superseded() {
            return Err(self.superseded());
        }
        cancel.check()?;
        // The keys were free in the snapshot, so a concurrent transaction has taken one.
        let as_conflict =
            |error: Error| if error.kind() == FailureKind::DuplicateKey { conflict(error.to_string()) } else { error };
        transaction.commit(cancel).map_err(as_conflict)?;
        self.planner.files.committed(slices, &change);
        self.state.apply(change);
        self.validated = Some(Instant::now());
        Ok(())
    }

    /// Changes the current state in a transaction of its own.
    pub fn edit(&mut self, cancel: &CancelToken, edit: &dyn Fn(&State, &mut Change) -> Result<()>) -> Result<()> {
        self.planner.files.invalidate();
        let (mut tries, mut locks) = (self.store.retry_limit().tries(), false);
        loop {
            let Err(error) = self.try_edit(locks, cancel, edit) else { return Ok(()) };
            self.validated = None;
            locks |= error.is_conflict();
            match error {
                error if error.is_altered() => tries.after_alter(error, cancel).map(drop)?,
                error if error.is_conflict() || error.cause() == Cause::LockTimeout => {
                    tries.after(conflict(error.to_string()), cancel)?;
                }
                error => tries.after(error, cancel)?,
            }
        }
    }

    /// Without `locks`, a busy pipeline could always commit first.
    fn try_edit(&mut self, locks: bool, cancel: &CancelToken, edit: &dyn Fn(&State, &mut Change) -> Result<()>) -> Result<()> {
        self.adopt_table()?;
        let mut transaction = self.store.begin()?;
        if locks {
            transaction.lock_writes()?;
            transaction.lock_table(&self.pipeline.table.name, LOCK_WAIT, cancel)?;
            transaction.refresh()?;
        }
        self.refresh(&*transaction, cancel)?;
        let mut change = self.state.change();
        edit(&self.state, &mut change)?;
        // A commit would restart the batch in progress, so a periodic cleanup could starve a long one.
        if change.is_empty() { Ok(()) } else { self.commit(transaction, &[], change, cancel) }
    }

    /// Adds the error that ends a run to the errors table.
    pub fn record_stop(&mut self, error: &Error, cancel: &CancelToken) -> Result<()> {
        let row = match error.ingest() {
            Some(stoa_ingest::Error::Record(rejected)) => ErrorRow::from((**rejected).clone()),
            Some(_) => ErrorRow::of_source(None, error.to_string()),
            None => ErrorRow { kind: "Load".to_owned(), message: error.to_string(), ..ErrorRow::default() },
        };
        self.edit(cancel, &|_, change| {
            change.add_error(ErrorRow { stopped: true, ..row.clone() });
            Ok(())
        })
    }

    /// A source that has worked and now refuses access probably has expired credentials, or a permission that is being changed.
    /// The allow-list, which opening the source checks, does not change by itself.
    pub fn fault(&self, error: &Error) -> Fault {
        let has_worked = self.planner.has_polled() || self.state.totals.batches > 0;
        let is_refused = matches!(error.ingest(), Some(stoa_ingest::Error::Denied(_)));
        let is_allowed = || match self.pipeline.definition.is_mirror() {
            true => mirror::settings(&self.writes, &self.pipeline).is_ok(),
            false => self.open_source().is_ok(),
        };
        if is_refused && has_worked && is_allowed() { Fault::Refused } else { Fault::of(error) }
    }

    /// Whether a successful step does not yet show that the last failure is over.
    pub fn is_resuming(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| mirror.is_resuming)
    }

    /// Shows a failure in the status. Returns the number of consecutive failures.
    pub fn note_failure(&self, error: &Error) -> u64 {
        let retries = self.monitor.note_failure(error);
        // A leaf may have been away when a definition changed.
        if error.is_altered() && retries.is_multiple_of(4) {
            self.store.deployment().send_definitions();
        }
        retries
    }
}

fn conflict(message: String) -> Error {
    Error::Node(stoa_error::Failure::new(FailureKind::Conflict, message))
}

pub(super) fn warning(error: &ErrorRow) -> String {
    error.origin.as_ref().map_or_else(|| error.message.clone(), |origin| format!("{origin}: {}", error.message))
}
