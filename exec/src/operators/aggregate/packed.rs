//! Groups whose keys pack into 64 bits: found through a direct array where the bits are few, else through an open-addressing table.
//! As long as the keys of rows ascend, neither is used: a row is of the last group or of a new one.
//! A large array replaces the table only after enough rows have arrived to justify clearing it.
//! Rows that need no group number, as in DISTINCT, use a bitmap instead.

use std::ops::{Range, RangeInclusive};

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::UInt32Type;
use stoa_kernels::elementwise;
use stoa_plan::DataType;

use super::MOST_DENSE_BITS;
use super::bitmap::KeyBitmap;
use super::entries::EntryGroups;
use super::fields::{BitField, pack, unpack, unpack_strings};
use super::groups::Choice;
use super::hash::hash_words;
use super::intern::Interner;
use super::ordered::Ascending;
use super::parts::CHEAP_BITS;
use super::table::{FREE, GroupTable, without_group};
use crate::context::fast_paths::FastPath;
use crate::expression::bounds;
use crate::{CancelToken, Result, Settings};

/// How one key takes part in the code: `(value - base + 1) << shift`, 0 for NULL.
#[derive(Debug)]
struct PackedKey {
    ty: DataType,
    field: BitField,
    base: i64,
    /// Of a string key.
    strings: Option<Interner>,
}

/// The groups so far.
#[derive(Debug)]
pub(crate) struct PackedGroups {
    parts: Vec<PackedKey>,
    /// One per group.
    codes: Vec<u64>,
    index: Index,
    /// Is there as long as the codes came in order: the index has none of them then.
    ascending: Option<Ascending>,
    settings: Settings,
    /// Largest number of bits for which the index is a direct array.
    dense_bits: u32,
    /// The number of codes looked up so far.
    rows: usize,
    /// Whether a bitmap had to be replaced because rows needed their groups.
    needs_groups: bool,
    /// Groups by dictionary entries, where all keys are such.
    entries: EntryGroups,
    cancel: CancelToken,
}

#[derive(Debug)]
enum Index {
    /// Group by code, plus one; 0 for none.
    Dense(Vec<u32>),
    Hash(GroupTable),
    /// Only while no row needs its group.
    Bitmap(KeyBitmap),
}

/// Codes that are hashed and looked up together.
const HASHED: usize = 1024;
/// The bits that a string key must be able to widen to.
const TEXT_BITS: u32 = 16;
/// Up to this many strings of a key are cheap to look up again when states are merged.
const FEW_STRINGS: usize = 4096;
/// Below these bits a direct array fits the cache; above them a bitmap exceeds 8 MiB.
const BITMAP_BITS: RangeInclusive<u32> = 15..=26;
/// The bytes of a bitmap that each distinct key pays for, where the alternative is a hash table.
const BITMAP_BYTES_PER_KEY: usize = 4096;
/// Groups up to which their order is not worth a mention.
const FEW_ASCENDING: usize = 1024;
/// The slots of a direct array that each row pays for. Hashing the first rows then costs a fraction of clearing the array.
const SLOTS_PER_ROW: usize = 256;

impl PackedGroups {
    /// `None` if the keys do not fit. A string key starts with few bits and widens.
    pub(crate) fn new(keys: &[(DataType, crate::Bounds)], choice: &Choice) -> Option<PackedGroups> {
        let mut parts = Vec::new();
        let mut shift = 0;
        for (ty, known) in keys {
            let (bits, base, strings) = if *ty == DataType::Utf8 {
                (1, 0, Some(Interner::new(choice)))
            } else {
                let (low, high) = bounds::effective(*known, *ty)?;
                if !bounds::fits_i64((low, high)) || high < low {
                    return None;
                }
                (128 - (high - low + 1).leading_zeros(), low as i64, None)
            };
            parts.push(PackedKey { ty: *ty, field: BitField { shift, bits }, base, strings });
            shift += bits;
        }
        let widest: u32 = parts.iter().map(|p| if p.strings.is_some() { TEXT_BITS } else { p.field.bits }).sum();
        if widest > 64 {
            return None;
        }
        let mut groups = PackedGroups {
            parts,
            codes: vec![],
            index: Index::Dense(vec![]),
            ascending: None,
            settings: choice.settings.clone(),
            dense_bits: choice.dense_bits,
            rows: 0,
            needs_groups: false,
            entries: EntryGroups::default(),
            cancel: choice.cancel.clone(),
        };
        groups.reindex();
        let may_ascend =
            groups.parts.iter().all(|part| part.strings.is_none()) && choice.settings.uses(FastPath::AscendingGroups);
        groups.ascending = may_ascend.then(Ascending::default);
        Some(groups)
    }

