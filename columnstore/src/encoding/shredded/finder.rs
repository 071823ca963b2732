//! Finds the values of all slots in one pass over a document. Malformed text gives `None`, never a panic.

use stoa_kernels::internal::bytes::same;

use std::ops::Range;

use hashbrown::HashMap;
use stoa_json::{skip_whitespace, string_end, unescaped, value_end};

/// While templates keep changing, only one in this many documents is compared with its predecessor.
const RETRY: usize = 16;

/// Calls `member` with each raw key of the object at `start` and the start of its value. It returns the end of the value, and this
/// function the end of the object.
#[inline(always)]
pub(super) fn walk_object<'a>(
    text: &'a str,
    start: usize,
    mut member: impl FnMut(&'a str, usize) -> Option<usize>,
) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = skip_whitespace(bytes, start + 1);
    while *bytes.get(at)? == b'"' {
        let key_end = string_end(bytes, at);
        let colon = Some(skip_whitespace(bytes, key_end)).filter(|colon| bytes.get(*colon) == Some(&b':'))?;
        at = skip_whitespace(bytes, member(text.get(at + 1..key_end - 1)?, skip_whitespace(bytes, colon + 1))?);
        if *bytes.get(at)? == b',' {
            at = skip_whitespace(bytes, at + 1);
        }
    }
    (bytes[at] == b'}').then_some(at + 1)
}

pub(super) fn is_object(text: &str, at: usize) -> bool {
    text.as_bytes().get(at) == Some(&b'{')
}

/// The end of the value at `start`, which is not empty.
#[inline(always)]
pub(super) fn skip_value(text: &str, start: usize) -> Option<usize> {
    if text.as_bytes().get(start) == Some(&b'"') {
        return Some(string_end(text.as_bytes(), start));
    }
    Some(value_end(text.as_bytes(), start)).filter(|end| *end > start)
}

/// The value of a slot in a document.
#[derive(Clone, Copy)]
pub(super) struct Found {
    pub slot: usize,
    pub start: usize,
    pub end: usize,
}

/// A node of the trie of paths. A leaf is a slot.
#[derive(Default)]
struct Node {
    key: String,
    children: HashMap<String, usize>,
    /// The slots in its subtree.
    slots: Range<usize>,
    /// The first child and the next sibling when it was last visited, which predict the next key. 0: none.
    first: usize,
    next: usize,
    /// The last document that had it.
    seen: usize,
}

pub(super) struct Finder<'a> {
    nodes: Vec<Node>,
    documents: usize,
    previous: &'a str,
    /// Consecutive documents that were parsed.
    misses: usize,
    /// The values of the last document, in the order of its text.
    pub found: Vec<Found>,
}

impl<'a> Finder<'a> {
    /// The paths are sorted, and their keys contain no backslash.
    pub fn new<'p>(paths: impl Iterator<Item = &'p Vec<String>>) -> Finder<'a> {
        let mut nodes = vec![Node::default()];
        for (slot, keys) in paths.enumerate() {
            let mut at = 0;
            for key in keys {
                let new = nodes.len();
                at = *nodes[at].children.entry(key.clone()).or_insert(new);
                if at == new {
                    nodes.push(Node { key: key.clone(), slots: slot..slot, ..Node::default() });
                }
                nodes[at].slots.end = slot + 1;
            }
        }
        Finder { nodes, documents: 0, previous: "", misses: 0, found: vec![] }
    }

    /// Fills [`Finder::found`]. Returns whether the document has the template of the previous one.
    pub fn find(&mut self, document: &'a str) -> Option<bool> {
        let is_promising = self.misses < 2 || self.misses.is_multiple_of(RETRY);
        let repeats = is_promising && self.match_previous(document).is_some();
        self.misses = if repeats { 0 } else { self.misses + 1 };
        self.previous = document;
        if !repeats {
            self.found.clear();
            self.documents += 1;
            let start = skip_whitespace(document.as_bytes(), 0);
            if is_object(document, start) {
                self.object(document, start, 0)?;
            }
        }
        Some(repeats)
    }

    /// Compares the text between the values, which is faster than parsing it.
    fn match_previous(&mut self, document: &str) -> Option<()> {
        let (bytes, previous) = (document.as_bytes(), self.previous.as_bytes());
        let (mut at, mut previous_at) = (0, 0);
        for found in &mut self.found {
            let gap = &previous[previous_at..found.start];
            same(bytes.get(at..at + gap.len())?, gap).then_some(())?;
            (previous_at, found.start) = (found.end, at + gap.len());
            at = skip_value(document, found.start)?;
            found.end = at;
        }
        same(&bytes[at..], &previous[previous_at..]).then_some(())
    }

    fn object(&mut self, document: &str, start: usize, parent: usize) -> Option<usize> {
        let mut sibling = None;
        walk_object(document, start, |key, start| {
            let Some(at) = self.child(parent, sibling, key) else { return skip_value(document, start) };
            sibling = Some(at);
            let node = &mut self.nodes[at];
            // The last of duplicate keys wins. The values of the others stay in the template.
            if std::mem::replace(&mut node.seen, self.documents) == self.documents {
                self.found.retain(|found| !node.slots.contains(&found.slot));
            }
            if node.children.is_empty() {
                let slot = node.slots.start;
                return skip_value(document, start).inspect(|&end| self.found.push(Found { slot, start, end }));
            }
            if is_object(document, start) { self.object(document, start, at) } else { skip_value(document, start) }
        })
    }

    #[inline]
    fn child(&mut self, parent: usize, sibling: Option<usize>, key: &str) -> Option<usize> {
        let predicted = sibling.map_or(self.nodes[parent].first, |sibling| self.nodes[sibling].next);
        if predicted != 0 && same(self.nodes[predicted].key.as_bytes(), key.as_bytes()) {
            return Some(predicted);
        }
        let child = *self.nodes[parent].children.get(&*unescaped(key))?;
        match sibling {
            Some(sibling) => self.nodes[sibling].next = child,
            None => self.nodes[parent].first = child,
        }
        Some(child)
    }
}
