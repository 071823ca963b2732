//! The memory that one row of a function can need, reserved before its kernel runs.
//!
//! Most functions need a bounded multiple of their input. The others, such as `repeat` and `replace`, reserve their result through
//! `budget::grow`. The result builders account for the rows as they accumulate.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, UInt32Type};
use stoa_kernels::elementwise;
use stoa_plan::functions::{Function, HashFunction, JsonFunction, OperatorFunction, PatternFunction, TextFunction};

use crate::{Argument, Result, budget};

/// Rows with fewer bytes of input need no reservation in advance.
const LARGE_ROW: usize = 64 << 10;

/// Reserves memory for the largest row. Returns the size of its input, or 0 if all rows are small.
pub(crate) fn reserve(function: Function, arguments: &[Argument]) -> Result<usize> {
    let arrays = || arguments.iter().map(Argument::array);
    let bytes: usize = arrays().map(longest).sum();
    if bytes < LARGE_ROW {
        return Ok(0);
    }
    let elements = match per_element(function) {
        0 => 0,
        size => size * arrays().map(most_elements).sum::<usize>(),
    };
    let pattern = arguments.get(1).map_or(0, |pattern| longest(pattern.array())) * per_pattern_byte(function);
    budget::reserve(bytes.saturating_mul(per_byte(function)).saturating_add(elements + pattern))?;
    Ok(bytes)
}

/// Bytes of result and scratch space per byte of input.
fn per_byte(function: Function) -> usize {
    use {HashFunction as H, JsonFunction as J, OperatorFunction as O, PatternFunction as P, TextFunction as T};
    match function {
        Function::Text(function) => match function {
            T::Concat | T::Reverse | T::Replace | T::Overlay | T::Insert => 1,
            T::Upper | T::Lower | T::Initcap | T::StripAccents | T::Normalize | T::QuoteLiteral => 3,
            T::Translate | T::RegexpEscape | T::Jaccard | T::Jaro | T::JaroWinkler => 4,
            T::Levenshtein | T::DamerauLevenshtein => 8,
            _ => 0,
        },
        Function::Hash(H::Decode | H::Unhex | H::FromBase64 | H::ToBase64 | H::Encode | H::Hex | H::UrlDecode) => 2,
        Function::Hash(H::UrlEncode) => 3,
        Function::Pattern(P::Substring | P::Extract) => 1,
        // A control character is escaped with six bytes.
        Function::Json(J::Quote | J::ToJson) => 6,
        Function::Pattern(P::All) | Function::Json(J::Split) => 9,
        Function::Json(J::Set | J::Insert | J::Replace | J::Remove | J::Merge | J::Concat) => 3,
        Function::Json(J::Object | J::Unquote | J::Keys | J::Sorted | J::Distinct | J::Histogram | J::Key) => 2,
        Function::Json(J::Array | J::WithoutNulls | J::Normal | J::Overlaps | J::MostFrequent) => 1,
        Function::Operator(O::NumberKey | O::CollationKey | O::CollationFold | O::JsonNumberKey | O::LeftBytes) => 2,
        _ => 0,
    }
}

/// Bytes of scratch space per element of a JSON array or object.
fn per_element(function: Function) -> usize {
    use JsonFunction as J;
    match function {
        Function::Json(J::Sum | J::Average | J::Deviation | J::DotProduct | J::Distance | J::Cosine) => 8,
        Function::Json(J::Reversed | J::Slice | J::Keys | J::Remove | J::Histogram | J::Entropy | J::MostFrequent) => 16,
        Function::Json(J::Sorted | J::Distinct | J::Overlaps | J::Normal | J::Key) => 64,
        _ => 0,
    }
}

/// Bytes of the parsed form per byte of a pattern in the second argument.
fn per_pattern_byte(function: Function) -> usize {
    match function {
        Function::Operator(OperatorFunction::NumberAsText) | Function::Text(TextFunction::Translate) => 16,
        _ => 0,
    }
}

/// The length of the longest string or binary value.
pub(crate) fn longest(array: &ArrayRef) -> usize {
    match array.data_type() {
        DataType::Utf8View if array.as_string_view().data_buffers().is_empty() => 0,
        DataType::Utf8View => {
            elementwise::fold(array.as_string_view().views(), 0u32, |most, view| most.max(view as u32)) as usize
        }
        DataType::Binary => array.as_binary::<i32>().offsets().lengths().max().unwrap_or(0),
        _ => 0,
    }
}

/// An upper bound for the elements of the longest document.
fn most_elements(array: &ArrayRef) -> usize {
    let longest = array.as_string_view_opt().and_then(|texts| texts.iter().flatten().max_by_key(|text| text.len()));
    longest.map_or(0, |text| memchr::memchr_iter(b',', text.as_bytes()).count())
}

/// The bytes by which a string column grows when each row gets its own copy of a value that rows share.
#[must_use]
pub fn shared_bytes(array: &ArrayRef) -> usize {
    /// Dictionaries with shorter entries on average are not examined row by row.
    const LONG_ENTRY: usize = 1024;
    let dictionary = array.as_dictionary_opt::<UInt32Type>();
    let Some(texts) = dictionary.map_or(array, |coded| coded.values()).as_string_view_opt() else { return 0 };
    let stored: usize = texts.data_buffers().iter().map(Buffer::len).sum();
    let length = |code: u32| texts.views().get(code as usize).map_or(0, |view| *view as u32 as usize);
    let copied = match dictionary {
        Some(coded) if stored > LONG_ENTRY * texts.len() => coded.keys().iter().flatten().map(length).sum(),
        None if stored > LONG_ENTRY => elementwise::fold(texts.views(), 0usize, |sum, view| sum + view as u32 as usize),
        _ => 0,
    };
    copied.saturating_sub(stored)
}
