//! One database of a backup, whether a data directory or a cluster made it: its definitions, and its rows in bounded memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_backup::internal::OpenManifest;
use stoa_backup::{Backup, CLUSTER, MANIFEST, Place};
use stoa_catalog::Definition;
use stoa_columnstore::{BackupTable, TableDef, TableKind, TableState};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{LocalName, TableName};

use super::{Definitions, Origin};
use crate::databases::{FIRST, Names};
use crate::{Error, Result, Store, count};

/// Bytes of manifests that are kept for the next table. One manifest is kept whatever its size.
const KEPT_MANIFESTS: usize = 32 << 20;

/// See the module.
pub struct BackupDatabase<'p> {
    place: &'p Place<'p>,
    /// The name of the backup.
    pub backup: String,
    /// The database, with names as its own sessions have them. One of a data directory has no partitions.
    pub definitions: Definitions,
    directory: Option<Directory>,
    manifests: RefCell<BTreeMap<String, OpenManifest>>,
}

/// What only the backup of a data directory has.
struct Directory {
    names: Names,
    /// All its databases. The first one counts only if it has objects or is the only one.
    databases: BTreeSet<String>,
    /// The tables of the other databases, whose sequences this one may use.
    other_tables: Vec<Arc<TableDef>>,
}

impl<'p> BackupDatabase<'p> {
    /// The newest backup that has a database. With `clusters_first`, that of a data directory counts only if no cluster's has it.
    ///
    /// # Errors
    /// If there is none, or a backup cannot be read.
    pub fn find(place: &'p Place<'p>, from: Origin<'_>, database: &str, clusters_first: bool) -> Result<BackupDatabase<'p>> {
        let (mut all, mut others) = (from.candidates(place)?, BTreeSet::new());
        all.sort_by_key(|backup| clusters_first && !backup.has(CLUSTER));
        for backup in &all {
            let found = BackupDatabase::open(place, from, backup, database)?;
            let names = found.directory.as_ref().map(|directory| directory.databases.clone());
            let names = names.unwrap_or_else(|| BTreeSet::from([found.definitions.database.clone()]));
            if names.iter().any(|name| name.to_lowercase() == database.to_lowercase()) {
                return Ok(found);
            }
            others.extend(names);
        }
        Err(from.lacks(database, others))
    }

    /// A database of a whole backup. That of a cluster has only one, which may be another.
    pub(crate) fn open(place: &'p Place<'p>, from: Origin<'_>, backup: &Backup, database: &str) -> Result<BackupDatabase<'p>> {
        if backup.has(CLUSTER) {
            let definitions = Definitions::read(place, from, &backup.name)?;
            return Ok(BackupDatabase::of_cluster(place, backup.name.clone(), definitions));
        }
        let manifest = place.open_manifest((&backup.name, MANIFEST))?;
        let (definitions, directory) = describe(&manifest, Names { home: database.to_lowercase().into() });
        let manifests = RefCell::new(BTreeMap::from([(MANIFEST.to_owned(), manifest)]));
        Ok(BackupDatabase { place, backup: backup.name.clone(), definitions, directory: Some(directory), manifests })
    }

    pub(crate) fn of_cluster(place: &'p Place<'p>, backup: String, definitions: Definitions) -> BackupDatabase<'p> {
        BackupDatabase { place, backup, definitions, directory: None, manifests: RefCell::default() }
    }

    /// Whether a cluster made the backup.
    #[must_use]
    pub fn is_of_cluster(&self) -> bool {
        self.directory.is_none()
    }

    /// The message of its restore under a name.
    #[must_use]
    pub fn summary(&self, name: &str) -> String {
        let tables = self.tables().filter(|def| matches!(def.kind(), TableKind::Table | TableKind::Sequence { .. }));
        format!("backup {}: {} restored to database {name}", self.backup, count(tables.count(), "table"))
    }

    /// The end of that message, if the backup has further databases.
    #[must_use]
    pub fn remainder(&self) -> String {
        let all = self.directory.iter().flat_map(|directory| &directory.databases);
        let others = Vec::from_iter(all.map(String::as_str).filter(|name| *name != self.definitions.database));
        if others.is_empty() { String::new() } else { format!("; other databases in this backup: {}", others.join(", ")) }
    }

    /// The tables whose rows a restore loads. Key tables are derived from those rows, and unfinished DDL is left out.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &Arc<TableDef>> {
        let tables = self.definitions.tables.iter().map(Definition::table);
        tables.filter(|def| def.kind() != TableKind::GlobalKey && !def.is_temporary() && def.state() != TableState::Staged)
    }

