//! Secondary indexes in DDL. CREATE INDEX and DROP INDEX run as ALTER TABLE, which commits the definition and then waits for the files.

use std::sync::Arc;

use stoa_columnstore::{IndexDef, TableDef};
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::names::TableName;
use stoa_sql::{Alter, AlterTable, Catalog, NewKey, Statement, quote_identifier};

use super::{Out, Outcome, Session, is_listed};
use crate::{Error, Result};

/// Earlier releases ignore indexes too, so DDL keeps working during a rolling upgrade.
const NOT_UPGRADED: &str = "no index was created: indexes require all nodes to be upgraded (see SHOW CLUSTER NODES)";

pub(super) fn has_index(def: &TableDef, name: &str) -> bool {
    def.indexes().iter().any(|index| index.name.eq_ignore_ascii_case(name))
}

/// Whether an index or a unique key has this name.
pub(super) fn is_taken(def: &TableDef, name: &str) -> bool {
    def.index_keys().any(|(taken, _)| taken.eq_ignore_ascii_case(name))
}

/// A default name, with a number if it is in use.
pub(super) fn free_name(plain: &str, is_used: impl Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{plain}_{number}"));
    std::iter::once(plain.to_owned()).chain(numbered).find(|name| !is_used(name)).unwrap_or_default()
}

/// Whether a statement changes only secondary indexes. That affects no result, so an open transaction continues.
pub(super) fn is_index_ddl(statement: &Statement) -> bool {
    let is_index = |change: &AlterTable| {
        let change = if let AlterTable::IfNeeded(change) = change { &**change } else { change };
        matches!(change, AlterTable::AddIndex(_) | AlterTable::DropIndex(_))
    };
    matches!(statement, Statement::Alter(alter) if is_index(&alter.change) && alter.more.iter().all(is_index))
}

/// The definition with another index. As in MySQL, the default name is that of the first column.
pub(super) fn with_index(def: TableDef, index: &NewKey) -> Result<TableDef> {
    let ordinal = |name: &String| {
        let missing = || Error::Known(Cause::NoColumn, format!("table '{}': column '{name}' does not exist", def.name));
        def.ordinal(name).map(|ordinal| ordinal as u32).ok_or_else(missing)
    };
    let columns = index.columns.iter().map(ordinal).collect::<Result<Vec<u32>>>()?;
    // A migration that makes a unique index non-unique gets here, because its DROP INDEX was skipped.
    if def.unique_keys.iter().any(|key| key.name.eq_ignore_ascii_case(&index.name) && key.columns == columns) {
        return Ok(def);
    }
    let is_used = |name: &str| is_taken(&def, name) || name.eq_ignore_ascii_case(NewKey::PRIMARY);
    let first = index.columns.first().filter(|_| index.name.is_empty());
    let name = first.map_or_else(|| index.name.clone(), |first| free_name(first, is_used));
    if is_used(&name) {
        return Err(Error::Invalid(format!("table '{}': index '{name}' already exists", def.name)));
    }
    let indexes = [def.indexes(), &[IndexDef { name, columns }]].concat();
    let def = def.with_indexes(indexes);
    def.check_indexes()?;
    Ok(def)
}

pub(super) fn without_index(def: TableDef, name: &str) -> Result<TableDef> {
    if !has_index(&def, name) {
        return Err(Error::Invalid(format!("table '{}': {}", def.name, not_droppable(Some(&def), name))));
    }
    let indexes = def.indexes().iter().filter(|index| !index.name.eq_ignore_ascii_case(name)).cloned().collect();
    Ok(def.with_indexes(indexes))
}

fn not_droppable(def: Option<&TableDef>, name: &str) -> String {
    match def.is_some_and(|def| is_taken(def, name)) {
        true => format!("dropping unique key '{name}' is not supported"),
        false => format!("index '{name}' does not exist"),
    }
}

/// Why the store cannot have indexes yet.
pub(super) fn unavailable(session: &Session) -> Option<&'static str> {
    session.store.cluster().filter(|cluster| !cluster.supports_indexes()).map(|_| NOT_UPGRADED)
}

/// Removes the indexes of a new definition if they are [`unavailable`], and returns the notice.
pub(super) fn remove_unavailable(session: &Session, def: &mut TableDef) -> Option<String> {
    let notice = unavailable(session).filter(|_| !def.indexes().is_empty())?;
    *def = std::mem::take(def).with_indexes(vec![]);
    Some(warned(session, notice.to_owned()))
}

/// Waits until the index files match a committed definition. A failure is only a notice, since the background build takes over.
pub(super) fn wait_for_files(session: &Session, table: &str, cancel: &CancelToken) -> Option<String> {
    let error = session.store.wait_for_indexes(table, cancel).err()?;
    Some(warned(session, format!("the index build continues in the background: {error}")))
}

fn warned(session: &Session, notice: String) -> String {
    if session.mysql {
        session.warn(notice.clone());
    }
    notice
}

impl Session {
    /// DROP INDEX. A missing index is a notice, because earlier releases accepted CREATE INDEX without recording it.
    pub(super) fn drop_indexes(
        &self,
        (names, table, if_exists): (&[String], Option<&str>, bool),
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<String> {
        if let Some(cluster) = self.store.cluster() {
            cluster.catch_up(cluster.version());
        }
        let mut messages = vec![];
        for name in names.iter().map(|name| TableName::decode(name)) {
            let table = table.map_or_else(|| self.table_with_index(&name), |table| Ok(Some(table.to_owned())));
            let found = table.and_then(|table| table.map(|table| self.described(&table).map(|def| (table, def))).transpose());
            let (table, def) = match found {
                Err(error) if if_exists && matches!(error.cause(), Cause::NoTable | Cause::NoDatabase) => (None, None),
                found => found?.unzip(),
            };
            let name = name.table;
            let Some(table) = table.filter(|_| def.as_deref().is_some_and(|def| has_index(def, name))) else {
                let notice = format!("{}, skipping", not_droppable(def.as_deref(), name));
                let is_expected = if_exists && def.is_none_or(|def| !is_taken(&def, name));
                messages.push(if is_expected { notice } else { warned(self, notice) });
                continue;
            };
            let TableName { database, table: plain } = TableName::decode(&table);
            let path: Vec<_> = database.into_iter().chain([plain]).map(quote_identifier).collect();
            let text = format!("ALTER TABLE {} DROP INDEX IF EXISTS {}", path.join("."), quote_identifier(name));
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

    /// The one visible table that has an index or a unique key of this name. Temporary tables come first.
    fn table_with_index(&self, index: &TableName<'_>) -> Result<Option<String>> {
        let database = index.database.filter(|database| !self.view().is_default_schema(database));
        let elsewhere = database.map(|database| self.store.in_database(database)).transpose()?;
        let store = elsewhere.as_deref().unwrap_or(&*self.store);
        let has = |def: &Arc<TableDef>| is_taken(def, index.table);
        let temporary = self.temporary.names(store.database_name()).into_iter();
        let mut found: Vec<String> =
            temporary.filter(|(_, hidden)| store.table(hidden).as_ref().is_some_and(has)).map(|(name, _)| name).collect();
        if found.is_empty() {
            found.extend(store.tables().iter().filter(|def| has(def) && is_listed(store, &def.name)).map(|def| def.name.clone()));
        }
        if found.len() > 1 {
            return Err(Error::Invalid(format!("index name '{}' is ambiguous: use DROP INDEX ... ON table", index.table)));
        }
        Ok(found.first().map(|table| TableName { database, table }.encode()))
    }
}
