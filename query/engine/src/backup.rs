//! BACKUP of a data directory, the choice of a backup, and the description in a backup of a cluster.

pub(crate) mod accounts;
pub(crate) mod source;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stoa_backup::internal::{Point, RestorePin, RestoreProgress, Schema, schema_at};
use stoa_backup::{Backup, CLUSTER, MANIFEST, Place, new_name};
use stoa_catalog::Definition;
use stoa_columnstore::Database;
use stoa_columnstore::internal::{GlobalKey, global_keys};
use stoa_exec::{CancelToken, Progress};

use crate::{Error, Result, Store, count};

/// A backup to restore from.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    /// The place that it is in.
    pub place: &'a str,
    /// Its name; `None`: the newest.
    pub backup: Option<&'a str>,
}

/// The location of a running restore. A point in an archive cannot expire while this lives.
pub struct Restoring<'a> {
    /// The location, whose reads count as progress.
    pub place: Place<'a>,
    /// What the statement shows.
    pub progress: RestoreProgress,
    _pin: Option<RestorePin>,
}

impl<'a> Restoring<'a> {
    /// Opens the location.
    ///
    /// # Errors
    /// If it cannot be read, or the point has expired.
    pub fn open(from: Origin<'_>, shown: &Progress, cancelled: &'a dyn Fn() -> bool) -> Result<Restoring<'a>> {
        let progress = RestoreProgress::default();
        let (place, followed) = (Place::open(from.place, false, cancelled)?.with_progress(&progress), progress.clone());
        shown.follow(Arc::new(move || followed.now()));
        let pin = from.backup.and_then(Point::decode).map(|point| RestorePin::take(&place, &point)).transpose()?;
        Ok(Restoring { place, progress, _pin: pin.flatten() })
    }
}

/// Copies the state of a database; segments that are there already are not copied again, unless `full`.
pub fn backup(
    database: &Arc<Database>,
    to: &str,
    full: bool,
    accounts: Option<&dyn Store>,
    cancel: &CancelToken,
) -> Result<String> {
    let accounts = accounts.map(accounts::account_document).transpose()?;
    let cancelled = || cancel.check().is_err();
    let place = Place::open(to, true, &cancelled)?;
    let source = database.backup_source()?;
    let name = new_name(source.lsn());
    place.begin(&name, "")?;
    accounts.map_or(Ok(()), |document| accounts::save_accounts(&place, &name, document))?;
    let copied = place.copy(&source, (&name, MANIFEST), full)?;
    Ok(summary(&name, copied))
}

/// What a backup did, for people.
#[must_use]
pub fn summary(name: &str, copied: stoa_backup::Copied) -> String {
    let (copies, bytes) = (count(copied.files, "segment"), count(copied.bytes, "byte"));
    format!("backup {name}: {copies} copied ({bytes}), {} already there", copied.kept)
}

impl Origin<'_> {
    pub(crate) fn failed(&self, what: &str) -> Error {
        Error::Invalid(format!("backup location '{}': {what}", self.place))
    }

    /// The backups that it may be, the newest first: whole ones.
    pub(crate) fn candidates(&self, place: &Place<'_>) -> Result<Vec<Backup>> {
        let Some(name) = self.backup else { return Ok(place.backups()?.into_iter().filter(Backup::is_whole).collect()) };
        match place.backup(name)? {
            None => Err(self.failed(&format!("backup '{name}' does not exist: see SHOW BACKUPS"))),
            Some(backup) if !backup.is_whole() => Err(self.failed(&format!("backup {name} is incomplete"))),
            Some(backup) => Ok(vec![backup]),
        }
    }

    /// The error for a place that has only backups of other databases, if any.
    pub(crate) fn lacks(&self, database: &str, others: BTreeSet<String>) -> Error {
        self.failed(&match Vec::from_iter(others).join(", ") {
            none if none.is_empty() => "no backup found".to_owned(),
            others => format!("no backup of '{database}' found, only of {others}"),
        })
    }

    /// The end of the message of a restore that passed over a newer backup of the other kind. `all` has the newest first.
    pub(crate) fn newer_hint(&self, all: &[Backup], chosen: &str) -> String {
        let is_of_cluster = all.iter().any(|backup| backup.name == chosen && backup.has(CLUSTER));
        let newer = all.iter().take_while(|backup| backup.name != chosen).find(|backup| backup.has(CLUSTER) != is_of_cluster);
        let kind = if is_of_cluster { "a data directory" } else { "a cluster" };
        let hint = |backup: &Backup| format!("; '{}' IN '{}' is a newer backup, of {kind}", backup.name, self.place);
        newer.map(hint).unwrap_or_default()
    }
}

/// The end of the message of a restore that passed over a newer backup of the other kind.
///
/// # Errors
/// If the place cannot be read.
pub fn newer_backup_hint(place: &Place<'_>, from: Origin<'_>, chosen: &str) -> Result<String> {
    Ok(from.newer_hint(&from.candidates(place)?, chosen))
}

/// No statement can drop idempotency keys, so they must not keep an otherwise empty directory from being restored.
pub(crate) fn drop_orphaned_keys(database: &Arc<Database>) -> Result<()> {
    let mut tables = database.tables();
    tables.retain(|table| !table.def.is_dropped());
    let has_views = database.views().iter().any(|(name, _)| {
        let name = stoa_plan::names::TableName::decode(name);
        !name.is_dropped() && name.local() != stoa_plan::names::LocalName::Accounts
    });
    if let [keys] = &tables[..]
        && keys.def.kind() == stoa_columnstore::TableKind::IngestKeys
        && !has_views
    {
        database.drop_table(keys.name(), true)?;
    }
    Ok(())
}

