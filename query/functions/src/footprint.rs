//! The memory that one row of a function can need, reserved before its kernel runs.
//!
//! Most functions need a bounded multiple of their input. The others, such as `repeat` and `replace`, reserve their result through
//! `budget::grow`. The result builders account for the rows as they accumulate.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, ListArray};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, UInt32Type};
use stoa_kernels::elementwise;
use stoa_plan::functions::{
    Function, HashFunction, JsonFunction, NestedFunction, OperatorFunction, PatternFunction, TextFunction,
};

use crate::{Argument, Result, budget};

/// Rows with fewer bytes of input need no reservation in advance.
const LARGE_ROW: usize = 64 << 10;

/// Reserves memory for the largest row. Returns the size of its input, or 0 if all rows are small.
pub(crate) fn reserve(function: Function, arguments: &[Argument]) -> Result<usize> {
    let arrays = || arguments.iter().map(Argument::array);
    let bytes: usize = arrays().map(longest).sum();
    if let Function::Nested(function) = function {
        let elements: usize = arrays().map(longest_list).sum();
        budget::reserve(elements * per_list_element(function))?;
        return Ok(if bytes + elements < LARGE_ROW { 0 } else { bytes + elements });
    }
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
        Function::MySql(_) => 2,
        Function::Hash(H::UrlEncode) => 3,
        Function::Pattern(P::Substring | P::Extract) => 1,
        // A control character is escaped with six bytes.
        Function::Json(J::Quote | J::ToJson) => 6,
        Function::Pattern(P::All) | Function::Json(J::Split) => 9,
        Function::Json(J::Set | J::Insert | J::Replace | J::Remove | J::Merge | J::Concat) => 3,
        Function::Json(J::Format | J::MergePreserve | J::ArrayAppend | J::ArrayInsert | J::DeleteKey) => 3,
        Function::Json(J::SetJson | J::SetString | J::SetDouble | J::PushJson | J::PushString | J::PushDouble) => 3,
        Function::Operator(O::ConcatMembers | O::JsonMinus) => 3,
        Function::Json(J::Object | J::Unquote | J::Keys | J::Key) => 2,
        Function::Json(J::Array | J::WithoutNulls | J::Normal | J::Overlaps) => 1,
        Function::Operator(O::NumberKey | O::CollationKey | O::CollationFold | O::JsonNumberKey | O::LeftBytes) => 2,
        _ => 0,
    }
}

/// Bytes of scratch space per element of a JSON array or object.
fn per_element(function: Function) -> usize {
    use JsonFunction as J;
    match function {
        Function::Json(J::Keys | J::Remove) | Function::Operator(OperatorFunction::JsonMinus) => 16,
        Function::Json(J::Overlaps | J::Normal | J::Key | J::Format | J::Search | J::MergePreserve | J::DeleteKey) => 64,
        _ => 0,
    }
}

/// Bytes of scratch space per element of a list or map. Keys and results are reserved when they are built.
fn per_list_element(function: NestedFunction) -> usize {
    use NestedFunction as N;
    match function {
        N::ListMedian | N::ListMad | N::ListProduct | N::ListVarSamp | N::ListVarPop | N::ListStddevSamp | N::ListStddevPop => 8,
        N::ListSort | N::ListGradeUp | N::ListMode | N::ListEntropy | N::ListHistogram | N::ListTopK => 48,
        N::ListDistinct | N::ListUnique | N::ListHasAny | N::ListHasAll | N::ListIntersect | N::ListExcept => 32,
        N::MapFromLists | N::MapFromEntries | N::MapConcat => 36,
        _ => 0,
    }
}

/// The length of the longest list or map, or 0 if all of them together are small.
fn longest_list(array: &ArrayRef) -> usize {
    match array.as_list_opt::<i32>().map(ListArray::offsets).or_else(|| Some(array.as_map_opt()?.offsets())) {
        Some(offsets) if (offsets[array.len()] - offsets[0]) as usize >= LARGE_ROW => offsets.lengths().max().unwrap_or(0),
        _ => 0,
    }
}

/// The bytes that a copy of one value takes, if all values of the type take the same. Strings share their bytes.
pub(crate) fn fixed_width(ty: &DataType) -> Option<usize> {
    match ty {
        DataType::Binary | DataType::List(_) | DataType::Map(..) | DataType::FixedSizeList(..) => None,
        DataType::Utf8View => Some(size_of::<u128>()),
        DataType::Struct(fields) => fields.iter().map(|field| fixed_width(field.data_type())).sum(),
        other => Some(other.primitive_width().unwrap_or(1)),
    }
}

/// The bytes that a copy of some rows takes, including their elements.
#[must_use]
pub fn copied_bytes(array: &dyn Array, rows: Range<usize>) -> usize {
    let inner = |offsets: &[i32]| offsets[rows.start] as usize..offsets[rows.end] as usize;
    let offsets = rows.len() * size_of::<i32>();
    match array.data_type() {
        DataType::Binary => offsets + inner(array.as_binary::<i32>().offsets()).len(),
        DataType::List(_) => offsets + copied_bytes(array.as_list::<i32>().values(), inner(array.as_list::<i32>().offsets())),
        DataType::Map(..) => offsets + copied_bytes(array.as_map().entries(), inner(array.as_map().offsets())),
        DataType::FixedSizeList(_, size) => rows.len() * *size as usize * size_of::<f32>(),
        DataType::Struct(_) => array.as_struct().columns().iter().map(|column| copied_bytes(column, rows.clone())).sum(),
        other => rows.len() * fixed_width(other).unwrap_or(1),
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
