//! The values, types, dialects and zones of the matrix, and the notations that only files have.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Stoa,
    MySql,
    /// MySQL's, with the variables of `--compatibility mysql`.
    Preset,
}

#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The type of the value.
    pub source: &'static str,
    /// The value in SQL, which has this type in all dialects.
    pub literal: &'static str,
    pub target: &'static str,
    pub dialect: Dialect,
    pub zone: &'static str,
}

pub const DIALECTS: [Dialect; 3] = [Dialect::Stoa, Dialect::MySql, Dialect::Preset];

pub const ZONES: [&str; 3] = ["UTC", "+09:00", "America/New_York"];

pub const TARGETS: [&str; 27] = [
    "BOOLEAN",
    "TINYINT",
    "INT",
    "BIGINT",
    "BIGINT UNSIGNED",
    "FLOAT",
    "DOUBLE",
    "DECIMAL(5,2)",
    "DECIMAL(30,10)",
    "DATE",
    "TIME",
    "DATETIME",
    "DATETIME(3)",
    "TIMESTAMP",
    "TIMESTAMPTZ",
    "YEAR",
    "INTERVAL",
    "TEXT",
    "VARCHAR(12)",
    "BLOB",
    "JSON",
    "UUID",
    "ENUM('a', '12', 'true')",
    "SET('a', 'b')",
    "BIT(16)",
    "INT[]",
    "STRUCT(a INT, b TEXT)",
];

const TEXTS: &[&str] = &[
    "''",
    "'a'",
    "'b,a'",
    "'true'",
    "'12'",
    "' 12 '",
    "'-1.5'",
    "'127.5'",
    "'1.005'",
    "'12.0'",
    "'1e3'",
    "'1e39'",
    "'NaN'",
    "'12abc'",
    "'(12.50)'",
    "'18446744073709551615'",
    "'20240131'",
    "'20240131102030'",
    "'24/1/31'",
    "'69-01-02'",
    "'2024-02-30'",
    "'0000-00-00'",
    "'2020-01-02 03:04:05+02:00'",
    "'2020-01-02 23:04:05-02:00'",
    "'2020-01-02T03:04:05.6789Z'",
    "'2020-01-02 03:04:05 Europe/Berlin'",
    "'2024-03-10 02:30:00'",
    "'2016-12-31 23:59:60'",
    "'10:20:30.5'",
    "'25:00:00'",
    "'1 day'",
    "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'",
    "'[1, 2.5]'",
    "'{\"a\": 1}'",
    "'naïve 東京 and more'",
];

/// Types with literals of them.
pub const VALUES: [(&str, &[&str]); 20] = [
    ("TEXT", TEXTS),
    ("BOOLEAN", &["TRUE"]),
    ("BIGINT", &["0", "2", "-129", "70", "20240131", "1700000000", "9007199254740993"]),
    ("BIGINT UNSIGNED", &["18446744073709551615"]),
    ("DECIMAL(4,2)", &["11.90", "-10.50"]),
    ("DECIMAL(4,1)", &["127.5"]),
    ("DECIMAL(25,5)", &["12345678901234567890.12345"]),
    ("DOUBLE", &["1.005e0", "2.5e0", "-0.5e0", "7e0", "1e15", "1e300"]),
    ("FLOAT", &["CAST(0.1 AS FLOAT)"]),
    ("DATE", &["DATE '2024-06-01'"]),
    ("TIME", &["TIME '10:20:30'", "TIME '23:59:59.654321'"]),
    ("TIMESTAMP", &["TIMESTAMP '2024-06-01 12:00:00'", "TIMESTAMP '2024-11-03 01:30:59.654321'"]),
    ("TIMESTAMPTZ", &["TIMESTAMPTZ '2024-06-01 23:30:00+00:00'"]),
    ("INTERVAL", &["CAST('1 day 2 hours' AS INTERVAL)"]),
    ("BLOB", &["x'3132'", "x'ff00'", "x'a0eebc999c0b4ef8bb6d6bb9bd380a11'"]),
    ("JSON", &["CAST('1.5' AS JSON)", "CAST('\"a\"' AS JSON)", "CAST('[1,2]' AS JSON)"]),
    ("UUID", &["CAST('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11' AS UUID)"]),
    ("BIGINT[]", &["CAST('[1,3000000000]' AS BIGINT[])"]),
    ("DOUBLE[]", &["CAST('[1.5,null]' AS DOUBLE[])"]),
    ("STRUCT(a BIGINT)", &["CAST('{\"a\":1}' AS STRUCT(a BIGINT))"]),
];

impl Case {
    /// The text of a string.
    pub fn text(&self) -> Option<&'static str> {
        self.literal.strip_prefix('\'')?.strip_suffix('\'')
    }

    fn has_integer_target(&self) -> bool {
        let is_tinyint = self.target == "BOOLEAN" && self.dialect == Dialect::Preset;
        is_tinyint || self.target == "YEAR" || self.target.trim_end_matches(" UNSIGNED").ends_with("INT")
    }

    fn has_numeric_target(&self) -> bool {
        self.has_integer_target() || ["FLOAT", "DOUBLE", "DECIMAL"].iter().any(|name| self.target.starts_with(name))
    }

    /// The value that a string stands for in a file, as a literal of MySQL's dialect, if that is not the string itself.
    pub fn decoded(&self) -> Option<&'static str> {
        let is_date = ["DATE", "TIMESTAMP"].iter().any(|name| self.target.starts_with(name));
        Some(match self.text()? {
            "12.0" if self.has_integer_target() => "12",
            "1e3" if self.has_integer_target() => "1000",
            "(12.50)" if self.has_numeric_target() && !(self.has_integer_target() && self.dialect == Dialect::Stoa) => "-12.50",
            "0000-00-00" if is_date => "'0000-00-00'",
            "25:00:00" if self.target == "TIME" => "'25:00:00'",
            _ => return None,
        })
    }

    /// The string as a literal, with a minus sign for the parentheses that a negative number can have in a file.
    pub fn signed(&self) -> &'static str {
        if self.literal == "'(12.50)'" && self.has_numeric_target() { "'-12.50'" } else { self.literal }
    }

    /// The number that a hexadecimal literal is in a numeric context of MySQL's dialect.
    pub fn hexadecimal_number(&self) -> Option<String> {
        let digits = self.literal.strip_prefix("x'")?.strip_suffix('\'').filter(|digits| *digits != "3132")?;
        let is_number = self.dialect != Dialect::Stoa && (self.has_numeric_target() || self.target == "BOOLEAN");
        // One of more than 64 bits has no number, so VALUES is its reference.
        is_number.then(|| u64::from_str_radix(digits, 16).map_or(self.literal.to_owned(), |number| number.to_string()))
    }
}
