//! CREATE, DROP and SHOW ROW POLICY. A policy is part of the definition of its table.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::{RowPolicy, lasting_identity};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_plan::names::{TableName, shown};
use stoa_sql::internal::{DumpedPolicy, PolicyCondition, RowPolicyStatement, StoredSql, stored_condition};
use stoa_sql::{CreateTable, Statement};

use super::indexes;
use super::schema::SchemaTransaction;
use crate::authorization::row_policies::condition;
use crate::information_schema::row_policies::{create_statement, listed};
use crate::names::kinds::{Operation, is_listed};
use crate::names::same_name;
use crate::names::view::table_info;
use crate::statements::Queries;
use crate::writes::Writes;
use crate::{Error, Outcome, Result, Store, text_table};

pub(crate) fn run(writes: &Writes, statement: &RowPolicyStatement, cancel: &CancelToken) -> Result<Outcome> {
    match statement {
        RowPolicyStatement::Create { name, table, or_replace, if_not_exists, restrictive, condition, grantees, all_except } => {
            let written = RowPolicy {
                name: name.clone(),
                condition: condition.clone(),
                restrictive: *restrictive,
                grantees: grantees.clone(),
                all_except: *all_except,
                ..RowPolicy::default()
            };
            create(writes, table, written, (*or_replace, *if_not_exists), cancel).map(Outcome::Done)
        }
        RowPolicyStatement::CreateTable { create, policies } => create_table(writes, create, policies, cancel).map(Outcome::Done),
        RowPolicyStatement::Drop { name, table, if_exists } => {
            drop_policy(writes, name, table, *if_exists, cancel).map(Outcome::Done)
        }
        RowPolicyStatement::Show { table } => {
            let store = writes.store();
            let mut tables =
                table.as_ref().map_or_else(|| Ok(store.tables()), |table| target(writes, table).map(|def| vec![def]))?;
            tables.retain(|def| table.is_some() || is_listed(store, &def.name));
            tables.sort_by(|a, b| a.name.cmp(&b.name));
            let rows = Vec::from_iter(tables.iter().flat_map(|def| def.row_policies().iter().map(|policy| listed(def, policy))));
            text_table(&["Table", "Policy", "Type", "Condition", "Applies To"], &rows)
        }
        RowPolicyStatement::ShowCreate { name, table } => {
            let def = target(writes, table)?;
            let policy = &def.row_policies()[position(&def, name).ok_or_else(|| missing(name, table))?];
            let text = create_statement(&def, policy, writes.cx().client.mysql, writes.cx().variables.zone());
            text_table(&["Policy", "Create Row Policy"], &[[policy.name.clone(), text]])
        }
    }
}

fn target(writes: &Writes, table: &str) -> Result<Arc<TableDef>> {
    check_stored(writes, table)?;
    Operation::Alter.target(writes.store(), table)
}

fn check_stored(writes: &Writes, table: &str) -> Result<()> {
    if writes.names().temporary_name(table).is_some() || TableName::decode(table).is_temporary() {
        return Err(Error::Known(Cause::NotSupported, "row policies on temporary tables are not supported".into()));
    }
    Ok(())
}

/// The table never exists without its policies. As after RESTORE TABLE, one that is invalid fails the queries of restricted users.
fn create_table(writes: &Writes, create: &Statement, dumped: &[DumpedPolicy], cancel: &CancelToken) -> Result<String> {
    let Statement::CreateTable(table) = create else { return Err(Error::Invalid("expected CREATE TABLE".into())) };
    check_supported(writes.store())?;
    check_stored(writes, &table.name)?;
    super::definition::check_ignored(writes, table)?;
    let mut policies: Vec<RowPolicy> = vec![];
    for DumpedPolicy { policy, grantees, all_except } in dumped.iter().cloned() {
        let PolicyCondition { name, condition, zone, restrictive } = policy;
        if policies.iter().any(|other| same_name(&other.name, &name)) {
            return Err(Error::Invalid(format!("row policy '{name}' is specified more than once")));
        }
        policies.push(RowPolicy { name, condition, zone: zone.name(), restrictive, grantees, all_except });
    }
    policies.sort_by(|a, b| a.name.cmp(&b.name));
    super::create::create_table_with(writes, table, policies, cancel)
}

/// The warnings for a new table without policies that copies or replaces a table with some.
pub(super) fn loss_notices(writes: &Writes, create: &CreateTable) -> Vec<String> {
    let others = create.like.iter().map(|like| &like.table).chain(create.or_replace.then_some(&create.name));
    let protected = others.filter(|name| writes.store().table(name).is_some_and(|def| !def.row_policies().is_empty()));
    let notice = |name: &String| format!("the new table does not have the row policies of table '{}'", shown(name));
    protected.map(|name| indexes::warned(writes.queries(), notice(name))).collect()
}

fn position(def: &TableDef, name: &str) -> Option<usize> {
    def.row_policies().iter().position(|policy| same_name(&policy.name, name))
}

