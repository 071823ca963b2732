//! Decodes the actions of a commit, checkpoint or sidecar. The result depends only on the file, so that it can be cached.
//!
//! The rows of Parquet files are read as JSON, so that one parser serves all of them.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arrow::array::AsArray;
use arrow::datatypes::DataType;
use serde::Deserialize;
use serde_json::Value;
use stoa_files::Cancel;
use stoa_files::internal::{FieldType, TableField, TableSchema, percent_decoded, read_fields};

use crate::Result;
use crate::metrics::{ColumnMetrics, Metric, MetricsBuilder};
use crate::storage::{Decoded, Opened, check_size, normalized};

/// Estimates the rows of a file without statistics.
const ROW_BYTES: u64 = 64;
/// Of an entry in a map of strings.
const ENTRY_BYTES: usize = 96;

type Strings = HashMap<String, Option<String>>;
/// The path of a data file, and the storage type, name and offset of its deletion vector.
type Key<'a> = (&'a str, Option<(&'a str, &'a str, Option<u64>)>);

/// The actions that a reader needs of a checkpoint. Its `remove` actions are only for VACUUM.
static CHECKPOINT_SCHEMA: LazyLock<Arc<TableSchema>> = LazyLock::new(|| {
    let (text, number) = (|| FieldType::Scalar(DataType::Utf8), || FieldType::Scalar(DataType::Int64));
    let (map, list) = (|| FieldType::Map(Box::new([text(), text()])), || FieldType::List(Box::new(text())));
    let fields =
        |fields: Vec<(&str, FieldType)>| fields.into_iter().map(|(name, ty)| TableField::named(name, ty)).collect::<Vec<_>>();
    let record = |own| FieldType::Struct(fields(own));
    let vector = [
        ("storageType", text()),
        ("pathOrInlineDv", text()),
        ("offset", number()),
        ("sizeInBytes", number()),
        ("cardinality", number()),
    ];
    let add = [
        ("path", text()),
        ("partitionValues", map()),
        ("size", number()),
        ("stats", text()),
        ("deletionVector", record(vector.into())),
    ];
    let format = record(vec![("provider", text())]);
    let metadata =
        [("id", text()), ("format", format), ("schemaString", text()), ("partitionColumns", list()), ("configuration", map())];
    let actions = vec![
        ("add", record(add.into())),
        ("metaData", record(metadata.into())),
        ("protocol", record(vec![("minReaderVersion", number()), ("readerFeatures", list())])),
        ("sidecar", record(vec![("path", text())])),
    ];
    TableSchema::new(fields(actions), 4)
});

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Action {
    add: Option<FileAction>,
    remove: Option<FileAction>,
    meta_data: Option<Metadata>,
    protocol: Option<Protocol>,
    sidecar: Option<Sidecar>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileAction {
    path: String,
    partition_values: Option<Strings>,
    size: Option<u64>,
    stats: Option<String>,
    deletion_vector: Option<Vector>,
}

#[derive(Deserialize)]
struct Sidecar {
    path: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    pub id: Option<String>,
    pub format: Option<Format>,
    pub schema_string: String,
    pub partition_columns: Option<Vec<String>>,
    pub configuration: Option<Strings>,
}

#[derive(Deserialize)]
pub(super) struct Format {
    pub provider: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Protocol {
    pub min_reader_version: u64,
    pub reader_features: Option<Vec<String>>,
}

/// Describes a deletion vector.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Vector {
    pub storage_type: String,
    pub path_or_inline_dv: String,
    pub offset: Option<u64>,
    pub size_in_bytes: u64,
    pub cardinality: u64,
}

/// A data file with a deletion vector, which together are what `add` and `remove` refer to.
pub(super) struct LogicalFile {
    /// Without percent-encoding, and [`normalized`].
    pub path: String,
    pub vector: Option<Box<Vector>>,
    pub size: u64,
    /// By physical name.
    partition_values: Box<[(String, Option<String>)]>,
}

impl LogicalFile {
    fn new(action: FileAction) -> LogicalFile {
        let (vector, partition_values) =
            (action.deletion_vector.map(Box::new), action.partition_values.into_iter().flatten().collect());
        LogicalFile { path: normalized(&percent_decoded(&action.path)), vector, size: action.size.unwrap_or(0), partition_values }
    }

    pub fn key(&self) -> Key<'_> {
        (&self.path, self.vector.as_deref().map(|vector| (&*vector.storage_type, &*vector.path_or_inline_dv, vector.offset)))
    }

    /// The value of a partition column. An empty string is NULL.
    pub fn partition_value(&self, column: &str) -> Option<&str> {
        let values = || self.partition_values.iter();
        let (_, value) =
            values().find(|(name, _)| name == column).or_else(|| values().find(|(name, _)| name.eq_ignore_ascii_case(column)))?;
        value.as_deref().filter(|value| !value.is_empty())
    }

    fn bytes(&self) -> usize {
        let values =
            self.partition_values.iter().map(|(name, value)| ENTRY_BYTES + name.len() + value.as_ref().map_or(0, String::len));
        let vector = self.vector.as_ref().map_or(0, |vector| size_of::<Vector>() + vector.path_or_inline_dv.len());
        size_of::<LogicalFile>() + ENTRY_BYTES + self.path.len() + values.sum::<usize>() + vector
    }
}