    pub(crate) fn len(&self) -> usize {
        self.codes.len()
    }

    pub(super) fn expect(&mut self, more: usize) {
        self.codes.reserve_exact(more);
    }

    fn total_bits(&self) -> u32 {
        self.parts.iter().map(|p| p.field.bits).sum()
    }

    /// String keys are often correlated, so a large array over them would be mostly empty. They may also outgrow it.
    fn most_array_bits(&self) -> u32 {
        if !self.settings.uses(FastPath::GroupArray) {
            return 0;
        }
        let has_strings = self.parts.iter().any(|part| part.strings.is_some());
        if has_strings { self.dense_bits.saturating_sub(2).min(CHEAP_BITS) } else { self.dense_bits }
    }

    /// Whether the index should be a direct array by now.
    fn wants_array(&self) -> bool {
        let bits = self.total_bits();
        bits <= self.most_array_bits() && bits <= self.rows.saturating_mul(SLOTS_PER_ROW).max(GROWS_UP_TO).ilog2()
    }

    /// Whether a bitmap should take `rows` further rows. It is always smaller than a direct array, but may be far larger than a
    /// hash table, which it replaces only for enough distinct keys and within `most_bytes`.
    fn wants_bitmap(&self, rows: usize, most_bytes: usize) -> bool {
        let bits = self.total_bits();
        let paid = if bits <= self.most_array_bits().max(self.dense_bits.min(CHEAP_BITS)) {
            (self.rows + rows).saturating_mul(SLOTS_PER_ROW * size_of::<u32>())
        } else {
            self.codes.len().saturating_mul(BITMAP_BYTES_PER_KEY).min(most_bytes)
        };
        BITMAP_BITS.contains(&bits)
            && bits <= self.dense_bits + 3
            && (1 << bits) / 8 <= paid
            && self.settings.uses(FastPath::GroupBitmap)
    }

    /// The bits of the direct array over integers and few strings that these groups have, or will have after more rows.
    pub(crate) fn array_bits(&self) -> Option<u32> {
        (self.total_bits() <= self.most_array_bits() && self.has_few_strings()).then(|| self.total_bits())
    }

    pub(super) fn has_few_strings(&self) -> bool {
        self.parts.iter().filter_map(|part| part.strings.as_ref()).all(|strings| strings.len() <= FEW_STRINGS)
    }

    /// Whether the keys are in a bitmap over integers and few strings.
    pub(crate) fn has_bitmap(&self) -> bool {
        matches!(self.index, Index::Bitmap(_)) && self.has_few_strings()
    }

    /// The codes of all groups, if these came in order. They compare with those of other groups by the same keys.
    pub(super) fn ascending(&self) -> Option<(&[u64], &Ascending)> {
        Some((&self.codes, self.ascending.as_ref()?))
    }

    pub(crate) fn describe(&self) -> String {
        if self.ascending.is_some() && self.codes.len() > FEW_ASCENDING {
            return "keys in ascending order".into();
        }
        let entries = if !self.parts.is_empty() && self.parts.iter().all(|p| p.strings.is_some()) {
            "groups by dictionary codes, else "
        } else {
            ""
        };
        match &self.index {
            Index::Dense(_) => format!("{entries}direct array over {} bits of keys", self.total_bits()),
            Index::Bitmap(_) => format!("bitmap over {} bits of keys", self.total_bits()),
            Index::Hash(_) => format!("{entries}hash table over {} bits of packed keys", self.total_bits()),
        }
    }

    pub(crate) fn memory(&self) -> usize {
        let index = match &self.index {
            Index::Dense(map) => map.capacity() * 4,
            Index::Hash(table) => table.memory(),
            Index::Bitmap(bitmap) => bitmap.memory(),
        };
        let strings: usize = self.parts.iter().filter_map(|p| p.strings.as_ref()).map(Interner::memory).sum();
        index + self.codes.capacity() * 8 + strings
    }

