//! Mirrors: pipelines that follow the tables of another database.
//!
//! Once all tables have been copied, every commit takes them from one state of the source to a later one. The source's log has no DDL, so
//! its catalog is compared before each commit. After a difference, the batch is discarded, [`review`] decides what the tables need, and
//! the log is read again from the cursor. The source hears of a position only after it is committed.

mod apply;
mod copy;
mod follower;
mod review;
pub(crate) mod statements;
mod tables;
mod watchdog;

use std::sync::Arc;
use std::time::{Duration, Instant};

use follower::{Batch, Follower, Until};
use review::Review;
use stoa_exec::CancelToken;
use stoa_ingest::internal::mirror::{ChangeSource, Described, LogCursor, LogRange, Settings, SlotStatus, connect};
pub(crate) use tables::give_back;

use super::planner::Mode;
use super::runner::{Runner, Step, warning};
use super::state::{Change, State};
use super::{Pipeline, now};
use crate::writes::Writes;
use crate::{Error, Result, SourceAccess, Transaction};

/// How often the catalog and the slot of a source are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the cursor moves past a log that has only changes of other tables.
const IDLE_COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// Changes are applied, and rows of a copy decoded, in parts of at most this size.
const BUFFER_BYTES: usize = 16 << 20;

/// The valid settings of a mirror that the allow-list covers.
pub(crate) fn settings(writes: &Writes, pipeline: &Pipeline) -> Result<Settings> {
    if writes.store().has_old_leaf_writes() {
        let what = "a POSTGRES pipeline requires feature level 2";
        return Err(Error::Invalid(format!("{what}: upgrade and start all nodes (see SHOW CLUSTER NODES)")));
    }
    let memory = writes.store().write_context(&CancelToken::default()).memory.limit();
    Ok(Settings::new(&pipeline.source_spec(), &writes.names().source_access()?, pipeline.stored().slot(), memory / 4)?)
}

fn open(settings: &Settings, cancel: &CancelToken) -> Result<Box<dyn ChangeSource>> {
    let cancel = cancel.clone();
    Ok(connect(settings, Arc::new(move || cancel.check().is_err()))?)
}

/// The part of the log that the copied tables depend on; `None` if there are none.
fn log_range(state: &State) -> Option<(&LogCursor, LogRange)> {
    let cursor = state.totals.log.as_ref()?;
    let live = state.tables.values().filter(|table| !table.is_missing);
    let positions = live.filter_map(|table| Some(table.copy?.position.max(cursor.position)));
    Some((cursor, LogRange { needed: positions.clone().min()?, seen: positions.max()? }))
}

fn is_copying(state: &State) -> bool {
    state.tables.values().any(|table| table.is_copying(state.totals.log.as_ref()))
}

/// `slot` comes with the position that has been applied, if the source was polled.
fn publish(runner: &Runner, slot: Option<(SlotStatus, u64)>) {
    let State { totals, tables, .. } = &runner.state;
    runner.monitor.observe(totals, |status| {
        status.copying_tables = Some(tables.values().filter(|table| table.is_copying(totals.log.as_ref())).count() as u64);
        status.copy = None;
        if let Some((slot, applied)) = slot {
            (status.lag_offsets, status.lag_bytes, status.last_poll) = (slot.end.saturating_sub(applied), slot.retained, now());
        }
    });
}

/// Reports how much of its log the source retains for a stopped mirror, and keeps its publication harmless.
pub(super) fn survey(runner: &Runner, cancel: &CancelToken) -> Result<()> {
    publish(runner, None);
    if let Some(cursor) = runner.state.totals.log.as_ref().filter(|_| !runner.pipeline.stored().is_restored_mirror()) {
        let mut source = open(&settings(&runner.writes, &runner.pipeline)?, cancel)?;
        publish(runner, source.slot_status()?.map(|slot| (slot, cursor.position)));
        watchdog::unpublish_unfit(&mut *source)?;
    }
    Ok(())
}

