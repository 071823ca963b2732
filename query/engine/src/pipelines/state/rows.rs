//! The columns of a state table, and the five kinds of its rows.
//!
//! The key is `(shard, kind, name)`. The other attributes are a JSON object, so that a release can add one without altering every pipeline.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef, UniqueKey};
use stoa_ingest::internal::mirror::{LogCursor, SourceTable};
use stoa_ingest::{Origin, RejectKind, Rejected};

use super::KnownFile;
use crate::{Error, Result};

/// Always 0, which keeps all rows on one partition.
pub(super) const SHARD: u32 = 0;
pub(super) const KIND: u32 = 1;
const NAME: u32 = 2;
pub(super) const VALUE: u32 = 3;
pub(super) const RECORD: u32 = 4;

/// The columns and keys of a state table.
pub(crate) fn table(name: String) -> TableDef {
    let columns = [
        ("shard", DataType::Int64, "BIGINT"),
        ("kind", DataType::Int64, "BIGINT"),
        ("name", DataType::Utf8View, "VARCHAR"),
        ("value", DataType::Utf8View, "VARCHAR"),
        ("record", DataType::Binary, "BLOB"),
    ];
    let column = |(name, ty, sql_type): (&str, DataType, &str)| ColumnDef {
        name: name.to_owned(),
        ty,
        nullable: false,
        bitmap_index: BitmapIndex::None,
        sql_type: sql_type.to_owned(),
    };
    TableDef {
        name,
        columns: columns.map(column).into(),
        shard_key: vec![SHARD],
        sort_key: vec![KIND, NAME],
        unique_keys: vec![UniqueKey { name: "PRIMARY".to_owned(), columns: vec![SHARD, KIND, NAME] }],
        partitions: 1,
        ..TableDef::default()
    }
}

/// The counters of a pipeline. All times in a state table are microseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Totals {
    /// Counts the transactions that changed the state table.
    pub version: u64,
    pub batches: u64,
    pub rows: u64,
    pub bytes: u64,
    pub rejected: u64,
    pub filtered: u64,
    pub tombstones: u64,
    /// Duplicates that IGNORE discarded.
    pub ignored: u64,
    /// The last [`ErrorRow::id`].
    pub errors: u64,
    /// The errors up to this ID are deleted, and all later ones exist.
    pub cleared: u64,
    /// 0 before the first batch.
    pub last_batch_time: i64,
    /// The topic that the cursors refer to, if its brokers report IDs.
    pub topic_id: Option<String>,
    /// Where an ordered listing starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listing: Option<ListingStart>,
    /// The checksums of the notices that were reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<u64>,
    /// The position of a mirror, once it has a slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<LogCursor>,
    /// The tables of a mirror have shown one state of the source, so every later commit must.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_consistent: bool,
}

/// A table of a mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MirroredTable {
    /// While a copy is due, this is the definition that the table in Stoa was made for.
    pub source: SourceTable,
    /// The last copy. `None` if one is due.
    pub copy: Option<TableCopy>,
    /// It does not exist in the source, or is not published there.
    pub is_missing: bool,
}

/// A finished copy of a source's table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableCopy {
    /// It includes the transactions before this position.
    pub position: u64,
    pub rows: u64,
    pub time: i64,
}

impl MirroredTable {
    /// Whether it is behind or ahead of a cursor.
    pub fn is_copying(&self, cursor: Option<&LogCursor>) -> bool {
        !self.is_missing && self.copy.is_none_or(|copy| copy.position > cursor.map_or(0, |cursor| cursor.position))
    }
}

/// All files up to a name are processed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListingStart {
    /// The checksum of the location and CONFIG for which that holds.
    pub selection: u64,
    pub after: String,
}

/// The position of a pipeline in a Kafka partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub partition: i32,
    /// The first offset that has not been consumed.
    pub next: i64,
    /// The leader epoch of the last consumed message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i32>,
    /// The partition's offsets at `time`.
    pub earliest: i64,
    pub latest: i64,
    /// The last batch that read the partition, or 0.
    pub batch: u64,
    pub time: i64,
}

