//! Tables whose rows nodes have: what is stored, and metrics. On a cluster each node is asked for its own.

use std::collections::HashMap;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float64Type, Int64Type, TimestampMicrosecondType};
use stoa_columnstore::{StorageDetail, StorageRequest};
use stoa_plan::Value;

use super::{Row, Rows, Source, number, text, typed};
use crate::authorization::row_policies::{is_restricted, restricted_table};
use crate::authorization::{Authorizer, ListedColumns};
use crate::names::kinds::is_listed;
use crate::{NodeRows, Store};

pub(super) const METRICS: &str = "@TIME HOST #PORT METRIC LABELS ~VALUE";
pub(super) const STORED_COLUMNS: &str = "DATABASE_NAME TABLE_NAME COLUMN_NAME #COLUMN_ID COLUMN_TYPE #SORT_KEY #SEGMENTS #ROWS_COUNT #NULLS ENCODING \
                                         #UNCOMPRESSED_SIZE #COMPRESSED_SIZE #INDEX_SIZE HOST #PORT";
pub(super) const STORED_SEGMENTS: &str = "DATABASE_NAME TABLE_NAME #PARTITION #SEGMENT_ID #ROWS_COUNT #DELETED_ROWS_COUNT #COMPRESSED_SIZE \
                                          SEGMENT_MIN_VALUE SEGMENT_MAX_VALUE FILE HOST #PORT";
/// SingleStore's names.
pub(super) const COLUMNAR_SEGMENTS: &str = "DATABASE_NAME TABLE_NAME COLUMN_NAME #SEGMENT_ID #COLUMN_ID FILE HOST #PORT #PARTITION #ROWS_COUNT \
                                            #DELETED_ROWS_COUNT ENCODING MIN_VALUE MAX_VALUE #UNCOMPRESSED_SIZE #COMPRESSED_SIZE \
                                            #INDEX_SIZE #NULLS #DISTINCT_VALUES";
/// Columns that have values of rows: NULL without SELECT on the table.
const VALUES: [&str; 4] = ["MIN_VALUE", "MAX_VALUE", "SEGMENT_MIN_VALUE", "SEGMENT_MAX_VALUE"];

/// Those of a pipeline are for the users who may see it. Sizes and counters also describe the rows that row policies hide.
pub(super) fn metrics(source: &Source<'_>) -> Rows {
    if source.view.store.databases().iter().any(|database| restricted_table(source.view.store, database).is_some()) {
        return Ok(vec![]);
    }
    let mut rows = whole(source.view.store.metrics(&source.wanted.texts("METRIC"))?, METRICS)?;
    let visible = super::pipelines::metric_labels(source)?;
    rows.retain(
        |row| !matches!(&row[..], [.., Value::Str(labels), _] if labels.contains("pipeline=") && !visible.contains(labels)),
    );
    Ok(rows)
}

pub(super) fn stored_columns(source: &Source<'_>) -> Rows {
    stored(source, StorageDetail::Columns, STORED_COLUMNS)
}

pub(super) fn stored_segments(source: &Source<'_>) -> Rows {
    stored(source, StorageDetail::Segments, STORED_SEGMENTS)
}

pub(super) fn columnar_segments(source: &Source<'_>) -> Rows {
    stored(source, StorageDetail::ColumnSegments, COLUMNAR_SEGMENTS)
}

fn whole(nodes: Vec<NodeRows>, columns: &'static str) -> Rows {
    let mut all = vec![];
    for node in nodes {
        let taken = Taken::new(&node, columns);
        all.extend((0..node.rows.num_rows()).map(|at| taken.row(at, None)));
    }
    Ok(all)
}