/// The database of a backup of a cluster, as the backup describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Definitions {
    /// Of this file.
    version: u32,
    /// The name of the database.
    pub database: String,
    /// How many partitions it has.
    pub partitions: u32,
    /// Copies of every partition.
    pub redundancy: u8,
    /// Its tables.
    pub tables: Vec<Definition>,
    /// Its views: names and texts.
    pub views: Vec<(String, String)>,
    /// Whether rows count before they are on disk.
    #[serde(default)]
    pub asynchronous: bool,
    /// The name of its default collation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collation: Option<String>,
    /// Bytes of all its segments.
    #[serde(default)]
    pub bytes: Option<u64>,
}

/// The newest version of [`Definitions`]. It is written only for definitions that releases with version 1 would misread.
const VERSION: u32 = 2;

impl Definitions {
    /// Those of a database that is to be backed up.
    #[must_use]
    pub fn of(database: &stoa_catalog::Database) -> Definitions {
        Definitions {
            version: 1,
            database: database.sql_name().to_owned(),
            partitions: database.partitions.len() as u32,
            redundancy: database.redundancy,
            tables: database.tables.values().cloned().collect(),
            views: database.views.values().cloned().collect(),
            asynchronous: database.asynchronous,
            collation: database.collation.clone(),
            bytes: None,
        }
        .for_backup()
    }

    fn of_archived(schema: Schema) -> Definitions {
        let Schema { name: database, partitions, redundancy, asynchronous, collation, tables, views } = schema;
        let tables = tables.into_iter().map(Definition::new).collect();
        Definitions { version: 1, database, partitions, redundancy, tables, views, asynchronous, collation, bytes: None }
            .for_backup()
    }

    /// Without the recycle bin, and with the lowest version that suffices.
    fn for_backup(mut self) -> Definitions {
        let dropped = self.tables.iter().map(Definition::table).filter(|def| def.is_dropped());
        let dropped_keys = Vec::from_iter(dropped.flat_map(|def| global_keys(def)).map(GlobalKey::table_name));
        self.tables.retain(|table| !table.table().is_dropped() && !dropped_keys.contains(&table.table().name));
        if self.needs_version_5() { Definitions { version: VERSION, ..self } } else { self }
    }

    /// Whether a table, a view or the default collation needs version 5 of the data directory, and feature level 2.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_version_5(&self) -> bool {
        let mut texts = self.views.iter().map(|(_, sql)| sql).chain(&self.collation);
        self.tables.iter().any(|table| table.table().needs_version_5())
            || self.views.iter().any(|(name, _)| stoa_plan::names::TableName::decode(name).needs_version_5())
            || texts.any(|text| stoa_plan::Collation::is_version_2_in(text))
    }

    /// The files of the backup that have the manifests of partitions.
    #[must_use]
    pub fn manifests(&self) -> Vec<String> {
        let reference = self.tables.iter().any(|table| table.table().reference).then(|| "reference".to_owned());
        (0..self.partitions).map(|ordinal| ordinal.to_string()).chain(reference).collect()
    }

    /// As the file of a backup.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn encode(&self) -> Result<Vec<u8>> {
        serde_json::to_vec_pretty(self).map_err(|e| Error::Invalid(format!("cannot write the backup metadata: {e}")))
    }

    /// From the file of a backup.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn decode(bytes: &[u8]) -> std::result::Result<Definitions, String> {
        let definitions: Definitions = serde_json::from_slice(bytes).map_err(|e| e.to_string())?;
        if definitions.version > VERSION {
            return Err(format!("it has version {}, but this release reads version {VERSION}", definitions.version));
        }
        Ok(definitions)
    }

    /// Those in a backup of a cluster.
    pub(crate) fn read(place: &Place<'_>, from: Origin<'_>, backup: &str) -> Result<Definitions> {
        if let Some(schema) = Point::decode(backup).map(|point| schema_at(place, &point)).transpose()?.flatten() {
            return Ok(Definitions::of_archived(schema));
        }
        let bytes = place.read(backup, CLUSTER)?.unwrap_or_default();
        Definitions::decode(&bytes).map_err(|why| from.failed(&format!("backups/{backup}/{CLUSTER} is damaged: {why}")))
    }

    /// The backup that is meant of a database: its name and its description.
    ///
    /// # Errors
    /// If there is none, or it cannot be read.
    pub fn find(place: &Place<'_>, from: Origin<'_>, database: &str) -> Result<(String, Definitions)> {
        let all = from.candidates(place)?;
        let mut others = BTreeSet::new();
        for backup in all.iter().filter(|backup| backup.has(CLUSTER)) {
            let definitions = Definitions::read(place, from, &backup.name)?;
            if definitions.database.eq_ignore_ascii_case(database) {
                return Ok((backup.name.clone(), definitions));
            }
            others.insert(definitions.database);
        }
        if others.is_empty() && !all.is_empty() {
            return Err(from.failed("it contains only data directory backups"));
        }
        Err(from.lacks(database, others))
    }
}