    /// The group of every row. `false` if the keys no longer fit 64 bits, or a string key is not dictionary encoded: nothing was added
    /// then.
    pub(crate) fn assign(&mut self, keys: &[ArrayRef], rows: usize, ids: &mut Vec<u32>) -> Result<bool> {
        let by_entries = self.entries.enter(keys, rows) && self.settings.uses(FastPath::DictionaryGroups);
        if by_entries && self.entries.assign(keys, ids) {
            return Ok(true);
        }
        let Some(codes) = self.encode(keys, rows)? else { return Ok(false) };
        self.assign_packed(&codes, ids)?;
        if by_entries {
            self.entries.learn(keys, ids);
        }
        Ok(true)
    }

    /// As [`PackedGroups::assign`], if the rows do not need their groups.
    pub(crate) fn insert(&mut self, keys: &[ArrayRef], rows: usize, bitmap_bytes: usize) -> Result<bool> {
        if self.needs_groups || self.total_bits() < *BITMAP_BITS.start() {
            return self.assign(keys, rows, &mut vec![]);
        }
        let Some(codes) = self.encode(keys, rows)? else { return Ok(false) };
        if !matches!(self.index, Index::Bitmap(_)) && self.wants_bitmap(rows, bitmap_bytes) {
            if self.ascending.as_mut().is_some_and(|ascending| ascending.assign(&mut self.codes, &codes, &mut vec![0; rows])) {
                self.rows += rows;
                return Ok(true);
            }
            (self.ascending, self.index) = (None, Index::Bitmap(KeyBitmap::new(self.total_bits(), &self.codes)));
        }
        let Index::Bitmap(bitmap) = &mut self.index else { return self.assign_packed(&codes, &mut vec![]).map(|()| true) };
        self.rows += rows;
        bitmap.insert(&mut self.codes, codes);
        Ok(true)
    }

    /// The code of every row, unless the keys cannot be packed.
    fn encode(&mut self, keys: &[ArrayRef], rows: usize) -> Result<Option<Vec<u64>>> {
        let mut texts: Vec<Vec<u32>> = Vec::new();
        for (part, key) in self.parts.iter_mut().zip(keys) {
            if let Some(strings) = &mut part.strings {
                let Some(key) = key.as_dictionary_opt::<UInt32Type>() else { return Ok(None) };
                texts.push(strings.codes(key)?);
            }
        }
        if !self.widen() {
            return Ok(None);
        }
        let (mut texts, mut codes) = (texts.into_iter(), vec![]);
        for (part, key) in self.parts.iter().zip(keys) {
            if part.strings.is_some() {
                part.field.set(&mut codes, &texts.next().unwrap_or_default(), u64::from);
            } else {
                pack(key, part.base, part.field, &mut codes)?;
            }
        }
        codes.resize(rows, 0);
        Ok(Some(codes))
    }

    /// The group of every code.
    pub(crate) fn assign_packed(&mut self, codes: &[u64], ids: &mut Vec<u32>) -> Result<()> {
        // All are overwritten.
        ids.resize(codes.len(), FREE);
        self.rows += codes.len();
        if let Some(ascending) = &mut self.ascending {
            if ascending.assign(&mut self.codes, codes, ids) {
                return Ok(());
            }
            self.ascending = None;
            self.reindex();
        } else if matches!(self.index, Index::Hash(_)) && self.wants_array() {
            self.reindex();
        }
        let bits = self.total_bits();
        match &mut self.index {
            Index::Bitmap(_) => {
                self.needs_groups = true;
                self.reindex();
                return self.assign_packed(codes, ids);
            }
            Index::Dense(map) => dense(map, bits, &mut self.codes, codes, ids),
            Index::Hash(table) => {
                let hash = |codes: &[u64]| {
                    if self.settings.hash_zero { vec![0; codes.len()] } else { hash_words(&[codes], codes.len()) }
                };
                for (codes, ids) in codes.chunks(HASHED).zip(ids.chunks_mut(HASHED)) {
                    table.reserve((self.codes.len(), codes.len()), &|groups| hash(&self.codes[groups]), &self.cancel)?;
                    table.assign([&mut self.codes], [codes], &hash(codes), ids);
                }
            }
        }
        Ok(())
    }

