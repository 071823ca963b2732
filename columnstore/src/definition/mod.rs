//! Table definitions: columns, keys and constraints, their changes, and the checks of incoming rows against them.

pub(crate) mod alter;
pub(crate) mod carry_over;
pub(crate) mod cast;
pub(crate) mod codec;
pub(crate) mod collation;
mod columns;
pub(crate) mod computed;
pub(crate) mod conform;
mod declarations;
mod domain;
pub(crate) mod global_keys;
pub(crate) mod indexes;
pub(crate) mod kind;
pub(crate) mod materialized;
pub(crate) mod pipeline;
pub(crate) mod row_policies;
pub(crate) mod schema_change;
pub(crate) mod ttl;
mod types;

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use stoa_error::Cause;

use crate::values::types::is_storable;
use crate::{Error, Result};
use alter::{Layout, StoredColumn};
use computed::{Check, Computed};

/// Most partitions that a table may have.
pub const MAX_PARTITIONS: u32 = 1 << 14;

/// Name of a field's metadata that holds the type as declared.
const SQL_TYPE: &str = "stoa.type";
/// Name of a field's metadata that holds the column's default, as hexadecimal digits of its blob.
const DEFAULT: &str = "stoa.default";
/// Name of a field's metadata that holds how the writer of rows computes the column's values.
const COMPUTED: &str = "stoa.computed";
/// Name of the metadata with the revision of the definition that rows were made for.
const REVISION: &str = "stoa.revision";

/// Whether a column has a bitmap per distinct value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BitmapIndex {
    /// Where the writer finds that it is small beside the column itself.
    #[default]
    Auto,
    /// In every segment with few enough distinct values, whatever its size.
    Declared,
    /// Never.
    None,
}

/// A column as declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnDef {
    /// Its name, as written.
    pub name: String,
    /// Its canonical Arrow type.
    pub ty: DataType,
    /// Whether it may be NULL.
    pub nullable: bool,
    /// Its bitmap index.
    pub bitmap_index: BitmapIndex,
    /// Its type as declared in SQL, e.g. `VARCHAR(25)`.
    pub sql_type: String,
}

/// Columns whose values no two rows share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UniqueKey {
    /// Its name; `PRIMARY` is that of the primary key.
    pub name: String,
    /// Ordinals of its columns. Unless they include the shard key, the table has one partition in a data directory.
    pub columns: Vec<u32>,
}

/// A table as declared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableDef {
    /// Its name, as written; names are compared without regard to case.
    pub name: String,
    /// Its columns.
    pub columns: Vec<ColumnDef>,
    /// Ordinals of the columns whose hash chooses a row's partition. None: batches go round robin.
    pub shard_key: Vec<u32>,
    /// Ordinals of the columns that every segment is sorted by.
    pub sort_key: Vec<u32>,
    /// Its unique keys; the primary key is the first.
    pub unique_keys: Vec<UniqueKey>,
    /// Conditions on its rows, which the writers of rows check.
    pub checks: Vec<Check>,
    /// Whether every leaf has the whole table; it has one partition then.
    pub reference: bool,
    /// Number of partitions; 0 takes the data directory's default.
    pub partitions: u32,
    /// Which columns of the stored rows its columns are; the default for a new table.
    pub layout: Layout,
}