fn missing(name: &str, table: &str) -> Error {
    Error::Invalid(format!("row policy '{name}' does not exist on table '{}'", shown(table)))
}

/// An older coordinator would show all rows.
pub(super) fn check_supported(store: &dyn Store) -> Result<()> {
    if store.deployment().lacks_collation_weights() {
        let message = "row policies require feature level 2: upgrade and start all nodes (see SHOW CLUSTER NODES)";
        return Err(Error::Known(Cause::NotSupported, message.into()));
    }
    Ok(())
}

fn create(
    writes: &Writes,
    table: &str,
    written: RowPolicy,
    (or_replace, if_not_exists): (bool, bool),
    cancel: &CancelToken,
) -> Result<String> {
    check_supported(writes.store())?;
    let transaction = SchemaTransaction::begin_online(writes.cx(), &[table], cancel)?;
    let (def, name) = (target(writes, table)?, written.name.clone());
    let mut policies = def.row_policies().to_vec();
    match position(&def, &name) {
        Some(_) if if_not_exists => return Ok(format!("row policy {name} already exists, skipping")),
        Some(at) if or_replace => drop(policies.remove(at)),
        Some(_) => return Err(Error::Invalid(format!("row policy '{name}' already exists on table '{}'", shown(table)))),
        None => {}
    }
    if let Some(unknown) = written.grantees.iter().find(|name| !writes.store().deployment().has_grantee(name)) {
        return Err(Error::Invalid(format!("user or role '{unknown}' does not exist")));
    }
    let policy = stored(writes.queries(), &def, written)?;
    let bound = writes.queries().bind_policy(&def, &policy)?;
    check_recursion(writes.queries(), &def, &bound)?;
    policies.push(policy);
    policies.sort_by(|a, b| a.name.cmp(&b.name));
    commit(transaction, &def, policies)?;
    let notice = may_fail(&bound).then(|| {
        let notice = "its condition may raise an error that shows a value of a hidden row".to_owned();
        format!("; {}", indexes::warned(writes.queries(), notice))
    });
    Ok(format!("row policy {name} created{}", notice.unwrap_or_default()))
}

/// A policy with the settings of the session that creates it.
fn stored(queries: &Queries, def: &TableDef, written: RowPolicy) -> Result<RowPolicy> {
    let (sql, variables) = (StoredSql::decode(&written.condition), &queries.cx().variables);
    let zone = sql.zone.unwrap_or_else(|| variables.zone()).name();
    let text = StoredSql { zone: None, native_types: sql.native_types || variables.native_types(), ..sql }.encode();
    let policy = RowPolicy { condition: text, zone, ..written };
    Ok(RowPolicy { condition: stored_condition(&condition(&policy)?, &table_info(def), &queries.view())?, ..policy })
}

/// Refuses a condition that leads back to its table, directly or through the policies of the tables that it reads.
fn check_recursion(queries: &Queries, def: &TableDef, bound: &Query) -> Result<()> {
    let read = |query: &Query| Vec::from_iter(query.scans().iter().filter_map(|scan| queries.store().table(&scan.table)));
    let (mut open, mut seen) = (read(bound), vec![]);
    while let Some(other) = open.pop() {
        if same_name(&other.name, &def.name) {
            return Err(Error::Invalid(format!("the row policies of table '{}' would be recursive", shown(&def.name))));
        }
        if !seen.contains(&other.name) {
            seen.push(other.name.clone());
            let policies = other.row_policies().iter().filter_map(|policy| queries.bind_policy(&other, policy).ok());
            open.extend(policies.flat_map(|bound| read(&bound)));
        }
    }
    Ok(())
}

fn may_fail(bound: &Query) -> bool {
    let mut found = false;
    bound
        .root
        .walk(&mut |plan| found |= plan.expressions().into_iter().any(|expr| stoa_plan::barrier::may_fail(expr, &|_| false)));
    found
}

fn drop_policy(writes: &Writes, name: &str, table: &str, if_exists: bool, cancel: &CancelToken) -> Result<String> {
    let transaction = SchemaTransaction::begin_online(writes.cx(), &[table], cancel)?;
    let def = (!if_exists || writes.store().table(table).is_some()).then(|| target(writes, table)).transpose()?;
    let Some((at, def)) = def.and_then(|def| Some((position(&def, name)?, def))) else {
        return if if_exists { Ok(format!("row policy {name} does not exist, skipping")) } else { Err(missing(name, table)) };
    };
    let mut policies = def.row_policies().to_vec();
    policies.remove(at);
    commit(transaction, &def, policies).map(|()| format!("row policy {name} dropped"))
}

/// The new revision makes leaves refuse the plans of a coordinator that has not heard of the change.
fn commit(mut transaction: SchemaTransaction<'_>, def: &TableDef, policies: Vec<RowPolicy>) -> Result<()> {
    transaction.alter(def, def.clone().with_row_policies(policies).identified(lasting_identity(def)));
    transaction.commit()
}
