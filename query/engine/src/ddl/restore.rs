//! Restores by rows: RESTORE TABLE, and RESTORE DATABASE where the files of the backup do not fit the store.
//!
//! The rows are loaded into staged tables, which one commit publishes. They are partitioned anew, so the backup may be of a data directory
//! or of a cluster with any number of partitions.

use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_backup::{MANIFEST, Place};
use stoa_columnstore::{SchemaChange, TableDef, TableKind, Ttl};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::names::{TableName, has_reserved_character, qualified, relative};

use super::recycle::with_hint;
use super::schema::SchemaTransaction;
use super::{distribution, sequences, ttl, variables};
use crate::archives::note_restore;
use crate::backup::Restoring;
use crate::backup::source::BackupDatabase;
use crate::names::kinds;
use crate::statements::expressions;
use crate::writes::Writes;
use crate::{Definitions, Error, Origin, Outcome, Result, Store, count, is_sequence, renamed};

/// Runs RESTORE TABLE, and passes other commands on to the store.
pub(crate) fn administer(writes: &Writes, command: &AdminCommand, progress: &Progress, cancel: &CancelToken) -> Result<Outcome> {
    let AdminCommand::Backups(BackupsCommand::RestoreTable { database, table, new_database, new_name, place, backup }) = command
    else {
        return match command {
            AdminCommand::Restore { .. } | AdminCommand::Backups(_) => writes
                .store()
                .administer_backups(command, false, progress, cancel)
                .inspect(|_| note_restore(writes.store(), command)),
            _ => writes.store().administer(command, cancel),
        };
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
    let restoring = Restoring::open(origin, progress, &cancelled)?;
    let source = find(&restoring.place, origin, &database)?;
    let rows = restore(&writes, &source, table, &name, cancel)?;
    Ok(Outcome::Done(format!("backup {}: table {shown} restored with {}", source.backup, count(rows, "row"))))
}

fn restore(writes: &Writes, source: &BackupDatabase<'_>, table: &str, name: &str, cancel: &CancelToken) -> Result<u64> {
    let store = writes.store();
    let mut transaction = SchemaTransaction::begin(store, &[name], cancel)?;
    let stored = source.table(table)?;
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
        let sequence = source.table(used)?;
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

/// The backup that RESTORE TABLE reads: the newest one if it is of a data directory, and otherwise preferably one of a cluster.
fn find<'p>(place: &'p Place<'p>, origin: Origin<'_>, database: &str) -> Result<BackupDatabase<'p>> {
    let of_directory = origin.candidates(place)?.into_iter().enumerate().find(|(_, backup)| backup.has(MANIFEST));
    match (of_directory, Definitions::find(place, origin, database)) {
        (Some((0, backup)), _) | (Some((_, backup)), Err(_)) => BackupDatabase::open(place, origin, &backup, database),
        (_, found) => found.map(|(backup, definitions)| BackupDatabase::of_cluster(place, backup, definitions)),
    }
}

/// Whether the database of a store has no objects, apart from temporary and dropped ones.
#[must_use]
pub fn is_empty_database(store: &dyn Store) -> bool {
    store.tables().iter().all(|def| def.is_temporary()) && store.views().is_empty()
}

/// Fills the empty database of a store, in one commit. Definitions and the entries among the views stay as they are in the backup.
///
/// # Errors
/// If the backup cannot be read, or the statement is cancelled. Nothing is changed then.
pub fn restore_database(store: &dyn Store, source: &BackupDatabase<'_>, cancel: &CancelToken) -> Result<()> {
    let (mut tables, views) = (Vec::from_iter(source.tables()), &source.definitions.views);
    tables.sort_by_key(|def| !is_sequence(def));
    let names = tables.iter().map(|def| def.name.as_str()).chain(views.iter().map(|(name, _)| name.as_str()));
    let mut transaction = SchemaTransaction::begin(store, &Vec::from_iter(names), cancel)?;
    for stored in &tables {
        cancel.check()?;
        // These keep all their rows in one partition. The others get the default of the store.
        let partitions = u32::from(matches!(stored.kind(), TableKind::Sequence { .. } | TableKind::Pipeline));
        let staged = transaction.stage_table(&TableDef { partitions, ..TableDef::clone(stored).restored() }, None)?;
        source.copy(stored, store, &staged, cancel)?;
    }
    let mut changes = transaction.publications()?;
    for (change, stored) in changes.iter_mut().zip(&tables) {
        if let SchemaChange::Alter { def, .. } = change {
            // A staged table has none.
            *def = def.clone().with_materialized_views(stored.materialized_views().to_vec());
        }
    }
    changes.extend(views.iter().cloned().map(|(name, sql)| SchemaChange::CreateView { name, sql }));
    cancel.check()?;
    if changes.is_empty() { Ok(()) } else { store.commit_schema(changes) }
}
