//! Checking and casting of incoming rows.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray};
use arrow::datatypes::{DataType, Time64MicrosecondType, TimestampMicrosecondType};
use arrow::util::display::array_value_to_string;
use serde::de::IgnoredAny;
use stoa_error::Cause;
use stoa_error::internal::{Place, Problem};
use uuid::Uuid;

use super::cast::{cast, check_digits};
use super::domain::Domain;
use super::{ColumnDef, TableDef};
use crate::values::nested::Parts;
use crate::values::normal::repeated_key;
use crate::{Error, Result};

/// How messages name the rows of a batch.
#[derive(Clone, Copy, Debug)]
pub struct RowNames {
    /// What a row is called where it came from.
    pub unit: &'static str,
    /// The number of the batch's first row.
    pub first: u64,
}

impl RowNames {
    /// The unit of rows that are called so.
    pub const ROWS: &str = "row";
    /// The unit of lines of a text.
    pub const LINES: &str = "line";
}

impl Default for RowNames {
    /// Rows, counted from 1.
    fn default() -> RowNames {
        RowNames { unit: RowNames::ROWS, first: 1 }
    }
}

/// How messages number the rows of a batch.
#[derive(Clone, Copy, Debug)]
pub enum RowNumbers<'a> {
    /// One after the other.
    From(RowNames),
    /// Each row has its own.
    Each(&'a [u32]),
}

impl From<RowNames> for RowNumbers<'_> {
    fn from(names: RowNames) -> Self {
        RowNumbers::From(names)
    }
}

impl<'a> From<&'a [u32]> for RowNumbers<'a> {
    fn from(numbers: &'a [u32]) -> Self {
        RowNumbers::Each(numbers)
    }
}

impl RowNumbers<'_> {
    /// What the rows are called, and the number of the first one.
    pub(crate) fn names(&self) -> RowNames {
        match self {
            RowNumbers::From(names) => *names,
            RowNumbers::Each(numbers) => {
                let names = RowNames::default();
                RowNames { first: numbers.first().map_or(names.first, |number| u64::from(*number)), ..names }
            }
        }
    }

    /// The number of a row.
    pub(crate) fn of(&self, row: usize) -> u64 {
        match self {
            RowNumbers::From(names) => names.first.saturating_add(row as u64),
            RowNumbers::Each(numbers) => numbers.get(row).map_or(0, |number| u64::from(*number)),
        }
    }
}

/// A batch in the table's types, as it would be stored. To be called before rows are distributed to several writers, so that
/// errors name the original row.
///
/// # Errors
/// As [`crate::TableWriter::push`].
pub fn conform(def: &TableDef, batch: &RecordBatch, names: RowNames) -> Result<RecordBatch> {
    let columns = canonical_columns(def, batch, names)?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(def.schema(), columns, &options).map_err(|e| Error::Invalid(e.to_string()))
}

/// The columns of a batch in the table's types.
pub(crate) fn canonical_columns(def: &TableDef, batch: &RecordBatch, names: RowNames) -> Result<Vec<ArrayRef>> {
    canonical_columns_trusting(def, batch, names, &[])
}

/// What the declaration of a column requires of its values, parsed.
#[derive(Clone, Copy)]
pub struct ColumnRules {
    logical: stoa_types::DataType,
    domain: Option<Domain>,
    max_length: Option<usize>,
    second_digits: Option<u32>,
}

impl ColumnRules {
    /// As [`conform_column`], for the column that these are the rules of.
    ///
    /// # Errors
    /// Why some value does not fit.
    pub fn conform(&self, column: &ColumnDef, array: &ArrayRef) -> std::result::Result<ArrayRef, String> {
        let array = cast(array, &column.ty)?;
        if !column.nullable && array.null_count() > 0 {
            return Err(NULL_VIOLATION.into());
        }
        let reason =
            |Violation { path, what, .. }| if path.is_empty() { what } else { format!("{what} at {}{path}", column.name) };
        as_declared(column, self, array).map_err(reason)
    }

    /// Parses the declaration of a column.
    #[must_use]
    pub fn of(column: &ColumnDef) -> ColumnRules {
        ColumnRules {
            logical: column.logical_type(),
            domain: column.domain(),
            max_length: column.max_length(),
            second_digits: column.second_digits(),
        }
    }
}

