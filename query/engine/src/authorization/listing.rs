//! SHOW USERS, SHOW GRANTS and SHOW CREATE USER, for all ports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stoa_admin::{DEFAULT_POOL, ResourcePools};
use stoa_catalog::internal::{Accounts, Permit, Right};
use stoa_catalog::{Grants, Privilege, Scope, User};
use stoa_sql::backquote_identifier;
use stoa_sql::internal::Roles;

use super::changes::chosen_roles;
use super::context::{AuthContext, function_name, scope_text, spelled};
use super::passwords::{NATIVE, native_digest};
use crate::{Error, Outcome, Result, text_table};

/// The accounts as lists have them: without users, the session's user appears with all privileges.
pub(crate) fn listed_accounts(auth: &AuthContext<'_>) -> Arc<Accounts> {
    let mut accounts = auth.accounts.clone();
    if accounts.users.is_empty() {
        let grants = Grants { everywhere: Privilege::all_on(&Scope::Everywhere), ..Grants::default() };
        let user = User { name: auth.user.to_owned(), password_hash: String::new(), grants, created: 0 };
        Arc::make_mut(&mut accounts).users.insert(auth.user.to_lowercase(), user);
    }
    accounts
}

/// The method by which a user logs in on the MySQL port.
pub(crate) fn login_method(user: &User) -> &'static str {
    if native_digest(&user.password_hash).is_some() { NATIVE } else { "caching_sha2_password" }
}

fn with_host(name: &str) -> String {
    format!("{}@`%`", backquote_identifier(name))
}

/// Roles as MySQL lists them.
fn role_list<'a>(accounts: &Accounts, roles: impl IntoIterator<Item = &'a String>) -> String {
    roles.into_iter().map(|role| with_host(accounts.name(role).unwrap_or(role))).collect::<Vec<_>>().join(",")
}

/// The value of `current_role()`.
pub(crate) fn current_role(auth: &AuthContext<'_>) -> String {
    Some(role_list(&auth.accounts, auth.active_roles())).filter(|list| !list.is_empty()).unwrap_or_else(|| "NONE".to_owned())
}

pub(super) fn show_users(auth: &AuthContext<'_>) -> Result<Outcome> {
    let accounts = if auth.objects.has_server_password() { listed_accounts(auth) } else { auth.accounts.clone() };
    text_table(&["User"], &accounts.users.values().map(|user| [user.name.clone()]).collect::<Vec<_>>())
}

/// The grants of a grantee, with the privileges of the roles that it is `using`; for the session's user, of its active roles.
pub(super) fn show_grants(auth: &AuthContext<'_>, name: Option<&str>, using: &[String], mysql: bool) -> Result<Outcome> {
    let accounts = if mysql || auth.objects.has_server_password() { listed_accounts(auth) } else { auth.accounts.clone() };
    let wanted = name.unwrap_or(auth.user);
    let Some(grantee) = accounts.name(wanted) else {
        let no_users = "this cluster has no users: access is unrestricted".to_owned();
        return Err(Error::Invalid(if accounts.users.is_empty() { no_users } else { format!("user '{wanted}' does not exist") }));
    };
    let mut roles = chosen_roles(auth, grantee, &Roles::Named(using.to_vec()))?;
    roles.extend(auth.active_roles().into_iter().filter(|_| name.is_none() && using.is_empty()).cloned());
    let mut by_scope: BTreeMap<(bool, Scope), BTreeSet<Permit>> = BTreeMap::new();
    let sees_dropped = auth.is_administrator();
    let permits = std::iter::once(grantee).chain(accounts.with_nested(&roles)).flat_map(|holder| accounts.permits(holder));
    for permit in permits.filter(|permit| sees_dropped || permit.is_live()) {
        by_scope.entry((!permit.is_live(), permit.scope.clone())).or_default().insert(permit);
    }
    let account = |name: &str| if mysql { with_host(name) } else { format!("'{name}'") };
    let mut lines: Vec<String> = by_scope.values().filter_map(|permits| grant_line(permits, &account(grantee), mysql)).collect();
    if mysql && lines.is_empty() {
        lines.push(format!("GRANT USAGE ON *.* TO {}", account(grantee)));
    }
    for (admin, option) in [(false, ""), (true, " WITH ADMIN OPTION")] {
        let roles = accounts.details(grantee).roles.iter().filter(|(_, has_option)| **has_option == admin);
        let names: Vec<String> = roles.map(|(role, _)| account(accounts.name(role).unwrap_or(role))).collect();
        lines.extend((!names.is_empty()).then(|| format!("GRANT {} TO {}{option}", names.join(","), account(grantee))));
    }
    let header = if mysql { format!("Grants for {grantee}@%") } else { "Grants".to_owned() };
    text_table(&[header.as_str()], &lines.into_iter().map(|line| [line]).collect::<Vec<_>>())
}

