//! Secondary indexes in table definitions.

use stoa_types::{Collation, KeyColumn};

use super::TableDef;
use crate::encoding::is_scalar;

/// Most columns of a secondary index, as in MySQL.
const MAX_INDEX_COLUMNS: usize = 16;
/// Most secondary indexes of a table, as in MySQL.
const MAX_INDEXES: usize = 64;

/// A secondary index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexDef {
    /// Its name, unique in the table and case-insensitive.
    pub name: String,
    /// Ordinals of its columns.
    pub columns: Vec<u32>,
}

/// A unique key or a secondary index.
#[derive(Clone, Copy, Debug)]
pub struct TableIndex<'a> {
    /// Its name.
    pub name: &'a str,
    /// Ordinals of its columns.
    pub columns: &'a [u32],
    /// Whether it is a unique key.
    pub is_unique: bool,
}

impl<'a> TableIndex<'a> {
    /// The columns of its ordered index: those before the first whose values have no order in storage.
    #[must_use]
    pub fn ordered(self, def: &TableDef) -> &'a [u32] {
        let columns = self.columns.iter().map(|ordinal| &def.columns[*ordinal as usize]);
        let ordered = columns.take_while(|column| {
            column.ty.is_integer() || is_scalar(&column.ty) && def.key_collation(column) != Some(Collation::JSON_KEY)
        });
        &self.columns[..ordered.count()]
    }
}

/// The unique keys of a table, then its secondary indexes.
pub fn table_indexes(def: &TableDef) -> impl Iterator<Item = TableIndex<'_>> {
    let unique = def.unique_keys.iter().map(|key| TableIndex { name: &key.name, columns: &key.columns, is_unique: true });
    unique.chain(def.indexes().iter().map(|index| TableIndex { name: &index.name, columns: &index.columns, is_unique: false }))
}

/// A column as ordered indexes compare it: by whole values, even where only a prefix is unique.
#[must_use]
pub fn ordered_column(def: &TableDef, ordinal: u32) -> KeyColumn {
    KeyColumn { ordinal, collation: def.columns[ordinal as usize].collation(), prefix: None }
}

/// Where [`TableDef::revision`] comes from. A change of indexes alone keeps the revision, so that plans and transactions stay valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Revision {
    #[default]
    OfVersion,
    /// To be kept when the definition is committed.
    Keeping(u64),
    /// Kept until the next version.
    Kept(u64),
}

impl Revision {
    pub(super) fn kept(self) -> Option<u64> {
        if let Revision::Kept(revision) = self { Some(revision) } else { None }
    }

    pub(super) fn committed(self) -> Revision {
        if let Revision::Keeping(revision) = self { Revision::Kept(revision) } else { Revision::OfVersion }
    }
}

impl TableDef {
    /// Its secondary indexes.
    #[must_use]
    pub fn indexes(&self) -> &[IndexDef] {
        &self.layout.indexes
    }

    /// The same definition with other secondary indexes.
    #[must_use]
    pub fn with_indexes(mut self, indexes: Vec<IndexDef>) -> TableDef {
        self.layout.indexes = indexes;
        self
    }

    /// The indexed column lists and their names: the unique keys, then the leftmost prefixes of each secondary index, longest first.
    pub fn index_keys(&self) -> impl Iterator<Item = (&str, &[u32])> {
        let prefixes = self
            .indexes()
            .iter()
            .flat_map(|index| (1..=index.columns.len()).rev().map(move |length| (index.name.as_str(), &index.columns[..length])));
        self.unique_keys.iter().map(|key| (key.name.as_str(), &key.columns[..])).chain(prefixes)
    }

    pub(crate) fn is_unique_key(&self, columns: &[u32]) -> bool {
        self.unique_keys.iter().any(|key| key.columns == columns)
    }

    /// The ordinal of its first unique key on NOT NULL columns, which identifies a row across its versions.
    pub(crate) fn identity_key(&self) -> Option<usize> {
        self.unique_keys.iter().position(|key| key.columns.iter().all(|column| !self.columns[*column as usize].nullable))
    }

    /// Makes this uncommitted definition keep the revision of `current`, if they differ only in their indexes, materialized views and declarations.
    #[must_use]
    pub fn keeping_revision_of(mut self, current: &TableDef) -> TableDef {
        let mut reindexed = current.clone().with_indexes(self.indexes().to_vec());
        reindexed.declarations_mut().clone_from(self.declarations());
        reindexed.layout.views.clone_from(&self.layout.views);
        if reindexed == self {
            self.layout.revision = Revision::Keeping(current.revision());
        }
        self
    }

    /// Whether at most the indexes, materialized views and declarations have changed since an earlier definition of this table.
    pub(crate) fn is_compatible_with(&self, earlier: &TableDef) -> bool {
        std::ptr::eq(self, earlier)
            || self == earlier
            || (self.layout.revision.kept() == Some(earlier.revision()) && self.name == earlier.name)
    }

    /// As in MySQL, a dropped column leaves its indexes, and an index goes with its last column.
    pub(super) fn drop_from_indexes(&mut self, ordinal: u32) {
        self.layout.indexes.retain_mut(|index| {
            index.columns.retain(|column| *column != ordinal);
            index.columns.iter_mut().for_each(|column| *column -= u32::from(*column > ordinal));
            !index.columns.is_empty()
        });
    }

    /// Checks the secondary indexes.
    ///
    /// # Errors
    /// [`crate::Error::Invalid`] if there are too many, or the columns of one are invalid.
    pub fn check_indexes(&self) -> crate::Result<()> {
        let invalid = |what: String| Err(crate::Error::Invalid(format!("table '{}': {what}", self.name)));
        if self.indexes().len() > MAX_INDEXES {
            return invalid(format!("a table can have at most {MAX_INDEXES} indexes"));
        }
        for IndexDef { name, columns } in self.indexes() {
            if !(1..=MAX_INDEX_COLUMNS).contains(&columns.len()) {
                return invalid(format!("index '{name}' must have 1 to {MAX_INDEX_COLUMNS} columns"));
            }
            if columns
                .iter()
                .enumerate()
                .any(|(at, column)| *column as usize >= self.columns.len() || columns[..at].contains(column))
            {
                return invalid(format!("index '{name}' references an unknown or duplicate column"));
            }
        }
        Ok(())
    }
}
