//! Routes a statement: resolves temporary names, checks privileges, forwards DDL to the leader, and calls the module that runs it.

use stoa_exec::{CancelToken, Progress};
use stoa_sql::Statement;

use super::{
    Out, Outcome, Session, alter, check_table, create, databases, ddl, explain, files, for_update, indexes, insert,
    materialized_views, merge, open, optimize, recycle, sequences, show, temporary, write,
};
use crate::{Error, Result};

/// Why a data directory does not skip partitions.
const ALL_THERE: &str = "partial results require a cluster, not a data directory";

impl Session {
    /// Runs a statement with the names that temporary tables of the session have in the store.
    pub(super) fn dispatch(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if let Some((session, statement)) = self.resolve_targets(statement)? {
            return session.dispatch(&statement, text, cancel, progress, out);
        }
        self.check_view_sources(statement)?;
        self.set_affected_rows(None);
        self.check_internal_names(statement, text)?;
        self.check_pipeline_names(statement)?;
        if let Some(message) = self.drop_temporary_views(statement)? {
            return out.send(Outcome::Done(message));
        }
        if let Statement::Alter(alter) = statement
            && self.temporary.view(self.store.database_name(), &alter.table).is_some()
            && let Some(notice) = indexes::skip_on_view(self, alter)
        {
            return out.send(Outcome::Done(notice));
        }
        let Some((statement, text, renamed)) = self.with_temporary(statement, text)? else {
            return self.dispatch_named(statement, text, cancel, progress, out);
        };
        self.dispatch_named(&statement, &text, cancel, progress, out)?;
        self.note_temporary(renamed);
        Ok(())
    }

