//! Which row policies apply to a session, and what it may not do with a table that has any.
//!
//! The binder filters the rows that statements read, and `writes::row_check` tests those that they write. Whatever else would change,
//! count or measure all rows of such a table is for administrators.

use stoa_admin::AdminCommand;
use stoa_columnstore::TableDef;
use stoa_columnstore::internal::RowPolicy;
use stoa_plan::names::shown;
use stoa_sql::internal::PolicyCondition;
use stoa_sql::{Recycle, Statement, Zone};

use crate::resource_pools::is_administrator;
use crate::{Error, Result, Store};

/// The jobs of a cluster, such as TTL expiry, run as a user without a name, which no client can have.
pub(crate) fn bypasses(store: &dyn Store) -> bool {
    is_administrator(store) || store.deployment().user_name().is_empty()
}

/// Whether policies decide which rows of a table the session sees.
pub(crate) fn restricts(store: &dyn Store, def: &TableDef) -> bool {
    !def.row_policies().is_empty() && !bypasses(store)
}

/// As [`restricts`], by the name of a table.
pub(crate) fn is_restricted(store: &dyn Store, table: &str) -> bool {
    store.table(table).is_some_and(|def| restricts(store, &def))
}

/// The positions of the policies that apply to the session; `None` if it is not restricted.
pub(crate) fn applicable(store: &dyn Store, def: &TableDef) -> Option<Vec<usize>> {
    let (deployment, auth) = (store.deployment(), store.deployment().auth_context());
    let applies = |policy: &RowPolicy| {
        // Users choose their active roles, so a role that costs them rows counts even while it is not active.
        let auth = auth.as_ref().filter(|_| policy.restrictive != policy.all_except);
        let is_named = |name: &String| auth.map_or_else(|| deployment.acts_as(name), |auth| auth.is_member(name));
        policy.grantees.iter().any(is_named) != policy.all_except
    };
    let policies = def.row_policies().iter().enumerate();
    restricts(store, def).then(|| policies.filter(|(_, policy)| applies(policy)).map(|(at, _)| at).collect())
}

/// A policy as the binder takes it.
pub(crate) fn condition(policy: &RowPolicy) -> Result<PolicyCondition> {
    let RowPolicy { name, condition, zone, restrictive, .. } = policy;
    let zone = Zone::parse(zone).map_err(|error| Error::Invalid(format!("row policy '{name}': {error}")))?;
    Ok(PolicyCondition { name: name.clone(), condition: condition.clone(), zone, restrictive: *restrictive })
}

fn refusal(table: &str, what: &str) -> Error {
    Error::Denied(format!(
        "permission denied: table '{}' has row policies, so {what} requires the CLUSTER privilege",
        shown(table)
    ))
}

/// Refuses `what` if the session is restricted in a table.
pub(crate) fn check_unrestricted(store: &dyn Store, table: &str, what: &str) -> Result<()> {
    if is_restricted(store, table) { Err(refusal(table, what)) } else { Ok(()) }
}

/// A table in which the session is restricted, among those of a database.
pub(crate) fn restricted_table(store: &dyn Store, database: &str) -> Option<String> {
    let tables = store.in_database(database).ok()?.tables();
    tables.iter().find(|def| !def.row_policies().is_empty()).filter(|_| !bypasses(store)).map(|def| def.name.clone())
}

/// Refuses the statements that work on a whole table or database.
pub(crate) fn check_statement(store: &dyn Store, statement: &Statement) -> Result<()> {
    let all = |tables: &[String], what: &str| tables.iter().try_for_each(|table| check_unrestricted(store, table, what));
    let whole = |database: &str, what: &str| restricted_table(store, database).map_or(Ok(()), |table| Err(refusal(&table, what)));
    match statement {
        Statement::DropTable { names, .. }
        | Statement::DropTableCascade { names, .. }
        | Statement::Recycle(Recycle::DropTables { names, .. }) => all(names, "DROP TABLE"),
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } if table.or_replace => {
            check_unrestricted(store, &table.name, "replacing it")
        }
        Statement::Truncate { table } => check_unrestricted(store, table, "TRUNCATE"),
        Statement::Alter(alter) | Statement::AlterKeys(alter, _) => check_unrestricted(store, &alter.table, "ALTER TABLE"),
        Statement::RenameTables(pairs) => pairs.iter().try_for_each(|(from, _)| check_unrestricted(store, from, "RENAME TABLE")),
        Statement::Optimize { table, .. } => check_unrestricted(store, table, "OPTIMIZE TABLE"),
        Statement::CheckTable { tables } => all(tables, "CHECK TABLE"),
        Statement::ShowMergeStatus { table: Some(table) } => check_unrestricted(store, table, "SHOW COLUMNAR MERGE STATUS"),
        Statement::Admin(AdminCommand::DropDatabase { name, .. }) | Statement::Recycle(Recycle::DropDatabase { name, .. }) => {
            whole(name, "DROP DATABASE")
        }
        Statement::Admin(AdminCommand::Partitions { database }) => {
            whole(if database.is_empty() { store.database_name() } else { database }, "SHOW PARTITIONS")
        }
        _ => Ok(()),
    }
}
