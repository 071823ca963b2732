//! Building the states of materialized views, on masters and replicas alike.
//!
//! A background pass is requested when a builder is set, when a table with views changes, and when a reader finds a damaged state. It
//! builds the missing states first, then refreshes those with the most deletes as far as the throttle allows. Writers only make the request.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::Database;
use super::background::{Background, DELAY};
use super::fence::Fence;
use super::view_builds::{Build, BuiltState, Need, ViewBuilder};
use crate::catalog::Catalog;
use crate::options::merge_throttle::MergePermit;
use crate::segment::NewState;
use crate::{Error, MaterializedView, Result, Stored, Table};

/// A pass starts no refresh after this time, so that the next one sees new segments and deletes.
const REFRESH_TIME: Duration = Duration::from_secs(1);

impl Database {
    /// Starts to maintain the states of materialized views. A later call replaces the builder.
    pub fn set_view_builder(self: &Arc<Self>, builder: Arc<dyn ViewBuilder>) {
        let background = Background { thread: "stoa-views", product: "a materialized view", pass };
        *self.view_builds.builder.lock() = Some(builder);
        if self.files.states.waker.set(background.waker(self)).is_ok() && self.catalog().tables.totals().materialized > 0 {
            self.files.states.wake();
        }
    }

    /// Builds the missing, damaged and outdated states of a table, and removes those of dropped views. Readers and writers are not blocked.
    /// Failed builds, and the remaining ones once `is_cancelled`, are left to the background pass: queries are correct without them.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`].
    pub fn update_view_states(&self, table: &str, is_cancelled: &dyn Fn() -> bool) -> Result<()> {
        let id = self.catalog().named(table)?.id;
        if self.catalog().named(table)?.segments().any(|segment| segment.has_states()) {
            self.remove_dropped_states();
            self.catalog().named(table)?.segments().for_each(|segment| segment.close_states());
        }
        let mut tried = BTreeSet::new();
        // The second round covers the segments of concurrent merges.
        for _ in 0..2 {
            let needed = self.catalog().table_of(id).map(|table| Build::needed(table)).unwrap_or_default();
            for (_, build) in needed.into_iter().filter(|(_, build)| tried.insert(*build)) {
                if is_cancelled() || matches!(self.build_state(build), Err(Error::Io { .. })) {
                    break;
                }
            }
        }
        if !tried.is_empty() {
            self.files.states.wake();
        }
        Ok(())
    }

    /// Requests a pass if a commit has changed a table that has or had materialized views.
    pub(super) fn wake_view_builder(&self, before: &Catalog, after: &Catalog) {
        let views = after.tables.totals().materialized;
        let has_views =
            |catalog: &Catalog, id| catalog.table_of(id).is_some_and(|table| !table.def.materialized_views().is_empty());
        if views + before.tables.totals().materialized > 0
            && after
                .tables
                .changed_since(before.tables.stamp())
                .any(|table| has_views(after, table.id) || has_views(before, table.id))
        {
            self.files.states.wake();
        }
    }

    fn remove_dropped_states(&self) {
        let _building = self.view_builds.lock();
        let catalog = self.catalog();
        for table in catalog.tables.values() {
            table.segments().for_each(|segment| segment.retain_states(table.def.materialized_views()));
        }
    }

    /// Builds and stores a state. [`Error::Io`] means that the disk did not take it.
    fn build_state(&self, build: Build) -> Result<()> {
        let Some(builder) = self.view_builds.builder.lock().clone() else { return Ok(()) };
        let _building = self.view_builds.lock();
        let Some((view, stored, table)) = build.input(&self.catalog()) else { return Ok(()) };
        let outcome = self.run_builder(&*builder, &view, &stored, table);
        stored.segment.note_state_build(&view, &outcome);
        outcome
    }

    fn run_builder(&self, builder: &dyn ViewBuilder, view: &MaterializedView, stored: &Stored, table: Table) -> Result<()> {
        let failed = |why: String| Error::Invalid(format!("materialized view '{}': {why}", view.name));
        let segment = &stored.segment;
        let built = segment.checked_scan(|| Ok(builder.build(view, Arc::new(table))));
        let (state, _memory) = match built.map_err(|error| failed(error.to_string()))? {
            BuiltState::Groups { columns, keys, values, memory } => (NewState::of_groups(columns, keys, values), Some(memory)),
            // If the file is damaged, the reason may end with its repair.
            BuiltState::Skipped(why) if !segment.file().is_damaged() => (NewState::Skipped(why), None),
            BuiltState::Skipped(why) | BuiltState::Retry(why) => return Err(failed(why)),
        };
        self.fence.check(Fence::Closed)?;
        let deleted = stored.deleted.as_ref().filter(|rows| !rows.is_empty());
        self.options.scheduler.workers().install(|| segment.store_state(view, state, deleted))
    }

    /// The builds that a pass may start, the most urgent first, each with the time since the last delete in its table.
    fn plan_builds(&self) -> Vec<(Need, Build, Duration)> {
        let catalog = self.catalog();
        let mut builds: Vec<(Need, Build)> = catalog.tables.values().flat_map(|table| Build::needed(table)).collect();
        if !builds.is_empty() {
            // Some may fail or be postponed.
            self.files.states.wake();
        }
        let (mut history, now) = (self.view_builds.history.lock(), Instant::now());
        history.observe(&catalog, &builds);
        builds.retain(|(_, build)| !history.is_backing_off(*build));
        builds.sort_by_key(|(need, _)| Reverse(*need));
        builds.into_iter().map(|(need, build)| (need, build, history.pause(build, now))).collect()
    }
}

/// Does not keep the directory open between two builds.
fn pass(database: &Weak<Database>) -> Result<()> {
    let Some(open) = database.upgrade() else { return Ok(()) };
    open.remove_dropped_states();
    let (builds, throttle) = (open.plan_builds(), open.options.merge_throttle.clone());
    drop(open);
    let mut refreshing: Option<Instant> = None;
    for (need, build, pause) in builds {
        let is_allowed = || need == Need::Missing || throttle.may_refresh(pause, Instant::now());
        if need != Need::Missing && refreshing.get_or_insert_with(Instant::now).elapsed() > REFRESH_TIME {
            break;
        }
        let Some((open, _permit)) = wait_for_turn(database, &is_allowed) else { continue };
        let (task, began) = (open.options.scheduler.maintenance_task(), Instant::now());
        let _scope = task.enter();
        let built = open.build_state(build);
        if need != Need::Missing {
            throttle.charge_refresh(task.cpu_time().max(began.elapsed()), pause, began);
        }
        let Err(error) = built else { continue };
        let is_first = open.view_builds.history.lock().note_failure(build);
        if matches!(error, Error::Io { .. }) {
            // The disk takes no files, so the other builds would be wasted too.
            return Err(error);
        }
        if is_first {
            tracing::warn!(%error, "building a materialized view failed and will be retried");
        }
    }
    Ok(())
}

/// Waits for the merge throttle. `None` if the directory is closed or the build is no longer allowed.
fn wait_for_turn(database: &Weak<Database>, is_allowed: &dyn Fn() -> bool) -> Option<(Arc<Database>, MergePermit)> {
    while is_allowed() {
        let open = database.upgrade().filter(|open| open.fence.check(Fence::Closed).is_ok())?;
        let until = match open.options.merge_throttle.acquire(Instant::now()) {
            Ok(permit) => return Some((open, permit)),
            Err(until) => until,
        };
        drop(open);
        std::thread::sleep(DELAY.min(until.saturating_duration_since(Instant::now())));
    }
    None
}
