//! The statement history of all coordinators. A query reads it page by page, and only the columns that it uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions, StringViewArray, new_null_array};
use arrow::datatypes::{Field, Schema};
use parking_lot::Mutex;
use stoa_exec::{CancelToken, ExternalRows, ExternalTable};
use stoa_plan::{DataType, Value};

use super::nodes::value;
use super::{Row, Rows, Source, text, typed};
use crate::authorization::identity::Identity;
use crate::history::pages::{PageRequest, PageSource};
use crate::resource_pools::is_administrator;
use crate::{Error, Result};

pub(super) const STATEMENTS: &str = "#ID USER DB BEGAN #MICROSECONDS #MEMORY_BYTES #ROWS_READ #SEGMENTS_SKIPPED #BLOCKS_SKIPPED ERROR INFO \
                                     PROFILE #BYTES_READ HOST #PORT DIGEST CLIENT #ROWS_RETURNED #ROWS_CHANGED";
pub(super) const DIGESTS: &str =
    "NODE @PERIOD_START DIGEST DIGEST_TEXT USER DB #CALLS #ERRORS ~TOTAL_MS ~MAX_MS #ROWS_RETURNED #ROWS_CHANGED #PEAK_MEMORY";
/// MySQL's names. Its times are in picoseconds.
pub(super) const BY_DIGEST: &str = "SCHEMA_NAME DIGEST DIGEST_TEXT #COUNT_STAR #SUM_TIMER_WAIT #AVG_TIMER_WAIT #MAX_TIMER_WAIT #SUM_ERRORS \
                                    #SUM_ROWS_AFFECTED #SUM_ROWS_SENT #MAX_TOTAL_MEMORY";

/// The rows of the session's user, or all for an administrator.
#[derive(Clone)]
pub(super) struct Table {
    /// By the address of a coordinator, which is empty outside a cluster.
    sources: Vec<(String, PageSource)>,
    request: PageRequest,
    columns: Vec<(&'static str, DataType)>,
}

impl Table {
    pub fn new(source: &Source<'_>, columns: &'static str) -> Table {
        let (store, digests) = (source.view.store, columns != STATEMENTS);
        let (own, coordinators) = (store.history().store().clone(), store.deployment().coordinators());
        let own: PageSource = Arc::new(move |request| own.page(request).ok());
        let mut sources = vec![(coordinators.map(crate::sessions::Coordinators::own_address).unwrap_or_default(), own)];
        sources.extend(coordinators.into_iter().flat_map(crate::sessions::Coordinators::histories));
        let viewer = (!is_administrator(store)).then(|| Identity::of(store.deployment()));
        let ids = source.wanted.numbers("ID").filter(|_| !digests);
        Table {
            sources,
            request: PageRequest { digests, viewer, ids, ..PageRequest::default() },
            columns: typed(columns).collect(),
        }
    }

    fn read(mut self) -> Reader {
        self.request.columns = self.columns.iter().map(|(name, _)| (*name).to_owned()).collect();
        self.sources.reverse();
        Reader(self)
    }
}

/// Its request has the position in the last of its sources.
struct Reader(Table);

impl Iterator for Reader {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Result<RecordBatch>> {
        let Table { sources, request, columns } = &mut self.0;
        loop {
            let (address, source) = sources.last()?.clone();
            let (page, has_begun) = (source(request), request.cursor.is_some());
            request.cursor = page.as_ref().and_then(|(_, next)| *next);
            if request.cursor.is_none() {
                sources.pop();
            }
            match page {
                Some((rows, _)) if rows.num_rows() > 0 => return Some(project(&rows, &address, columns)),
                None if has_begun => {
                    return Some(Err(Error::retryable(format!(
                        "coordinator {address} stopped responding while its history was read"
                    ))));
                }
                _ => {}
            }
        }
    }
}

/// Columns are found by their names, and one that the node does not know is NULL.
fn project(rows: &RecordBatch, address: &str, columns: &[(&str, DataType)]) -> Result<RecordBatch> {
    let (count, (host, port)) = (rows.num_rows(), address.rsplit_once(':').unzip());
    let repeated = |text: Option<&str>| Arc::new(std::iter::repeat_n(text, count).collect::<StringViewArray>()) as ArrayRef;
    let array = |(name, ty): &(&str, DataType)| match *name {
        "NODE" => repeated(host.map(|_| address)),
        "HOST" => repeated(host),
        "PORT" => Arc::new(Int64Array::from(vec![port.and_then(|port| port.parse().ok()); count])),
        _ => {
            let found = rows.column_by_name(name).filter(|found| *found.data_type() == ty.to_arrow());
            found.cloned().unwrap_or_else(|| new_null_array(&ty.to_arrow(), count))
        }
    };
    let arrays: Vec<ArrayRef> = columns.iter().map(array).collect();
    let fields: Vec<Field> = arrays.iter().map(|array| Field::new("", array.data_type().clone(), true)).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(count));
    Ok(RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options).map_err(stoa_exec::Error::from)?)
}

