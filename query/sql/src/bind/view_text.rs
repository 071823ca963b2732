//! The text of a view, which keeps its columns when its tables get others.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;
use stoa_admin::quote_identifier;
use stoa_plan::Query;

use super::scope::Visible;
use super::{Binder, Instants, Namespace, Queries, template};
use crate::dialect::StoredSql;
use crate::search_path::SearchPath;
use crate::token::{self, Lines, on_deep_stack};
use crate::{Catalog, QueryText, SqlError, file_tables};

const REMOVE_DATABASE: &str = "remove the name of the database from the query of this view";

/// Where a view is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Home {
    Session,
    CurrentDatabase,
    OtherDatabase,
    /// The current database, under whatever name it has later.
    Relocatable,
}

/// The edits that make the text of a view independent of later changes to the catalog.
pub(super) struct Definition {
    home: Home,
    /// The columns of each `*`.
    stars: Vec<(Span, String)>,
    /// The resolved names of tables, also where they qualify columns.
    tables: Vec<(Span, String)>,
}

impl Definition {
    /// For the body of a function, whose names resolve in its own database.
    pub(super) fn of_function() -> Definition {
        Definition { home: Home::CurrentDatabase, stars: vec![], tables: vec![] }
    }

    /// The edited text; `None` if edits overlap. `expands` tells by its columns whether a `*` is replaced.
    pub(super) fn apply(&self, text: &str, expands: impl Fn(&str) -> bool) -> Option<String> {
        replaced(text, self.stars.iter().filter(|(_, columns)| expands(columns)).chain(&self.tables).cloned().collect())
    }

    /// A part of the text may be bound more than once.
    fn rename(&mut self, span: Span, text: String) {
        if self.tables.iter().all(|(known, _)| *known != span) {
            self.tables.push((span, text));
        }
    }
}

/// Checks that the query of a stored view reads no temporary relation.
///
/// # Errors
/// If it does, and as [`crate::bind_query`].
pub fn check_stored_view(query: &QueryText, catalog: &dyn Catalog) -> Result<(), SqlError> {
    definition(written(query), catalog, Home::CurrentDatabase, SearchPath::NewView).map(drop)
}

fn written(query: &QueryText) -> StoredSql<'_> {
    StoredSql::new(query.sql(), query.dialect())
}

fn definition(view: StoredSql<'_>, catalog: &dyn Catalog, home: Home, path: SearchPath) -> Result<Definition, SqlError> {
    let unedited = || Definition { home, stars: vec![], tables: vec![] };
    // Spans must be relative to the text that is stored.
    let tokens = template::view_tokens(view.text, view.dialect)?;
    on_deep_stack(&tokens, || {
        let mut binder = Binder::new(catalog, view.dialect);
        (binder.namespace.definition, binder.namespace.search_path) = (Some(unedited()), path);
        binder.settings.native_types |= view.native_types;
        binder.queries().query(&template::view_query(&tokens)?)?;
        Ok(binder.namespace.definition.unwrap_or_else(unedited))
    })
}

/// As [`crate::bind_query`], for the query of a view.
///
/// # Errors
/// As [`crate::bind_query`].
pub fn bind_view(query: &QueryText, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    bind_with(query, catalog, written(query).native_types)
}

/// Binds a result of [`view_text`]. Also returns whether the query is immutable: it depends on neither the time nor the session.
///
/// # Errors
/// As [`crate::bind_query`], but without a location, since the text is not that of a statement.
pub fn bind_stored_view(text: &str, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    let StoredSql { text, dialect, native_types, .. } = StoredSql::decode(text);
    let query = QueryText::new(template::view_tokens(text, dialect)?, text).of(dialect);
    let bind = || {
        let mut binder = Binder::of(&query, catalog);
        (binder.settings.native_types, binder.namespace.search_path) = (native_types, SearchPath::StoredView);
        binder.bind(&*query.tree()?, Instants::Kept)
    };
    query.bound(bind).map_err(|error| SqlError { location: None, ..error })
}

/// A result of [`view_text`] without the name of the catalog's database, so that it stays valid in a copy under another name.
///
/// # Errors
/// As [`bind_stored_view`], and if a name needs its qualifier.
pub fn relocatable_view_text(text: &str, catalog: &dyn Catalog) -> Result<String, SqlError> {
    let view = StoredSql::decode(text);
    let edits = definition(view, catalog, Home::Relocatable, SearchPath::StoredView);
    let edits = edits.map_err(|error| SqlError { location: None, ..error })?;
    let text = &replaced(view.text, edits.tables).ok_or_else(|| SqlError::new(REMOVE_DATABASE))?;
    Ok(StoredSql { text, ..view }.encode())
}

fn bind_with(query: &QueryText, catalog: &dyn Catalog, native_types: bool) -> Result<Query, SqlError> {
    let query = query.with_tokens(file_tables::of_view(query.tokens().to_vec())?.0);
    query.bound(|| {
        let mut binder = Binder::of(&query, catalog);
        binder.settings.native_types = native_types;
        Ok(binder.bind(&*query.tree()?, Instants::Described)?.0)
    })
}

/// The stored text of a view: its query, with the names of the columns in place of each `*`.
///
/// A view of another database than the session's (`elsewhere`) has the names of tables with their database.
///
/// # Errors
/// As [`crate::bind_query`].
pub fn view_text(query: &QueryText, catalog: &dyn Catalog, elsewhere: bool) -> Result<String, SqlError> {
    text_for(query, catalog, if elsewhere { Home::OtherDatabase } else { Home::CurrentDatabase })
}

