//! Functions of JSON, which is a text that is known to be valid.

mod as_lists;
mod depth;
mod edit;
mod key_paths;
mod lists;
mod modify;
mod mysql;
pub(crate) mod operators;
mod order;
mod path;
mod scan;
mod search;
pub(crate) mod table;
mod unparsed;

use std::ops::Range;

use arrow::array::{Array, ArrayRef, BooleanArray};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use serde::de::IgnoredAny;
use stoa_error::Cause;
use stoa_plan::functions::{JsonFunction, NestedFunction};

use crate::arguments::{Argument, Arguments};
use crate::digits::Number;
pub use crate::digits::number_of_key;
use crate::results::Made;
use crate::{Result, cast, overflow, refused, refused_for};
pub(crate) use as_lists::extreme_element;
pub(crate) use depth::check_depth;
use edit::Put;
pub(crate) use lists::{has_element, series, write_array, zipped};
use path::Path;
pub use path::{PathStep, check_path, path_steps};
use scan::Elements;
pub(crate) use scan::{Kind, Value, quote};
pub use unparsed::parse_and_extract;

/// Characters of a text that an error shows.
const SHOWN: usize = 60;

pub(crate) fn evaluate(function: JsonFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let document = |at: usize, row: usize| Value::of(arguments.texts(at).at(row));
    match function {
        JsonFunction::Parse => validate(arguments).and_then(|()| Ok(arguments.expanded()?.swap_remove(0))),
        JsonFunction::ToJson => to_json(arguments),
        JsonFunction::Extract | JsonFunction::Part | JsonFunction::ExtractText => extract(function, arguments),
        JsonFunction::ExtractInteger => integers(arguments),
        JsonFunction::ExtractDouble => doubles(arguments),
        JsonFunction::Exists | JsonFunction::ContainsPath => exists(arguments, function == JsonFunction::ContainsPath),
        JsonFunction::Contains => contains(arguments),
        JsonFunction::Type | JsonFunction::TypeOf => types(arguments, function == JsonFunction::Type),
        JsonFunction::Valid => arguments.test(|row| Ok(check(arguments.texts(0).at(row)).is_ok())),
        JsonFunction::Length => length(arguments),
        JsonFunction::Keys => keys(arguments),
        JsonFunction::Unquote => unquote(arguments),
        JsonFunction::Quote => {
            let texts = arguments.texts(0);
            written(arguments, |row, out| quote(texts.at(row), out))
        }
        JsonFunction::Array => array(arguments),
        JsonFunction::Object => object(arguments),
        JsonFunction::Set => modify::put(arguments, Put { add: true, replace: true }),
        JsonFunction::Insert => modify::put(arguments, Put { add: true, replace: false }),
        JsonFunction::Replace => modify::put(arguments, Put { add: false, replace: true }),
        JsonFunction::ArrayAppend => modify::at_paths(arguments, |json, path, value| Ok(mysql::array_append(json, path, value))),
        JsonFunction::ArrayInsert => modify::at_paths(arguments, mysql::array_insert),
        JsonFunction::Remove => modify::remove(arguments),
        JsonFunction::Merge => modify::merge(arguments, |target, patch, out| edit::merge(Some(target), patch, out)),
        JsonFunction::MergePreserve => modify::merge(arguments, mysql::merge_preserve),
        JsonFunction::Format => rewritten(arguments, mysql::format),
        JsonFunction::Depth => arguments.compute_some::<Int64Type>(|row| Ok(Some(mysql::depth(document(0, row))))),
        JsonFunction::Search => search::search(arguments),
        JsonFunction::GetType => rewritten(arguments, key_paths::type_name),
        JsonFunction::DeleteKey => key_paths::delete(arguments),
        JsonFunction::SetJson | JsonFunction::SetString | JsonFunction::SetDouble => key_paths::set(arguments),
        JsonFunction::PushJson | JsonFunction::PushString | JsonFunction::PushDouble => key_paths::push(arguments),
        JsonFunction::HasJson | JsonFunction::HasString | JsonFunction::HasDouble => key_paths::contains(arguments),
        JsonFunction::Concat => operators::concat(arguments),
        JsonFunction::Split => lists::split(arguments),
        JsonFunction::Join => lists::join(arguments),
        JsonFunction::Position => lists::position(arguments),
        JsonFunction::Without | JsonFunction::Exchange => lists::exchange(arguments),
        JsonFunction::Zip => zipped(arguments, false),
        JsonFunction::Sorted => as_lists::evaluate(NestedFunction::ListSort, arguments),
        JsonFunction::Distinct => as_lists::evaluate(NestedFunction::ListDistinct, arguments),
        JsonFunction::Reversed => as_lists::evaluate(NestedFunction::ListReverse, arguments),
        JsonFunction::Slice => as_lists::evaluate(NestedFunction::ListSlice, arguments),
        JsonFunction::Sum => as_lists::evaluate(NestedFunction::ListSum, arguments),
        JsonFunction::Average => as_lists::evaluate(NestedFunction::ListAverage, arguments),
        JsonFunction::Deviation => as_lists::evaluate(NestedFunction::ListMad, arguments),
        JsonFunction::Histogram => as_lists::evaluate(NestedFunction::ListHistogram, arguments),
        JsonFunction::Entropy => as_lists::evaluate(NestedFunction::ListEntropy, arguments),
        JsonFunction::MostFrequent => as_lists::evaluate(NestedFunction::ListTopK, arguments),
        JsonFunction::DotProduct => as_lists::evaluate(NestedFunction::DotProduct, arguments),
        JsonFunction::Distance => as_lists::evaluate(NestedFunction::Distance, arguments),
        JsonFunction::Cosine => as_lists::evaluate(NestedFunction::CosineSimilarity, arguments),
        JsonFunction::Overlaps => arguments.test(|row| Ok(order::overlaps(document(0, row), document(1, row)))),
        JsonFunction::HasKey => arguments.test(|row| Ok(lists::has_key(document(0, row), arguments.texts(1).at(row)))),
        JsonFunction::WithoutNulls => rewritten(arguments, edit::without_nulls),
        JsonFunction::Pretty => arguments.write_texts(|row, out| edit::pretty(Value::of(arguments.texts(0).at(row)), 0, out)),
        JsonFunction::Normal => {
            let mut number = Number::default();
            rewritten(arguments, |value, out| stoa_json::internal::normal(value, &mut number, out))
        }
        JsonFunction::Key => sort_keys(arguments),
    }
}

