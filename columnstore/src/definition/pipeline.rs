//! The definition of a pipeline, which is attached to the table that holds its offsets. Storage only keeps it; the engine runs it.

use std::collections::BTreeMap;
use std::fmt;

use stoa_schema::manifest_capnp::pipeline;

use super::TableDef;
use super::kind::TableKind;
use super::ttl::Ttl;

/// Whether a pipeline runs in the background.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PipelineState {
    /// It has not been started, or was stopped or restored.
    #[default]
    Stopped,
    /// It loads batches.
    Running,
    /// It stopped because of this error.
    Error(String),
}

impl PipelineState {
    /// Its name in SHOW PIPELINES.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            PipelineState::Stopped => "Stopped",
            PipelineState::Running => "Running",
            PipelineState::Error(_) => "Error",
        }
    }
}

/// The account whose privileges background batches use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definer {
    /// The user's name.
    pub name: String,
    /// Distinguishes the account from later ones of the same name; 0 if there were no accounts.
    pub account: u64,
}

/// The catalog entry of a pipeline. `Debug` omits the secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PipelineDef {
    /// Distinguishes it from earlier pipelines of its name. A replacement that keeps the offsets keeps the ID.
    pub id: u64,
    /// Its CREATE PIPELINE statement without secrets. A leading comment names the dialect, as in the text of a view.
    pub sql: String,
    /// The time zone of the session that created it.
    pub zone: String,
    /// The settings that `sql` omits.
    pub secrets: BTreeMap<String, String>,
    /// The name of the table that it loads, in the same database. It is empty for a mirror.
    pub target: String,
    /// The columns that a statement without a field list stood for at creation. For a mirror, the names of its tables.
    pub columns: Vec<String>,
    /// Who created it.
    pub definer: Definer,
    /// Whether it runs.
    pub state: PipelineState,
}

impl fmt::Debug for PipelineDef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PipelineDef")
            .field("id", &self.id)
            .field("sql", &self.sql)
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

/// Marks the ID of a mirror that was restored. IDs are times, which do not have this bit.
const RESTORED_MIRROR: u64 = 1 << 63;

impl PipelineDef {
    /// Whether it follows the tables of another database.
    #[doc(hidden)]
    #[must_use]
    pub fn is_mirror(&self) -> bool {
        self.target.is_empty()
    }

    /// The tables that it writes.
    #[doc(hidden)]
    #[must_use]
    pub fn targets(&self) -> &[String] {
        if self.is_mirror() { &self.columns } else { std::slice::from_ref(&self.target) }
    }

    /// Whether it is the copy of a mirror from a backup. The replication slot belongs to the original.
    #[doc(hidden)]
    #[must_use]
    pub fn is_restored_mirror(&self) -> bool {
        self.is_mirror() && self.id & RESTORED_MIRROR != 0
    }

    /// The name of a mirror's replication slot.
    #[doc(hidden)]
    #[must_use]
    pub fn slot(&self) -> String {
        format!("stoa_{:016x}", self.id & !RESTORED_MIRROR)
    }

    pub(super) fn write(&self, mut to: pipeline::Builder<'_>) {
        to.set_id(self.id);
        to.set_sql(&self.sql);
        to.set_zone(&self.zone);
        to.set_target(&self.target);
        to.set_definer(&self.definer.name);
        to.set_account(self.definer.account);
        match &self.state {
            PipelineState::Stopped => to.set_stopped(()),
            PipelineState::Running => to.set_running(()),
            PipelineState::Error(message) => to.set_failed(message.as_str()),
        }
        let mut columns = to.reborrow().init_columns(self.columns.len() as u32);
        (0..).zip(&self.columns).for_each(|(i, name)| columns.set(i, name.as_str()));
        let mut secrets = to.init_secrets(self.secrets.len() as u32);
        for (i, (key, value)) in (0..).zip(&self.secrets) {
            let mut secret = secrets.reborrow().get(i);
            secret.set_key(key.as_str());
            secret.set_value(value.as_str());
        }
    }

