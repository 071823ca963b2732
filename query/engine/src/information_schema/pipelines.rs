//! Pipelines with their cursors, files, tables and errors. Committed progress comes from the state tables, and lag and rate from the runners.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stoa_columnstore::PipelineState;
use stoa_exec::CancelToken;
use stoa_ingest::Origin;
use stoa_plan::Value;
use stoa_plan::names::TableName;
use stoa_plan::pipeline::SourceKind;

use super::streamed::{Pages, Part};
use super::{Row, Rows, Source, number, text, texts, yes_no};
use crate::authorization::row_policies::is_restricted;
use crate::pipelines::{Pipeline, state, statuses};
use crate::{PipelineStatus, Result, Store};

pub(super) const PIPELINES: &str = "DATABASE_NAME PIPELINE_NAME STATE SOURCE_TYPE SOURCE TABLE_NAME FORMAT DEFINER RESOURCE_POOL \
    #BATCH_INTERVAL LAST_ERROR #RETRIES #LAG #LAG_BYTES @LAST_POLL_TIME ~ROWS_PER_SECOND ~LAST_BATCH_SECONDS LAST_BATCH_READER \
    #BATCHES #ROWS_LOADED #BYTES_READ #ROWS_REJECTED #ROWS_FILTERED #ROWS_IGNORED #TOMBSTONES @LAST_BATCH_TIME";
pub(super) const CURSORS: &str = "DATABASE_NAME PIPELINE_NAME SOURCE_TYPE #SOURCE_PARTITION_ID #EARLIEST_OFFSET #LATEST_OFFSET \
    #CURSOR_OFFSET #SUCCESSFUL_CURSOR_OFFSET #LAG @UPDATE_TIME";
pub(super) const FILES: &str =
    "DATABASE_NAME PIPELINE_NAME SOURCE_TYPE FILE_NAME FILE_STATE #FILE_SIZE #ROWS_LOADED #BATCH_ID @UPDATE_TIME";
pub(super) const TABLES: &str = "DATABASE_NAME PIPELINE_NAME TABLE_NAME PHASE #ROWS_COPIED #ROWS_ESTIMATED @COPY_TIME";
pub(super) const ERRORS: &str = "DATABASE_NAME PIPELINE_NAME #ERROR_ID #BATCH_ID @ERROR_TIME ~ERROR_UNIX_TIMESTAMP ERROR_TYPE \
    #ERROR_CODE ERROR_KIND STOPPED BATCH_SOURCE_PARTITION_ID FILE_NAME #LOAD_DATA_LINE_NUMBER #SOURCE_PARTITION_ID #SOURCE_OFFSET \
    COLUMN_NAME ERROR_MESSAGE LOAD_DATA_LINE %RECORD";

const PAGE_ROWS: usize = 2048;
/// The state and the last error matter most during an outage, so they do not wait for its end.
const TOTALS_TIMEOUT: Duration = Duration::from_secs(3);
/// MySQL's error codes for a duplicate key and for an error without a code of its own.
const ERROR_CODES: (i64, i64) = (1062, 1105);
/// Replaces a message that may quote a record.
const HIDDEN: &str = "the message requires the SELECT privilege on the table";

/// A pipeline that the user may see.
#[derive(Clone)]
struct Visible {
    store: Arc<dyn Store>,
    pipeline: Pipeline,
}

impl Visible {
    fn row(&self, values: impl IntoIterator<Item = Value>) -> Row {
        texts([self.store.database_name(), &self.pipeline.name]).into_iter().chain(values).collect()
    }

    fn source_name(&self) -> &'static str {
        self.pipeline.definition.source_name()
    }

    fn reads_topic(&self) -> bool {
        self.pipeline.definition.source == SourceKind::Kafka && !self.pipeline.definition.is_mirror()
    }

    fn status<'a>(&self, all: &'a [PipelineStatus]) -> Option<&'a PipelineStatus> {
        all.iter().find(|status| status.is_of(self.store.database_name(), &self.pipeline.table))
    }
}

