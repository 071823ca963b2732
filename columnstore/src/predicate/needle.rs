//! A substring that every match of a filter contains, in any of several spellings.
//!
//! It is a nondeterministic automaton over bytes, with one bit per state. State 0 is before the needle and the last state after it;
//! both stay on any byte. The spellings of a character share states, so the automaton accepts some other byte sequences too.

use stoa_types::Collation;

/// A set of states.
pub(crate) type States = u64;

/// Only the end of a longer string of bytes is searched.
const MAX_BYTES: usize = 40;

/// See the module.
pub(crate) struct Needle {
    /// The states that follow, by state and byte.
    next: Vec<[States; 256]>,
    /// The states that every occurrence enters, each after the position of the byte or character that ends there.
    pub(crate) anchors: Vec<(usize, usize)>,
    /// Whether it stands for the strings with some folded form.
    pub(crate) is_folded: bool,
}

impl Needle {
    fn empty() -> Needle {
        Needle { next: vec![[1; 256]], anchors: vec![], is_folded: false }
    }

    /// With `ignores_case`, the bytes are in lower case.
    pub(crate) fn of_bytes(bytes: &[u8], ignores_case: bool) -> Needle {
        let mut needle = Needle::empty();
        for (at, byte) in bytes.iter().enumerate().skip(bytes.len().saturating_sub(MAX_BYTES)) {
            needle.push(
                at,
                [[*byte], [if ignores_case { byte.to_ascii_uppercase() } else { *byte }]].iter().map(|own| &own[..]),
                1,
            );
        }
        needle.finish()
    }

    /// The strings whose folded form is `folded`, or the beginning of a long one. Of the printable ASCII characters, only those
    /// that are `aliased` have spellings outside of that range. No character is ignored.
    pub(crate) fn of_folded(folded: &str, collation: Collation, aliased: u128) -> Needle {
        let mut needle = Needle { is_folded: true, ..Needle::empty() };
        for (at, character) in folded.chars().enumerate() {
            let is_printable = |own: char| own.is_ascii() && Collation::is_printable(&[own as u8]);
            let is_plain = is_printable(character) && aliased >> character.to_ascii_lowercase() as u32 & 1 == 0;
            let Some(all) = collation.spellings(character) else { break };
            let spellings = Vec::from_iter(all.filter(|own| !is_plain || is_printable(*own)).map(String::from));
            let longest = spellings.iter().map(String::len).max().unwrap_or(1);
            if needle.states() + longest > States::BITS as usize {
                break;
            }
            needle.push(at, spellings.iter().map(String::as_bytes), longest);
        }
        needle.finish()
    }

    /// Appends alternatives of up to `longest` bytes. It adds one state for each number of bytes that remain.
    fn push<'a>(&mut self, position: usize, alternatives: impl Iterator<Item = &'a [u8]>, longest: usize) {
        let (start, end) = (self.states() - 1, self.states() - 1 + longest);
        self.next.resize(end + 1, [0; 256]);
        for bytes in alternatives {
            let mut from = start;
            for (byte, to) in bytes.iter().zip(end + 1 - bytes.len()..) {
                self.next[from][usize::from(*byte)] |= 1 << to;
                from = to;
            }
        }
        self.anchors.push((position, end));
    }

    fn finish(mut self) -> Needle {
        let last = self.states() - 1;
        self.next[last] = [1 << last; 256];
        self
    }

    pub(crate) fn states(&self) -> usize {
        self.next.len()
    }

    /// The states that follow any of some states.
    #[inline]
    pub(crate) fn step(&self, from: States, byte: u8) -> States {
        members(from).fold(0, |to, state| to | self.next[state][usize::from(byte)])
    }
}

/// The states of a set.
#[inline]
pub(crate) fn members(mut states: States) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let first = (states != 0).then(|| states.trailing_zeros() as usize)?;
        states &= states - 1;
        Some(first)
    })
}
