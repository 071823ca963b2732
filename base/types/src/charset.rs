//! Character sets of clients. Stored strings are always UTF-8.

use std::borrow::Cow;

/// The characters of the bytes 0x80 to 0x9f in MySQL's `latin1`. Every other byte is its own code point.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// The encoding of a client's statements or results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Charset {
    /// UTF-8, a subset of it, or bytes that are not converted.
    #[default]
    Utf8,
    /// Windows-1252, with a character for every byte.
    Latin1,
}

impl Charset {
    /// The character set with a MySQL name.
    #[must_use]
    pub fn named(name: &str) -> Option<Charset> {
        match name.to_ascii_lowercase().as_str() {
            "utf8mb4" | "utf8mb3" | "utf8" | "ascii" | "binary" | "null" | "" => Some(Charset::Utf8),
            "latin1" => Some(Charset::Latin1),
            _ => None,
        }
    }

    /// Converts to UTF-8. Input that needs no conversion is not validated.
    #[must_use]
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, [u8]> {
        if self == Charset::Utf8 || bytes.is_ascii() {
            return Cow::Borrowed(bytes);
        }
        let character = |byte: &u8| match byte {
            0x80..=0x9f => WINDOWS_1252.chars().nth(usize::from(byte - 0x80)).unwrap_or('?'),
            _ => char::from(*byte),
        };
        Cow::Owned(bytes.iter().map(character).collect::<String>().into_bytes())
    }

    /// Converts from UTF-8. As in MySQL, a character that the set lacks becomes `?`.
    #[must_use]
    pub fn encode(self, text: &[u8]) -> Cow<'_, [u8]> {
        if self == Charset::Utf8 || text.is_ascii() {
            return Cow::Borrowed(text);
        }
        let byte = |character: char| match u8::try_from(character) {
            Ok(byte @ (..=0x7f | 0xa0..)) => byte,
            _ => WINDOWS_1252.chars().position(|known| known == character).map_or(b'?', |at| 0x80 + at as u8),
        };
        Cow::Owned(String::from_utf8_lossy(text).chars().map(byte).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_round_trips() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(Charset::Latin1.encode(&Charset::Latin1.decode(&bytes)).into_owned(), bytes);
        assert_eq!(&*Charset::Latin1.encode("é€Ÿя".as_bytes()), b"\xe9\x80\x9f?");
    }
}
