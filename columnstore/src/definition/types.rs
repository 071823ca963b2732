//! The logical type of a column, and the limits that its declaration adds.
//!
//! Nested types describe themselves in [`ColumnDef::ty`]. Scalars that share a representation are told apart by the declared type, as
//! are the text columns in which format version 3 stores arrays, structs, maps and intervals. Only this module and `domain` decode declarations.

use arrow::datatypes::DataType as Arrow;
use stoa_types::internal::{logical_type, stored};
use stoa_types::{DataType, EnumType};

use super::{ColumnDef, TableDef};
use crate::values::nested::{Shape, child_fields};

impl ColumnDef {
    /// The declared type of an array that is stored as a JSON document.
    pub const ARRAY: &str = "JSON[]";

    /// Its type in SQL. Its Arrow form is [`ColumnDef::ty`], unless [`ColumnDef::is_interval`].
    #[must_use]
    pub fn logical_type(&self) -> DataType {
        logical_type(&self.ty, &self.sql_type)
    }

    /// The ENUM or SET that it is declared as.
    pub(super) fn enum_type(&self) -> Option<EnumType> {
        stored(|| EnumType::parse(&self.sql_type))
    }

    /// The column as format version 3 stores it: nested values as JSON, and intervals as text.
    #[must_use]
    pub fn into_legacy(self) -> ColumnDef {
        let sql_type = match self.ty {
            Arrow::List(_) | Arrow::FixedSizeList(..) => ColumnDef::ARRAY,
            Arrow::Struct(_) | Arrow::Map(..) => "JSON",
            Arrow::Interval(_) => "INTERVAL",
            _ => return self,
        };
        ColumnDef { ty: Arrow::Utf8View, sql_type: sql_type.to_owned(), ..self }
    }

    /// The most characters of a string (bytes of a binary value) that the declared type allows, as `VARCHAR(25)` does.
    #[must_use]
    pub fn max_length(&self) -> Option<usize> {
        self.parameter().filter(|_| matches!(self.ty, Arrow::Utf8View | Arrow::Binary))
    }

    /// The `n` of a list declared as `T[n]`. `T` may have a size of its own.
    pub(super) fn list_length(&self) -> Option<usize> {
        let (_, length) = self.sql_type.strip_suffix(']')?.rsplit_once('[')?;
        let applies = matches!(self.ty, Arrow::List(_));
        length.trim().parse().ok().filter(|length| applies && *length > 0)
    }

    /// Whether its strings are JSON documents.
    #[must_use]
    pub fn is_json(&self) -> bool {
        self.logical_type().is_json()
    }

    /// Whether its strings are JSON documents that were declared as an array.
    #[must_use]
    pub fn is_array(&self) -> bool {
        self.logical_type() == DataType::JsonArray
    }

    /// Whether its strings are UUIDs.
    #[must_use]
    pub fn is_uuid(&self) -> bool {
        self.logical_type() == DataType::Uuid
    }

    /// Whether it stores intervals as text, which the layers above check and parse.
    #[must_use]
    pub fn is_interval(&self) -> bool {
        self.ty == Arrow::Utf8View && self.logical_type() == DataType::Interval
    }

    /// Whether it is a TIMESTAMPTZ.
    #[must_use]
    pub fn is_instant(&self) -> bool {
        self.logical_type() == DataType::Instant
    }

    /// The strings that an ENUM has; `None` for other types.
    #[must_use]
    pub fn choices(&self) -> Option<Vec<String>> {
        let labels = self.enum_type().filter(|labels| self.ty == Arrow::Utf8View && !labels.is_set())?;
        Some(labels.labels().to_vec())
    }

    /// The fractional seconds precision, if the declaration has one.
    #[must_use]
    pub fn declared_second_digits(&self) -> Option<u8> {
        matches!(self.ty, Arrow::Timestamp(..) | Arrow::Time64(_)).then(|| self.parameter())?.map(|digits| digits.min(6) as u8)
    }

    /// The digits of a second that the declared type keeps, as `TIMESTAMP(0)` does; `None` for all.
    #[must_use]
    pub fn second_digits(&self) -> Option<u32> {
        let digits = self.parameter().filter(|_| matches!(self.ty, Arrow::Timestamp(..) | Arrow::Time64(_)))?;
        u32::try_from(digits).ok().filter(|digits| *digits < 6)
    }

    /// The number in parentheses of the declared type.
    fn parameter(&self) -> Option<usize> {
        let (_, number) = self.sql_type.split_once('(')?;
        let number = number.trim_start();
        number[..number.find(|c: char| !c.is_ascii_digit())?].parse().ok()
    }

    /// The element, the fields or the entries of a nested column, each with its part of the declaration.
    pub(super) fn children(&self) -> Vec<ColumnDef> {
        let declared = match &self.ty {
            Arrow::List(_) => {
                without_array_suffix(&self.sql_type).map_or_else(|| arguments(&self.sql_type), |element| vec![element])
            }
            Arrow::Map(..) => vec![self.sql_type.as_str()],
            Arrow::Struct(_) if self.sql_type.to_ascii_uppercase().starts_with("MAP") => arguments(&self.sql_type),
            Arrow::Struct(_) => arguments(&self.sql_type).into_iter().map(without_field_name).map(without_options).collect(),
            _ => vec![],
        };
        let children = child_fields(&self.ty).iter().enumerate().map(|(at, field)| {
            let annotated = stored(|| DataType::from_field(field))
                .filter(|ty| matches!(ty, DataType::Uuid | DataType::Enum(_)) || ty.is_json());
            let sql_type = match (annotated, declared.get(at).map_or("", |text| text.trim())) {
                (Some(ty), _) => ty.name(),
                (_, text) if text.eq_ignore_ascii_case("TIMESTAMP_S") => "TIMESTAMP(0)".to_owned(),
                (_, text) if text.eq_ignore_ascii_case("TIMESTAMP_MS") => "TIMESTAMP(3)".to_owned(),
                (_, text) => text.to_owned(),
            };
            ColumnDef {
                name: field.name().clone(),
                ty: field.data_type().clone(),
                nullable: true,
                bitmap_index: self.bitmap_index,
                sql_type,
            }
        });
        children.collect()
    }
}

impl TableDef {
    /// Whether the definition requires format version 4.
    #[must_use]
    pub fn uses_native_types(&self) -> bool {
        self.collation().is_some()
            || self
                .columns
                .iter()
                .any(|column| Shape::of(&column.ty).is_some() || column.collation().is_some() || column.domain().is_some())
    }

    /// Whether its segments may use the encodings of format version 4 although the definition does not require them.
    pub(crate) fn may_use_native_encodings(&self) -> bool {
        self.columns.iter().any(|column| column.is_json() || column.is_uuid())
    }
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
