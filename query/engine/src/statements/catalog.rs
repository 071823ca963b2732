//! The catalog as the binder and the optimizer of one statement see it.
//!
//! If the statement is compiled for the cache, each call notes a dependency or a requirement, or marks the statement as single-use.

use stoa_plan::internal::{SampleRequest, Sampled};
use stoa_plan::names::TableName;
use stoa_plan::{DataType, Query, Scan, ScanSource, StatisticsSource, TableStatistics};
use stoa_sql::internal::RowFilter;
use stoa_sql::{Catalog, CatalogEntry, NativeColumns, SessionNames, SqlError, SystemTable, TableColumn, TableInfo, Wanted};

use super::Queries;
use super::sampling::Sampler;
use crate::authorization::Authorizer;
use crate::authorization::listing::current_role;
use crate::authorization::row_policies::is_restricted;
use crate::file_tables::{FileTables, Opened};
use crate::information_schema::{is_streamed, streamed_table};
use crate::lake_catalogs::scanned_table;
use crate::names::kinds::check_not_withheld;
use crate::names::view::View;
use crate::plan_cache::{BindSettings, Requirement};
use crate::{Error, existing};

/// The tables of a store and those of files, as the front end and the optimizer see them.
pub(crate) struct WithFiles<'a> {
    pub view: View<'a>,
    pub files: &'a FileTables,
    /// Runs the queries that the binder needs.
    pub queries: &'a Queries,
    pub settings: BindSettings,
    pub sampler: Sampler,
    /// False only for a plan that is inspected and never run.
    pub has_policies: bool,
}

impl WithFiles<'_> {
    fn is_stored(&self, table: &str) -> bool {
        self.files.scanned(table).is_none() && self.files.opened(table).is_none() && scanned_table(table).is_none()
    }

    /// The open files of a table that statements may name. Those of a catalog are found only by the name that has its privileges.
    fn named_files(&self, name: &str) -> Option<&Opened> {
        self.files.opened(name).filter(|_| scanned_table(name).is_none())
    }

    fn files_info(&self, name: &str, Opened { files, shared, .. }: &Opened) -> TableInfo {
        // On a cluster their rows are where the statement is, unless leaves read them.
        let is_shared = shared.is_some() && self.view.store.deployment().has_leaves();
        let source = if is_shared { ScanSource::LeafFiles } else { self.view.store.deployment().local_scan_source() };
        let column = |(name, ty): &(String, DataType)| TableColumn::plain(name, *ty, true);
        let (columns, revision) = (files.columns().iter().map(column).collect(), source.encode());
        TableInfo { name: name.to_owned(), columns, shard_key: vec![], unique_keys: vec![], reference: false, revision }
    }

    fn depend_on(&self, name: &str) {
        self.queries.note(|notes| notes.names.extend([name.to_owned()]));
    }

    fn require_read(&self, name: &str) {
        self.queries.note(|notes| notes.requirements.extend([Requirement::Read(name.to_owned())]));
    }
}

