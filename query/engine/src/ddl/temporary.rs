//! DDL on temporary tables and views: gives tables their internal names, and records the outcome in the session.

use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::{MaterializedViewStatement, OfSession, QueryText, Recycle, Statement};

use super::Ddl;
use super::drop::{Disposal, drop_tables};
use crate::names::Namespace;
use crate::names::temporary::{is_temporary, no_table};
use crate::{Error, Result, Store};

impl Ddl<'_> {
    /// Refuses a CREATE VIEW that reads temporary or given tables. Other sessions do not know these.
    pub(crate) fn check_view_sources(&self, statement: &Statement) -> Result<()> {
        let (Statement::CreateView { query, .. } | Statement::MaterializedView(MaterializedViewStatement::Create { query, .. })) =
            statement
        else {
            return Ok(());
        };
        if !self.writes.names().temporary.is_used() && self.writes.names().files.given.is_empty() {
            return Ok(());
        }
        self.writes.transactions().with_fresh_catalog(|| {
            let with_files = self.writes.queries().with_file_tables(statement)?;
            let queries = with_files.as_ref().map_or(self.writes.queries(), |(queries, _)| queries);
            Ok(stoa_sql::check_stored_view(query, &queries.view())?)
        })
    }

    /// DDL with the internal names of temporary tables; `None` if it names none.
    pub(crate) fn with_temporary(&self, statement: &Statement) -> Result<Option<(Statement, Renamed)>> {
        if !statement.changes_catalog() {
            return Ok(None);
        }
        let (mut resolver, mut statement) =
            (Resolver { names: self.writes.names(), renamed: Renamed::default() }, statement.clone());
        let names = |statement: &mut Statement| statement.names_mut().into_iter().map(|name| name.clone()).collect::<Vec<_>>();
        let written = names(&mut statement);
        resolver.statement(&mut statement)?;
        let names: Vec<(String, String)> = written.into_iter().zip(names(&mut statement)).collect();
        let statement = match statement {
            Statement::DropTemporaryTable { if_exists, .. } => drop_temporary(names, if_exists)?,
            _ if names.iter().all(|(written, resolved)| written == resolved) => return Ok(None),
            statement => statement,
        };
        Ok(Some((statement, resolver.renamed)))
    }

    /// CREATE TEMPORARY VIEW.
    pub(crate) fn create_temporary_view(
        &self,
        name: &str,
        query: &QueryText,
        or_replace: bool,
        if_not_exists: bool,
    ) -> Result<String> {
        let database = self.writes.store().database_name();
        if TableName::decode(name).database.is_some() {
            return Err(Error::Invalid("the name of a temporary view cannot specify another database".into()));
        }
        let is_there = self.writes.names().temporary.view(database, name).is_some();
        if is_there && if_not_exists {
            return Ok(format!("view {name} already exists, skipping"));
        }
        if is_there && !or_replace || self.writes.names().temporary.name(database, name).is_some() {
            return Err(stoa_columnstore::Error::AlreadyExists(name.to_owned()).into());
        }
        let text = stoa_sql::temporary_view_text(query, &self.writes.queries().view())?;
        self.writes.names().temporary.add_view(database, name, text);
        Ok(format!("view {name} created"))
    }

    /// Runs a DROP VIEW of temporary views; `None` if the statement is none.
    pub(crate) fn drop_temporary_views(&self, statement: &Statement) -> Result<Option<String>> {
        let Statement::DropView { names, .. } = statement else { return Ok(None) };
        let (temporary, database) = (&self.writes.names().temporary, self.writes.store().database_name());
        match names.iter().filter(|name| temporary.view(database, name).is_some()).count() {
            0 => Ok(None),
            all if all == names.len() => {
                names.iter().for_each(|name| temporary.remove_view(database, name));
                Ok(Some(format!("view {} dropped", names.join(", "))))
            }
            _ => Err(Error::Invalid("temporary and stored views must be dropped in separate statements".into())),
        }
    }

    /// Remembers which temporary tables there are.
    pub(crate) fn note_temporary(&self, renamed: Renamed) {
        for (name, hidden) in renamed.names {
            self.writes.names().temporary.set_table(self.writes.store().database_name(), &name, hidden.as_deref());
        }
        if let Some(replaced) = renamed.replaced {
            discard(self.writes.store(), replaced);
        }
    }
}

/// Whether a statement, with internal names, only creates or drops temporary tables. That does not end a transaction.
pub(crate) fn is_temporary_ddl(statement: &Statement) -> bool {
    match statement {
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => is_temporary(&table.name),
        Statement::DropTable { names, .. }
        | Statement::DropTableCascade { names, .. }
        | Statement::Recycle(Recycle::DropTables { names, .. }) => names.iter().all(|name| is_temporary(name)),
        _ => false,
    }
}

/// Drops a table that no session can name any more. After a failure, the DDL recovery of a cluster drops it once its session has ended,
/// and a data directory when it is next opened.
pub(crate) fn discard(store: &dyn Store, hidden: String) {
    if let Err(error) = purge_temporary(store, &[hidden]) {
        tracing::warn!(%error, "could not drop a temporary table; recovery will retry");
    }
}