/// Copies the tables that need it, or else applies the changes that have arrived.
pub(super) fn step(runner: &mut Runner, cancel: &CancelToken) -> Result<Step> {
    let kept = runner.mirror.take();
    runner.revalidate(cancel)?;
    let is_complete = |settings: &Settings| !settings.streams && !runner.state.tables.is_empty() && !is_copying(&runner.state);
    let mut mirror = match kept.filter(|mirror| mirror.version == runner.state.totals.version && !is_complete(&mirror.settings)) {
        Some(mut mirror) => mirror.check_access(runner).map(|()| mirror)?,
        None => {
            let settings = settings(&runner.writes, &runner.pipeline)?;
            if is_complete(&settings) {
                publish(runner, None);
                return Ok(Step::default());
            }
            Mirror::connect(runner, settings, cancel)?
        }
    };
    let cancel = mirror.writes.transactions().limits().pooled(cancel);
    let mut attempt = Attempt { runner, mirror: &mut mirror, cancel: &cancel, began: Instant::now(), step: Step::default() };
    let (result, step) = (attempt.run(), attempt.step);
    publish(runner, None);
    mirror.version = runner.state.totals.version;
    runner.mirror = result.is_ok().then_some(mirror);
    result.map(|()| step)
}

/// What a runner keeps between the steps of a mirror.
pub(super) struct Mirror {
    /// The session that writes the tables.
    writes: Writes,
    settings: Settings,
    /// The allow-list that was last found to cover the settings.
    access: Option<SourceAccess>,
    source: Box<dyn ChangeSource>,
    /// `None` until the tables match the source's catalog.
    following: Option<Following>,
    /// The version of the state that all this is valid for.
    version: u64,
    /// Where a run in the foreground ends.
    goal: Option<u64>,
    polled: Option<(Instant, Option<SlotStatus>)>,
    committed: Instant,
    /// It has neither applied changes nor caught up since it connected, so it may still meet the error that ended the last connection.
    pub is_resuming: bool,
}

/// The stream of a mirror whose tables match the source's catalog.
struct Following {
    follower: Follower,
    /// Of that catalog.
    digest: String,
}

impl Mirror {
    fn connect(runner: &Runner, settings: Settings, cancel: &CancelToken) -> Result<Mirror> {
        if settings.streams && runner.pipeline.stored().is_restored_mirror() {
            let what = format!("the pipeline was restored from a backup, and slot '{}' belongs to its original", settings.slot);
            return Err(Error::Invalid(format!("{what}: copy the tables again with ALTER PIPELINE ... RESYNC")));
        }
        let (writes, mut source) = (runner.writing_session()?, open(&settings, cancel)?);
        let goal = (settings.streams && runner.mode == Mode::Foreground).then(|| source.emit_marker()).transpose()?;
        Ok(Mirror {
            writes,
            settings,
            access: None,
            source,
            following: None,
            version: 0,
            goal,
            polled: None,
            committed: Instant::now(),
            is_resuming: true,
        })
    }

    /// The allow-list and the definer's privileges can change while a mirror is connected.
    fn check_access(&mut self, runner: &Runner) -> Result<()> {
        let access = Some(runner.writes.names().source_access()?);
        if self.access != access {
            settings(&runner.writes, &runner.pipeline)?;
            self.access = access;
        }
        runner.pipeline.check_privileges(self.writes.store())
    }
}

/// One step of a mirror.
struct Attempt<'a> {
    runner: &'a mut Runner,
    mirror: &'a mut Mirror,
    cancel: &'a CancelToken,
    began: Instant,
    step: Step,
}