impl Catalog for WithFiles<'_> {
    fn table(&self, name: &str) -> Option<TableInfo> {
        self.depend_on(name);
        // The target was resolved before the recording began, and a database may have taken the name of its schema since.
        if self.queries.names().target_schema.is_some_and(|schema| !self.is_default_schema(schema)) {
            self.queries.mark_single_use();
        }
        self.named_files(name).map(|opened| self.files_info(name, opened)).or_else(|| Catalog::table(&self.view, name))
    }

    fn view(&self, name: &str) -> Option<String> {
        self.depend_on(name);
        self.view.view(name)
    }

    fn series_timestamp(&self, table: &str) -> Option<usize> {
        self.view.series_timestamp(table)
    }

    fn is_temporary_view(&self, name: &str) -> bool {
        self.depend_on(name);
        self.view.is_temporary_view(name)
    }

    fn texts(&self, query: Query) -> std::result::Result<Vec<String>, SqlError> {
        self.queries.texts(query).map_err(Error::into_sql)
    }

    fn temporary_relation(&self, name: &str) -> Option<CatalogEntry> {
        self.depend_on(name);
        let source = self.view.store.deployment().local_scan_source();
        let given = self.files.given(name).map(|given| CatalogEntry::Table(given.info(source)));
        given.or_else(|| self.queries.names().temporary_relation(&self.view, name))
    }

    fn stored_relation(&self, name: &str) -> Option<CatalogEntry> {
        self.depend_on(name);
        match self.named_files(name) {
            Some(_) => Catalog::table(self, name).map(CatalogEntry::Table),
            None => self.view.stored_relation(name),
        }
    }

    fn function(&self, key: &str) -> Option<String> {
        self.depend_on(key);
        self.view.function(key)
    }

    fn may_read_stored(&self, name: &str) -> std::result::Result<(), SqlError> {
        self.require_read(name);
        if self.named_files(name).is_some() { Ok(()) } else { self.view.may_read_stored(name) }
    }

    fn readable_columns(&self, table: &str) -> Option<Vec<String>> {
        // Those of the session itself need no privilege.
        if TableName::decode(table).is_temporary() || !self.is_stored(table) {
            return None;
        }
        let readable = Authorizer { store: self.view.store }.readable_columns(table);
        match &readable {
            Some(columns) => {
                self.queries.note(|notes| notes.requirements.extend([Requirement::Columns(table.to_owned(), columns.clone())]));
            }
            None => self.require_read(table),
        }
        readable
    }

    fn hides(&self, table: Option<&str>) -> bool {
        if let Some(table) = table.and_then(scanned_table) {
            return Authorizer { store: self.view.store }.hides(Some(&table));
        }
        if table.is_some_and(|table| !self.is_stored(table)) {
            return false;
        }
        let hides = Authorizer { store: self.view.store }.hides(table);
        self.queries.note(|notes| notes.requirements.extend([Requirement::Hidden(table.map(str::to_owned), hides)]));
        hides
    }

    fn current_role(&self) -> String {
        self.view.store.deployment().auth_context().map_or_else(|| "NONE".to_owned(), |auth| current_role(&auth))
    }

    fn is_default_schema(&self, qualifier: &str) -> bool {
        let is_default = self.view.is_default_schema(qualifier);
        if stoa_sql::DEFAULT_SCHEMAS.contains(&qualifier) {
            self.queries.note(|notes| notes.schemas.extend([(qualifier.to_owned(), is_default)]));
        }
        is_default
    }

    fn is_cancelled(&self) -> bool {
        self.queries.cx().cancel_token().check().is_err()
    }

    fn has_sequences(&self) -> bool {
        true
    }

    fn names(&self) -> Vec<String> {
        self.queries.mark_single_use();
        let given = self.files.given.iter().map(|table| table.name.clone());
        self.view.names().into_iter().chain(given).collect()
    }

    fn may_read(&self, name: &str) -> std::result::Result<(), SqlError> {
        self.depend_on(name);
        let is_own = self.view.hidden(name).is_some() || self.view.is_temporary_view(name);
        if is_own { Ok(()) } else { self.may_read_stored(name) }
    }

    fn system_table(&self, name: &str, wanted: &Wanted) -> std::result::Result<Option<SystemTable>, SqlError> {
        self.view.system_table(name, wanted)
    }

    fn has_fixed_names(&self, table: &str) -> bool {
        // In MySQL 8 these tables are views.
        let database = TableName::decode(table).database.unwrap_or(self.view.store.database_name());
        self.view.shows_mysql8_metadata && database.eq_ignore_ascii_case(crate::information_schema::NAME)
    }

    fn needs_streaming(&self, name: &str) -> bool {
        self.files.streamed.is_none() && is_streamed(&self.view, name)
    }

    fn streamed_table(&self, name: &str, wanted: &Wanted) -> std::result::Result<Option<TableInfo>, SqlError> {
        let Some(opened) = &self.files.streamed else { return Ok(None) };
        let number = opened.lock().len() + 1;
        let table =
            streamed_table(&self.view, name, number, wanted, &self.queries.cx().cancel_token()).map_err(Error::into_sql)?;
        opened.lock().extend(table.clone());
        let source = self.view.store.deployment().local_scan_source();
        Ok(table.map(|table| table.info(source)))
    }

    fn is_external(&self, name: &str) -> bool {
        self.view.is_external(name)
    }

    fn external_table(&self, name: &str) -> std::result::Result<Option<TableInfo>, SqlError> {
        self.queries.mark_single_use();
        let Some(info) = self.view.external_table(name)? else { return Ok(None) };
        Ok(self.files.opened(&info.name).map(|opened| self.files_info(&info.name, opened)).or(Some(info)))
    }

    fn variable(&self, variable: &stoa_sql::Variable) -> std::result::Result<stoa_plan::Literal, SqlError> {
        self.queries.variables().variable(variable)
    }

    fn timestamp(&self) -> Option<i64> {
        self.queries.now.or_else(|| self.queries.cx().variables.timestamp())
    }

    fn last_insert_id(&self) -> Option<i64> {
        Some(self.queries.cx().diagnostics.last_insert_id())
    }

    fn parameters(&self) -> Option<&stoa_sql::internal::Parameters> {
        self.queries.recording.as_ref().map(|recording| &recording.parameters)
    }

    fn native_types(&self) -> bool {
        self.settings.native_types
    }

    fn keeps_result_types(&self) -> bool {
        self.settings.keeps_result_types
    }

    fn second_digits(&self, table: &str) -> Vec<Option<u8>> {
        self.view.second_digits(table)
    }

    fn declared_types(&self, table: &str) -> Vec<String> {
        self.view.declared_types(table)
    }

    fn wide_decimals(&self, table: &str) -> Vec<usize> {
        if let Some(given) = self.files.scanned(table) {
            return given.rows.wide_decimals();
        }
        self.files.opened(table).map(|opened| opened.files.wide_decimals()).unwrap_or_default()
    }

    fn native_columns(&self, table: &str) -> Option<NativeColumns> {
        if let Some(given) = self.files.scanned(table) {
            return Some(NativeColumns { types: given.rows.native_types()?, inferred: false });
        }
        let Some(Opened { files, .. }) = self.files.opened(table) else { return self.view.native_columns(table) };
        Some(NativeColumns {
            types: files.native_columns().into_iter().map(|(_, ty)| ty).collect(),
            inferred: !files.has_schema(),
        })
    }

    fn row_filter(&self, table: &str) -> std::result::Result<Option<RowFilter>, SqlError> {
        if !self.has_policies || !self.is_stored(table) {
            return Ok(None);
        }
        // The binder asks this for every table that a statement reads, also through views.
        check_not_withheld(self.view.store, table)?;
        if !self.view.store.deployment().has_accounts() {
            // The plan stays in the cache when the first users are created.
            if let Some(def) = self.view.store.table(table).filter(|def| !def.row_policies().is_empty()) {
                self.queries.note(|notes| notes.requirements.extend([Requirement::Policies(def.name.clone(), None)]));
            }
            return Ok(None);
        }
        // A table that has just been dropped may still be in the snapshot of a transaction.
        existing(self.view.store, table).and_then(|def| self.queries.row_filter(&def)).map_err(Error::into_sql)
    }

    fn account_name(&self) -> Option<String> {
        let deployment = self.view.store.deployment();
        Some(deployment.definer().map_or_else(|| deployment.user_name(), |account| account.name))
    }

    fn session(&self) -> SessionNames {
        self.view.session()
    }
}

