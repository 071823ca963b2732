//! Cast errors that locate a value within a nested value.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType as Arrow;
use arrow::error::ArrowError;

use crate::flattened::row_of;

/// Characters of a value that an error shows.
const SHOWN: usize = 60;

pub(super) type Converted<T = ArrayRef> = Result<T, Mismatch>;

/// Why a cast failed.
pub(super) enum Mismatch {
    /// A value at `path` within `row` of the current level does not fit.
    Value { row: usize, path: String, message: String },
    /// No single value is to blame.
    Other(ArrowError),
}

impl From<ArrowError> for Mismatch {
    fn from(error: ArrowError) -> Mismatch {
        Mismatch::Other(error)
    }
}

impl Mismatch {
    pub(super) fn new(row: usize, message: String) -> Mismatch {
        Mismatch::Value { row, path: String::new(), message }
    }

    /// Moves up one level. `parent` maps a position to its row there and the step that leads to it.
    fn within(mut self, parent: impl FnOnce(usize) -> (usize, String)) -> Mismatch {
        if let Mismatch::Value { row, path, .. } = &mut self {
            let step;
            (*row, step) = parent(*row);
            path.insert_str(0, &step);
        }
        self
    }

    pub(super) fn in_field(self, name: &str) -> Mismatch {
        self.within(|row| (row, format!(".{name}")))
    }

    pub(super) fn in_list(self, offsets: &[i32]) -> Mismatch {
        self.within(|element| {
            let row = row_of(offsets, element);
            (row, format!("[{}]", element - offsets[row] as usize + 1))
        })
    }

    pub(super) fn in_map(self, offsets: &[i32], keys: &ArrayRef) -> Mismatch {
        self.within(|entry| (row_of(offsets, entry), format!("[{}]", value_text(keys, entry))))
    }

    pub(super) fn into_error(self, column: Option<&str>) -> (Option<usize>, ArrowError) {
        match self {
            Mismatch::Other(error) => (None, error),
            Mismatch::Value { row, path, message } => {
                let path = if path.is_empty() { path } else { format!(" at {}{path}", column.unwrap_or_default()) };
                let column = column.map(|name| format!("column '{name}': ")).unwrap_or_default();
                (Some(row), ArrowError::CastError(format!("{column}{message}{path}")))
            }
        }
    }
}

/// The beginning of a text, in quotes.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("'{}...'", &text[..end]),
        None => format!("'{text}'"),
    }
}

/// A value as an error shows it.
pub(super) fn value_text(array: &ArrayRef, row: usize) -> String {
    let text = crate::cast(&array.slice(row, 1), &Arrow::Utf8View, true).ok().filter(|text| text.is_valid(0));
    match text.as_ref().map(|text| text.as_string_view().value(0)) {
        Some(number) if array.data_type().is_numeric() => number.to_owned(),
        Some(text) => excerpt(text),
        None => "a value".to_owned(),
    }
}
