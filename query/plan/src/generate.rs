//! Set-returning functions.

use crate::{DataType, Expr, Field, Plan};

/// Calls a set-returning function for each row of the input. Output columns: the input's, the value, its number.
#[derive(Clone, Debug, PartialEq)]
pub struct Generate {
    /// Input.
    pub input: Plan,
    /// Function.
    pub function: TableFunction,
    /// Its arguments, over the columns of the input.
    pub args: Vec<Expr>,
    /// The value.
    pub field: Field,
    /// The number of the value among those of its row, from 1.
    pub ordinality: Option<Field>,
    /// Whether a row for which the function gives nothing stays, with NULLs beside it.
    pub outer: bool,
}

/// The set-returning functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TableFunction {
    /// From the first argument to the second by steps of the third: BIGINTs, or two TIMESTAMPs and an INTERVAL. A fourth
    /// argument names a time zone: the TIMESTAMPs are then in UTC, and months and days follow the calendar of that zone.
    Series,
    /// As [`TableFunction::Series`], without the second argument itself.
    Range,
    /// Its arguments.
    Elements,
    /// PostgreSQL's `string_to_table`: nothing of an empty text, the characters for a separator that is NULL.
    StringToTable,
    /// DuckDB's `string_split`: an empty text of an empty text, the characters for an empty separator.
    StringSplit,
    /// A text between the matches of a regular expression, with flags.
    RegexpSplitToTable,
    /// The elements of an array of JSON.
    JsonElements,
    /// Of an object of JSON, arrays `[key, value]`.
    JsonEntries,
    /// The elements of a list or vector, or the entries of a map. Several arguments give a struct with one field each, which is NULL
    /// after the argument's last element.
    Unnest,
}

impl Generate {
    /// The type of the values that [`TableFunction::Unnest`] returns for one argument.
    #[must_use]
    pub fn unnested_type(argument: DataType) -> Option<DataType> {
        let DataType::Map(map) = argument else { return argument.element() };
        DataType::structure(vec![("key".to_owned(), map.key()), ("value".to_owned(), map.value())]).ok()
    }

    /// The columns that it adds.
    pub fn defines(&self) -> impl Iterator<Item = &Field> {
        std::iter::once(&self.field).chain(&self.ordinality)
    }
}
