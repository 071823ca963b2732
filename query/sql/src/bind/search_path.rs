//! Resolves the name of a relation: a CTE first, then a temporary table or view, then a stored one.
//!
//! A stored view is read without checking privileges on its tables. Its names therefore resolve in the catalog only: nothing that the
//! reader defines can change their meaning. `public.t` and `main.t` skip CTEs and temporary relations too.

use std::mem::{replace, take};
use std::rc::Rc;

use sqlparser::ast::Ident;
use sqlparser::tokenizer::TokenWithSpan;
use stoa_plan::names::{TableName, shown};

use super::scope::Scope;
use super::wide_tables::{Mentions, WideTable};
use super::{Namespace, Queries, Relation, single_row, template};
use crate::dialect::StoredSql;
use crate::search_path::{MAX_VIEW_DEPTH, Resolved, SearchPath};
use crate::token::{folded, on_deep_stack};
use crate::{CatalogEntry, SqlError, file_tables};

/// A view is parsed at each use. So many of its tokens count as one expression of the statement.
const TOKENS_PER_EXPRESSION: usize = 4;

impl Queries<'_, '_> {
    /// A table of which the user may read only some columns.
    fn scan_readable(&mut self, name: &str, info: &crate::TableInfo, readable: &[String]) -> Result<Relation, SqlError> {
        let mut relation = self.scan_series(info.clone());
        // The policies come first, because they may read any column.
        if let Some(filter) = self.namespace.catalog.row_filter(&info.name)? {
            relation = super::row_policies::visible_rows(self, &info.name, relation, &filter)?;
        }
        self.columns.restrict(name, &relation.columns, readable);
        Ok(relation)
    }

    /// The rows that a name stands for. With `mentions`, a wide table may lack other columns.
    pub(super) fn relation(
        &mut self,
        written: &Ident,
        qualifier: Option<&Ident>,
        mentions: Option<&Mentions>,
    ) -> Result<Relation, SqlError> {
        let plain = folded(written);
        if qualifier.is_none() {
            if let Some(own) = self.namespace.own.as_ref().filter(|own| self.namespace.views == 0 && own.name == plain) {
                return own.clone().scan(self);
            }
            if let Some(relation) = self.named(written) {
                return relation;
            }
        }
        self.note_table(written, qualifier)?;
        let database = self.namespace.database.as_deref().filter(|_| !file_tables::is_file(written));
        let lookup = (self.namespace.search_path, database.map(str::to_owned), qualifier.map(folded), plain.clone());
        if let Some((table, mentions)) = self.scopes.wide_tables.get(&lookup).cloned().zip(mentions) {
            return Ok(self.scan_mentioned(&table, mentions));
        }
        let Resolved { name, entry, temporary } =
            self.namespace.search_path.resolve(self.namespace.catalog, database, qualifier.map(folded).as_deref(), &plain);
        if temporary && self.namespace.search_path == SearchPath::NewView {
            let message = format!("a stored view cannot read the temporary relation '{plain}': use CREATE TEMPORARY VIEW");
            return Err(SqlError::new(message));
        }
        if entry.is_some() && !temporary && self.namespace.search_path != SearchPath::StoredView {
            if let Some(CatalogEntry::Table(info)) = &entry
                && let Some(readable) = self.namespace.granted_columns(&name)
            {
                return self.scan_readable(&name, info, &readable);
            }
            self.namespace.catalog.may_read_stored(&name)?;
        }
        match entry {
            Some(CatalogEntry::Table(info)) if let Some(filter) = self.namespace.catalog.row_filter(&info.name)? => {
                let (table, rows) = (info.name.clone(), self.scan_series(info));
                super::row_policies::visible_rows(self, &table, rows, &filter)
            }
            Some(CatalogEntry::Table(info))
                if let Some(mentions) = mentions
                    && WideTable::is_wide(&info)
                    && self.namespace.catalog.native_columns(&info.name).is_none() =>
            {
                let series_timestamp = self.namespace.catalog.series_timestamp(&info.name);
                let table = Rc::new(WideTable::new(info, series_timestamp));
                self.scopes.wide_tables.insert(lookup, table.clone());
                Ok(self.scan_mentioned(&table, mentions))
            }
            Some(CatalogEntry::Table(info)) => Ok(self.scan_series(info)),
            // Inside a definer's view, the definer is the invoker.
            Some(CatalogEntry::View(text))
                if self.namespace.search_path != SearchPath::StoredView && StoredSql::decode(&text).as_invoker =>
            {
                self.view(&name, &text, SearchPath::InvokerView)
            }
            Some(CatalogEntry::View(text)) => self.view(&name, &text, SearchPath::of_view(temporary)),
            None => self.unstored(&name, qualifier.is_none() && plain.eq_ignore_ascii_case("dual")),
        }
    }

