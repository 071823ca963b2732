//! BACKUP and RESTORE on a data directory.
//!
//! A whole directory is restored from its files. One database is loaded under a temporary name, which no session sees and startup
//! removes, and gets its own name in one commit.

use std::collections::BTreeSet;

use stoa_admin::AdminCommand;
use stoa_backup::{MANIFEST, Place};
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::Collation;

use crate::backup::Restoring;
use crate::backup::accounts::with_accounts;
use crate::backup::source::BackupDatabase;
use crate::ddl::restore::{is_empty_database, restore_database};
use crate::names::temporary;
use crate::{Definitions, Embedded, Error, Origin, Outcome, Result, Store, backup, backups, count, databases};

/// Runs a command about backups. `accounts` is the owner of the accounts, for a statement WITH USERS.
pub(crate) fn administer(
    store: &Embedded,
    command: &AdminCommand,
    accounts: Option<&dyn Store>,
    progress: &Progress,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let cancelled = || cancel.check().is_err();
    let restore = |old: &str, new: &str, from: Origin<'_>| {
        restore(store, (old, new), (&Restoring::open(from, progress, &cancelled)?.place, from), accounts, cancel)
    };
    match command {
        AdminCommand::Backup { database, .. } if !database.is_empty() => {
            Err(Error::Invalid(format!("a data directory is backed up as a whole: omit '{database}'")))
        }
        AdminCommand::Backup { to, incremental, .. } => {
            backup::backup(store.database(), to, !incremental, accounts, cancel).map(Outcome::Done)
        }
        AdminCommand::Restore { database, new_name, from } => {
            restore(database, new_name, Origin { place: from, backup: None }).map(Outcome::Done)
        }
        AdminCommand::Backups(command) => backups::manage_backups(command, cancel, &restore),
        _ => Err(Error::Invalid("this statement is not about backups".into())),
    }
}

fn restore(
    store: &Embedded,
    (old, new): (&str, &str),
    (place, from): (&Place<'_>, Origin<'_>),
    accounts: Option<&dyn Store>,
    cancel: &CancelToken,
) -> Result<String> {
    let all = from.candidates(place)?;
    if old.is_empty()
        && let Some(backup) = all.iter().find(|backup| backup.has(MANIFEST))
    {
        return with_accounts(accounts, (place, from, &backup.name), || {
            crate::backup::drop_orphaned_keys(store.database())?;
            let tables = place.restore(store.database(), (&backup.name, MANIFEST))?;
            // The backup may have been taken during a DDL statement.
            store.recover_ddl()?;
            Ok(format!("backup {}: {} restored{}", backup.name, count(tables, "table"), from.newer_hint(&all, &backup.name)))
        });
    }
    let old = if old.is_empty() { implied_database(store, place, from)? } else { old.to_owned() };
    let source = BackupDatabase::find(place, from, &old, false)?;
    let name = if new.is_empty() { &old } else { new };
    with_accounts(accounts, (place, from, &source.backup), || {
        load(store, &source, name, cancel)?;
        Ok(source.summary(name) + &source.remainder())
    })
}

/// The database of a statement that names none, where all backups are those of clusters: the only one, or else the session's.
fn implied_database(store: &Embedded, place: &Place<'_>, from: Origin<'_>) -> Result<String> {
    let name = |backup| Ok(Definitions::read(place, from, backup)?.database.to_lowercase());
    let all = from.candidates(place)?;
    let mut names = all.iter().map(|backup| name(&backup.name)).collect::<Result<BTreeSet<String>>>()?;
    Ok(names.pop_first().filter(|_| names.is_empty()).unwrap_or_else(|| store.database_name().to_owned()))
}

fn load(store: &Embedded, source: &BackupDatabase<'_>, name: &str, cancel: &CancelToken) -> Result<()> {
    let (database, key) = (store.database(), name.to_lowercase());
    let check_target = || {
        if !databases::exists(database, &key) {
            return databases::check_new_name(database, name);
        }
        let way_out = format!("drop its contents, or RESTORE DATABASE {} AS another name", source.definitions.database);
        let taken = Error::Known(Cause::DatabaseExists, format!("database '{name}' already exists and is not empty: {way_out}"));
        if is_empty_database(&store.on(&key)) { Ok(()) } else { Err(taken) }
    };
    check_target()?;
    let known =
        |name: &String| Collation::named(name).ok_or_else(|| Error::Invalid(format!("collation '{name}' does not exist")));
    let collation = source.definitions.collation.as_ref().map(known).transpose()?;
    let staged = temporary::hidden(&key);
    databases::store_entry(database, &staged, collation)?;
    let loaded = restore_database(&store.on(&staged), source, cancel)
        .and_then(|()| check_target())
        .and_then(|()| databases::publish(database, &staged, &key));
    if loaded.is_err()
        && let Err(error) = databases::discard_staged(database, &staged)
    {
        tracing::warn!(database = name, %error, "could not remove a failed restore; the next start will");
    }
    loaded
}
