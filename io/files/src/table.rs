//! The table that rows of files are made for, and how its columns are found in a file.

use std::path::Path;

use arrow::array::{ArrayRef, AsArray, UInt32Array, new_null_array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;
use stoa_functions::internal::CastRules;
use stoa_plan::types::internal::{ColumnType, sql_type};

use crate::internal::assign_texts;
use crate::{Error, Result};

/// A column of a table.
#[derive(Clone, Debug)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// The type of its values.
    pub ty: DataType,
    /// Whether it may be NULL.
    pub nullable: bool,
    /// The most characters of a text, where the declared type has a limit.
    pub max_length: Option<usize>,
    /// The type as messages name it. A TIMESTAMPTZ has exactly that name, which tells it from a TIMESTAMP.
    pub sql_type: String,
    /// The value of rows that do not have the column: an array of one row.
    pub default: Option<ArrayRef>,
}

impl Column {
    /// Its type, if that is a list, struct, map or vector.
    pub(crate) fn nested_type(&self) -> Option<stoa_plan::DataType> {
        self.ty.is_nested().then(|| stoa_plan::DataType::from_arrow(&self.ty)).flatten()
    }

    /// The type that values are cast to. Intervals that are stored as text stay that.
    pub(crate) fn assigned_type(&self) -> stoa_plan::DataType {
        let ty = sql_type::logical_type(&self.ty, &self.sql_type);
        if ty.to_arrow() == self.ty { ty } else { stoa_plan::DataType::from_arrow(&self.ty).unwrap_or(ty) }
    }

    /// Whether its TIMESTAMPs are points in time, as clocks of UTC show them.
    pub(crate) fn is_instant(&self) -> bool {
        self.sql_type == stoa_plan::DataType::Instant.name()
    }

    /// Its type with the whole declaration.
    #[doc(hidden)]
    #[must_use]
    pub fn column_type(&self) -> ColumnType<'_> {
        ColumnType::decode(sql_type::logical_type(&self.ty, &self.sql_type), &self.sql_type)
    }
}

/// The binary value of a folder's name, even if that looks like a number. COPY TO writes hexadecimal digits, and Spark the bytes themselves.
fn folder_bytes(value: &ArrayRef, column: &Column, casts: CastRules) -> std::result::Result<ArrayRef, ArrowError> {
    let text = cast(value, &DataType::Utf8)?;
    let digits = text.as_string::<i32>().iter().flatten().find(|digits| !digits.is_empty());
    let decoded = digits.and_then(|digits| assign_texts(&[Some(digits.as_bytes())], column, casts, None).ok());
    decoded.map_or_else(|| cast(&text, &DataType::Binary), Ok)
}

/// A table.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// Its name.
    pub name: String,
    /// Its columns.
    pub columns: Vec<Column>,
    /// The columns that files of delimited text have, in their order, whatever their headers name.
    pub order: Option<Vec<String>>,
    /// Columns are never matched by their positions among the names of a file.
    pub by_name: bool,
    /// The types were found out from rows: what they would change without a word does not fit.
    pub inferred: bool,
}

impl Table {
    /// The same table with the values of a file's `key=value` folders as defaults.
    ///
    /// # Errors
    /// If a value does not fit its column.
    pub fn with_folders(&self, values: Vec<(String, ArrayRef)>) -> std::result::Result<Table, ArrowError> {
        self.with_cast_folders(values, CastRules::default())
    }

    /// As [`Table::with_folders`], with the casts of a session.
    ///
    /// # Errors
    /// If a value does not fit its column.
    #[doc(hidden)]
    pub fn with_cast_folders(&self, values: Vec<(String, ArrayRef)>, casts: CastRules) -> std::result::Result<Table, ArrowError> {
        let mut table = self.clone();
        for (name, value) in values {
            if let Some(column) = table.columns.iter_mut().find(|column| column.name.eq_ignore_ascii_case(&name)) {
                let value = if column.ty == DataType::Binary { folder_bytes(&value, column, casts)? } else { value };
                let (field, shown) =
                    (Field::new(name, value.data_type().clone(), true), (&*column.name, &*column.column_type().to_string()));
                let value = crate::interchange::assign(&field, &value, column.assigned_type(), shown, casts);
                column.default = Some(value.map_err(|misfit| ArrowError::CastError(misfit.what))?);
            }
        }
        Ok(table)
    }

    /// As [`match_names`], for a file.
    pub(crate) fn match_columns(&self, path: &Path, names: &[String]) -> Result<Vec<Option<usize>>> {
        match_names(self, names).map_err(|what| Error::content(path, what))
    }

