//! The definition of a pipeline. Invariant: only `credentials` contains secrets.

use std::time::Duration;

use stoa_functions::internal::CastDialect;
use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::properties::is_secret;
use super::{AlterPipeline, PipelineProperties, PipelineStatement};
use crate::dialect::stored::{StoredRules, StoredSql};
use crate::token::NO_CONSTANTS;
use crate::{Dialect, OnDuplicate, Source, SqlError, Statement, Zone, parse};

/// SingleStore's default.
const DEFAULT_BATCH_INTERVAL: Duration = Duration::from_millis(2500);
const MIRROR_BATCH_INTERVAL: Duration = Duration::from_millis(100);

/// The clauses of CREATE PIPELINE.
#[derive(Clone, Debug, PartialEq)]
pub struct PipelineDefinition {
    /// `AGGREGATOR`: the coordinator reads the source instead of the leaves.
    pub aggregator: bool,
    /// The kind of source. For a mirror of PostgreSQL, which [`SourceKind`] lacks, it is `Kafka`.
    pub source: SourceKind,
    /// The path, bucket or topic.
    pub location: String,
    /// CONFIG without its secrets.
    pub config: PipelineProperties,
    /// CREDENTIALS, and the secrets of CONFIG.
    pub credentials: PipelineProperties,
    /// `BATCH_INTERVAL`, which may be zero.
    pub batch_interval: Duration,
    /// `MAX_PARTITIONS_PER_BATCH`, at least 1.
    pub max_partitions_per_batch: Option<u64>,
    /// `MAX_OFFSETS_PER_BATCH_PARTITION`, at least 1.
    pub max_offsets_per_batch_partition: Option<u64>,
    /// `RESOURCE POOL`.
    pub resource_pool: Option<String>,
    /// `STOP_ON_ERROR`.
    pub stop_on_error: bool,
    /// `REPLACE`, `IGNORE` or `ON DUPLICATE KEY UPDATE`.
    pub on_duplicate: OnDuplicate,
    /// `SKIP ... ERRORS`.
    pub skip: PipelineSkip,
    /// The target table. It is empty for a mirror.
    pub table: String,
    /// The format. CSV has only the options that the statement sets.
    pub format: RecordFormat,
    /// The dialect of the expressions.
    pub dialect: Dialect,
    /// The `native_types` setting of the expressions.
    pub(crate) native_types: bool,
    /// The time zone that the statement names.
    pub(crate) zone: Option<Zone>,
    /// Whether it was created before feature level 2.
    pub(crate) rules: StoredRules,
    /// Empty without a field list.
    pub(crate) fields: Vec<FieldMapping>,
    /// The text after SET.
    pub(crate) assignments: Option<String>,
    /// The text after WHERE.
    pub(crate) condition: Option<String>,
    /// The text after ON DUPLICATE KEY UPDATE.
    pub(crate) update: Option<String>,
    pub(crate) stream: StreamClauses,
    pub(crate) is_mirror: bool,
}

/// The clauses for wrapped records and change streams.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamClauses {
    /// `ROOT`.
    pub root: Vec<String>,
    /// `ENVELOPE DEBEZIUM`.
    pub is_debezium: bool,
    /// The format of `KAFKA KEY`.
    pub key_format: Option<RecordFormat>,
    pub(crate) key_fields: Vec<FieldMapping>,
    /// The text after DELETE WHEN.
    pub(crate) delete_when: Option<String>,
    /// `ON TOMBSTONE`.
    pub tombstones_delete: Option<bool>,
}

impl StreamClauses {
    /// Whether a record may delete a row.
    #[must_use]
    pub fn deletes(&self) -> bool {
        self.is_debezium || self.delete_when.is_some() || self.tombstones_delete == Some(true)
    }
}

/// The classes of errors that `SKIP ... ERRORS` names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PipelineSkip {
    /// `PARSER` or `ALL`.
    pub parser: bool,
    /// `CONSTRAINT` or `ALL`.
    pub constraint: bool,
    /// `DUPLICATE KEY` or `ALL`.
    pub duplicate_key: bool,
}

impl PipelineSkip {
    pub(crate) const ALL: PipelineSkip = PipelineSkip { parser: true, constraint: true, duplicate_key: true };
}

/// An entry of the field list: `target [<- path [DEFAULT literal]]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldMapping {
    pub(crate) target: FieldTarget,
    /// Empty for `%`.
    pub(crate) path: Option<Vec<String>>,
    /// The text of the literal, or NULL.
    pub(crate) default: Option<Option<String>>,
}

/// The destination of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FieldTarget {
    Column(String),
    /// `@name`, in lower case and without the `@`.
    Variable(String),
    /// `@`.
    Discard,
}

impl PipelineDefinition {
    /// The time zone in the text of the statement. The catalog stores that of a pipeline separately.
    #[doc(hidden)]
    pub fn zone_mut(&mut self) -> &mut Option<Zone> {
        &mut self.zone
    }

    /// Makes a new pipeline convert its records as COPY does.
    #[doc(hidden)]
    pub fn use_query_rules(&mut self) {
        self.rules = StoredRules::Query;
    }

