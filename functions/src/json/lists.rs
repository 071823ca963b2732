//! Arrays of single values: texts in parts and together again, places of values.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use stoa_plan::functions::JsonFunction;

use super::order;
use super::scan::{Kind, Value, quote};
use super::valid::special;
use crate::Result;
use crate::arguments::Arguments;
use crate::digits::Number;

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
            out.push_str(if is_first { "" } else { separators.at(row) });
            is_first = false;
            match (nulls.filter(|_| is_null), element.string()) {
                (Some(nulls), _) => out.push_str(nulls.at(row)),
                (None, Some(text)) => out.push_str(&text),
                (None, None) => out.push_str(element.text()),
            }
        }
        Ok(())
    })
}

pub(super) fn position(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values, mut number) = (arguments.texts(0), arguments.texts(1), Number::default());
    let (mut wanted, mut own) = (String::new(), String::new());
    arguments.compute_some::<Int64Type>(|row| {
        wanted.clear();
        order::normal(Value::of(values.at(row)), &mut number, &mut wanted);
        let place = Value::of(arrays.at(row)).elements().position(|element| {
            own.clear();
            order::normal(element, &mut number, &mut own);
            own == wanted
        });
        Ok(place.map(|place| place as i64 + 1))
    })
}

/// Writes an array of documents.
fn write<'a>(elements: impl IntoIterator<Item = &'a str>, out: &mut String) {
    out.push('[');
    for (at, element) in elements.into_iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        out.push_str(element);
    }
    out.push(']');
}

/// An array with its elements in another order, or each of them once.
pub(super) fn arranged(function: JsonFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, mut number) = (arguments.texts(0), Number::default());
    let mut key = |element: Value<'_>| {
        let mut key = vec![u8::from(element.kind() == Kind::Null)];
        order::key(element, &mut number, &mut key);
        key
    };
    arguments.write_texts(|row, out| {
        let elements = Value::of(arrays.at(row)).elements();
        if function == JsonFunction::Reversed {
            let mut elements: Vec<&str> = elements.map(Value::text).collect();
            elements.reverse();
            write(elements, out);
            return Ok(());
        }
        let mut elements: Vec<(Vec<u8>, &str)> = elements.map(|element| (key(element), element.text())).collect();
        if function == JsonFunction::Sorted {
            elements.sort_by(|(a, _), (b, _)| a.cmp(b));
        } else {
            let mut seen = std::collections::HashSet::new();
            elements.retain(|(key, _)| seen.insert(key.clone()));
        }
        write(elements.into_iter().map(|(_, text)| text), out);
        Ok(())
    })
}

/// The elements from a place up to another, both counted from 1, or from the end below 0.
pub(super) fn slice(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, first) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    let last = (arguments.len() > 2).then(|| arguments.values::<Int64Type>(2));
    arguments.write_texts(|row, out| {
        let elements: Vec<&str> = Value::of(arrays.at(row)).elements().map(Value::text).collect();
        let count = elements.len() as i64;
        let place = |place: i64| if place < 0 { count.saturating_add(place).saturating_add(1) } else { place };
        let from = place(first.at(row)).clamp(1, count + 1);
        let to = last.map_or(count, |last| place(last.at(row))).clamp(from - 1, count);
        write(elements[from as usize - 1..to as usize].iter().copied(), out);
        Ok(())
    })
}

/// The array without the elements that equal a value, or with another one in their place.
pub(super) fn exchange(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (arrays, values, mut number) = (arguments.texts(0), arguments.texts(1), Number::default());
    let new = (arguments.len() > 2).then(|| arguments.texts(2));
    let (mut wanted, mut own) = (String::new(), String::new());
    arguments.write_texts(|row, out| {
        wanted.clear();
        order::normal(Value::of(values.at(row)), &mut number, &mut wanted);
        let kept = Value::of(arrays.at(row)).elements().filter_map(|element| {
            own.clear();
            order::normal(element, &mut number, &mut own);
            if own == wanted { new.map(|new| new.at(row)) } else { Some(element.text()) }
        });
        write(kept, out);
        Ok(())
    })
}

/// Whether an object has a key, or an array a string.
pub(super) fn has_key(document: Value<'_>, key: &str) -> bool {
    let is = |value: Value<'_>| value.kind() == Kind::String && value.string().is_some_and(|text| text == key);
    match document.kind() {
        Kind::Object => document.member(key).is_some(),
        Kind::Array => document.elements().any(is),
        _ => is(document),
    }
}
