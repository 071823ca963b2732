//! Privilege checks that depend on the session. Only clusters have users; the binder checks the tables that a statement reads.

use stoa_exec::Progress;
use stoa_plan::Query;
use stoa_sql::{Copy, CopyFrom, CreateTable, Delete, Insert, Merge, Show, Statement, Update};

use super::Session;
use crate::{Result, SequenceAccess};

impl Session {
    /// Checks that the account that opened the session still exists.
    ///
    /// # Errors
    /// If it was dropped, even if another user has its name now.
    pub fn check_login(&self) -> Result<()> {
        self.store.cluster().map_or(Ok(()), crate::ClusterStore::check_login)
    }

    /// Checks a statement as the client wrote it, before temporary tables get their internal names.
    pub(super) fn check_internal_names(&self, statement: &Statement, text: &str) -> Result<()> {
        let cluster = self.store.cluster().filter(|_| statement.changes_catalog());
        cluster.map_or(Ok(()), |cluster| cluster.check_internal_names(text))
    }

    /// Checks the privileges on the objects that a statement changes or describes.
    pub(super) fn check_privileges(&self, statement: &Statement) -> Result<()> {
        let Some(cluster) = self.store.cluster() else { return Ok(()) };
        if !self.temporary.is_used() {
            return self.with_fresh_catalog(|| cluster.check(statement));
        }
        let database = self.store.database_name();
        cluster.set_temporary_tables(self.temporary.names(database).into_iter().map(|(_, internal)| internal).collect());
        let mut resolved = statement.clone();
        for name in resolved_at_execution(&mut resolved) {
            if let Some(internal) = self.sources().name(database, name) {
                *name = internal;
            }
        }
        self.with_fresh_catalog(|| cluster.check(&resolved))
    }

    /// Checks that the user may see the plan, estimates and counters of a query. They describe the rows that its views hide too.
    pub(super) fn check_inspection(&self, query: &Query) -> Result<()> {
        let Some(cluster) = self.store.cluster() else { return Ok(()) };
        // Files and system tables are opened with the privileges of the session, even in a view.
        let mut stored = query.scans().into_iter().filter(|scan| !scan.is_external() && !scan.is_on_leaves());
        stored.try_for_each(|scan| cluster.check_read(&scan.table))
    }

    /// The progress that queries report to. Nobody follows it unless they pass [`Session::check_inspection`].
    pub(super) fn visible_progress<'q>(&self, queries: impl IntoIterator<Item = &'q Query>, progress: &Progress) -> Progress {
        if queries.into_iter().all(|query| self.check_inspection(query).is_ok()) { progress.clone() } else { Progress::default() }
    }

    /// Checks an explicit call of `nextval` or `setval`.
    pub(super) fn check_sequence(&self, name: &str, access: SequenceAccess) -> Result<()> {
        self.check_writable(name)?;
        self.store.cluster().map_or(Ok(()), |cluster| cluster.check_sequence(name, access))
    }
}

/// The table names that execution looks up among the temporary tables first. All other names are checked as written.
fn resolved_at_execution(statement: &mut Statement) -> Vec<&mut String> {
    match statement {
        Statement::Insert(Insert { table, .. })
        | Statement::Update(Update { table, .. })
        | Statement::Delete(Delete { table, .. })
        | Statement::Merge(Merge { table, .. })
        | Statement::Copy(Copy::From(CopyFrom { table, .. }))
        | Statement::Show(Show { table: Some(table), .. })
        | Statement::DropIndex { table: Some(table), .. }
        | Statement::Describe { name: table } => vec![table],
        Statement::CreateTable(CreateTable { like: Some(like), .. }) => vec![&mut like.table],
        Statement::CheckTable { tables } => tables.iter_mut().collect(),
        _ => vec![],
    }
}
