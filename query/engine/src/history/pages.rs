//! Reads the history a segment at a time, as the columns of `information_schema`. Requests and cursors travel between coordinators as JSON.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array, RecordBatch, StringViewArray, TimestampMicrosecondArray};
use arrow::util::display::array_value_to_string;
use serde::{Deserialize, Serialize};

use super::record::{Record, records};
use super::store::{FAST, HistoryStore, RARE_DIGESTS, SLOW, TOP_DIGESTS, now};
use super::summary::PERIOD;
use crate::Result;
use crate::authorization::identity::Identity;

/// Segments are added to a page until it has so many bytes.
const PAGE: usize = 256 << 10;
/// The statements of [`HistoryStore::latest`].
const LATEST: usize = 200;
const LATEST_COLUMNS: &str =
    "ID USER DB BEGAN MICROSECONDS MEMORY_BYTES ROWS_READ BYTES_READ SEGMENTS_SKIPPED BLOCKS_SKIPPED ERROR INFO PROFILE";

/// Asks for a page.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PageRequest {
    /// Totals by digest instead of statements.
    pub digests: bool,
    /// The only user whose rows may be seen; `None` for an administrator.
    pub(crate) viewer: Option<Identity>,
    pub(crate) columns: Vec<String>,
    /// Other statements may be left out.
    pub(crate) ids: Option<Vec<i64>>,
    /// `None` for the first page.
    pub(crate) cursor: Option<PageCursor>,
}

/// Where a page begins.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PageCursor {
    log: usize,
    segment: u64,
    /// The period of the first page, which may have reached a log since.
    open_period: u64,
}

/// Rows with named columns, and the start of the next page.
pub type Page = (RecordBatch, Option<PageCursor>);

/// Returns the pages of one process; `None` if it does not answer.
pub type PageSource = Arc<dyn Fn(&PageRequest) -> Option<Page> + Send + Sync>;

impl HistoryStore {
    /// One page. Columns that this release does not know are left out.
    ///
    /// # Errors
    /// If the rows cannot be built.
    pub fn page(&self, request: &PageRequest) -> Result<Page> {
        let now = now();
        let (bytes, next) = match request.cursor {
            None if request.digests => {
                let open_period = self.settle(now);
                (self.summary.lock().encode(), Some(PageCursor { log: TOP_DIGESTS, segment: u64::MAX, open_period }))
            }
            cursor => self.read(cursor, if request.digests { RARE_DIGESTS } else { SLOW }),
        };
        let viewer = request.viewer.as_ref();
        let is_wanted = |record: &Record<'_>| {
            viewer.is_none_or(|viewer| viewer.is(record.user, Some(record.account)))
                && request.ids.as_ref().is_none_or(|ids| ids.contains(&signed(record.id)))
                && !(request.digests && request.cursor.is_some_and(|cursor| cursor.open_period == record.time))
        };
        let rows = records(&bytes).filter(|record| is_wanted(record) && self.is_current(record, now));
        let rows: Vec<_> = rows.map(|record| shown(record, viewer.is_none())).collect();
        // A batch needs a column for its number of rows.
        let names = request.columns.iter().map(String::as_str).chain(["ROWS_CHANGED"]);
        Ok((batch(&rows, names)?, next))
    }

    /// The statements that began last of the users and accounts that `sees` lets pass, newest first.
    pub(super) fn latest(&self, sees: &dyn Fn(&str, u64) -> bool, is_administrator: bool) -> Result<RecordBatch> {
        let (now, mut kept, mut cursor) = (now(), vec![], None);
        loop {
            let (mut bytes, next) = self.read(cursor, SLOW);
            bytes.append(&mut kept);
            let mut rows: Vec<_> =
                records(&bytes).filter(|record| sees(record.user, record.account) && self.is_current(record, now)).collect();
            rows.sort_by_key(|record| std::cmp::Reverse((record.time, record.id)));
            let rows: Vec<_> = rows.into_iter().take(LATEST).map(|record| shown(record, is_administrator)).collect();
            if next.is_none() {
                return batch(&rows, LATEST_COLUMNS.split(' '));
            }
            (kept, cursor) = (rows.iter().flat_map(Record::encode).collect(), next);
        }
    }

    /// The segments from a cursor on, up to the end of a log.
    fn read(&self, cursor: Option<PageCursor>, last_log: usize) -> (Vec<u8>, Option<PageCursor>) {
        let mut cursor = cursor.unwrap_or(PageCursor { log: FAST, segment: u64::MAX, open_period: 0 });
        let mut page = vec![];
        while cursor.log <= last_log && page.len() < PAGE {
            let found = self.logs[cursor.log].read(self.folder(), cursor.segment);
            (cursor.log, cursor.segment) = match found.as_ref().and_then(|(number, _)| number.checked_sub(1)) {
                Some(earlier) => (cursor.log, earlier),
                None => (cursor.log + 1, u64::MAX),
            };
            page.extend(found.map(|(_, bytes)| bytes).unwrap_or_default());
        }
        (page, (cursor.log <= last_log).then_some(cursor))
    }

    /// Whether a record is within the retention period. Its segment expires later.
    fn is_current(&self, record: &Record<'_>, now: u64) -> bool {
        let end = record.time.saturating_add(if record.calls > 0 { PERIOD } else { record.nanos / 1000 });
        now.saturating_sub(end) <= self.unit(now).age
    }
}

