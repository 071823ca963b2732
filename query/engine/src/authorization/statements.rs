//! Runs statements about accounts on any store.

use std::sync::Arc;

use stoa_columnstore::Definer;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::internal::AccountStatement;

use super::changes::Changes;
use super::context::AuthContext;
use super::listing;
use super::principal::Principal;
use crate::{Error, Outcome, Result, Store};

pub(crate) fn no_accounts() -> Error {
    Error::Known(Cause::NotSupported, "this store does not support accounts".into())
}

pub(crate) fn auth_of(store: &dyn Store) -> Result<AuthContext<'_>> {
    store.deployment().auth_context().ok_or_else(no_accounts)
}

/// Runs a statement other than SET ROLE that the session is allowed to run. A change needs the process that owns the catalog.
///
/// # Errors
/// Those of the statement.
pub fn run_account_statement(
    store: &dyn Store,
    statement: &AccountStatement,
    mysql: bool,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let auth = auth_of(store)?;
    match statement {
        AccountStatement::ShowUsers => listing::show_users(&auth),
        AccountStatement::ShowGrants(name, using) => listing::show_grants(&auth, name.as_deref(), using, mysql),
        AccountStatement::ShowCreateUser(name) => {
            listing::show_create_user(&auth, name.as_deref(), (*store.resource_pools()).as_ref())
        }
        _ => {
            let Changes { list, messages, .. } = Changes::of(&auth, statement, cancel)?;
            if !list.is_empty() {
                store.deployment().change_accounts(list)?;
            }
            Ok(Outcome::Done(messages.join("; ")))
        }
    }
}

/// The same database with the privileges of a pipeline's definer.
///
/// # Errors
/// If that account was dropped, even if another user has its name now.
pub fn definer_store(store: &dyn Store, definer: &Definer) -> Result<Arc<dyn Store>> {
    let Some(auth) = store.deployment().auth_context() else { return store.deployment().as_definer(definer) };
    auth.check_definer(definer)?;
    store.for_principal(&definer.name, Principal::logged_in(&auth.accounts, &definer.name)).ok_or_else(no_accounts)
}
