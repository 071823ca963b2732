//! Temporary tables of a session: tables of the store under names that no statement can write, found by the session under its own names.
//! Its temporary views are texts that only it has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_exec::CancelToken;
use stoa_plan::names::{LocalName, TableName, qualified};
use stoa_sql::{Dialect, OfSession, QueryText, Recycle, Statement, quote_identifier};

use super::{Outcome, Session, create, databases, ddl, kinds};
use crate::{Error, Result, Store, writable};

/// Texts by database, and name in lower case.
type ByName = BTreeMap<(String, String), String>;

/// The temporary tables and views of a session; they are dropped with it.
pub(super) struct Temporary {
    store: Arc<dyn Store>,
    /// The names that the store knows.
    tables: Mutex<ByName>,
    /// The texts of views.
    views: Mutex<ByName>,
}

/// Whether a table is a temporary one of some session.
#[must_use]
pub fn is_temporary(name: &str) -> bool {
    TableName::decode(name).is_temporary()
}

/// A name that no other table has, in this process or another one.
pub(super) fn hidden(name: &str) -> String {
    let TableName { database, table } = TableName::decode(name);
    let tag = &format!("{}{:x}", std::process::id(), unique_number());
    TableName { database, table: &LocalName::Temporary { name: table, tag }.encode() }.encode()
}

/// The time in nanoseconds, and never the same twice.
pub(super) fn unique_number() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
    let next = |last: u64| Some(now.max(last + 1));
    let last = LAST.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or(0);
    now.max(last + 1)
}

/// Whether a statement, with internal names, only creates or drops temporary tables. That does not end a transaction.
pub(super) fn is_temporary_ddl(statement: &Statement) -> bool {
    match statement {
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => is_temporary(&table.name),
        Statement::DropTable { names, .. }
        | Statement::DropTableCascade { names, .. }
        | Statement::Recycle(Recycle::DropTables { names, .. }) => names.iter().all(|name| is_temporary(name)),
        _ => false,
    }
}

/// The statement with which the leader of a cluster drops temporary tables.
fn drop_text(hidden: &[String]) -> String {
    format!("DROP TABLE IF EXISTS {}", hidden.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", "))
}

/// Drops a table that no session can name any more. If that fails, the table stays invisible.
fn discard(store: &dyn Store, hidden: String) {
    let (names, cancel) = ([hidden], CancelToken::default());
    if matches!(store.cluster().map_or(Ok(None), |cluster| cluster.forward(&drop_text(&names), &cancel)), Ok(None)) {
        let _ = ddl::drop_tables(store, &names, true, ddl::Disposal::Purge, &cancel);
    }
}

impl Temporary {
    pub fn new(store: &Arc<dyn Store>) -> Temporary {
        Temporary { store: store.clone(), tables: Mutex::default(), views: Mutex::default() }
    }

    /// Whether the session has some.
    pub fn is_used(&self) -> bool {
        !self.tables.lock().is_empty() || !self.views.lock().is_empty()
    }

    /// The name by which the store of a database knows a table.
    pub fn name(&self, database: &str, name: &str) -> Option<String> {
        let tables = self.tables.lock();
        if tables.is_empty() {
            return None;
        }
        match TableName::decode(name) {
            TableName { database: Some(other), table: name } if other != database => {
                find(&tables, other, name).map(|hidden| qualified(other, &hidden))
            }
            TableName { table: name, .. } => find(&tables, database, name),
        }
    }

    /// The text of a view.
    pub fn view(&self, database: &str, name: &str) -> Option<String> {
        find(&self.views.lock(), database, name)
    }

    /// Names of the session on a database, and of its store.
    pub fn names(&self, database: &str) -> Vec<(String, String)> {
        all_of(&self.tables.lock(), database)
    }

    /// Names of the views on a database.
    pub fn view_names(&self, database: &str) -> impl Iterator<Item = String> {
        all_of(&self.views.lock(), database).into_iter().map(|(name, _)| name)
    }
}

fn find(all: &ByName, database: &str, name: &str) -> Option<String> {
    if all.is_empty() { None } else { all.get(&(database.to_owned(), name.to_lowercase())).cloned() }
}

fn all_of(all: &ByName, database: &str) -> Vec<(String, String)> {
    all.iter().filter(|((of, _), _)| of == database).map(|((_, name), text)| (name.clone(), text.clone())).collect()
}

