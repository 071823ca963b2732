//! The accounts in a backup that was made WITH USERS, as a JSON document.
//!
//! Its file has the form of a manifest. That gives it a checksum, and older releases, which take every unknown file of a backup for a
//! manifest, can still check and drop the backup.

use std::sync::Arc;

use stoa_backup::Place;
use stoa_catalog::internal::{AccountChange, AccountExport, Objects};
use stoa_catalog::{Privilege, Scope};
use stoa_columnstore::TableDef;
use stoa_columnstore::internal::BackupManifest;
use stoa_plan::names::LocalName;

use super::Origin;
use crate::authorization::ROOT;
use crate::authorization::account::Account as _;
use crate::authorization::statements::auth_of;
use crate::{Error, Result, Store};

/// The name of the file.
pub(crate) const ACCOUNTS: &str = "accounts";

/// All users, roles, grants and resource pools, with password hashes.
///
/// # Errors
/// If the session is no administrator.
fn export_accounts(store: &dyn Store) -> Result<AccountExport> {
    let auth = auth_of(store)?;
    auth.check(Privilege::Cluster, &Scope::Everywhere)?;
    Ok(AccountExport { accounts: (*auth.accounts).clone(), pools: (*store.resource_pools()).as_ref().clone() })
}

/// Adds exported accounts and pools, which replace those of the same names. Grants on objects that do not exist are left out, so the
/// data comes first. On a cluster it must run on the leader.
///
/// # Errors
/// If the session is no administrator, a user and a role have one name, or no administrator could log in afterwards.
fn import_accounts(store: &dyn Store, export: AccountExport) -> Result<()> {
    auth_of(store)?.check(Privilege::Cluster, &Scope::Everywhere)?;
    store.deployment().change_accounts(vec![AccountChange::Import(Box::new(export))])
}

/// Stands for the objects of a store before a restore. An import skips grants on missing objects, so they decide no refusal.
struct NoObjects {
    is_server: bool,
}

impl Objects for NoObjects {
    fn has_database(&self, _: &str) -> bool {
        false
    }

    fn table_in(&self, _: &str, _: &str) -> Option<Arc<TableDef>> {
        None
    }

    fn has_view_in(&self, _: &str, _: &str) -> bool {
        false
    }

    fn all_tables(&self) -> Vec<Arc<TableDef>> {
        vec![]
    }

    fn has_server_password(&self) -> bool {
        self.is_server
    }
}

/// Fails as [`import_accounts`] would, without changing anything.
fn check_import(store: &dyn Store, export: &AccountExport) -> Result<()> {
    let (AccountExport { accounts, pools }, is_server) = (export_accounts(store)?, store.cluster().is_none());
    let root = (is_server && accounts.users.is_empty()).then(|| AccountChange::CreateUser(ROOT.to_owned(), String::new()));
    let changes = Vec::from_iter(root.into_iter().chain([AccountChange::Import(Box::new(export.clone()))]));
    let changed = accounts.changed(pools, &changes, &NoObjects { is_server }, 0);
    changed.map(drop).map_err(|error| Error::Known(error.cause(), format!("cannot restore the accounts: {error}")))
}

/// The accounts of a store, for [`save_accounts`].
///
/// # Errors
/// If the session is no administrator.
pub fn account_document(store: &dyn Store) -> Result<String> {
    serde_json::to_string(&export_accounts(store)?)
        .map_err(|error| Error::Invalid(format!("cannot encode the accounts: {error}")))
}

/// Adds the accounts to a backup that is not whole yet.
///
/// # Errors
/// If the file cannot be written.
pub fn save_accounts(place: &Place<'_>, backup: &str, document: String) -> Result<()> {
    let manifest = BackupManifest::of_entry(&LocalName::Accounts.encode(), document)?;
    Ok(place.write(backup, ACCOUNTS, &manifest)?)
}

/// The accounts of a backup.
///
/// # Errors
/// If it has none, or their file is damaged.
pub fn read_accounts(place: &Place<'_>, from: Origin<'_>, backup: &str) -> Result<String> {
    if place.read(backup, ACCOUNTS)?.is_none() {
        return Err(from.failed(&format!("backups/{backup}/{ACCOUNTS} is missing: only a backup WITH USERS has accounts")));
    }
    let document = place.open_manifest((backup, ACCOUNTS))?.contents.views().pop().map(|(_, document)| document);
    document.ok_or_else(|| from.failed(&format!("backups/{backup}/{ACCOUNTS} is damaged: it has no accounts")))
}

/// Runs a restore, and then imports the backup's accounts into `target`, if there is one. Grants need their objects to exist.
///
/// # Errors
/// Those of the restore and of the import. Accounts that are missing, damaged or refused are found before anything changes.
pub fn with_accounts(
    target: Option<&dyn Store>,
    (place, from, backup): (&Place<'_>, Origin<'_>, &str),
    restore: impl FnOnce() -> Result<String>,
) -> Result<String> {
    let Some(target) = target else { return restore() };
    let damaged = |error| from.failed(&format!("backups/{backup}/{ACCOUNTS} is damaged: {error}"));
    let export: AccountExport = serde_json::from_str(&read_accounts(place, from, backup)?).map_err(damaged)?;
    check_import(target, &export)?;
    let done = restore()?;
    match import_accounts(target, export) {
        Ok(()) => Ok(format!("{done}; accounts restored")),
        Err(error) => Err(Error::Known(error.cause(), format!("{done}, but its accounts were not restored: {error}"))),
    }
}
