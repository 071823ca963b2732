//! Resolves `public.t` and `main.t` where they are the target of a statement; the binder resolves the tables that queries read.
//!
//! Such a name always means a stored object. If a temporary one hides it, the statement runs in a copy of the session in which only
//! queries see temporary relations.

use std::sync::Arc;

use stoa_admin::{AdminCommand, UserCommand};
use stoa_plan::names::TableName;
use stoa_sql::{Catalog, CatalogEntry, CreateTable, Delete, Insert, MaterializedViewStatement, Statement, Update};

use super::temporary::Temporary;
use super::{Session, View};
use crate::{Error, Result};

impl Session {
    /// The temporary table or view that a query finds under a name.
    pub(crate) fn temporary_relation(&self, view: &View<'_>, name: &str) -> Option<CatalogEntry> {
        View { temporary: self.sources(), ..*view }.temporary_entry(name)
    }

    /// The temporary relations that the statement can read, in a query or with LIKE.
    pub(super) fn sources(&self) -> &Temporary {
        self.temporary_sources.as_ref().unwrap_or(&self.temporary)
    }

    /// The statement without default schemas in its targets, and the session to run it in; `None` if neither changes.
    pub(super) fn resolve_targets(&self, statement: &Statement) -> Result<Option<(Session, Statement)>> {
        let is_temporary = |name: &str| self.view().view.temporary_entry(name).is_some();
        match statement {
            Statement::Query(_) => return Ok(None),
            Statement::Update(update)
                if update.joined
                    && let Some(update) = update.with_resolved_target(&self.view()) =>
            {
                return Ok(Some((self.clone(), Statement::Update(update))));
            }
            Statement::Admin(AdminCommand::SetCollation { database, collation })
                if database.is_empty() && !self.store.database_name().is_empty() =>
            {
                let (database, collation) = (self.store.database_name().to_owned(), collation.clone());
                return Ok(Some((self.clone(), Statement::Admin(AdminCommand::SetCollation { database, collation }))));
            }
            Statement::Insert(Insert { table, .. })
            | Statement::Update(Update { table, .. })
            | Statement::Delete(Delete { table, .. })
                if TableName::decode(table).database.is_none() =>
            {
                return Ok(None);
            }
            // The columns of a stored view do not depend on the session.
            Statement::Describe { name } if self.temporary.is_used() && !is_temporary(name) => {
                return Ok(Some((self.without_temporary(), statement.clone())));
            }
            _ => {}
        }
        let mut resolved = statement.clone();
        let (stored, others) = self.strip_schemas(&mut resolved);
        if stored.is_empty() {
            return Ok(None);
        }
        let session = match statement {
            _ if !stored.iter().any(|name| is_temporary(name)) => self.clone(),
            // CREATE itself determines whether the new object is temporary.
            Statement::CreateTable(CreateTable { like: Some(like), .. }) if !others.contains(&like.table) => {
                Session { temporary_sources: Some(Arc::new(Temporary::new(&self.store))), ..self.clone() }
            }
            Statement::CreateTable(_)
            | Statement::CreateTableAs { .. }
            | Statement::CreateView { .. }
            | Statement::MaterializedView(_)
            | Statement::CreateTemporaryView { .. } => self.clone(),
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_) => {
                Session { temporary_sources: Some(self.temporary.clone()), ..self.without_temporary() }
            }
            _ if others.iter().any(|name| is_temporary(name)) => {
                return Err(Error::Invalid(
                    "use separate statements for temporary tables and the stored tables they hide".into(),
                ));
            }
            _ => self.without_temporary(),
        };
        Ok(Some((session, resolved)))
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

    fn without_temporary(&self) -> Session {
        Session { temporary: Arc::new(Temporary::new(&self.store)), ..self.clone() }
    }

    /// The session for a data-modifying CTE or a LIKE clause, whose table is resolved as a source of the statement.
    pub(super) fn with_temporary_targets(mut self) -> Session {
        if let Some(temporary) = self.temporary_sources.take() {
            self.temporary = temporary;
        }
        self
    }

    /// Refuses a CREATE VIEW that reads temporary or given tables. The leader of a cluster, which creates the view, does not know these.
    pub(super) fn check_view_sources(&self, statement: &Statement) -> Result<()> {
        let (Statement::CreateView { query, .. } | Statement::MaterializedView(MaterializedViewStatement::Create { query, .. })) =
            statement
        else {
            return Ok(());
        };
        if !self.temporary.is_used() && self.files.given.is_empty() {
            return Ok(());
        }
        self.with_fresh_catalog(|| {
            let with_files = self.with_file_tables(statement)?;
            let session = with_files.as_ref().map_or(self, |(session, _)| session);
            Ok(stoa_sql::check_stored_view(query, &session.view())?)
        })
    }
}