/// A rejected record, a warning about the source, or the error that stopped a pipeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ErrorRow {
    pub id: u64,
    pub batch: u64,
    pub time: i64,
    /// `Parser`, `Constraint`, `Duplicate key`, `Source` or `Load`.
    pub kind: String,
    pub stopped: bool,
    #[serde(serialize_with = "write_origin", deserialize_with = "read_origin")]
    pub origin: Option<Origin>,
    pub column: Option<String>,
    pub message: String,
    #[serde(skip)]
    pub record: Vec<u8>,
}

impl ErrorRow {
    pub const DUPLICATE_KEY: &str = "Duplicate key";
    pub const SOURCE: &str = "Source";

    /// Padded, so that the rows are stored in the order of their IDs.
    pub(super) fn name(id: u64) -> String {
        format!("{id:012}")
    }

    pub fn of_file(name: &str, message: String) -> ErrorRow {
        ErrorRow::of_source(Some(Origin::File { name: name.to_owned(), line: None }), message)
    }

    pub fn of_source(origin: Option<Origin>, message: String) -> ErrorRow {
        ErrorRow { kind: ErrorRow::SOURCE.to_owned(), origin, message, ..ErrorRow::default() }
    }
}

impl From<Rejected> for ErrorRow {
    fn from(Rejected { origin, kind, column, reason, bytes }: Rejected) -> ErrorRow {
        let kind = match kind {
            RejectKind::Parser => "Parser",
            RejectKind::Constraint => "Constraint",
            RejectKind::DuplicateKey => ErrorRow::DUPLICATE_KEY,
        };
        ErrorRow { kind: kind.to_owned(), origin: Some(origin), column, message: reason, record: bytes, ..ErrorRow::default() }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StoredOrigin {
    File(String, Option<u64>),
    Message(i32, i64),
}

fn write_origin<S: Serializer>(origin: &Option<Origin>, to: S) -> std::result::Result<S::Ok, S::Error> {
    let stored = origin.clone().map(|origin| match origin {
        Origin::File { name, line } => StoredOrigin::File(name, line),
        Origin::Message { partition, offset } => StoredOrigin::Message(partition, offset),
    });
    stored.serialize(to)
}

fn read_origin<'de, D: Deserializer<'de>>(from: D) -> std::result::Result<Option<Origin>, D::Error> {
    Ok(Option::<StoredOrigin>::deserialize(from)?.map(|stored| match stored {
        StoredOrigin::File(name, line) => Origin::File { name, line },
        StoredOrigin::Message(partition, offset) => Origin::Message { partition, offset },
    }))
}

/// A kind of row.
pub(super) trait Entry: Serialize + DeserializeOwned {
    /// The value of the `kind` column.
    const KIND: i64;

    /// Identifies the row within its kind.
    fn key(&self) -> String;

    fn record(&self) -> &[u8] {
        &[]
    }

    fn set_record(&mut self, _bytes: &[u8]) {}

    fn encode(&self) -> Result<Row<'_>> {
        let value = serde_json::to_string(self).map_err(|error| malformed(&error))?;
        Ok(Row { kind: Self::KIND, name: self.key(), value, record: self.record() })
    }
}

impl Entry for Totals {
    const KIND: i64 = 0;

    fn key(&self) -> String {
        String::new()
    }
}

impl Entry for Cursor {
    const KIND: i64 = 1;

    fn key(&self) -> String {
        self.partition.to_string()
    }
}

impl Entry for KnownFile {
    const KIND: i64 = 2;

    fn key(&self) -> String {
        self.file.name.clone()
    }
}

impl Entry for MirroredTable {
    const KIND: i64 = 4;

    fn key(&self) -> String {
        self.source.name.clone()
    }
}

impl Entry for ErrorRow {
    const KIND: i64 = 3;

    fn key(&self) -> String {
        ErrorRow::name(self.id)
    }

    fn record(&self) -> &[u8] {
        &self.record
    }

    fn set_record(&mut self, bytes: &[u8]) {
        self.record = bytes.to_vec();
    }
}

/// An encoded [`Entry`].
pub(super) struct Row<'a> {
    kind: i64,
    name: String,
    value: String,
    record: &'a [u8],
}

