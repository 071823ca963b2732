//! Functions that read or write the text of a JSON array in one pass. Plans of earlier releases call them too.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray};
use arrow::datatypes::Int64Type;
use memchr::memmem::Finder;
use stoa_json::special;

use super::scan::{Kind, Value, member_of, quote};
use super::{elements_of, json_at, order};
use crate::arguments::Arguments;
use crate::{Result, budget, refused};

/// The most numbers of a series that becomes an array.
const LONGEST_SERIES: i128 = 10_000_000;
/// Room for an integer and the punctuation around it.
const NUMBER_BYTES: usize = 32;

/// Appends an array of texts, of which some may be null.
pub(crate) fn write_array<'a>(elements: impl Iterator<Item = Option<&'a str>>, out: &mut String) {
    out.push('[');
    for (at, element) in elements.enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        match element {
            Some(text) => quote(text, out),
            None => out.push_str("null"),
        }
    }
    out.push(']');
}

/// As PostgreSQL's `string_to_array`: an empty text has no parts, and nothing is between the letters of one.
pub(super) fn split(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, separators) = (arguments.texts(0), arguments.texts(1));
    arguments.write_texts(|row, out| {
        match (texts.at(row), separators.at(row)) {
            ("", _) => out.push_str("[]"),
            (text, "") => write_array(std::iter::once(Some(text)), out),
            // Where nothing has to be escaped, quotes take the place of the separators.
            (text, separator) if let (&[byte], true) = (separator.as_bytes(), special(text.as_bytes(), 0) == text.len()) => {
                out.push_str("[\"");
                let mut start = 0;
                for end in memchr::memchr_iter(byte, text.as_bytes()) {
                    out.push_str(&text[start..end]);
                    out.push_str("\",\"");
                    start = end + 1;
                }
                out.push_str(&text[start..]);
                out.push_str("\"]");
            }
            (text, separator) => write_array(text.split(separator).map(Some), out),
        }
        Ok(())
    })
}

pub(super) fn join(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, separators) = (arguments.texts(0), arguments.texts(1));
    let nulls = (arguments.len() > 2).then(|| arguments.texts(2));
    arguments.write_texts(|row, out| {
        let mut is_first = true;
        for element in Value::of(arrays.at(row)).elements() {
            let is_null = element.kind() == Kind::Null;
            if is_null && nulls.is_none() {
                continue;
            }
            budget::push(out, if is_first { "" } else { separators.at(row) })?;
            is_first = false;
            match (nulls.filter(|_| is_null), element.string()) {
                (Some(nulls), _) => budget::push(out, nulls.at(row))?,
                (None, Some(text)) => budget::push(out, &text)?,
                (None, None) => budget::push(out, element.text())?,
            }
        }
        Ok(())
    })
}

pub(super) fn position(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values) = (arguments.texts(0), arguments.texts(1));
    arguments.compute_some::<Int64Type>(|row| {
        let place = Value::of(arrays.at(row)).elements().position(order::equals(Value::of(values.at(row))));
        Ok(place.map(|place| place as i64 + 1))
    })
}

/// A single value is an array of itself.
pub(crate) fn has_element(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values, unknown) = (arguments.texts(0), arguments.texts(1), arguments.values::<Int64Type>(2));
    let is_constant = !arguments.is_column(1) && arguments.rows > 0 && arguments.is_present(1, 0);
    let wanted = is_constant.then(|| values.at(0).trim_ascii()).filter(|text| text.starts_with('"') && !text.contains('\\'));
    let (wanted, null) = (wanted.map(Finder::new), Finder::new("null"));
    // Without escapes a string has one text.
    let lacks = |array: &[u8], row: usize| {
        wanted.as_ref().is_some_and(|wanted| wanted.find(array).is_none())
            && memchr::memchr(b'\\', array).is_none()
            && (unknown.at(row) == 0 || null.find(array).is_none())
    };
    let has = |row: usize| {
        if lacks(arrays.at(row).as_bytes(), row) {
            return Some(false);
        }
        let (array, mut is_wanted) = (Value::of(arrays.at(row)), order::equals(Value::of(values.at(row))));
        if array.kind() != Kind::Array {
            return Some(is_wanted(array));
        }
        let mut has_null = false;
        let found = array.elements().inspect(|element| has_null |= element.kind() == Kind::Null).any(is_wanted);
        (found || !has_null || unknown.at(row) == 0).then_some(found)
    };
    Ok(Arc::new((0..arguments.rows).map(|row| arguments.is_valid(row).then(|| has(row))?).collect::<BooleanArray>()))
}

