//! Numbers with decimal commas, marks between thousands and signs as accountants write them, and words for NULL.

use std::borrow::Cow;

use encoding_rs::Encoding;
use stoa_functions::internal::CastRules;

use crate::DateOrder;

/// What stands for NULL where the other fields of a column are numbers, dates or truth values.
const NULL_WORDS: [&[u8]; 23] = [
    b"\\N", b"NULL", b"null", b"Null", b"(null)", b"NA", b"<NA>", b"N/A", b"n/a", b"N.A.", b"#N/A", b"#NV", b"#NULL!", b"None",
    b"none", b"nil", b"NaT", b"-", b"--", b"---", b"?", b".", b"..",
];

/// Whether a text stands for NULL among values that are no texts.
pub(crate) fn is_null_word(text: &[u8]) -> bool {
    text.len() <= 6 && NULL_WORDS.contains(&text)
}

/// A number without the marks by which accountants and SAP make it negative: `(12.50)`, `12.50-`, and the typographic minus sign.
pub(crate) fn unsigned(text: &[u8]) -> Option<&[u8]> {
    let text = text.trim_ascii();
    let inner = match text {
        [b'(', inner @ .., b')'] | [inner @ .., b'-'] => inner,
        _ => text.strip_prefix("\u{2212}".as_bytes())?,
    };
    let inner = inner.trim_ascii();
    matches!(inner, [b'0'..=b'9' | b'.' | b',', ..]).then_some(inner)
}

/// An amount without the currency symbol before or after its digits: `-$5`, `($5.00)`, `5,00 €`. `None` if there is no symbol.
#[cold]
pub(crate) fn without_currency(text: &[u8]) -> Option<Vec<u8>> {
    // The range is Unicode's block of currency symbols.
    let is_symbol = |c: char| matches!(c, '$' | '£' | '¥' | '฿' | '\u{20a0}'..='\u{20c0}');
    let (before, after) = std::str::from_utf8(text).ok()?.split_once(is_symbol)?;
    let (before, after) = (before.trim(), after.trim());
    let is_sign = |part: &str| matches!(part, "" | "-" | "+" | "(" | ")" | "\u{2212}");
    let is_amount = (is_sign(before) || is_sign(after)) && text.iter().any(u8::is_ascii_digit);
    is_amount.then(|| [before, after].concat().into_bytes())
}

/// How numbers and dates of a file are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Forms {
    /// The decimal point.
    pub decimal: u8,
    /// Between groups of three digits.
    pub thousands: Option<char>,
    /// The order of day, month and year where it is not `YYYY-MM-DD`.
    pub dates: Option<DateOrder>,
    /// The usual words for NULL are NULL where values are no texts.
    pub null_words: bool,
    /// What applies once the notation is decoded.
    pub casts: CastRules,
    /// Binary and BIT values are the bytes of a file in this encoding, instead of digits.
    pub raw_bytes: Option<&'static Encoding>,
}

impl Default for Forms {
    fn default() -> Forms {
        Forms { decimal: b'.', thousands: None, dates: None, null_words: false, casts: CastRules::default(), raw_bytes: None }
    }
}

impl Forms {
    /// The bytes that a field had before the file was decoded.
    pub fn undecoded(self, field: &[u8]) -> Cow<'_, [u8]> {
        match (self.raw_bytes, std::str::from_utf8(field)) {
            (Some(encoding), Ok(text)) => encoding.encode(text).0,
            _ => Cow::Borrowed(field),
        }
    }

    /// Whether numbers are written as SQL writes them.
    pub fn has_plain_numbers(self) -> bool {
        self.decimal == b'.' && self.thousands.is_none()
    }

    /// A number as SQL writes it; `None` if it is written in another form.
    pub fn plain<'a>(self, text: &[u8], out: &'a mut Vec<u8>) -> Option<&'a [u8]> {
        let mut mark = [0; 4];
        let mark: &[u8] = self.thousands.map_or(&[], |mark_of| mark_of.encode_utf8(&mut mark).as_bytes());
        out.clear();
        let mut text = text.trim_ascii();
        if let Some(inner) = unsigned(text) {
            out.push(b'-');
            text = inner;
        }
        // Digits since the last mark; before the first there may be fewer than three, and none follows the point.
        let (mut digits, mut marks, mut whole) = (0, 0, true);
        while let [byte, rest @ ..] = text {
            if whole && !mark.is_empty() && text.starts_with(mark) {
                if digits == 0 || digits > 3 || (marks > 0 && digits != 3) {
                    return None;
                }
                (digits, marks) = (0, marks + 1);
                text = &text[mark.len()..];
                continue;
            }
            let ends = *byte == self.decimal || matches!(byte, b'e' | b'E');
            if whole && ends {
                if marks > 0 && digits != 3 {
                    return None;
                }
                whole = false;
            } else if *byte == b'.' || *byte == b',' {
                return None;
            }
            digits += usize::from(byte.is_ascii_digit());
            out.push(if *byte == self.decimal { b'.' } else { *byte });
            text = rest;
        }
        (!whole || marks == 0 || digits == 3).then_some(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_digits_have_three() {
        let form = |decimal, thousands| Forms { decimal, thousands, ..Forms::default() };
        let cases = [
            (form(b',', None), "12,5", Some("12.5")),
            (form(b',', None), "1.5", None),
            (form(b',', Some('.')), "-1.234.567,89", Some("-1234567.89")),
            (form(b',', Some('.')), "1234,5", Some("1234.5")),
            (form(b',', Some('.')), "1.23", None),
            (form(b',', Some('\u{a0}')), "1\u{a0}234,5", Some("1234.5")),
            (form(b'.', Some(',')), "300,000,000.40", Some("300000000.40")),
            (form(b'.', Some(',')), "1234,567", None),
            (form(b'.', Some(',')), "1,2345", None),
            (form(b'.', Some(',')), ",123", None),
            (form(b'.', Some(',')), "1,234e5", Some("1234e5")),
            (form(b'.', Some(',')), "1.5,000", None),
            (form(b'.', Some('\'')), "1'000", Some("1000")),
            (form(b'.', None), "(12.50)", Some("-12.50")),
            (form(b',', Some('.')), "1.234,56-", Some("-1234.56")),
            (form(b'.', None), "\u{2212}3", Some("-3")),
        ];
        for (form, text, expected) in cases {
            let plain = form.plain(text.as_bytes(), &mut Vec::new()).map(|plain| String::from_utf8(plain.to_vec()).unwrap());
            assert_eq!(plain.as_deref(), expected, "{text}");
        }
    }
}
