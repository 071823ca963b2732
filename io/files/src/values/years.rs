//! Strings for a YEAR column. Storage adds the century, but cannot tell `'0'`, which is 2000, from the zero year.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use arrow::datatypes::{DataType, Field};
use stoa_functions::internal::mysql::is_zero_for_2000;

use crate::fitted;
use crate::interchange::native_type;

/// A field of a text file for a YEAR column. Unless it is known to be a string, `0` is the number, as COPY TO writes the zero year.
#[must_use]
pub fn year_text(text: &[u8], is_string: bool) -> &[u8] {
    if (is_string || text.starts_with(b"00")) && std::str::from_utf8(text).is_ok_and(is_zero_for_2000) {
        b"2000".as_slice()
    } else {
        text
    }
}

/// Values for such a column. Only strings change.
#[must_use]
pub fn year_values(field: &Field, values: &ArrayRef) -> ArrayRef {
    if !values.data_type().is_null()
        && native_type(field) == stoa_plan::DataType::Utf8
        && let Ok(texts) = fitted(values, &DataType::Utf8View)
    {
        let years =
            texts.as_string_view().iter().map(|text| if text.is_some_and(is_zero_for_2000) { Some("2000") } else { text });
        return Arc::new(years.collect::<StringViewArray>());
    }
    values.clone()
}
