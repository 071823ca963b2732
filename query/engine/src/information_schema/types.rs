//! Types by the names that MySQL has for them.

use stoa_plan::DataType;
use stoa_plan::types::internal::ColumnType;
use stoa_plan::types::{Declaration, EnumType};

/// A type in MySQL's words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MySqlType {
    /// `varchar`.
    pub name: String,
    /// `varchar(20)`, as SHOW CREATE TABLE has it, so that it is this type again.
    pub declared: String,
    /// The same as programs take it apart: with display widths, and `tinyint(1)` for truth values.
    pub shown: String,
    /// Characters of a text, or bytes.
    pub length: Option<u64>,
    /// Digits, and those behind the point.
    pub precision: Option<(u64, u64)>,
    /// The display width of an integer.
    pub width: Option<u64>,
    /// Digits of a second.
    pub seconds: Option<u64>,
}

/// Words of declared types that MySQL has too, with the most characters of each.
const TEXTS: [(&str, u64); 8] = [
    ("tinytext", 255),
    ("mediumtext", 16_777_215),
    ("longtext", 4_294_967_295),
    ("text", 65_535),
    ("tinyblob", 255),
    ("mediumblob", 16_777_215),
    ("longblob", 4_294_967_295),
    ("blob", 65_535),
];

impl MySqlType {
    /// The type as it was declared, in the spelling of the announced version. ORMs drop and add a column that is reported otherwise.
    pub fn reported(column: ColumnType<'_>, is_mysql_8: bool) -> MySqlType {
        let (of, parts) = (MySqlType::of(column), column.form);
        let is_bare = || column.with_collation(None).encode() == parts.name;
        match column.logical {
            DataType::Timestamp if parts.is("TIMESTAMP") => with_seconds("timestamp", &parts),
            // Without MySQL's semantics these have no limit.
            DataType::Utf8 | DataType::Collated(_) if column.is_char() && is_bare() => named("char"),
            DataType::Binary if parts.is("BINARY") && is_bare() => named("binary"),
            // MySQL 8 keeps only the display widths that mean something.
            ty if is_mysql_8 && ty.is_integer() && of.width.is_some() => {
                let keeps_width = parts.zerofill || ty == DataType::Int8 && of.width == Some(1);
                let unsigned = ty.to_arrow().is_unsigned_integer();
                let shown = if keeps_width { of.shown.clone() } else { format!("{}{}", of.name, attributes(unsigned, &parts)) };
                MySqlType { declared: shown.clone(), shown, ..of }
            }
            _ => of,
        }
    }

    /// The type of MySQL that has the same values, by which drivers decode them.
    pub fn of(column: ColumnType<'_>) -> MySqlType {
        let (ty, parts) = (column.logical, column.form);
        let declared = || Some(column.encode()).filter(|declared| !declared.is_empty()).unwrap_or_else(|| ty.name());
        match ty {
            DataType::Bool if parts.is("BIT") => MySqlType::of(ColumnType::undeclared(DataType::Bit(1))),
            DataType::Bool => {
                MySqlType { declared: "boolean".into(), ..integer(DataType::Int8, &Declaration { length: Some(1), ..parts }) }
            }
            DataType::Bit(width) => MySqlType { precision: Some((width.into(), 0)), ..named(&format!("bit({width})")) },
            DataType::Int16 if parts.is("YEAR") => named("year"),
            _ if ty.is_integer() => integer(ty, &parts),
            _ if ty.is_numeric() => fraction(ty, &parts),
            DataType::Timestamp => with_seconds("datetime", &parts),
            DataType::Instant if parts.strict => with_seconds("timestamp", &parts),
            DataType::Time if parts.length.is_some() => with_seconds("time", &parts),
            DataType::Utf8 | DataType::Collated(_) => {
                bytes_or_text(if column.is_char() { "char" } else { "varchar" }, "text", &parts)
            }
            DataType::Enum(labels) => enumeration(labels),
            // Clients receive JSON. Field names and labels keep their case.
            ty if ty.is_nested() => {
                MySqlType { declared: declared(), ..named(if ty.element().is_some() { "json[]" } else { "json" }) }
            }
            DataType::Binary if parts.geometry().is_some() => named(&parts.name.to_lowercase()),
            DataType::Binary => bytes_or_text(if parts.is("BINARY") { "binary" } else { "varbinary" }, "blob", &parts),
            _ => named(&declared().to_lowercase()),
        }
    }
}

