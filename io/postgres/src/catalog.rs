//! Describes the selected tables from PostgreSQL's catalogs, and finds out which of them can be published without harm.

use std::collections::BTreeSet;

use postgres_protocol::escape::{escape_identifier, escape_literal};
use serde::Deserialize;
use stoa_ingest::Result;
use stoa_ingest::internal::mirror::{Described, Presence, Settings, SourceColumn, SourceTable};

use crate::connection::Connection;
use crate::types::Types;
use crate::{malformed, publication};

#[derive(Deserialize)]
struct Table {
    id: u32,
    name: String,
    is_partitioned: bool,
    last_number: i16,
    is_owner: bool,
    is_readable: bool,
    members: Vec<Member>,
    publication: Option<Membership>,
    columns: Vec<Column>,
}

/// A table or one of its partitions.
#[derive(Deserialize)]
struct Member {
    id: u32,
    is_leaf: bool,
    is_logged: bool,
    file: String,
    /// Negative if unknown.
    rows: f64,
    is_unused: bool,
    /// `relreplident`.
    identity: char,
    /// The columns of its replica identity's index, or else of its primary key, unless that is deferrable.
    key: Vec<String>,
}

/// A table's place in the publication.
#[derive(Deserialize)]
struct Membership {
    is_own: bool,
    /// `None` if it is not published.
    version: Option<String>,
    is_complete: bool,
    uses_root: bool,
}

#[derive(Deserialize)]
struct Column {
    number: i16,
    name: String,
    type_id: u32,
    modifier: i32,
    dimensions: usize,
    version: String,
    /// `attgenerated`.
    generated: String,
    /// The distinct values of `attmissingval` among the partitions.
    initial: Vec<Option<String>>,
}

/// A table in a FROM clause, without the tables that inherit from it.
pub(crate) fn relation(settings: &Settings, table: &SourceTable) -> String {
    let only = if table.is_partitioned { "" } else { "ONLY " };
    format!("{only}{}.{}", escape_identifier(&settings.schema), escape_identifier(&table.name))
}

/// Fills in the variables of `tables.sql`. The values are not searched for further variables.
fn with_tables(settings: &Settings, version: u32, query: &str) -> String {
    let names = settings.tables.as_ref().map(|names| Vec::from_iter(names.iter().map(|name| escape_literal(name))).join(", "));
    let schemas = "SELECT n.oid, n.pnnspid AS namespace FROM publication p JOIN pg_publication_namespace n ON n.pnpubid = p.oid";
    let values = [
        ("schema", escape_literal(&settings.schema)),
        ("selected", names.map_or("true".to_owned(), |names| format!("c.relname::text = ANY (ARRAY[{names}]::text[])"))),
        ("is_own", publication::is_own(settings)),
        ("publication", escape_literal(if settings.streams { &settings.publication } else { "" })),
        ("published_schemas", if version >= 15 { schemas } else { "SELECT 0::oid AS oid, 0::oid AS namespace" }.to_owned()),
    ];
    let filled = include_str!("tables.sql").split('$').map(|part| {
        let variable = values.iter().find_map(|(name, value)| Some(format!("{value}{}", part.strip_prefix(name)?)));
        variable.unwrap_or_else(|| part.to_owned())
    });
    filled.collect::<String>() + query
}

/// Returns the snapshot and the digest of the catalogs in it.
pub(crate) fn digest_query(settings: &Settings, version: u32) -> String {
    with_tables(settings, version, include_str!("digest.sql"))
}

/// Whether committed transactions are visible in a snapshot, which is written as `xmin:xmax:running,...`.
pub(crate) fn are_visible(snapshot: &str, transactions: &[u32]) -> Result<bool> {
    let ids = snapshot.split([':', ',']).filter(|id| !id.is_empty()).map(|id| id.parse::<u64>().map(|id| id as u32));
    let ids = ids.collect::<std::result::Result<Vec<_>, _>>().unwrap_or_default();
    let [_, next, running @ ..] = &ids[..] else { return Err(malformed("snapshot")) };
    Ok(transactions.iter().all(|id| id.wrapping_sub(*next).cast_signed() < 0 && !running.contains(id)))
}

pub(crate) fn describe(connection: &mut Connection, settings: &Settings) -> Result<Vec<Described>> {
    let version = connection.version();
    let rows = connection.query(&with_tables(settings, version, include_str!("describe.sql")))?;
    let mut documents = rows.iter().filter_map(|row| row.first());
    let invalid = |error: serde_json::Error| malformed(&format!("catalog ({error})"));
    let types: Types = serde_json::from_str(documents.next_back().map_or("", String::as_str)).map_err(invalid)?;
    let mut described = vec![];
    for document in documents {
        let table: Table = serde_json::from_str(document).map_err(invalid)?;
        let is_left_out = table.publication.as_ref().is_some_and(|place| !place.is_own && place.version.is_none());
        if settings.tables.is_some() || !is_left_out {
            described.push(table.described(settings, &types));
        }
    }
    Ok(described)
}

