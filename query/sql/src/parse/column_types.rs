//! MySQL's column types and type attributes, other than dates and times.
//!
//! The result is a declaration that means the same in every session. Where a name has another meaning in Stoa, the session's
//! variables choose one, unless the column says `MYSQL SEMANTICS` or `STOA SEMANTICS`.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;
use stoa_plan::types::internal::sql_type;
use stoa_plan::types::{EnumKind, EnumType};
use stoa_plan::{Collation, DataType};

use super::cursor::{Cursor, is_word};
use super::ignored::note;
use crate::dialect::SqlMode;
use crate::{ColumnDef, CreateTable, Dialect, SqlError};

/// A logical type and its declaration; `None` leaves the type to the general parser.
type Parsed = Result<Option<(DataType, String)>, SqlError>;

/// Longer spellings come before their prefixes.
const SYNONYMS: [(&str, &str); 20] = [
    ("NATIONAL CHARACTER VARYING", "VARCHAR"),
    ("NATIONAL CHAR VARYING", "VARCHAR"),
    ("NATIONAL VARCHAR", "VARCHAR"),
    ("NATIONAL CHARACTER", "CHAR"),
    ("NATIONAL CHAR", "CHAR"),
    ("NCHAR VARCHAR", "VARCHAR"),
    ("NCHAR VARYING", "VARCHAR"),
    ("NCHAR", "CHAR"),
    ("VARCHARACTER", "VARCHAR"),
    ("LONG VARBINARY", "MEDIUMBLOB"),
    ("LONG VARCHAR", "MEDIUMTEXT"),
    ("LONG CHAR VARYING", "MEDIUMTEXT"),
    ("GEOMCOLLECTION", "GEOMETRYCOLLECTION"),
    ("DOUBLE PRECISION", "DOUBLE"),
    ("CHARACTER VARYING", "VARCHAR"),
    ("CHAR VARYING", "VARCHAR"),
    ("CHARACTER", "CHAR"),
    ("MIDDLEINT", "MEDIUMINT"),
    ("INT3", "MEDIUMINT"),
    ("INT1", "TINYINT"),
];

const MAX_PRECISION: u64 = 38;
/// The declaration of MySQL's SERIAL until [`finish`] has added its key.
const SERIAL: &str = "SERIAL";

/// Takes the type of a column, if MySQL's grammar or meaning applies to it.
pub(super) fn parse(cursor: &mut Cursor<'_>, dialect: Dialect) -> Parsed {
    let (mut ahead, place) = (cursor.clone(), cursor.place());
    let Some(name) = name(&mut ahead) else { return Ok(None) };
    let mode = if name == "ENUM" { SqlMode::ENUM_ORDER } else { SqlMode::COLUMN_TYPES };
    let strict = has_clause(cursor, "MYSQL SEMANTICS") || dialect.has(mode) && !has_clause(cursor, "STOA SEMANTICS");
    let parsed = match name.as_str() {
        "SET" => labels(&mut ahead, EnumKind::Set),
        "ENUM" if strict => labels(&mut ahead, EnumKind::Ordered),
        _ => {
            let Some(arguments) = arguments(&mut ahead) else { return Ok(None) };
            Written { name: &name, arguments, strict, mysql: strict || dialect.is_mysql() }.resolve(&mut ahead)
        }
    };
    if ahead.peek() == Some(&Token::LBracket) || is_word(ahead.peek(), "ARRAY") {
        return Ok(None);
    }
    let Some((ty, declared)) = parsed.map_err(|error| error.placed(place))? else { return Ok(None) };
    // A type that has no rule of MySQL's keeps its spelling.
    let mut general = cursor.clone();
    let is_general = general.data_type().and_then(|own| crate::types::from_sql(&own)).is_ok_and(|own| own == ty);
    if !strict && is_general && general.rest().len() == ahead.rest().len() {
        return Ok(None);
    }
    *cursor = ahead;
    Ok(Some((ty, declared)))
}