/// The column option that restores the meaning of a type in any session. Only MySQL's dialect needs to be told of Stoa's meaning.
pub(super) fn type_option(column: ColumnType<'_>, mysql: bool) -> Option<String> {
    let (ty, parts) = (column.logical, column.form);
    let is_ambiguous = match MySqlType::of(column).name.as_str() {
        "char" | "binary" | "enum" | "year" | "mediumint" => true,
        "time" => parts.length.is_none(),
        "float" | "double" if parts.scale.is_some() => true,
        _ => ty == DataType::Bool || parts.zerofill && !parts.unsigned,
    };
    match parts.srid {
        Some(srid) => Some(format!("SRID {srid}")),
        None if parts.strict || ty == DataType::Bit(1) => Some(Declaration::STRICT.to_owned()),
        None => (mysql && is_ambiguous).then(|| "STOA SEMANTICS".to_owned()),
    }
}

fn attributes(unsigned: bool, parts: &Declaration<'_>) -> String {
    [if unsigned { " unsigned" } else { "" }, if parts.zerofill { " zerofill" } else { "" }].concat()
}

fn integer(ty: DataType, parts: &Declaration<'_>) -> MySqlType {
    let (name, width, digits) = match ty {
        DataType::Int8 => ("tinyint", 4, 3),
        DataType::UInt8 => ("tinyint", 3, 3),
        DataType::Int16 => ("smallint", 6, 5),
        DataType::UInt16 => ("smallint", 5, 5),
        DataType::Int32 if parts.is("MEDIUMINT") => ("mediumint", 9, 7),
        DataType::UInt32 if parts.is("MEDIUMINT") => ("mediumint", 8, 7),
        DataType::Int32 => ("int", 11, 10),
        DataType::UInt32 => ("int", 10, 10),
        DataType::Int64 => ("bigint", 20, 19),
        _ => ("bigint", 20, 20),
    };
    let attributes = attributes(ty.to_arrow().is_unsigned_integer(), parts);
    let width = parts.length.unwrap_or(width);
    let shown = format!("{name}({width}){attributes}");
    let declared = if parts.length.is_some() { shown.clone() } else { format!("{name}{attributes}") };
    MySqlType { declared, shown, width: Some(width), precision: Some((digits, 0)), ..named(name) }
}

fn fraction(ty: DataType, parts: &Declaration<'_>) -> MySqlType {
    let (name, size, digits) = match ty {
        DataType::Decimal { precision, scale } => {
            let digits = parts.length.filter(|_| parts.strict).unwrap_or(u64::from(precision));
            ("decimal", Some((digits, u64::from(scale.unsigned_abs()))), digits)
        }
        DataType::Float32 => ("float", parts.length.zip(parts.scale), 12),
        _ => ("double", parts.length.zip(parts.scale), 22),
    };
    let arguments = size.map(|(digits, scale)| format!("({digits},{scale})")).unwrap_or_default();
    let declared = format!("{name}{arguments}{}", attributes(parts.unsigned, parts));
    MySqlType { name: name.into(), precision: size.or(Some((digits, 0))), ..named(&declared) }
}

fn enumeration(ty: EnumType) -> MySqlType {
    let lengths = ty.labels().iter().map(|label| label.chars().count() as u64);
    let (name, length) = if ty.is_set() { ("set", lengths.reduce(|all, next| all + 1 + next)) } else { ("enum", lengths.max()) };
    MySqlType { length, ..named(&format!("{name}({})", ty.quoted_labels(","))) }
}

fn named(name: &str) -> MySqlType {
    let plain = name.split('(').next().unwrap_or(name).trim();
    MySqlType { name: plain.into(), declared: name.into(), shown: name.into(), ..MySqlType::default() }
}

