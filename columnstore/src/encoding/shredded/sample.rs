//! Chooses the slots of a segment from a sample of its documents. Memory is bounded however many distinct keys there are.

use std::borrow::Cow;
use std::cmp::Reverse;

use arrow::array::{Array, StringViewArray};
use hashbrown::HashMap;
use stoa_json::{skip_whitespace, unescaped};

use super::finder::{Finder, is_object, skip_value, walk_object};
use super::scalars::{parse_boolean, parse_double, parse_integer, parse_timestamp};
use super::schema::{JsonType, MAX_SLOTS, MAX_TEXT, SlotDef};

const SAMPLE_ROWS: usize = 2048;
const SAMPLE_BYTES: usize = 2 << 20;
/// Paths that first occur after this many others are not counted.
const MAX_PATHS: usize = 1 << 14;
const MAX_DEPTH: usize = 16;
/// A path needs to occur in one of this many documents.
const RARITY: usize = 100;
/// Fewer values do not pay for the footer entries of a slot.
const MIN_VALUES: usize = 40;
/// A prime above any row count, so that its multiples visit each row once, in a scattered order.
const STRIDE: u64 = 2_654_435_761;

/// The slots, sorted by path, each with an estimate of its number of values; `None` if there are no frequent paths.
pub(super) fn choose_slots(documents: &StringViewArray) -> Option<Vec<(SlotDef, usize)>> {
    let rows = documents.len() as u64;
    let scattered = (0..rows).map(|at| (at * STRIDE % rows) as usize).filter(|row| documents.is_valid(*row));
    let (mut sample, mut bytes, mut counts) =
        (vec![], 0, PathCounts { paths: vec![PathCount::default()], index: HashMap::new() });
    for document in scattered.take(SAMPLE_ROWS).map(|row| documents.value(row)) {
        counts.add(document, skip_whitespace(document.as_bytes(), 0), 0, 0)?;
        sample.push(document);
        bytes += document.len();
        if bytes > SAMPLE_BYTES && sample.len() > RARITY {
            break;
        }
    }
    let rarity = RARITY.min((documents.len() - documents.null_count()).max(crate::BLOCK_ROWS) / MIN_VALUES);
    let least = sample.len().div_ceil(rarity).max(2).min(sample.len());
    let paths = Some(counts.frequent(least)).filter(|paths| !paths.is_empty())?;
    let (mut finder, mut votes) = (Finder::new(paths.iter()), vec![Votes::default(); paths.len()]);
    for document in &sample {
        finder.find(document)?;
        let mut at = 0;
        for found in &finder.found {
            votes[found.slot].add(document.get(at..found.start)?, document.get(found.start..found.end)?);
            at = found.end;
        }
    }
    // A path may occur only under duplicate keys that are overridden.
    let present = paths.into_iter().zip(votes).filter(|(_, votes)| votes.count > 0);
    let slots = present.map(|(keys, votes)| {
        let def = SlotDef { keys, ty: votes.ty(), format: 0, flags: 0, prefix: votes.prefix(), first_child: 0 };
        (def, votes.count * (documents.len() - documents.null_count()) / sample.len())
    });
    Some(slots.collect::<Vec<_>>()).filter(|slots| !slots.is_empty())
}

#[derive(Default)]
struct PathCount<'a> {
    parent: usize,
    key: Cow<'a, str>,
    count: usize,
    /// Values that are neither objects nor `null`.
    scalars: usize,
}

/// The root is first, and a path follows its parent.
struct PathCounts<'a> {
    paths: Vec<PathCount<'a>>,
    index: HashMap<(usize, Cow<'a, str>), usize>,
}

impl<'a> PathCounts<'a> {
    /// Counts the value at `start` and the paths in it. Returns its end.
    fn add(&mut self, document: &'a str, start: usize, path: usize, depth: usize) -> Option<usize> {
        self.paths[path].count += 1;
        if depth == MAX_DEPTH || !is_object(document, start) {
            self.paths[path].scalars += usize::from(document.as_bytes().get(start) != Some(&b'n'));
            return skip_value(document, start);
        }
        walk_object(document, start, |key, start| match self.child(path, unescaped(key)) {
            Some(child) => self.add(document, start, child, depth + 1),
            None => skip_value(document, start),
        })
    }

