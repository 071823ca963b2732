//! Tables that can be too large or too slow to be constants of a plan. A statement reads them as external tables, page by page.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, Float64Array, Int64Array, RecordBatch, RecordBatchOptions, StringViewArray, TimestampMicrosecondArray,
};
use arrow::datatypes::{Field, Schema};
use parking_lot::Mutex;
use stoa_exec::{CancelToken, ExternalRows, ExternalTable};
use stoa_plan::names::TableName;
use stoa_plan::{DataType, Value};
use stoa_sql::Wanted;

use super::{NAME, Row, Rows, Source, history, pipelines, typed};
use crate::names::view::View;
use crate::{GivenTable, Result};

pub(super) type Pages = Box<dyn Iterator<Item = Rows> + Send>;
/// Starts to read a part of a table. A query may do so several times.
pub(super) type Part = Arc<dyn Fn() -> Result<Pages> + Send + Sync>;
type Parts = fn(&Source<'_>, &CancelToken) -> Result<Vec<Part>>;

/// Where the rows of a table come from.
#[derive(Clone, Copy)]
enum Origin {
    Parts(Parts),
    History,
}

const TABLES: &[(&str, &str, Origin)] = &[
    ("PIPELINES_CURSORS", pipelines::CURSORS, Origin::Parts(pipelines::cursors)),
    ("PIPELINES_ERRORS", pipelines::ERRORS, Origin::Parts(pipelines::errors)),
    ("PIPELINES_FILES", pipelines::FILES, Origin::Parts(pipelines::files)),
    ("PIPELINES_TABLES", pipelines::TABLES, Origin::Parts(pipelines::tables)),
    ("STATEMENTS", history::STATEMENTS, Origin::History),
    ("STATEMENT_DIGESTS", history::DIGESTS, Origin::History),
];

fn find(view: &View<'_>, name: &str) -> Option<(&'static str, Origin)> {
    let (database, table) = TableName::decode(name).resolve(view.store.database_name());
    let (_, columns, origin) = TABLES.iter().find(|(known, ..)| known.eq_ignore_ascii_case(table))?;
    (database == NAME).then_some((*columns, *origin))
}

/// Whether a name in a statement refers to such a table.
pub(crate) fn is_streamed(view: &View<'_>, name: &str) -> bool {
    find(view, name).is_some()
}

/// The table for one reference to it, which `number` tells from the statement's others.
pub(crate) fn streamed_table(
    view: &View<'_>,
    name: &str,
    number: usize,
    wanted: &Wanted,
    cancel: &CancelToken,
) -> Result<Option<GivenTable>> {
    let Some((columns, origin)) = find(view, name) else { return Ok(None) };
    let source = Source { view, wanted };
    let rows: Arc<dyn ExternalTable> = match origin {
        Origin::Parts(parts) => {
            Arc::new(Streamed { parts: parts(&source, cancel)?, types: typed(columns).map(|(_, ty)| ty).collect() })
        }
        Origin::History => Arc::new(history::Table::new(&source, columns)),
    };
    Ok(Some(GivenTable {
        name: format!("{NAME}.{} {number}", TableName::decode(name).table),
        columns: typed(columns).map(|(name, ty)| (name.to_owned(), ty)).collect(),
        rows,
        count: None,
    }))
}

/// All rows, within the memory limit, for statements such as SET that cannot read external tables.
pub(super) fn collect(source: &Source<'_>, parts: Parts) -> Rows {
    let cancel = CancelToken::default();
    let (mut all, mut memory) = (vec![], source.view.store.write_context(&cancel).memory.reserve(NAME));
    for page in pages(parts(source, &cancel)?) {
        let page = page?;
        memory
            .grow(page.iter().flatten().map(|value| size_of::<stoa_plan::Expr>() + bytes(value).map_or(0, <[u8]>::len)).sum())?;
        all.extend(page);
    }
    Ok(all)
}

fn pages(parts: Vec<Part>) -> Pages {
    fn open(part: &Part) -> Pages {
        match part() {
            Ok(pages) => pages,
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }
    Box::new((0..parts.len()).flat_map(move |at| open(&parts[at])))
}

struct Streamed {
    parts: Vec<Part>,
    types: Vec<DataType>,
}

struct Reading {
    pages: Mutex<Pages>,
    columns: Vec<(usize, DataType)>,
}

impl ExternalTable for Streamed {
    fn open(&self, columns: &[u32]) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let columns = columns.iter().filter_map(|at| Some((*at as usize, *self.types.get(*at as usize)?))).collect();
        Ok(Box::new(Reading { pages: Mutex::new(pages(self.parts.clone())), columns }))
    }
}

impl ExternalRows for Reading {
    fn next(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        let page = self.pages.lock().next().transpose().map_err(|error| stoa_exec::Error::Remote(error.into_failure()))?;
        let Some(rows) = page else { return Ok(None) };
        let arrays: Vec<ArrayRef> = self.columns.iter().map(|(at, ty)| array(&rows, *at, *ty)).collect();
        let fields: Vec<Field> = arrays.iter().map(|array| Field::new("", array.data_type().clone(), true)).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
        Ok(Some(RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?))
    }
}

fn array(rows: &[Row], at: usize, ty: DataType) -> ArrayRef {
    let values = rows.iter().map(|row| &row[at]);
    let integer = |value: &Value| if let Value::Int(number) = value { Some(*number) } else { None };
    let float = |value: &Value| if let Value::Float(number) = value { Some(*number) } else { None };
    match ty {
        DataType::Float64 => Arc::new(values.map(float).collect::<Float64Array>()),
        DataType::Int64 => Arc::new(values.map(integer).collect::<Int64Array>()),
        DataType::Timestamp => Arc::new(values.map(integer).collect::<TimestampMicrosecondArray>()),
        DataType::Binary => Arc::new(values.map(bytes).collect::<BinaryArray>()),
        _ => Arc::new(values.map(string).collect::<StringViewArray>()),
    }
}

fn string(value: &Value) -> Option<&str> {
    if let Value::Str(text) = value { Some(text) } else { None }
}

fn bytes(value: &Value) -> Option<&[u8]> {
    if let Value::Bytes(bytes) = value { Some(bytes) } else { string(value).map(str::as_bytes) }
}
