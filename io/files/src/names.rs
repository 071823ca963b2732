//! Names for the columns of a file: each has one, and no two have the same without regard to case.

use std::collections::{HashMap, HashSet};

/// The same names, with `column_N` in place of an empty one; one that is there already gets a number.
pub(crate) fn unique<S: AsRef<str>>(given: &[S]) -> Vec<String> {
    let lower = |name: &str| name.to_ascii_lowercase();
    let all: HashSet<String> = given.iter().map(|name| lower(name.as_ref())).collect();
    let (mut taken, mut numbers) = (HashSet::new(), HashMap::new());
    let name = |(at, name): (usize, &S)| {
        let name = match name.as_ref() {
            "" => format!("column_{}", at + 1),
            name => name.to_owned(),
        };
        if taken.insert(lower(&name)) {
            return name;
        }
        let numbered = |number: u32| format!("{name}_{number}");
        let is_free = |other: &String| !all.contains(&lower(other)) && !taken.contains(&lower(other));
        let free = numbers.entry(lower(&name)).or_insert(1..).map(numbered).find(is_free).unwrap_or_default();
        taken.insert(lower(&free));
        free
    };
    given.iter().enumerate().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_column_is_without_a_name_of_its_own() {
        for (given, expected) in [
            (&["a", "b"][..], &["a", "b"][..]),
            (&["a", "A", "a_1", "a"], &["a", "A_2", "a_1", "a_3"]),
            (&["", "x", ""], &["column_1", "x", "column_3"]),
            (&["column_2", ""], &["column_2", "column_2_1"]),
        ] {
            assert_eq!(unique(given), expected, "{given:?}");
        }
    }
}