fn visible(source: &Source<'_>) -> Result<Vec<Visible>> {
    let may_want = |column, name: &str| super::may_match(&source.wanted.texts(column), name);
    let mut all = vec![];
    for (_, store) in source.databases()?.into_iter().filter(|(name, _)| may_want("DATABASE_NAME", name)) {
        let mut pipelines = Pipeline::list(&*store);
        pipelines.retain(|pipeline| may_want("PIPELINE_NAME", &pipeline.name) && pipeline.is_visible(&*store));
        pipelines.sort_by(|a, b| a.name.cmp(&b.name));
        all.extend(pipelines.into_iter().map(|pipeline| Visible { store: store.clone(), pipeline }));
    }
    Ok(all)
}

/// The labels of the metrics of the visible pipelines, in Prometheus' text format.
pub(super) fn metric_labels(source: &Source<'_>) -> Result<BTreeSet<String>> {
    let labels = |found: &Visible| {
        let [database, name] =
            [found.store.database_name(), &found.pipeline.name].map(|name| name.replace('\\', "\\\\").replace('"', "\\\""));
        format!("database=\"{database}\",pipeline=\"{name}\"")
    };
    Ok(visible(source)?.iter().map(labels).collect())
}

pub(super) fn pipelines(source: &Source<'_>) -> Rows {
    // SHOW PIPELINES needs only the catalog, so it answers while nodes are down.
    let has_progress = source.view.show.is_none();
    let statuses = if has_progress { statuses(source.view.store, false) } else { vec![] };
    // All state tables of a database are on the same partition.
    let (mut rows, mut unreadable) = (vec![], BTreeSet::<String>::new());
    for found in visible(source)? {
        let (status, database) = (found.status(&statuses), found.store.database_name());
        let mut row = definition(&found, status);
        row.extend(progress(found.reads_topic(), status));
        if has_progress && !unreadable.contains(database) {
            match totals(&found) {
                Ok(totals) => row.extend(totals),
                Err(error) => {
                    tracing::debug!(database, %error, "cannot read the totals of pipelines");
                    unreadable.insert(database.to_owned());
                }
            }
        }
        row.resize(super::typed(PIPELINES).count(), Value::Null);
        rows.push(row);
    }
    Ok(rows)
}

/// The columns from BATCHES on.
fn totals(found: &Visible) -> Result<Row> {
    let cancel = CancelToken::default().with_limits(None, Some(TOTALS_TIMEOUT));
    cancel.start_timer()?;
    let totals = state::totals(&found.store, &found.pipeline.table, &cancel)?;
    let counts = [totals.batches, totals.rows, totals.bytes, totals.rejected, totals.filtered, totals.ignored, totals.tombstones];
    Ok(counts.into_iter().map(number).chain([time(totals.last_batch_time)]).collect())
}

/// The columns up to LAST_ERROR.
fn definition(found: &Visible, status: Option<&PipelineStatus>) -> Row {
    let Visible { store, pipeline } = found;
    let (state, error) = match pipeline.state() {
        PipelineState::Running => ("Running", status.and_then(|status| status.retry_error.as_deref())),
        PipelineState::Stopped => ("Stopped", None),
        PipelineState::Error(message) => ("Error", Some(message.as_str())),
    };
    let definition = &pipeline.definition;
    let (table, definer) = (TableName::decode(&definition.table).table, &pipeline.stored().definer.name);
    let mut row = found.row(texts([state, found.source_name(), &definition.location]));
    row.extend([table, definition.format.name()].map(|name| if definition.is_mirror() { Value::Null } else { text(name) }));
    row.extend([
        text(definer),
        definition.resource_pool.as_ref().map_or(Value::Null, text),
        number(definition.batch_interval.as_millis() as u64),
        error.map_or(Value::Null, |error| text(if pipeline.shows_records(&**store) { error } else { HIDDEN })),
    ]);
    row
}

