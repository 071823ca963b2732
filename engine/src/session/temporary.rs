//! Temporary tables of a session: tables of the store under names that no statement can write, found by the session under its own names.
//! Its temporary views are texts that only it has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_exec::CancelToken;
use stoa_plan::names::{parted, qualified};
use stoa_sql::{Alter, CreateTable, Dialect, QueryText, Statement};

use super::rules::quoted;
use super::{Session, sequences};
use crate::{Error, Result, Store};

/// Stands in the names of temporary tables, before a number: no text has it by accident.
const MARK: char = '\u{1}';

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
    name.contains(MARK)
}

/// A name that no other table has, in this process or another one.
pub(super) fn hidden(name: &str) -> String {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
    let next = |last: u64| Some(now.max(last + 1));
    let last = LAST.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or(0);
    format!("{name}{MARK}{}{:x}", std::process::id(), now.max(last + 1))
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
        find(&self.tables.lock(), database, name)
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
                let hidden = if database == store.database_name() { hidden } else { qualified(&database, &hidden) };
                let statement = format!("DROP TABLE IF EXISTS \"{hidden}\"");
                let forwarded = store.cluster().map_or(Ok(None), |cluster| cluster.forward(&statement, &CancelToken::default()));
                if matches!(forwarded, Ok(None)) {
                    // Nothing reads it any more; what is left of it is invisible.
                    let def = store.table(&hidden);
                    let _ = store.drop_table(&hidden, true);
                    let _ = def.map(|def| sequences::drop_owned(&*store, &def));
                }
            }
        };
        if self.store.cluster().is_none() {
            return drop_all();
        }
        // A session ends on a thread that must not wait for other nodes.
        let _ = std::thread::Builder::new().name("stoa-temporary".to_owned()).spawn(drop_all);
    }
}

/// A message with the names that the session knows.
pub(super) fn visible(message: &str) -> String {
    let mut parts = message.split(MARK);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.trim_start_matches(|c: char| c.is_ascii_hexdigit()))
}

fn no_table(name: &str) -> Error {
    Error::Invalid(format!("'{name}' names a temporary view, not a table"))
}

/// What becomes of the names of a session when a statement has run.
pub(super) enum Renamed {
    Added(String, String),
    Removed(Vec<String>),
    Same,
}

impl Session {
    /// A statement about definitions with the names that the store has for temporary tables, and its text; `None` if it names none.
    pub(super) fn with_temporary(&self, statement: &Statement, text: &str) -> Result<Option<(Statement, String, Renamed)>> {
        let known = |name: &String| self.temporary.name(self.store.database_name(), name);
        let is_view = |name: &String| self.temporary.view(self.store.database_name(), name).is_some();
        let (statement, names, renamed) = match statement {
            Statement::CreateTable(create) | Statement::CreateTableAs { table: create, .. } if create.temporary => {
                if is_view(&create.name) || known(&create.name).is_some() && !create.if_not_exists && !create.or_replace {
                    return Err(stoa_columnstore::Error::AlreadyExists(create.name.clone()).into());
                }
                // What is there already stays: the statement finds it.
                if let Some(there) = known(&create.name) {
                    let names = vec![(create.name.clone(), there.clone())];
                    let table = CreateTable { name: there, temporary: false, ..create.clone() };
                    let text = if create.or_replace { stoa_sql::rename_tables(text, &names)? } else { text.to_owned() };
                    let statement = match statement {
                        Statement::CreateTableAs { query, .. } if create.or_replace => {
                            Statement::CreateTableAs { table, query: query.clone() }
                        }
                        _ => Statement::CreateTable(table),
                    };
                    return Ok(Some((statement, text, Renamed::Same)));
                }
                let hidden = hidden(&create.name);
                let table = CreateTable { name: hidden.clone(), temporary: false, ..create.clone() };
                let names = vec![(create.name.clone(), hidden.clone())];
                let statement = match statement {
                    Statement::CreateTableAs { query, .. } => Statement::CreateTableAs { table, query: query.clone() },
                    _ => Statement::CreateTable(table),
                };
                (statement, names, Renamed::Added(create.name.clone(), hidden))
            }
            // They would change a stored table that the session does not see.
            Statement::DropTable { names, .. } if names.iter().any(is_view) => return Err(no_table(&names.join(", "))),
            Statement::Truncate { table } | Statement::Alter(Alter { table, .. }) if is_view(table) => {
                return Err(no_table(table));
            }
            Statement::DropTable { names, if_exists } if names.iter().any(|name| known(name).is_some()) => {
                let own = names.iter().filter_map(|name| Some((name.clone(), known(name)?)));
                let own: Vec<(String, String)> = own.collect();
                let removed = own.iter().map(|(name, _)| name.clone()).collect();
                let names = names.iter().map(|name| known(name).unwrap_or_else(|| name.clone())).collect();
                (Statement::DropTable { names, if_exists: *if_exists }, own, Renamed::Removed(removed))
            }
            Statement::Truncate { table } => match known(table) {
                Some(hidden) => (Statement::Truncate { table: hidden.clone() }, vec![(table.clone(), hidden)], Renamed::Same),
                None => return Ok(None),
            },
            Statement::Alter(alter) => match known(&alter.table) {
                Some(hidden) => {
                    let names = vec![(alter.table.clone(), hidden.clone())];
                    (Statement::Alter(Alter { table: hidden, ..alter.clone() }), names, Renamed::Same)
                }
                None => return Ok(None),
            },
            _ => return Ok(None),
        };
        Ok(Some((statement, stoa_sql::rename_tables(text, &names)?, renamed)))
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
        if parted(name).0.is_some() {
            return Err(Error::Invalid("a temporary view is in the database of the session: leave that out of its name".into()));
        }
        let is_there = self.temporary.view(database, name).is_some();
        if is_there && if_not_exists {
            return Ok(format!("view {name} is there already"));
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
            _ => Err(Error::Invalid("temporary views and others are dropped by a statement each".into())),
        }
    }