pub(super) fn take_words(cursor: &mut Cursor<'_>, words: &str) -> bool {
    words.split(' ').enumerate().all(|(at, word)| is_word(cursor.peek_at(at), word))
        && words.split(' ').all(|word| cursor.take(word))
}

fn name(cursor: &mut Cursor<'_>) -> Option<String> {
    if let Some((_, name)) = SYNONYMS.iter().find(|(words, _)| take_words(cursor, words)) {
        return Some((*name).to_owned());
    }
    let name = cursor.peek_word();
    cursor.next();
    name
}

/// Whether the rest of the column has a clause. The type must be known before a DEFAULT is read.
pub(super) fn has_clause(cursor: &Cursor<'_>, words: &str) -> bool {
    let (mut ahead, mut depth) = (cursor.clone(), 0usize);
    while depth > 0 || !take_words(&mut ahead, words) {
        match (ahead.next(), depth) {
            (None, _) | (Some(Token::Comma | Token::RParen), 0) => return false,
            (Some(Token::LParen), _) => depth += 1,
            (Some(Token::RParen), _) => depth -= 1,
            _ => {}
        }
    }
    true
}

fn number(cursor: &mut Cursor<'_>) -> Option<u64> {
    if let Token::Number(digits, _) = cursor.next()? { digits.parse().ok() } else { None }
}

/// `[(n, ...)]`; `None` if the parentheses hold anything else.
fn arguments(cursor: &mut Cursor<'_>) -> Option<Vec<u64>> {
    let mut numbers = vec![];
    while cursor.take_token(&if numbers.is_empty() { Token::LParen } else { Token::Comma }) {
        numbers.push(number(cursor)?);
    }
    (numbers.is_empty() || cursor.take_token(&Token::RParen)).then_some(numbers)
}

fn labels(cursor: &mut Cursor<'_>, kind: EnumKind) -> Parsed {
    cursor.expect_token(&Token::LParen)?;
    let mut labels: Vec<String> = vec![];
    while labels.is_empty() || cursor.take_token(&Token::Comma) {
        let Some(Token::SingleQuotedString(label)) = cursor.peek() else { return Err(cursor.error("expected a string")) };
        labels.push(label.trim_end_matches(' ').to_owned());
        cursor.next();
    }
    cursor.expect_token(&Token::RParen)?;
    let ty = EnumType::new(labels, kind, None)?;
    match ty.labels().iter().enumerate().find(|(at, label)| ty.position(label) != Some(*at)) {
        Some((_, label)) => Err(SqlError::new(format!("duplicate label '{label}'"))),
        None => Ok(Some((DataType::Enum(ty), ty.name()))),
    }
}

/// A type name with its numbers.
struct Written<'a> {
    name: &'a str,
    arguments: Vec<u64>,
    /// Names have MySQL's meaning.
    strict: bool,
    /// Types that only MySQL has are accepted.
    mysql: bool,
}