/// As [`canonical_columns`], without parsing the JSON columns at the ordinals `valid_json`.
pub(crate) fn canonical_columns_trusting(
    def: &TableDef,
    batch: &RecordBatch,
    names: RowNames,
    valid_json: &[usize],
) -> Result<Vec<ArrayRef>> {
    let rules = |(ordinal, column)| match ColumnRules::of(column) {
        own if own.logical.is_json() && valid_json.contains(&ordinal) => {
            ColumnRules { logical: stoa_types::DataType::Utf8, ..own }
        }
        own => own,
    };
    columns_by_rules(def, &Vec::from_iter(def.columns.iter().enumerate().map(rules)), batch, names)
}

/// As [`canonical_columns`], with the rules of each column.
pub(crate) fn columns_by_rules(
    def: &TableDef,
    rules: &[ColumnRules],
    batch: &RecordBatch,
    names: RowNames,
) -> Result<Vec<ArrayRef>> {
    if batch.num_columns() != def.columns.len() {
        let (given, wanted) = (batch.num_columns(), def.columns.len());
        let what = format!("table '{}' has {wanted} columns, but {given} were given", def.name);
        return Err(Error::Known(Cause::ValueCount, what));
    }
    def.columns.iter().zip(rules).zip(batch.columns()).map(|(column, array)| column_by_rules(def, column, array, names)).collect()
}

/// A column in its table's type.
pub(crate) fn canonical_column(def: &TableDef, column: &ColumnDef, array: &ArrayRef, names: RowNames) -> Result<ArrayRef> {
    column_by_rules(def, (column, &ColumnRules::of(column)), array, names)
}

fn column_by_rules(
    def: &TableDef,
    (column, rules): (&ColumnDef, &ColumnRules),
    array: &ArrayRef,
    names: RowNames,
) -> Result<ArrayRef> {
    let refused = |Violation { cause, row, path, what }| {
        let (unit, number) = (names.unit, names.first.saturating_add(row as u64));
        let within = if path.is_empty() { path } else { format!(" at {}{path}", column.name) };
        Error::Known(
            cause,
            Place::table(&def.name).column(&column.name).row(unit, number).message(Problem::Other(&(what + &within))),
        )
    };
    let array = cast(array, &column.ty).map_err(|e| match first_refused(array, &column.ty) {
        Some((row, e)) => {
            let value = array_value_to_string(array, row).unwrap_or_default();
            refused(Violation::new(Cause::of_value(&value, column.ty.is_numeric()), row, e))
        }
        None => Error::Invalid(format!("table '{}', column '{}': {e}", def.name, column.name)),
    })?;
    if !column.nullable && array.null_count() > 0 {
        let row = (0..array.len()).find(|i| array.is_null(*i)).unwrap_or(0);
        return Err(refused(Violation::new(Cause::NullValue, row, NULL_VIOLATION.into())));
    }
    as_declared(column, rules, array).map_err(refused)
}

/// As [`conform`] for one column, for callers that identify the row themselves.
///
/// # Errors
/// Why some value does not fit.
pub fn conform_column(column: &ColumnDef, array: &ArrayRef) -> std::result::Result<ArrayRef, String> {
    ColumnRules::of(column).conform(column, array)
}

const NULL_VIOLATION: &str = "NULL in a NOT NULL column";

/// A value that does not fit its declaration.
struct Violation {
    cause: Cause,
    row: usize,
    /// Where it is within a nested value, such as `[2].name`.
    path: String,
    what: String,
}

impl Violation {
    fn new(cause: Cause, row: usize, what: String) -> Violation {
        Violation { cause, row, path: String::new(), what }
    }
}