/// The GRANT of the privileges on one object. For one in the recycle bin it is a comment, because its name may be in use again.
fn grant_line(permits: &BTreeSet<Permit>, grantee: &str, mysql: bool) -> Option<String> {
    let (scope, dropped) = permits.first()?.original_scope();
    let quote: fn(&str) -> String = if mysql { backquote_identifier } else { str::to_owned };
    let has = |right: Right| permits.iter().any(|permit| permit.right == right && permit.column.is_none());
    let mut names: Vec<String> = vec![];
    for right in Right::all().filter(|right| *right != Right::GrantOption) {
        let columns = permits.iter().filter(|permit| permit.right == right).filter_map(|permit| permit.column.as_deref());
        let columns: Vec<String> = columns.map(quote).collect();
        names.extend(has(right).then(|| spelled(right, &scope).to_string()));
        names.extend((!columns.is_empty()).then(|| format!("{right} ({})", columns.join(", "))));
    }
    let is_all = function_name(&scope).is_none() && Privilege::all_on(&scope).into_iter().all(|basic| has(Right::Basic(basic)));
    let names = match names.join(", ") {
        _ if mysql && is_all => "ALL PRIVILEGES".to_owned(),
        none if none.is_empty() => "USAGE".to_owned(),
        names => names,
    };
    let option = if has(Right::GrantOption) { " WITH GRANT OPTION" } else { "" };
    let line = format!("GRANT {names} ON {} TO {grantee}{option}", scope_text(&scope, quote));
    Some(match dropped {
        Some(id) => format!("-- in the recycle bin with ID {id}: {}", line.replace(char::is_control, " ")),
        None => line,
    })
}

/// Only administrators see the hash.
pub(super) fn show_create_user(auth: &AuthContext<'_>, name: Option<&str>, pools: &ResourcePools) -> Result<Outcome> {
    let (accounts, name) = (listed_accounts(auth), name.unwrap_or(auth.user));
    let user = accounts.user(name).ok_or_else(|| Error::Invalid(format!("user '{name}' does not exist")))?;
    let (details, pool) = (accounts.details(name), pools.of_user(name));
    let hash = if auth.is_administrator() { user.password_hash.as_str() } else { "<secret>" };
    let clauses = [
        Some(format!("CREATE USER {} IDENTIFIED WITH '{}' AS '{hash}'", with_host(&user.name), login_method(user))),
        (!details.default_roles.is_empty()).then(|| format!("DEFAULT ROLE {}", role_list(&accounts, &details.default_roles))),
        (details.max_connections > 0).then(|| format!("WITH MAX_USER_CONNECTIONS {}", details.max_connections)),
        Some(if details.is_locked { "ACCOUNT LOCK" } else { "ACCOUNT UNLOCK" }.to_owned()),
        (pool != DEFAULT_POOL).then(|| format!("WITH DEFAULT RESOURCE POOL = {}", backquote_identifier(pool))),
    ];
    let header = format!("CREATE USER for {}@%", user.name);
    text_table(&[header.as_str()], &[[clauses.into_iter().flatten().collect::<Vec<_>>().join(" ")]])
}