impl Written<'_> {
    fn spelled(&self, name: &str) -> String {
        let arguments: Vec<String> = self.arguments.iter().map(u64::to_string).collect();
        if arguments.is_empty() { name.to_owned() } else { format!("{name}({})", arguments.join(",")) }
    }

    fn invalid(&self, why: &str) -> SqlError {
        SqlError::new(format!("invalid type {}: {why}", self.spelled(self.name)))
    }

    fn resolve(&self, cursor: &mut Cursor<'_>) -> Parsed {
        let length = self.arguments.first().copied().unwrap_or(1);
        let is_binary = self.name.ends_with("BINARY")
            || self.name.ends_with("BLOB")
            || self.strict && (has_clause(cursor, "CHARACTER SET BINARY") || has_clause(cursor, "CHARSET BINARY"));
        let (string, fixed, varying, large) = if is_binary {
            (DataType::Binary, "BINARY", "VARBINARY", "BLOB")
        } else {
            (DataType::Utf8, "CHAR", "VARCHAR", "TEXT")
        };
        Ok(Some(match (self.name, self.arguments.len()) {
            ("BOOL" | "BOOLEAN", 0) if self.strict => (DataType::Int8, "TINYINT(1)".to_owned()),
            ("YEAR", 0 | 1) if self.strict => (DataType::Int16, sql_type::strict("YEAR")),
            ("BIT", 1) if !(1..=64).contains(&length) => return Err(self.invalid("the width must be 1 to 64")),
            ("BIT", 0 | 1) if self.strict || length > 1 => (DataType::Bit(length as u8), format!("BIT({length})")),
            ("CHAR" | "BINARY", 1) if self.strict && length > 255 => return Err(self.invalid("the length must be at most 255")),
            ("CHAR" | "BINARY", 0 | 1) if self.strict => (string, sql_type::strict(format_args!("{fixed}({length})"))),
            ("CHAR", 0 | 1) => (string, self.spelled(fixed)),
            ("VARCHAR", 1) => (string, self.spelled(varying)),
            ("TEXT" | "BLOB", 1) => {
                let size = match length.saturating_mul(if is_binary { 1 } else { 4 }) {
                    1..=255 => "TINY",
                    0 | 256..=65_535 => "",
                    65_536..=16_777_215 => "MEDIUM",
                    _ => "LONG",
                };
                (string, format!("{size}{large}"))
            }
            // In other systems LONG is an integer.
            ("LONG", 0) if self.mysql => (string, format!("MEDIUM{large}")),
            ("TINYTEXT" | "TEXT" | "MEDIUMTEXT" | "LONGTEXT" | "MEDIUMBLOB", 0) => (string, self.name.replace("TEXT", large)),
            (name, 0) if sql_type::is_geometry(name) => (DataType::Binary, name.to_owned()),
            _ => return self.numeric(cursor),
        }))
    }

    fn numeric(&self, cursor: &mut Cursor<'_>) -> Parsed {
        use DataType as T;
        let (mut unsigned, mut zerofill) = (false, false);
        while let Some(word) = ["SIGNED", "UNSIGNED", "ZEROFILL"].into_iter().find(|word| cursor.take(word)) {
            zerofill |= word == "ZEROFILL";
            unsigned |= word == "UNSIGNED" || zerofill && self.strict;
        }
        let integer = |with_sign: T, without: T| if unsigned { without } else { with_sign };
        let (ty, name) = match (self.name, &self.arguments[..]) {
            ("TINYINT", [] | [_]) => (integer(T::Int8, T::UInt8), "TINYINT"),
            ("SMALLINT" | "INT2", [] | [_]) => (integer(T::Int16, T::UInt16), "SMALLINT"),
            ("MEDIUMINT", [] | [_]) => (integer(T::Int32, T::UInt32), "MEDIUMINT"),
            ("INT" | "INTEGER" | "INT4", [] | [_]) => (integer(T::Int32, T::UInt32), "INT"),
            ("BIGINT" | "INT8", [] | [_]) => (integer(T::Int64, T::UInt64), "BIGINT"),
            ("REAL", [] | [_, _]) if self.strict => (T::Float64, "DOUBLE"),
            ("DOUBLE" | "FLOAT8", [] | [_, _]) | ("FLOAT", [25..=53]) => (T::Float64, "DOUBLE"),
            ("FLOAT" | "FLOAT4" | "REAL", [] | [0..=24] | [_, _]) => (T::Float32, "FLOAT"),
            ("DECIMAL" | "NUMERIC" | "DEC" | "FIXED", _) if let Some(ty) = self.decimal() => (ty, "DECIMAL"),
            _ => return Ok(None),
        };
        let has_rule = match (ty, &self.arguments[..]) {
            (T::Decimal { .. }, [precision, ..]) => *precision > MAX_PRECISION,
            (_, [digits, scale]) if self.strict && (scale > digits || *digits > 255 || *scale > 30) => {
                return Err(self.invalid("precision must be at most 255, and scale at most 30 and the precision"));
            }
            (_, [_, _]) => self.strict,
            _ => self.strict && name == "MEDIUMINT",
        };
        let attributes = [(unsigned, "UNSIGNED"), (zerofill, "ZEROFILL")];
        let declared = attributes.into_iter().filter(|(has, _)| *has).fold(self.spelled(name), |all, (_, word)| all + " " + word);
        Ok(Some((ty, if has_rule { sql_type::strict(declared) } else { declared })))
    }

    /// A DECIMAL of more than 38 digits keeps its scale, so a value that does not fit is an error and is never rounded.
    fn decimal(&self) -> Option<DataType> {
        let (precision, scale) = match self.arguments[..] {
            [] if self.mysql => (10, 0),
            [precision] => (precision, 0),
            [precision, scale] => (precision, scale),
            _ => return None,
        };
        let (most, kept) = (if self.mysql { 65 } else { MAX_PRECISION }, precision.min(MAX_PRECISION));
        ((1..=most).contains(&precision) && scale <= kept)
            .then_some(DataType::Decimal { precision: kept as u8, scale: scale as i8 })
    }
}