impl Drop for Temporary {
    fn drop(&mut self) {
        let tables = std::mem::take(self.tables.get_mut());
        if tables.is_empty() {
            return;
        }
        let store = self.store.clone();
        let drop_all = move || {
            for ((database, _), hidden) in tables {
                discard(&*store, if database == store.database_name() { hidden } else { qualified(&database, &hidden) });
            }
        };
        if self.store.cluster().is_none() {
            return drop_all();
        }
        // A session ends on a thread that must not wait for other nodes.
        let _ = std::thread::Builder::new().name("stoa-temporary".to_owned()).spawn(drop_all);
    }
}

fn no_table(name: &str) -> Error {
    Error::Invalid(format!("'{name}' names a temporary view, not a table"))
}

/// How a statement changes the temporary tables of its session if it succeeds.
#[derive(Default)]
pub(super) struct Renamed {
    /// In order: a name in lower case, and the internal name that it has afterwards.
    names: Vec<(String, Option<String>)>,
    /// The internal name of a table that was replaced.
    replaced: Option<String>,
}

/// Replaces the names of temporary tables in a statement with their internal names.
struct Resolver<'s> {
    session: &'s Session,
    renamed: Renamed,
}

impl Resolver<'_> {
    fn find(&self, name: &str) -> Result<Option<String>> {
        let (temporary, database, key) = (&self.session.temporary, self.session.store.database_name(), name.to_lowercase());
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
        let internal = hidden(name);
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
                    .filter(|_| self.session.sources().is_used())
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
            Statement::Truncate { .. } | Statement::Alter(_) => {
                let mut names = statement.names_mut().into_iter();
                names.next().map_or(Ok(()), |table| self.rename(table, names.next_back()))
            }
            _ => Ok(()),
        }
    }
}

/// DROP TEMPORARY TABLE as a statement that names only temporary tables, and its text. `names` has written and resolved names.
fn drop_temporary(names: Vec<(String, String)>, if_exists: bool) -> Result<(Statement, String)> {
    let (found, missing): (Vec<_>, Vec<_>) = names.into_iter().partition(|(written, resolved)| written != resolved);
    if let Some((name, _)) = missing.first().filter(|_| !if_exists) {
        return Err(Error::Known(stoa_error::Cause::NoTable, format!("temporary table '{name}' does not exist")));
    }
    if found.is_empty() {
        return Ok((Statement::Session(OfSession::Nothing("no temporary table dropped".to_owned())), String::new()));
    }
    let names: Vec<String> = found.into_iter().map(|(_, hidden)| hidden).collect();
    let text = drop_text(&names);
    Ok((Statement::DropTable { names, if_exists }, text))
}

impl Session {
    /// DDL with the internal names of temporary tables, and its text for the leader of a cluster; `None` if it names none.
    pub(super) fn with_temporary(&self, statement: &Statement, text: &str) -> Result<Option<(Statement, String, Renamed)>> {
        if !statement.changes_catalog() {
            return Ok(None);
        }
        let (mut resolver, mut statement) = (Resolver { session: self, renamed: Renamed::default() }, statement.clone());
        let names = |statement: &mut Statement| statement.names_mut().into_iter().map(|name| name.clone()).collect::<Vec<_>>();
        let written = names(&mut statement);
        resolver.statement(&mut statement)?;
        let names: Vec<(String, String)> = written.into_iter().zip(names(&mut statement)).collect();
        let (statement, text) = match statement {
            Statement::DropTemporaryTable { if_exists, .. } => drop_temporary(names, if_exists)?,
            _ if names.iter().all(|(written, resolved)| written == resolved) => return Ok(None),
            statement if self.store.cluster().is_some() => (statement, stoa_sql::rename_tables(text, &names)?),
            statement => (statement, text.to_owned()),
        };
        Ok(Some((statement, text, resolver.renamed)))
    }

