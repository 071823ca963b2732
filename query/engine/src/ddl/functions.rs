//! CREATE FUNCTION and DROP FUNCTION. A function is stored among the views, under a key that no view can have.

use stoa_columnstore::SchemaChange;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::CreateTable;
use stoa_sql::internal::{CheckedFunction, FunctionDefinition, check_function, shown_function};

use super::schema::SchemaTransaction;
use super::{definition, views};
use crate::writes::Writes;
use crate::{Error, Result};

/// Binds a new function, so that its errors show now and its creator's privileges are checked.
pub(crate) fn check(writes: &Writes, key: &str, function: &FunctionDefinition) -> Result<CheckedFunction> {
    if writes.store().text_forwarder().is_some() {
        let message = "CREATE FUNCTION requires feature level 2: upgrade and start all nodes (see SHOW CLUSTER NODES)";
        return Err(Error::Known(Cause::NotSupported, message.into()));
    }
    definition::check_ignored(writes, &CreateTable { ignored: function.ignored.clone(), ..CreateTable::default() })?;
    let elsewhere = TableName::decode(key).database.map(|name| writes.store().in_database(name)).transpose()?;
    let collation = writes.cx().default_collation(elsewhere.as_deref().unwrap_or(writes.store()));
    let checked = check_function(key, function, collation, &writes.queries().view())?;
    if function.names_definer && !function.as_invoker {
        views::warn_of_ignored_definer(writes, "function");
    }
    Ok(checked)
}

/// Stores a checked function. Returns false if one exists and may not be replaced.
pub(crate) fn store(
    writes: &Writes,
    key: &str,
    checked: &CheckedFunction,
    or_replace: bool,
    cancel: &CancelToken,
) -> Result<bool> {
    let _exclusive = SchemaTransaction::begin(writes.store(), &[key], cancel)?;
    if !or_replace && writes.store().view(key).is_some() {
        return Ok(false);
    }
    writes.store().create_view(key, &checked.text, or_replace)?;
    for missing in checked.missing.iter().collect::<std::collections::BTreeSet<_>>() {
        writes.cx().diagnostics.warn(format!("function '{}' cannot be called yet: {missing}", shown_function(key)));
    }
    Ok(true)
}

/// Returns whether the function existed. The views and functions that call it stay, as they do when a table is dropped.
pub(crate) fn remove(writes: &Writes, key: &str, cancel: &CancelToken) -> Result<bool> {
    if writes.store().text_forwarder().is_some() {
        return Ok(false);
    }
    let _exclusive = SchemaTransaction::begin(writes.store(), &[key], cancel)?;
    let exists = writes.store().view(key).is_some();
    if exists {
        writes.store().commit_schema(vec![SchemaChange::DropView(key.to_owned())])?;
    }
    Ok(exists)
}
