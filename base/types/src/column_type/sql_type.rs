//! Reads single parts of a stored declaration, for code that runs per batch and needs no whole [`super::ColumnType`], and writes its clauses.
//!
//! Nested types describe themselves in Arrow. Scalars that share a representation are told apart by the declaration, as are the text
//! columns in which format version 3 stores arrays, structs, maps and intervals.

use arrow_schema::{DataType as Arrow, FieldRef};

use crate::registry::quota::stored;
use crate::{Collation, DataType, Declaration, EnumType};

/// The declaration of an array that is stored as a JSON document.
pub const JSON_ARRAY: &str = "JSON[]";

/// The logical type of a column that is stored as `ty`.
#[must_use]
pub fn logical_type(ty: &Arrow, sql_type: &str) -> DataType {
    let is = |name: &str| sql_type.eq_ignore_ascii_case(name);
    let has = |word: &str| sql_type.to_ascii_uppercase().contains(word);
    match ty {
        Arrow::Utf8View if is("JSON") || is("JSONB") => DataType::Json,
        Arrow::Utf8View if is(JSON_ARRAY) => DataType::JsonArray,
        Arrow::Utf8View if is("UUID") => DataType::Uuid,
        Arrow::Utf8View if is("INTERVAL") => DataType::Interval,
        Arrow::Utf8View if let Some(collation) = key_collation(ty, sql_type) => DataType::Collated(collation),
        Arrow::Utf8View => labels(sql_type).map_or(DataType::Utf8, DataType::Enum),
        Arrow::UInt64 if form(sql_type).is("BIT") => DataType::Bit(parameter(sql_type).unwrap_or(1).min(64) as u8),
        Arrow::Timestamp(..) if has("TZ") || has("WITH TIME ZONE") => DataType::Instant,
        // Every storable type has a logical one.
        other => stored(|| DataType::from_arrow(other)).unwrap_or(DataType::Null),
    }
}

/// The collation of the keys of a column that is stored as `ty`; `None` if they compare bytes.
#[must_use]
pub fn key_collation(ty: &Arrow, sql_type: &str) -> Option<Collation> {
    // Labels are stored in one spelling, so their keys need no collation.
    if *ty != Arrow::Utf8View || sql_type.starts_with("ENUM(") || sql_type.starts_with("SET(") {
        return None;
    }
    Collation::split(sql_type).1.filter(|collation| !collation.is_binary())
}

/// The name, length, scale and flags.
#[must_use]
pub fn form(sql_type: &str) -> Declaration<'_> {
    Declaration::parse(sql_type)
}

/// The ENUM or SET that is declared.
#[must_use]
pub fn labels(sql_type: &str) -> Option<EnumType> {
    stored(|| EnumType::parse(sql_type))
}

/// The number in parentheses.
#[must_use]
pub fn parameter(sql_type: &str) -> Option<usize> {
    let (_, number) = sql_type.split_once('(')?;
    let number = number.trim_start();
    number[..number.find(|c: char| !c.is_ascii_digit())?].parse().ok()
}

/// The `n` of `T[n]`. `T` may have a size of its own.
#[must_use]
pub fn list_length(sql_type: &str) -> Option<usize> {
    let (_, length) = sql_type.strip_suffix(']')?.rsplit_once('[')?;
    length.trim().parse().ok().filter(|length| *length > 0)
}

/// The declarations of `fields`, which are the element, the fields or the entries of a nested column that is stored as `ty`.
pub fn children<'a>(ty: &Arrow, sql_type: &'a str, fields: &'a [FieldRef]) -> impl Iterator<Item = String> + use<'a> {
    let declared = match ty {
        Arrow::List(_) => without_array_suffix(sql_type).map_or_else(|| arguments(sql_type), |element| vec![element]),
        Arrow::Map(..) => vec![sql_type],
        Arrow::Struct(_) if sql_type.to_ascii_uppercase().starts_with("MAP") => arguments(sql_type),
        Arrow::Struct(_) => arguments(sql_type).into_iter().map(without_field_name).map(without_options).collect(),
        _ => vec![],
    };
    fields.iter().enumerate().map(move |(at, field)| {
        let annotated =
            stored(|| DataType::from_field(field)).filter(|ty| matches!(ty, DataType::Uuid | DataType::Enum(_)) || ty.is_json());
        match (annotated, declared.get(at).map_or("", |text| text.trim())) {
            (Some(ty), _) => ty.name(),
            (_, text) if text.eq_ignore_ascii_case("TIMESTAMP_S") => "TIMESTAMP(0)".to_owned(),
            (_, text) if text.eq_ignore_ascii_case("TIMESTAMP_MS") => "TIMESTAMP(3)".to_owned(),
            (_, text) => text.to_owned(),
        }
    })
}

