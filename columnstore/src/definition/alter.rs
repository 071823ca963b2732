//! Schema evolution without rewriting: changes of a table's definition that leave its segments as they are.
//!
//! Columns have numbers that are never reused. A segment has the numbers of the columns in its file, the definition those of the
//! table's columns, which maps ordinals of one to the other. A column that a file lacks has its initial value in all rows. So
//! ADD, DROP and RENAME rewrite no row, and a new column with the name of a dropped one does not get the old values.
//!
//! A column keeps its number when it moves or is widened. Files keep the narrow type until they are merged.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, new_null_array};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;
use stoa_error::Cause;

use super::computed::{Check, Computed};
use super::conform::{RowNames, canonical_column};
use super::global_keys::shown_name;
use super::indexes::{IndexDef, Revision};
use super::kind::TableKind;
use super::materialized::MaterializedView;
use super::pipeline::PipelineDef;
use super::row_policies::RowPolicy;
use super::schema_change::TableState;
use super::ttl::Ttl;
use super::{ColumnDef, TableDef};
use crate::encoding::{EncodedColumn, Encoding, encode_as};
use crate::values::widening::{widen, widens};
use crate::{Error, Result};

/// A change of a table's definition.
#[derive(Clone, Debug)]
pub enum AlterTable {
    /// A new column, the last one.
    AddColumn {
        /// The column.
        column: ColumnDef,
        /// One row: the value of the column in the rows that are there. `None`: NULL.
        default: Option<ArrayRef>,
        /// How it gets its value in rows that are added.
        computed: Option<Computed>,
    },
    /// Drops a column, by its name.
    DropColumn(String),
    /// Renames a column.
    RenameColumn {
        /// Its name.
        from: String,
        /// Its new name.
        to: String,
        /// Expressions of the definition that name it, and what they become.
        expressions: Vec<(String, String)>,
    },
    /// Renames the table.
    RenameTable(String),
    /// Adds a condition, which the rows that are there meet.
    AddCheck(Check),
    /// Drops a condition, by its name.
    DropCheck(String),
    /// Changes how a column is declared.
    AlterColumn {
        /// Its name.
        name: String,
        /// Whether it may be NULL; no row is, if it may not.
        nullable: bool,
        /// Its type as declared, which all of its values fit.
        sql_type: String,
        /// How it gets its value in rows that are added.
        computed: Option<Computed>,
    },
    /// Puts the last column in the place of another one, under its name.
    ReplaceColumn(String),
}

/// Which columns of the stored rows a table's columns are. The default is that of a table whose columns were never others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// By ordinal. Empty: ordinals are the numbers.
    pub(crate) columns: Vec<StoredColumn>,
    /// The number of the next column that is added; 0 if `columns` is empty.
    pub(crate) next: u32,
    /// Increases with every change of the definition.
    pub(crate) version: u64,
    /// Names that the table had and no other table has now, the last one at the end: by them it is found where its new one is not known yet.
    pub(crate) former_names: Vec<String>,
    pub(crate) indexes: Vec<IndexDef>,
    /// Never an empty list.
    pub(crate) views: Option<Arc<Vec<MaterializedView>>>,
    pub(crate) declarations: Box<stoa_types::declarations::Declarations>,
    pub(crate) revision: Revision,
    pub(crate) ttl: Option<Box<Ttl>>,
    pub(crate) pipeline: Option<Box<PipelineDef>>,
    pub(crate) row_policies: Box<[RowPolicy]>,
    pub(crate) collation: Option<stoa_types::Collation>,
    /// See [`TableDef::key_json_by_value`].
    pub(crate) json_by_value: bool,
    /// See [`TableDef::key_nans_by_value`].
    pub(crate) nans_by_value: bool,
    /// Whether a file may have a narrower type than its column.
    pub(crate) widened: bool,
    /// See [`super::pipeline::is_withheld`].
    pub(crate) withheld: bool,
    /// See [`TableDef::series_timestamp`].
    pub(crate) series: Option<u32>,
    pub(crate) kind: TableKind,
    pub(crate) state: TableState,
    /// See [`TableDef::identity`].
    pub(crate) identity: u64,
}

impl Layout {
    /// Whether values of the type `stored` can belong to a column of the type `declared`.
    pub(crate) fn can_read(&self, stored: &DataType, declared: &DataType) -> bool {
        stored == declared || self.widened && widens(stored, declared)
    }
}