impl Row<'_> {
    /// A row that serves only to look up its key.
    pub fn key(kind: i64, name: String) -> Self {
        Row { kind, name, value: String::new(), record: &[] }
    }

    pub fn bytes(&self) -> usize {
        self.name.len() + self.value.len() + self.record.len()
    }
}

pub(super) fn record_batch(def: &TableDef, rows: &[Row<'_>]) -> Result<RecordBatch> {
    let columns: Vec<ArrayRef> = vec![
        Arc::new(Int64Array::from_value(0, rows.len())),
        Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.kind))),
        Arc::new(StringViewArray::from_iter_values(rows.iter().map(|row| &row.name))),
        Arc::new(StringViewArray::from_iter_values(rows.iter().map(|row| &row.value))),
        Arc::new(BinaryArray::from_iter_values(rows.iter().map(|row| row.record))),
    ];
    RecordBatch::try_new(def.schema(), columns).map_err(|error| malformed(&error))
}

/// Decodes rows from columns that end with `value` and `record`.
pub(super) fn decode<T: Entry>(columns: &[ArrayRef]) -> Result<Vec<T>> {
    let [.., values, records] = columns else { return Err(malformed(&"a column is missing")) };
    let values = cast(values, &DataType::Utf8View).map_err(|error| malformed(&error))?;
    let records = cast(records, &DataType::Binary).map_err(|error| malformed(&error))?;
    let mut entries = vec![];
    for (value, record) in values.as_string_view().iter().zip(records.as_binary::<i32>()) {
        let mut entry: T = serde_json::from_str(value.unwrap_or_default()).map_err(|error| malformed(&error))?;
        entry.set_record(record.unwrap_or_default());
        entries.push(entry);
    }
    Ok(entries)
}

pub(super) fn malformed(reason: &dyn std::fmt::Display) -> Error {
    Error::Invalid(format!("the state of the pipeline is malformed: {reason}"))
}

#[cfg(test)]
mod tests {
    use stoa_ingest::FileVersion;

    use super::*;
    use crate::pipelines::state::known_file::{FileState, Track};

    fn check<T: Entry + PartialEq + std::fmt::Debug>(entry: T, stored: &str) {
        assert_eq!(entry.encode().unwrap().value, stored);
        let rows = record_batch(&table("p".to_owned()), &[entry.encode().unwrap()]).unwrap();
        assert_eq!(decode::<T>(rows.columns()).unwrap(), [entry]);
    }

    #[test]
    fn rows_keep_their_stored_form() {
        check(
            Totals::default(),
            r#"{"version":0,"batches":0,"rows":0,"bytes":0,"rejected":0,"filtered":0,"tombstones":0,"ignored":0,"errors":0,"cleared":0,"last_batch_time":0,"topic_id":null}"#,
        );
        check(
            Cursor { next: i64::MAX, ..Cursor::default() },
            r#"{"partition":0,"next":9223372036854775807,"earliest":0,"latest":0,"batch":0,"time":0}"#,
        );
        let file = FileVersion { name: "a".to_owned(), size: 1, version: "v".to_owned() };
        check(
            KnownFile { file, state: FileState::Loaded, rows: 2, batch: 3, time: 4, track: None },
            r#"{"file":{"name":"a","size":1,"version":"v"},"state":"Loaded","rows":2,"batch":3,"time":4}"#,
        );
        assert_eq!(
            serde_json::to_string(&Track::default()).unwrap(),
            r#"{"id":{"inode":null,"born":null},"position":{"prefix":{"bytes":0,"edges":null,"whole":null},"resume":{"at":{"text":0,"lines":0,"state":"records"}}},"writing":"Open","is_log":false,"presence":"Listed"}"#,
        );
        let origin = Some(Origin::Message { partition: 1, offset: 2 });
        check(
            ErrorRow { record: vec![0xff, 0], ..ErrorRow::of_source(origin, "m".to_owned()) },
            r#"{"id":0,"batch":0,"time":0,"kind":"Source","stopped":false,"origin":{"message":[1,2]},"column":null,"message":"m"}"#,
        );
    }
}