fn sort_keys(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut number) = (arguments.texts(0), Number::default());
    arguments.write_bytes(|row, out| {
        order::key(Value::of(texts.at(row)), &mut number, out);
        Ok(true)
    })
}

fn written(arguments: &Arguments<'_>, mut write: impl FnMut(usize, &mut String)) -> Result<ArrayRef> {
    arguments.write_texts(|row, out| {
        write(row, out);
        Ok(())
    })
}

/// The first argument's documents, each written by `write`.
fn rewritten(arguments: &Arguments<'_>, mut write: impl FnMut(Value<'_>, &mut String)) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    written(arguments, |row, out| write(Value::of(texts.at(row)), out))
}

/// What keeps a text from being JSON, and where.
pub(crate) fn check(text: &str) -> std::result::Result<(), serde_json::Error> {
    if stoa_json::is_valid(text) { Ok(()) } else { serde_json::from_str::<IgnoredAny>(text).map(drop) }
}

/// What is wrong with a text, and where in it.
fn placed(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let what = text.rsplit_once(" at line ").map_or(text.as_str(), |(what, _)| what);
    let line = if error.line() > 1 { format!("line {}, ", error.line()) } else { String::new() };
    format!("{what} ({line}character {})", error.column())
}

fn validate(arguments: &Arguments<'_>) -> Result<()> {
    let texts = arguments.texts(0);
    (0..arguments.rows).filter(|row| arguments.is_valid(*row)).try_for_each(|row| require_valid(texts.at(row)))
}