/// Takes SERIAL in MySQL's dialect, where it has 64 bits.
pub(super) fn serial(cursor: &mut Cursor<'_>, dialect: Dialect) -> Option<(DataType, &'static str)> {
    let ty = if dialect.has(SqlMode::COLUMN_TYPES) { (DataType::UInt64, SERIAL) } else { (DataType::Int64, "BIGINT") };
    (dialect.is_mysql() && cursor.take(SERIAL)).then_some(ty)
}

/// Takes a column option that belongs to the type, if one is next.
pub(super) fn option(cursor: &mut Cursor<'_>, column: &mut ColumnDef) -> Result<bool, SqlError> {
    let declared = column.column_type().form;
    if declared.geometry().is_some() && declared.srid.is_none() && cursor.take("SRID") {
        let error = cursor.error("expected the number of a spatial reference system");
        let srid = number(cursor).and_then(|srid| u32::try_from(srid).ok()).ok_or(error)?;
        column.sql_type = sql_type::with_srid(&column.sql_type, srid);
    } else if matches!(column.ty, DataType::Utf8 | DataType::Enum(_)) && cursor.take("BINARY") {
        if column.ty == DataType::Utf8 || column.ty.has_numbered_labels() {
            column.sql_type = column.column_type().with_collation(Collation::written("utf8mb4_bin")).encode();
        }
    } else {
        return Ok(cursor.take_two("MYSQL", "SEMANTICS") || cursor.take_two("STOA", "SEMANTICS"));
    }
    Ok(true)
}

/// Adds the keys and warnings that a type implies, after the last option of its column.
pub(super) fn finish(column: &mut ColumnDef, table: &mut CreateTable) {
    if column.sql_type == SERIAL {
        column.sql_type = column.ty.name();
        let key = vec![column.name.clone()];
        if table.primary_key != key && !table.unique_keys.contains(&key) {
            table.add_unique_key(String::new(), key);
        }
    }
    let declared = column.column_type().form;
    let consequence = match column.ty {
        DataType::Decimal { precision, scale } if declared.strict => {
            let digits = precision - scale.unsigned_abs();
            format!("is stored as {}: values with more than {digits} digits before the point are errors", column.ty.name())
        }
        _ if declared.zerofill => {
            "has ZEROFILL, but its values are padded only in results, not when converted to strings".to_owned()
        }
        _ => return,
    };
    let what = format!("column '{}' {consequence}", column.name);
    note(table, what.clone(), SqlError::new(what).because(Cause::NotSupported), false);
}