/// A column of the stored rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredColumn {
    pub(crate) number: u32,
    /// Its value in rows that lack it, as the blob of [`Encoding::Constant`], which is the same for any number of rows. `None`: NULL.
    pub(crate) initial: Option<Arc<[u8]>>,
    /// How it gets its value in rows that do not have it. `None`: from `initial`.
    pub(crate) computed: Option<Computed>,
}

impl TableDef {
    /// The definition after a change.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the change cannot be made, with the reason.
    pub fn altered(&self, change: &AlterTable) -> Result<TableDef> {
        let mut def = self.clone();
        match change {
            AlterTable::AddColumn { column, default, computed } => {
                def.add_column(column, default.as_ref())?;
                def = def.with_computed(self.columns.len(), computed.clone());
            }
            AlterTable::DropColumn(name) => def.drop_column(name)?,
            AlterTable::RenameColumn { from, to, expressions } => {
                let ordinal = self.existing(from)?;
                def.columns[ordinal].name.clone_from(to);
                def.layout.declarations.rename_column(from, to);
                def.replace_expressions(expressions);
            }
            AlterTable::RenameTable(name) => def.rename(name),
            AlterTable::AddCheck(check) => def.checks.push(check.clone()),
            AlterTable::DropCheck(name) => def.checks.retain(|check| !check.name.eq_ignore_ascii_case(name)),
            AlterTable::AlterColumn { name, nullable, sql_type, computed } => {
                let ordinal = self.existing(name)?;
                def.columns[ordinal].nullable = *nullable;
                def.columns[ordinal].sql_type.clone_from(sql_type);
                def = def.with_computed(ordinal, computed.clone());
            }
            AlterTable::ReplaceColumn(name) => def.replace_column(self.existing(name)?),
        }
        (def.layout.version, def.layout.revision) = (self.version() + 1, Revision::OfVersion);
        def.check()?;
        Ok(def)
    }

    pub(crate) fn rename(&mut self, name: &str) {
        let former = std::mem::replace(&mut self.name, name.to_owned());
        self.layout.former_names.retain(|known| !known.eq_ignore_ascii_case(&former));
        self.layout.former_names.push(former);
        self.forget_name(name);
    }

    /// Whether the table had a name that no other one has got since.
    #[must_use]
    pub fn was_called(&self, name: &str) -> bool {
        self.layout.former_names.iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// A former name is that of another table from now on.
    pub fn forget_name(&mut self, name: &str) {
        self.layout.former_names.retain(|known| !known.eq_ignore_ascii_case(name));
    }

    /// The version of the definition: higher than those before it.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.layout.version
    }

    /// The same definition with a higher version.
    #[must_use]
    pub fn with_version(mut self, version: u64) -> TableDef {
        if version > self.layout.version {
            (self.layout.version, self.layout.revision) = (version, Revision::OfVersion);
        }
        self
    }

