//! The parts of a column's declared type, as table definitions store it.

use arrow_schema::DataType as Arrow;

use crate::registry::stored;
use crate::{Collation, DataType, EnumType};

/// `NAME[(length[,scale])] [UNSIGNED] [ZEROFILL] [SRID n] [MYSQL SEMANTICS] [COLLATE name]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declaration<'a> {
    /// The first word, in any case.
    pub name: &'a str,
    /// The length, precision or display width.
    pub length: Option<u64>,
    /// Digits after the point.
    pub scale: Option<u64>,
    /// Negative values are errors.
    pub unsigned: bool,
    /// It was declared ZEROFILL.
    pub zerofill: bool,
    /// The name has MySQL's meaning, where that differs from Stoa's.
    pub strict: bool,
    /// The spatial reference system of a geometry.
    pub srid: Option<u32>,
}

/// Indexed by the type code of well-known binary.
const GEOMETRIES: [&str; 8] =
    ["GEOMETRY", "POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON", "GEOMETRYCOLLECTION"];

impl<'a> Declaration<'a> {
    /// The clause that sets [`Declaration::strict`].
    pub const STRICT: &'static str = "MYSQL SEMANTICS";

    /// Splits a declared type. Unknown words are skipped.
    #[must_use]
    pub fn parse(text: &'a str) -> Declaration<'a> {
        let (name, rest) = text.split_at(text.find(['(', ' ']).unwrap_or(text.len()));
        let (arguments, attributes) = rest.split_once('(').and_then(|(_, rest)| rest.rsplit_once(')')).unwrap_or(("", rest));
        let mut numbers = arguments.split(',').map_while(|argument| argument.split_whitespace().next()?.parse::<u64>().ok());
        let length = numbers.next();
        Declaration {
            name,
            length,
            scale: length.and_then(|_| numbers.next()),
            unsigned: attributes.contains("UNSIGNED"),
            zerofill: attributes.contains("ZEROFILL"),
            strict: attributes.contains(Self::STRICT),
            srid: attributes.split_once("SRID ").and_then(|(_, number)| number.parse().ok()),
        }
    }

    /// Whether it has this name.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// The type code of a geometry type in well-known binary; 0 admits all.
    #[must_use]
    pub fn geometry(&self) -> Option<u32> {
        GEOMETRIES.iter().position(|name| self.is(name)).map(|code| code as u32)
    }
}

/// The logical type of a column with this stored type and this declaration.
#[must_use]
pub fn logical_type(ty: &Arrow, declared: &str) -> DataType {
    let is = |name: &str| declared.eq_ignore_ascii_case(name);
    let has = |word: &str| declared.to_ascii_uppercase().contains(word);
    match ty {
        Arrow::Utf8View if is("JSON") || is("JSONB") => DataType::Json,
        Arrow::Utf8View if is("JSON[]") => DataType::JsonArray,
        Arrow::Utf8View if is("UUID") => DataType::Uuid,
        Arrow::Utf8View if is("INTERVAL") => DataType::Interval,
        Arrow::Utf8View if let Some(collation) = key_collation(declared) => DataType::Collated(collation),
        Arrow::Utf8View => stored(|| EnumType::parse(declared)).map_or(DataType::Utf8, DataType::Enum),
        Arrow::UInt64
            if let bits = Declaration::parse(declared)
                && bits.is("BIT") =>
        {
            DataType::Bit(bits.length.unwrap_or(1).min(64) as u8)
        }
        Arrow::Timestamp(..) if has("TZ") || has("WITH TIME ZONE") => DataType::Instant,
        // Every storable type has a logical one.
        other => stored(|| DataType::from_arrow(other)).unwrap_or(DataType::Null),
    }
}

/// The collation by which the strings of a declared type are compared; `None`: by bytes.
#[must_use]
pub fn key_collation(declared: &str) -> Option<Collation> {
    // Labels are stored in one spelling, so their keys need no collation.
    if declared.starts_with("ENUM(") || declared.starts_with("SET(") {
        return None;
    }
    Collation::split(declared).1.filter(|collation| !collation.is_binary())
}