    pub(super) fn read(from: pipeline::Reader<'_>) -> capnp::Result<PipelineDef> {
        let mut secrets = BTreeMap::new();
        for secret in from.get_secrets()? {
            secrets.insert(secret.get_key()?.to_string()?, secret.get_value()?.to_string()?);
        }
        Ok(PipelineDef {
            id: from.get_id(),
            sql: from.get_sql()?.to_string()?,
            zone: from.get_zone()?.to_string()?,
            secrets,
            target: from.get_target()?.to_string()?,
            columns: from.get_columns()?.iter().map(|name| Ok(name?.to_string()?)).collect::<capnp::Result<Vec<String>>>()?,
            definer: Definer { name: from.get_definer()?.to_string()?, account: from.get_account() },
            state: match from.which()? {
                pipeline::Which::Stopped(()) => PipelineState::Stopped,
                pipeline::Which::Running(()) => PipelineState::Running,
                pipeline::Which::Failed(message) => PipelineState::Error(message?.to_string()?),
            },
        })
    }
}

impl TableDef {
    /// The pipeline whose offsets it holds.
    #[must_use]
    pub fn pipeline(&self) -> Option<&PipelineDef> {
        self.layout.pipeline.as_deref()
    }

    /// The same table as the catalog object of a pipeline.
    #[must_use]
    pub fn with_pipeline(mut self, pipeline: PipelineDef) -> TableDef {
        self.layout.pipeline = Some(Box::new(pipeline));
        self.with_kind(TableKind::Pipeline)
    }

    /// The definition after a restore, which starts no background changes: a TTL is paused and a pipeline is stopped.
    #[must_use]
    pub fn restored(mut self) -> TableDef {
        if let Some(pipeline) = &mut self.layout.pipeline {
            pipeline.state = PipelineState::Stopped;
            if pipeline.is_mirror() {
                pipeline.id |= RESTORED_MIRROR;
            }
        }
        self.with_paused_ttl(Ttl::RESTORED)
    }
}

/// Whether the rows of a mirrored table may be at another position of the source than those of the mirror's other tables.
#[must_use]
pub fn is_withheld(def: &TableDef) -> bool {
    def.layout.withheld
}

/// The same definition with another answer to [`is_withheld`].
#[must_use]
pub fn withheld(mut def: TableDef, value: bool) -> TableDef {
    def.layout.withheld = value;
    def
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;

    use super::*;
    use crate::{BitmapIndex, ColumnDef, decode_definition, encode_definition};

    #[test]
    fn a_pipeline_round_trips_and_debug_output_omits_its_secrets() {
        for state in [PipelineState::Stopped, PipelineState::Running, PipelineState::Error("bad record".into())] {
            let (name, sql_type) = ("n".to_owned(), "BIGINT".to_owned());
            let column = ColumnDef { name, ty: DataType::Int64, nullable: false, bitmap_index: BitmapIndex::None, sql_type };
            let def = TableDef { name: "p".into(), columns: vec![column], ..TableDef::default() }.with_pipeline(PipelineDef {
                id: 7,
                sql: "CREATE PIPELINE p AS LOAD DATA KAFKA 'broker/topic' INTO TABLE t".into(),
                zone: "Europe/Paris".into(),
                secrets: BTreeMap::from([("sasl.password".to_owned(), "hunter2".to_owned())]),
                target: "t".into(),
                columns: vec!["a".into(), "b".into()],
                definer: Definer { name: "ada".into(), account: 3 },
                state,
            });
            assert_eq!(decode_definition(&encode_definition(&def)).unwrap(), def);
            assert!(!format!("{def:?}").contains("hunter2"));
            assert_eq!(def.restored().pipeline().unwrap().state, PipelineState::Stopped);
        }
    }
}