fn require_valid(text: &str) -> Result<()> {
    let Err(error) = check(text) else { return Ok(()) };
    let more = if text.chars().nth(SHOWN).is_some() { "..." } else { "" };
    let shown: String = text.chars().take(SHOWN).collect();
    refused_for(Cause::WrongValue, format!("'{shown}{more}' is not valid JSON: {}", placed(&error)))
}

fn to_json(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let value = arguments.expanded()?.swap_remove(0);
    if value.data_type().is_integer() {
        return cast(&value, &DataType::Utf8View, false);
    }
    let plain = value.data_type().is_numeric() || *value.data_type() == DataType::Boolean;
    let texts = [Argument::Column(cast(&value, &DataType::Utf8View, false)?)];
    let arguments = Arguments::new(&texts, arguments.rows, true);
    let texts = arguments.texts(0);
    written(&arguments, |row, out| match texts.at(row) {
        // Infinity and what is no number.
        text if plain && text.ends_with(['f', 'N']) => out.push_str("null"),
        text if plain => out.push_str(text),
        text => quote(text, out),
    })
}

/// The places that the arguments from one on name.
struct Places<'a, 'b> {
    arguments: &'a Arguments<'b>,
    positions: Range<usize>,
    /// They are the same in all rows.
    constant: bool,
    paths: Vec<Path>,
}

impl<'a, 'b> Places<'a, 'b> {
    fn new(arguments: &'a Arguments<'b>, from: usize) -> Result<Self> {
        Places::of(arguments, from..arguments.len())
    }

    fn of(arguments: &'a Arguments<'b>, positions: Range<usize>) -> Result<Self> {
        let constant = positions.clone().all(|at| !arguments.is_column(at));
        let mut places = Places { arguments, positions, constant, paths: vec![] };
        if constant {
            places.paths = places.read(0)?;
        }
        Ok(places)
    }

    fn read(&self, row: usize) -> Result<Vec<Path>> {
        Path::parse_all(self.positions.clone().map(|at| self.arguments.texts(at).at(row)))
    }

    fn at(&mut self, row: usize) -> Result<&[Path]> {
        if !self.constant {
            self.paths = self.read(row)?;
        }
        Ok(&self.paths)
    }

    /// The only value at the places of a row.
    fn value<'d>(&mut self, row: usize, document: &'d str) -> Result<Option<Value<'d>>> {
        Ok(match self.at(row)? {
            [path, ..] if path.is_plural() => path.find_all(Value::of(document)).next(),
            [path, ..] => path.find(Value::of(document)),
            [] => Some(Value::of(document)),
        })
    }
}

fn extract(function: JsonFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let mut places = Places::new(arguments, 1)?;
    arguments.cut_or_write_texts(|row, document, out| {
        let found = match places.at(row)? {
            [path] if !path.is_plural() => path.find(Value::of(document)),
            [] => Some(Value::of(document)),
            paths => {
                let mut all = paths.iter().flat_map(|path| path.find_all(Value::of(document))).map(Value::text).peekable();
                if all.peek().is_none() {
                    return Ok(Made::Nothing);
                }
                lists::write(all, out)?;
                return Ok(Made::Written);
            }
        };
        Ok(extracted(function, found, out))
    })
}

/// The result of an extracting function, given the value at its path.
#[inline(always)]
fn extracted(function: JsonFunction, found: Option<Value<'_>>, out: &mut String) -> Made {
    let Some(found) = found else { return Made::Nothing };
    let range = found.range();
    match found.kind() {
        Kind::Null if function != JsonFunction::Extract => Made::Nothing,
        Kind::String if function == JsonFunction::ExtractText => match found.string() {
            Some(std::borrow::Cow::Owned(text)) => {
                out.push_str(&text);
                Made::Written
            }
            _ => Made::Part(range.start + 1, range.end - 1),
        },
        _ => Made::Part(range.start, range.end),
    }
}

/// Reads the number that a value is, or has as its text; false for others.
fn reads(value: Value<'_>, number: &mut Number) -> bool {
    match value.kind() {
        Kind::Number => number.read(value.text()),
        Kind::String => value.string().is_some_and(|text| number.read(&text)),
        Kind::Boolean => number.read(if value.text() == "true" { "1" } else { "0" }),
        _ => false,
    }
}

