//! Routes a statement: resolves temporary names, checks privileges, and calls the module that runs it.

use std::borrow::Cow;
use std::time::Duration;

use stoa_admin::AdminCommand;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_files::Cancel;
use stoa_plan::names::TableName;
use stoa_sql::{Alter, AlterTable, Statement};

use super::{Dispatcher, describe, explain, show};
use crate::consumer::Out;
use crate::ddl::drop::{Disposal, drop_cascade, drop_tables, truncate};
use crate::ddl::indexes::{self, DropTarget, follows_mysql, warned};
use crate::ddl::{
    alter, catalog_databases, check_table, create, definition, materialized_views, optimize, recycle, sequences, temporary, views,
};
use crate::names::Namespace;
use crate::names::catalog_tables::may_use_catalogs;
use crate::names::files::or_cancelled;
use crate::sessions::Sessions;
use crate::sessions::report::KillScope;
use crate::transaction::{implicit_commit, open};
use crate::visible;
use crate::writes::{copy, run};
use crate::{Error, Outcome, Result};

impl Dispatcher {
    /// Warns if a database gets another collation than the one that the statement names.
    fn warn_of_substitute(&self, statement: &Statement) {
        if let Statement::Admin(command) = statement
            && let AdminCommand::CreateCollatedDatabase { collation, .. } | AdminCommand::SetCollation { collation, .. } = command
            && let Some(warning) = stoa_plan::Collation::substitution_warning(collation)
        {
            self.cx().diagnostics.warn(warning);
        }
    }

    /// Runs a statement with the names that temporary tables of the session have in the store.
    pub(super) fn dispatch(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if self.cached.is_none() && self.names().catalog_tables.is_none() && may_use_catalogs(statement) {
            return self.scoped(Namespace::begin_catalog_tables).dispatch(statement, text, cancel, progress, out);
        }
        if let Some((resolved, statement)) = self.queries().resolve_targets(statement)? {
            return self.scoped(|names| *names = resolved).dispatch(&statement, text, cancel, progress, out);
        }
        self.ddl().check_view_sources(statement)?;
        self.cx().diagnostics.set_affected_rows(None);
        self.names().authorizer().check_internal_names(statement, text)?;
        self.ddl().check_pipeline_names(statement)?;
        if let Some(message) = self.ddl().drop_temporary_views(statement)? {
            return out.send(Outcome::Done(message));
        }
        if let Statement::Alter(alter) = statement
            && self.names().temporary.view(self.store().database_name(), &alter.table).is_some()
            && let Some(notice) = indexes::skip_on_view(self.queries(), alter)
        {
            return out.send(Outcome::Done(notice));
        }
        let Some((resolved, renamed)) = self.ddl().with_temporary(statement)? else {
            return self.dispatch_named(statement, text, cancel, progress, out);
        };
        let text = self.ddl().with_internal_names(statement, &resolved, text)?;
        self.dispatch_named(&resolved, &text, cancel, progress, out)?;
        self.ddl().note_temporary(renamed);
        Ok(())
    }