/// Drops temporary tables by their internal names, through any coordinator.
///
/// # Errors
/// If the catalog cannot be changed.
pub fn purge_temporary(store: &dyn Store, hidden: &[String]) -> Result<()> {
    let cancel = CancelToken::default();
    if !store.text_forwarder().map_or(Ok(false), |leader| leader.drop_temporary(hidden, &cancel))? {
        let leased = store.begin_ddl(&cancel)?;
        drop_tables(leased.as_deref().unwrap_or(store), hidden, true, Disposal::Purge, &cancel)?;
    }
    Ok(())
}

/// How a statement changes the temporary tables of its session if it succeeds.
#[derive(Default)]
pub(crate) struct Renamed {
    /// In order: a name in lower case, and the internal name that it has afterwards.
    names: Vec<(String, Option<String>)>,
    /// The internal name of a table that was replaced.
    replaced: Option<String>,
}

/// Replaces the names of temporary tables in a statement with their internal names.
pub(crate) struct Resolver<'s> {
    names: &'s Namespace,
    renamed: Renamed,
}

impl Resolver<'_> {
    fn find(&self, name: &str) -> Result<Option<String>> {
        let (temporary, database, key) = (&self.names.temporary, self.names.store().database_name(), name.to_lowercase());
        // The statement would change a permanent table that the session does not see.
        if temporary.view(database, name).is_some() {
            return Err(no_table(name));
        }
        let changed = self.renamed.names.iter().rev().find(|(changed, _)| *changed == key);
        Ok(changed.map_or_else(|| temporary.name(database, name), |(_, hidden)| hidden.clone()))
    }

    /// Returns the name as it was written, if it is that of a temporary table.
    fn resolve(&self, name: &mut String) -> Result<Option<String>> {
        Ok(self.find(name)?.map(|hidden| std::mem::replace(name, hidden)))
    }

    fn remove(&mut self, name: &str) {
        self.renamed.names.push((name.to_lowercase(), None));
    }

    fn add(&mut self, name: &mut String) -> Result<()> {
        if !matches!(self.find(name), Ok(None)) {
            return Err(stoa_columnstore::Error::AlreadyExists(name.clone()).into());
        }
        let internal = self.names.temporary.new_name(name);
        let written = std::mem::replace(name, internal);
        self.renamed.names.push((written.to_lowercase(), Some(name.clone())));
        Ok(())
    }

    /// A temporary table stays temporary under its new name.
    fn rename(&mut self, from: &mut String, to: Option<&mut String>) -> Result<()> {
        let (Some(written), Some(to)) = (self.resolve(from)?, to) else { return Ok(()) };
        self.remove(&written);
        self.add(to)
    }

    fn statement(&mut self, statement: &mut Statement) -> Result<()> {
        match statement {
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                table
                    .like
                    .as_mut()
                    .filter(|_| self.names.sources().is_used())
                    .map(|like| self.resolve(&mut like.table))
                    .transpose()?;
                if !std::mem::take(&mut table.temporary) {
                    return Ok(());
                }
                match self.find(&table.name) {
                    // The query may read the old table, which is dropped afterwards.
                    Ok(Some(old)) if table.or_replace => {
                        self.renamed.replaced = Some(old);
                        self.remove(&table.name);
                        self.add(&mut table.name)
                    }
                    Ok(Some(_)) if table.if_not_exists => self.resolve(&mut table.name).map(drop),
                    _ => self.add(&mut table.name),
                }
            }
            Statement::DropTable { names, .. }
            | Statement::DropTableCascade { names, .. }
            | Statement::Recycle(Recycle::DropTables { names, .. })
            | Statement::DropTemporaryTable { names, .. } => {
                let written = names.iter_mut().map(|name| self.resolve(name)).collect::<Result<Vec<_>>>()?;
                written.iter().flatten().for_each(|name| self.remove(name));
                Ok(())
            }
            Statement::RenameTables(pairs) => pairs.iter_mut().try_for_each(|(from, to)| self.rename(from, Some(to))),
            Statement::Truncate { .. } | Statement::Alter(_) | Statement::AlterKeys(..) => {
                let mut names = statement.names_mut().into_iter();
                names.next().map_or(Ok(()), |table| self.rename(table, names.next_back()))
            }
            _ => Ok(()),
        }
    }
}

/// DROP TEMPORARY TABLE as a statement that names only temporary tables. `names` has written and resolved names.
fn drop_temporary(names: Vec<(String, String)>, if_exists: bool) -> Result<Statement> {
    let (found, missing): (Vec<_>, Vec<_>) = names.into_iter().partition(|(written, resolved)| written != resolved);
    if let Some((name, _)) = missing.first().filter(|_| !if_exists) {
        return Err(Error::Known(stoa_error::Cause::NoTable, format!("temporary table '{name}' does not exist")));
    }
    if found.is_empty() {
        return Ok(Statement::Session(OfSession::Nothing("no temporary table dropped".to_owned())));
    }
    Ok(Statement::DropTable { names: found.into_iter().map(|(_, hidden)| hidden).collect(), if_exists })
}
