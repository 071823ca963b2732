//! Row policies, which only administrators see.

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::RowPolicy;
use stoa_plan::names::TableName;
use stoa_sql::internal::{StoredSql, written_condition};
use stoa_sql::{Zone, backquote_identifier, in_backquotes};

use super::{Listed, Rows, Source, text};
use crate::Store;
use crate::authorization::row_policies::restricts;
use crate::resource_pools::is_administrator;

pub(super) const COLUMNS: &str = "TABLE_SCHEMA TABLE_NAME POLICY_NAME POLICY_TYPE POLICY_CONDITION APPLIES_TO TIME_ZONE";

pub(super) fn rows(source: &Source<'_>) -> Rows {
    let (tables, mut rows) = (if is_administrator(source.view.store) { source.tables()? } else { vec![] }, vec![]);
    for Listed { database, def, .. } in tables {
        for policy in def.row_policies() {
            rows.push(
                [database.clone()].into_iter().chain(listed(&def, policy)).chain([policy.zone.clone()]).map(text).collect(),
            );
        }
    }
    Ok(rows)
}

fn table_name(def: &TableDef) -> &str {
    TableName::decode(&def.name).table
}

fn kind(policy: &RowPolicy) -> &'static str {
    if policy.restrictive { "RESTRICTIVE" } else { "PERMISSIVE" }
}

/// What follows TO.
fn applies_to(policy: &RowPolicy, quoted: fn(&str) -> String) -> String {
    let names = Vec::from_iter(policy.grantees.iter().map(|name| quoted(name))).join(", ");
    match (policy.all_except, names.is_empty()) {
        (true, true) => "ALL".to_owned(),
        (true, false) => format!("ALL EXCEPT {names}"),
        (false, _) => names,
    }
}

/// The table, name, type, condition and grantees of a policy.
pub(crate) fn listed(def: &TableDef, policy: &RowPolicy) -> [String; 5] {
    let condition = in_backquotes(&written_condition(StoredSql::decode(&policy.condition).text, table_name(def)), false);
    [table_name(def).to_owned(), policy.name.clone(), kind(policy).to_owned(), condition, applies_to(policy, str::to_owned)]
}

/// The statement that creates a policy again, for a MySQL client or for another one in a time zone.
pub(crate) fn create_statement(def: &TableDef, policy: &RowPolicy, mysql: bool, session_zone: Zone) -> String {
    let written = written_condition(&policy.condition, table_name(def));
    let zone = Zone::parse(&policy.zone).ok().filter(|zone| *zone != Zone::UTC || session_zone != Zone::UTC);
    let condition = in_backquotes(&StoredSql { zone, ..StoredSql::decode(&written) }.encode(), mysql);
    let [name, table] = [policy.name.as_str(), table_name(def)].map(backquote_identifier);
    let grantees = applies_to(policy, backquote_identifier);
    format!("CREATE ROW POLICY {name} ON {table} AS {} USING ({condition}) TO {grantees}", kind(policy))
}

/// The clauses that end SHOW CREATE TABLE, so that a dump keeps the policies. For a user who may not see those, a placeholder hides all
/// rows of the restored table.
pub(crate) fn table_clauses(store: &dyn Store, def: &TableDef, mysql: bool) -> String {
    let (name, condition, zone) = ("not_shown".to_owned(), "false".to_owned(), Zone::UTC.name());
    let placeholder = [RowPolicy { name, condition, zone, all_except: true, ..RowPolicy::default() }];
    let string = |text: &str| {
        let text = text.replace('\'', "''");
        // Other servers skip the clause as a comment, which the string must neither end nor nest.
        if mysql { text.replace('\\', "\\\\").replace("*/", "*\\/").replace("/*", "/\\*") } else { text }
    };
    let clause = |policy: &RowPolicy| {
        let (name, grantees) = (backquote_identifier(&policy.name), applies_to(policy, backquote_identifier));
        let (condition, zone) = (string(&policy.condition), &policy.zone);
        let clause = format!("ROW POLICY {name} AS {} USING '{condition}' TIME ZONE '{zone}' TO {grantees}", kind(policy));
        if mysql { super::create::ours(&clause) } else { format!(" {clause}") }
    };
    let policies = if restricts(store, def) { &placeholder[..] } else { def.row_policies() };
    policies.iter().map(clause).collect()
}