/// The columns from RETRIES to LAST_BATCH_READER.
fn progress(reads_topic: bool, status: Option<&PipelineStatus>) -> [Value; 7] {
    let polled = status.filter(|status| status.last_poll > 0);
    let loaded = status.filter(|status| status.last_batch_seconds > 0.0);
    [
        number(status.map_or(0, |status| status.retries)),
        polled.map_or(Value::Null, |status| number(status.lag_offsets + status.lag_files)),
        polled.filter(|_| !reads_topic).map_or(Value::Null, |status| number(status.lag_bytes)),
        polled.map_or(Value::Null, |status| time(status.last_poll)),
        Value::Float(status.map_or(0.0, |status| status.rows_per_second)),
        loaded.map_or(Value::Null, |status| Value::Float(status.last_batch_seconds)),
        loaded.map_or(Value::Null, |status| text(if status.on_leaves { "leaves" } else { "session" })),
    ]
}

pub(super) fn cursors(source: &Source<'_>, cancel: &CancelToken) -> Result<Vec<Part>> {
    let statuses = statuses(source.view.store, false);
    let mut parts = vec![];
    for found in visible(source)?.into_iter().filter(Visible::reads_topic) {
        let stored = state::cursors(&found.store, &found.pipeline.table, cancel)?;
        let mut cursors: BTreeMap<_, _> = stored.into_iter().map(|cursor| (cursor.partition, cursor)).collect();
        if let Some(status) = found.status(&statuses) {
            for seen in &status.partitions {
                let unread = state::Cursor { partition: seen.partition, next: seen.earliest, ..Default::default() };
                let cursor = cursors.entry(seen.partition).or_insert(unread);
                if cursor.time <= status.last_poll {
                    (cursor.earliest, cursor.latest) = (seen.earliest, seen.latest);
                }
            }
        }
        parts.push(paged(found, cursors.into_values().collect(), cursor_row));
    }
    Ok(parts)
}

fn cursor_row(found: &Visible, cursor: &state::Cursor) -> Row {
    let state::Cursor { partition, earliest, latest, next, .. } = *cursor;
    let offsets = [partition.into(), earliest, latest, next, next, (latest - next).max(0)];
    found.row([text(found.source_name())].into_iter().chain(offsets.map(Value::Int)).chain([time(cursor.time)]))
}

pub(super) fn files(source: &Source<'_>, cancel: &CancelToken) -> Result<Vec<Part>> {
    let statuses = statuses(source.view.store, true);
    let mut parts = vec![];
    for found in visible(source)?.into_iter().filter(|found| found.pipeline.definition.source != SourceKind::Kafka) {
        let mut known = state::files(&found.store, &found.pipeline.table, cancel)?;
        let mut pending = found.status(&statuses).map(|status| status.pending_files.clone()).unwrap_or_default();
        pending.retain(|(name, size)| {
            let Ok(at) = known.binary_search_by(|known| known.file.name.cmp(name)) else { return true };
            // The file may have grown since its last batch.
            if known[at].state == state::FileState::Loaded && *size > known[at].file.size {
                known[at].track_mut().presence = state::Presence::Listed;
                known[at].file.size = *size;
            }
            false
        });
        parts.push(paged(found.clone(), known, |found, known| {
            let rest = [number(known.file.size), number(known.rows), number(known.batch), time(known.time)];
            let is_partial = known.state == state::FileState::Loaded && !known.is_gone() && known.unread(&known.file) > 0;
            file_row(found, &known.file.name, if is_partial { "Unloaded" } else { known.state.name() }, rest)
        }));
        parts.push(paged(found, pending, |found, (name, size)| {
            file_row(found, name, "Unloaded", [number(*size), Value::Null, Value::Null, Value::Null])
        }));
    }
    Ok(parts)
}

fn file_row(found: &Visible, name: &str, state: &str, rest: [Value; 4]) -> Row {
    found.row(texts([found.source_name(), name, state]).into_iter().chain(rest))
}