/// Only an administrator sees the plans and counters of queries over tables that their user may not read.
fn shown(record: Record<'_>, is_administrator: bool) -> Record<'_> {
    if is_administrator || !record.is_restricted {
        record
    } else {
        Record { memory: None, scanned: [None; 4], profile: None, ..record }
    }
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn batch<'a>(rows: &[Record<'_>], names: impl Iterator<Item = &'a str>) -> Result<RecordBatch> {
    let columns = names.filter_map(|name| Some((name, column(rows, name)?, true)));
    Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
}

fn column<'a>(rows: &[Record<'a>], name: &str) -> Option<ArrayRef> {
    let texts = |of: fn(&Record<'a>) -> Option<&'a str>| Arc::new(rows.iter().map(of).collect::<StringViewArray>()) as ArrayRef;
    let numbers = |of: fn(&Record<'a>) -> Option<u64>| {
        Arc::new(rows.iter().map(|row| of(row).map(signed)).collect::<Int64Array>()) as ArrayRef
    };
    let millis = |of: fn(&Record<'a>) -> u64| {
        Arc::new(Float64Array::from_iter_values(rows.iter().map(|row| of(row) as f64 / 1e6))) as ArrayRef
    };
    let times = || TimestampMicrosecondArray::from_iter_values(rows.iter().map(|row| signed(row.time)));
    Some(match name {
        "ID" => numbers(|row| Some(row.id)),
        "USER" => texts(|row| Some(row.user)),
        "DB" => texts(|row| row.database),
        "CLIENT" => texts(|row| row.client),
        "INFO" | "DIGEST_TEXT" => texts(|row| row.text),
        "ERROR" => texts(|row| row.error),
        "PROFILE" => texts(|row| row.profile),
        "DIGEST" => {
            Arc::new(rows.iter().map(|row| row.digest.map(|digest| format!("{digest:016x}"))).collect::<StringViewArray>())
        }
        "PERIOD_START" => Arc::new(times()),
        "BEGAN" => {
            let times = times();
            let time = |at| array_value_to_string(&times, at).unwrap_or_default().replace('T', " ");
            Arc::new(StringViewArray::from_iter_values((0..rows.len()).map(time)))
        }
        "MICROSECONDS" => numbers(|row| Some(row.nanos / 1000)),
        "TOTAL_MS" => millis(|row| row.nanos),
        "MAX_MS" => millis(|row| row.max_nanos),
        "MEMORY_BYTES" | "PEAK_MEMORY" => numbers(|row| row.memory),
        "ROWS_READ" => numbers(|row| row.scanned[0]),
        "BYTES_READ" => numbers(|row| row.scanned[1]),
        "SEGMENTS_SKIPPED" => numbers(|row| row.scanned[2]),
        "BLOCKS_SKIPPED" => numbers(|row| row.scanned[3]),
        "ROWS_RETURNED" => numbers(|row| Some(row.returned)),
        "ROWS_CHANGED" => numbers(|row| Some(row.changed)),
        "CALLS" => numbers(|row| Some(row.calls)),
        "ERRORS" => numbers(|row| Some(row.errors)),
        _ => return None,
    })
}
