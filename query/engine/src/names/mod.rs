//! What the names in a statement refer to: temporary objects, stored ones, and files.

pub(crate) mod catalog_tables;
pub(crate) mod files;
pub(crate) mod kinds;
pub(crate) mod temporary;
pub(crate) mod view;

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_plan::names::relative;
use stoa_sql::{CatalogEntry, Statement};

use self::catalog_tables::CatalogTables;
use self::kinds::Operation;
use self::temporary::{Discard, Temporary, no_table};
use self::view::View;
use crate::authorization::Authorizer;
use crate::context::Context;
use crate::lake_catalogs::is_in_catalog;
use crate::{FileTables, Result, Store, writable};

/// See the module.
#[derive(Clone)]
pub(crate) struct Namespace {
    pub cx: Context,
    pub temporary: Arc<Temporary>,
    /// The temporary relations that queries see while the target of the statement skips them.
    pub temporary_sources: Option<Arc<Temporary>>,
    /// The default schema, such as `public`, that was removed from the target of the statement.
    pub target_schema: Option<&'static str>,
    /// The files that are tables of the statement.
    pub files: FileTables,
    /// The tables of Iceberg catalogs that the statement has loaded; `None` if it cannot use any.
    pub catalog_tables: Option<Arc<CatalogTables>>,
}

impl Namespace {
    pub fn new(cx: Context, discard: Discard) -> Namespace {
        let temporary = Arc::new(Temporary::new(&cx.store, discard));
        Namespace {
            cx,
            temporary,
            temporary_sources: None,
            target_schema: None,
            files: FileTables::default(),
            catalog_tables: None,
        }
    }

    pub fn cx(&self) -> &Context {
        &self.cx
    }

    pub fn store(&self) -> &dyn Store {
        &*self.cx().store
    }

    pub fn authorizer(&self) -> Authorizer<'_> {
        Authorizer { store: self.store() }
    }

    /// An empty set of temporary objects.
    pub fn no_temporary(&self) -> Arc<Temporary> {
        Arc::new(Temporary::new(&self.cx.store, self.temporary.discard))
    }

    /// A statement whose names of tables are those of this session.
    pub(crate) fn own_names(&self, mut statement: Statement) -> Statement {
        for name in statement.names_mut() {
            let own = relative(name, self.store().database_name());
            if own.len() < name.len() {
                *name = own.to_owned();
            }
        }
        statement
    }

    /// The temporary table or view that a query finds under a name.
    pub(crate) fn temporary_relation(&self, view: &View<'_>, name: &str) -> Option<CatalogEntry> {
        View { temporary: self.sources(), ..*view }.temporary_entry(name)
    }

    /// The temporary relations that the statement can read, in a query or with LIKE.
    pub(crate) fn sources(&self) -> &Temporary {
        self.temporary_sources.as_ref().unwrap_or(&self.temporary)
    }

    pub(crate) fn without_temporary(&self) -> Namespace {
        Namespace { temporary: self.no_temporary(), ..self.clone() }
    }

    /// The session for a data-modifying CTE or a LIKE clause, whose table is resolved as a source of the statement.
    pub(crate) fn with_temporary_targets(mut self) -> Namespace {
        if let Some(temporary) = self.temporary_sources.take() {
            self.temporary = temporary;
        }
        self
    }

    /// The name by which the store knows a temporary table of the session.
    pub(crate) fn temporary_name(&self, name: &str) -> Option<String> {
        self.temporary.name(self.store().database_name(), name)
    }

    /// As [`Session::described`], for a write: waits while DDL has the table locked.
    pub(crate) fn existing(&self, name: &str) -> Result<Arc<TableDef>> {
        self.unlocked(name).and_then(|def| kinds::check_user_writes(self.store(), &def).map(|()| def))
    }

    /// The same for a write whose plan has passed that check.
    pub(crate) fn unlocked(&self, name: &str) -> Result<Arc<TableDef>> {
        let def = self.described(name).map_err(|error| kinds::or_view(error, self.store(), name, Operation::Modify))?;
        if def.is_locked() { writable(self.store(), &def.name, || self.cx().activity.cancel()) } else { Ok(def) }
    }

    /// A table that must be there, a temporary one of the session first.
    pub(crate) fn described(&self, name: &str) -> Result<Arc<TableDef>> {
        if self.temporary.view(self.store().database_name(), name).is_some() {
            return Err(no_table(name));
        }
        let hidden = self.temporary.name(self.store().database_name(), name);
        let found = crate::store::existing(self.store(), hidden.as_deref().unwrap_or(name));
        found.map_err(|error| if is_in_catalog(self.store(), name) { catalog_tables::unsupported(name) } else { error })
    }
}

/// Table names are case-insensitive.
pub(crate) fn same_name(a: &str, b: &str) -> bool {
    a == b || a.to_lowercase() == b.to_lowercase()
}