    /// Identifies the definition in plans and rows that were made for it. Never 0, and unaffected by changes of indexes and materialized views.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.layout.revision.kept().unwrap_or(self.layout.version.saturating_add(1))
    }

    /// Rejects what was made for another definition of the table; a revision of 0 matches any.
    ///
    /// # Errors
    /// [`Error::Altered`].
    pub fn check_revision(&self, revision: u64) -> Result<()> {
        if revision == 0 || revision == self.revision() { Ok(()) } else { Err(Error::Altered(shown_name(self).into())) }
    }

    /// A later definition of this table, with as many partitions.
    ///
    /// # Errors
    /// [`Error::Invalid`] if rows of this one cannot be read through it.
    pub(crate) fn redefined(&self, later: &TableDef) -> Result<TableDef> {
        let def = TableDef { partitions: self.partitions, ..later.clone() };
        def.check()?;
        let (before, after) = (self.column_numbers(), def.column_numbers());
        let same = |(number, column): (&u32, &ColumnDef)| {
            before.iter().position(|n| n == number).is_none_or(|at| def.layout.can_read(&self.columns[at].ty, &column.ty))
        };
        if self.reference != def.reference || !after.iter().zip(&def.columns).all(same) {
            return Err(self.invalid("the new definition has incompatible column types"));
        }
        Ok(def)
    }

    /// Sets the default of a column (one row), which INSERT uses for columns that are not listed.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it does not fit the column.
    pub fn with_default(mut self, ordinal: usize, value: &ArrayRef) -> Result<TableDef> {
        let Some(column) = self.columns.get(ordinal) else {
            return Err(self.invalid(&format!("column {ordinal} does not exist")));
        };
        let value = self.checked_default(column, value)?;
        if value.is_valid(0) {
            self.number_columns();
            self.layout.columns[ordinal].initial = Some(constant_blob(&value)?.into());
        }
        Ok(self)
    }

    /// The default of a column, one row; `None`: NULL, or [`TableDef::computed`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if it cannot be read.
    pub fn default_value(&self, ordinal: usize) -> Result<Option<ArrayRef>> {
        let stored = self.layout.columns.get(ordinal).filter(|stored| stored.initial.is_some() && stored.computed.is_none());
        stored.map(|_| self.initial_value(ordinal)).transpose()
    }

    /// The value, one row, that a column has in rows from before it was there.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is no such column.
    pub fn initial_value(&self, ordinal: usize) -> Result<ArrayRef> {
        self.initial_values(ordinal, 1)
    }

    /// The numbers of the columns.
    pub(crate) fn column_numbers(&self) -> Vec<u32> {
        if self.layout.columns.is_empty() {
            return (0..self.columns.len() as u32).collect();
        }
        self.layout.columns.iter().map(|column| column.number).collect()
    }

    /// The constant blob of a column in rows that lack it.
    pub(crate) fn initial_blob(&self, ordinal: usize) -> Result<Buffer> {
        if let Some(StoredColumn { initial: Some(blob), .. }) = self.layout.columns.get(ordinal) {
            return Ok(Buffer::from_slice_ref(&**blob));
        }
        let column = self.columns.get(ordinal);
        let column = column.ok_or_else(|| Error::Invalid(format!("table '{}' has no column {ordinal}", self.name)))?;
        Ok(constant_blob(&new_null_array(&column.ty, 1))?.into())
    }

    /// A column of rows that lack it, of its canonical type.
    pub(crate) fn initial_values(&self, ordinal: usize, rows: usize) -> Result<ArrayRef> {
        let (blob, ty) = (self.initial_blob(ordinal)?, &self.columns[ordinal].ty);
        let read = read_constant(ty, rows, blob).map_err(|what| self.invalid(&what))?;
        if read.data_type() == ty { Ok(read) } else { Ok(arrow::compute::cast(&read, ty)?) }
    }

    /// Columns of rows of an earlier definition, which has the numbers `stored`, as those of this one.
    pub(crate) fn columns_of(&self, stored: &[u32], columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
        let rows = columns.first().map_or(0, Array::len);
        let column = |(ordinal, number): (usize, &u32)| match stored.iter().position(|n| n == number) {
            Some(at) if widens(columns[at].data_type(), &self.columns[ordinal].ty) => {
                widen(&columns[at], &self.columns[ordinal].ty)
            }
            Some(at) => Ok(Arc::clone(&columns[at])),
            None => self.initial_values(ordinal, rows),
        };
        self.column_numbers().iter().enumerate().map(column).collect()
    }

    /// Refuses a layout that is not one of these columns.
    pub(crate) fn check_layout(&self) -> std::result::Result<(), String> {
        let Layout { columns, next, .. } = &self.layout;
        if columns.is_empty() && *next == 0 {
            return Ok(());
        }
        let fits = |(i, column): (usize, &StoredColumn)| {
            column.number < *next && columns[..i].iter().all(|before| before.number != column.number)
        };
        if columns.len() != self.columns.len() || !columns.iter().enumerate().all(fits) {
            return Err("invalid column IDs".into());
        }
        for (stored, column) in columns.iter().zip(&self.columns) {
            let Some(blob) = &stored.initial else { continue };
            let value = read_constant(&column.ty, 1, Buffer::from_slice_ref(&**blob));
            value.map_err(|what| format!("the initial value of column '{}' cannot be read ({what})", column.name))?;
        }
        Ok(())
    }

    fn add_column(&mut self, column: &ColumnDef, default: Option<&ArrayRef>) -> Result<()> {
        let initial = match default {
            Some(value) => {
                let value = self.checked_default(column, value)?;
                if value.is_null(0) { None } else { Some(constant_blob(&value)?.into()) }
            }
            None => None,
        };
        if initial.is_none() && !column.nullable {
            let what = format!("column '{}' is NOT NULL and needs a DEFAULT other than NULL", column.name);
            return Err(self.refused(Cause::NullValue, &what));
        }
        self.number_columns();
        self.layout.columns.push(StoredColumn { number: self.layout.next, initial, computed: None });
        self.layout.next += 1;
        self.columns.push(column.clone());
        Ok(())
    }

    /// One row of the column's type that fits its declaration.
    fn checked_default(&self, column: &ColumnDef, value: &ArrayRef) -> Result<ArrayRef> {
        if value.len() != 1 {
            return Err(self.invalid(&format!("the DEFAULT of column '{}' has {} values", column.name, value.len())));
        }
        let nullable = ColumnDef { nullable: true, ..column.clone() };
        canonical_column(self, &nullable, value, RowNames { unit: "DEFAULT", first: 1 })
    }

    fn replace_column(&mut self, ordinal: usize) {
        self.number_columns();
        if let (Some(column), Some(stored)) = (self.columns.pop(), self.layout.columns.pop())
            && let (Some(place), Some(number)) = (self.columns.get_mut(ordinal), self.layout.columns.get_mut(ordinal))
        {
            let name = std::mem::take(&mut place.name);
            (*place, *number) = (ColumnDef { name, ..column }, stored);
        }
    }

    fn drop_column(&mut self, name: &str) -> Result<()> {
        let ordinal = self.existing(name)?;
        if let Some(ttl) = &mut self.layout.ttl {
            if ttl.column as usize == ordinal {
                return Err(self.invalid(&format!("column '{name}' cannot be dropped: the TTL uses it; REMOVE TTL first")));
            }
            ttl.column -= u32::from(ttl.column as usize > ordinal);
        }
        let unique = self.unique_keys.iter().map(|key| (format!("unique key '{}'", key.name), &key.columns));
        let keys = [("SHARD KEY".to_owned(), &self.shard_key), ("SORT KEY".to_owned(), &self.sort_key)];
        for (what, key) in keys.into_iter().chain(unique) {
            if key.contains(&(ordinal as u32)) {
                return Err(self.invalid(&format!("column '{name}' cannot be dropped: it is part of the {what}")));
            }
        }
        if self.columns.len() == 1 {
            return Err(self.invalid(&format!("column '{name}' cannot be dropped: it is the only column")));
        }
        self.number_columns();
        self.drop_from_indexes(ordinal as u32);
        self.layout.declarations.drop_column(name);
        self.layout.series = self.series_timestamp().filter(|at| *at != ordinal).map(|at| at as u32 - u32::from(at > ordinal));
        self.columns.remove(ordinal);
        self.layout.columns.remove(ordinal);
        let unique = self.unique_keys.iter_mut().map(|key| &mut key.columns);
        for column in [&mut self.shard_key, &mut self.sort_key].into_iter().chain(unique).flatten() {
            *column -= u32::from(*column as usize > ordinal);
        }
        Ok(())
    }

    /// Writes out the numbers of a table that was not altered yet.
    pub(crate) fn number_columns(&mut self) {
        if self.layout.columns.is_empty() {
            let count = self.columns.len() as u32;
            let columns = (0..count).map(|number| StoredColumn { number, initial: None, computed: None }).collect();
            (self.layout.columns, self.layout.next) = (columns, count);
        }
    }

    fn existing(&self, column: &str) -> Result<usize> {
        self.ordinal(column).ok_or_else(|| self.refused(Cause::NoColumn, &format!("column '{column}' does not exist")))
    }

    fn invalid(&self, what: &str) -> Error {
        Error::Invalid(format!("table '{}': {what}", self.name))
    }

    fn refused(&self, cause: Cause, what: &str) -> Error {
        Error::Known(cause, format!("table '{}': {what}", self.name))
    }
}

