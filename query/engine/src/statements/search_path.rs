//! Resolves `public.t` and `main.t` where they are the target of a statement; the binder resolves the tables that queries read.
//!
//! Such a name always means a stored object. If a temporary one hides it, the statement runs in a copy of the session in which only
//! queries see temporary relations.

use stoa_admin::{AdminCommand, UserCommand};
use stoa_plan::names::TableName;
use stoa_sql::{Catalog, CreateTable, DEFAULT_SCHEMAS, Delete, Insert, Merge, Statement, Update};

use super::Queries;
use crate::names::Namespace;
use crate::{Error, Result};

impl Queries {
    /// The statement without default schemas in its targets, and the session to run it in; `None` if neither changes.
    pub(crate) fn resolve_targets(&self, statement: &Statement) -> Result<Option<(Namespace, Statement)>> {
        let is_temporary = |name: &str| self.view().view.temporary_entry(name).is_some();
        match statement {
            Statement::Query(_) => return Ok(None),
            Statement::Update(update)
                if update.joined
                    && let Some(update) = update.with_resolved_target(&self.view()) =>
            {
                return Ok(Some((self.names().clone(), Statement::Update(update))));
            }
            Statement::Admin(AdminCommand::SetCollation { database, collation })
                if database.is_empty() && !self.store().database_name().is_empty() =>
            {
                let (database, collation) = (self.store().database_name().to_owned(), collation.clone());
                return Ok(Some((self.names().clone(), Statement::Admin(AdminCommand::SetCollation { database, collation }))));
            }
            Statement::Insert(Insert { table, .. })
            | Statement::Update(Update { table, .. })
            | Statement::Delete(Delete { table, .. })
                if TableName::decode(table).database.is_none() =>
            {
                return Ok(None);
            }
            // The columns of a stored view do not depend on the session.
            Statement::Describe { name } if self.names().temporary.is_used() && !is_temporary(name) => {
                return Ok(Some((self.names().without_temporary(), statement.clone())));
            }
            _ => {}
        }
        let mut resolved = statement.clone();
        let (stored, others) = self.strip_schemas(&mut resolved);
        if stored.is_empty() {
            return Ok(None);
        }
        let names = match statement {
            _ if !stored.iter().any(|name| is_temporary(name)) => self.names().clone(),
            // CREATE itself determines whether the new object is temporary.
            Statement::CreateTable(CreateTable { like: Some(like), .. }) if !others.contains(&like.table) => {
                Namespace { temporary_sources: Some(self.names().no_temporary()), ..self.names().clone() }
            }
            Statement::CreateTable(_)
            | Statement::CreateTableAs { .. }
            | Statement::CreateView { .. }
            | Statement::MaterializedView(_)
            | Statement::CreateTemporaryView { .. } => self.names().clone(),
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_) => {
                Namespace { temporary_sources: Some(self.names().temporary.clone()), ..self.names().without_temporary() }
            }
            _ if others.iter().any(|name| is_temporary(name)) => {
                return Err(Error::Invalid(
                    "use separate statements for temporary tables and the stored tables they hide".into(),
                ));
            }
            _ => self.names().without_temporary(),
        };
        Ok(Some((Namespace { target_schema: target_schema(statement), ..names }, resolved)))
    }

    /// Removes default schemas from the targets. Returns the names that had one, and the others.
    fn strip_schemas(&self, statement: &mut Statement) -> (Vec<String>, Vec<String>) {
        let (catalog, mut stored, mut others) = (self.view(), vec![], vec![]);
        if let Statement::Admin(AdminCommand::User(UserCommand::Grant(grant) | UserCommand::Revoke(grant))) = statement
            && !grant.table.is_empty()
            && catalog.is_default_schema(&grant.database)
        {
            grant.database.clear();
            stored.push(grant.table.clone());
        }
        for name in statement.names_mut() {
            match TableName::decode(name) {
                TableName { database: Some(schema), table: plain }
                    if TableName::decode(plain).database.is_none() && catalog.is_default_schema(schema) =>
                {
                    *name = plain.to_owned();
                    stored.push(name.clone());
                }
                _ => others.push(name.clone()),
            }
        }
        (stored, others)
    }
}

/// The default schema in the target of DML.
fn target_schema(statement: &Statement) -> Option<&'static str> {
    match statement {
        Statement::Insert(Insert { table, .. })
        | Statement::Update(Update { table, .. })
        | Statement::Delete(Delete { table, .. })
        | Statement::Merge(Merge { table, .. }) => {
            DEFAULT_SCHEMAS.into_iter().find(|schema| TableName::decode(table).database == Some(schema))
        }
        _ => None,
    }
}