/// Checks and normalizes values of the column's Arrow type.
fn as_declared(column: &ColumnDef, rules: &ColumnRules, array: ArrayRef) -> std::result::Result<ArrayRef, Violation> {
    use stoa_types::DataType as Logical;
    let wrong = |row, what| Violation::new(Cause::WrongValue, row, what);
    if column.ty.is_nested() {
        return nested_as_declared(column, &array);
    }
    let array = in_domain(column, rules.domain, array)?;
    if let Some((row, length)) = rules.max_length.and_then(|limit| too_long(&array, limit)) {
        return Err(Violation::new(
            Cause::TooLong,
            row,
            format!("a value of length {length} is too long for {}", column.column_type()),
        ));
    }
    match rules.logical {
        Logical::Enum(labels) if !labels.is_numbered() => {
            let strings = array.as_string_view();
            match strings.iter().position(|text| text.is_some_and(|text| labels.position(text).is_none())) {
                Some(row) => Err(wrong(row, format!("'{}' is not one of {}", strings.value(row), column.column_type()))),
                None => Ok(array),
            }
        }
        Logical::Uuid => uuids(&array).map_err(|(row, text)| wrong(row, format!("'{text}' is not a valid UUID"))),
        ty if ty.is_json() => no_json(&array).map_or(Ok(array), |(row, what)| Err(wrong(row, format!("invalid JSON: {what}")))),
        _ => Ok(rules.second_digits.map(|digits| rounded(&array, digits)).unwrap_or(array)),
    }
}

fn in_domain(column: &ColumnDef, domain: Option<Domain>, array: ArrayRef) -> std::result::Result<ArrayRef, Violation> {
    let Some(domain) = domain else { return Ok(array) };
    domain.apply(Arc::clone(&array)).map_err(|row| {
        let (value, ty) = (array_value_to_string(&array, row).unwrap_or_default(), column.column_type());
        match &column.ty {
            DataType::UInt64 => Violation::new(Cause::TooLong, row, format!("{value} is too long for {ty}")),
            own if own.is_numeric() => Violation::new(Cause::OutOfRange, row, format!("{value} is out of range for {ty}")),
            _ => Violation::new(Cause::WrongValue, row, format!("'{value:.100}' is not a valid {ty}")),
        }
    })
}

fn nested_as_declared(column: &ColumnDef, array: &ArrayRef) -> std::result::Result<ArrayRef, Violation> {
    let invalid = |error: Error| Violation::new(Cause::WrongValue, 0, error.to_string());
    let Parts { offsets, children } = Parts::of(array).map_err(invalid)?;
    if let Some((expected, offsets)) = column.list_length().zip(offsets.as_ref())
        && let Some((row, length)) =
            offsets.lengths().enumerate().find(|(row, length)| *length != expected && array.is_valid(*row))
    {
        return Err(Violation::new(
            Cause::WrongValue,
            row,
            format!("a list of length {length} does not fit {}", column.column_type()),
        ));
    }
    let in_parent = |child: &ColumnDef, inner: Violation| match &offsets {
        Some(offsets) => {
            let row = offsets.partition_point(|start| *start as usize <= inner.row) - 1;
            Violation { row, path: format!("[{}]{}", inner.row - offsets[row] as usize + 1, inner.path), ..inner }
        }
        None => Violation { path: format!(".{}{}", child.name, inner.path), ..inner },
    };
    let checked = |(child, values): (ColumnDef, ArrayRef)| {
        match check_digits(&values).err().and_then(|_| first_refused(&values, &child.ty)) {
            Some((row, what)) => Err(Violation::new(Cause::WrongValue, row, what)),
            None => as_declared(&child, &ColumnRules::of(&child), values),
        }
        .map_err(|inner| in_parent(&child, inner))
    };
    let keys = |children: &[ArrayRef]| array.as_map_opt().map(|_| children[0].as_struct().column(0).clone());
    let given = keys(&children);
    let children: Vec<_> = column.children().into_iter().zip(children).map(checked).collect::<std::result::Result<_, _>>()?;
    // Rounding can make the keys of a map equal.
    if let (Some(given), Some(keys), Some(offsets)) = (given, keys(&children), &offsets)
        && !Arc::ptr_eq(&given, &keys)
        && let Some(row) = repeated_key(offsets, &keys).map_err(invalid)?
    {
        return Err(Violation::new(Cause::WrongValue, row, format!("duplicate map key in {}", column.column_type())));
    }
    Parts { offsets, children }.assemble(&column.ty, array.nulls().cloned()).map_err(invalid)
}