impl TableDef {
    /// The ordinal of a column, by its name without regard to case.
    #[must_use]
    pub fn ordinal(&self, name: &str) -> Option<usize> {
        // Two columns may differ in the case of a non-ASCII letter, so the closer match wins.
        let unicode = || self.columns.iter().position(|c| !name.is_ascii() && c.name.to_lowercase() == name.to_lowercase());
        self.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name)).or_else(unicode)
    }

    /// The table's columns as an Arrow schema of canonical types.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        let fields: Vec<Field> = self.columns.iter().map(|c| Field::new(&c.name, c.ty.clone(), c.nullable)).collect();
        Arc::new(Schema::new(fields))
    }

    /// [`TableDef::schema`] with the declared types and defaults in the fields' metadata, for clients that send rows.
    #[must_use]
    pub fn described_schema(&self) -> SchemaRef {
        let field = |(ordinal, c): (usize, &ColumnDef)| {
            let initial = self.layout.columns.get(ordinal).and_then(|stored| stored.initial.as_ref());
            let default = initial.map(|blob| (DEFAULT.to_owned(), stoa_types::internal::to_hex(blob, false)));
            let computed = self.computed(ordinal).map(|computed| (COMPUTED.to_owned(), computed.described()));
            let metadata = [(SQL_TYPE.to_owned(), c.sql_type.clone())].into_iter().chain(default).chain(computed);
            Field::new(&c.name, c.ty.clone(), c.nullable).with_metadata(metadata.collect())
        };
        Arc::new(Schema::new(self.columns.iter().enumerate().map(field).collect::<Vec<_>>()))
    }

    /// The inverse of [`TableDef::described_schema`], as far as clients that send rows need it.
    #[must_use]
    pub fn from_described(name: &str, schema: &Schema) -> TableDef {
        let column = |field: &Arc<Field>| ColumnDef {
            name: field.name().clone(),
            ty: field.data_type().clone(),
            // It is computed before it is checked.
            nullable: field.is_nullable() || field.metadata().contains_key(COMPUTED),
            bitmap_index: BitmapIndex::Auto,
            sql_type: field.metadata().get(SQL_TYPE).cloned().unwrap_or_default(),
        };
        let columns = schema.fields().iter().map(column).collect();
        let initial = |field: &Arc<Field>| -> Option<Arc<[u8]>> {
            let digits = field.metadata().get(DEFAULT)?;
            (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
        };
        let computed = |field: &Arc<Field>| Computed::from_described(field.metadata().get(COMPUTED)?);
        let stored = |(field, number)| StoredColumn { number, initial: initial(field), computed: computed(field) };
        let stored = schema.fields().iter().zip(0..).map(stored).collect();
        let layout = Layout { columns: stored, next: schema.fields().len() as u32, ..Layout::default() };
        TableDef { name: name.to_owned(), columns, layout, ..TableDef::default() }
    }

    /// Marks rows with the revision of this definition, which [`TableDef::check_rows`] verifies on arrival.
    ///
    /// # Errors
    /// If they are not of these columns.
    pub fn marked(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let metadata = [(REVISION.to_owned(), self.revision().to_string())].into();
        let schema = Schema::clone(&rows.schema()).with_metadata(metadata);
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::new(schema), rows.columns().to_vec(), &options)?)
    }

    /// The definition that rows must fit when only their unique keys are looked up: any column may be NULL.
    #[doc(hidden)]
    #[must_use]
    pub fn for_lookup(&self, rows: &RecordBatch) -> std::borrow::Cow<'_, TableDef> {
        let mut def = std::borrow::Cow::Borrowed(self);
        if self.columns.iter().zip(rows.columns()).any(|(column, values)| !column.nullable && values.null_count() > 0) {
            def.to_mut().columns.iter_mut().for_each(|column| column.nullable = true);
        }
        def
    }

    /// Rejects rows that were made for another definition of the table; unmarked rows match any.
    ///
    /// # Errors
    /// [`Error::Altered`].
    pub fn check_rows(&self, rows: &RecordBatch) -> Result<()> {
        let schema = rows.schema();
        let revision = schema.metadata().get(REVISION).map(|text| text.parse().map_err(|_| Error::Altered(self.name.clone())));
        self.check_revision(revision.transpose()?.unwrap_or(0))
    }

    /// Refuses a definition that cannot be stored.
    pub(crate) fn check(&self) -> Result<()> {
        let invalid = |what: String| Err(Error::Invalid(format!("table '{}': {what}", self.name)));
        if self.name.is_empty() {
            return invalid("a table needs a name".into());
        }
        if self.columns.is_empty() {
            return invalid("a table needs at least one column".into());
        }
        for (i, column) in self.columns.iter().enumerate() {
            if !is_storable(&column.ty) {
                return invalid(format!("column '{}' has type {}, which cannot be stored", column.name, column.ty));
            }
            if self.columns[..i].iter().any(|c| c.name.eq_ignore_ascii_case(&column.name)) {
                let what = format!("table '{}': column '{}' is specified more than once", self.name, column.name);
                return Err(Error::Known(Cause::ColumnExists, what));
            }
        }
        let unique = self.unique_keys.iter().map(|key| (key.name.as_str(), &key.columns));
        for (what, key) in [("SHARD KEY", &self.shard_key), ("SORT KEY", &self.sort_key)].into_iter().chain(unique) {
            for (i, &ordinal) in key.iter().enumerate() {
                if ordinal as usize >= self.columns.len() || key[..i].contains(&ordinal) {
                    return invalid(format!("{what} references an unknown or duplicate column"));
                }
            }
        }
        self.check_indexes()?;
        self.check_prefixes().or_else(invalid)?;
        if let Some(key) = self.unique_keys.first().filter(|_| !self.reference && self.shard_key.is_empty()) {
            return invalid(format!("unique key '{}' requires a SHARD KEY", key.name));
        }
        if let Err(what) = self.check_layout().and_then(|()| self.ttl().map_or(Ok(()), |ttl| ttl.check(self))) {
            return invalid(what);
        }
        if self.partitions > MAX_PARTITIONS {
            return invalid(format!("{} partitions exceed the maximum of {MAX_PARTITIONS}", self.partitions));
        }
        Ok(())
    }
}