    /// The text of a statement for the leader of a cluster, which does not have this session: a query that fills a table gets a WITH for the
    /// temporary tables and views that it names.
    pub(super) fn for_leader(&self, statement: &Statement, text: &str) -> String {
        match statement {
            Statement::CreateTableAs { query, .. } if let Some((before, behind)) = text.rsplit_once(query.sql()) => {
                format!("{before}{}{behind}", self.self_contained(query.sql(), &mut vec![]))
            }
            _ => text.to_owned(),
        }
    }

    /// A query with such a WITH. `around`: the views that it is a part of, which may name themselves.
    fn self_contained(&self, query: &str, around: &mut Vec<String>) -> String {
        let (database, mut named) = (self.store.database_name(), vec![]);
        for name in stoa_sql::table_names(query) {
            if let Some(hidden) = self.temporary.name(database, &name) {
                named.push(format!("{} AS (SELECT * FROM {})", quoted(&name), quoted(&hidden)));
            } else if let Some(text) = self.temporary.view(database, &name).filter(|_| !around.contains(&name)) {
                around.push(name.clone());
                named.push(format!("{} AS ({})", quoted(&name), self.self_contained(Dialect::of(&text).1, around)));
                around.pop();
            }
        }
        if named.is_empty() { query.to_owned() } else { format!("WITH {} SELECT * FROM ({query}) AS query", named.join(", ")) }
    }

    /// Remembers which temporary tables there are.
    pub(super) fn note_temporary(&self, renamed: Renamed) {
        let mut tables = self.temporary.tables.lock();
        let key = |name: &str| (self.store.database_name().to_owned(), name.to_lowercase());
        match renamed {
            Renamed::Added(name, hidden) => drop(tables.insert(key(&name), hidden)),
            Renamed::Removed(names) => names.iter().for_each(|name| drop(tables.remove(&key(name)))),
            Renamed::Same => {}
        }
    }

    /// The name by which the store knows a temporary table of the session.
    #[must_use]
    pub fn temporary_name(&self, name: &str) -> Option<String> {
        let session = self.here();
        session.temporary.name(session.store.database_name(), name)
    }

    /// A table that must be there, a temporary one of the session first.
    pub(super) fn existing(&self, name: &str) -> Result<Arc<TableDef>> {
        if self.temporary.view(self.store.database_name(), name).is_some() {
            return Err(no_table(name));
        }
        let hidden = self.temporary.name(self.store.database_name(), name);
        crate::store::existing(&*self.store, hidden.as_deref().unwrap_or(name))
    }
}
