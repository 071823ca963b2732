//! One database of a cluster as the source of an archive: its clock, its definitions, and the outcome of its rounds.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_backup::internal::{Anchor, ClockSampler, ClockSteps, Cut, Head, Layout, Round, SchemaHistory, SchemaItem, Source};
use stoa_catalog::internal::{Archive, ArchiveChange, DatabaseSettings, Metadata, Replaced};
use stoa_catalog::{Database, Definition};
use stoa_columnstore::encode_definition;
use stoa_engine::Error;
use stoa_rpc::{FailureKind, Result};

use super::proposal;
use super::round::{Plan, changed};
use crate::cluster::Shared;

const CLOCK_TOLERANCE: Duration = Duration::from_millis(10);

/// See the module.
pub(super) struct ClusterSource {
    shared: Shared,
    timeline: String,
    /// `None` until the clocks of the leaves have been read.
    clock: Mutex<Option<(ClockSteps, ClockSampler)>>,
    /// The version of the catalog that the last cut has.
    version: AtomicU64,
}

impl ClusterSource {
    pub fn new(shared: &Shared, timeline: &str) -> ClusterSource {
        ClusterSource {
            shared: shared.clone(),
            timeline: timeline.to_owned(),
            clock: Mutex::default(),
            version: AtomicU64::new(0),
        }
    }

    /// The newest catalog.
    fn confirmed(&self) -> Result<Metadata> {
        self.shared.admin.confirm().map_err(Error::into_failure)?;
        Ok(self.shared.admin.metadata())
    }

    fn find<'m>(&self, metadata: &'m Metadata) -> Result<(&'m Archive, &'m Database)> {
        let archive = metadata.supplement.archives.get(&self.timeline);
        let found = archive.and_then(|archive| Some((archive, metadata.catalog.databases.get(&archive.database)?)));
        found.ok_or_else(|| changed("archiving was turned off"))
    }

    /// Takes over the steps of earlier leaders. The clocks of the leaves have been read, and resumed from `started` at the latest.
    fn begin_sampling(&self, archive: &Archive, started: u64) {
        self.clock.lock().get_or_insert_with(|| {
            let anchors = archive.steps.0.iter().map(|&(time, utc)| Anchor { time, utc }).collect();
            let mut steps = ClockSteps { anchors, complete_since: archive.steps.1 };
            self.shared.clock.observe(steps.last().map_or(0, |last| last.time));
            steps.note_resumption(started, Anchor::now(&self.shared.clock));
            (steps, ClockSampler::new(self.shared.clock.clone(), CLOCK_TOLERANCE))
        });
    }

    /// The present, and all steps up to it.
    fn sample(&self) -> Option<(Anchor, ClockSteps)> {
        let mut clock = self.clock.lock();
        let (steps, sampler) = clock.as_mut()?;
        let (now, found) = sampler.sample(steps.last());
        steps.extend(found);
        Some((now, steps.clone()))
    }

    fn run(&self, before: &Metadata, plan: &Plan, round: &Round<'_>) -> Result<Option<Cut>> {
        let (archive, database) = self.find(before)?;
        let captured = plan.capture(&self.shared, before)?;
        if !round.is_forced && archive.changes.is_empty() && plan.is_idle(&captured) {
            return Ok(None);
        }
        let previous = round.previous.map(|head| head.end);
        self.shared.clock.observe(previous.map_or(0, |end| end.time));
        plan.read_clocks(&self.shared)?;
        self.begin_sampling(archive, captured.iter().flatten().map(|leaf| leaf.started).max().unwrap_or(0));
        let (now, mut steps) = self.sample().ok_or_else(|| changed("the clock is unknown"))?;
        let end = plan.retired_at.map_or(now, |at| previous.filter(|previous| previous.time >= at.time).unwrap_or(at));
        plan.cut(&self.shared, end.time)?;
        let after = self.confirmed()?;
        let (archive, now) = self.find(&after)?;
        let terms = |database: &Database| Vec::from_iter(database.partitions.iter().map(|one| (one.term, one.copies.master)));
        if plan.retired_at.is_none() && (now.name != database.name || terms(now) != terms(database)) {
            return Err(changed("partitions changed during the upload"));
        }
        let streams = plan.upload(&self.shared, &after.catalog, &captured, &round.assignment)?;
        steps.complete_since = steps.complete_since.max(archive.complete_since);
        let stored = round.previous.and_then(|head| head.layout.as_ref()).map(|layout| layout.schema.clone());
        let is_stale = stored.is_none() || !archive.changes.is_empty() || archive.complete_since == u64::MAX;
        let (storage, is_split) = (plan.storage.clone(), plan.retired_at.is_some());
        let former = archive
            .changes
            .iter()
            .filter_map(|change| if let Replaced::Table(_, def) = &change.before { def.as_ref() } else { None });
        let has_reference = now.tables.values().chain(former).any(|def| def.table().reference);
        let layout = Layout { storage, partitions: plan.partitions, is_split, has_reference, schema: stored.unwrap_or_default() };
        self.version.store(after.catalog.version, Ordering::Relaxed);
        Ok(Some(Cut { end, steps, streams, layout: Some(layout), schema: is_stale.then(|| history(now, archive)) }))
    }
}

