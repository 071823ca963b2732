//! The search for a key of an object by masks of quotes and braces, 64 bytes at a time (Langdale and Lemire, "Parsing Gigabytes of JSON per
//! Second", 2019): the values of other keys are not read.

use stoa_kernels::window::{BYTES, Window};

/// What comes of a search.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Colon {
    /// The colon behind the last such key is here.
    At(usize),
    /// The object has no such key.
    Absent,
    /// The object has escapes: its members have to be read one by one.
    Unknown,
}

/// Finds a key in the text of an object, which is valid.
#[inline]
pub(crate) fn colon_behind(object: &[u8], key: &[u8]) -> Colon {
    // The quote that ends an empty key is its first byte.
    let first = key.first().copied().unwrap_or(b'"');
    let (mut found, mut depth, mut quoted) = (Colon::Absent, 0, 0);
    for start in (0..object.len()).step_by(BYTES) {
        let window = Window::at(object, start);
        if window.equal(b'\\') != 0 {
            return Colon::Unknown;
        }
        let quotes = window.equal(b'"');
        // From each opening quote up to its closing one.
        let within = [1, 2, 4, 8, 16, 32].iter().fold(quotes, |mask, shift| mask ^ mask << shift) ^ quoted;
        let (opens, closes) = (window.equal(b'{') & !within, window.equal(b'}') & !within);
        let mut strings = quotes & within & (window.equal(first) >> 1 | 1 << (BYTES - 1));
        while strings != 0 {
            let before = (strings - 1) & !strings;
            if let Some(colon) = colon_if_key(object, start + strings.trailing_zeros() as usize + 1, key)
                && depth + (opens & before).count_ones() == 1 + (closes & before).count_ones()
            {
                found = Colon::At(colon);
            }
            strings &= strings - 1;
        }
        if object.len() - start > BYTES {
            depth = (depth + opens.count_ones()).saturating_sub(closes.count_ones());
            quoted = (within.cast_signed() >> 63).cast_unsigned();
        }
    }
    found
}

/// Where the colon is, if the string whose content begins at a place is this key. Only objects have keys, so brackets do not count.
#[inline]
fn colon_if_key(object: &[u8], at: usize, key: &[u8]) -> Option<usize> {
    let (text, behind) = object.get(at..)?.split_at_checked(key.len())?;
    let behind = behind.strip_prefix(b"\"")?.trim_ascii_start();
    let is_key = behind.first() == Some(&b':') && text.iter().zip(key).all(|(own, wanted)| own == wanted && *own != b'"');
    is_key.then(|| object.len() - behind.len())
}
