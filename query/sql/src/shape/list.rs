//! The first IN list of literals. Its key has only the order of magnitude of its length, so that a plan also serves shorter lists.

use super::{LITERAL, MAX_LITERALS, Shape, in_word};

/// Lists whose lengths are within this factor may share a plan, and so its estimates.
const LENGTH_FACTOR: usize = 4;

impl Shape {
    /// Replaces all but two items of the list in the key, which begins at or after `from`.
    pub(super) fn fold_list(&mut self, from: usize) {
        let Some((start, separator, length)) = find(&self.key, from).filter(|(.., length)| *length <= MAX_LITERALS) else {
            return;
        };
        // A quoted name can contain the mark of a literal.
        if self.key.matches(LITERAL).count() != self.literals.len() {
            return;
        }
        let (first, item) = (self.key[..start].matches(LITERAL).count(), separator + 1);
        // No other text has a semicolon here.
        let magnitude = ";".repeat(1 + (length - 1).ilog(LENGTH_FACTOR) as usize);
        self.key.replace_range(start + 1 + item..start + 1 + (length - 1) * item, &magnitude);
        self.list = first..first + length;
    }
}

/// Whether a text ends with `IN (`.
pub(super) fn opens_list(text: &str) -> bool {
    let before = text.strip_suffix('(').map(|before| before.as_bytes().trim_ascii_end());
    matches!(before, Some([.., other, b'I' | b'i', b'N' | b'n']) if !in_word(*other))
}

/// The position of the first item in a key, the bytes between two items, and the number of items.
fn find(key: &str, from: usize) -> Option<(usize, usize, usize)> {
    key.get(from..)?.match_indices("(\u{1},").map(|(at, _)| from + at).find_map(|open| {
        opens_list(&key[..=open]).then_some(())?;
        let items = &key.as_bytes()[open + 2..];
        let item: &[u8] = if items.starts_with(b", ") { b", \x01" } else { b",\x01" };
        let more = items.chunks(item.len()).take_while(|own| *own == item).count();
        (more > 0 && items.get(more * item.len()) == Some(&b')')).then_some((open + 1, item.len() - 1, more + 1))
    })
}