    /// Gives string keys the bits that they need now.
    fn widen(&mut self) -> bool {
        let needed =
            |p: &PackedKey| p.strings.as_ref().map_or(p.field.bits, |s| (s.len() as u64).checked_ilog2().map_or(1, |n| n + 1));
        if self.parts.iter().all(|p| needed(p) <= p.field.bits) {
            return true;
        }
        // Spare bits make this rarer, but each would double a direct array.
        let spare = if self.parts.iter().map(|p| needed(p).max(p.field.bits)).sum::<u32>() <= MOST_DENSE_BITS { 0 } else { 2 };
        let bits: Vec<u32> =
            self.parts.iter().map(|p| if needed(p) > p.field.bits { needed(p) + spare } else { p.field.bits }).collect();
        if bits.iter().sum::<u32>() > 64 {
            return false;
        }
        let old: Vec<BitField> = self.parts.iter().map(|p| p.field).collect();
        let mut shift = 0;
        for (part, bits) in self.parts.iter_mut().zip(bits) {
            part.field = BitField { shift, bits };
            shift += bits;
        }
        for code in &mut self.codes {
            let was = *code;
            *code = old.iter().zip(&self.parts).fold(0, |new, (old, part)| new | old.of(was) << part.field.shift);
        }
        // The next lookup builds the right index.
        self.index = Index::Hash(GroupTable::default());
        true
    }

    fn reindex(&mut self) {
        if self.wants_array() {
            let mut map = Vec::new();
            let mut ids = vec![FREE; self.codes.len()];
            let codes = std::mem::take(&mut self.codes);
            dense(&mut map, self.total_bits(), &mut self.codes, &codes, &mut ids);
            self.index = Index::Dense(map);
        } else {
            // The next lookup fills it.
            self.index = Index::Hash(GroupTable::default());
        }
    }

    /// Some of the keys of some groups, one column per key.
    pub(crate) fn keys(&self, wanted: Range<usize>, groups: Range<usize>) -> Result<Vec<ArrayRef>> {
        self.parts[wanted].iter().map(|part| self.key(part, &self.codes[groups.clone()])).collect()
    }

    fn key(&self, part: &PackedKey, codes: &[u64]) -> Result<ArrayRef> {
        self.cancel.check()?;
        let Some(strings) = &part.strings else { return unpack(codes, part.base, part.field, part.ty) };
        unpack_strings(codes, part.field, strings.strings()?)
    }
}

/// Codes up to which a direct array grows with its largest code; then it gets its full size at once, of pages that are zero anyway.
const GROWS_UP_TO: usize = 1 << 16;

/// Makes room for `code` in a direct array over `bits` bits.
fn make_room(map: &mut Vec<u32>, bits: u32, code: usize) {
    let size = (code + 1).next_power_of_two().max(64);
    if size <= GROWS_UP_TO {
        map.resize(size, 0);
        return;
    }
    let mut full = vec![0; size.max(1 << bits.min(MOST_DENSE_BITS))];
    full[..map.len()].copy_from_slice(map);
    *map = full;
}

fn dense(map: &mut Vec<u32>, bits: u32, known: &mut Vec<u64>, codes: &[u64], ids: &mut [u32]) {
    let most = if map.len() >> bits > 0 { 0 } else { elementwise::fold(codes, 0, |all, code| all | code) as usize };
    if most >= map.len() && !codes.is_empty() {
        make_room(map, bits, most);
    }
    let map = map.as_mut_slice();
    // First what is known, without branches, so that cache misses overlap; then the rows that had no group.
    ids.iter_mut().zip(codes).for_each(|(id, code)| *id = map[*code as usize].wrapping_sub(1));
    if elementwise::fold(ids, 0, u32::max) != FREE {
        return;
    }
    // New groups come at random among the rows: the code of each row is written as that of the next group, which stays if it is new.
    let (before, missing) = (known.len(), without_group(ids));
    known.resize(before + missing.len(), 0);
    let mut next = before;
    for row in missing {
        let (id, code) = (&mut ids[row as usize], &codes[row as usize]);
        let slot = &mut map[*code as usize];
        known[next] = *code;
        let new = *slot == 0;
        let number = if new { next as u32 + 1 } else { *slot };
        next += usize::from(new);
        *slot = number;
        *id = number - 1;
    }
    known.truncate(next);
}