fn integers(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts, mut number) = (Places::new(arguments, 1)?, arguments.texts(0), Number::default());
    arguments.compute_some::<Int64Type>(|row| {
        let Some(value) = places.value(row, texts.at(row))?.filter(|value| reads(*value, &mut number)) else { return Ok(None) };
        match number.scaled(0).and_then(|whole| i64::try_from(whole).ok()) {
            Some(whole) => Ok(Some(whole)),
            None => overflow(format!("overflow: {} is out of range for BIGINT", value.text())),
        }
    })
}

fn doubles(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, 1)?, arguments.texts(0));
    arguments.compute_some::<Float64Type>(|row| Ok(places.value(row, texts.at(row))?.and_then(double)))
}

/// The number that a value is, or has as its text.
fn double(value: Value<'_>) -> Option<f64> {
    match value.kind() {
        Kind::Number => value.text().parse::<u32>().map(f64::from).or_else(|_| value.text().parse()).ok(),
        Kind::String => value.string().and_then(|text| text.trim().parse().ok()).filter(|number: &f64| number.is_finite()),
        Kind::Boolean => Some(if value.text() == "true" { 1.0 } else { 0.0 }),
        _ => None,
    }
}

/// Keys of the numbers that documents are; see [`crate::digits::keys`].
pub(crate) fn number_keys(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, mut number) = (arguments.texts(0), Number::default());
    arguments.write_bytes(|row, out| {
        let is_number = reads(Value::of(texts.at(row)), &mut number);
        if is_number {
            let mut key = Vec::with_capacity(16);
            number.key(&mut key);
            out.extend_from_slice(&key);
        }
        Ok(is_number)
    })
}

fn exists(arguments: &Arguments<'_>, with_mode: bool) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, if with_mode { 2 } else { 1 })?, arguments.texts(0));
    arguments.test(|row| {
        let document = Value::of(texts.at(row));
        let mut found = places.at(row)?.iter().map(|path| path.find_all(document).next().is_some());
        let mode = if with_mode { arguments.texts(1).at(row) } else { "all" };
        match mode {
            mode if mode.eq_ignore_ascii_case("one") => Ok(found.any(|found| found)),
            mode if mode.eq_ignore_ascii_case("all") => Ok(found.all(|found| found)),
            other => refused(format!("json_contains_path requires 'one' or 'all', not '{other}'")),
        }
    })
}

fn contains(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts, parts) = (Places::of(arguments, 2..arguments.len().min(3))?, arguments.texts(0), arguments.texts(1));
    let same_depth = arguments.flags(3);
    let test = |row: usize| {
        let own = if arguments.is_valid(row) { places.value(row, texts.at(row))? } else { None };
        Ok(own.map(|own| order::contains(own, Value::of(parts.at(row)), same_depth(row))))
    };
    let found = (0..arguments.rows).map(test).collect::<Result<BooleanArray>>()?;
    // The search gives up when the query is cancelled.
    crate::budget::spend(arguments.rows)?;
    Ok(std::sync::Arc::new(found))
}

fn types(arguments: &Arguments<'_>, of_mysql: bool) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, 1)?, arguments.texts(0));
    arguments.write_some_texts(|row, out| {
        let Some(value) = places.value(row, texts.at(row))? else { return Ok(false) };
        out.push_str(match (value.kind(), of_mysql) {
            (Kind::Object, true) => "OBJECT",
            (Kind::Array, true) => "ARRAY",
            (Kind::String, true) => "STRING",
            (Kind::Boolean, true) => "BOOLEAN",
            (Kind::Null, true) => "NULL",
            (Kind::Number, true) if value.text().contains(['.', 'e', 'E']) => "DOUBLE",
            (Kind::Number, true) => "INTEGER",
            (Kind::Object, false) => "object",
            (Kind::Array, false) => "array",
            (Kind::String, false) => "string",
            (Kind::Boolean, false) => "boolean",
            (Kind::Number, false) => "number",
            (Kind::Null, false) => "null",
        });
        Ok(true)
    })
}