impl Attempt<'_> {
    fn run(&mut self) -> Result<()> {
        let Some(mut following) = self.mirror.following.take() else {
            self.step.has_backlog = true;
            return self.reconcile();
        };
        let timeout = if self.mirror.goal.is_some() { Duration::from_millis(50) } else { Duration::ZERO };
        let is_poll_due = self.mirror.polled.is_none_or(|(time, _)| time.elapsed() >= POLL_INTERVAL);
        let is_current = match following.follower.wait(timeout)? || is_poll_due {
            true => self.watched(|attempt| attempt.admitted(|attempt| attempt.follow(&mut following, is_poll_due)))?,
            false => true,
        };
        if is_poll_due {
            self.mirror.polled = Some((Instant::now(), self.mirror.source.slot_status()?));
        }
        let position = self.runner.state.totals.log.as_ref().map_or(0, |cursor| cursor.position);
        let applied = if is_current { following.follower.position() } else { position };
        let slot = self.mirror.polled.and_then(|(_, slot)| slot);
        self.mirror.is_resuming &= slot.is_none_or(|slot| applied < slot.end);
        publish(self.runner, slot.map(|slot| (slot, applied)));
        self.step.has_backlog |=
            !is_current || self.mirror.goal.is_some_and(|goal| position < goal || is_copying(&self.runner.state));
        self.mirror.following = is_current.then_some(following);
        Ok(())
    }

    /// See [`watchdog::during`].
    fn watched<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let settings = self.mirror.settings.clone();
        watchdog::during(&settings, || work(self))
    }

    /// Runs what writes to the tables, within the limits of the resource pool and of LOCK TABLES.
    fn admitted<T>(&mut self, write: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (writes, names) = (self.mirror.writes.clone(), self.runner.pipeline.stored().targets().to_vec());
        writes.transactions().limits().admit_batch(&names, self.cancel, || write(self))
    }

    fn buffer_bytes(&self) -> usize {
        let memory = self.mirror.writes.store().write_context(self.cancel).memory.limit();
        (BUFFER_BYTES.min(memory / 32) >> self.runner.halvings).max(1)
    }

    fn begin(&self) -> Result<Box<dyn Transaction>> {
        let transaction = self.mirror.writes.store().begin()?;
        self.runner.check_state(&*transaction, self.cancel).map(|()| transaction)
    }

    /// Commits a change of the state, with the rows of a transaction if there is one.
    fn commit(&mut self, transaction: Option<Box<dyn Transaction>>, mut change: Change) -> Result<()> {
        let rows = change.totals.rows - self.runner.state.totals.rows;
        let is_batch = transaction.is_some();
        if is_batch {
            (change.totals.batches, change.totals.last_batch_time) = (change.batch(), now());
        }
        let warnings = Vec::from_iter(change.errors().iter().map(warning));
        self.runner.commit(transaction.map_or_else(|| self.begin(), Ok)?, &[], change, self.cancel)?;
        self.mirror.committed = Instant::now();
        self.step.warnings.extend(warnings);
        if is_batch {
            (self.step.batches, self.step.rows) = (self.step.batches + 1, self.step.rows + rows);
            self.runner.note_batch(std::mem::replace(&mut self.began, Instant::now()), rows, false);
        }
        Ok(())
    }

    /// Applies a batch. Returns false if the follower is outdated, and nothing was applied.
    fn follow(&mut self, following: &mut Following, is_poll_due: bool) -> Result<bool> {
        let (follower, mut batch) = (&mut following.follower, Batch::default());
        follower.read(self, &mut batch, Until::Drained)?;
        let (state, position) = (&self.runner.state, follower.position());
        let stored = state.totals.log.as_ref().map_or(0, |cursor| cursor.position);
        let seen = log_range(state).map_or(0, |(_, range)| range.seen);
        let is_awaited = self.mirror.goal.into_iter().chain([seen]).any(|awaited| (stored + 1..=position).contains(&awaited));
        let is_due = position > stored
            && (!batch.transactions.is_empty() || is_awaited || self.mirror.committed.elapsed() >= IDLE_COMMIT_INTERVAL);
        if !is_due && !is_poll_due && batch.unfit.is_none() {
            return Ok(true);
        }
        let (digest, mut change) = (self.mirror.source.digest(&batch.transactions)?, state.change());
        if digest != following.digest || batch.unfit.is_some() {
            let review = Review::of(
                &*self.runner.store,
                &self.runner.pipeline,
                state,
                &self.mirror.settings,
                &self.mirror.source.describe()?,
            );
            if review.needs_work {
                return Ok(false);
            }
            if let Some(name) = &batch.unfit {
                return self.schedule_copy(name).map(|()| false);
            }
            follower.adopt(&review.tables);
            review.record(state, &mut change);
            following.digest = digest;
        }
        if is_due || !change.is_empty() {
            follower.flush(self, &mut batch)?;
            if let Some(name) = &batch.unfit {
                return self.schedule_copy(name).map(|()| false);
            }
            change.totals.is_consistent |= position >= seen;
            batch.record(position, &mut change);
            self.commit(batch.transaction, change)?;
            follower.acknowledge();
            self.mirror.is_resuming &= !is_due;
        }
        self.step.has_backlog = batch.is_full;
        Ok(true)
    }

    /// The log has a change that does not fit a table, and the catalog does not explain it.
    fn schedule_copy(&mut self, name: &str) -> Result<()> {
        tracing::warn!(
            pipeline = self.runner.pipeline.name,
            table = name,
            "a mirrored table differs from the log: copying it again"
        );
        let mut change = self.runner.state.change();
        copy::schedule(&self.runner.state, &mut change, |table| table.source.name == name);
        self.commit(None, change)
    }

    /// Does the next thing that the tables need. When they need nothing, starts to follow the log.
    fn reconcile(&mut self) -> Result<()> {
        let mut change = self.runner.state.change();
        if let Some((cursor, range)) = log_range(&self.runner.state) {
            change.totals.log = Some(LogCursor { timeline: self.mirror.source.verify(cursor, range)?, ..cursor.clone() });
        }
        let (found, digest) = self.describe_published()?;
        let review = Review::of(&*self.runner.store, &self.runner.pipeline, &self.runner.state, &self.mirror.settings, &found);
        if let Some(problem) = &review.problem {
            return Err(Error::Invalid(problem.clone()));
        }
        review.record(&self.runner.state, &mut change);
        if self.mirror.settings.streams && review.tables.iter().all(|table| table.copy.is_none() || table.is_missing) {
            change.totals.log = Some(self.open_slot()?);
        }
        if !change.is_empty() || change.totals.log != self.runner.state.totals.log {
            tables::withhold_adopted(self.runner, &self.mirror.writes, &review.tables, self.cancel)?;
            self.commit(None, change)?;
        }
        self.watched(|attempt| attempt.prepare_tables(&review, digest))
    }

    /// The part of [`Attempt::reconcile`] that follows the publication and the slot.
    fn prepare_tables(&mut self, review: &Review, digest: String) -> Result<()> {
        if !review.released.is_empty() {
            return tables::release(self.runner, &review.released, self.cancel);
        }
        if !review.added.is_empty() {
            return tables::register(self.runner, &self.mirror.writes, &review.added, self.cancel);
        }
        tables::follow_all(self.runner, &self.mirror.writes, self.mirror.settings.nulls_invalid, self.cancel)?;
        if self.runner.state.tables.values().any(|table| table.copy.is_none() && !table.is_missing) {
            return copy::run(self);
        }
        if self.mirror.settings.streams {
            self.mirror.following = Some(Following { follower: Follower::open(self)?, digest });
        }
        Ok(())
    }

    /// Publishes the tables that can be mirrored, and no others. Returns all tables, and the digest from before their description.
    fn describe_published(&mut self) -> Result<(Vec<Described>, String)> {
        let Mirror { source, settings, .. } = &mut *self.mirror;
        loop {
            let digest = source.digest(&[])?;
            let found = source.describe()?;
            if !settings.streams || !source.publish(&watchdog::fit_tables(&found))? {
                return Ok((found, digest));
            }
        }
    }

    /// DROP PIPELINE may have looked for the slot while it was being created.
    fn open_slot(&mut self) -> Result<LogCursor> {
        let opened = self.mirror.source.open_slot();
        let current = self.runner.store.table(&self.runner.pipeline.table.name);
        if current.is_none_or(|def| def.pipeline().is_none_or(|current| current.id != self.runner.pipeline.stored().id)) {
            open(&self.mirror.settings, &CancelToken::default())?.remove()?;
        }
        Ok(opened?)
    }
}
