//! Statements about pipelines.

mod definition;
mod display;
mod properties;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use definition::{FieldMapping, FieldTarget};
pub use definition::{PipelineDefinition, PipelineSkip, StreamClauses};
pub use properties::PipelineProperties;
pub(crate) use properties::{REDACTED, check_address, check_no_properties, check_url};

use crate::Access;

/// A statement about pipelines, except SHOW PIPELINES. Their names are qualified like those of tables.
#[derive(Clone, Debug, PartialEq)]
pub enum PipelineStatement {
    /// `CREATE PIPELINE`.
    Create {
        /// The pipeline.
        name: String,
        /// `OR REPLACE`.
        or_replace: bool,
        /// `IF NOT EXISTS`.
        if_not_exists: bool,
        /// What it loads.
        definition: Box<PipelineDefinition>,
    },
    /// `ALTER PIPELINE ... SET setting`.
    Alter {
        /// The pipeline.
        name: String,
        /// The changes, for [`PipelineDefinition::alter`].
        changes: Vec<AlterPipeline>,
    },
    /// `ALTER PIPELINE ... SET OFFSETS`.
    SetOffsets {
        /// The pipeline.
        name: String,
        /// Where it continues.
        offsets: PipelineOffsets,
    },
    /// `ALTER PIPELINE ... DROP FILE`.
    DropFile {
        /// The pipeline.
        name: String,
        /// The file to forget.
        file: String,
    },
    /// `ALTER PIPELINE ... DROP ORPHAN FILES`.
    DropOrphanFiles {
        /// The pipeline.
        name: String,
    },
    /// `DROP PIPELINE`.
    Drop {
        /// The pipeline.
        name: String,
        /// `IF EXISTS`.
        if_exists: bool,
    },
    /// `START PIPELINE`.
    Start {
        /// The pipeline.
        name: String,
        /// `IF NOT RUNNING`.
        if_not_running: bool,
    },
    /// `START PIPELINE` with `FOREGROUND` or a limit.
    Foreground {
        /// The pipeline.
        name: String,
        /// `IF NOT RUNNING`.
        if_not_running: bool,
        /// `LIMIT n BATCHES`.
        batches: Option<u64>,
    },
    /// `START ALL PIPELINES`.
    StartAll,
    /// `STOP PIPELINE`.
    Stop {
        /// The pipeline.
        name: String,
        /// `IF RUNNING`.
        if_running: bool,
    },
    /// `STOP ALL PIPELINES`.
    StopAll,
    /// `TEST PIPELINE`.
    Test {
        /// The pipeline.
        name: String,
        /// The maximum number of rows.
        limit: Option<u64>,
    },
    /// `SHOW CREATE PIPELINE`.
    ShowCreate {
        /// The pipeline.
        name: String,
    },
    /// `CLEAR PIPELINE ERRORS`.
    ClearErrors,
}

/// The argument of `SET OFFSETS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PipelineOffsets {
    /// The beginning of the source.
    Earliest,
    /// Its current end.
    Latest,
    /// The next offset of some Kafka partitions. Neither number is negative.
    At(BTreeMap<i32, i64>),
}

/// A setting of a pipeline, with its new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterPipeline {
    /// `BATCH_INTERVAL`.
    BatchInterval(Duration),
    /// `MAX_PARTITIONS_PER_BATCH`.
    MaxPartitionsPerBatch(u64),
    /// `MAX_OFFSETS_PER_BATCH_PARTITION`.
    MaxOffsetsPerBatchPartition(u64),
    /// `RESOURCE POOL`.
    ResourcePool(String),
    /// `STOP_ON_ERROR`.
    StopOnError(bool),
    /// `CONFIG` as written, which may include secrets.
    Config(PipelineProperties),
    /// `CREDENTIALS`.
    Credentials(PipelineProperties),
}

impl PipelineStatement {
    /// The pipeline, unless the statement applies to all pipelines of the database.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Create { name, .. }
            | Self::Alter { name, .. }
            | Self::SetOffsets { name, .. }
            | Self::DropFile { name, .. }
            | Self::DropOrphanFiles { name }
            | Self::Drop { name, .. }
            | Self::Start { name, .. }
            | Self::Foreground { name, .. }
            | Self::Stop { name, .. }
            | Self::Test { name, .. }
            | Self::ShowCreate { name } => Some(name),
            Self::StartAll | Self::StopAll | Self::ClearErrors => None,
        }
    }

    pub(super) fn names_mut(&mut self) -> Vec<&mut String> {
        match self {
            Self::Create { name, definition, .. } => {
                if definition.is_mirror() {
                    vec![name]
                } else {
                    vec![name, &mut definition.table]
                }
            }
            Self::Alter { name, .. }
            | Self::SetOffsets { name, .. }
            | Self::DropFile { name, .. }
            | Self::DropOrphanFiles { name }
            | Self::Drop { name, .. }
            | Self::Start { name, .. }
            | Self::Foreground { name, .. }
            | Self::Stop { name, .. }
            | Self::Test { name, .. }
            | Self::ShowCreate { name } => vec![name],
            Self::StartAll | Self::StopAll | Self::ClearErrors => vec![],
        }
    }

    /// Batches and offsets commit on their own, so like DDL they are never part of the session's transaction.
    pub(super) fn access(&self) -> Access {
        if matches!(self, Self::Test { .. } | Self::ShowCreate { .. }) { Access::Read } else { Access::Ddl }
    }

    pub(super) fn changes_catalog(&self) -> bool {
        match self {
            Self::Create { .. }
            | Self::Alter { .. }
            | Self::Drop { .. }
            | Self::Start { .. }
            | Self::Stop { .. }
            | Self::StartAll
            | Self::StopAll => true,
            Self::SetOffsets { .. }
            | Self::DropFile { .. }
            | Self::DropOrphanFiles { .. }
            | Self::Foreground { .. }
            | Self::Test { .. }
            | Self::ShowCreate { .. }
            | Self::ClearErrors => false,
        }
    }
}
