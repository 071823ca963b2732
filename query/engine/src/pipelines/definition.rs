//! A pipeline as the catalog stores it. All functions take a store on the pipeline's database.

use std::sync::Arc;

use stoa_columnstore::{Computed, PipelineDef, PipelineState, SchemaChange, TableDef};
use stoa_ingest::{Properties, SourceSpec};
use stoa_plan::names::LocalName;
use stoa_plan::pipeline::RecordFormat;
use stoa_sql::{OnDuplicate, PipelineDefinition, PipelineProperties};

use crate::authorization::row_policies::is_restricted;
use crate::authorization::statements::definer_store;
use crate::writes::Writes;
use crate::{Error, PipelineAccess, Result, Store, existing};

/// One version of a pipeline's definition.
#[derive(Clone)]
pub struct Pipeline {
    /// Its name as written, without the database.
    pub name: String,
    /// The hidden table that holds its offsets.
    pub table: Arc<TableDef>,
    /// Its statement, with the credentials.
    pub definition: PipelineDefinition,
    stored: PipelineDef,
}

impl Pipeline {
    /// The catalog key of a pipeline.
    pub(crate) fn key(name: &str) -> String {
        LocalName::Pipeline(name).encode()
    }

    /// Parses one of [`Store::pipeline_tables`].
    pub(crate) fn load(table: Arc<TableDef>) -> Result<Pipeline> {
        let (LocalName::Pipeline(name), Some(stored)) = (LocalName::decode(&table.name), table.pipeline()) else {
            return Err(Error::Invalid(format!("'{}' is not a pipeline", table.name)));
        };
        let mut definition = PipelineDefinition::from_stored(&stored.sql)?;
        definition.credentials = PipelineProperties(stored.secrets.clone());
        definition.table.clone_from(&stored.target);
        let (name, stored) = (name.to_owned(), stored.clone());
        Ok(Pipeline { name, table, definition, stored })
    }

    /// The pipelines of the database by name, including those that the user may not see.
    pub(crate) fn list(store: &dyn Store) -> Vec<Pipeline> {
        let load = |table: Arc<TableDef>| {
            let loaded = Pipeline::load(table.clone());
            loaded.inspect_err(|error| tracing::error!(key = table.name, %error, "could not read a pipeline's definition")).ok()
        };
        let mut all: Vec<Pipeline> = store.pipeline_tables().into_iter().filter_map(load).collect();
        all.sort_by_cached_key(|pipeline| pipeline.name.to_lowercase());
        all
    }

    /// The current version of a pipeline.
    pub(crate) fn find(store: &dyn Store, name: &str) -> Result<Pipeline> {
        Pipeline::load(store.table(&Pipeline::key(name)).ok_or_else(|| Pipeline::missing(name))?)
    }

    /// The error for an unknown name.
    pub(crate) fn missing(name: &str) -> Error {
        Error::Invalid(format!("pipeline '{name}' does not exist"))
    }

    /// Its catalog entry.
    pub(crate) fn stored(&self) -> &PipelineDef {
        &self.stored
    }

    /// Whether it runs in the background.
    pub(crate) fn state(&self) -> &PipelineState {
        &self.stored.state
    }

    /// Its source, with the credentials.
    pub(crate) fn source_spec(&self) -> SourceSpec {
        SourceSpec {
            kind: self.definition.source,
            location: self.definition.location.clone(),
            config: Properties(self.definition.config.0.clone()),
            credentials: Properties(self.stored.secrets.clone()),
        }
    }

    /// The table that it loads. Fails if a pipeline without a field list has lost a column, whose values would be discarded silently.
    pub(crate) fn target(&self, store: &dyn Store) -> Result<Arc<TableDef>> {
        let target = existing(store, &self.stored.target)?;
        let Some(lost) = self.stored.columns.iter().find(|name| target.ordinal(name).is_none()) else { return Ok(target) };
        let what = format!("column '{lost}' of table '{}' was dropped or renamed", target.name);
        Err(Error::Invalid(format!("{what}: redefine pipeline '{}' with CREATE OR REPLACE PIPELINE", self.name)))
    }