fn length(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, 1)?, arguments.texts(0));
    arguments.compute_some::<Int64Type>(|row| {
        if let [path] = places.at(row)?
            && path.is_plural()
        {
            let matches = path.find_all(Value::of(texts.at(row))).count();
            return Ok((matches > 0).then_some(matches as i64));
        }
        let value = places.value(row, texts.at(row))?;
        Ok(value.map(|value| match value.kind() {
            Kind::Array => value.count_elements() as i64,
            Kind::Object => value.members().count() as i64,
            _ => 1,
        }))
    })
}

fn keys(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (mut places, texts) = (Places::new(arguments, 1)?, arguments.texts(0));
    arguments.write_some_texts(|row, out| {
        let value = places.value(row, texts.at(row))?.filter(|value| value.kind() == Kind::Object);
        let Some(value) = value else { return Ok(false) };
        let keys: Vec<&str> = value.members().map(|(key, _)| key.text()).collect();
        out.push('[');
        out.push_str(&keys.join(","));
        out.push(']');
        Ok(true)
    })
}

fn unquote(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    written(arguments, |row, out| {
        let text = texts.at(row);
        let is_string = text.trim_start().starts_with('"') && check(text).is_ok();
        match Value::of(text).string().filter(|_| is_string) {
            Some(string) => out.push_str(&string),
            None => out.push_str(text),
        }
    })
}

/// The JSON of an argument; that of NULL is null.
fn json_at<'a>(arguments: &Arguments<'a>, at: usize, row: usize) -> &'a str {
    if arguments.is_present(at, row) { arguments.texts(at).at(row).trim_ascii() } else { "null" }
}

fn array(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    written(arguments, |row, out| {
        out.push('[');
        for at in 0..arguments.len() {
            out.push_str(if at > 0 { "," } else { "" });
            out.push_str(json_at(arguments, at, row));
        }
        out.push(']');
    })
}

fn object(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if arguments.len() % 2 == 1 {
        return refused("json_object requires a value for each key");
    }
    arguments.write_texts(|row, out| {
        out.push('{');
        for at in (0..arguments.len()).step_by(2) {
            out.push_str(if at > 0 { "," } else { "" });
            let key = Value::of(json_at(arguments, at, row));
            match key.kind() {
                Kind::String => out.push_str(key.text()),
                Kind::Null => return refused("an object key cannot be NULL"),
                _ => quote(key.text(), out),
            }
            out.push(':');
            out.push_str(json_at(arguments, at + 1, row));
        }
        out.push('}');
        Ok(())
    })
}

/// Calls `each` with the elements of an array.
///
/// # Errors
/// If the document is neither an array nor null.
pub fn elements(document: &str, each: &mut dyn FnMut(&str)) -> Result<()> {
    elements_of(document)?.for_each(|element| each(element.text()));
    Ok(())
}

/// The elements of a document that must be an array, or null.
fn elements_of(document: &str) -> Result<Elements<'_>> {
    let value = Value::of(document);
    match value.kind() {
        Kind::Array | Kind::Null => Ok(value.elements()),
        kind => refused(format!("cannot extract elements from {}: expected an array", words(kind))),
    }
}

/// Calls `each` with `[key, value]` for each key of an object, or each number of an element of an array.
///
/// # Errors
/// If the document is a single value that is not null.
pub fn entries(document: &str, each: &mut dyn FnMut(&str)) -> Result<()> {
    let value = Value::of(document);
    match value.kind() {
        Kind::Object => value.members().for_each(|(key, value)| each(&format!("[{},{}]", key.text(), value.text()))),
        Kind::Array => value.elements().enumerate().for_each(|(at, value)| each(&format!("[\"{at}\",{}]", value.text()))),
        Kind::Null => {}
        kind => return refused(format!("cannot extract keys from {}: expected an object", words(kind))),
    }
    Ok(())
}

fn words(kind: Kind) -> &'static str {
    match kind {
        Kind::Null => "null",
        Kind::Number => "a number",
        Kind::String => "a string",
        Kind::Object => "an object",
        Kind::Array => "an array",
        Kind::Boolean => "a boolean",
    }
}
