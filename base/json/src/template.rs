//! Speculative validation (after Li et al., "Mison", 2017). Documents of one column mostly differ only in their values, so the keys and
//! punctuation of an earlier one are compared 16 bytes at a time, and only the values are scanned. A match also locates one value.

use std::ops::Range;

use crate::scan::{Kind, Value};
use crate::valid::{any_value, number, string};

/// The readable bytes that [`Template::matches`] needs after a document.
pub const PADDING: usize = 16;
/// Deeper containers are scanned as values.
const MAX_DEPTH: usize = 8;

/// Up to 16 fixed bytes.
#[derive(Debug)]
struct Step {
    bytes: u128,
    mask: u128,
    length: usize,
    precedes_value: bool,
}

/// A valid document with some of its values removed.
#[derive(Debug, Default)]
pub struct Template {
    steps: Vec<Step>,
    /// The step before the wanted value.
    wanted: Option<usize>,
}

impl Template {
    /// The template of a valid document. `wanted` is the range of a value inside it. With `fixes_arrays`, the lengths of arrays are part
    /// of the template; those of the arrays around `wanted` always are.
    #[must_use]
    pub fn of(document: &str, wanted: Option<&Range<usize>>, fixes_arrays: bool) -> Template {
        let (mut template, mut values, mut at) = (Template::default(), vec![], 0);
        collect(Value::of(document), wanted, fixes_arrays, MAX_DEPTH, &mut values);
        for value in values {
            template.push(&document.as_bytes()[at..value.start], true);
            template.wanted = template.wanted.or((wanted == Some(&value)).then_some(template.steps.len() - 1));
            at = value.end;
        }
        template.push(&document.as_bytes()[at..], false);
        template
    }

    fn push(&mut self, mut fixed: &[u8], precedes_value: bool) {
        loop {
            let (own, rest) = fixed.split_at(fixed.len().min(PADDING));
            let (bytes, mask) =
                own.iter().rev().fold((0, 0), |(bytes, mask), byte| (bytes << 8 | u128::from(*byte), mask << 8 | 0xff));
            self.steps.push(Step { bytes, mask, length: own.len(), precedes_value: precedes_value && rest.is_empty() });
            fixed = rest;
            if rest.is_empty() {
                return;
            }
        }
    }

    /// `Some` if the document fits, which proves it valid, with the wanted value if the template has one. `padded` is the document
    /// followed by [`PADDING`] arbitrary bytes.
    #[inline]
    #[must_use]
    pub fn matches<'a>(&self, document: &'a str, padded: &[u8]) -> Option<Option<Value<'a>>> {
        let (mut at, mut found, wanted) = (0, 0..0, self.wanted.unwrap_or(usize::MAX));
        for (position, step) in self.steps.iter().enumerate() {
            if u128::from_le_bytes(*padded.get(at..)?.first_chunk()?) & step.mask != step.bytes {
                return None;
            }
            at += step.length;
            if step.precedes_value {
                let start = at;
                at = match *padded.get(at)? {
                    b'"' => string(padded, at + 1)?,
                    b'-' | b'0'..=b'9' => number(padded, at)?,
                    ..=b' ' => return None,
                    _ => at + any_value(&padded[at..])?,
                };
                if position == wanted {
                    found = start..at;
                }
            }
        }
        (at == document.len() && at > 0).then(|| self.wanted.map(|_| Value::within(document, found)))
    }
}

/// Appends the ranges of the values that a template leaves open.
fn collect(value: Value<'_>, wanted: Option<&Range<usize>>, fixes_arrays: bool, depth: usize, out: &mut Vec<Range<usize>>) {
    let range = value.range();
    let is_fixed = match value.kind() {
        Kind::Object => true,
        Kind::Array => fixes_arrays || wanted.is_some_and(|wanted| range.contains(&wanted.start)),
        _ => false,
    };
    if !is_fixed || depth == 0 || wanted == Some(&range) {
        return out.push(range);
    }
    for child in value.elements().chain(value.members().map(|(_, child)| child)) {
        collect(child, wanted, fixes_arrays, depth - 1, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every replacement, insertion and deletion of one byte, and every truncation.
    #[test]
    fn matching_documents_are_valid_and_have_the_wanted_value() {
        let sample = r#"{"a": [12, -0.5e+1, {}], "b":1, "a key of more than one step":"x\ny" ,"b":{"d":20,"e":null}} "#;
        fn find<'a>(text: &'a str, path: &[&str]) -> Option<Range<usize>> {
            path.iter().try_fold(Value::<'a>::of(text), |value, key| value.member(key)).map(Value::range)
        }
        for (path, fixes_arrays) in [(&["a"][..], true), (&["b"], false), (&["b", "d"], true), (&["b", "e"], false)] {
            let (template, mut matched) = (Template::of(sample, find(sample, path).as_ref(), fixes_arrays), 0);
            for at in 0..sample.len() {
                assert!(template.matches(&sample[..at], sample.repeat(2).as_bytes()).is_none());
                for (new, removed) in "\"\\{}[],:01-.eb \n".split("").flat_map(|new| [(new, 0), (new, 1)]) {
                    let text = [&sample[..at], new, &sample[at + removed..]].concat();
                    let Some(found) = template.matches(&text, text.repeat(2).as_bytes()) else { continue };
                    assert!(serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok(), "{text}");
                    assert_eq!(found.map(Value::range), find(&text, path), "{text}");
                    matched += usize::from(text != sample);
                }
            }
            assert!(matched > 50);
        }
    }
}
