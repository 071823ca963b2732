//! Quoted identifiers for generated SQL. This is the lowest crate that writes SQL; `stoa-sql` re-exports the functions.

/// An identifier in double quotes, as in standard SQL.
#[must_use]
pub fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// An identifier in backquotes, for SQL that may be read in the MySQL dialect, where double quotes delimit strings.
#[must_use]
pub fn backquote_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_delimiter_is_doubled() {
        assert_eq!(quote_identifier(r#"a""b\"`"#), r#""a""""b\""`""#);
        assert_eq!(backquote_identifier(r#"a``b\`""#), r#"`a````b\``"`"#);
    }
}
