//! Validates a record and finds its fields in one pass, if it has the same keys and punctuation as an earlier record.

use stoa_json::{Value, special};

use super::PathNode;

struct Member<'a> {
    /// The text between the previous value and this one.
    prefix: &'a [u8],
    /// The paths that start with its key, and whether the key has the same case.
    paths: Option<(&'a PathNode, bool)>,
}

/// A valid object without the values of its members.
pub(super) struct Layout<'a> {
    root: &'a PathNode,
    ignores_case: bool,
    members: Vec<Member<'a>>,
    suffix: &'a [u8],
}

impl<'a> Layout<'a> {
    /// `None` unless the record, which must be valid, is an object with members.
    pub fn of(record: &'a str, root: &'a PathNode, ignores_case: bool) -> Option<Layout<'a>> {
        let (bytes, mut members, mut at) = (record.as_bytes(), vec![], 0);
        for (key, value) in Value::of(record).members() {
            let key = key.string()?;
            let paths = root.position(&key, ignores_case).map(|position| &root.members[position]);
            let paths = paths.map(|(name, node)| (node, *name == key));
            members.push(Member { prefix: &bytes[at..value.range().start], paths });
            at = value.range().end;
        }
        (at > 0).then_some(Layout { root, ignores_case, members, suffix: &bytes[at..] })
    }

    /// As [`PathNode::extract`], for unchecked text. Returns whether its values have escapes; `None` if it does not match.
    pub fn extract<'r>(&self, record: &'r str, found: &mut [Option<Value<'r>>]) -> Option<bool> {
        let (bytes, mut at, mut has_escapes) = (record.as_bytes(), 0, false);
        found.fill(None);
        for member in &self.members {
            let start = bytes.get(at..)?.starts_with(member.prefix).then_some(at + member.prefix.len())?;
            at = value_end(record, start, &mut has_escapes)?;
            if let Some((node, is_exact)) = member.paths
                && (is_exact || !node.is_found(found))
            {
                node.extract(Value::within(record, start..at), self.ignores_case, has_escapes, found);
            }
        }
        self.root.fields.iter().for_each(|field| found[*field] = Some(Value::of(record)));
        (bytes.get(at..)? == self.suffix).then_some(has_escapes)
    }
}

/// The end of a valid value.
#[inline]
fn value_end(record: &str, start: usize, has_escapes: &mut bool) -> Option<usize> {
    let bytes = record.as_bytes();
    match bytes.get(start..)? {
        [b'"', ..] => string_end(bytes, start + 1, has_escapes),
        [b'-', ..] => number_end(bytes, start + 1),
        [b'0'..=b'9', ..] => number_end(bytes, start),
        [b'{' | b'[', ..] => {
            let value = record.get(start..stoa_json::value_end(bytes, start))?;
            *has_escapes |= value.contains('\\');
            stoa_json::is_valid(value).then_some(start + value.len())
        }
        rest => ["null", "true", "false"].iter().find(|word| rest.starts_with(word.as_bytes())).map(|word| start + word.len()),
    }
}

#[inline]
fn string_end(bytes: &[u8], mut at: usize, has_escapes: &mut bool) -> Option<usize> {
    loop {
        at = special(bytes, at);
        match bytes.get(at..)? {
            [b'"', ..] => return Some(at + 1),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => at += 2,
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => at += 6,
            _ => return None,
        }
        *has_escapes = true;
    }
}

#[inline]
fn number_end(bytes: &[u8], start: usize) -> Option<usize> {
    let digits = |from: usize| {
        let count = bytes.get(from..)?.iter().position(|byte| !byte.is_ascii_digit())?;
        (count > 0).then_some(from + count)
    };
    let mut at = if *bytes.get(start)? == b'0' { start + 1 } else { digits(start)? };
    if bytes.get(at) == Some(&b'.') {
        at = digits(at + 1)?;
    }
    if matches!(bytes.get(at), Some(b'e' | b'E')) {
        at = digits(at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))))?;
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_match_is_valid_and_has_the_fields_that_a_scan_finds() {
        let record = r#"{"a":-10.5e+3, "A":0,"B":"x\n\u00e9y","c":{"d":[1,"]"]},"e":null,"f":true,"e":12 }"#;
        for ignores_case in [false, true] {
            let mut root = PathNode::default();
            for (field, path) in ["", "a", "b", "c", "c d", "c g", "e"].into_iter().enumerate() {
                root.add(&path.split_whitespace().map(str::to_owned).collect::<Vec<_>>(), field, ignores_case);
            }
            let layout = Layout::of(record, &root, ignores_case).unwrap();
            assert_eq!(layout.extract(record, &mut [None; 7]), Some(true));
            for (at, new) in (0..record.len()).flat_map(|at| ('\0'..='é').map(move |new| (at, new))) {
                for rest in [&record[at..], &record[at + 1..], ""] {
                    let text = format!("{}{new}{rest}", &record[..at]);
                    let (mut found, mut expected) = ([None; 7], [None; 7]);
                    if layout.extract(&text, &mut found).is_some() {
                        assert!(serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok(), "{text}");
                        root.extract(Value::of(&text), ignores_case, true, &mut expected);
                        let [found, expected] = [found, expected].map(|values| values.map(|value| value.map(Value::range)));
                        assert_eq!(found, expected, "{text}");
                    }
                }
            }
        }
    }
}