struct Reading(Mutex<Reader>);

impl ExternalTable for Table {
    fn open(&self, columns: &[u32]) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let columns = columns.iter().filter_map(|at| self.columns.get(*at as usize).copied()).collect();
        Ok(Box::new(Reading(Mutex::new(Table { columns, ..self.clone() }.read()))))
    }
}

impl ExternalRows for Reading {
    fn next(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        self.0.lock().next().transpose().map_err(|error| stoa_exec::Error::Remote(error.into_failure()))
    }
}

/// Calls `each` for every row. It returns the bytes that it has kept, which count against the memory limit.
fn for_each_row(source: &Source<'_>, columns: &'static str, mut each: impl FnMut(Row) -> usize) -> Result<()> {
    let mut memory = source.view.store.write_context(&CancelToken::default()).memory.reserve(super::NAME);
    for rows in Table::new(source, columns).read() {
        let rows = rows?;
        let row = |at| rows.columns().iter().map(|column| value(column, at)).collect();
        memory.grow((0..rows.num_rows()).map(|at| each(row(at))).sum())?;
    }
    Ok(())
}

fn size(row: &[Value]) -> usize {
    row.iter().map(|value| size_of::<stoa_plan::Expr>() + if let Value::Str(text) = value { text.len() } else { 0 }).sum()
}

/// All rows, for statements such as SET that cannot read external tables.
pub(super) fn collect(source: &Source<'_>, columns: &'static str) -> Rows {
    let mut all = vec![];
    for_each_row(source, columns, |row| {
        let bytes = size(&row);
        all.push(row);
        bytes
    })?;
    Ok(all)
}

/// The totals of all periods, nodes and visible users.
pub(super) fn by_digest(source: &Source<'_>) -> Rows {
    const READ: &str = "DB DIGEST DIGEST_TEXT #CALLS ~TOTAL_MS ~MAX_MS #ERRORS #ROWS_CHANGED #ROWS_RETURNED #PEAK_MEMORY";
    let number = |value: &Value| match value {
        Value::Int(number) => *number,
        Value::Float(millis) => (millis * 1e9) as i64,
        _ => 0,
    };
    let mut groups: BTreeMap<[Option<String>; 3], [i64; 7]> = BTreeMap::new();
    for_each_row(source, READ, |row| {
        let key = [0, 1, 2].map(|at| if let Value::Str(text) = &row[at] { Some(text.clone()) } else { None });
        let bytes = if groups.contains_key(&key) { 0 } else { size(&row) };
        for (at, (total, value)) in groups.entry(key).or_default().iter_mut().zip(&row[3..]).enumerate() {
            *total = if matches!(at, 2 | 6) { number(value).max(*total) } else { total.saturating_add(number(value)) };
        }
        bytes
    })?;
    let row = |(key, [calls, time, longest, errors, changed, returned, memory]): ([Option<String>; 3], [i64; 7])| {
        let numbers = [calls, time, time / calls.max(1), longest, errors, changed, returned, memory].map(Value::Int);
        key.map(|part| part.map_or(Value::Null, text)).into_iter().chain(numbers).collect()
    };
    Ok(groups.into_iter().map(row).collect())
}