impl Table {
    fn leaves(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_leaf)
    }

    fn is_excluded(&self, settings: &Settings, column: &Column) -> bool {
        settings.excludes(&self.name, &column.name)
    }

    /// A key with a generated column is no key of the mirror. In snapshot mode neither is one with an excluded column.
    fn key(&self, settings: &Settings) -> Vec<String> {
        let key = self.members.iter().find(|member| member.id == self.id).map(|root| root.key.clone()).unwrap_or_default();
        let is_omitted = |column: &Column| !column.generated.is_empty() || self.is_excluded(settings, column);
        if self.columns.iter().any(|column| key.contains(&column.name) && is_omitted(column)) { vec![] } else { key }
    }

    fn described(&self, settings: &Settings, types: &Types) -> Described {
        let key = self.key(settings);
        let column = |column: &Column| {
            let (base_type, dimensions) = match types.mapped(column.type_id, column.modifier, column.dimensions) {
                (base, dimensions) if key.contains(&column.name) && (dimensions > 0 || base == "JSON" || base == "INTERVAL") => {
                    ("TEXT".to_owned(), 0)
                }
                mapped => mapped,
            };
            let is_ignored = !column.generated.is_empty() || self.is_excluded(settings, column);
            SourceColumn {
                number: column.number,
                name: column.name.clone(),
                base_type,
                dimensions,
                version: column.version.clone(),
                labels: types.labels(column.type_id),
                presence: if is_ignored { Presence::Ignored } else { Presence::Always },
            }
        };
        let table = SourceTable {
            id: self.id,
            name: self.name.clone(),
            columns: self.columns.iter().map(column).collect(),
            last_number: self.last_number,
            files: self.leaves().map(|leaf| (leaf.id, leaf.file.clone())).collect(),
            is_partitioned: self.is_partitioned,
            publication: self.publication.as_ref().and_then(|place| place.version.clone()).unwrap_or_default(),
            key,
        };
        let initial =
            |column: &Column| if let [value] = &column.initial[..] { Some((column.number, value.clone())) } else { None };
        let generated = self.columns.iter().filter(|column| !column.generated.is_empty() && !self.is_excluded(settings, column));
        Described {
            initial: self.columns.iter().filter_map(initial).collect(),
            unused: self.leaves().filter(|leaf| leaf.is_unused).map(|leaf| leaf.id).collect(),
            rows: self.leaves().map(|leaf| (leaf.rows >= 0.0).then_some(leaf.rows as u64)).sum(),
            is_readable: self.is_readable,
            problem: self.problem(settings, &table).map(|problem| format!("table '{}' {problem}", self.name)),
            notices: generated
                .map(|column| format!("generated column '{}.{}' is not mirrored", self.name, column.name))
                .collect(),
            table,
        }
    }

    fn problem(&self, settings: &Settings, table: &SourceTable) -> Option<String> {
        let (user, publication) = (&settings.user, &settings.publication);
        if table.mirrored().next().is_none() {
            return Some("has no columns to mirror".into());
        }
        if table.publication.is_empty() && !self.is_readable {
            return Some(format!("cannot be read by user '{user}': grant SELECT, and BYPASSRLS if it has row-level security"));
        }
        if BTreeSet::from_iter(table.mirrored().map(|column| column.name.to_lowercase())).len() < table.mirrored().count() {
            return Some("has columns that differ only in case: exclude one of them".into());
        }
        if !settings.streams {
            return None;
        }
        if self.leaves().any(|leaf| !leaf.is_logged) {
            return Some("is unlogged or foreign, or has such a partition, so its changes are not in the log".into());
        }
        let key = BTreeSet::from_iter(&table.key);
        let has_key = |leaf: &Member| leaf.identity != 'n' && !key.is_empty() && BTreeSet::from_iter(&leaf.key) == key;
        // PostgreSQL cannot publish a virtual column, and refuses updates if the identity has one.
        let has_virtual = self.columns.iter().any(|column| column.generated == "v");
        if !self.leaves().all(|leaf| if leaf.identity == 'f' { !has_virtual } else { has_key(leaf) }) {
            let advice = "give it a primary key that is neither deferrable, generated nor excluded, or set REPLICA IDENTITY FULL";
            return Some(format!("has no usable replica identity: {advice}"));
        }
        match &self.publication {
            Some(Membership { is_own: false, version: None, .. }) => Some(format!("is not in publication '{publication}'")),
            None | Some(Membership { version: None, .. }) if !self.is_owner => Some(format!(
                "cannot be published by user '{user}', who is not its owner: name an existing publication in CONFIG"
            )),
            Some(Membership { is_complete: false, .. }) => {
                Some(format!("is published incompletely: publication '{publication}' must have all operations, rows and columns"))
            }
            Some(Membership { uses_root: false, .. }) if self.is_partitioned => {
                Some(format!("is partitioned, so publication '{publication}' must have publish_via_partition_root"))
            }
            _ => None,
        }
    }
}
