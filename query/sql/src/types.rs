//! SQL type names to logical types.

use sqlparser::ast::{
    ArrayElemTypeDef, BinaryLength, CharacterLength, DataType as Sql, EnumMember, ExactNumberInfo, TimezoneInfo,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;
use stoa_error::Cause;
use stoa_plan::DataType;

use crate::dialect::type_names;
use crate::parse::tree;
use crate::rewrite;
use crate::{SqlError, token};

/// The most digits of a DECIMAL.
const MAX_PRECISION: u64 = 38;

/// The logical type that a type name stands for.
pub(crate) fn from_sql(ty: &Sql) -> Result<DataType, SqlError> {
    Ok(match ty {
        Sql::Bool | Sql::Boolean | Sql::Bit(None | Some(1)) => DataType::Bool,
        Sql::TinyInt(_) => DataType::Int8,
        Sql::SmallInt(_) | Sql::Int2(_) | Sql::Int16 => DataType::Int16,
        Sql::MediumInt(_) | Sql::Int(_) | Sql::Int4(_) | Sql::Integer(_) | Sql::Int32 => DataType::Int32,
        Sql::BigInt(_) | Sql::Int8(_) | Sql::Int64 | Sql::Signed | Sql::SignedInteger => DataType::Int64,
        Sql::TinyIntUnsigned(_) | Sql::UTinyInt | Sql::UInt8 => DataType::UInt8,
        Sql::SmallIntUnsigned(_) | Sql::Int2Unsigned(_) | Sql::USmallInt | Sql::UInt16 => DataType::UInt16,
        Sql::MediumIntUnsigned(_) | Sql::IntUnsigned(_) | Sql::Int4Unsigned(_) | Sql::IntegerUnsigned(_) | Sql::UInt32 => {
            DataType::UInt32
        }
        Sql::BigIntUnsigned(_) | Sql::UBigInt | Sql::Int8Unsigned(_) | Sql::UInt64 | Sql::Unsigned | Sql::UnsignedInteger => {
            DataType::UInt64
        }
        Sql::Float(ExactNumberInfo::Precision(bits)) if *bits > 24 => DataType::Float64,
        Sql::Float(_) | Sql::Float4 | Sql::Float32 | Sql::Real => DataType::Float32,
        Sql::Double(_) | Sql::DoublePrecision | Sql::Float8 | Sql::Float64 => DataType::Float64,
        Sql::Decimal(info) | Sql::Numeric(info) | Sql::Dec(info) => decimal(*info)?,
        Sql::Date | Sql::Date32 => DataType::Date,
        Sql::Time(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => DataType::Time,
        Sql::JSON | Sql::JSONB => DataType::Json,
        Sql::Uuid => DataType::Uuid,
        Sql::HugeInt => DataType::Decimal { precision: MAX_PRECISION as u8, scale: 0 },
        Sql::Timestamp(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) | Sql::Datetime(_) | Sql::TimestampNtz(_) => {
            DataType::Timestamp
        }
        Sql::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => DataType::Instant,
        Sql::Char(_)
        | Sql::Character(_)
        | Sql::CharVarying(_)
        | Sql::CharacterVarying(_)
        | Sql::Varchar(_)
        | Sql::Nvarchar(_)
        | Sql::Text
        | Sql::TinyText
        | Sql::MediumText
        | Sql::LongText
        | Sql::String(_)
        | Sql::Clob(_) => DataType::Utf8,
        Sql::Enum(members, _) => DataType::enumeration(members.iter().map(label).collect())?,
        Sql::Binary(_)
        | Sql::Varbinary(_)
        | Sql::Blob(_)
        | Sql::TinyBlob
        | Sql::MediumBlob
        | Sql::LongBlob
        | Sql::Bytea
        | Sql::Bytes(_) => DataType::Binary,
        Sql::Interval { .. } => DataType::Interval,
        Sql::Array(_) | Sql::Struct(..) | Sql::Map(..) => nested(ty)?,
        Sql::Tuple(_) | Sql::Nested(_) => return Err(SqlError::unsupported(format!("the nested type {ty}"))),
        Sql::Custom(name, modifiers) => return named(&name.to_string(), modifiers, ty),
        other => return Err(SqlError::unsupported(format!("the type {other}"))),
    })
}

/// Parses a type name such as `STRUCT(id INT, tags TEXT[])`.
///
/// # Errors
/// If the text is not the name of a supported type.
pub fn parse_type(text: &str) -> Result<DataType, SqlError> {
    let tokens = rewrite::tokenize(text)?;
    token::on_deep_stack(&tokens, || {
        let mut parser = tree::parser(&tokens);
        let ty = type_names::parse(&mut parser).map_err(SqlError::from_parser)?;
        tree::expect_end(&parser)?;
        from_sql(&ty)
    })
}

/// The target types of the casts in a script.
#[must_use]
pub fn cast_types(sql: &str) -> Vec<DataType> {
    let tokens = rewrite::tokenize(sql).unwrap_or_default();
    let found = token::on_deep_stack(&tokens, || {
        let (mut parser, mut types) = (tree::parser(&tokens), vec![]);
        while parser.peek_token_ref().token != Token::EOF {
            let before = parser.next_token();
            if matches!(before.token, Token::DoubleColon | Token::Gt) || token::keyword(Some(&before)) == Keyword::AS {
                types.extend(parser.try_parse(type_names::parse).ok().and_then(|ty| from_sql(&ty).ok()));
            }
        }
        Ok(types)
    });
    found.unwrap_or_default()
}

fn label(member: &EnumMember) -> String {
    let (EnumMember::Name(label) | EnumMember::NamedValue(label, _)) = member;
    label.clone()
}

/// The element type in the name of an array type.
pub(crate) fn element(ty: &Sql) -> Option<&Sql> {
    use ArrayElemTypeDef::{AngleBracket, Parenthesis, SquareBracket};
    let Sql::Array(AngleBracket(element) | SquareBracket(element, _) | Parenthesis(element)) = ty else { return None };
    Some(element)
}

fn nested(ty: &Sql) -> Result<DataType, SqlError> {
    Ok(match ty {
        Sql::Map(key, value) => DataType::map(child(key)?, child(value)?)?,
        Sql::Struct(fields, _) => {
            let mut named = Vec::with_capacity(fields.len());
            for field in fields {
                let Some(name) = &field.field_name else { return Ok(DataType::Json) };
                named.push((name.value.clone(), child(&field.field_type)?));
            }
            if named.is_empty() { DataType::Json } else { DataType::structure(named)? }
        }
        _ => match (element(ty).map_or(Ok(DataType::Json), child)?, ty) {
            (DataType::Json, _) => DataType::JsonArray,
            (DataType::Float32, Sql::Array(ArrayElemTypeDef::SquareBracket(_, Some(size)))) => DataType::vector(*size)?,
            // A declared size is a limit of the column, like that of a VARCHAR.
            (element, _) => DataType::list(element).check_limits()?,
        },
    })
}

/// The type of an element or field. JSON stands in for the types of other systems, since it holds any value.
fn child(ty: &Sql) -> Result<DataType, SqlError> {
    const STRINGS: [&str; 7] = ["inet", "cidr", "macaddr", "macaddr8", "citext", "ltree", "xml"];
    match ty {
        Sql::Custom(name, _) if STRINGS.contains(&name.to_string().to_ascii_lowercase().as_str()) => Ok(DataType::Utf8),
        _ if is_bare_decimal(ty) => from_sql(&any_decimal()),
        _ => from_sql(ty).or_else(|error| if error.cause == Cause::NotSupported { Ok(DataType::Json) } else { Err(error) }),
    }
}

/// Types of Oracle and MySQL that the parser does not know.
fn named(name: &str, modifiers: &[String], ty: &Sql) -> Result<DataType, SqlError> {
    let number = |at: usize| modifiers.get(at).and_then(|modifier| modifier.trim().parse().ok());
    match (name.to_ascii_lowercase().as_str(), modifiers.len()) {
        ("vector", 0) => Ok(DataType::list(DataType::Float32)),
        ("vector", 2) if let Some(array) = vector_as_array(ty) => from_sql(&array),
        ("vector", 1 | 2) if modifiers.get(1).is_none_or(|element| element.eq_ignore_ascii_case("f32")) => {
            Ok(DataType::vector(number(0).unwrap_or(0))?)
        }
        ("year", _) => Ok(DataType::Int16),
        ("int1", _) => Ok(DataType::Int8),
        ("uinteger", 0) => Ok(DataType::UInt32),
        ("middleint" | "int3", _) => Ok(DataType::Int32),
        ("fixed", 0) => decimal(ExactNumberInfo::None),
        ("timestamp_s" | "timestamp_ms" | "timestamp_us", 0) => Ok(DataType::Timestamp),
        ("ntext" | "longvarchar" | "bpchar" | "name", 0) => Ok(DataType::Utf8),
        ("image" | "raw", 0) => Ok(DataType::Binary),
        ("number" | "fixed", 1 | 2) if number(0).is_some() => {
            decimal(ExactNumberInfo::PrecisionAndScale(number(0).unwrap_or(0), number(1).map_or(0, |scale: u64| scale as i64)))
        }
        _ => Err(SqlError::unsupported(format!("the type {ty}"))),
    }
}

/// SingleStore's `VECTOR(n, element)` with elements other than F32, as an array of fixed size.
pub(crate) fn vector_as_array(ty: &Sql) -> Option<Sql> {
    let Sql::Custom(name, modifiers) = ty else { return None };
    let [size, element] = &modifiers[..] else { return None };
    let element = match element.to_ascii_uppercase().as_str() {
        "F64" => Sql::Double(ExactNumberInfo::None),
        "I8" => Sql::TinyInt(None),
        "I16" => Sql::SmallInt(None),
        "I32" => Sql::Int(None),
        "I64" => Sql::BigInt(None),
        _ => return None,
    };
    let array = ArrayElemTypeDef::SquareBracket(Box::new(element), Some(size.parse().ok()?));
    name.to_string().eq_ignore_ascii_case("vector").then_some(Sql::Array(array))
}

/// What a cast to a type leaves of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// So many characters.
    Characters(u64),
    /// So many bytes.
    Bytes(u64),
    /// So many digits of a second.
    Seconds(u64),
}

/// The length or precision that a type name has.
pub(crate) fn limit(ty: &Sql) -> Option<Limit> {
    match ty {
        Sql::Char(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::Character(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::CharVarying(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::CharacterVarying(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::Varchar(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::Nvarchar(Some(CharacterLength::IntegerLength { length, .. })) => Some(Limit::Characters(*length)),
        Sql::Binary(Some(length)) | Sql::Varbinary(Some(BinaryLength::IntegerLength { length })) => Some(Limit::Bytes(*length)),
        // Microseconds are all there is.
        Sql::Time(Some(digits), _)
        | Sql::Timestamp(Some(digits), _)
        | Sql::Datetime(Some(digits))
        | Sql::TimestampNtz(Some(digits))
            if *digits < 6 =>
        {
            Some(Limit::Seconds(*digits))
        }
        Sql::Custom(name, _) if name.to_string().eq_ignore_ascii_case("timestamp_s") => Some(Limit::Seconds(0)),
        Sql::Custom(name, _) if name.to_string().eq_ignore_ascii_case("timestamp_ms") => Some(Limit::Seconds(3)),
        _ => None,
    }
}

/// The DECIMAL of a column without precision and scale: ten digits behind the point, and as many before it as there can be.
pub(crate) fn any_decimal() -> Sql {
    Sql::Decimal(ExactNumberInfo::PrecisionAndScale(MAX_PRECISION, 10))
}

/// Whether it is a DECIMAL without precision and scale.
pub(crate) fn is_bare_decimal(ty: &Sql) -> bool {
    matches!(ty, Sql::Decimal(ExactNumberInfo::None) | Sql::Numeric(ExactNumberInfo::None) | Sql::Dec(ExactNumberInfo::None))
}

fn decimal(info: ExactNumberInfo) -> Result<DataType, SqlError> {
    let (precision, scale) = match info {
        ExactNumberInfo::None => (10, 0),
        ExactNumberInfo::Precision(precision) => (precision, 0),
        ExactNumberInfo::PrecisionAndScale(precision, scale) => (precision, scale),
    };
    if !(1..=MAX_PRECISION).contains(&precision) || scale < 0 || scale.unsigned_abs() > precision {
        return Err(SqlError::new(format!(
            "invalid type DECIMAL({precision},{scale}): precision must be 1 to {MAX_PRECISION}, and scale 0 to the precision"
        )));
    }
    // Both are at most 38 here.
    Ok(DataType::Decimal { precision: precision as u8, scale: scale as i8 })
}
