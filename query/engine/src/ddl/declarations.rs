//! Applies the clauses about comments, options and the details of keys to a table definition.

use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_error::internal::Part;
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::{Declarations, Key, KeyKind, KeyValue};
use stoa_sql::internal::calls_sql_function;
use stoa_sql::{Catalog, Declare, NewKey};

use super::{foreign_keys, indexes};
use crate::names::view::table_info;
use crate::statements::{Queries, expressions};
use crate::{Error, Result};

const NOT_UPGRADED: &str = "foreign keys, comments and key options were not kept: they require all nodes to be upgraded";

/// Applies a clause, and returns its notice. A unique key must be in the definition already.
pub(crate) fn apply(def: &mut TableDef, clause: &Declare) -> Result<Option<String>> {
    match clause {
        Declare::UniqueKey { key, .. } if key.is_plain() => {}
        Declare::UniqueKey { key, .. } => describe_unique_key(def, key),
        Declare::ForeignKey { key, index } => return Ok(Some(foreign_keys::add(def, key, index.as_deref()))),
        Declare::DropForeignKey { name, if_exists } => {
            if !foreign_keys::remove(def, name) && !if_exists {
                return Err(Error::missing_part(&def.name, Part::ForeignKey, name));
            }
        }
        Declare::RenameIndex(from, to) => rename_index(def, from, to)?,
        Declare::Invisible(name, invisible) => {
            let key = Key { invisible: *invisible, ..secondary_key(def, name)? };
            def.declarations_mut().set_key(key);
        }
        Declare::Comment(text) => def.declarations_mut().comment.clone_from(text),
        Declare::ColumnComment(column, _) if def.ordinal(column).is_none() => {
            return Ok(Some(format!("the comment was not kept: column '{column}' does not exist")));
        }
        Declare::ColumnComment(column, text) => def.declarations_mut().set_column_comment(column, text),
        Declare::Option(name, value) => def.declarations_mut().set_option(name, value),
    }
    Ok(None)
}

fn describe_unique_key(def: &mut TableDef, key: &Key) {
    let mut candidates = def.unique_keys.iter().filter(|stored| key.name.is_empty() || stored.name == key.name);
    if let Some(stored) = candidates.rfind(|stored| def.is_on(key, &stored.columns)) {
        let key = Key { name: stored.name.clone(), ..key.clone() };
        record_key(def, key);
    }
}

/// Records the details of a key. As in MySQL, a prefix as long as the column is none.
pub(super) fn record_key(def: &mut TableDef, mut key: Key) {
    for part in &mut key.parts {
        let longest = part.column().and_then(|name| def.columns[def.ordinal(name)?].max_length());
        part.prefix = part.prefix.filter(|length| longest.is_none_or(|longest| (*length as usize) < longest));
    }
    def.declarations_mut().set_key(key);
}

fn secondary_key(def: &TableDef, name: &str) -> Result<Key> {
    match def.declared_keys().into_iter().find(|key| key.name.eq_ignore_ascii_case(name)) {
        Some(key) if key.is_primary() => Err(Error::Invalid("a primary key cannot be renamed or made invisible".to_owned())),
        Some(key) => Ok(key),
        None => Err(Error::missing_part(&def.name, Part::Index, name)),
    }
}

fn rename_index(def: &mut TableDef, from: &str, to: &str) -> Result<()> {
    let key = secondary_key(def, from)?;
    if to.is_empty() || to.eq_ignore_ascii_case(NewKey::PRIMARY) {
        return Err(Error::Invalid(format!("invalid index name '{to}'")));
    }
    if indexes::is_taken(def, to) && !from.eq_ignore_ascii_case(to) {
        return Err(Error::part_exists(&def.name, Part::Index, to));
    }
    let mut built = def.indexes().to_vec();
    let names = def.unique_keys.iter_mut().map(|key| &mut key.name).chain(built.iter_mut().map(|index| &mut index.name));
    names.filter(|name| **name == key.name).for_each(|name| to.clone_into(name));
    *def = std::mem::take(def).with_indexes(built);
    def.declarations_mut().remove_key(from);
    def.declarations_mut().set_key(Key { name: to.to_owned(), implicit: false, ..key });
    Ok(())
}

/// Completes a definition after its last clause, and removes what cannot be kept. Returns the `notices` of the clauses that
/// still hold, and its own. All are also warnings.
pub(crate) fn finish(queries: &Queries, def: &mut TableDef, mut notices: Vec<String>) -> Result<Vec<String>> {
    notices.extend(foreign_keys::resolve(queries, def));
    let keys = def.declared_keys();
    for key in &keys {
        let replaces =
            |other: &Key| (!other.implicit || other.parts.len() > key.parts.len()) && other.starts_with(&key.columns());
        let error = match check_expressions(queries, def, key) {
            Err(error) if error.cause() == Cause::NoFunction && calls_function(queries, def, key) => return Err(error),
            checked => checked.err(),
        };
        if error.is_some() || key.implicit && keys.iter().any(replaces) {
            let recorded = unbuilt_notice(key);
            notices.retain(|notice| Some(notice) != recorded.as_ref());
            notices.extend(error.map(|error| format!("index '{}' was not kept: {error}", key.name)));
            *def = indexes::without_index(std::mem::take(def), &key.name)?;
        }
    }
    if indexes::unavailable(queries.cx()).is_some() && *def.declarations() != Declarations::default() {
        if def.has_unique_prefix() {
            return Err(Error::Invalid("a unique key on a prefix requires all nodes to be upgraded".to_owned()));
        }
        *def.declarations_mut() = Declarations::default();
        notices.push(NOT_UPGRADED.to_owned());
    }
    Ok(notices.into_iter().map(|notice| indexes::warned(queries, notice)).collect())
}

/// A dump may use a function that Stoa lacks, which costs only its index. A SQL function is refused, as in MySQL.
fn calls_function(queries: &Queries, def: &TableDef, key: &Key) -> bool {
    let database = TableName::decode(&def.name).database;
    key.parts
        .iter()
        .any(|part| matches!(&part.value, KeyValue::Expression(text) if calls_sql_function(text, database, &queries.view())))
}

fn check_expressions(queries: &Queries, def: &TableDef, key: &Key) -> Result<()> {
    for part in &key.parts {
        if let KeyValue::Expression(text) = &part.value {
            stoa_sql::column_references(text, &expressions::scope(def, Some), &table_info(def), &queries.view().session())?;
        }
    }
    Ok(())
}

/// The consequence of keeping a key without an index. UNENFORCED states its own.
pub(super) fn unbuilt_notice(key: &Key) -> Option<String> {
    let consequence = match key.kind {
        KeyKind::FullText => "MATCH ... AGAINST is not supported",
        KeyKind::Index | KeyKind::Spatial => "queries do not use it",
        KeyKind::Unique | KeyKind::Unenforced | KeyKind::UnenforcedRely => return None,
    };
    Some(format!("index '{}' is recorded but not built: {consequence}", key.name))
}