/// The content of a log file.
#[derive(Default)]
pub(super) struct Actions {
    pub protocol: Option<Protocol>,
    pub metadata: Option<Metadata>,
    pub sidecars: Vec<String>,
    pub removed: Vec<LogicalFile>,
    pub added: Vec<Arc<LogicalFile>>,
    /// For each added file. They are estimates unless `is_counted`.
    pub rows: Vec<u64>,
    pub is_counted: Vec<bool>,
    /// By physical name. Bounds are strings.
    pub metrics: HashMap<String, ColumnMetrics>,
    bytes: usize,
}

impl Decoded for Actions {
    fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Actions {
    pub fn read(file: &Opened, cancel: &Cancel) -> Result<Actions> {
        let (mut actions, mut metrics) = (Actions::default(), MetricsBuilder::default());
        let mut count = 0;
        let mut add = |action: serde_json::Result<Action>| {
            count += 1;
            actions.add(action.map_err(|error| file.invalid(format!("invalid action in the Delta log: {error}")))?, &mut metrics);
            check_size("the decoded log file", actions.bytes + metrics.bytes(actions.added.len()))
                .map_err(|what| file.invalid(what))
        };
        if file.location.ends_with(".json") {
            serde_json::Deserializer::from_slice(&file.read_all()?).into_iter().try_for_each(&mut add)?;
            if count == 0 {
                return Err(file.invalid("the log file is empty"));
            }
        } else {
            read_fields(&file.path, &CHECKPOINT_SCHEMA, (&[0, 1, 2, 3], false), cancel, &mut |batch| {
                cancel.check().map_err(|error| file.invalid(error))?;
                for (field, values) in CHECKPOINT_SCHEMA.fields().iter().zip(batch.columns()) {
                    let mut values = values.as_string_view().iter().flatten();
                    values.try_for_each(|json| add(serde_json::from_str(&format!("{{\"{}\":{json}}}", field.name))))?;
                }
                Ok(())
            })?;
            // A missing column reads as NULL, which would pass for a table without files.
            if actions.added.is_empty() && actions.sidecars.is_empty() {
                read_fields(&file.path, &CHECKPOINT_SCHEMA, (&[0], true), cancel, &mut |_| Ok(()))?;
            }
        }
        actions.bytes += metrics.bytes(actions.added.len());
        Ok(Actions { metrics: metrics.finish(actions.added.len()), ..actions })
    }

    fn add(&mut self, action: Action, metrics: &mut MetricsBuilder<String>) {
        if let Some(add) = action.add {
            // Statistics are optional, so malformed ones count as missing.
            let statistics: Value = add.stats.as_deref().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
            add_metrics(metrics, self.added.len(), &statistics);
            let rows = statistics["numRecords"].as_u64();
            self.rows.push(rows.unwrap_or(add.size.unwrap_or(0) / ROW_BYTES + 1));
            self.is_counted.push(rows.is_some());
            let file = LogicalFile::new(add);
            self.bytes += file.bytes();
            self.added.push(Arc::new(file));
        }
        if let Some(file) = action.remove.map(|remove| LogicalFile::new(FileAction { partition_values: None, ..remove })) {
            self.bytes += file.bytes();
            self.removed.push(file);
        }
        if let Some(Sidecar { path }) = action.sidecar {
            self.bytes += ENTRY_BYTES + path.len();
            self.sidecars.push(percent_decoded(&path));
        }
        self.bytes += action.meta_data.as_ref().map_or(0, |metadata| metadata.schema_string.len());
        self.metadata = action.meta_data.or(self.metadata.take());
        self.protocol = action.protocol.or(self.protocol.take());
    }
}

fn add_metrics(metrics: &mut MetricsBuilder<String>, file: usize, statistics: &Value) {
    let columns = |name: &str| statistics[name].as_object().into_iter().flatten();
    for (name, is_lower) in [("minValues", true), ("maxValues", false)] {
        for (column, value) in columns(name) {
            let text = match value {
                Value::String(text) => text.clone(),
                Value::Number(_) | Value::Bool(_) => value.to_string(),
                _ => continue,
            };
            metrics.add(
                file,
                column.as_str(),
                &if is_lower { Metric::Lower(text.as_bytes()) } else { Metric::Upper(text.as_bytes()) },
            );
        }
    }
    for (column, count) in columns("nullCount").filter_map(|(column, count)| Some((column, count.as_u64()?))) {
        metrics.add(file, column.as_str(), &Metric::Nulls(count));
    }
}
