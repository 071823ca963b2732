//! Accounts and privilege checks, for clusters and data directories alike. The binder checks the tables and columns that a statement reads.

pub(crate) mod account;
pub(crate) mod audit;
pub(crate) mod changes;
pub(crate) mod context;
pub(crate) mod directory;
pub(crate) mod identity;
pub(crate) mod listing;
pub(crate) mod login;
pub(crate) mod passwords;
mod pipelines;
pub(crate) mod principal;
pub(crate) mod requirements;
pub(crate) mod row_policies;
pub(crate) mod statements;

use std::collections::BTreeSet;

use stoa_catalog::{Privilege, Scope};
use stoa_exec::Progress;
use stoa_plan::Query;
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::Key;
use stoa_sql::Statement;
use stoa_sql::internal::function_name;

use self::account::Account;
use crate::lake_catalogs::scanned_table;
use crate::{Error, Result, Store};

/// The user that every data directory has.
pub(crate) const ROOT: &str = "root";

/// The columns on which a user has SELECT, INSERT or UPDATE, in lower case; `None`: all. Lists and messages name no others.
#[derive(Default)]
pub(crate) struct ListedColumns(Option<BTreeSet<String>>);

impl ListedColumns {
    /// Expressions are shown only then, because they may name any column.
    pub fn has_all(&self) -> bool {
        self.0.is_none()
    }

    pub fn has(&self, column: &str) -> bool {
        self.0.as_ref().is_none_or(|listed| listed.contains(&column.to_lowercase()))
    }

    pub fn has_each(&self, columns: &[String]) -> bool {
        columns.iter().all(|column| self.has(column))
    }

    /// A key is shown as a whole or not at all. Its name is often made of its columns.
    pub fn has_key(&self, key: &Key) -> bool {
        key.parts.iter().all(|part| part.column().map_or(self.has_all(), |column| self.has(column)))
    }
}

/// Checks what the user of a store may do.
pub(crate) struct Authorizer<'a> {
    pub store: &'a dyn Store,
}

impl Authorizer<'_> {
    /// Checks that the account that opened the session still exists.
    pub(crate) fn check_login(&self) -> Result<()> {
        self.store.deployment().check_login()
    }

    /// Checks that the user may read a stored table or view, or call a function.
    pub(crate) fn check_read(&self, name: &str) -> Result<()> {
        match (self.store.deployment().check_read(name), function_name(name)) {
            (Err(Error::Denied(_)), Some(own)) if self.check_login().is_ok() => {
                let function = format!("{}.{own}", TableName::decode(name).database_or(self.store.database_name()));
                let user = self.store.deployment().user_name();
                let way_out = format!("GRANT EXECUTE ON FUNCTION {function} TO '{user}'");
                Err(Error::Denied(format!(
                    "permission denied: user '{user}' may not use EXECUTE on function {function}; run {way_out}"
                )))
            }
            (checked, _) => checked,
        }
    }

    /// The columns of a stored table that the user may read, in lower case; `None`: the whole table.
    pub(crate) fn readable_columns(&self, table: &str) -> Option<Vec<String>> {
        self.store.deployment().auth_context()?.readable_columns(table)
    }

    /// Whether the user lacks SELECT on a table, or without a name on any.
    pub(crate) fn hides(&self, table: Option<&str>) -> bool {
        self.store.deployment().auth_context().is_some_and(|auth| match table {
            Some(table) => auth.readable_columns(table).is_some(),
            None => !auth.may(Privilege::Select, &Scope::Everywhere),
        })
    }

    /// The columns of a table or view whose names the user may know.
    pub(crate) fn listed_columns(&self, table: &str) -> ListedColumns {
        ListedColumns(self.store.deployment().auth_context().and_then(|auth| auth.listed_columns(table)))
    }

    /// Checks that the user may lock rows of a table.
    pub(crate) fn check_lock(&self, table: &str) -> Result<()> {
        self.store.deployment().check_lock(table)
    }

    /// Checks a statement as the client wrote it, before temporary tables get their internal names.
    pub(crate) fn check_internal_names(&self, statement: &Statement, text: &str) -> Result<()> {
        let has_names = statement.changes_catalog() || matches!(statement, Statement::DropIndex { .. });
        if has_names { self.store.deployment().check_internal_names(text) } else { Ok(()) }
    }

    /// Checks that the user may see the plan, estimates and counters of a query. They describe the rows that its views and row
    /// policies hide too.
    pub(crate) fn check_inspection(&self, query: &Query) -> Result<()> {
        let deployment = self.store.deployment();
        if !deployment.has_accounts() {
            return Ok(());
        }
        query
            .scans()
            .into_iter()
            .filter_map(|scan| scanned_table(&scan.table))
            .try_for_each(|name| deployment.check_read(&name))?;
        // Files and system tables are opened with the privileges of the session, even in a view.
        let mut stored = query.scans().into_iter().filter(|scan| !scan.is_external() && !scan.is_on_leaves());
        stored.try_for_each(|scan| {
            deployment.check_read(&scan.table)?;
            row_policies::check_unrestricted(self.store, &scan.table, "showing plans and counters")
        })
    }

    /// The progress that queries report to. Nobody follows it unless they pass [`Authorizer::check_inspection`].
    pub(crate) fn visible_progress<'q>(&self, queries: impl IntoIterator<Item = &'q Query>, progress: &Progress) -> Progress {
        if queries.into_iter().all(|query| self.check_inspection(query).is_ok()) { progress.clone() } else { progress.hidden() }
    }
}