impl StatisticsSource for WithFiles<'_> {
    fn is_cancelled(&self) -> bool {
        Catalog::is_cancelled(self)
    }

    fn table(&self, name: &str) -> Option<TableStatistics> {
        if let Some(given) = self.files.scanned(name) {
            return given.statistics();
        }
        let Some(table) = self.files.opened(name) else { return StatisticsSource::table(&self.view, name) };
        Some(table.files.statistics())
    }

    fn index_keys(&self, table: &str) -> Vec<Vec<u32>> {
        StatisticsSource::index_keys(&self.view, table)
    }

    fn unique_keys(&self, table: &str) -> Vec<Vec<u32>> {
        StatisticsSource::unique_keys(&self.view, table)
    }

    fn materialized_views(&self, table: &str) -> Vec<stoa_plan::materialized::ViewInfo> {
        if self.is_stored(table) { StatisticsSource::materialized_views(&self.view, table) } else { vec![] }
    }

    fn sample(&self, scan: &Scan, request: &SampleRequest) -> Option<Sampled> {
        // A sample would try the statement's filters on hidden rows.
        let may_sample = self.is_stored(&scan.table) && !is_restricted(self.view.store, &scan.table);
        may_sample.then(|| self.sampler.answer(self.queries, scan, request))?
    }

    fn is_explained(&self) -> bool {
        self.queries.is_explained
    }
}
