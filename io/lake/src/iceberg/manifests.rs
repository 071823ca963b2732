//! Decodes manifest lists and manifests. The result depends only on the file, so that it can be cached.

use std::collections::HashMap;
use std::sync::Arc;

use stoa_ingest::internal::{AvroValue, read_avro_values};

use super::binary;
use super::metadata::{Summary, Total};
use super::partitions::Values;
use crate::Result;
use crate::metrics::{ColumnMetrics, Metric, MetricsBuilder};
use crate::storage::{Decoded, Opened, check_size, max_bytes, normalized};

const STATUS_ADDED: i64 = 1;
const STATUS_DELETED: i64 = 2;
/// The ID of the column `file_path` in a position delete file.
pub(super) const FILE_PATH_ID: i32 = 2_147_483_546;

type Parsed<T> = std::result::Result<T, String>;

/// The values of a file's partition fields, from [`binary::encode`].
pub(super) type Partition = Arc<[Option<Box<[u8]>>]>;

/// A manifest, as its list describes it.
pub(super) struct ListEntry {
    pub location: String,
    pub length: u64,
    pub spec_id: i64,
    pub has_deletes: bool,
    pub sequence: i64,
    /// Its live files and their rows, if the list has them.
    pub files: Option<u64>,
    pub rows: Option<u64>,
    summaries: Vec<FieldSummary>,
}

struct FieldSummary {
    has_nulls: bool,
    range: Option<(Vec<u8>, Vec<u8>)>,
}

pub(super) struct ManifestList {
    pub entries: Vec<ListEntry>,
    bytes: usize,
}

/// A live file in a manifest.
pub(super) struct Entry {
    pub location: String,
    /// `None`: that of the manifest.
    pub sequence: Option<i64>,
    pub partition: Partition,
    pub content: Content,
}

pub(super) enum Content {
    Data,
    /// With the data file that all of them are for, if that is known.
    Positions(Option<String>),
    /// For a data file, in a range of a Puffin file.
    Vector(String, (u64, u64)),
    /// With the IDs of the key fields.
    Keys(Vec<i64>),
    /// A file that cannot be read, with the reason.
    Refused(String),
}

pub(super) struct ManifestFile {
    pub entries: Vec<Entry>,
    /// For each entry.
    pub rows: Vec<u64>,
    pub metrics: HashMap<i32, ColumnMetrics>,
    pub length: u64,
    bytes: usize,
}

impl Decoded for ManifestList {
    fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Decoded for ManifestFile {
    fn bytes(&self) -> usize {
        self.bytes
    }
}

fn records(file: &Opened, visit: &mut dyn FnMut(&AvroValue<'_>) -> Parsed<()>) -> Result<()> {
    read_avro_values(&file.read_all()?, 8 * max_bytes(), visit).map_err(|what| file.invalid(what))
}

fn count(value: &AvroValue<'_>) -> Option<u64> {
    value.integer()?.try_into().ok()
}

fn required<T>(value: Option<T>, name: &str) -> Parsed<T> {
    value.ok_or_else(|| format!("an entry has no valid {name}"))
}

impl ManifestList {
    pub fn read(file: &Opened) -> Result<ManifestList> {
        let mut list = ManifestList { entries: vec![], bytes: 0 };
        records(file, &mut |record| {
            let entry = ListEntry::new(record)?;
            let bounds =
                entry.summaries.iter().filter_map(|summary| summary.range.as_ref()).map(|(low, high)| low.len() + high.len());
            list.bytes +=
                size_of::<ListEntry>() + entry.location.len() + size_of_val(&entry.summaries[..]) + bounds.sum::<usize>();
            list.entries.push(entry);
            check_size("the decoded manifest list", list.bytes)
        })?;
        Ok(list)
    }

    /// The sum of a count over the manifests, if all have it.
    pub fn total(&self, count: fn(&ListEntry) -> Option<u64>) -> Option<u64> {
        self.entries.iter().try_fold(0, |sum: u64, entry| sum.checked_add(count(entry)?))
    }

    /// Whether it lacks manifests. Avro does not show a cut between two blocks. Writers get single totals wrong, so two have to show it.
    pub fn is_short_of(&self, summary: &Summary) -> bool {
        let is_below = |own: Option<u64>, totals: &[Total]| {
            own.is_some_and(|own| own < totals.iter().filter_map(|total| total.0).fold(0, u64::saturating_add))
        };
        let rows = [summary.total_records, summary.total_position_deletes, summary.total_equality_deletes];
        is_below(self.total(|entry| entry.files), &[summary.total_data_files, summary.total_delete_files])
            && is_below(self.total(|entry| entry.rows), &rows)
    }
}

impl ListEntry {
    fn new(record: &AvroValue<'_>) -> Parsed<ListEntry> {
        if record.field("key_metadata").bytes().is_some_and(|key| !key.is_empty()) {
            return Err("encrypted manifests are not supported".to_owned());
        }
        let sum = |added, existing| count(record.field(added))?.checked_add(count(record.field(existing))?);
        let summary = |field: &AvroValue<'_>| FieldSummary {
            has_nulls: !matches!(field.field("contains_null"), AvroValue::Boolean(false)),
            range: field.field("lower_bound").bytes().map(Vec::from).zip(field.field("upper_bound").bytes().map(Vec::from)),
        };
        Ok(ListEntry {
            location: required(record.field("manifest_path").text(), "manifest_path")?.to_owned(),
            length: count(record.field("manifest_length")).unwrap_or(0),
            spec_id: required(record.field("partition_spec_id").integer(), "partition_spec_id")?,
            has_deletes: match record.field("content").integer() {
                None | Some(0) => false,
                Some(1) => true,
                Some(other) => return Err(format!("manifest content {other} is not supported")),
            },
            sequence: record.field("sequence_number").integer().unwrap_or(0),
            files: sum("added_files_count", "existing_files_count")
                .or_else(|| sum("added_data_files_count", "existing_data_files_count")),
            rows: sum("added_rows_count", "existing_rows_count"),
            summaries: record.field("partitions").items().iter().map(summary).collect(),
        })
    }

    /// The values of one of so many partition fields in its files.
    pub fn values(&self, field: usize, fields: usize) -> Values<'_> {
        let Some(summary) = self.summaries.get(field).filter(|_| self.summaries.len() == fields) else { return Values::UNKNOWN };
        let range = summary.range.as_ref().map(|(low, high)| (&low[..], &high[..]));
        Values { range, may_have_nulls: summary.has_nulls, is_all_null: false }
    }
}