    fn child(&mut self, parent: usize, key: Cow<'a, str>) -> Option<usize> {
        let (entry, new) = ((parent, key), self.paths.len());
        let known = self.index.get(&entry).copied();
        if known.is_some() || new == MAX_PATHS || entry.1.len() > MAX_TEXT || entry.1.contains('\\') {
            return known;
        }
        self.paths.push(PathCount { parent, key: entry.1.clone(), count: 0, scalars: 0 });
        self.index.insert(entry, new);
        Some(new)
    }

    /// The leaves of the tree of the most frequent paths. An object whose keys are all rare is a leaf.
    fn frequent(&self, least: usize) -> Vec<Vec<String>> {
        let mut order: Vec<usize> = (1..self.paths.len()).filter(|at| self.paths[*at].count >= least).collect();
        order.sort_by_key(|at| Reverse(self.paths[*at].count));
        let (mut chosen, mut leaves) = (vec![false; self.paths.len()], vec![]);
        chosen[0] = true;
        for at in order {
            let path = &self.paths[at];
            // The keys of an occasional object do not displace the usual scalars at its path.
            let is_outlier = self.paths[path.parent].scalars * 2 > self.paths[path.parent].count;
            match leaves.iter().position(|leaf| *leaf == path.parent) {
                Some(parent) if !is_outlier => leaves[parent] = at,
                None if chosen[path.parent] && leaves.len() < MAX_SLOTS => leaves.push(at),
                _ => continue,
            }
            chosen[at] = true;
        }
        let mut paths: Vec<Vec<String>> = leaves.into_iter().map(|leaf| self.keys(leaf)).collect();
        paths.sort_unstable();
        paths
    }

    fn keys(&self, mut at: usize) -> Vec<String> {
        let mut keys = vec![];
        while at != 0 {
            keys.insert(0, self.paths[at].key.to_string());
            at = self.paths[at].parent;
        }
        keys
    }
}

/// The types and prefixes of the sampled values of a slot.
#[derive(Clone, Default)]
struct Votes<'a> {
    count: usize,
    /// The number of values that fit each [`JsonType`].
    types: [usize; JsonType::ALL.len()],
    /// The bytes that each prefix would save.
    prefixes: HashMap<&'a str, usize>,
}

impl<'a> Votes<'a> {
    fn add(&mut self, gap: &'a str, value: &str) {
        self.count += 1;
        let last_key = gap.rfind(',').filter(|comma| *comma > 0).map(|comma| &gap[comma..]);
        for prefix in std::iter::once(gap).chain(last_key).filter(|prefix| prefix.len() <= MAX_TEXT) {
            *self.prefixes.entry(prefix).or_default() += prefix.len();
        }
        for ty in JsonType::ALL {
            self.types[ty as usize] += usize::from(match ty {
                JsonType::Text => value != "null",
                JsonType::Integer => parse_integer(value).is_some(),
                JsonType::Double => parse_double(value).is_some(),
                JsonType::Boolean => parse_boolean(value).is_some(),
                JsonType::Timestamp => parse_timestamp(value).is_some(),
            });
        }
    }

    /// The type that fits most values, if it fits more than two thirds. Integers win a tie with doubles.
    fn ty(&self) -> JsonType {
        let count = |ty: &JsonType| self.types[*ty as usize];
        let best = JsonType::ALL.into_iter().skip(1).rev().max_by_key(count);
        best.filter(|ty| count(ty) * 3 > count(&JsonType::Text) * 2).unwrap_or(JsonType::Text)
    }

    fn prefix(&self) -> Vec<u8> {
        self.prefixes
            .iter()
            .max_by_key(|(prefix, saved)| (**saved, **prefix))
            .map_or(vec![], |(prefix, _)| prefix.as_bytes().into())
    }
}