    /// The dialect in which its records are converted.
    #[doc(hidden)]
    #[must_use]
    pub fn casts(&self) -> CastDialect {
        match self.rules {
            StoredRules::Legacy => self.dialect.casts().with(CastDialect::UTC_RECORDS),
            StoredRules::Query => self.dialect.casts(),
        }
    }

    /// Whether it follows the tables of another database.
    #[doc(hidden)]
    #[must_use]
    pub fn is_mirror(&self) -> bool {
        self.is_mirror
    }

    /// The keyword of its source.
    #[doc(hidden)]
    #[must_use]
    pub fn source_name(&self) -> &'static str {
        if self.is_mirror { "POSTGRES" } else { self.source.name() }
    }

    /// Its clauses for wrapped records and change streams.
    #[doc(hidden)]
    #[must_use]
    pub fn stream(&self) -> &StreamClauses {
        &self.stream
    }

    /// Replaces the field list with these columns, which CSV fields match by position. The fields of columns that KAFKA KEY loads are
    /// discarded.
    pub fn set_columns(&mut self, columns: &[String]) {
        let field = |name: &String| {
            let loads =
                |key: &FieldMapping| matches!(&key.target, FieldTarget::Column(own) if own.to_lowercase() == name.to_lowercase());
            let target =
                if self.stream.key_fields.iter().any(loads) { FieldTarget::Discard } else { FieldTarget::Column(name.clone()) };
            FieldMapping { target, path: None, default: None }
        };
        self.fields = columns.iter().map(field).collect();
    }

    /// A definition with default settings and no table yet. Without a kind of source it is a mirror.
    pub(crate) fn new(source: Option<SourceKind>, location: String, dialect: Dialect) -> Self {
        PipelineDefinition {
            aggregator: false,
            source: source.unwrap_or(SourceKind::Kafka),
            is_mirror: source.is_none(),
            location,
            config: PipelineProperties::default(),
            credentials: PipelineProperties::default(),
            batch_interval: if source.is_none() { MIRROR_BATCH_INTERVAL } else { DEFAULT_BATCH_INTERVAL },
            max_partitions_per_batch: None,
            max_offsets_per_batch_partition: None,
            resource_pool: None,
            stop_on_error: true,
            on_duplicate: OnDuplicate::Refuse,
            skip: PipelineSkip::default(),
            table: String::new(),
            format: RecordFormat::Csv(vec![]),
            dialect,
            native_types: false,
            rules: StoredRules::Legacy,
            zone: None,
            fields: vec![],
            assignments: None,
            condition: None,
            update: None,
            stream: StreamClauses::default(),
        }
    }

    /// Parses the result of [`PipelineDefinition::stored_sql`]. The caller restores the credentials.
    ///
    /// # Errors
    /// If the text is not a CREATE PIPELINE statement.
    pub fn from_stored(sql: &str) -> Result<Self, SqlError> {
        if let Some(Statement::Pipeline(statement)) =
            parse::script(Source::of(sql), NO_CONSTANTS)?.statements.pop().map(|parsed| parsed.statement)
            && let PipelineStatement::Create { definition, .. } = *statement
        {
            return Ok(PipelineDefinition { rules: StoredSql::decode(sql).rules, ..*definition });
        }
        Err(SqlError::new("the stored definition is not a pipeline"))
    }

    /// Whether the statement has a field list. Without one, the fields are the columns of the table.
    #[must_use]
    pub fn has_field_list(&self) -> bool {
        !self.fields.is_empty()
    }

    /// Changes a setting.
    ///
    /// # Errors
    /// If it does not apply to the source.
    pub fn alter(&mut self, change: &AlterPipeline) -> Result<(), SqlError> {
        match change {
            AlterPipeline::MaxPartitionsPerBatch(_) if self.is_mirror() => {
                return Err(SqlError::new("MAX_PARTITIONS_PER_BATCH does not apply to a POSTGRES source"));
            }
            AlterPipeline::StopOnError(false) if self.is_mirror() => {
                return Err(SqlError::new("a POSTGRES pipeline cannot skip rows: see invalid_values in CONFIG"));
            }
            AlterPipeline::BatchInterval(interval) => self.batch_interval = *interval,
            AlterPipeline::MaxPartitionsPerBatch(count) => self.max_partitions_per_batch = Some(*count),
            AlterPipeline::MaxOffsetsPerBatchPartition(_) if self.source != SourceKind::Kafka || self.is_mirror => {
                return Err(SqlError::new("MAX_OFFSETS_PER_BATCH_PARTITION requires a KAFKA source"));
            }
            AlterPipeline::MaxOffsetsPerBatchPartition(count) => self.max_offsets_per_batch_partition = Some(*count),
            AlterPipeline::ResourcePool(pool) => self.resource_pool = Some(pool.clone()),
            AlterPipeline::StopOnError(stops) => self.stop_on_error = *stops,
            AlterPipeline::Credentials(credentials) => self.credentials.clone_from(credentials),
            AlterPipeline::Config(config) => {
                self.config.0.clear();
                for (key, value) in &config.0 {
                    let properties = if is_secret(key) { &mut self.credentials } else { &mut self.config };
                    properties.0.insert(key.clone(), value.clone());
                }
            }
        }
        Ok(())
    }
}
