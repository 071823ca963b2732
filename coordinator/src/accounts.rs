//! The accounts of a cluster: the users of the catalog together with the details of its supplement.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_catalog::internal::{AccountChange, Accounts, Metadata, Proposal, SupplementChange};
use stoa_catalog::{Catalog, Command, FeatureLevel};
use stoa_engine::internal::matching_hash;
use stoa_engine::{Error, Result};

use crate::ClusterAdmin;

/// What needs feature level 2.
const DETAILS: &str = "this statement about accounts";

/// The accounts of the latest catalog that was asked for.
#[derive(Default)]
pub(crate) struct AccountCache(Mutex<(Arc<Catalog>, Arc<Accounts>)>);

/// The catalog with the accounts of the same version.
pub(crate) fn current(admin: &ClusterAdmin) -> (Arc<Catalog>, Arc<Accounts>) {
    let (Metadata { catalog, supplement }, mut cached) = (admin.metadata(), admin.membership.accounts.0.lock());
    if !Arc::ptr_eq(&cached.0, &catalog) {
        if cached.1.users != catalog.users || cached.1.details != supplement.accounts {
            cached.1 = Arc::new(Accounts { users: catalog.users.clone(), details: supplement.accounts.clone() });
        }
        cached.0 = catalog;
    }
    cached.clone()
}

/// Makes changes on the leader. Below feature level 2 only those of the first release are possible.
pub(crate) fn change(admin: &ClusterAdmin, changes: Vec<AccountChange>) -> Result<()> {
    let is_old = admin.catalog().feature_level < FeatureLevel::V2;
    match changes.iter().map(AccountChange::as_command).collect::<Option<Vec<_>>>().filter(|_| is_old).as_deref() {
        Some([command]) => admin.change(command),
        Some(commands) => admin.change(&Command::Batch(commands.to_vec())),
        None => admin.submit(Proposal::Supplement(SupplementChange::Accounts(changes)), DETAILS),
    }
}

/// An older leader could not parse the statements about details. The leader raises the level itself if it can.
pub(crate) fn check_details(admin: &ClusterAdmin) -> Result<()> {
    let require = || admin.catalog().require(FeatureLevel::V2, DETAILS).map_err(|error| Error::Invalid(error.to_string()));
    require().or_else(|error| {
        if admin.leads() {
            Ok(())
        } else if admin.catch_up(0) {
            require()
        } else {
            Err(error)
        }
    })
}

/// Whether a user has the same password in both catalogs, or exists in neither.
pub(crate) fn keeps_password(before: &Catalog, after: &Catalog, user: &str) -> bool {
    before.user(user).map(|old| &old.password_hash) == after.user(user).map(|new| &new.password_hash)
}

/// Checks a login on the native port. As long as there are no users, it takes the cluster's secret, and afterwards only a password.
pub(crate) fn check_password(accounts: &Accounts, user: &str, password: &str, knows_secret: bool) -> Result<()> {
    if accounts.users.is_empty() {
        let what = "the cluster has no users yet: connect with the cluster secret";
        return if knows_secret { Ok(()) } else { Err(Error::Denied(what.into())) };
    }
    let wrong = || Error::Denied(format!("password authentication failed for user '{user}'"));
    matching_hash(accounts, user, password, None).map(drop).ok_or_else(wrong)
}
