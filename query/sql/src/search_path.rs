//! Where the name of a table or view is looked up: among the temporary relations, then among the stored ones.

use stoa_plan::names::qualified;

use crate::{Catalog, CatalogEntry};

/// The most views and functions that may be nested.
pub(crate) const MAX_VIEW_DEPTH: u32 = 32;

/// Where names are looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SearchPath {
    /// In a statement or a temporary view.
    Session,
    /// In CREATE VIEW, where a temporary relation is an error.
    NewView,
    /// In a stored view.
    StoredView,
    /// In a stored view that reads with the privileges of the session.
    InvokerView,
}

/// The result of a lookup.
pub(crate) struct Resolved {
    /// The name in the catalog.
    pub(crate) name: String,
    pub(crate) entry: Option<CatalogEntry>,
    pub(crate) temporary: bool,
}

impl SearchPath {
    /// Looks up `[qualifier.]name`. `database` is that of the enclosing view, unless it is the session's.
    pub(crate) fn resolve(self, catalog: &dyn Catalog, database: Option<&str>, qualifier: Option<&str>, name: &str) -> Resolved {
        let (name, is_stored) = self.key(catalog, database, qualifier, name);
        let own = if is_stored { None } else { catalog.temporary_relation(&name) };
        Resolved { temporary: own.is_some(), entry: own.or_else(|| catalog.stored_relation(&name)), name }
    }

    /// The key of such a name in the catalog, and whether only a stored object can have it.
    pub(crate) fn key(
        self,
        catalog: &dyn Catalog,
        database: Option<&str>,
        qualifier: Option<&str>,
        name: &str,
    ) -> (String, bool) {
        let is_stored = matches!(self, SearchPath::StoredView | SearchPath::InvokerView);
        // The default schemas of a stored view were resolved when it was created.
        let in_schema = !is_stored && qualifier.is_some_and(|schema| catalog.is_default_schema(&schema.to_lowercase()));
        let database = qualifier.filter(|_| !in_schema).or(database);
        (database.map_or_else(|| name.to_owned(), |database| qualified(database, name)), in_schema || is_stored)
    }

    /// The search path of the query of a view.
    pub(crate) fn of_view(temporary: bool) -> SearchPath {
        if temporary { SearchPath::Session } else { SearchPath::StoredView }
    }
}
