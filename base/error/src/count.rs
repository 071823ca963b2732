//! Counts in messages for people.

use std::fmt::Display;

/// A count with its noun in the right number: `1 row`, `0 rows`, `2 leaves`.
#[must_use]
pub fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    if number == "1" {
        return format!("1 {noun}");
    }
    match (noun.strip_suffix('f'), noun.strip_suffix('y')) {
        (Some(stem), _) => format!("{number} {stem}ves"),
        (_, Some(stem)) => format!("{number} {stem}ies"),
        _ => format!("{number} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nouns_follow_their_number() {
        assert_eq!([0, 1, 2].map(|n| count(n, "row")), ["0 rows", "1 row", "2 rows"]);
        assert_eq!([1, 3].map(|n| count(n, "leaf")), ["1 leaf", "3 leaves"]);
        assert_eq!([1, 3].map(|n| count(n, "copy")), ["1 copy", "3 copies"]);
    }
}