    /// The checks that precede any effect of a statement, such as an implicit commit.
    fn check_allowed(&self, statement: &Statement) -> Result<()> {
        if let Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } = statement {
            definition::check_ignored(self.writes(), table)?;
        }
        self.queries().check_privileges(statement)?;
        self.ddl().check_mirrors_remain(statement)?;
        // The target of a cached statement is a stored table.
        if self.cached.is_some() { Ok(()) } else { catalog_databases::check_targets(self.store(), statement) }
    }

    /// Runs a statement whose temporary tables have their internal names.
    fn dispatch_named(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        self.check_allowed(statement)?;
        if self.skip_dependent_view(statement)? {
            return out.send(Outcome::Done(String::new()));
        }
        let _intent = self.transactions().statement_intent(statement, cancel)?;
        self.transactions().admit(statement, cancel)?;
        self.warn_of_substitute(statement);
        if let Statement::Truncate { table } = statement
            && !self.transactions().ddl_commits()
            && self.transactions().open.lock().is_some()
        {
            // As a part of a transaction it can be rolled back.
            return self.transactions().with_fresh_catalog(|| out.send(run::delete_all(self.writes(), table, cancel)?));
        }
        if let Statement::Copy(load @ stoa_sql::Copy::From(_)) = statement {
            // Only its text has its dialect.
            let load = || copy::copy(self.writes(), load, stoa_sql::Source::of(text).dialect(), cancel);
            return out.send(with_visible_names(Outcome::Done(self.transactions().with_fresh_catalog(load)?)));
        }
        if !statement.changes_catalog() {
            return self.transactions().with_fresh_catalog(|| self.execute(statement, cancel, progress, &mut *out));
        }
        if self.transactions().open.lock().is_some()
            && !temporary::is_temporary_ddl(statement)
            && !indexes::is_index_ddl(self.queries(), statement)
        {
            let with_note = implicit_commit::noted(self.transactions());
            let mut noted = |outcome| out.send(with_note(outcome));
            let define = || self.dispatch_named(statement, text, cancel, progress, &mut Out::new(&mut noted));
            return implicit_commit::between(self.transactions(), statement, cancel, define);
        }
        if matches!(statement, Statement::CreateTableAs { .. }) && temporary::is_temporary_ddl(statement) {
            // The table is filled outside the transaction. A snapshot taken by its query would show it empty.
            self.transactions().take_snapshot(cancel)?;
        }
        if let Statement::Archive(_) = statement {
            return self.execute(statement, cancel, progress, out);
        }
        if let Statement::Admin(_) | Statement::WithUsers(_) | Statement::Accounts(_) | Statement::CatalogDatabase(_) = statement
        {
            return match self.forward_administration(statement, text, cancel)? {
                Some(outcome) => out.send(outcome),
                None => self.execute(statement, cancel, progress, out),
            };
        }
        let (outcome, changed) = match self.ddl().forward_as_text(statement, text, cancel)? {
            Some(forwarded) => forwarded,
            None => match self.run_ddl(statement, cancel, |session| session.execute(statement, cancel, progress, out)) {
                Ok(()) => return Ok(()),
                Err(error) => self.ddl().forward_for_files(&error, statement, text, cancel)?.ok_or(error)?,
            },
        };
        self.cx().diagnostics.set_affected_rows(changed);
        out.send(outcome)
    }

    /// Runs a statement on the store that can change the catalog.
    pub(super) fn run_ddl<T>(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        run: impl FnOnce(&Dispatcher) -> Result<T>,
    ) -> Result<T> {
        let Some(store) = self.store().begin_ddl(cancel)? else { return run(self) };
        let session = Dispatcher { used: Default::default(), ..self.scoped(|names| names.cx.store = store) };
        // The first check may have missed a revocation.
        session.queries().check_privileges(statement)?;
        let result = run(&session);
        if result.as_ref().is_err_and(|error| error.cause() == Cause::NoTable) {
            // Staged tables are dropped when their statement loses its locks. That is the error to report.
            session.store().lock_names(&[], cancel)?;
        }
        result
    }

    pub(crate) fn execute(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if let Some(cached) = &self.cached {
            return self.invoke(cached, cancel, progress, out);
        }
        if let Some(parts) = stoa_sql::internal::parts_of(statement, &[])? {
            return self.run_with_changes((statement, &parts), cancel, progress, out);
        }
        if self.execute_with_files(statement, cancel, progress, out)? {
            return Ok(());
        }
        let as_mysql = if self.cx().client.mysql { show::of_mysql(statement) } else { None };
        let statement = as_mysql.as_ref().unwrap_or(statement);
        let numbered = statement.with_sequence_values(&mut |call| self.writes().numbering().number(call, cancel))?;
        let statement = numbered.as_ref().unwrap_or(statement);
        let ran = self.queries().check_safe_update(statement).and_then(|()| {
            let _sequences = self.writes().sequence_scope(statement, cancel);
            self.execute_by_kind(statement, cancel, progress, out)
        });
        // If files are open already, the loop that has opened them starts again.
        if ran.is_err() && self.names().files.streamed.is_none() && self.names().lacks_catalog_files() {
            return self.execute(statement, cancel, progress, out);
        }
        ran
    }

    fn execute_by_kind(&self, statement: &Statement, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        let (store, writes, done) = (self.store(), self.writes(), |message: String| Ok(Outcome::Done(message)));
        let outcome = match statement {
            Statement::Query(query) => {
                return self.invoke(&self.queries().compile_query(statement, query)?, cancel, progress, out);
            }
            Statement::Explain { query, analyze, json } => explain::run(writes, query, (*analyze, *json), cancel),
            Statement::CreateTable(table) => done(create::create_table(writes, table, cancel)?),
            Statement::CreateTableAs { table, query } => done(create::create_table_as(writes, table, query, cancel)?),
            Statement::DropTable { names, if_exists } => done(drop_tables(store, names, *if_exists, Disposal::Recycle, cancel)?),
            Statement::DropTableCascade { names, if_exists, purge } => {
                done(drop_cascade(store, names, *if_exists, *purge, cancel)?)
            }
            Statement::MaterializedView(statement) => done(materialized_views::run(writes, statement, cancel)?),
            Statement::RowPolicy(statement) => crate::ddl::row_policies::run(writes, statement, cancel),
            Statement::Function(statement) => self.run_function_statement(statement, cancel),
            Statement::Accounts(statement) => self.run_about_accounts(statement, cancel),
            Statement::Recycle(statement) => recycle::run(writes, statement, cancel),
            Statement::Pipeline(statement) => self.run_pipeline_statement(statement, cancel),
            Statement::Mirror(statement) => self.run_mirror_statement(statement, cancel),
            Statement::SkipPipelineFile { name, file } => self.skip_pipeline_file(name, file, cancel),
            Statement::DropTemporaryTable { .. } => return self.dispatch(statement, "", cancel, progress, out),
            Statement::DropIndex { names, table, if_exists } => {
                done(self.drop_indexes((names, table.as_deref(), *if_exists), cancel, progress)?)
            }
            Statement::RenameTables(pairs) => done(alter::rename_tables(writes, pairs, cancel)?),
            Statement::CreateView { name, if_not_exists: true, .. } if store.view(name).is_some() => {
                done(format!("view {name} already exists, skipping"))
            }
            Statement::CreateView { name, or_replace, query, .. } => done(views::create_view(writes, name, query, *or_replace)?),
            Statement::CreateTemporaryView { name, or_replace, if_not_exists, query } => {
                done(self.ddl().create_temporary_view(name, query, *or_replace, *if_not_exists)?)
            }
            Statement::DropView { names, if_exists } => done(views::drop_views(writes, names, *if_exists)?),
            Statement::CreateSequence(sequence) => done(sequences::create_statement(writes, sequence)?),
            Statement::DropSequence { names, if_exists } => done(sequences::drop_statement(writes, names, *if_exists)?),
            Statement::ShowTables => describe::show_tables(self.queries()),
            Statement::Show(show) => return show::run(self.queries(), show, cancel, progress, out),
            Statement::Use { database } => self.use_database(database).and_then(|()| done(format!("database is {database}"))),
            Statement::Describe { name } => describe::describe(self.queries(), name),
            Statement::DescribeFile(file) => describe::describe_file(self.queries(), file),
            Statement::DescribeQuery(query) => describe::describe_query(self.queries(), query),
            Statement::Copy(copy) => done(copy::copy(writes, copy, self.cx().client_dialect(), cancel)?),
            Statement::Admin(command) => self.run_command(command, cancel, progress),
            Statement::WithUsers(command) => self.administer_with_users(command, cancel, progress),
            Statement::CatalogDatabase(statement) => done(catalog_databases::create(writes, statement, cancel)?),
            Statement::Archive(statement) => self.run_archive_statement(statement, cancel, progress),
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_) => {
                return self.invoke(&run::invocation(writes, statement)?, cancel, progress, out);
            }
            Statement::Begin { .. } | Statement::BeginIsolated { .. } => {
                done(open::statement(self.transactions(), statement, cancel)?)
            }
            Statement::Commit | Statement::Rollback => done(self.transactions().complete_transaction(statement, cancel)?),
            Statement::Savepoint(savepoint) => done(open::savepoint(self.transactions(), savepoint)?),
            Statement::Truncate { table } => done(truncate(writes, table, cancel)?),
            Statement::Optimize { table, how } => done(optimize::run(self.queries(), table, *how, cancel)?),
            Statement::CheckTable { tables } => check_table::run(self.queries(), tables, cancel),
            Statement::ShowMergeStatus { table } => describe::show_merge_status(self.queries(), table.as_deref()),
            Statement::Alter(alter) => done(alter::alter_table(writes, alter, &Default::default(), cancel)?),
            Statement::AlterKeys(alter, keys) => done(alter::alter_table(writes, alter, keys, cancel)?),
            Statement::Settings(statement) => done(self.change_settings(statement, cancel)?),
            Statement::SetTimeZone { zone } => done(self.set_time_zone(zone)?),
            Statement::Session(of_session) => return self.run_of_session(of_session, cancel, progress, out),
            Statement::Kill { id, connection } => done(self.kill(*id, *connection, cancel)?),
            Statement::LeaveOut { offline } => done(store.deployment().leave_out(*offline)?),
        };
        out.send(with_visible_names(outcome?))
    }

    #[cfg(feature = "backup")]
    fn run_command(&self, command: &AdminCommand, cancel: &CancelToken, progress: &Progress) -> Result<Outcome> {
        crate::ddl::restore::administer(self.writes(), &self.cx().file_access().confine(command)?, progress, cancel)
    }

    #[cfg(not(feature = "backup"))]
    fn run_command(&self, command: &AdminCommand, cancel: &CancelToken, _: &Progress) -> Result<Outcome> {
        self.store().administer(&self.cx().file_access().confine(command)?, cancel)
    }

    #[cfg(not(feature = "backup"))]
    #[expect(clippy::unused_self)]
    fn run_archive_statement(&self, _: &stoa_sql::internal::ArchiveStatement, _: &CancelToken, _: &Progress) -> Result<Outcome> {
        Err(Error::no_backups())
    }

    fn administer_with_users(&self, command: &AdminCommand, cancel: &CancelToken, progress: &Progress) -> Result<Outcome> {
        self.store().administer_backups(&self.cx().file_access().confine(command)?, true, progress, cancel)
    }

    fn set_time_zone(&self, zone: &str) -> Result<String> {
        self.cx().variables.set_time_zone(zone).map(|()| format!("time zone is {zone}"))
    }

    fn kill(&self, id: u64, connection: bool, cancel: &CancelToken) -> Result<String> {
        Sessions::of(self.store()).run_kill(id, if connection { KillScope::Connection } else { KillScope::ById }, cancel)
    }

    /// Runs a statement in which files are tables; false if there are none. Unless it has handed on rows, it runs again:
    /// - with further tables of catalogs, if a plan scans some that are not open;
    /// - with other types, if a row does not fit those that others of its file have;
    /// - without the bounds from Parquet footers, if a value contradicts them;
    /// - with files that are read here, if leaves have failed that were to read them.
    fn execute_with_files(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<bool> {
        let Some((statement, tables)) = self.queries().file_tables(statement)? else { return Ok(false) };
        let (mut has_delivered, mut mismatch, mut on_leaves, mut with_claims) = (false, None, true, true);
        loop {
            let files = self.names().open_files(&tables, cancel)?;
            let files = if on_leaves { files.shared_by(self.store(), &Cancel(cancel.flag().clone())) } else { files.read_here() };
            if with_claims {
                files.allow_claims();
            }
            let session = self.scoped(|names| names.files = files);
            let mut each = |outcome| {
                has_delivered = true;
                out.send(outcome)
            };
            let ran = session.execute(&statement, cancel, progress, &mut Out::new(&mut each));
            match ran {
                Ok(()) => return Ok(true),
                Err(_) if !has_delivered && session.names().lacks_catalog_files() => {}
                Err(_) if !has_delivered && session.names().files.have_wrong_claims() => with_claims = false,
                Err(error) if !has_delivered && session.names().files.may_have_failed_on_leaves(&error) => {
                    tracing::info!(%error, "leaves could not read the files: reading them on the coordinator");
                    on_leaves = false;
                }
                Err(error) if has_delivered || !session.names().files.are_outdated() => {
                    return Err(or_cancelled(session.names().files.explained(error, mismatch), cancel));
                }
                Err(error) => mismatch = Some(error),
            }
            cancel.check()?;
        }
    }

    /// DROP INDEX. A missing index is a notice, because earlier releases accepted CREATE INDEX without recording it.
    fn drop_indexes(
        &self,
        (names, table, if_exists): (&[String], Option<&str>, bool),
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<String> {
        let deployment = self.store().deployment();
        deployment.catch_up(deployment.version());
        let mut messages = vec![];
        for name in names.iter().map(|name| TableName::decode(name)) {
            let (target, name) = (self.ddl().drop_target(&name, table)?, name.table);
            let table = match target {
                DropTarget::Table(table) => table,
                DropTarget::Missing if !if_exists && follows_mysql(self.queries()) => {
                    table.map(|table| self.names().described(table)).transpose()?;
                    return Err(Error::Known(Cause::NoIndex, format!("index '{name}' does not exist")));
                }
                DropTarget::Missing => {
                    let notice = format!("index '{name}' does not exist, skipping");
                    messages.push(if if_exists { notice } else { warned(self.queries(), notice) });
                    continue;
                }
                DropTarget::Kept(why) => {
                    messages.push(warned(self.queries(), format!("index '{name}' was not dropped: {why}")));
                    continue;
                }
            };
            let text = self.store().text_forwarder().map(|leader| leader.drop_index_text(&table, name)).unwrap_or_default();
            let alter = Alter::of(table.clone(), AlterTable::IfNeeded(Box::new(AlterTable::DropIndex(name.to_owned()))));
            let mut report = |outcome| {
                if let Outcome::Done(message) = outcome {
                    messages.push(message);
                }
                Ok(())
            };
            self.dispatch(&Statement::Alter(alter), &text, cancel, progress, &mut Out::new(&mut report))?;
        }
        Ok(messages.join("; "))
    }

    /// The session for a statement with this `MAX_EXECUTION_TIME` hint.
    pub(super) fn hinted(&self, hint: Option<Duration>) -> Cow<'_, Dispatcher> {
        if hint.is_none() { Cow::Borrowed(self) } else { Cow::Owned(self.scoped(|names| names.cx.hint = hint)) }
    }
}

pub(super) fn with_visible_names(outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::Done(message) => Outcome::Done(visible::visible(&message)),
        Outcome::Plan(text) => Outcome::Plan(visible::visible(&text)),
        outcome => outcome,
    }
}
