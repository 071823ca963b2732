//! Whether a text is JSON: a quick test that recognizes what documents mostly are. Where it does not, the parser decides, which also has the reason.

/// Deeper documents are left to the parser.
const MAX_DEPTH: usize = 63;

const ONES: u64 = 0x0101_0101_0101_0101;
const HIGH: u64 = 0x8080_8080_8080_8080;

/// The next place from `at` on with a quote, a backslash or a control character; the end if there is none.
#[inline(always)]
pub fn special(bytes: &[u8], at: usize) -> usize {
    stoa_kernels::window::next_mark(bytes, at, *b"\"\\")
}

/// Whether a text is surely JSON.
pub fn is_valid(text: &str) -> bool {
    any_value(text.as_bytes()).is_some_and(|end| next(text.as_bytes(), end).is_none())
}

/// Where the first value ends. One loop without calls keeps the place in a register.
pub(crate) fn any_value(bytes: &[u8]) -> Option<usize> {
    // Below a leading bit, one for each container that is open: whether it is an object.
    let (mut open, mut at) = (1u64, 0);
    loop {
        if open & 1 == 1 && open > 1 {
            let (b'"', key) = next(bytes, at)? else { return None };
            let (b':', value) = next(bytes, string(bytes, key)?)? else { return None };
            at = value;
        }
        at = match next(bytes, at)? {
            (b'"', at) => string(bytes, at)?,
            (b'-' | b'0'..=b'9', at) => number(bytes, at - 1)?,
            (bracket @ (b'{' | b'['), within) => match next(bytes, within)? {
                (close, behind) if close == bracket + 2 => behind,
                _ if open >> MAX_DEPTH != 0 => return None,
                _ => {
                    (open, at) = (open << 1 | u64::from(bracket == b'{'), within);
                    continue;
                }
            },
            (_, at) => at - 1 + ["true", "false", "null"].iter().find(|word| bytes[at - 1..].starts_with(word.as_bytes()))?.len(),
        };
        loop {
            if open == 1 {
                return Some(at);
            }
            let byte;
            (byte, at) = next(bytes, at)?;
            match (byte, open & 1) {
                (b',', _) => break,
                (b'}', 1) | (b']', 0) => open >>= 1,
                _ => return None,
            }
        }
    }
}

/// The next byte that is no blank, and the place behind it.
#[inline(always)]
fn next(bytes: &[u8], mut at: usize) -> Option<(u8, usize)> {
    loop {
        let byte = *bytes.get(at)?;
        at += 1;
        if byte > b' ' || !matches!(byte, b' ' | b'\n' | b'\t' | b'\r') {
            return Some((byte, at));
        }
    }
}

/// Where the string ends whose content begins at a place.
#[inline(always)]
fn string(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at = special(bytes, at);
        match bytes[at..] {
            [b'"', ..] => return Some(at + 1),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => at += 2,
            _ => return None,
        }
    }
}

/// A word whose lowest set bit is in the first byte that is not a digit.
#[inline(always)]
pub(crate) fn non_digits(eight: [u8; 8]) -> u64 {
    let values = u64::from_le_bytes(eight) ^ (ONES * u64::from(b'0'));
    (values | values.wrapping_add(ONES * (0x80 - 10))) & HIGH
}

/// Where one or more digits end. Eight are looked at together: a branch for each would be mispredicted at the last.
#[inline(always)]
pub(crate) fn digits(bytes: &[u8], from: usize) -> Option<usize> {
    let mut at = from;
    while let Some(eight) = bytes[at..].first_chunk() {
        let others = non_digits(*eight);
        if others != 0 {
            return Some(at + others.trailing_zeros() as usize / 8).filter(|end| *end > from);
        }
        at += 8;
    }
    Some(at + bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count()).filter(|end| *end > from)
}

#[inline(always)]
fn number(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start + usize::from(bytes[start] == b'-');
    at = if *bytes.get(at)? == b'0' { at + 1 } else { digits(bytes, at)? };
    if bytes.get(at) == Some(&b'.') {
        at = digits(bytes, at + 1)?;
    }
    if let Some(b'e' | b'E') = bytes.get(at) {
        at = digits(bytes, at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))))?;
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::de::IgnoredAny;

    use super::*;

    #[test]
    fn documents_are_recognized() {
        for text in [
            r#"{"user":63146,"region":"r3","ms":-3.6e+9,"tags":["a","b2"],"x":{}}"#,
            " [ ] ",
            "\"a longer text, \\\"quoted\\\"\"",
            "0",
            "null",
        ] {
            assert!(is_valid(text), "{text}");
        }
        for text in
            ["", "01", "1.", "-", "[1,]", "{\"a\"}", "{a:1}", "\"a", "\"a\u{1}\"", "[1] 2", "nul", "{\"a\":1,}", "\"\\x\""]
        {
            assert!(!is_valid(text), "{text}");
        }
    }

    proptest! {
        /// One changed byte of a document: it decides as the parser does.
        #[test]
        fn changed_documents_are_judged_as_by_the_parser(at in 0..100usize, byte in "[ -t\t]") {
            let mut text = r#"{"a": [1234567890123, -0.5e+10, {}, [ ], {"b":[true,null]}], "a longer key":"x\ny" ,"c":{"d":20}} "#.to_owned();
            let at = at % text.len();
            text.replace_range(at..=at, &byte);
            prop_assert_eq!(is_valid(&text), serde_json::from_str::<IgnoredAny>(&text).is_ok(), "{}", text);
        }

        /// It never accepts what the parser does not.
        #[test]
        fn what_passes_is_json(text in prop::collection::vec(prop::sample::select(
            vec!["{", "}", "[", "]", ",", ":", "\"", "\"a\"", "\\", "\\n", "1", "0", "-", ".", "e", " ", "true", "null", "\"key with more letters\"", "é"]), 0..14))
        {
            let text = text.concat();
            prop_assert!(!is_valid(&text) || serde_json::from_str::<IgnoredAny>(&text).is_ok(), "{}", text);
        }
    }
}
