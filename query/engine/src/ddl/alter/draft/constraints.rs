//! The clauses about keys, constraints and comments.

use arrow::datatypes::DataType;
use stoa_columnstore::{AlterTable as Change, ColumnDef, TableDef};
use stoa_sql::{Declare, NewKey};

use super::Draft;
use crate::ddl::alter::keys;
use crate::ddl::{collations, declarations, foreign_keys, indexes};
use crate::{Error, Result};

impl Draft<'_> {
    pub(super) fn add_keys(&mut self, new: &[NewKey]) -> Result<()> {
        let mut keyed = keys::with_keys(self.writes.cx(), &self.def, new)?;
        collations::resolve_json_keys(self.writes.cx(), &mut keyed, |key| !self.def.unique_keys.contains(key));
        collations::resolve_float_keys(self.writes.cx(), &mut keyed, |key| !self.def.unique_keys.contains(key));
        (self.def, self.rebuilds) = (keyed, true);
        Ok(())
    }

    /// Replaces the declaration of a column. If it becomes or stops being JSON, the same texts can have other hashes.
    pub(super) fn redeclare(&mut self, ordinal: usize, old: &stoa_columnstore::ColumnDef, new: stoa_columnstore::ColumnDef) {
        self.def.columns[ordinal] = new;
        if !old.contains_json() && self.def.columns[ordinal].contains_json() {
            collations::resolve_json_keys(self.writes.cx(), &mut self.def, |key| key.columns.contains(&(ordinal as u32)));
        }
        if self.rebuilds && !old.ty.is_floating() && self.def.columns[ordinal].ty.is_floating() {
            collations::resolve_float_keys(self.writes.cx(), &mut self.def, |key| key.columns.contains(&(ordinal as u32)));
        }
        self.rebuilds |= self.def.key_collation(old) != self.def.key_collation(&self.def.columns[ordinal]);
    }

    pub(crate) fn declare(&mut self, clause: &Declare) -> Result<()> {
        match clause {
            Declare::UniqueKey { key, mysql } => {
                let columns = key.columns();
                let default = |first: &String| {
                    indexes::free_name(first, |name| {
                        indexes::is_taken(&self.def, name) || name.eq_ignore_ascii_case(NewKey::PRIMARY)
                    })
                };
                let name = columns.first().filter(|_| *mysql && key.name.is_empty()).map_or_else(|| key.name.clone(), default);
                self.add_keys(&[NewKey { name, columns }])?;
                declarations::apply(&mut self.def, clause)?;
                // A prefix may take a column out of the shard key.
                self.def = keys::with_keys(self.writes.cx(), &self.def, &[])?;
            }
            Declare::ColumnComment(column, text) if let Ok(ordinal) = self.final_ordinal(column) => {
                self.set_comment(ordinal, text);
            }
            _ => self.notices.extend(declarations::apply(&mut self.def, clause)?),
        }
        Ok(())
    }

    pub(super) fn set_comment(&mut self, ordinal: usize, text: &str) {
        let name = self.def.columns[ordinal].name.clone();
        self.def.declarations_mut().set_column_comment(&name, text);
    }

    /// Keys cover all of a column that is no longer a string, or no longer than their prefix.
    pub(super) fn drop_needless_prefixes(&mut self, column: &ColumnDef) {
        let is_string = matches!(column.ty, DataType::Utf8View | DataType::Binary);
        let longest = if is_string { column.max_length().unwrap_or(usize::MAX) } else { 0 };
        let parts = self.def.declarations_mut().keys.iter_mut().flat_map(|key| &mut key.parts);
        for part in parts.filter(|part| part.is_on(&column.name)) {
            part.prefix = part.prefix.filter(|length| (*length as usize) < longest);
        }
    }

    pub(super) fn drop_index(&mut self, name: &str) -> Result<()> {
        indexes::without_index(self.def.clone(), name).map(|def| self.reduce_keys(def))
    }

    /// Takes a definition with fewer keys or key columns. The rows stay in place if only whole unique keys and indexes are gone.
    pub(super) fn reduce_keys(&mut self, new: TableDef) {
        let old = &self.def;
        let is_placed_alike = (&old.shard_key, &old.sort_key, old.reference) == (&new.shard_key, &new.sort_key, new.reference);
        let is_still_unique = new.unique_keys.iter().all(|key| old.unique_keys.contains(key));
        // An index on the same columns shares the files of a key, which may hold prefixes.
        let has_prefix = |at: &u32| old.declarations().is_unique_by_prefix(&old.columns[*at as usize].name);
        let mut dropped = old.unique_keys.iter().filter(|key| !new.unique_keys.contains(key));
        let needs_copy = dropped.any(|key| self.has_old_nodes() || key.columns.iter().any(has_prefix));
        self.rebuilds |= !is_placed_alike || !is_still_unique || needs_copy;
        self.def = new;
    }

    /// Drops the CHECK constraint, or else the foreign key or unique key, of this name.
    pub(super) fn drop_constraint(&mut self, name: &str, if_exists: bool) -> Result<()> {
        if self.def.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name)) {
            return self.change(&Change::DropCheck(name.to_owned()));
        }
        if foreign_keys::remove(&mut self.def, name) {
            return Ok(());
        }
        if self.def.declared_keys().iter().any(|key| key.is_unique() && key.name.eq_ignore_ascii_case(name)) {
            return self.drop_index(name);
        }
        if if_exists {
            Ok(())
        } else {
            Err(Error::Invalid(format!("table '{}': constraint '{name}' does not exist", self.def.name)))
        }
    }

    /// The old and new names of the renamed columns of `table`.
    pub fn renamed_columns(&self, table: &TableDef) -> Vec<(String, String)> {
        let pairs = self.columns.iter().zip(&self.def.columns);
        let names = pairs.filter_map(|(source, new)| Some((table.columns.get(source.slot)?.name.clone(), new.name.clone())));
        names.filter(|(old, new)| old != new).collect()
    }
}