impl Source for ClusterSource {
    fn cut(&self, round: &Round<'_>) -> Result<Option<Cut>> {
        let metadata = self.confirmed()?;
        let (archive, database) = self.find(&metadata)?;
        let (storage, is_next) = Plan::storage_after(round.previous, database);
        if let Some(plan) = Plan::retired(&metadata.catalog, archive, &storage, round.previous, is_next) {
            match self.run(&metadata, &plan, round) {
                Err(failure) if failure.kind == FailureKind::Fatal => {
                    tracing::warn!(database = database.sql_name(), %failure, "cannot archive the last commits before a split");
                }
                cut => return cut,
            }
        }
        let from_origins = is_next && storage.eq_ignore_ascii_case(&database.name);
        self.run(&metadata, &Plan::current(&metadata.catalog, database, round.previous, from_origins)?, round)
    }

    fn archived(&self, head: &Head) {
        self.clock.lock().iter_mut().for_each(|(steps, _)| steps.trim(head.end.time));
        let (admin, version) = (&self.shared.admin, self.version.load(Ordering::Relaxed));
        if self
            .find(&admin.metadata())
            .is_ok_and(|(archive, _)| !archive.changes.is_empty() || archive.complete_since == u64::MAX)
        {
            // After a failure the next head has these changes again.
            let _ = admin.membership.submit(proposal(ArchiveChange::Trim(self.timeline.clone(), head.end.time, version)));
        }
    }

    fn is_single(&self) -> bool {
        false
    }

    fn watch_clock(&self) {
        let Some((_, ClockSteps { anchors, complete_since })) = self.sample() else { return };
        let steps = (Vec::from_iter(anchors.into_iter().map(|anchor| (anchor.time, anchor.utc))), complete_since);
        if self.find(&self.shared.admin.metadata()).is_ok_and(|(archive, _)| archive.steps.0.last() != steps.0.last()) {
            let _ = self.shared.admin.membership.submit(proposal(ArchiveChange::Steps(self.timeline.clone(), steps)));
        }
    }
}

/// The definitions of a database, and the former ones that the catalog has.
fn history(database: &Database, archive: &Archive) -> SchemaHistory {
    let settings = |DatabaseSettings { name, redundancy, asynchronous, collation }| {
        (String::new(), Some(SchemaItem::Database { name, redundancy, asynchronous, collation }))
    };
    let table = |key: &str, found: Option<&Definition>| {
        (format!("table {key}"), found.map(|found| SchemaItem::Table(encode_definition(found.table()))))
    };
    let view = |key: &str, found: Option<&(String, String)>| {
        (format!("view {key}"), found.cloned().map(|(name, text)| SchemaItem::View(name, text)))
    };
    let tables =
        database.tables.iter().filter(|(_, found)| !found.table().is_temporary()).map(|(key, found)| table(key, Some(found)));
    let views = database.views.iter().map(|(key, found)| view(key, Some(found)));
    let current = tables.chain(views).chain([settings(DatabaseSettings::of(database))]);
    let replaced = archive.changes.iter().filter_map(|change| {
        let (key, item) = match &change.before {
            Replaced::Settings(before) => settings(before.clone()),
            Replaced::Table(key, before) => table(key, before.as_ref()),
            Replaced::View(key, before) => view(key, before.as_ref()),
            Replaced::Partitions(..) => return None,
        };
        Some((change.at.0, key, item))
    });
    SchemaHistory { current: current.filter_map(|(key, item)| Some((key, item?))).collect(), replaced: replaced.collect() }
}
