//! Keys as words: the bits in which the keys of all rows differ, as many as a word has.
//!
//! Bits that all keys share decide nothing: those in front of small numbers, for example, or the scheme of addresses. Words of what is left
//! compare as the keys do, and mostly there is nothing behind them.

use arrow::row::Rows;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};

/// Pieces of 64 bits that are looked at, from the first on.
const PIECES: usize = 6;
/// Groups of bits that a word is made of at most.
const GROUPS: usize = 12;
/// Shared bits between two groups that are rather kept than cut out.
const GAP: u32 = 3;

/// How a key becomes a word.
#[derive(Debug, Default)]
pub(crate) struct Word {
    groups: Vec<Group>,
    /// Whether keys with equal words are equal.
    pub exact: bool,
    /// The piece from which on keys with equal words can differ.
    pub next: usize,
}

/// Bits that stand side by side in a piece.
#[derive(Clone, Copy, Debug)]
struct Group {
    piece: usize,
    shift: u32,
    bits: u32,
}

impl Group {
    /// A group of 64 bits is the only one, so the word is still zero when the shift wraps.
    #[inline]
    fn append(self, word: u64, piece: u64) -> u64 {
        word.wrapping_shl(self.bits) | ((piece >> self.shift) & (u64::MAX >> (64 - self.bits)))
    }
}

/// What keys have in common, with zeros behind their ends: no key begins another one, so that these decide nothing.
#[derive(Clone, Copy, Default)]
struct Compared {
    /// The bits that are not the same in all keys.
    differ: [u64; PIECES],
    /// Bytes of the longest key.
    longest: usize,
}

impl Compared {
    /// The keys beside the pieces of one of them, which are those from `from` on.
    fn of<'k>(keys: impl Iterator<Item = &'k [u8]>, one: &[u64; PIECES], from: usize) -> Compared {
        let last = one.iter().rposition(|piece| *piece != 0).map_or(0, |last| last + 1);
        keys.fold(Compared::default(), |mut all, key| {
            let pieces = key.len().div_ceil(8).saturating_sub(from).min(PIECES);
            (0..pieces).for_each(|i| all.differ[i] |= piece(key, from + i) ^ one[i]);
            (pieces..last).for_each(|i| all.differ[i] |= one[i]);
            Compared { longest: all.longest.max(key.len()), ..all }
        })
    }

    fn with(self, other: Compared) -> Compared {
        let differ = std::array::from_fn(|i| self.differ[i] | other.differ[i]);
        Compared { differ, longest: self.longest.max(other.longest) }
    }
}

impl Word {
    /// The word for these keys, and a second one if the first is not all of them and both together are.
    pub fn new(keys: &[Rows]) -> (Word, Option<Word>) {
        let Some(first) = keys.iter().find(|keys| keys.num_rows() > 0).map(|keys| keys.row(0)) else { return Default::default() };
        let first: [u64; PIECES] = std::array::from_fn(|i| piece(first.data(), i));
        let of_part = |keys: &Rows| Compared::of(keys.iter().map(|key| key.data()), &first, 0);
        let compared = match keys {
            [only] => of_part(only),
            _ => keys.par_iter().map(of_part).reduce(Compared::default, Compared::with),
        };
        let (word, mut rest) = (Word::of_bits(&compared, 0), compared);
        rest.differ[..word.next].fill(0);
        let second = Some(Word::of_bits(&rest, 0)).filter(|second| second.exact && !word.exact);
        (word, second)
    }

    /// Describes words that were not extracted from the row format.
    pub fn packed(exact: bool) -> Word {
        Word { exact, ..Word::default() }
    }

    /// The word for keys that are the same up to the piece `from`.
    pub fn behind<'k>(keys: impl Iterator<Item = &'k [u8]> + Clone, from: usize) -> Word {
        let Some(first) = keys.clone().next() else { return Word::default() };
        let first: [u64; PIECES] = std::array::from_fn(|i| piece(first, from + i));
        Word::of_bits(&Compared::of(keys, &first, from), from)
    }

    fn of_bits(compared: &Compared, from: usize) -> Word {
        let end = from + PIECES;
        let mut word = Word { groups: vec![], exact: compared.longest <= end * 8, next: end };
        let mut free = 64;
        for (piece, differ) in (from..).zip(compared.differ) {
            let mut rest = differ;
            while rest != 0 {
                if free == 0 || word.groups.len() == GROUPS {
                    return Word { exact: false, next: piece, ..word };
                }
                let top = 63 - rest.leading_zeros();
                let group = top + 1 - next_gap(rest, top);
                let bits = group.min(free);
                free -= bits;
                word.groups.push(Group { piece, shift: top + 1 - bits, bits });
                if bits < group {
                    return Word { exact: false, next: piece, ..word };
                }
                rest &= (1 << (top + 1 - group)) - 1;
            }
        }
        word
    }

    /// Whether the word is the same for all keys that it was made for.
    pub fn is_constant(&self) -> bool {
        self.groups.is_empty()
    }

    /// Calls `set` with the word of each key and its slot. Extracting one group from many keys at a time vectorizes.
    pub fn fill<T>(&self, keys: &Rows, slots: &mut [T], set: impl Fn(&mut T, usize, u64)) {
        const STEP: usize = 128;
        let (mut keys, mut loaded, mut pieces) = (keys.iter(), [&[][..]; STEP], [0; STEP]);
        for (step, slots) in slots.chunks_mut(STEP).enumerate() {
            let (loaded, mut words) = (&mut loaded[..slots.len()], [0u64; STEP]);
            loaded.iter_mut().zip(&mut keys).for_each(|(loaded, key)| *loaded = key.data());
            for groups in self.groups.chunk_by(|a, b| a.piece == b.piece) {
                pieces.iter_mut().zip(&*loaded).for_each(|(bits, key)| *bits = piece(key, groups[0].piece));
                for group in groups {
                    words.iter_mut().zip(&pieces[..slots.len()]).for_each(|(word, piece)| *word = group.append(*word, *piece));
                }
            }
            slots.iter_mut().zip(&words).enumerate().for_each(|(at, (slot, word))| set(slot, step * STEP + at, *word));
        }
    }

    /// The word of a key.
    #[inline]
    pub fn of(&self, key: &[u8]) -> u64 {
        self.groups.iter().fold(0, |word, group| group.append(word, piece(key, group.piece)))
    }
}

/// The lowest bit of the group that begins with the bit `top`.
fn next_gap(bits: u64, top: u32) -> u32 {
    let mut lowest = top;
    for bit in (0..top).rev() {
        if bits >> bit & 1 == 1 {
            lowest = bit;
        } else if lowest - bit > GAP {
            break;
        }
    }
    lowest
}

/// The eight bytes of a key from a multiple of eight on, with zeros behind its end.
#[inline]
pub(super) fn piece(key: &[u8], at: usize) -> u64 {
    let start = at * 8;
    if let Some(bytes) = key.get(start..start + 8) {
        return u64::from_be_bytes(bytes.try_into().unwrap_or_default());
    }
    match key.last_chunk::<8>() {
        _ if start >= key.len() => 0,
        // The last eight bytes have all that is left.
        Some(bytes) => u64::from_be_bytes(*bytes) << ((start + 8 - key.len()) * 8),
        None => key.iter().chain(&[0; 8]).take(8).fold(0, |all, byte| all << 8 | u64::from(*byte)),
    }
}