/// Writes an array of documents.
pub(super) fn write<'a>(elements: impl IntoIterator<Item = &'a str>, out: &mut String) -> Result<()> {
    budget::push(out, "[")?;
    for (at, element) in elements.into_iter().enumerate() {
        budget::push(out, if at > 0 { "," } else { "" })?;
        budget::push(out, element)?;
    }
    budget::push(out, "]")
}

/// The array without the elements that equal a value, or with another one in their place.
pub(super) fn exchange(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values) = (arguments.texts(0), arguments.texts(1));
    let new = (arguments.len() > 2).then(|| arguments.texts(2));
    arguments.write_texts(|row, out| {
        let mut is_wanted = order::equals(Value::of(values.at(row)));
        let kept = Value::of(arrays.at(row))
            .elements()
            .filter_map(|element| if is_wanted(element) { new.map(|new| new.at(row)) } else { Some(element.text()) });
        write(kept, out)
    })
}

/// The elements of several arrays, place by place: as arrays, or as `objects` without the keys of arrays that have ended.
pub(crate) fn zipped(arguments: &Arguments<'_>, objects: bool) -> Result<ArrayRef> {
    let (mut arrays, mut elements) = (Vec::new(), Vec::new());
    arguments.write_texts(|row, out| {
        arrays.clear();
        for at in 0..arguments.len() {
            arrays.push(elements_of(json_at(arguments, at, row))?);
        }
        out.push('[');
        for place in 0usize.. {
            elements.clear();
            elements.extend(arrays.iter_mut().map(|array| array.next().map(Value::text)));
            if elements.iter().all(Option::is_none) {
                break;
            }
            budget::push(out, if place > 0 { "," } else { "" })?;
            if !objects {
                write(elements.iter().map(|element| element.unwrap_or("null")), out)?;
                continue;
            }
            let present = elements.iter().enumerate().filter_map(|(key, element)| Some((key, (*element)?)));
            for (at, (key, element)) in present.enumerate() {
                budget::grow(out, element.len() + NUMBER_BYTES)?;
                // Writing to a text does not fail.
                let _ = write!(out, "{}\"{key}\":{element}", if at > 0 { ',' } else { '{' });
            }
            out.push('}');
        }
        out.push(']');
        Ok(())
    })
}

pub(crate) fn series(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let numbers = [0, 1, 2, 3].map(|at| arguments.values::<Int64Type>(at));
    arguments.write_texts(|row, out| {
        let [first, last, step, closed] = numbers.map(|numbers| i128::from(numbers.at(row)));
        if step == 0 {
            return refused("the step of a series cannot be 0");
        }
        let span = (last - first) * step.signum() - i128::from(closed == 0);
        let count = if span < 0 { 0 } else { span / step.abs() + 1 };
        if count > LONGEST_SERIES {
            return refused(format!(
                "a series combined with other set-returning functions is limited to {LONGEST_SERIES} values"
            ));
        }
        out.push('[');
        for at in 0..count {
            budget::grow(out, NUMBER_BYTES)?;
            // Writing to a text does not fail.
            let _ = write!(out, "{}{}", if at > 0 { "," } else { "" }, first + at * step);
        }
        out.push(']');
        Ok(())
    })
}

/// Whether an object has a key, or an array a string.
pub(super) fn has_key(document: Value<'_>, key: &str) -> bool {
    let is = |value: Value<'_>| value.kind() == Kind::String && value.string().is_some_and(|text| text == key);
    match document.kind() {
        Kind::Object => member_of(document, key).is_some(),
        Kind::Array => document.elements().any(is),
        _ => is(document),
    }
}
