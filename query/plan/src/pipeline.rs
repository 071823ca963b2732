//! The terms of CREATE PIPELINE that the parser and the readers share.

/// The kind of a pipeline's source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SourceKind {
    /// Files in a folder.
    Fs,
    /// Objects in a bucket.
    S3,
    /// Messages of a topic.
    Kafka,
}

impl SourceKind {
    /// Its keyword.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            SourceKind::Fs => "FS",
            SourceKind::S3 => "S3",
            SourceKind::Kafka => "KAFKA",
        }
    }
}

/// The format of a pipeline's records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordFormat {
    /// Delimited text, with the file options that the FIELDS, LINES and similar clauses set.
    Csv(Vec<(String, String)>),
    /// A sequence of JSON values.
    Json,
    /// Parquet files.
    Parquet,
    /// Avro. Without a schema or a registry, each file or message is an object container.
    Avro {
        /// The URL of the schema registry.
        registry: Option<String>,
        /// The schema of records that have no framing.
        schema: Option<String>,
    },
}

impl RecordFormat {
    /// Its keyword.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            RecordFormat::Csv(_) => "CSV",
            RecordFormat::Json => "JSON",
            RecordFormat::Parquet => "PARQUET",
            RecordFormat::Avro { .. } => "AVRO",
        }
    }
}