    /// The rows of a name that no table or view has.
    fn unstored(&mut self, name: &str, is_dual: bool) -> Result<Relation, SqlError> {
        if let Some(mut info) = self.namespace.catalog.streamed_table(name, &self.context.wanted)? {
            for column in info.columns.iter_mut().filter(|column| column.ty == stoa_plan::DataType::Utf8) {
                column.ty = self.conversions().connection_text();
            }
            self.settings.mark_single_use();
            return Ok(self.scan(&info, false));
        }
        match self.namespace.catalog.system_table(name, &self.context.wanted)? {
            Some(table) => Ok(self.system_table(name, table)),
            // A table of one row without columns, in MySQL and Oracle.
            None if is_dual => Ok(Relation { plan: single_row(), columns: vec![] }),
            None if self.namespace.catalog.is_external(name) => {
                let (info, readable) = self.namespace.external_table(name)?;
                self.settings.mark_single_use();
                match readable {
                    Some(readable) => self.scan_readable(name, &info, &readable),
                    None => Ok(self.scan_series(info)),
                }
            }
            None => Err(self.namespace.missing_table(name)),
        }
    }

    /// A view sees nothing of the statement that names it.
    fn view(&mut self, name: &str, text: &str, search_path: SearchPath) -> Result<Relation, SqlError> {
        if self.namespace.views >= MAX_VIEW_DEPTH {
            return Err(SqlError::new(format!("view '{}' references itself, or views are nested too deeply", shown(name))));
        }
        let sql = StoredSql::decode(text);
        let (tokens, first_scan) = (template::view_tokens(sql.text, sql.dialect)?, self.namespace.stored_scans.len());
        let relation = self.apart(name, sql, &tokens, search_path, |binder| binder.query(&template::view_query(&tokens)?));
        let relation =
            relation.map(|rows| Relation { plan: self.namespace.guarded(self.columns, rows.plan, first_scan), ..rows });
        let relation = relation.inspect(|relation| self.columns.lineages.note_view(name, &relation.columns));
        relation.map_err(|error| SqlError {
            message: format!("in view '{}': {}", shown(name), error.message),
            location: None,
            ..error
        })
    }

    /// Binds the tokens of the view or function `name`, with its own settings and without the names of the statement.
    pub(super) fn apart<T>(
        &mut self,
        name: &str,
        StoredSql { dialect, native_types, .. }: StoredSql<'_>,
        tokens: &[TokenWithSpan],
        search_path: SearchPath,
        bind: impl FnOnce(&mut Self) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let written = (replace(&mut self.settings.dialect, dialect), self.context.tokens.take());
        self.context.tokens = dialect.is_mysql().then(|| tokens.into());
        let native_types = replace(&mut self.settings.native_types, native_types);
        let bound = self.with_own_names(name, vec![], search_path, |binder| {
            on_deep_stack(tokens, || {
                binder.budget.charge(tokens.len() / TOKENS_PER_EXPRESSION, binder.columns)?;
                bind(binder)
            })
        });
        self.settings.native_types = native_types;
        (self.settings.dialect, self.context.tokens) = written;
        bound
    }

    /// Binds stored SQL of the object `name`. It finds tables in that object's database, and `scopes` replace those of the statement.
    pub(super) fn with_own_names<T>(
        &mut self,
        name: &str,
        scopes: Vec<Scope>,
        search_path: SearchPath,
        bind: impl FnOnce(&mut Self) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let outside = (
            replace(&mut self.scopes.stack, scopes),
            take(&mut self.scopes.named),
            take(&mut self.scopes.rounds),
            take(&mut self.scopes.values),
        );
        let search_path = replace(&mut self.namespace.search_path, search_path);
        let database = replace(&mut self.namespace.database, TableName::decode(name).database.map(str::to_owned));
        self.namespace.views += 1;
        let bound = bind(self);
        self.namespace.views -= 1;
        (self.namespace.database, self.namespace.search_path) = (database, search_path);
        (self.scopes.stack, self.scopes.named, self.scopes.rounds, self.scopes.values) = outside;
        bound
    }
}

impl Namespace<'_> {
    /// A table of an external catalog, with its readable columns if these are not all. Without a privilege, no request is sent.
    fn external_table(&self, name: &str) -> Result<(crate::TableInfo, Option<Vec<String>>), SqlError> {
        let is_checked = self.search_path != SearchPath::StoredView;
        let readable = is_checked.then(|| self.granted_columns(name)).flatten();
        if is_checked && readable.is_none() {
            self.catalog.may_read_stored(name)?;
        }
        Ok((self.catalog.external_table(name)?.ok_or_else(|| self.missing_table(name))?, readable))
    }

    /// The columns of a table that the user may read, if these are some but not all.
    fn granted_columns(&self, table: &str) -> Option<Vec<String>> {
        // A view could come to show columns that are added or renamed later, so it needs the whole table.
        self.definition.is_none().then(|| self.catalog.readable_columns(table))?.filter(|columns| !columns.is_empty())
    }

    /// Whether a qualifier is `public` or `main`, and no database has that name.
    pub(super) fn is_default_schema(&self, qualifier: &Ident) -> bool {
        self.catalog.is_default_schema(&qualifier.value.to_lowercase())
    }
}