    /// The columns that a statement without a field list loads.
    pub(crate) fn implicit_columns(target: &TableDef) -> Vec<String> {
        let stored = (0..target.columns.len()).filter(|at| !matches!(target.computed(*at), Some(Computed::Generated(_))));
        stored.map(|at| target.columns[at].name.clone()).collect()
    }

    /// Whether CSV fields match columns by positions that the target no longer has.
    fn has_outdated_positions(&self, target: &TableDef) -> bool {
        matches!(self.definition.format, RecordFormat::Csv(_))
            && !self.stored.columns.is_empty()
            && self.stored.columns != Pipeline::implicit_columns(target)
    }

    /// The statement of SHOW CREATE PIPELINE. It has a field list if a new pipeline would otherwise map positions differently.
    pub(crate) fn definition_to_show(&self, target: &TableDef) -> PipelineDefinition {
        let mut definition = self.definition.clone();
        if self.has_outdated_positions(target) {
            definition.set_columns(&self.stored.columns);
        }
        definition
    }

    /// The statement to bind to this version of the target. CSV fields keep their positions when columns are added or moved.
    /// Added columns follow them, and only a header can supply those.
    pub(crate) fn definition_to_bind(&self, target: &TableDef) -> PipelineDefinition {
        let (mut definition, original) = (self.definition.clone(), &self.stored.columns);
        if self.has_outdated_positions(target) {
            let ordinals = Vec::from_iter(original.iter().map(|name| target.ordinal(name)));
            let added = Pipeline::implicit_columns(target).into_iter().filter(|name| !ordinals.contains(&target.ordinal(name)));
            definition.set_columns(&Vec::from_iter(original.iter().cloned().chain(added)));
            if let RecordFormat::Csv(options) = &mut definition.format {
                options.push(("positional_fields".to_owned(), original.len().to_string()));
            }
        }
        definition
    }

    /// Changes the run state, as [`Pipeline::redefine`] does.
    pub(crate) fn set_state(&self, store: &dyn Store, state: PipelineState) -> Result<()> {
        self.redefine(store, PipelineDef { state, ..self.stored.clone() })
    }

    /// Replaces the catalog entry and keeps the offsets. Fails with [`Error::is_altered`] if this version is outdated.
    pub(crate) fn redefine(&self, store: &dyn Store, stored: PipelineDef) -> Result<()> {
        let def = TableDef::clone(&self.table).with_pipeline(stored);
        store.commit_schema(vec![SchemaChange::Alter { table: self.table.table_version(), def }])
    }

    /// Whether the user may see its definition and progress, which takes any privilege on a target.
    pub(crate) fn is_visible(&self, store: &dyn Store) -> bool {
        self.stored.targets().iter().any(|target| store.deployment().lists(target))
            || self.check(store, PipelineAccess::Control).is_ok()
    }

    /// Whether the user may see rejected records and the errors that quote them, which takes SELECT on all rows of the targets.
    pub(crate) fn shows_records(&self, store: &dyn Store) -> bool {
        self.stored.targets().iter().all(|target| store.deployment().check_read(target).is_ok() && !is_restricted(store, target))
    }

    /// Checks the user's privileges for one use of it.
    pub(crate) fn check(&self, store: &dyn Store, access: PipelineAccess) -> Result<()> {
        store.deployment().check_pipeline(&self.stored, access)
    }

    /// Checks that the user may load a batch now.
    pub(crate) fn check_privileges(&self, store: &dyn Store) -> Result<()> {
        if self.definition.stream().deletes() {
            // That takes the DELETE privilege.
            self.check(store, PipelineAccess::Load(OnDuplicate::Replace))?;
        }
        self.check(store, PipelineAccess::Load(self.definition.on_duplicate))
    }

    /// A session for background batches, with the definer's privileges and the pipeline's time zone and resource pool.
    pub(crate) fn definer_session(&self, store: &Arc<dyn Store>) -> Result<Writes> {
        let store =
            if store.deployment().has_accounts() { definer_store(&**store, &self.stored.definer)? } else { store.clone() };
        let writes = Writes::internal(store);
        writes.use_pipeline_settings(self)?;
        Ok(writes)
    }
}