    /// CREATE TEMPORARY VIEW.
    pub(super) fn create_temporary_view(
        &self,
        name: &str,
        query: &QueryText,
        or_replace: bool,
        if_not_exists: bool,
    ) -> Result<String> {
        let database = self.store.database_name();
        if TableName::decode(name).database.is_some() {
            return Err(Error::Invalid("the name of a temporary view cannot specify another database".into()));
        }
        let is_there = self.temporary.view(database, name).is_some();
        if is_there && if_not_exists {
            return Ok(format!("view {name} already exists, skipping"));
        }
        if is_there && !or_replace || self.temporary.name(database, name).is_some() {
            return Err(stoa_columnstore::Error::AlreadyExists(name.to_owned()).into());
        }
        let text = stoa_sql::temporary_view_text(query, &self.view())?;
        self.temporary.views.lock().insert((database.to_owned(), name.to_lowercase()), text);
        Ok(format!("view {name} created"))
    }

    /// Runs a DROP VIEW of temporary views; `None` if the statement is none.
    pub(super) fn drop_temporary_views(&self, statement: &Statement) -> Result<Option<String>> {
        let Statement::DropView { names, .. } = statement else { return Ok(None) };
        let mut views = self.temporary.views.lock();
        let keys: Vec<_> = names.iter().map(|name| (self.store.database_name().to_owned(), name.to_lowercase())).collect();
        match keys.iter().filter(|key| views.contains_key(key)).count() {
            0 => Ok(None),
            all if all == keys.len() => {
                views.retain(|key, _| !keys.contains(key));
                Ok(Some(format!("view {} dropped", names.join(", "))))
            }
            _ => Err(Error::Invalid("temporary and stored views must be dropped in separate statements".into())),
        }
    }

    /// Has the leader of a cluster run DDL, and returns its outcome and the number of changed rows; `None` if it runs here.
    ///
    /// The leader does not have this session. So the query of CREATE TABLE AS gets a WITH for the temporary tables and views that it names,
    /// and in a transaction the leader only creates the table, which is filled here.
    pub(super) fn run_on_leader(
        &self,
        statement: &Statement,
        text: &str,
        cancel: &CancelToken,
    ) -> Result<Option<(Outcome, Option<u64>)>> {
        let Some(cluster) = self.store.cluster() else { return Ok(None) };
        let forward = |text: &str| {
            let mut warnings = vec![];
            let forwarded = cluster.forward_with_warnings(&self.with_own_settings(statement, text)?, cancel, &mut warnings);
            self.add_forwarded_warnings(warnings);
            forwarded
        };
        let Statement::CreateTableAs { table, query } = statement else { return forward(text) };
        let Some((before, after)) = text.rsplit_once(query.sql()) else { return forward(text) };
        let fills_here = self.open.lock().is_some() && self.store.table(&table.name).is_none();
        let after = if fills_here { " WITH NO DATA" } else { after };
        let forwarded = forward(&format!("{before}{}{after}", self.self_contained(query.sql(), &mut vec![])))?;
        if forwarded.is_none() || !fills_here {
            return Ok(forwarded);
        }
        let filled = self.with_file_tables(statement).and_then(|with_files| match with_files {
            Some((session, Statement::CreateTableAs { query, .. })) => {
                create::fill_created(&session, &table.name, &query, cancel)
            }
            _ => create::fill_created(self, &table.name, query, cancel),
        });
        let message = filled.inspect_err(|_| discard(&*self.store, table.name.clone()))?;
        Ok(Some((Outcome::Done(databases::visible(&message)), self.affected_rows())))
    }

    /// A request to the leader has only text, so DDL that computes values is preceded by the session's settings.
    fn with_own_settings(&self, statement: &Statement, text: &str) -> Result<String> {
        let mut settings = String::new();
        if self.zone() != stoa_sql::Zone::UTC {
            settings += &format!("SET TIME ZONE '{}'; ", self.zone().name());
        }
        let passes = self.optimizer_options().disabled.membership();
        let disabled: Vec<_> = passes.filter_map(|(pass, disabled)| disabled.then_some(pass.name)).collect();
        if !disabled.is_empty() {
            settings += &format!("SET disabled_optimizers = '{}'; ", disabled.join(","));
        }
        let is_zoned = |column: &stoa_sql::ColumnDef| column.ty.contains(&|ty| ty == stoa_plan::DataType::Instant);
        let reads_zone =
            matches!(statement, Statement::CreateTable(table) if table.ttl.is_some() || table.columns.iter().any(is_zoned));
        let computes = reads_zone
            || matches!(
                statement,
                Statement::CreateTableAs { .. } | Statement::Alter(_) | Statement::Pipeline(_) | Statement::MaterializedView(_)
            );
        if !computes {
            settings.clear();
        }
        let has_expressions = computes || matches!(statement, Statement::CreateTable(_) | Statement::CreateView { .. });
        let is_default = self.store.session_defaults().iter().any(|(name, _)| *name == "native_types");
        if has_expressions && (self.native_types() || is_default) {
            settings += &format!("SET native_types = {}; ", u8::from(self.native_types()));
        }
        if let Some(collation) = self.server_collation().filter(|_| has_expressions) {
            settings += &format!("SET collation_server = '{collation}'; ");
        }
        if let Some(micros) = self.timestamp().filter(|_| computes && !self.has_level_0_nodes()) {
            settings += &format!("SET timestamp = {}; ", micros as f64 / 1e6);
        }
        if has_expressions && self.requires_primary_key() && !self.has_level_0_nodes() {
            settings += "SET sql_require_primary_key = 1; ";
        }
        settings += &self.function_settings(statement, text)?;
        if settings.is_empty() {
            return Ok(text.to_owned());
        }
        let (dialect, text) = Dialect::of(text);
        Ok(format!("{}{settings}{text}", dialect.mark()))
    }

