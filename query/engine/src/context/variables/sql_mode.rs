//! The flags of `sql_mode`.

/// The flags in the order in which MySQL lists them, and the consequence for those that have no effect.
const FLAGS: &[(&str, Option<&str>)] = &[
    ("REAL_AS_FLOAT", Some("mysql_column_types decides the precision of REAL")),
    ("PIPES_AS_CONCAT", None),
    ("ANSI_QUOTES", None),
    ("IGNORE_SPACE", None),
    ("ONLY_FULL_GROUP_BY", None),
    ("NO_UNSIGNED_SUBTRACTION", Some("the type of a difference does not change")),
    ("NO_DIR_IN_CREATE", None),
    ("ANSI", None),
    ("NO_AUTO_VALUE_ON_ZERO", None),
    ("NO_BACKSLASH_ESCAPES", None),
    ("STRICT_TRANS_TABLES", None),
    ("STRICT_ALL_TABLES", None),
    ("NO_ZERO_IN_DATE", None),
    ("NO_ZERO_DATE", None),
    ("ALLOW_INVALID_DATES", Some("dates such as February 30 are rejected")),
    ("ERROR_FOR_DIVISION_BY_ZERO", None),
    ("TRADITIONAL", None),
    ("NO_AUTO_CREATE_USER", None),
    ("HIGH_NOT_PRECEDENCE", Some("NOT binds less tightly than comparisons")),
    ("NO_ENGINE_SUBSTITUTION", None),
    ("PAD_CHAR_TO_FULL_LENGTH", Some("CHAR values are not padded")),
    ("TIME_TRUNCATE_FRACTIONAL", Some("the rounding of fractional seconds does not change")),
    ("EMPTY_STRING_IS_NULL", Some("empty strings are not NULL")),
    ("SIMULTANEOUS_ASSIGNMENT", Some("UPDATE assigns from left to right")),
];

/// A value as MySQL reports it: in upper case and in order, with the flags that combinations stand for.
pub(super) fn expanded(value: &str) -> String {
    let value = value.to_ascii_uppercase();
    let combinations = value.split(',').map(|flag| match flag.trim() {
        "ANSI" => "REAL_AS_FLOAT,PIPES_AS_CONCAT,ANSI_QUOTES,IGNORE_SPACE,ONLY_FULL_GROUP_BY,ANSI",
        "TRADITIONAL" => {
            "STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,TRADITIONAL,\
             NO_ENGINE_SUBSTITUTION"
        }
        flag => flag,
    });
    let mut flags: Vec<&str> = combinations.flat_map(|flags| flags.split(',')).filter(|flag| !flag.is_empty()).collect();
    flags.sort_by_key(|flag| (FLAGS.iter().position(|(known, _)| known == flag), *flag));
    flags.dedup();
    flags.join(",")
}

/// What an expanded value does not do.
pub(crate) fn warning(value: &str) -> Option<String> {
    let ignored = value.split_terminator(',').filter_map(|flag| {
        let known = FLAGS.iter().find(|(known, _)| *known == flag);
        let consequence = known.map_or(Some("it is unknown, and statements keep their meaning"), |known| known.1)?;
        Some(format!("sql_mode {flag} has no effect: {consequence}"))
    });
    let lenient = "sql_mode is always strict: invalid, missing and oversized values are errors instead of being adjusted";
    let all: Vec<String> = ignored.chain((!value.contains("STRICT_")).then(|| lenient.to_owned())).collect();
    (!all.is_empty()).then(|| all.join("; "))
}
