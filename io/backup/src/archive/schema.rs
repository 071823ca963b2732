//! The definitions of a cluster's database over time. A data directory has its own in its log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stoa_columnstore::{TableDef, decode_definition};

use super::head::Head;
use super::point::Point;
use super::read;
use super::timeline::Timeline;
use crate::{Place, Result};

/// The definitions at one time, and those that they replaced since the previous head.
#[derive(Default, Serialize, Deserialize)]
pub struct SchemaHistory {
    /// By any key that identifies the item.
    pub current: BTreeMap<String, SchemaItem>,
    /// In order: the time of a change, the key, and the item before it.
    pub replaced: Vec<(u64, String, Option<SchemaItem>)>,
}

/// One definition.
#[derive(Clone, Serialize, Deserialize)]
pub enum SchemaItem {
    /// The database itself.
    Database {
        /// Its name in SQL.
        name: String,
        /// The copies of each partition.
        redundancy: u8,
        /// Whether it has DURABILITY ASYNC.
        asynchronous: bool,
        /// Its default collation.
        collation: Option<String>,
    },
    /// An encoded table definition.
    Table(Vec<u8>),
    /// The name and the text of a view.
    View(String, String),
}

/// A database at a point, without temporary tables. The fields are those of [`SchemaItem`].
#[derive(Default)]
#[expect(missing_docs)]
pub struct Schema {
    pub name: String,
    pub partitions: u32,
    pub redundancy: u8,
    pub asynchronous: bool,
    pub collation: Option<String>,
    pub tables: Vec<TableDef>,
    pub views: Vec<(String, String)>,
}

/// The database at a point; `None` for a data directory.
///
/// # Errors
/// If the archive cannot be read.
pub fn schema_at(place: &Place<'_>, point: &Point) -> Result<Option<Schema>> {
    schema_in(Timeline { place, name: &point.timeline }, &point.read_head(place)?, point.time)
}

pub(super) fn schema_in(timeline: Timeline<'_>, head: &Head, time: u64) -> Result<Option<Schema>> {
    let Some(layout) = &head.layout else { return Ok(None) };
    let SchemaHistory { mut current, replaced } = read(timeline.place, &timeline.path(&layout.schema))?;
    for (_, key, before) in replaced.into_iter().rev().filter(|(changed, ..)| *changed > time) {
        match before {
            Some(item) => current.insert(key, item),
            None => current.remove(&key),
        };
    }
    let mut schema = Schema { partitions: layout.partitions, ..Schema::default() };
    for item in current.into_values() {
        match item {
            SchemaItem::Database { name, redundancy, asynchronous, collation } => {
                schema = Schema { name, redundancy, asynchronous, collation, ..schema };
            }
            SchemaItem::Table(bytes) => schema.tables.extend(Some(decode_definition(&bytes)?).filter(|def| !def.is_temporary())),
            SchemaItem::View(name, text) => schema.views.push((name, text)),
        }
    }
    Ok(Some(schema))
}
