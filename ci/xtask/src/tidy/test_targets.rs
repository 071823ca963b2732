//! A crate that turns off its empty test targets has no tests that would silently not run.

use super::{Finding, Source};

/// Checks a manifest. `files` has the path and text of every file.
#[must_use]
pub fn check(manifest: Source<'_>, files: &[(String, String)]) -> Vec<Finding> {
    let folder = manifest.path.replace("Cargo.toml", "src/");
    let sources = || files.iter().filter(|(path, _)| path.starts_with(&folder)).map(|(_, text)| text);
    let hides_tests = |line: &str| match line {
        "test = false" => sources().any(|text| text.contains("#[test]")),
        "doctest = false" => sources().any(|text| has_example(text)),
        _ => false,
    };
    let library = manifest.text.lines().enumerate().skip_while(|(_, line)| *line != "[lib]").skip(1);
    let wrong = library.take_while(|(_, line)| !line.starts_with('[')).filter(|(_, line)| hides_tests(line));
    wrong.map(|(number, line)| manifest.finding(number, format!("the crate has such tests: remove `{line}`"))).collect()
}

fn has_example(text: &str) -> bool {
    let comments = text.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    comments.filter_map(|comment| comment.trim().strip_prefix("```")).step_by(2).any(|language| language != "text")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_of_disabled_targets_are_found() {
        let manifest = Source { path: "a/Cargo.toml", text: "[lib]\ntest = false\ndoctest = false\n[[bin]]\ntest = false\n" };
        let lines = |code: &str| -> Vec<usize> {
            check(manifest, &[("a/src/lib.rs".to_owned(), code.to_owned())]).iter().map(|finding| finding.line).collect()
        };
        assert_eq!(lines("#[test]"), [2]);
        assert_eq!(lines("/// ```\n/// run();\n/// ```"), [3]);
        assert!(lines("//! ```text\n//! a drawing\n//! ```").is_empty());
    }
}