/// Gives a column a wider type, without changing its declared type.
///
/// # Errors
/// [`Error::Invalid`] if the column does not exist, or the type is not wider.
pub fn widen_column(def: &mut TableDef, ordinal: usize, to: &DataType) -> Result<()> {
    let value = def.initial_value(ordinal)?;
    if !widens(value.data_type(), to) {
        return Err(def.invalid(&format!("column '{}' cannot be widened to {to}", def.columns[ordinal].name)));
    }
    if let Some(StoredColumn { initial: Some(blob), .. }) = def.layout.columns.get_mut(ordinal) {
        *blob = constant_blob(&widen(&value, to)?)?.into();
    }
    (def.columns[ordinal].ty, def.layout.widened) = (to.clone(), true);
    Ok(())
}

/// The blob of a column that has the value of this one row everywhere.
fn constant_blob(value: &ArrayRef) -> Result<Vec<u8>> {
    let encoded = encode_as(Encoding::Constant, value)?;
    Ok(encoded.ok_or_else(|| Error::Invalid("internal error: a single row was not encoded as a constant".into()))?.bytes)
}

fn read_constant(ty: &DataType, rows: usize, blob: Buffer) -> std::result::Result<ArrayRef, String> {
    EncodedColumn::open(Encoding::Constant, ty, rows, blob)?.read(0, rows, None).map_err(|e| e.to_string())
}
