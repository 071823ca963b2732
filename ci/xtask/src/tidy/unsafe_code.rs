//! A crate without unsafe code forbids it, so that the memory checks of `ci/full` know which crates to cover.

use super::{Finding, Source};

const FORBID: &str = "#![forbid(unsafe_code)]";

/// Checks `source` if it is the root of a library. `files` has the path and text of every file.
#[must_use]
pub fn check(source: Source<'_>, files: &[(String, String)]) -> Vec<Finding> {
    let Some(folder) = source.path.strip_suffix("lib.rs").filter(|folder| folder.ends_with("src/")) else { return vec![] };
    let has_unsafe = || files.iter().any(|(path, text)| path.starts_with(folder) && text.contains("// SAFETY:"));
    if source.text.lines().any(|line| line == FORBID) || has_unsafe() {
        return vec![];
    }
    vec![source.finding(0, format!("this crate has no unsafe code: add `{FORBID}`"))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crates_with_unsafe_code_may_allow_it() {
        let files = [("a/src/read.rs".to_owned(), "// SAFETY: in bounds.".to_owned())];
        assert!(check(Source { path: "a/src/lib.rs", text: "" }, &files).is_empty());
        assert!(check(Source { path: "b/src/lib.rs", text: FORBID }, &files).is_empty());
        assert_eq!(check(Source { path: "b/src/lib.rs", text: "" }, &files).len(), 1);
    }
}