    /// Runs a statement here, or on the leader if it changes the catalog of a cluster.
    fn dispatch_named(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if let Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } = statement {
            ddl::check_ignored(self, table)?;
        }
        self.check_privileges(statement)?;
        if self.skip_dependent_view(statement)? {
            return out.send(Outcome::Done(String::new()));
        }
        let _intent = self.statement_intent(statement, cancel)?;
        self.admit(statement, cancel)?;
        if let Statement::Truncate { table } = statement
            && !self.ddl_commits()
            && self.open.lock().is_some()
        {
            // As a part of a transaction it can be rolled back.
            return self.with_fresh_catalog(|| out.send(write::delete_all(self, table, cancel)?));
        }
        if !statement.changes_catalog() {
            return self.with_fresh_catalog(|| self.execute(statement, cancel, progress, &mut *out));
        }
        if self.open.lock().is_some() && !temporary::is_temporary_ddl(statement) && !indexes::is_index_ddl(self, statement) {
            let with_note = open::noted(self);
            let mut noted = |outcome| out.send(with_note(outcome));
            let define = || self.dispatch_named(statement, text, cancel, progress, &mut Out::new(&mut noted));
            return open::between(self, statement, cancel, define);
        }
        if matches!(statement, Statement::CreateTableAs { .. }) && temporary::is_temporary_ddl(statement) {
            // The table is filled outside the transaction. A snapshot taken by its query would show it empty.
            self.take_snapshot(cancel)?;
        }
        match self.run_on_leader(statement, text, cancel)? {
            Some((outcome, changed)) => {
                self.set_affected_rows(changed);
                out.send(outcome)
            }
            None => self.execute(statement, cancel, progress, out),
        }
    }

    pub(super) fn execute(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if let Some(parts) = stoa_sql::with_changes(statement)? {
            return self.run_with_changes(&parts, cancel, progress, out);
        }
        if self.execute_with_files(statement, cancel, progress, out)? {
            return Ok(());
        }
        let as_mysql = if self.mysql { show::of_mysql(statement) } else { None };
        let statement = as_mysql.as_ref().unwrap_or(statement);
        let numbered = statement.with_numbers(&mut |call| self.number(call, cancel))?;
        let statement = numbered.as_ref().unwrap_or(statement);
        self.check_safe_update(statement)?;
        let _sequences = self.sequence_scope(statement, cancel);
        self.execute_by_kind(statement, cancel, progress, out)
    }

    fn execute_by_kind(&self, statement: &Statement, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        let done = |message: String| Ok(Outcome::Done(message));
        let outcome = match statement {
            Statement::Query(query) if query.locks_rows() => for_update::run(self, query, cancel),
            Statement::Query(query) => return self.run_uncached(query, cancel, progress, out),
            Statement::Explain { query, analyze, json } => explain::run(self, query, (*analyze, *json), cancel),
            Statement::CreateTable(table) => done(create::create_table(self, table, cancel)?),
            Statement::CreateTableAs { table, query } => done(create::create_table_as(self, table, query, cancel)?),
            Statement::DropTable { names, if_exists } => {
                done(ddl::drop_tables(&*self.store, names, *if_exists, ddl::Disposal::Recycle, cancel)?)
            }
            Statement::DropTableCascade { names, if_exists, purge } => {
                done(ddl::drop_cascade(&*self.store, names, *if_exists, *purge, cancel)?)
            }
            Statement::MaterializedView(statement) => done(materialized_views::run(self, statement, cancel)?),
            Statement::Recycle(statement) => recycle::run(self, statement, cancel),
            Statement::Pipeline(statement) => self.run_pipeline_statement(statement, cancel),
            Statement::DropTemporaryTable { .. } => return self.dispatch(statement, "", cancel, progress, out),
            Statement::DropIndex { names, table, if_exists } => {
                done(self.drop_indexes((names, table.as_deref(), *if_exists), cancel, progress)?)
            }
            Statement::RenameTables(pairs) => done(alter::rename_tables(self, pairs, cancel)?),
            Statement::CreateView { name, if_not_exists: true, .. } if self.store.view(name).is_some() => {
                done(format!("view {name} already exists, skipping"))
            }
            Statement::CreateView { name, or_replace, query, .. } => done(ddl::create_view(self, name, query, *or_replace)?),
            Statement::CreateTemporaryView { name, or_replace, if_not_exists, query } => {
                done(self.create_temporary_view(name, query, *or_replace, *if_not_exists)?)
            }
            Statement::DropView { names, if_exists } => done(ddl::drop_views(self, names, *if_exists)?),
            Statement::CreateSequence(sequence) => done(sequences::create_statement(self, sequence)?),
            Statement::DropSequence { names, if_exists } => done(sequences::drop_statement(self, names, *if_exists)?),
            Statement::Insert(insert) => insert::insert(self, insert, cancel),
            Statement::ShowTables => ddl::show_tables(self),
            Statement::Show(show) => return show::run(self, show, cancel, progress, out),
            Statement::Use { database } => self.use_database(database).and_then(|()| done(format!("database is {database}"))),
            Statement::Describe { name } => ddl::describe(self, name),
            Statement::DescribeFile(file) => files::describe(self, file),
            Statement::DescribeQuery(query) => ddl::describe_query(self, query),
            Statement::Copy(copy) => done(files::copy(self, copy, cancel)?),
            #[cfg(feature = "backup")]
            Statement::Admin(command) => super::restore::administer(self, &self.access.confine(command)?, cancel),
            #[cfg(not(feature = "backup"))]
            Statement::Admin(command) => self.store.administer(&self.access.confine(command)?, cancel),
            Statement::Update(update) => write::update(self, update, cancel),
            Statement::Delete(delete) => write::delete(self, delete, cancel),
            Statement::Merge(merge) => merge::merge(self, merge, cancel),
            Statement::Begin { .. } | Statement::BeginIsolated { .. } => done(open::statement(self, statement, cancel)?),
            Statement::Commit | Statement::Rollback => done(self.complete_transaction(statement, cancel)?),
            Statement::Savepoint(savepoint) => done(open::savepoint(self, savepoint)?),
            Statement::Truncate { table } => done(ddl::truncate(self, table, cancel)?),
            Statement::Optimize { table, how } => done(optimize::run(self, table, *how, cancel)?),
            Statement::CheckTable { tables } => check_table::run(self, tables, cancel),
            Statement::ShowMergeStatus { table } => ddl::show_merge_status(self, table.as_deref()),
            Statement::Alter(alter) => done(alter::alter_table(self, alter, cancel)?),
            Statement::SetTimeZone { zone } => self.set_time_zone(zone).and_then(|()| done(format!("time zone is {zone}"))),
            Statement::Session(of_session) => return self.run_of_session(of_session, cancel, progress, out),
            Statement::LeaveOut { offline } => match self.store.cluster() {
                Some(cluster) => done(cluster.leave_out(*offline)?),
                None => Err(Error::Invalid(ALL_THERE.to_owned())),
            },
        };
        out.send(with_visible_names(outcome?))
    }
}

fn with_visible_names(outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::Done(message) => Outcome::Done(databases::visible(&message)),
        Outcome::Plan(text) => Outcome::Plan(databases::visible(&text)),
        outcome => outcome,
    }
}