    /// A query with such a WITH. `around`: the views that it is a part of, which may name themselves.
    fn self_contained(&self, query: &str, around: &mut Vec<String>) -> String {
        let (database, mut named) = (self.store.database_name(), vec![]);
        let mut view = |name: &str| {
            let text = self.temporary.view(database, name).filter(|_| around.iter().all(|outer| outer != name))?;
            around.push(name.to_owned());
            let text = self.self_contained(Dialect::of(&text).1, around);
            around.pop();
            Some(text)
        };
        for name in stoa_sql::table_names(query) {
            let table = self.temporary.name(database, &name).map(|hidden| format!("SELECT * FROM {}", quote_identifier(&hidden)));
            named.extend(table.or_else(|| view(&name)).map(|text| format!("{} AS ({text})", quote_identifier(&name))));
        }
        // A CTE cannot hide a qualified name, so the name itself is replaced.
        let query = stoa_sql::replace_qualified_tables(query, |qualifier, name| {
            if let Some(hidden) = self.temporary.name(qualifier, name) {
                return Some(format!("{}.{}", quote_identifier(qualifier), quote_identifier(&hidden)));
            }
            let text = (qualifier == database).then(|| view(name))??;
            let cte = quote_identifier(&hidden(name));
            named.push(format!("{cte} AS ({text})"));
            Some(cte)
        });
        if named.is_empty() { query } else { format!("WITH {} SELECT * FROM ({query}) AS query", named.join(", ")) }
    }

    /// Remembers which temporary tables there are.
    pub(super) fn note_temporary(&self, renamed: Renamed) {
        for (name, hidden) in renamed.names {
            let (mut tables, TableName { database, table: name }) = (self.temporary.tables.lock(), TableName::decode(&name));
            let key = (database.unwrap_or(self.store.database_name()).to_owned(), name.to_owned());
            match hidden {
                Some(hidden) => tables.insert(key, TableName::decode(&hidden).table.to_owned()),
                None => tables.remove(&key),
            };
        }
        if let Some(replaced) = renamed.replaced {
            discard(&*self.store, replaced);
        }
    }

    /// The name by which the store knows a temporary table of the session.
    #[must_use]
    pub fn temporary_name(&self, name: &str) -> Option<String> {
        let session = self.here();
        session.temporary.name(session.store.database_name(), name)
    }

    /// As [`Session::described`], for a write: waits while DDL has the table locked.
    pub(super) fn existing(&self, name: &str) -> Result<Arc<TableDef>> {
        let def = self.described(name).map_err(|error| kinds::or_view(error, &*self.store, name, kinds::Operation::Modify))?;
        kinds::check_modifiable(&def)?;
        if def.is_locked() { writable(&*self.store, &def.name, || self.activity.cancel()) } else { Ok(def) }
    }

    /// A table that must be there, a temporary one of the session first.
    pub(super) fn described(&self, name: &str) -> Result<Arc<TableDef>> {
        if self.temporary.view(self.store.database_name(), name).is_some() {
            return Err(no_table(name));
        }
        let hidden = self.temporary.name(self.store.database_name(), name);
        crate::store::existing(&*self.store, hidden.as_deref().unwrap_or(name))
    }
}
