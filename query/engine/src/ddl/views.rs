//! CREATE VIEW and DROP VIEW.

use stoa_columnstore::SchemaChange;
use stoa_plan::names::TableName;
use stoa_sql::QueryText;
use stoa_sql::internal::StoredSql;

use super::materialized_views;
use super::schema::SchemaTransaction;
use crate::Result;
use crate::names::same_name;
use crate::writes::Writes;

/// A view is bound once before it is kept, so that its errors show now.
pub(crate) fn create_view(writes: &Writes, name: &str, query: &QueryText, or_replace: bool) -> Result<String> {
    let elsewhere = TableName::decode(name).database.is_some();
    let mut query = query.clone();
    let was_invoker = || writes.store().view(name).is_some_and(|text| StoredSql::decode(&text).as_invoker);
    query.view_security.as_invoker.get_or_insert_with(was_invoker);
    let text = stoa_sql::view_text(&query, &writes.queries().view(), elsewhere)?;
    let exclusive = SchemaTransaction::begin(writes.store(), &[name], &writes.cx().cancel_token())?;
    if or_replace {
        materialized_views::check_ordinary(writes.store(), name, "CREATE OR REPLACE")?;
    } else {
        exclusive.check_free(name)?;
    }
    writes.store().create_view(name, &text, or_replace)?;
    warn_of_definer(writes, &query);
    Ok(format!("view {name} created"))
}

pub(super) fn warn_of_definer(writes: &Writes, query: &QueryText) {
    if query.view_security.names_definer && query.view_security.as_invoker != Some(true) {
        warn_of_ignored_definer(writes, "view");
    }
}

pub(super) fn warn_of_ignored_definer(writes: &Writes, kind: &str) {
    if writes.store().deployment().has_accounts() {
        let warning = format!("DEFINER is ignored: the privileges of that account do not limit what the {kind} reads");
        writes.cx().diagnostics.warn(warning);
    }
}

pub(crate) fn drop_views(writes: &Writes, names: &[String], if_exists: bool) -> Result<String> {
    let locked: Vec<&str> = names.iter().map(String::as_str).collect();
    let _exclusive = SchemaTransaction::begin(writes.store(), &locked, &writes.cx().cancel_token())?;
    let mut changes: Vec<SchemaChange> = vec![];
    for name in names.iter().filter(|name| !if_exists || writes.store().view(name).is_some()) {
        materialized_views::check_ordinary(writes.store(), name, "DROP")?;
        if !changes.iter().any(|change| same_name(change.name(), name)) {
            changes.push(SchemaChange::DropView(name.clone()));
        }
    }
    writes.store().commit_schema(changes)?;
    Ok(format!("view {} dropped", names.join(", ")))
}