/// As [`view_text`], for a temporary view.
///
/// # Errors
/// As [`crate::bind_query`].
pub fn temporary_view_text(query: &QueryText, catalog: &dyn Catalog) -> Result<String, SqlError> {
    text_for(query, catalog, Home::Session)
}

fn text_for(query: &QueryText, catalog: &dyn Catalog, home: Home) -> Result<String, SqlError> {
    let (view, dialect) = (written(query), query.dialect());
    let is_native = catalog.native_types() || view.native_types;
    let bound = bind_with(query, catalog, is_native)?;
    let Definition { stars, tables, .. } = definition(view, catalog, home, SearchPath::Session)?;
    let has_same_columns = |text: &String| {
        let again = template::view_tokens(text, dialect).map(|tokens| QueryText::new(tokens, text.as_str()).of(dialect));
        again.and_then(|again| bind_with(&again, catalog, is_native)).is_ok_and(|again| {
            let mut columns = again.output.iter().zip(&bound.output);
            again.output.len() == bound.output.len() && columns.all(|(a, b)| (&a.name, a.ty) == (&b.name, b.ty))
        })
    };
    // Where names are ambiguous the star stays.
    let expands = !stars.is_empty() && replaced(view.text, stars.clone()).as_ref().is_some_and(has_same_columns);
    if home == Home::OtherDatabase && !stars.is_empty() && !expands {
        return Err(SqlError::new("duplicate column names: list the columns of the view instead of *"));
    }
    let text = replaced(view.text, if expands { [stars, tables].concat() } else { tables });
    let text = &text.ok_or_else(|| SqlError::new("list the columns of the view instead of *"))?;
    let as_invoker = query.view_security.as_invoker == Some(true) && home != Home::Session;
    Ok(StoredSql { text, as_invoker, native_types: is_native, ..view }.encode())
}

impl Queries<'_, '_> {
    /// Notes the name by which a stored view will find the table or function that is meant now.
    pub(super) fn note_table(&mut self, name: &Ident, qualifier: Option<&Ident>) -> Result<(), SqlError> {
        let Some(home) = self.namespace.definition.as_ref().map(|definition| definition.home) else { return Ok(()) };
        if home == Home::Relocatable {
            let Some(database) = qualifier.filter(|database| self.namespace.is_database(database, self.settings)) else {
                return Ok(());
            };
            if self.scopes.may_be_cte(name) {
                return Err(SqlError::new(format!("a CTE may hide table '{}': rename the CTE or omit the database", name.value)));
            }
            return self.namespace.note_own_database(database, name, &token::folded(name));
        }
        let is_edited = match qualifier {
            // A database called `public` may be created later.
            Some(qualifier) => home != Home::Session && self.namespace.is_default_schema(qualifier),
            None => home == Home::OtherDatabase && !file_tables::is_file(name),
        };
        if self.namespace.views > 0 || !is_edited {
            return Ok(());
        }
        if name.span.start.line == 0 {
            return Err(SqlError::new(format!("qualify table '{}' with its database in this view", name.value)));
        }
        let needs_database = home == Home::OtherDatabase || self.scopes.may_be_cte(name);
        let database = self.namespace.database.clone().or_else(|| self.settings.session().database).filter(|_| needs_database);
        let text = database.map(|database| quote_identifier(&database) + ".").unwrap_or_default()
            + &quote_identifier(&token::folded(name));
        let span = qualifier.map_or(name.span, |qualifier| qualifier.span.union(&name.span));
        if let Some(definition) = &mut self.namespace.definition {
            definition.rename(span, text);
        }
        Ok(())
    }
}

impl Namespace<'_> {
    /// Notes that `database.table` is the table `resolved` of the view's own database.
    pub(super) fn note_own_database(&mut self, database: &Ident, table: &Ident, resolved: &str) -> Result<(), SqlError> {
        let Some(definition) = &mut self.definition else { return Ok(()) };
        if definition.home != Home::Relocatable || self.views > 0 {
            return Ok(());
        }
        if database.span.start.line == 0 || table.span.start.line == 0 {
            return Err(SqlError::new(REMOVE_DATABASE));
        }
        // Without its qualifier, a keyword needs quotes.
        definition.rename(database.span.union(&table.span), quote_identifier(resolved));
        Ok(())
    }

    /// Notes what a `*` of the text stands for; what is in a view keeps its own text.
    pub(super) fn note_star(&mut self, span: Span, columns: &[Visible]) {
        if self.views > 0 || span.start.line == 0 {
            return;
        }
        let Some(Definition { stars, .. }) = &mut self.definition else { return };
        if stars.iter().any(|(known, _)| *known == span) {
            return;
        }
        let column = |column: &Visible| match &column.table {
            Some(table) => format!("{}.{}", quote_identifier(table), quote_identifier(&column.name)),
            None => quote_identifier(&column.name),
        };
        stars.push((span, columns.iter().map(column).collect::<Vec<_>>().join(", ")));
    }
}

/// The text with other words in some places; `None` if these overlap.
fn replaced(text: &str, mut places: Vec<(Span, String)>) -> Option<String> {
    let lines = Lines::new(text);
    places.sort_by_key(|(span, _)| (span.start.line, span.start.column));
    let (mut written, mut end) = (String::new(), 0);
    for (span, columns) in places {
        let start = lines.offset(span.start);
        written.push_str(text.get(end..start)?);
        written.push_str(&columns);
        end = lines.offset(span.end);
    }
    written.push_str(text.get(end..)?);
    Some(written)
}