impl ManifestFile {
    pub fn read(file: &Opened) -> Result<ManifestFile> {
        let (mut entries, mut rows, mut metrics, mut bytes) = (vec![], vec![], MetricsBuilder::default(), 0);
        records(file, &mut |record| {
            let (status, about) = (required(record.field("status").integer(), "status")?, record.field("data_file"));
            if status == STATUS_DELETED {
                return Ok(());
            }
            // Existing entries of version 1 have no sequence number, and must not inherit one.
            let sequence = record.field("sequence_number").integer().or((status != STATUS_ADDED).then_some(0));
            let entry = Entry::new(about, sequence)?;
            if matches!(entry.content, Content::Data) {
                add_metrics(&mut metrics, entries.len(), about);
            }
            let values: usize =
                entry.partition.iter().map(|value| size_of_val(value) + value.as_deref().map_or(0, <[u8]>::len)).sum();
            bytes += size_of::<Entry>() + 2 * entry.location.len() + values;
            rows.push(required(count(about.field("record_count")), "record_count")?);
            entries.push(entry);
            check_size("the decoded manifest", bytes + metrics.bytes(entries.len()))
        })?;
        let bytes = bytes + metrics.bytes(entries.len());
        Ok(ManifestFile { metrics: metrics.finish(entries.len()), entries, rows, length: file.size(), bytes })
    }
}

/// The pairs of a map with integer keys, which Avro has as an array.
fn pairs<'v, 'a>(about: &'v AvroValue<'a>, name: &str) -> impl Iterator<Item = (i32, &'v AvroValue<'a>)> + use<'v, 'a> {
    about.field(name).items().iter().filter_map(|pair| Some((pair.field("key").integer()?.try_into().ok()?, pair.field("value"))))
}

fn add_metrics(metrics: &mut MetricsBuilder<i32>, file: usize, about: &AvroValue<'_>) {
    let lower = pairs(about, "lower_bounds").filter_map(|(id, value)| Some((id, Metric::Lower(value.bytes()?))));
    let upper = pairs(about, "upper_bounds").filter_map(|(id, value)| Some((id, Metric::Upper(value.bytes()?))));
    let nulls = pairs(about, "null_value_counts").filter_map(|(id, value)| Some((id, Metric::Nulls(count(value)?))));
    lower.chain(upper).chain(nulls).for_each(|(id, metric)| metrics.add(file, &id, &metric));
}

impl Entry {
    fn new(about: &AvroValue<'_>, sequence: Option<i64>) -> Parsed<Entry> {
        let values = if let AvroValue::Record(fields) = about.field("partition") { &fields[..] } else { &[] };
        Ok(Entry {
            location: required(about.field("file_path").text(), "file_path")?.to_owned(),
            sequence,
            partition: values.iter().map(|(_, value)| binary::encode(value)).collect::<Parsed<_>>()?,
            content: Content::new(about)?,
        })
    }
}

impl Content {
    fn new(about: &AvroValue<'_>) -> Parsed<Content> {
        let format = required(about.field("file_format").text(), "file_format")?.to_uppercase();
        let path_bound = |name| pairs(about, name).find(|(id, _)| *id == FILE_PATH_ID)?.1.text();
        let only_path = || path_bound("lower_bounds").filter(|lower| Some(*lower) == path_bound("upper_bounds"));
        let referenced = || about.field("referenced_data_file").text().or_else(only_path).map(normalized);
        Ok(match (about.field("content").integer().unwrap_or(0), format.as_str()) {
            _ if about.field("key_metadata").bytes().is_some_and(|key| !key.is_empty()) => {
                Content::Refused("encrypted files are not supported".to_owned())
            }
            (0, "PARQUET") => Content::Data,
            (1, "PARQUET") => Content::Positions(referenced()),
            (1, "PUFFIN") => {
                let range = count(about.field("content_offset")).zip(count(about.field("content_size_in_bytes")));
                Content::Vector(required(referenced(), "referenced_data_file")?, required(range, "content_offset")?)
            }
            (2, "PARQUET") => {
                let ids: Option<Vec<i64>> = about.field("equality_ids").items().iter().map(AvroValue::integer).collect();
                Content::Keys(required(ids.filter(|ids| !ids.is_empty()), "equality_ids")?)
            }
            (0..=2, _) => Content::Refused(format!("file format {format} is not supported")),
            (other, _) => Content::Refused(format!("file content {other} is not supported")),
        })
    }
}