pub(super) fn tables(source: &Source<'_>, cancel: &CancelToken) -> Result<Vec<Part>> {
    let statuses = statuses(source.view.store, false);
    let mut parts = vec![];
    for found in visible(source)?.into_iter().filter(|found| found.pipeline.definition.is_mirror()) {
        let Visible { store, pipeline } = &found;
        let cursor = state::totals(store, &pipeline.table, cancel)?.log;
        let progress = found.status(&statuses).and_then(|status| status.copy.as_ref());
        let row = |table: &state::MirroredTable| {
            let (name, done) = (&table.source.name, if cursor.is_some() { "Streaming" } else { "Copied" });
            let phase = if table.is_copying(cursor.as_ref()) { "Copying" } else { done };
            let running = progress.filter(|(copied, ..)| copied == name && table.copy.is_none());
            let counts =
                [table.copy.map(|copy| copy.rows).or(running.map(|(_, rows, _)| *rows)), running.and_then(|copy| copy.2)];
            let counts = counts.map(|rows| rows.filter(|_| !is_restricted(&**store, name)).map_or(Value::Null, number));
            let row = texts([name, if table.is_missing { "Missing" } else { phase }]).into_iter().chain(counts);
            found.row(row.chain([time(table.copy.map_or(0, |copy| copy.time))]))
        };
        let all = state::tables(store, &pipeline.table, cancel)?;
        let rows = all.iter().filter(|table| store.deployment().lists(&table.source.name)).map(row).collect();
        parts.push(paged(found.clone(), rows, |_, row: &Row| row.clone()));
    }
    Ok(parts)
}

/// Converts entries to rows only as they are read. The list itself is no larger than the runner's cache.
fn paged<T: Send + Sync + 'static>(found: Visible, entries: Vec<T>, row: fn(&Visible, &T) -> Row) -> Part {
    let shared = Arc::new((found, entries));
    Arc::new(move || -> Result<Pages> {
        let (starts, shared) = ((0..shared.1.len()).step_by(PAGE_ROWS), shared.clone());
        Ok(Box::new(starts.map(move |start| -> Rows {
            let (found, entries) = &*shared;
            Ok(entries[start..].iter().take(PAGE_ROWS).map(|entry| row(found, entry)).collect())
        })))
    })
}

pub(super) fn errors(source: &Source<'_>, _: &CancelToken) -> Result<Vec<Part>> {
    let part = |found: Visible| -> Part { Arc::new(move || error_pages(found.clone())) };
    Ok(visible(source)?.into_iter().map(part).collect())
}

fn error_pages(found: Visible) -> Result<Pages> {
    let shows_records = found.pipeline.shows_records(&*found.store);
    let pages = state::ErrorPages::open(&*found.store, &found.pipeline.table.name)?.into_iter().flatten();
    Ok(Box::new(
        pages.map(move |page| -> Rows { Ok(page?.into_iter().map(|error| error_row(&found, error, shows_records)).collect()) }),
    ))
}

fn error_row(found: &Visible, error: state::ErrorRow, shows_records: bool) -> Row {
    let has_record = error.kind != state::ErrorRow::SOURCE
        && matches!(error.origin, Some(Origin::Message { .. } | Origin::File { line: Some(_), .. }));
    let mut row = found.row([number(error.id), number(error.batch), time(error.time), Value::Float(error.time as f64 / 1e6)]);
    let code = if error.kind == state::ErrorRow::DUPLICATE_KEY { ERROR_CODES.0 } else { ERROR_CODES.1 };
    row.extend([
        text(if error.stopped { "Error" } else { "Warning" }),
        Value::Int(code),
        text(error.kind),
        yes_no(error.stopped),
    ]);
    row.extend(origin(error.origin));
    row.push(error.column.map_or(Value::Null, text));
    row.push(text(if shows_records { error.message.as_str() } else { HIDDEN }));
    let record = (shows_records && has_record).then_some(error.record);
    row.push(record.as_ref().map_or(Value::Null, |bytes| text(String::from_utf8_lossy(bytes))));
    row.push(record.map_or(Value::Null, Value::Bytes));
    row
}

/// The columns from BATCH_SOURCE_PARTITION_ID to SOURCE_OFFSET.
fn origin(origin: Option<Origin>) -> [Value; 5] {
    match origin {
        Some(Origin::File { name, line }) => {
            [text(name.as_str()), text(name), line.map_or(Value::Null, number), Value::Null, Value::Null]
        }
        Some(Origin::Message { partition, offset }) => {
            [text(partition.to_string()), Value::Null, Value::Null, Value::Int(partition.into()), Value::Int(offset)]
        }
        None => [const { Value::Null }; 5],
    }
}

/// Zero means never.
fn time(microseconds: i64) -> Value {
    if microseconds == 0 { Value::Null } else { Value::Int(microseconds) }
}
