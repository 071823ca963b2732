//! Global keys: the unique keys of a sharded table that do not contain its shard key.
//!
//! A partition enforces keys only among its own rows. So in a data directory such a table has one partition. On a cluster, each global
//! key has a *key table*, which is sharded by the key and has an *entry* for each row whose key has no NULL:
//!
//! ```text
//! key_0, key_1, ...   the values of the key, which are unique
//! shard_hash          the hash of the row's shard key, which gives its partition before and after a split
//! ```
//!
//! A key table is named after the identity of its owner and the numbers of its columns, which no rename changes. Its foreign key
//! has the current name of the owner, which errors show instead.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, UInt64Array};
use arrow::datatypes::DataType;
use stoa_schema::names::{DroppedName, LocalName};
use stoa_types::declarations::{ForeignKey, Key, KeyKind};

use super::kind::TableKind;
use super::{BitmapIndex, ColumnDef, TableDef, UniqueKey};
use crate::Result;
use crate::values::sharding::shard_hashes;

/// See the module.
#[derive(Clone, Copy)]
pub struct GlobalKey<'a> {
    owner: &'a TableDef,
    /// The key in its owner.
    pub key: &'a UniqueKey,
    /// Its position among the unique keys there.
    pub number: usize,
}

/// The global keys of a table. Of keys with the same columns, only the first counts.
pub fn global_keys(owner: &TableDef) -> impl Iterator<Item = GlobalKey<'_>> {
    owner.unique_keys.iter().enumerate().filter_map(move |(at, key)| {
        let is_global = !owner.reference && owner.shard_key.iter().any(|column| !key.columns.contains(column));
        (is_global && owner.unique_keys[..at].iter().all(|other| other.columns != key.columns)).then_some(GlobalKey {
            owner,
            key,
            number: at,
        })
    })
}

/// Whether a table has any.
#[must_use]
pub fn has_global_keys(def: &TableDef) -> bool {
    global_keys(def).next().is_some()
}

/// The name of a table in errors. For a key table, it is that of the owner.
pub(crate) fn shown_name(def: &TableDef) -> &str {
    let owner = def.declarations().foreign_keys.first().filter(|_| def.kind() == TableKind::GlobalKey);
    owner.map_or(&def.name, |key| &key.parent)
}

/// The names of the key tables that some tables need.
pub struct KeyOwners(HashSet<String>);

impl KeyOwners {
    /// Those of all tables in a partition.
    pub fn of<'a>(tables: impl IntoIterator<Item = &'a TableDef>) -> KeyOwners {
        KeyOwners(tables.into_iter().flat_map(global_keys).map(GlobalKey::table_name).collect())
    }

    /// Whether this is a key table that none of them owns.
    #[must_use]
    pub fn is_orphan(&self, def: &TableDef) -> bool {
        def.kind() == TableKind::GlobalKey && !self.0.contains(&def.name)
    }
}

impl GlobalKey<'_> {
    /// The name of its key table, in lower case.
    #[must_use]
    pub fn table_name(self) -> String {
        let all = self.owner.column_numbers();
        let numbers = Vec::from_iter(self.key.columns.iter().map(|ordinal| all[*ordinal as usize].to_string()));
        LocalName::GlobalKey(&format!("{}:{}", self.owner.identity(), numbers.join(","))).encode()
    }

    /// The definition of its key table, at version 0. It compares keys as the owner does.
    #[must_use]
    pub fn definition(self) -> TableDef {
        let GlobalKey { owner, key, .. } = self;
        let column = |name: &str, ty: &DataType, sql_type: &str| ColumnDef {
            name: name.to_owned(),
            ty: ty.clone(),
            nullable: false,
            bitmap_index: BitmapIndex::None,
            sql_type: sql_type.to_owned(),
        };
        let ordinals = Vec::from_iter(0..key.columns.len() as u32);
        let names = Vec::from_iter(ordinals.iter().map(|at| format!("key_{at}")));
        let sources = key.columns.iter().map(|ordinal| &owner.columns[*ordinal as usize]);
        let columns = names.iter().zip(sources).map(|(name, source)| column(name, &source.ty, &source.sql_type));
        let mut def = TableDef {
            name: self.table_name(),
            columns: columns.chain([column("shard_hash", &DataType::UInt64, "BIGINT UNSIGNED")]).collect(),
            shard_key: ordinals.clone(),
            unique_keys: vec![UniqueKey { name: key.name.clone(), columns: ordinals }],
            ..TableDef::default()
        };
        // Key tables then need no change when their owner is published, dropped or undropped.
        let parent = match LocalName::decode(&owner.name) {
            LocalName::Temporary { name, .. } | LocalName::Dropped(DroppedName { name, .. }) => name,
            _ => &owner.name,
        };
        let to_owner = ForeignKey { columns: names.clone(), parent: parent.to_owned(), ..ForeignKey::default() };
        def.declarations_mut().foreign_keys.push(to_owner);
        if let Some(declared) = owner.prefix_key(&key.columns) {
            let mut own = Key::plain(&key.name, KeyKind::Unique, names);
            own.parts.iter_mut().zip(&declared.parts).for_each(|(part, declared)| part.prefix = declared.prefix);
            def.declarations_mut().set_key(own);
        }
        def.layout.json_by_value = owner.layout.json_by_value;
        def.with_kind(TableKind::GlobalKey)
    }

    /// The entries for canonical rows of the owner, and the positions of those in each partition of the key `table`.
    /// An entry with a NULL is in no partition.
    ///
    /// # Errors
    /// If the key table has other columns.
    pub fn entries(self, table: &TableDef, rows: &[ArrayRef], partitions: usize) -> Result<(RecordBatch, Vec<Vec<u32>>)> {
        let values = |key: &[u32]| Vec::from_iter(key.iter().map(|ordinal| Arc::clone(&rows[*ordinal as usize])));
        let (mut columns, shard_key) = (values(&self.key.columns), &self.owner.shard_key);
        columns.push(Arc::new(UInt64Array::from(shard_hashes(&self.owner.comparison_keys(shard_key, values(shard_key))))));
        let mut placed = table.rows_by_partition(&columns, partitions);
        for nulls in columns.iter().filter_map(Array::logical_nulls) {
            for positions in &mut placed {
                positions.retain(|at| nulls.is_valid(*at as usize));
            }
        }
        let named = table.columns.iter().zip(columns).map(|(column, values)| (&column.name, values, true));
        Ok((table.marked(&RecordBatch::try_from_iter_with_nullable(named)?)?, placed))
    }
}
