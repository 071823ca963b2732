//! The archived databases, and the changes of their definitions that their archives may still lack.
//!
//! A proposal that redefines or splits an archived database is refused unless it carries a logical time. That time is later than the
//! records that leaves have written for the change, and earlier than those that follow from it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Applied, Catalog, CatalogError, Database, Definition, NodeId, missing};

/// Why a proposal needs [`ArchiveChange::Time`].
pub const UNTIMED: &str = "the change of an archived database has no time";
/// Beyond so many changes the oldest are given up, which leaves a gap in the archive.
const MAX_CHANGES: usize = 10_000;

/// By timeline.
pub type Archives = BTreeMap<String, Archive>;

/// A logical time, and the same instant in microseconds since 1970.
pub type Instant = (u64, i64);

/// The archive of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Archive {
    /// The present storage name.
    pub database: String,
    /// Its location.
    pub location: String,
    /// The timeline before it.
    pub follows: Option<String>,
    /// The retention period, in seconds.
    pub keep: u64,
    /// The recent steps of the clocks, and the time before which some may have been lost.
    pub steps: (Vec<Instant>, u64),
    /// In order.
    pub changes: Vec<Change>,
    /// Changes before this time may have been lost.
    pub complete_since: u64,
}

/// A change of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// When it took effect.
    pub at: Instant,
    /// The catalog that first had it.
    pub version: u64,
    /// What was there before.
    pub before: Replaced,
}

/// A former state. Tables and views have their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs)]
pub enum Replaced {
    Settings(DatabaseSettings),
    Table(String, Option<Definition>),
    View(String, Option<(String, String)>),
    /// The storage name before a split, and the copies of each partition, the master first.
    Partitions(String, Vec<Vec<NodeId>>),
}

/// The fields of [`Database`] that a restore keeps. In the recycle bin it has its former name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs)]
pub struct DatabaseSettings {
    pub name: String,
    pub redundancy: u8,
    pub asynchronous: bool,
    pub collation: Option<String>,
}

impl DatabaseSettings {
    /// Those of a database.
    #[must_use]
    pub fn of(database: &Database) -> DatabaseSettings {
        let name = database.dropped().map_or(database.sql_name(), |dropped| dropped.name).to_owned();
        let Database { redundancy, asynchronous, .. } = *database;
        DatabaseSettings { name, redundancy, asynchronous, collation: database.collation.clone() }
    }
}

/// A change of [`Archives`]. The first field is a timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveChange {
    /// Replaces the archive of a database. An existing timeline only gets the retention period.
    Start(String, Box<Archive>),
    /// Ends archiving.
    Stop(String),
    /// Replaces [`Archive::steps`].
    Steps(String, (Vec<Instant>, u64)),
    /// The archive has the changes up to both a time and a version of the catalog.
    Trim(String, u64, u64),
    /// The time of the proposal that it is part of.
    Time(Instant),
}

pub(crate) fn change(archives: &mut Archives, catalog: &Catalog, change: &ArchiveChange) -> Applied {
    match change {
        ArchiveChange::Start(timeline, archive) => {
            let database = catalog.current_name(&archive.database);
            catalog
                .database(&database)
                .ok()
                .filter(|found| found.dropped().is_none())
                .ok_or_else(|| missing("database", &database))?;
            archives.retain(|name, other| name == timeline || other.database != database);
            archives.entry(timeline.clone()).or_insert_with(|| Archive { database, ..Archive::clone(archive) }).keep =
                archive.keep;
        }
        ArchiveChange::Stop(timeline) => drop(archives.remove(timeline)),
        ArchiveChange::Steps(timeline, steps) => {
            archives.get_mut(timeline).into_iter().for_each(|archive| archive.steps.clone_from(steps));
        }
        ArchiveChange::Trim(timeline, time, version) => {
            if let Some(archive) = archives.get_mut(timeline) {
                archive.changes.retain(|change| change.at.0 > *time || change.version > *version);
                archive.complete_since = if archive.complete_since == u64::MAX { 0 } else { archive.complete_since };
            }
        }
        ArchiveChange::Time(_) => {}
    }
    Ok(())
}

/// Takes over the archives of a recovered catalog, which may have missed changes.
pub(crate) fn recover(archives: &mut Archives, catalog: &Catalog, recovered: &Archives) {
    for (timeline, archive) in recovered {
        let database = catalog.current_name(&archive.database);
        if catalog.databases.contains_key(&database) {
            archives.insert(timeline.clone(), Archive { database, changes: vec![], complete_since: u64::MAX, ..archive.clone() });
        }
    }
}

/// Records what a proposal has changed.
pub(crate) fn follow(archives: &mut Archives, (before, after): (&Catalog, &Catalog), time: Option<Instant>) -> Applied {
    archives.retain(|_, archive| after.databases.contains_key(&after.current_name(&archive.database)));
    for archive in archives.values_mut() {
        let current = after.current_name(&archive.database);
        let (Some(old), Some(new)) = (before.databases.get(&archive.database), after.databases.get(&current)) else { continue };
        archive.database = current;
        for replaced in differences(old, new) {
            let at = time.ok_or_else(|| CatalogError::Stale(UNTIMED.to_owned()))?;
            // Proposals may overtake each other after they have got their times.
            let at = archive.changes.last().map_or(at, |last| last.at.max(at));
            archive.changes.push(Change { at, version: after.version, before: replaced });
        }
        let excess = archive.changes.len().saturating_sub(MAX_CHANGES);
        archive.complete_since = archive.changes.drain(..excess).map(|lost| lost.at.0).fold(archive.complete_since, u64::max);
    }
    Ok(())
}

fn differences(old: &Database, new: &Database) -> Vec<Replaced> {
    let mut all = Vec::new();
    let settings = DatabaseSettings::of(old);
    all.extend((settings != DatabaseSettings::of(new)).then_some(Replaced::Settings(settings)));
    for (key, now) in crate::differences(&old.tables, &new.tables, Definition::eq) {
        let before = old.tables.get(&key);
        if !before.or(now).is_some_and(|definition| definition.table().is_temporary()) {
            all.push(Replaced::Table(key, before.cloned()));
        }
    }
    let views = crate::differences(&old.views, &new.views, PartialEq::eq).into_iter();
    all.extend(views.map(|(key, _)| Replaced::View(key.clone(), old.views.get(&key).cloned())));
    if old.name != new.name {
        let copies = old.partitions.iter().map(|partition| partition.copies.all().collect()).collect();
        all.push(Replaced::Partitions(old.name.to_lowercase(), copies));
    }
    all
}
