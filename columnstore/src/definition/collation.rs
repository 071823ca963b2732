//! Collations in table definitions. Sort keys, shard keys, unique keys and indexes use collation keys.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use stoa_types::internal::sql_type;
use stoa_types::{Collation, DataType, KeyColumn};

use super::{ColumnDef, TableDef};
use crate::Datum;
use crate::values::normal::{map_strings, normalized, with_normal_json, with_one_nan, with_one_zero};
use crate::values::sharding::{rows_by_key, value_hash};

/// The array that is hashed and compared in place of the values of a key column.
#[must_use]
pub fn comparison_key(column: KeyColumn, values: &ArrayRef) -> ArrayRef {
    if column.collation == Some(Collation::JSON_KEY)
        && let Ok(normal) = with_normal_json(values)
    {
        return comparison_key(KeyColumn { collation: None, ..column }, &normal);
    }
    if let Some(length) = column.prefix {
        return comparison_key(KeyColumn { prefix: None, ..column }, &super::declarations::prefixes(values, length as usize));
    }
    // Every storable nested type has a normal form.
    if values.data_type().is_nested()
        && let Ok(normal) = normalized(values)
    {
        return normal;
    }
    let Some(collation) = column.collation else { return with_one_zero(values).unwrap_or_else(|| Arc::clone(values)) };
    map_strings(values, |text, key| collation.write_key(text, key))
}

impl ColumnDef {
    /// Its collation; `None` if it compares bytes.
    #[must_use]
    pub fn collation(&self) -> Option<Collation> {
        sql_type::key_collation(&self.ty, &self.sql_type)
    }

    /// Whether its type has JSON at any depth.
    #[doc(hidden)]
    #[must_use]
    pub fn contains_json(&self) -> bool {
        self.logical_type().contains(&DataType::is_json)
    }
}

impl TableDef {
    /// The default collation of the columns that are added to it.
    #[must_use]
    pub fn collation(&self) -> Option<Collation> {
        self.layout.collation
    }

    /// The same definition with another default collation.
    #[must_use]
    pub fn with_collation(mut self, collation: Option<Collation>) -> TableDef {
        self.layout.collation = collation.filter(|collation| !collation.is_binary());
        self
    }

    /// Makes all keys and indexes compare JSON by value instead of by text. This changes their hashes, so it is only for new tables.
    #[doc(hidden)]
    pub fn key_json_by_value(&mut self) {
        self.layout.json_by_value = true;
    }

    /// Makes all NaNs equal in unique keys. Stored rows may have NaNs with any bits, so it is only for new tables.
    #[doc(hidden)]
    pub fn key_nans_by_value(&mut self) {
        self.layout.nans_by_value = true;
    }

    /// The collation that a column has in the keys and indexes of this table.
    #[doc(hidden)]
    #[must_use]
    pub fn key_collation(&self, column: &ColumnDef) -> Option<Collation> {
        if self.layout.json_by_value && column.contains_json() { Some(Collation::JSON_KEY) } else { column.collation() }
    }

    /// The columns of a key, with their collations and prefix lengths.
    pub fn key_columns<'a>(&'a self, key: &'a [u32]) -> impl Iterator<Item = KeyColumn> + Clone + 'a {
        let declared = self.prefix_key(key);
        key.iter().enumerate().map(move |(at, &ordinal)| KeyColumn {
            ordinal,
            collation: self.key_collation(&self.columns[ordinal as usize]),
            prefix: declared.and_then(|key| key.parts[at].prefix),
        })
    }

    /// The shard key as plans carry it: see [`KeyColumn::encode`].
    #[must_use]
    pub fn encoded_shard_key(&self) -> Vec<u32> {
        self.key_columns(&self.shard_key).map(KeyColumn::encode).collect()
    }

    /// The arrays that are hashed and compared for the values of a key's columns.
    pub(crate) fn comparison_keys(&self, key: &[u32], mut values: Vec<ArrayRef>) -> Vec<ArrayRef> {
        self.key_columns(key).zip(&mut values).for_each(|(column, values)| *values = comparison_key(column, values));
        values
    }

    /// Gives all NaNs in the unique keys of new rows the same bits. Partitions and indexes place a NaN by its bits, so this precedes
    /// routing, and is not applied to rows that keep their keys. Does nothing without [`TableDef::key_nans_by_value`].
    #[doc(hidden)]
    pub fn unify_key_nans(&self, columns: &mut [ArrayRef]) {
        if !self.layout.nans_by_value {
            return;
        }
        for ordinal in self.unique_keys.iter().flat_map(|key| &key.columns) {
            if let Some(values) = columns.get_mut(*ordinal as usize)
                && let Some(unified) = with_one_nan(values)
            {
                *values = unified;
            }
        }
    }

    /// The rows of a batch that belong to each partition. The table must have a shard key.
    #[must_use]
    pub fn rows_by_partition(&self, columns: &[ArrayRef], partitions: usize) -> Vec<Vec<u32>> {
        let keys = self.key_columns(&self.shard_key).map(|column| comparison_key(column, &columns[column.ordinal as usize]));
        rows_by_key(&Vec::from_iter(keys), partitions)
    }

    /// The hash that a value of a column has in keys; `None` for JSON that is compared by value.
    pub(crate) fn key_hash(&self, ordinal: usize, value: &Datum) -> Option<u64> {
        let column = &self.columns[ordinal];
        match (self.key_collation(column), value) {
            (Some(Collation::JSON_KEY), _) => None,
            (Some(collation), Datum::Bytes(text)) => {
                let mut key = String::new();
                collation.write_key(&String::from_utf8_lossy(text), &mut key);
                Some(value_hash(&column.ty, &Datum::Bytes(key.into_bytes())))
            }
            _ => Some(value_hash(&column.ty, value)),
        }
    }
}
