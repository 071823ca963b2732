//! Privilege checks. Only clusters have users; the binder checks the tables that a statement reads.

pub(crate) mod account;
pub(crate) mod requirements;
pub(crate) mod row_policies;

use stoa_exec::Progress;
use stoa_plan::Query;
use stoa_sql::Statement;

use crate::{Result, Store};

/// Checks what the user of a store may do.
pub(crate) struct Authorizer<'a> {
    pub store: &'a dyn Store,
}

impl Authorizer<'_> {
    /// Checks that the account that opened the session still exists.
    pub(crate) fn check_login(&self) -> Result<()> {
        self.store.deployment().check_login()
    }

    /// Checks that the user may read a stored table or view.
    pub(crate) fn check_read(&self, name: &str) -> Result<()> {
        self.store.deployment().check_read(name)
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