    /// As [`Table::match_columns`] for delimited text, whose columns may be in a given order.
    pub(crate) fn positions(&self, path: &Path, names: &[String]) -> Result<Vec<Option<usize>>> {
        let Some(order) = &self.order else { return self.match_columns(path, names) };
        Ok(self.columns.iter().map(|column| order.iter().position(|name| same(name, &column.name))).collect())
    }

    /// The same by the names of the columns, for a table with some of them.
    pub(crate) fn known(&self, positions: &[Option<usize>]) -> Known {
        Known(self.columns.iter().map(|column| column.name.clone()).zip(positions.iter().copied()).collect())
    }

    /// The names of the columns that a text without a header has.
    pub(crate) fn names(&self) -> Vec<String> {
        self.order.clone().unwrap_or_else(|| self.columns.iter().map(|column| column.name.clone()).collect())
    }

    /// How many of the names are those of columns.
    pub(crate) fn count_known(&self, names: &[String]) -> usize {
        names.iter().filter(|name| self.columns.iter().any(|c| same(name, &c.name))).count()
    }
}

/// For each column, its position among the columns that a file names: by name, or by position where the table has none of the
/// names. `None`: the file does not have it, and its rows have the column's default.
///
/// # Errors
/// If a column without a default is missing, and it is NOT NULL or the file has an unknown name.
pub fn match_names(table: &Table, names: &[String]) -> std::result::Result<Vec<Option<usize>>, String> {
    let position = |column: &Column| name_position(names.iter(), &column.name);
    let found: Vec<Option<usize>> = table.columns.iter().map(position).collect();
    if !table.by_name && found.iter().all(Option::is_none) && table.columns.len() == names.len() {
        return Ok((0..names.len()).map(Some).collect());
    }
    // A name that the table does not have may be a missing column's, spelt otherwise.
    let other = names.iter().find(|name| table.columns.iter().all(|c| !same(name, &c.name)));
    for (column, _) in table.columns.iter().zip(&found).filter(|(_, found)| found.is_none()) {
        let why = match other {
            _ if column.default.is_some() => continue,
            _ if !column.nullable => ", and it is NOT NULL".to_owned(),
            Some(other) => format!("; the file has '{other}', which the table does not"),
            None => continue,
        };
        let (column, table) = (&column.name, &table.name);
        return Err(format!("column '{column}' of table '{table}' is missing from the file{why}"));
    }
    Ok(found)
}

/// The position of a column among the names of a file, in any case. A name without spaces around it takes precedence.
pub fn name_position<'a>(mut names: impl Iterator<Item = &'a String> + Clone, wanted: &str) -> Option<usize> {
    names.clone().position(|name| name.eq_ignore_ascii_case(wanted)).or_else(|| names.position(|name| same(name, wanted)))
}

/// Whether a row is a header for a table: at least half of its cells name columns.
pub fn names_columns(table: &Table, cells: &[String]) -> bool {
    table.count_known(cells) * 2 >= cells.len()
}

/// Where columns of a table are in a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known(Vec<(String, Option<usize>)>);

impl Known {
    /// Where the columns of a table are, which has all of them or some.
    pub fn positions(&self, table: &Table) -> Vec<Option<usize>> {
        let find = |column: &Column| self.0.iter().find(|(name, _)| *name == column.name).and_then(|(_, at)| *at);
        table.columns.iter().map(find).collect()
    }

    /// Whether a column of the file becomes one that is so.
    pub fn is_for(&self, at: usize, table: &Table, is: impl Fn(&Column) -> bool) -> bool {
        table.columns.iter().zip(&self.0).any(|(column, (_, found))| *found == Some(at) && is(column))
    }
}

/// Names are compared without regard to case and to blanks around them.
fn same(name: &str, wanted: &str) -> bool {
    name.eq_ignore_ascii_case(wanted) || name.trim().eq_ignore_ascii_case(wanted)
}

impl Column {
    /// Whether its values are texts or bytes, which a file has as they are.
    pub(crate) fn is_text(&self) -> bool {
        matches!(self.ty, DataType::Utf8View | DataType::Utf8 | DataType::Binary)
    }

    /// The values of rows that do not have the column.
    pub(crate) fn missing(&self, rows: usize) -> ArrayRef {
        let repeated = self.default.as_ref().and_then(|value| take(value, &UInt32Array::from(vec![0; rows]), None).ok());
        repeated.unwrap_or_else(|| new_null_array(&self.ty, rows))
    }
}
