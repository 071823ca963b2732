//! RESTORE TABLE loads the rows of a backup into a staged table, and publishes it with its sequences in one commit.
//!
//! Rows are partitioned anew, so the backup may be of a data directory or of a cluster with any number of partitions.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_backup::{MANIFEST, Place};
use stoa_columnstore::{TableDef, Ttl};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{TableName, has_reserved_character, qualified, relative};

use super::recycle::with_hint;
use super::schema::SchemaTransaction;
use super::{distribution, sequences, ttl, variables};
use crate::databases::Names;
use crate::names::{kinds, same_name};
use crate::statements::expressions;
use crate::writes::Writes;
use crate::{Definitions, Error, Origin, Outcome, Result, Store, count, renamed};

/// Runs RESTORE TABLE, and passes other commands on to the store.
pub(crate) fn administer(writes: &Writes, command: &AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
    let AdminCommand::Backups(BackupsCommand::RestoreTable { database, table, new_database, new_name, place, backup }) = command
    else {
        return writes.store().administer(command, cancel);
    };
    let or = |name: &str, default: &str| if name.is_empty() { default } else { name }.to_owned();
    let (database, name) = (or(database, writes.store().database_name()).to_lowercase(), or(new_name, table));
    if has_reserved_character(table) || has_reserved_character(&name) {
        return Err(Error::Invalid("temporary tables cannot be restored".into()));
    }
    let target = or(new_database, &database);
    let shown = relative(&qualified(&target, &name), writes.store().database_name()).to_owned();
    let home = writes.store().in_database(&target)?;
    let (writes, cancelled) = (writes.scoped(|names| names.cx.store = home), || cancel.check().is_err());
    let origin = Origin { place, backup: Some(backup.as_str()).filter(|name| !name.is_empty()) };
    let source = Source::find(Place::open(place, false, &cancelled)?, origin, &database)?;
    let rows = restore(&writes, &source, table, &name, cancel)?;
    Ok(Outcome::Done(format!("backup {}: table {shown} restored with {}", source.backup, count(rows, "row"))))
}

fn restore(writes: &Writes, source: &Source<'_>, table: &str, name: &str, cancel: &CancelToken) -> Result<u64> {
    let store = writes.store();
    let mut transaction = SchemaTransaction::begin(store, &[name], cancel)?;
    let stored = source.definition(table)?;
    transaction.check_free(name).map_err(with_hint)?;
    if variables::stores_session_function(&stored) {
        store.deployment().check_session_functions()?;
    }
    if !stored.row_policies().is_empty() {
        super::row_policies::check_supported(store)?;
    }
    let mut names = vec![(stored.name.clone(), name.to_owned())];
    for (ordinal, column) in stored.columns.iter().enumerate() {
        let used = stored.computed(ordinal).and_then(|computed| computed.sequence());
        let Some(used) = used.filter(|used| !names.iter().any(|(known, _)| known == used)) else { continue };
        let sequence = source.definition(used)?;
        let restored = match kinds::is_owned(&sequence) {
            true => transaction.sequence_name(name, &column.name),
            // Other tables may use it.
            false if kinds::check_exists(store, used).is_ok() => continue,
            false => transaction.free_name(TableName::decode(used).table.to_owned()),
        };
        let staged = transaction.stage_table(&sequences::definition(&restored, kinds::is_owned(&sequence)), None)?;
        source.copy(&sequence, store, &staged, cancel)?;
        names.push((used.to_owned(), restored));
    }
    let new_name = |key: &str| names.iter().find(|(from, _)| from == key).map_or(key, |(_, to)| to).to_owned();
    let def = renamed(&expressions::unqualified(writes.queries(), &stored)?, &new_name).with_paused_ttl(Ttl::RESTORED);
    let def = distribution::inherit(writes.cx(), ttl::permitted(writes, def)?, &stored)?;
    let staged = transaction.stage_table(&TableDef { partitions: 0, ..def }, None)?;
    let rows = source.copy(&stored, store, &staged, cancel)?;
    transaction.commit()?;
    Ok(rows)
}

/// One database of a backup.
struct Source<'p> {
    place: Place<'p>,
    backup: String,
    contents: Contents,
}

enum Contents {
    Directory(Names),
    Cluster(Definitions),
}

impl<'p> Source<'p> {
    fn find(place: Place<'p>, origin: Origin<'_>, database: &str) -> Result<Source<'p>> {
        let of_directory = origin.candidates(&place)?.into_iter().enumerate().find(|(_, backup)| backup.has(MANIFEST));
        let (backup, contents) = match (of_directory, Definitions::find(&place, origin, database)) {
            (Some((0, backup)), _) | (Some((_, backup)), Err(_)) => {
                (backup.name, Contents::Directory(Names { home: database.into() }))
            }
            (_, found) => found.map(|(backup, definitions)| (backup, Contents::Cluster(definitions)))?,
        };
        Ok(Source { place, backup, contents })
    }

    fn missing(&self, table: &str) -> Error {
        let hint = "select another one with FROM 'backup' IN 'location' (see SHOW BACKUPS)";
        Error::Known(Cause::NoTable, format!("table '{table}' does not exist in backup {}: {hint}", self.backup))
    }

    fn definition(&self, table: &str) -> Result<Arc<TableDef>> {
        let found = match &self.contents {
            Contents::Directory(names) => {
                let found = self.place.open_table((&self.backup, MANIFEST), &names.kept(table))?;
                found.map(|(table, _)| names.seen_def(table.definition()))
            }
            Contents::Cluster(all) => {
                all.tables.iter().map(stoa_catalog::Definition::table).find(|def| same_name(&def.name, table)).cloned()
            }
        };
        found.ok_or_else(|| self.missing(table))
    }

    /// Loads the rows of a table into a staged one, and returns their number.
    fn copy(&self, def: &TableDef, store: &dyn Store, staged: &str, cancel: &CancelToken) -> Result<u64> {
        let (key, files) = match &self.contents {
            Contents::Directory(names) => (names.kept(&def.name).into_owned(), vec![MANIFEST.to_owned()]),
            Contents::Cluster(all) => {
                let mut sharded = all.manifests();
                let reference = sharded.split_off(all.partitions as usize);
                (def.name.clone(), if def.reference { reference } else { sharded })
            }
        };
        store.retry_limit().retry(cancel, || {
            let mut rows = store.rows(staged)?;
            for file in &files {
                let manifest = (self.backup.as_str(), file.as_str());
                let (mut table, _scratch) = self.place.open_table(manifest, &key)?.ok_or_else(|| self.missing(&def.name))?;
                while let Some(columns) = self.place.with_segments(manifest, |fetch| table.read(fetch))? {
                    cancel.check()?;
                    if columns.first().is_some_and(|column| !column.is_empty()) {
                        let named = def.columns.iter().map(|column| &column.name).zip(columns);
                        rows.push(&RecordBatch::try_from_iter(named).map_err(stoa_exec::Error::from)?)?;
                    }
                }
            }
            rows.finish()
        })
    }
}
