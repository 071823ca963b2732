//! Tests wait through `stoa_testing`. A fixed sleep is too long on an idle machine and too short on a busy one.

use super::lines::contains_word;
use super::{Finding, Source};

/// Test code neither calls nor imports the `sleep` of `std::thread`.
#[must_use]
pub fn check(source: Source<'_>) -> Vec<Finding> {
    const PROBLEM: &str = "a test sleeps: use stoa_testing::wait_until, or let_time_pass if time itself is the subject";
    let first = if source.is_test() { 0 } else { source.code().count() };
    let tests = source.text.lines().enumerate().skip(first);
    tests.filter(|(_, line)| sleeps(line)).map(|(number, _)| source.finding(number, PROBLEM)).collect()
}

fn sleeps(line: &str) -> bool {
    let outside_strings: String = line.split('"').step_by(2).collect();
    let code = outside_strings.split("//").next().unwrap_or_default();
    code.split_once("thread::").is_some_and(|(_, rest)| contains_word(rest, "sleep"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(path: &str, text: &str) -> Vec<usize> {
        check(Source { path, text }).iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn only_sleeps_in_tests_are_found() {
        assert_eq!(lines("a/tests/b.rs", "use std::thread::{self, sleep};\n// thread::sleep\nthread::sleep(t);"), [1, 3]);
        assert_eq!(lines("a/src/b.rs", "thread::sleep(t);\n#[cfg(test)]\nmod tests {\nstd::thread::sleep(t);\n}"), [4]);
    }
}
