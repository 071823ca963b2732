//! Accounts, their privileges and their roles. Administrators see all of them, and others their user and its active roles.

use stoa_catalog::internal::{Accounts, Permit, Right};
use stoa_catalog::{Privilege, Scope};
use stoa_plan::names::LocalName;

use super::{CATALOG, Row, Rows, Source, number, text, texts, yes_no};
use crate::authorization::listing::{listed_accounts, login_method};

pub(super) const OF_COLUMNS: &str = "GRANTEE TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME PRIVILEGE_TYPE IS_GRANTABLE";
pub(super) const APPLICABLE_ROLES: &str =
    "USER HOST GRANTEE GRANTEE_HOST ROLE_NAME ROLE_HOST IS_GRANTABLE IS_DEFAULT IS_MANDATORY";
pub(super) const USERS: &str = "Host User plugin #max_user_connections account_locked";

/// The rows of each grantee that the session may see.
fn of_grantees(source: &Source<'_>, rows: impl Fn(&Accounts, &str) -> Vec<Row>) -> Rows {
    let Some(auth) = source.view.store.deployment().auth_context() else { return Ok(vec![]) };
    let (accounts, sees_all) = (listed_accounts(&auth), auth.is_administrator());
    Ok(accounts
        .grantees()
        .filter(|grantee| sees_all || auth.acts_as(grantee))
        .flat_map(|grantee| rows(&accounts, grantee))
        .collect())
}

/// As in MySQL, a role is a locked account.
pub(super) fn users(source: &Source<'_>) -> Rows {
    of_grantees(source, |accounts, name| {
        let (user, details) = (accounts.user(name), accounts.details(name));
        let (method, locked) = (user.map_or("", login_method), if details.is_locked || user.is_none() { "Y" } else { "N" });
        vec![vec![text("%"), text(name), text(method), number(details.max_connections.into()), text(locked)]]
    })
}

/// The names of the object of a privilege; `None` for a function.
fn path(permit: &Permit) -> Option<Vec<&str>> {
    match &permit.scope {
        Scope::Everywhere => Some(vec![]),
        Scope::Database(database) => Some(vec![database.as_str()]),
        Scope::Table(_, table) if matches!(LocalName::decode(table), LocalName::Function(_)) => None,
        Scope::Table(database, table) => Some([database, table].into_iter().chain(&permit.column).map(String::as_str).collect()),
    }
}

/// A row for each privilege on an object with so many names.
fn privileges(source: &Source<'_>, names: usize) -> Rows {
    of_grantees(source, |accounts, name| {
        let (grantee, permits) = (format!("'{name}'@'%'"), accounts.permits(name));
        let row = |permit: &Permit| {
            let mut row = texts([&grantee, CATALOG]).to_vec();
            row.extend(path(permit).filter(|path| path.len() == names)?.into_iter().map(text));
            let is_cluster = permit.right == Right::Basic(Privilege::Cluster);
            let is_grantable = permits.contains(&Permit::new(Right::GrantOption, permit.scope.clone()));
            row.extend([text(if is_cluster { "SUPER".to_owned() } else { permit.right.to_string() }), yes_no(is_grantable)]);
            Some(row)
        };
        permits.iter().filter(|permit| permit.is_live() && permit.right != Right::GrantOption).filter_map(row).collect()
    })
}

pub(super) fn of_users(source: &Source<'_>) -> Rows {
    privileges(source, 0)
}

pub(super) fn of_databases(source: &Source<'_>) -> Rows {
    privileges(source, 1)
}

pub(super) fn of_tables(source: &Source<'_>) -> Rows {
    privileges(source, 2)
}

pub(super) fn of_columns(source: &Source<'_>) -> Rows {
    privileges(source, 3)
}

/// For each user, the roles that it and its roles were granted.
pub(super) fn applicable_roles(source: &Source<'_>) -> Rows {
    of_grantees(source, |accounts, user| {
        let (own, mut rows) = (accounts.details(user), vec![]);
        let holders = std::iter::once(user).chain(accounts.with_nested(own.roles.keys())).filter(|_| own.role.is_none());
        for holder in holders {
            let details = accounts.details(holder);
            for (role, admin) in &details.roles {
                let mut row =
                    texts([user, "%", accounts.name(holder).unwrap_or(holder), "%", accounts.name(role).unwrap_or(role), "%"])
                        .to_vec();
                row.extend([*admin, details.default_roles.contains(role), false].map(yes_no));
                rows.push(row);
            }
        }
        rows
    })
}

/// The active roles of the session.
pub(super) fn enabled_roles(source: &Source<'_>) -> Rows {
    let Some(auth) = source.view.store.deployment().auth_context() else { return Ok(vec![]) };
    let row = |role: &String| {
        let is_default = auth.accounts.details(auth.user).default_roles.contains(role);
        vec![text(auth.accounts.name(role).unwrap_or(role)), text("%"), yes_no(is_default), yes_no(false)]
    };
    Ok(auth.active_roles().into_iter().map(row).collect())
}
