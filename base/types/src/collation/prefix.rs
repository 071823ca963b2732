//! The keys of strings that match `LIKE 'prefix%'`.

use super::{Collation, Rules, Simple};

impl Collation {
    /// A prefix of the key of every string whose [folded form](Collation::write_folded) begins with `folded`. It ends before the
    /// first character whose part of the key can depend on what follows, and may be empty.
    #[doc(hidden)]
    #[must_use]
    pub fn key_prefix(self, folded: &str) -> String {
        let mut key = String::new();
        match self.rules().0 {
            Rules::Fold(fold) => folded.chars().for_each(|character| fold.write_expanded(character, &mut key)),
            Rules::Simple(Simple::CodePoint | Simple::General) => key.push_str(folded),
            Rules::Simple(simple) => {
                simple.write_key(&folded[..folded.find(|c: char| c > 'ÿ').unwrap_or(folded.len())], &mut key);
            }
            Rules::Uca(version, _) => version.load().write_prefix(folded, &mut key),
        }
        if self.pads() {
            key.truncate(key.find(|weight: char| weight < ' ').unwrap_or(key.len()));
            key.truncate(key.trim_end_matches(' ').len());
        }
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_begin_with_the_prefix() {
        for collation in Collation::all() {
            let heads = ('\0'..'\u{500}').chain('\u{e00}'..'\u{f80}').map(|c| format!("A{c}"));
            for head in heads.chain(["l·x", "и\u{306}x", "เกx", "a \tb", "e\u{301}x", "漢😀"].map(String::from)) {
                let mut folded = String::new();
                collation.write_folded(&head, &mut folded);
                let prefix = collation.key_prefix(&folded);
                assert!(!prefix.is_empty() || !head.starts_with('A'), "{collation} {head:?}");
                for tail in ["", " \t", "·", "\u{306}", "ก", "\u{f72}"] {
                    let mut key = String::new();
                    collation.write_key(&format!("{head}{tail}"), &mut key);
                    assert!(key.starts_with(&prefix), "{collation} {head:?} {tail:?}");
                }
            }
        }
    }
}
