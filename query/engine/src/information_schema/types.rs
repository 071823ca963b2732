//! Types by the names that MySQL has for them.

use stoa_plan::{Collation, DataType};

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
    /// Of a column of a type, and that type as it was declared.
    pub fn of(ty: DataType, declared: &str) -> MySqlType {
        let number = |name: &str, width: u32, digits: u64| {
            let (unsigned, plain) = (name.contains(' '), name.split(' ').next().unwrap_or(name));
            let shown = format!("{plain}({width}){}", if unsigned { " unsigned" } else { "" });
            MySqlType { name: plain.into(), declared: name.into(), shown, precision: Some((digits, 0)), ..MySqlType::default() }
        };
        let float = |name: &str, digits| MySqlType { precision: Some((digits, 0)), ..named(name) };
        let name = ty.name();
        match ty {
            DataType::Bool => MySqlType { declared: "boolean".into(), ..number("tinyint", 1, 3) },
            DataType::Int8 => number("tinyint", 4, 3),
            DataType::Int16 => number("smallint", 6, 5),
            DataType::Int32 => number("int", 11, 10),
            DataType::Int64 => number("bigint", 20, 19),
            DataType::UInt8 => number("tinyint unsigned", 3, 3),
            DataType::UInt16 => number("smallint unsigned", 5, 5),
            DataType::UInt32 => number("int unsigned", 10, 10),
            DataType::UInt64 => number("bigint unsigned", 20, 20),
            DataType::Float32 => float("float", 12),
            DataType::Float64 => float("double", 22),
            DataType::Decimal { precision, scale } => {
                let declared = format!("decimal({precision},{scale})");
                let precision = Some((precision.into(), u64::try_from(scale).unwrap_or(0)));
                MySqlType { name: "decimal".into(), shown: declared.clone(), declared, precision, ..MySqlType::default() }
            }
            DataType::Timestamp => {
                let digits = parameter(declared).filter(|digits| *digits < 6).unwrap_or(6);
                let declared = if digits == 0 { "datetime".to_owned() } else { format!("datetime({digits})") };
                let shown = declared.clone();
                // Without digits the parser takes all of them.
                let declared = if digits == 0 { "datetime(0)".to_owned() } else { declared };
                MySqlType { name: "datetime".into(), declared, shown, seconds: Some(digits), ..MySqlType::default() }
            }
            DataType::Utf8 => bytes_or_text("varchar", "text", declared),
            DataType::Collated(_) => bytes_or_text("varchar", "text", Collation::split(declared).0),
            DataType::Enum(_) => bytes_or_text("varchar", "text", if declared.is_empty() { &name } else { declared }),
            // Clients receive JSON. Field names and labels keep their case.
            ty if ty.is_nested() => MySqlType {
                declared: if declared.is_empty() { name } else { declared.to_owned() },
                ..named(if ty.element().is_some() { "json[]" } else { "json" })
            },
            DataType::Binary => bytes_or_text("varbinary", "blob", declared),
            _ => named(&if declared.is_empty() { name } else { declared.to_owned() }.to_lowercase()),
        }
    }
}

fn named(name: &str) -> MySqlType {
    let plain = name.split('(').next().unwrap_or(name).trim();
    MySqlType { name: plain.into(), declared: name.into(), shown: name.into(), ..MySqlType::default() }
}

/// With a length it is of the first kind, otherwise of the second unless its word is one of MySQL's.
fn bytes_or_text(limited: &str, unlimited: &str, declared: &str) -> MySqlType {
    let word = declared.to_lowercase();
    if word.starts_with("enum(") {
        let declared = format!("enum{}", &declared[4..]);
        return MySqlType { declared: declared.clone(), shown: declared, ..named("enum") };
    }
    if let Some(length) = parameter(declared) {
        // CHAR is not padded, and so a VARCHAR.
        return MySqlType { length: Some(length), ..named(&format!("{limited}({length})")) };
    }
    let known = |name: &str| TEXTS.iter().find(|(known, _)| *known == name);
    let (name, length) = known(&word).or_else(|| known(unlimited)).copied().unwrap_or(("text", 65_535));
    MySqlType { length: Some(length), ..named(name) }
}

/// The number in parentheses of a declared type.
fn parameter(declared: &str) -> Option<u64> {
    let (_, number) = declared.split_once('(')?;
    number[..number.find(|c: char| !c.is_ascii_digit())?].parse().ok()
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
            (DataType::Utf8, "CHAR(3)", "varchar(3)", "varchar(3)"),
            (DataType::Utf8, "STRING", "text", "text"),
            (DataType::Utf8, "LONGTEXT", "longtext", "longtext"),
            (DataType::Binary, "VARBINARY(9)", "varbinary(9)", "varbinary(9)"),
            (DataType::Date, "DATE", "date", "date"),
            (DataType::Utf8, "ENUM('a', 'B')", "enum('a', 'B')", "enum('a', 'B')"),
        ] {
            let found = MySqlType::of(ty, written);
            assert_eq!((found.declared.as_str(), found.shown.as_str()), (declared, shown), "{written}");
        }
    }
}
