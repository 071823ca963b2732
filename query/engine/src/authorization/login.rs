//! What a login needs besides the right password, on every port.

use std::net::IpAddr;

use stoa_error::Cause;

use super::context::denied;
use super::identity::Identity;
use crate::{Activity, Error, Result, Store};

/// A client that has proved who it is.
#[derive(Clone, Copy)]
pub struct Caller<'a> {
    /// The ID of its session; 0 unless the port has drawn one.
    pub id: u32,
    /// The name that it gave.
    pub user: &'a str,
    /// Its address.
    pub host: IpAddr,
    /// Whether it gave a password that is not empty, or the secret of the port.
    pub has_password: bool,
}

/// Lists a new session on this store as connected.
///
/// # Errors
/// If the account is locked or has all of its connections, or a remote client has no password.
pub fn admit(store: &dyn Store, activity: &Activity, caller: &Caller<'_>) -> Result<()> {
    let (Caller { id, user, host, has_password }, registry) = (*caller, store.history().sessions());
    if !has_password && !host.to_canonical().is_loopback() && registry.requires_remote_passwords() {
        return Err(Error::Denied(format!("Access denied for user '{user}'@'{host}': remote clients need a password")));
    }
    let limits = store.deployment().auth_context().map(|auth| {
        let details = auth.accounts.details(auth.user);
        (details.is_locked, details.max_connections)
    });
    let (is_locked, limit) = limits.unwrap_or_default();
    if is_locked {
        return Err(denied(Cause::AccountLocked, format!("Access denied for user '{user}'@'{host}'. Account is locked.")));
    }
    if registry.connect_within(limit, (&Identity::new(user, activity.account), id), || activity.connect(store, id, user, host)) {
        return Ok(());
    }
    Err(denied(
        Cause::UserLimit,
        format!("User '{user}' has exceeded the 'max_user_connections' resource (current value: {limit})"),
    ))
}
