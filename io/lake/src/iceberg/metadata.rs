//! The metadata file of a table, and the choice of a snapshot in it.

use std::collections::{HashMap, HashSet};
use std::io::Read;

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::storage::{Decoded, Opened, check_size, max_bytes};
use crate::{Result, invalid};

const MAX_FORMAT_VERSION: u64 = 3;
const GZIP: [u8; 2] = [0x1f, 0x8b];
const NAME_MAPPING: &str = "schema.name-mapping.default";

/// Which snapshot of a table is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The current one, with the current schema.
    Current,
    /// The one with this ID.
    Snapshot(i64),
    /// The one that was current at a time, in microseconds since 1970.
    AsOf(i64),
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Metadata {
    /// Version 1 may have only this and `partition_spec`.
    schema: Option<Value>,
    #[serde(default)]
    schemas: Vec<Value>,
    current_schema_id: Option<i64>,
    partition_spec: Option<Vec<PartitionField>>,
    #[serde(default)]
    partition_specs: Vec<PartitionSpec>,
    properties: Option<HashMap<String, Value>>,
    current_snapshot_id: Option<i64>,
    snapshots: Option<Vec<SnapshotEntry>>,
    snapshot_log: Option<Vec<LogEntry>>,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct PartitionSpec {
    pub spec_id: i64,
    pub fields: Vec<PartitionField>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct PartitionField {
    /// A transform of several columns has none.
    pub source_id: Option<i32>,
    pub transform: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct SnapshotEntry {
    snapshot_id: i64,
    schema_id: Option<i64>,
    manifest_list: Option<String>,
    key_id: Option<String>,
    summary: Option<Summary>,
}

/// The totals in the summary of a snapshot. All are optional.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Summary {
    pub total_records: Total,
    pub total_data_files: Total,
    pub total_files_size: Total,
    pub total_delete_files: Total,
    pub total_position_deletes: Total,
    pub total_equality_deletes: Total,
}

/// A number, which writers store as a string.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(from = "Value")]
pub(super) struct Total(pub Option<u64>);

impl From<Value> for Total {
    fn from(value: Value) -> Total {
        Total(value.as_u64().or_else(|| value.as_str()?.parse().ok()))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct LogEntry {
    snapshot_id: i64,
    timestamp_ms: i64,
}

/// The part of the metadata that a scan of one snapshot needs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Pinned {
    /// Names the table in errors.
    pub(super) name: String,
    pub(super) schema: Value,
    /// The top-level fields of other schemas that it lacks, in their latest form.
    pub(super) other_fields: Vec<Value>,
    pub(super) name_mapping: Option<String>,
    pub(super) specs: Vec<PartitionSpec>,
    /// `None`: the table has no snapshot yet.
    pub(super) manifest_list: Option<String>,
    pub(super) summary: Summary,
}

impl Decoded for Metadata {
    fn bytes(&self) -> usize {
        2 * self.bytes
    }
}

impl Metadata {
    pub fn read(file: &Opened) -> Result<Metadata> {
        let mut bytes = file.read_all()?;
        if bytes.starts_with(&GZIP) {
            let mut text = vec![];
            let read = flate2::read::MultiGzDecoder::new(&bytes[..]).take(max_bytes() as u64 + 1).read_to_end(&mut text);
            check_size("the metadata file", read.map_err(|error| file.invalid(error))?).map_err(|what| file.invalid(what))?;
            bytes = text;
        }
        Metadata::parse(&file.location, &bytes)
    }

    pub fn parse(name: &str, bytes: &[u8]) -> Result<Metadata> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct Format {
            format_version: u64,
        }
        let malformed = |error| invalid(name, format!("invalid Iceberg metadata: {error}"));
        // The version comes first, because a later one may change any other field.
        let version = serde_json::from_slice::<Format>(bytes).map_err(malformed)?.format_version;
        if !(1..=MAX_FORMAT_VERSION).contains(&version) {
            return Err(invalid(name, format!("Iceberg format version {version} is not supported")));
        }
        Ok(Metadata { bytes: bytes.len(), ..serde_json::from_slice(bytes).map_err(malformed)? })
    }

    pub fn pin(&self, name: &str, version: Version) -> Result<Pinned> {
        let snapshot = self.snapshot(version).map_err(|what| invalid(name, what))?;
        if snapshot.is_some_and(|snapshot| snapshot.key_id.is_some()) {
            return Err(invalid(name, "encrypted Iceberg tables are not supported"));
        }
        if snapshot.is_some_and(|snapshot| snapshot.manifest_list.is_none()) {
            return Err(invalid(name, "Iceberg snapshots without a manifest list are not supported"));
        }
        let own_schema = snapshot.filter(|_| !matches!(version, Version::Current)).and_then(|snapshot| snapshot.schema_id);
        let schema = self.schema(own_schema.or(self.current_schema_id)).ok_or_else(|| invalid(name, "the schema is missing"))?;
        let fields = |schema: &'_ Value| schema["fields"].as_array().cloned().unwrap_or_default();
        let mut ids: HashSet<_> = fields(schema).iter().map(|field| field["id"].as_i64()).collect();
        let other_fields = self.schemas.iter().rev().filter_map(|schema| schema["fields"].as_array()).flatten();
        let only_spec = || self.partition_spec.clone().map(|fields| PartitionSpec { spec_id: 0, fields });
        Ok(Pinned {
            name: name.to_owned(),
            schema: schema.clone(),
            other_fields: other_fields.filter(|field| ids.insert(field["id"].as_i64())).cloned().collect(),
            name_mapping: self.properties.as_ref().and_then(|all| all.get(NAME_MAPPING)?.as_str()).map(str::to_owned),
            specs: if self.partition_specs.is_empty() { only_spec().into_iter().collect() } else { self.partition_specs.clone() },
            manifest_list: snapshot.and_then(|snapshot| snapshot.manifest_list.clone()),
            summary: snapshot.and_then(|snapshot| snapshot.summary).unwrap_or_default(),
        })
    }

    pub fn current_schema(&self) -> Option<&Value> {
        self.schema(self.current_schema_id)
    }

    fn schema(&self, id: Option<i64>) -> Option<&Value> {
        match id.filter(|_| !self.schemas.is_empty()) {
            Some(id) => self.schemas.iter().find(|schema| schema["schema-id"].as_i64() == Some(id)),
            None => self.schema.as_ref(),
        }
    }

    fn snapshot(&self, version: Version) -> std::result::Result<Option<&SnapshotEntry>, String> {
        let id = match version {
            Version::Current => match self.current_snapshot_id {
                None | Some(-1) => return Ok(None),
                Some(id) => id,
            },
            Version::Snapshot(id) => id,
            Version::AsOf(micros) => {
                let log = self.snapshot_log.as_deref().unwrap_or_default();
                let entry = log.iter().rev().find(|entry| entry.timestamp_ms <= micros.div_euclid(1000));
                entry.ok_or_else(|| before_history(micros, log.first()))?.snapshot_id
            }
        };
        let found = self.snapshots.iter().flatten().find(|snapshot| snapshot.snapshot_id == id);
        found.map(Some).ok_or_else(|| format!("snapshot {id} does not exist or has expired"))
    }
}

fn before_history(micros: i64, first: Option<&LogEntry>) -> String {
    let shown = |millis| timestamp_ms_to_datetime(millis).map_or_else(|| "that time".to_owned(), |time| format!("{time} UTC"));
    let oldest = first.map(|entry| format!(": the oldest one is from {}", shown(entry.timestamp_ms))).unwrap_or_default();
    format!("the table has no snapshot as of {}{oldest}", shown(micros.div_euclid(1000)))
}
