//! The tables of Iceberg catalogs. A catalog is asked only if the query can want its rows, and its failure fails only a query that names it.

use std::sync::Arc;

use stoa_error::FailureKind;

use super::{Source, may_match};
use crate::names::catalog_tables::CatalogTable;
use crate::{Result, Store};

/// A table of a catalog that the user may see.
pub(super) struct Listed {
    pub database: String,
    pub store: Arc<dyn Store>,
    pub name: String,
}

pub(super) fn tables(source: &Source<'_>) -> Result<Vec<Listed>> {
    let (wanted, mut all) = (source.wanted.texts("TABLE_SCHEMA"), vec![]);
    let is_wanted = |database: &String| may_match(&wanted, database) && source.view.store.catalog_entry(database).is_some();
    for database in source.view.store.databases().into_iter().filter(is_wanted) {
        let store = source.view.store.in_database(&database)?;
        let mut names = or_skipped(source, wanted.contains(&database), source.view.names.list_catalog(&database))?;
        names.retain(|name| source.may_want(name) && store.deployment().lists(name));
        all.extend(names.into_iter().map(|name| Listed { database: database.clone(), store: store.clone(), name }));
    }
    Ok(all)
}

/// `None` if it was dropped since it was listed, or is skipped.
pub(super) fn load(source: &Source<'_>, table: &Listed) -> Result<Option<Arc<CatalogTable>>> {
    // A namespace may also have tables that the credentials cannot read.
    let is_named = source.wanted.texts("TABLE_SCHEMA").contains(&table.database)
        && (source.view.show.is_some() || !source.wanted.texts("TABLE_NAME").is_empty());
    or_skipped(source, is_named, source.view.names.listed_catalog_table(&table.database, &table.name))
}

/// Turns a failure into a warning, unless the query names what has failed.
fn or_skipped<T: Default>(source: &Source<'_>, is_named: bool, result: Result<T>) -> Result<T> {
    match result {
        Err(error) if !is_named && error.kind() == FailureKind::User && !error.is_timeout() => {
            source.view.names.cx().diagnostics.warn(error.to_string());
            Ok(T::default())
        }
        result => result,
    }
}
