//! `CREATE DATABASE ... FROM ICEBERG`, and the rule that such a database is read-only.

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::internal::CatalogDatabase;
use stoa_sql::{Access, Copy, CopyFrom, Delete, Insert, Merge, Statement, Update};

use crate::lake_catalogs::{Client, check_writable};
use crate::names::files::or_cancelled;
use crate::writes::Writes;
use crate::{Error, Result, Store};

/// Checks that all nodes know the statement and its entry.
pub(crate) fn check_supported(store: &dyn Store) -> Result<()> {
    if store.text_forwarder().is_some() {
        let message = "an Iceberg catalog requires feature level 2: upgrade and start all nodes (see SHOW CLUSTER NODES)";
        return Err(Error::Known(Cause::NotSupported, message.into()));
    }
    Ok(())
}

/// Contacts the catalog, and then creates the database together with its entry.
pub(crate) fn create(writes: &Writes, statement: &CatalogDatabase, cancel: &CancelToken) -> Result<String> {
    let CatalogDatabase { name, if_not_exists, catalog } = statement;
    if writes.store().databases().contains(&name.to_lowercase()) {
        return match if_not_exists {
            true => Ok(format!("database {name} already exists, skipping")),
            false => Err(Error::Known(Cause::DatabaseExists, format!("database '{name}' already exists"))),
        };
    }
    let client = Client::open(catalog.clone(), &writes.names().file_access()?, cancel);
    client.and_then(|client| client.check()).map_err(|error| or_cancelled(error.in_database(name), cancel))?;
    writes.store().create_catalog_database(name, &catalog.encode())?;
    Ok(format!("database {name} created"))
}

/// Refuses a statement that writes to the database of a catalog, or names an entry. Requests without a statement, and names that only
/// a backup or the recycle bin has, are checked by [`super::schema::SchemaTransaction::begin`].
pub(crate) fn check_targets(store: &dyn Store, statement: &Statement) -> Result<()> {
    let check = |name: &str| {
        if TableName::decode(name).is_catalog_entry() {
            return Err(Error::Invalid("this name is reserved for the definition of a catalog".into()));
        }
        check_writable(store, name)
    };
    match statement {
        Statement::Insert(Insert { table, .. })
        | Statement::Update(Update { table, .. })
        | Statement::Delete(Delete { table, .. })
        | Statement::Merge(Merge { table, .. })
        | Statement::Copy(Copy::From(CopyFrom { table, .. })) => check(table),
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => check(&table.name),
        // It belongs to the session.
        Statement::CreateTemporaryView { .. } => Ok(()),
        _ if statement.access() == Access::Ddl => statement.clone().names_mut().into_iter().try_for_each(|name| check(name)),
        _ => Ok(()),
    }
}