/// UUIDs in lower case with hyphens, or the first string that is none.
fn uuids(array: &ArrayRef) -> std::result::Result<ArrayRef, (usize, String)> {
    let Some(strings) = array.as_string_view_opt() else { return Ok(array.clone()) };
    let mut buffer = Uuid::encode_buffer();
    let mut is_kept = true;
    let mut all = Vec::with_capacity(strings.len());
    for (row, text) in strings.iter().enumerate() {
        let uuid = match text.map(|text| Uuid::try_parse(text.trim())) {
            Some(Err(_)) => return Err((row, text.unwrap_or_default().to_owned())),
            Some(Ok(uuid)) => Some(uuid),
            None => None,
        };
        is_kept &= uuid.is_none_or(|uuid| text == Some(uuid.hyphenated().encode_lower(&mut buffer)));
        all.push(uuid);
    }
    if is_kept {
        return Ok(array.clone());
    }
    Ok(Arc::new(all.into_iter().map(|uuid| uuid.map(|uuid| uuid.hyphenated().to_string())).collect::<StringViewArray>()))
}

/// The first string that is no JSON, and what is wrong with it.
fn no_json(array: &ArrayRef) -> Option<(usize, serde_json::Error)> {
    let strings = array.as_string_view_opt()?;
    let error = |row| serde_json::from_str::<IgnoredAny>(strings.value(row)).err().map(|error| (row, error));
    (0..strings.len()).filter(|row| strings.is_valid(*row) && !stoa_json::is_valid(strings.value(*row))).find_map(error)
}

const DAY: i64 = 86_400_000_000;

/// TIMESTAMPs or TIMEs, rounded half up to `digits` digits of a second.
fn rounded(array: &ArrayRef, digits: u32) -> ArrayRef {
    let unit = 10i64.pow(6 - digits);
    let round = |micros: i64| micros.saturating_add(unit / 2).div_euclid(unit) * unit;
    if let Some(times) = array.as_primitive_opt::<Time64MicrosecondType>() {
        return Arc::new(times.unary::<_, Time64MicrosecondType>(|micros| match micros {
            // A time of day stays one.
            0..DAY => round(micros).min(DAY - unit),
            _ => micros.signum() * round(micros.saturating_abs()),
        }));
    }
    // Clients use the last microsecond of the year 9999 for "never", and cannot read a later year.
    let year_10000 = 2_932_897 * DAY;
    let bounded = |micros: i64| if micros < year_10000 { round(micros).min(year_10000 - unit) } else { round(micros) };
    Arc::new(array.as_primitive::<TimestampMicrosecondType>().unary::<_, TimestampMicrosecondType>(bounded))
}

/// The first row that cannot be cast, by bisection, and why; `None` if no row can, for the type's sake.
fn first_refused(array: &ArrayRef, ty: &DataType) -> Option<(usize, String)> {
    if cast(&array.slice(0, 0), ty).is_err() {
        return None;
    }
    // Rows before `fits` can be cast, some row before `end` cannot.
    let (mut fits, mut end) = (0, array.len());
    while end - fits > 1 {
        let middle = fits + (end - fits) / 2;
        if cast(&array.slice(fits, middle - fits), ty).is_ok() { fits = middle } else { end = middle }
    }
    let row = array.slice(fits, end - fits);
    cast(&row, ty).err().map(|error| (fits, error))
}

/// The first value longer than `limit`, and its length: characters of a string, bytes of a binary value.
fn too_long(array: &ArrayRef, limit: usize) -> Option<(usize, usize)> {
    if let Some(strings) = array.as_string_view_opt() {
        // No string has more characters than bytes, so that few are counted.
        let mut long = strings.lengths().enumerate().filter(|(row, bytes)| *bytes as usize > limit && strings.is_valid(*row));
        return long.find_map(|(row, _)| Some((row, strings.value(row).chars().count())).filter(|(_, n)| *n > limit));
    }
    let bytes = array.as_binary_opt::<i32>()?;
    (0..bytes.len()).filter(|row| bytes.is_valid(*row)).map(|row| (row, bytes.value(row).len())).find(|(_, n)| *n > limit)
}
