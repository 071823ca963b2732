//! Speculative validation (after Li et al., "Mison", 2017). Documents of one column mostly differ only in their values, so the keys and
//! punctuation of an earlier one are compared 16 bytes at a time, and only the values are scanned. A match also locates one value.
//!
//! Each step runs over many documents, so its constants stay in registers and the documents' loads overlap.

use std::ops::Range;

use crate::scan::{Kind, Value};
use crate::valid::{any_value, non_digits, special};

/// The position in a document that does not fit.
pub const MISMATCH: u32 = u32::MAX;
/// Fixed bytes per step.
const FIXED: usize = 16;
/// The bytes that a step reads at once: the fixed ones and a short value.
const WINDOW: usize = FIXED + 18;
/// Deeper containers are scanned as values.
const MAX_DEPTH: usize = 8;

/// Up to 16 fixed bytes.
#[derive(Debug)]
struct Step {
    bytes: u128,
    mask: u128,
    length: usize,
    /// If a value follows, the byte after it.
    terminator: Option<u8>,
}

impl Step {
    /// Moves each position past the fixed bytes and the value.
    #[inline(never)]
    fn advance(&self, buffer: &[u8], positions: &mut [u32]) {
        let Step { bytes, mask, length, terminator } = *self;
        let length = length.min(FIXED);
        let after = |at: usize| {
            let window: &[u8; WINDOW] = buffer.get(at..at + WINDOW)?.first_chunk()?;
            (u128::from_le_bytes(*window.first_chunk()?) & mask == bytes).then_some(())?;
            let Some(terminator) = terminator else { return Some(at + length) };
            let short = short_value(window[length..].first_chunk()?, terminator);
            Some(at + length + short.or_else(|| other_value(&buffer[at + length..]))?)
        };
        for at in positions {
            *at = after(*at as usize).map_or(MISMATCH, |next| next as u32);
        }
    }
}

/// The length of a short string without escapes, or of a small natural number.
#[inline(always)]
fn short_value(value: &[u8; WINDOW - FIXED], terminator: u8) -> Option<usize> {
    if value[0] == b'"' {
        let end = 1 + special(&value[1..17], 0);
        return (*value.get(end)? == b'"').then_some(end + 1);
    }
    let digits = non_digits(*value.first_chunk()?).trailing_zeros() as usize / 8;
    (value[digits] == terminator && digits > 0 && (value[0] != b'0') | (digits == 1)).then_some(digits)
}

#[cold]
fn other_value(bytes: &[u8]) -> Option<usize> {
    if *bytes.first()? > b' ' { any_value(bytes) } else { None }
}

/// A valid document with some of its values removed.
#[derive(Debug)]
pub struct Template {
    steps: Vec<Step>,
    /// The step before the wanted value.
    wanted: Option<usize>,
}

impl Template {
    /// The template of a valid object. `wanted` is the range of a value inside it. With `fixes_arrays`, the lengths of arrays are part
    /// of the template; those of the arrays around `wanted` always are.
    #[must_use]
    pub fn of(document: &str, wanted: Option<&Range<usize>>, fixes_arrays: bool) -> Option<Template> {
        let root = Some(Value::of(document)).filter(|root| root.kind() == Kind::Object && wanted != Some(&root.range()))?;
        let (mut template, mut values, mut at) = (Template { steps: vec![], wanted: None }, vec![], 0);
        collect(root, wanted, fixes_arrays, MAX_DEPTH, &mut values);
        for value in values {
            template.push(&document.as_bytes()[at..value.start], document.as_bytes().get(value.end).copied());
            template.wanted = template.wanted.or((wanted == Some(&value)).then_some(template.steps.len() - 1));
            at = value.end;
        }
        template.push(&document.as_bytes()[at..], None);
        Some(template)
    }

    fn push(&mut self, mut fixed: &[u8], terminator: Option<u8>) {
        loop {
            let (own, rest) = fixed.split_at(fixed.len().min(FIXED));
            let (bytes, mask) =
                own.iter().rev().fold((0, 0), |(bytes, mask), byte| (bytes << 8 | u128::from(*byte), mask << 8 | 0xff));
            self.steps.push(Step { bytes, mask, length: own.len(), terminator: terminator.filter(|_| rest.is_empty()) });
            fixed = rest;
            if rest.is_empty() {
                return;
            }
        }
    }

    /// Moves the start of each document in a buffer of less than 4 GiB to the end of its match, or to [`MISMATCH`]. A document that ends
    /// there is valid. If the template has a wanted value, its range is written to `found`.
    pub fn match_all(&self, buffer: &[u8], positions: &mut [u32], found: &mut [(u32, u32)]) {
        for (number, step) in self.steps.iter().enumerate() {
            let found = if self.wanted == Some(number) { &mut *found } else { &mut [] };
            found.iter_mut().zip(&*positions).for_each(|(found, at)| found.0 = at.wrapping_add(step.length as u32));
            step.advance(buffer, positions);
            found.iter_mut().zip(&*positions).for_each(|(found, at)| found.1 = *at);
        }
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

    fn matches(template: &Template, text: &str, following: &str) -> Option<Range<usize>> {
        let (mut positions, mut found) = ([0], [(0, 0)]);
        template.match_all([text, following].concat().as_bytes(), &mut positions, &mut found);
        (positions[0] as usize == text.len()).then_some(found[0].0 as usize..found[0].1 as usize)
    }

    /// Every replacement, insertion and deletion of one byte, and every truncation.
    #[test]
    fn matching_documents_are_valid_and_have_the_wanted_value() {
        let sample = r#"{"a": [12, -0.5e+1, {}], "b":1, "a key of more than one step":"x\ny" ,"b":{"d":20,"e":null}} "#;
        fn find<'a>(text: &'a str, path: &[&str]) -> Option<Range<usize>> {
            path.iter().try_fold(Value::<'a>::of(text), |value, key| value.member(key)).map(Value::range)
        }
        for (path, fixes_arrays) in [(&["a"][..], true), (&["b"], false), (&["b", "d"], true), (&["b", "e"], false)] {
            let (template, mut matched) = (Template::of(sample, find(sample, path).as_ref(), fixes_arrays).unwrap(), 0);
            for at in 0..sample.len() {
                assert!(matches(&template, &sample[..at], &sample.repeat(2)[at..]).is_none());
                for (new, removed) in "\"\\{}[],:01-.eb \n".split("").flat_map(|new| [(new, 0), (new, 1)]) {
                    let text = [&sample[..at], new, &sample[at + removed..]].concat();
                    let Some(found) = matches(&template, &text, sample) else { continue };
                    assert!(serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok(), "{text}");
                    assert_eq!(Some(found), find(&text, path), "{text}");
                    matched += usize::from(text != sample);
                }
            }
            assert!(matched > 50);
        }
    }
}
