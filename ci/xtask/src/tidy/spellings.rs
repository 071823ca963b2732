//! Stored bytes and messages keep their released spellings, and only the codec of a typed value knows them.

use super::{Finding, Source};

/// A typed value, the code that reads or writes its spelling, and the files or folders that may contain such code.
struct Codec {
    value: &'static str,
    spellings: &'static [&'static str],
    /// The name of the string that must not be searched.
    searched: Option<&'static str>,
    files: &'static [&'static str],
}

const CODECS: [Codec; 7] = [
    Codec {
        value: "StoredSql",
        spellings: &["ON_UPDATE", "NATIVE_TYPES_MARK", "/* stoa:", "dialect: mysql", "Dialect::of(", ".mark()", "invoker_view("],
        searched: None,
        files: &["query/sql/src/dialect/stored.rs", "query/sql/src/source.rs", "query/sql/src/lib.rs"],
    },
    Codec {
        value: "ColumnType",
        spellings: &["Declaration::parse(", "EnumType::parse(", "Collation::split("],
        searched: Some("sql_type"),
        // The entry of a database spells its collation as a column does, and plans pass an ENUM type by its name.
        files: &["base/types/src/", "query/engine/src/databases.rs", "query/functions/src/numbered.rs"],
    },
    Codec {
        value: "TableName",
        spellings: &["\\u{2}", "#dropped:", "#pipeline:"],
        searched: None,
        files: &["schema/src/names.rs"],
    },
    Codec {
        value: "LocalName",
        spellings: &["\\u{1}"],
        searched: None,
        // Statement shapes and the binder's aliases use the character because no name contains it. They are not keys.
        files: &[
            "schema/src/names.rs",
            "query/sql/src/shape",
            "query/sql/src/syntax.rs",
            "query/sql/src/bind/changes/own_table.rs",
        ],
    },
    Codec { value: "split_name", spellings: &["__split"], searched: None, files: &["base/replication/src/split.rs"] },
    Codec { value: "ViewSegments", spellings: &[" from states"], searched: None, files: &["exec/src/context/view_segments.rs"] },
    Codec {
        value: "stoa_error::internal",
        spellings: &[": duplicate key ", "identity check failed"],
        searched: Some("message"),
        files: &[
            "base/error/src/internal/",
            // These read the messages of other libraries.
            "query/sql/src/redact.rs",
            "io/files/src/json/framing.rs",
            // This edits the row of an error from a partition.
            "query/engine/src/writes/target.rs",
        ],
    },
];

/// The beginnings of the names of methods that search a string.
const SEARCHES: [&str; 12] = [
    "contains",
    "starts_with",
    "ends_with",
    "strip_",
    "find",
    "rfind",
    "split",
    "rsplit",
    "match",
    "replace",
    "eq_ignore",
    "to_ascii",
];

/// Spellings outside their codecs. Tests and `compat` modules may have them.
#[must_use]
pub fn check(source: Source<'_>) -> Vec<Finding> {
    let is_exempt = ["/compat.rs", "/compat/", "/fuzz/"].iter().any(|part| source.path.contains(part));
    if is_exempt || source.is_test() || source.path.starts_with("ci/") {
        return vec![];
    }
    let mut findings = Vec::new();
    for codec in CODECS.iter().filter(|codec| !codec.files.iter().any(|file| source.path.starts_with(file))) {
        let lines = source.code().filter(|(_, line)| !line.trim_start().starts_with("//") && codec.occurs_in(line));
        findings.extend(
            lines.map(|(line, _)| source.finding(line, format!("this spelling belongs to a codec: use {}", codec.value))),
        );
    }
    findings
}

impl Codec {
    fn occurs_in(&self, line: &str) -> bool {
        let is_search =
            |after: &str| after.strip_prefix('.').is_some_and(|call| SEARCHES.iter().any(|name| call.starts_with(name)));
        self.spellings.iter().any(|spelling| line.contains(spelling))
            || self.searched.is_some_and(|name| line.split(name).skip(1).any(is_search))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_stay_in_their_codecs() {
        let findings = |path, text| check(Source { path, text }).len();
        for text in [
            "text.ends_with(ON_UPDATE)",
            "column.sql_type.starts_with(\"ENUM(\")",
            "name.split_once('\\u{2}')",
            "failure.message.contains(\"timeout\")",
        ] {
            assert_eq!(findings("query/engine/src/a.rs", text), 1, "{text}");
            assert_eq!(findings("query/engine/src/compat.rs", text) + findings("cli/tests/a.rs", text), 0, "{text}");
        }
        assert_eq!(findings("schema/src/names.rs", "name.split_once('\\u{2}')"), 0);
        assert_eq!(findings("query/engine/src/a.rs", "// ON_UPDATE\nmessage.push_str(hint); sql_type.clone()"), 0);
    }
}
