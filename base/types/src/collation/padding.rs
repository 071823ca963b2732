//! PAD SPACE: the shorter of two strings compares as if spaces followed it, so `'a\t' < 'a' < 'a b'`.
//!
//! A key ends in a mark for those spaces. Other spaces sort before or after the mark, as the weight that follows them does.

/// Precedes a weight below that of a space.
const LOW: char = '\x01';
/// A space in a run that ends at such a weight.
const LOW_SPACE: char = '\x02';
pub(super) const END: char = '\x03';

/// Pads the key that begins at `start`. It must spell the weight of a space as a space.
#[inline]
pub(super) fn pad(out: &mut String, start: usize) {
    out.truncate(start + out[start..].trim_end_matches(' ').len());
    if out[start..].bytes().fold(false, |has_low, byte| has_low | (byte < b' ')) {
        mark_low_weights(out, start);
    }
    out.push(END);
}

fn mark_low_weights(out: &mut String, start: usize) {
    let mut spaces = 0;
    for weight in out.split_off(start).chars() {
        if weight < ' ' {
            out.truncate(out.len() - spaces);
            out.extend(std::iter::repeat_n(LOW_SPACE, spaces).chain([LOW]));
        }
        out.push(weight);
        spaces = if weight == ' ' { spaces + 1 } else { 0 };
    }
}