/// The declaration that storage keeps. Types that fall back to JSON, such as an array of an unknown type, are declared as JSON.
#[must_use]
pub fn for_storage(ty: DataType, declared: &str) -> &str {
    match ty {
        DataType::JsonArray => JSON_ARRAY,
        DataType::Json | DataType::JsonMember if !declared.eq_ignore_ascii_case("JSONB") => "JSON",
        _ => declared,
    }
}

/// A declaration whose name has MySQL's meaning.
#[must_use]
pub fn strict(declared: impl std::fmt::Display) -> String {
    format!("{declared} {}", Declaration::STRICT)
}

/// The declaration of a geometry in a spatial reference system.
#[must_use]
pub fn with_srid(declared: &str, srid: u32) -> String {
    format!("{declared} SRID {srid}")
}

/// Whether the name of a type is that of a geometry.
#[must_use]
pub fn is_geometry(name: &str) -> bool {
    form(name).geometry().is_some()
}

/// See [`super::ColumnType::encode_without_dimension_sizes`].
pub(super) fn without_dimension_sizes(declared: &str, is_vector_element: impl Fn(&str) -> bool) -> String {
    let (mut out, mut copied, mut open) = (String::new(), 0, None);
    for (at, c) in unquoted(declared) {
        if c == '[' {
            open = Some(at);
        } else if let Some(open) = open.take_if(|_| c == ']') {
            let (before, after) = (declared[..open].trim_end(), declared[at + 1..].trim_start());
            let element = before.rsplit([' ', '(', '<', ',', ':']).next().unwrap_or_default();
            if before.ends_with(']') || after.starts_with('[') && !is_vector_element(element) {
                out.push_str(&declared[copied..=open]);
                copied = at;
            }
        }
    }
    out + &declared[copied..]
}

/// `T` of `T[]`, `T[3]` and `T ARRAY`.
fn without_array_suffix(declared: &str) -> Option<&str> {
    let bare = declared.strip_suffix(']').and_then(|rest| rest.rsplit_once('[')).map(|(element, _)| element.trim_end());
    let (element, last) = bare.unwrap_or(declared).rsplit_once(char::is_whitespace).unwrap_or_default();
    if last.eq_ignore_ascii_case("ARRAY") { Some(element) } else { bare }
}

/// The characters outside of quotes, with their positions.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut quote = None;
    text.char_indices().filter(move |&(_, c)| {
        let was_outside = quote.is_none();
        quote = if was_outside { Some(c).filter(|c| matches!(c, '\'' | '"' | '`')) } else { quote.filter(|open| *open != c) };
        was_outside && quote.is_none()
    })
}

/// `A` and `B` of `NAME(A, B)` and `NAME<A, B>`.
fn arguments(declared: &str) -> Vec<&str> {
    let (mut found, mut depth, mut start) = (vec![], 0, 0);
    for (at, c) in unquoted(declared) {
        if depth == 1 && matches!(c, ',' | ')' | '>') {
            found.push(declared[start..at].trim());
        }
        depth += i32::from(matches!(c, '(' | '<')) - i32::from(matches!(c, ')' | '>'));
        if depth == 1 && matches!(c, ',' | '(' | '<') {
            start = at + 1;
        }
    }
    found
}

/// `T` of `name T` and `name: T`.
fn without_field_name(field: &str) -> &str {
    let is_separator = |c: char| c.is_whitespace() || c == ':';
    unquoted(field).find(|(_, c)| is_separator(*c)).map_or(field, |(at, _)| field[at..].trim_start_matches(is_separator))
}

/// `T` of `T NOT NULL`, `T COMMENT 'text'` and the like.
fn without_options(declared: &str) -> &str {
    let mut depth = 0;
    let precedes_option = |&(at, c): &(usize, char)| {
        depth += i32::from(matches!(c, '(' | '<')) - i32::from(matches!(c, ')' | '>'));
        let word = declared[at..].trim_start().split([' ', '\'', '"']).next().unwrap_or_default();
        depth == 0 && c == ' ' && ["NOT", "NULL", "COMMENT", "COLLATE"].iter().any(|option| word.eq_ignore_ascii_case(option))
    };
    unquoted(declared).find(precedes_option).map_or(declared, |(at, _)| &declared[..at])
}
