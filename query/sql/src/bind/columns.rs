//! The columns and parameters of a statement, by id: their types, their nullability, and where their values come from.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use stoa_plan::{ColumnId, DataType, Field, ParameterId};

use super::elements::Origin;
use super::lineage::Lineages;
use super::records::Record;
use crate::TableColumn;

#[derive(Default)]
pub(super) struct Columns {
    /// By id: type, and whether there may be NULLs.
    pub(super) types: Vec<(DataType, bool)>,
    /// By id: the column of the subquery that computes the value, and whether the value may be NULL.
    pub(super) parameters: Vec<(ColumnId, bool)>,
    /// The ids of columns that are read from tables, a range for each table.
    pub(super) stored: Vec<Range<u32>>,
    /// The ids of the columns of `information_schema`, if results spell their names as declared.
    pub(super) fixed_names: Vec<ColumnId>,
    /// The SERIES TIMESTAMP columns among them.
    pub(super) series: Vec<ColumnId>,
    /// Whether something other than a scan removes rows that the session may not see.
    pub(super) has_hidden_rows: bool,
    pub(super) lineages: Lineages,
    /// The scanned columns that have a default.
    pub(super) defaults: HashMap<ColumnId, TableColumn>,
    /// Unique keys of tables that are read, each with all columns of its table.
    pub(super) unique_keys: Vec<(Vec<ColumnId>, Vec<ColumnId>)>,
    /// Columns that derive from elements, while `native_types` is off.
    pub(super) origins: HashMap<ColumnId, Origin>,
    /// Columns that have more digits behind the point than MySQL shows, and how many it shows.
    pub(super) quotients: HashMap<ColumnId, i8>,
    /// Items of SELECT lists that are such values, cast to the digits that are shown.
    pub(super) rounded_quotients: Vec<ColumnId>,
    /// The fractional seconds precision of temporal columns.
    pub(super) precisions: HashMap<ColumnId, u8>,
    /// Columns of files and DataFrames whose type may lose information, with the type that does not.
    pub(super) exact_types: HashMap<ColumnId, DataType>,
    /// TIMESTAMPTZ columns that are texts in UTC in a CSV or JSON file.
    pub(super) utc_texts: HashSet<ColumnId>,
    /// TEXT columns that are decimals too wide for DECIMAL in a file.
    pub(super) wide_decimals: HashSet<ColumnId>,
    /// The columns for which [`Columns::may_be_label`] holds.
    pub(super) labels: HashSet<ColumnId>,
    /// The scanned columns of MySQL's type YEAR.
    pub(super) years: Vec<ColumnId>,
    /// Whether they are read by generated columns and CHECK constraints. Stored rows and keys depend on the values of those.
    pub(super) of_stored_expressions: bool,
    /// Whether the expression that is being bound is one of those, and has [`crate::internal::StoredRules::Legacy`].
    pub(super) has_legacy_rules: bool,
    /// Whether that expression passes the hidden digits of a quotient to its column, as the value of an INSERT does.
    pub(super) assigns_hidden_digits: bool,
    /// The scanned columns that the user may not read, with the names of their table and their own.
    pub(super) denied: HashMap<ColumnId, (String, String)>,
    /// The record that an expression of a pipeline reads.
    pub(super) record: Option<Box<Record>>,
}

impl Columns {
    /// The number of columns so far, which is the id of the next one.
    pub(super) fn count(&self) -> usize {
        self.types.len()
    }

    /// A new column.
    pub(super) fn field(&mut self, name: impl Into<String>, ty: DataType, nullable: bool) -> Field {
        let id = ColumnId(u32::try_from(self.types.len()).unwrap_or(u32::MAX));
        self.types.push((ty, nullable));
        Field { id, name: name.into(), ty, nullable }
    }

    /// A new parameter for the value of a column. It is NULL if the column has no row.
    pub(super) fn parameter(&mut self, column: ColumnId, has_row: bool) -> ParameterId {
        let id = ParameterId(u32::try_from(self.parameters.len()).unwrap_or(u32::MAX));
        self.parameters.push((column, self.types[column.0 as usize].1 || !has_row));
        id
    }
}