/// What the tables take that the user may see.
fn stored(source: &Source<'_>, detail: StorageDetail, columns: &'static str) -> Rows {
    let numbers = source.wanted.numbers("PARTITION");
    let partitions = numbers.map(|all| all.into_iter().filter_map(|number| u32::try_from(number).ok()).collect());
    let (tables, names) = (source.wanted.texts("TABLE_NAME"), source.wanted.texts("COLUMN_NAME"));
    let request = StorageRequest { detail, tables, columns: names, partitions };
    let (databases, mut all) = (source.wanted.texts("DATABASE_NAME"), vec![]);
    let is_wanted = |name: &String| databases.is_empty() || databases.iter().any(|wanted| wanted.eq_ignore_ascii_case(name));
    for (database, store) in source.databases()?.into_iter().filter(|(name, _)| is_wanted(name)) {
        let mut known: HashMap<String, (Sight, ListedColumns)> = HashMap::new();
        for node in store.storage(&request)? {
            let (taken, names) = (Taken::new(&node, columns), node.rows.column_by_name("TABLE_NAME"));
            for at in 0..node.rows.num_rows() {
                let Value::Str(name) = names.map_or(Value::Null, |names| value(names, at)) else { continue };
                let authorizer = Authorizer { store: &*store };
                let (sight, listed) =
                    known.entry(name).or_insert_with_key(|name| (Sight::of(&*store, name), authorizer.listed_columns(name)));
                let column = node.rows.column_by_name("COLUMN_NAME").map(|names| value(names, at));
                if *sight != Sight::Nothing && !matches!(column, Some(Value::Str(column)) if !listed.has(&column)) {
                    all.push(taken.row(at, Some((&database, *sight))));
                }
            }
        }
    }
    Ok(all)
}

/// What a user may see of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sight {
    Nothing,
    Sizes,
    Values,
}

impl Sight {
    fn of(store: &dyn Store, table: &str) -> Sight {
        let may_read = || store.deployment().check_read(table).is_ok();
        match is_listed(store, table) && !is_restricted(store, table) {
            false => Sight::Nothing,
            true if may_read() => Sight::Values,
            true => Sight::Sizes,
        }
    }
}

/// The rows of a node as those of a table: columns are found by their names, and one that the node does not know is NULL.
struct Taken<'a> {
    columns: Vec<(&'static str, Option<&'a ArrayRef>)>,
    host: Value,
    port: Value,
}

impl<'a> Taken<'a> {
    fn new(node: &'a NodeRows, columns: &'static str) -> Taken<'a> {
        let (host, port) = match node.address.rsplit_once(':') {
            Some((host, port)) => (text(host), port.parse().map_or(Value::Null, number)),
            None => (Value::Null, Value::Null),
        };
        let found = |(name, ty): (&'static str, stoa_plan::DataType)| {
            (name, node.rows.column_by_name(name).filter(|found| *found.data_type() == ty.to_arrow()))
        };
        Taken { columns: typed(columns).map(found).collect(), host, port }
    }

    fn row(&self, at: usize, of: Option<(&str, Sight)>) -> Row {
        let value = |(name, column): &(&str, Option<&ArrayRef>)| match (*name, of) {
            ("HOST", _) => self.host.clone(),
            ("PORT", _) => self.port.clone(),
            ("DATABASE_NAME", Some((database, _))) => text(database),
            (name, Some((_, Sight::Sizes))) if VALUES.contains(&name) => Value::Null,
            _ => column.map_or(Value::Null, |column| value(column, at)),
        };
        self.columns.iter().map(value).collect()
    }
}

pub(super) fn value(column: &ArrayRef, at: usize) -> Value {
    if column.is_null(at) {
        return Value::Null;
    }
    match column.data_type() {
        DataType::Utf8View => text(column.as_string_view().value(at)),
        DataType::Int64 => Value::Int(column.as_primitive::<Int64Type>().value(at)),
        DataType::Float64 => Value::Float(column.as_primitive::<Float64Type>().value(at)),
        DataType::Timestamp(arrow::datatypes::TimeUnit::Microsecond, None) => {
            Value::Int(column.as_primitive::<TimestampMicrosecondType>().value(at))
        }
        _ => Value::Null,
    }
}
