//! The audit log: logins, DDL and administrative statements, each once, on the node that the client is connected to.
//!
//! Every field is a string value, which the log formats quote and escape. So no name can forge a line or a field.

use std::net::IpAddr;

use stoa_error::{Cause, FailureKind};

use crate::{Activity, Result, Store};

/// Bytes of a user name or a reason that are logged. Anybody can send them.
const MAX_BYTES: usize = 256;

/// Logs a login on a port, or why it failed.
pub fn log_login(user: &str, client: IpAddr, port: &str, failure: Option<&str>) {
    let (user, client) = (&user[..user.floor_char_boundary(MAX_BYTES)], client.to_canonical().to_string());
    match failure.map(|reason| &reason[..reason.floor_char_boundary(MAX_BYTES)]) {
        None => tracing::info!(user, client, port, "login"),
        Some(reason) => tracing::warn!(user, client, port, reason, "login failed"),
    }
}

/// Logs a statement that has ended. `sql` has no secrets, and `accounts` are the grantees that it is about.
pub(crate) fn log_statement<T>(store: &dyn Store, activity: &Activity, sql: &str, accounts: Option<&str>, result: &Result<T>) {
    let outcome = match result {
        Ok(_) => "done",
        Err(error) if error.kind() == FailureKind::Denied => "denied",
        Err(error) if error.cause() == Cause::UnknownOutcome => "unknown",
        Err(_) => "failed",
    };
    let (user, client) = (store.deployment().user_name(), activity.host());
    // The span of the statement would repeat the user, the database and the client.
    tracing::info!(parent: None, user, database = store.database_name(), outcome, sql, accounts, client, "DDL");
}