    pub(crate) fn table(&self, name: &str) -> Result<Arc<TableDef>> {
        let mut all = self.tables().chain(self.directory.iter().flat_map(|directory| &directory.other_tables));
        all.find(|def| def.name.to_lowercase() == name.to_lowercase()).cloned().ok_or_else(|| self.missing(name))
    }

    fn missing(&self, table: &str) -> Error {
        let hint = "select another one with FROM 'backup' IN 'location' (see SHOW BACKUPS)";
        Error::Known(Cause::NoTable, format!("table '{table}' does not exist in backup {}: {hint}", self.backup))
    }

    /// Loads the rows of a table into a staged one, and returns their number.
    pub(crate) fn copy(&self, def: &TableDef, store: &dyn Store, staged: &str, cancel: &CancelToken) -> Result<u64> {
        let files = match self.directory {
            Some(_) => vec![MANIFEST.to_owned()],
            None => {
                let mut sharded = self.definitions.manifests();
                let reference = sharded.split_off(self.definitions.partitions as usize);
                if def.reference { reference } else { sharded }
            }
        };
        store.retry_limit().retry(cancel, || {
            let mut rows = store.rows(staged)?;
            rows.set_cancel_token(cancel);
            for file in &files {
                let (mut table, manifest) = self.open_table(file, &def.name)?;
                while let Some(columns) = self.place.with_segments((&self.backup, file), |fetch| table.read(fetch))? {
                    cancel.check()?;
                    if columns.first().is_some_and(|column| !column.is_empty()) {
                        let named = def.columns.iter().map(|column| &column.name).zip(columns);
                        rows.push(&RecordBatch::try_from_iter(named).map_err(stoa_exec::Error::from)?)?;
                    }
                }
                self.keep(file, manifest);
            }
            rows.finish()
        })
    }

    /// The reader of a table, with the manifest that must outlive it.
    fn open_table(&self, file: &str, table: &str) -> Result<(BackupTable, OpenManifest)> {
        let key = self.directory.as_ref().map_or(table.into(), |directory| directory.names.kept(table));
        let take = |mut manifest: OpenManifest| -> Result<_> {
            let found = self.place.with_segments((&self.backup, file), |_| manifest.contents.take(&key))?;
            Ok(found.map(|found| (found, manifest)))
        };
        let kept = self.manifests.borrow_mut().remove(file);
        // An earlier attempt may have taken the table.
        match kept.map(take).transpose()?.flatten() {
            Some(found) => Ok(found),
            None => take(self.place.open_manifest((&self.backup, file))?)?.ok_or_else(|| self.missing(table)),
        }
    }

    fn keep(&self, file: &str, manifest: OpenManifest) {
        let mut kept = self.manifests.borrow_mut();
        if kept.is_empty() || kept.values().chain([&manifest]).map(|manifest| manifest.bytes).sum::<usize>() <= KEPT_MANIFESTS {
            kept.insert(file.to_owned(), manifest);
        }
    }
}

/// One database of a data directory, in the form in which a cluster describes it.
fn describe(manifest: &OpenManifest, names: Names) -> (Definitions, Directory) {
    let (mut tables, mut views) = (manifest.contents.tables(), manifest.contents.views());
    tables.retain(|def| !def.is_dropped() && !def.is_temporary());
    views.retain(|(key, _)| !TableName::decode(key).is_dropped() && TableName::decode(key).local() != LocalName::Accounts);
    let is_entry = |key: &str, database: &str| {
        let name = TableName::decode(key);
        name.database == Some(database) && name.local() == LocalName::Database
    };
    let keys = tables.iter().map(|def| &def.name).chain(views.iter().map(|(key, _)| key)).filter(|key| !is_entry(key, FIRST));
    let mut databases = BTreeSet::from_iter(keys.map(|key| TableName::decode(key).database_or(FIRST).to_owned()));
    if databases.is_empty() {
        databases.insert(FIRST.to_owned());
    }
    let entry = views.iter().find(|(key, _)| is_entry(key, &names.home));
    let (own, others): (Vec<_>, Vec<_>) = tables.iter().partition(|def| names.own(&def.name).is_some());
    let definitions = Definitions {
        version: 1,
        database: names.home.to_string(),
        partitions: 0,
        redundancy: 0,
        tables: own.into_iter().map(|def| Definition::new(TableDef::clone(&names.seen_def(def)))).collect(),
        views: views.iter().filter_map(|(key, text)| Some((names.own(key)?.to_owned(), text.clone()))).collect(),
        asynchronous: false,
        collation: entry.and_then(|(_, text)| crate::databases::collation_in(text)).map(|collation| collation.to_string()),
        bytes: None,
    };
    let other_tables = others.into_iter().map(|def| names.seen_def(def)).collect();
    (definitions, Directory { names, databases, other_tables })
}