/// With a length it is of the first kind, otherwise of the second unless its word is one of MySQL's.
fn bytes_or_text(limited: &str, unlimited: &str, parts: &Declaration<'_>) -> MySqlType {
    let word = parts.name.to_lowercase();
    if let Some(length) = parts.length {
        return MySqlType { length: Some(length), ..named(&format!("{limited}({length})")) };
    }
    let known = |name: &str| TEXTS.iter().find(|(known, _)| *known == name);
    let (name, length) = known(&word).or_else(|| known(unlimited)).copied().unwrap_or(("text", 65_535));
    MySqlType { length: Some(length), ..named(name) }
}

fn with_seconds(name: &str, parts: &Declaration<'_>) -> MySqlType {
    let digits = parts.length.unwrap_or(6).min(6);
    let explicit = format!("{name}({digits})");
    let shown = if digits == 0 { name.to_owned() } else { explicit.clone() };
    // Only with MySQL's semantics does the bare name mean whole seconds.
    MySqlType { declared: if parts.strict { shown.clone() } else { explicit }, shown, seconds: Some(digits), ..named(name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_have_the_names_of_mysql() {
        for (ty, written, declared, shown) in [
            (DataType::Bool, "BOOL", "boolean", "tinyint(1)"),
            (DataType::Int32, "INTEGER", "int", "int(11)"),
            (DataType::UInt64, "BIGINT UNSIGNED", "bigint unsigned", "bigint(20) unsigned"),
            (DataType::Decimal { precision: 9, scale: 2 }, "NUMERIC(9,2)", "decimal(9,2)", "decimal(9,2)"),
            (DataType::Timestamp, "TIMESTAMP", "datetime(6)", "datetime(6)"),
            (DataType::Timestamp, "DATETIME(0)", "datetime(0)", "datetime"),
            (DataType::Utf8, "CHAR(3)", "char(3)", "char(3)"),
            (DataType::Utf8, "STRING", "text", "text"),
            (DataType::Utf8, "LONGTEXT", "longtext", "longtext"),
            (DataType::Binary, "VARBINARY(9)", "varbinary(9)", "varbinary(9)"),
            (DataType::Date, "DATE", "date", "date"),
            (DataType::Int8, "TINYINT(1)", "tinyint(1)", "tinyint(1)"),
            (DataType::enumeration(vec!["a".into(), "B".into()]).unwrap(), "", "enum('a','B')", "enum('a','B')"),
        ] {
            let found = MySqlType::of(ColumnType::decode(ty, written));
            assert_eq!((found.declared.as_str(), found.shown.as_str()), (declared, shown), "{written}");
        }
    }

    #[test]
    fn declared_types_are_reported_in_the_spelling_of_the_version() {
        for (ty, written, old, new) in [
            (DataType::Bool, "BOOL", "tinyint(1)", "tinyint(1)"),
            (DataType::Int8, "TINYINT(1)", "tinyint(1)", "tinyint(1)"),
            (DataType::UInt8, "TINYINT(1) UNSIGNED", "tinyint(1) unsigned", "tinyint unsigned"),
            (DataType::Int16, "YEAR", "year", "year"),
            (DataType::Int32, "INT(5)", "int(5)", "int"),
            (DataType::UInt32, "INT UNSIGNED ZEROFILL", "int(10) unsigned zerofill", "int(10) unsigned zerofill"),
            (DataType::Timestamp, "TIMESTAMP", "timestamp(6)", "timestamp(6)"),
            (DataType::Timestamp, "", "datetime(6)", "datetime(6)"),
            (DataType::Utf8, "CHAR", "char", "char"),
            (DataType::Utf8, "CHAR LARGE OBJECT", "text", "text"),
            (DataType::Binary, "BINARY", "binary", "binary"),
        ] {
            let shown = [false, true].map(|is_mysql_8| MySqlType::reported(ColumnType::decode(ty, written), is_mysql_8).shown);
            assert_eq!(shown, [old, new], "{written}");
        }
    }
}
