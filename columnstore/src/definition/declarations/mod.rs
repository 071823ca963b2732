//! The [`Declarations`] of a table, and unique keys on column prefixes.
//!
//! Indexes are identified by their column lists, so a prefix applies to every index with the columns of its unique key.

pub(super) mod codec;

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, StringViewArray};
use arrow::datatypes::DataType;
use stoa_types::declarations::{Declarations, Key, KeyKind};

use super::TableDef;
use super::kind::TableKind;

/// The first characters of each string, or the first bytes of each binary string.
pub(super) fn prefixes(values: &ArrayRef, length: usize) -> ArrayRef {
    if let Some(dictionary) = values.as_any_dictionary_opt() {
        return dictionary.with_values(prefixes(dictionary.values(), length));
    }
    if let Some(strings) = values.as_string_view_opt() {
        let end = |text: &str| text.char_indices().nth(length).map_or(text.len(), |(at, _)| at);
        return Arc::new(strings.iter().map(|text| text.map(|text| &text[..end(text)])).collect::<StringViewArray>());
    }
    let Some(strings) = values.as_binary_opt::<i32>() else { return Arc::clone(values) };
    Arc::new(strings.iter().map(|bytes| bytes.map(|bytes| &bytes[..length.min(bytes.len())])).collect::<BinaryArray>())
}

impl TableDef {
    /// Its foreign keys, comments and options, and the details of its keys.
    #[must_use]
    pub fn declarations(&self) -> &Declarations {
        &self.layout.declarations
    }

    /// The same, to be changed. The prefixes of unique keys must not change once the table has rows.
    pub fn declarations_mut(&mut self) -> &mut Declarations {
        &mut self.layout.declarations
    }

    /// All unique keys and indexes as declared, in MySQL's order.
    #[must_use]
    pub fn declared_keys(&self) -> Vec<Key> {
        let unique = self.unique_keys.iter().map(|key| self.declared_key(&key.name, KeyKind::Unique, &key.columns));
        let indexes = self.indexes().iter().map(|index| self.declared_key(&index.name, KeyKind::Index, &index.columns));
        let others = self.declarations().keys.iter().filter(|key| !key.is_built()).cloned();
        let mut keys: Vec<Key> = unique.chain(indexes).chain(others).collect();
        keys.sort_by_key(|key| {
            let nullable = key.is_unique() && self.has_nullable_part(key);
            (!key.is_primary(), !key.is_unique(), nullable, key.has_unique_prefix(), key.kind == KeyKind::FullText)
        });
        keys
    }

    fn has_nullable_part(&self, key: &Key) -> bool {
        key.parts.iter().any(|part| part.column().and_then(|name| self.ordinal(name)).is_none_or(|at| self.columns[at].nullable))
    }

    fn declared_key(&self, name: &str, kind: KeyKind, columns: &[u32]) -> Key {
        let declared =
            self.declarations().keys.iter().find(|key| key.name == name && key.kind == kind && self.is_on(key, columns));
        let names = || columns.iter().map(|at| self.columns[*at as usize].name.clone()).collect();
        declared.cloned().unwrap_or_else(|| Key::plain(name, kind, names()))
    }

    /// Whether a key consists of these columns.
    #[must_use]
    pub fn is_on(&self, key: &Key, columns: &[u32]) -> bool {
        key.parts.len() == columns.len()
            && key.parts.iter().zip(columns).all(|(part, at)| part.is_on(&self.columns[*at as usize].name))
    }

    /// Whether a unique key covers only a prefix of a column.
    #[must_use]
    pub fn has_unique_prefix(&self) -> bool {
        self.declarations().keys.iter().any(Key::has_unique_prefix)
    }

    /// The unique key on prefixes of these columns.
    pub(crate) fn prefix_key(&self, columns: &[u32]) -> Option<&Key> {
        self.declarations().keys.iter().find(|key| key.has_unique_prefix() && self.is_on(key, columns))
    }

    pub(super) fn check_prefixes(&self) -> Result<(), String> {
        for (ordinal, column) in
            (0..).zip(&self.columns).filter(|(_, column)| self.declarations().is_unique_by_prefix(&column.name))
        {
            if !matches!(column.ty, DataType::Utf8View | DataType::Binary) {
                return Err(format!("column '{}' is not a string, so a key cannot have a prefix of it", column.name));
            }
            // No scan is routed by the shard key of a key table, so it can have the prefixes of its key.
            if self.shard_key.contains(&ordinal) && self.kind() != TableKind::GlobalKey {
                return Err(format!("a unique key must contain all of SHARD KEY column '{}', not a prefix", column.name));
            }
        }
        let lengths = |key: &Key| key.parts.iter().map(|part| part.prefix).collect::<Vec<_>>();
        for key in &self.unique_keys {
            if let Some(other) = self.prefix_key(&key.columns)
                && lengths(other) != lengths(&self.declared_key(&key.name, KeyKind::Unique, &key.columns))
            {
                return Err("unique keys that differ only in their prefix lengths are not supported".to_owned());
            }
        }
        Ok(())
    }
}
