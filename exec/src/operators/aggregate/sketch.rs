//! Approximate counts of distinct values: hashes while they are few, then HyperLogLog (Flajolet et al. 2007) with the estimator of
//! Ertl ("New cardinality estimation algorithms for HyperLogLog sketches", 2017), which needs no correction for small or large counts.
//!
//! ```text
//! sketch = count:u8 hash:u64*
//!        | 255 rank:u8*                  of all registers
//!        | 254 bytes:varint entry:u16*   only in stored states: 10 bits of distance from the previous register, 6 bits of rank
//! ```

use std::borrow::Cow;
use std::hint::{black_box, select_unpredictable};

use arrow::array::{Array, ArrayRef};

use super::hash::column_hashes;
use super::slot::Ids;
use super::values::{Cursor, damaged, put_bytes};
use crate::Result;

const BITS: u32 = 12;
const REGISTERS: usize = 1 << BITS;
const WORDS: usize = REGISTERS / 8;
const FEW: usize = 128;
/// Hashes among which a new one is searched. Further ones are appended, and sorted when their list is full: a search would load all of it.
const SEARCHED: usize = 16;
/// Rows whose sketches are loaded into the cache together.
const TOUCHED: usize = 64;
/// The rank of a hash without any bit behind those of the register.
const MAX_RANK: usize = 64 - BITS as usize + 1;
const DENSE: u8 = 255;
const SPARSE: u8 = 254;
/// The most registers in the sparse form. Beyond it, the dense form is less than twice as large and merges much faster.
const MAX_SPARSE: usize = REGISTERS / 4;
const RANK_BITS: u32 = 6;
const MAX_DISTANCE: usize = (1 << (16 - RANK_BITS)) - 1;

/// Up to twice [`FEW`] hashes, or [`WORDS`] of eight registers each. One form, so that either is loaded without a branch.
#[derive(Clone, Debug, Default)]
struct Sketch(Vec<u64>);

impl Sketch {
    fn has_registers(&self) -> bool {
        self.0.len() == WORDS
    }

    /// A word that [`Sketch::add`] will read.
    fn touch(&self, hash: u64) -> u64 {
        let at = select_unpredictable(self.has_registers(), register(hash) / 8, self.0.len().wrapping_sub(1));
        self.0.get(at).copied().unwrap_or_default()
    }

    #[inline]
    fn add(&mut self, hash: u64) {
        if self.has_registers() {
            return self.raise(hash);
        }
        if self.0.len() < SEARCHED && self.0.iter().fold(false, |known, other| known | (*other == hash)) {
            return;
        }
        self.0.push(hash);
        if self.0.len() >= self.0.capacity().clamp(4 * SEARCHED, 2 * FEW) {
            self.grow();
        }
    }

    /// Makes room in a full list. The number of its registers is a lower bound on its distinct hashes, which often saves the sort.
    fn grow(&mut self) {
        let mut used = [0u64; REGISTERS / 64];
        for register in self.0.iter().map(|hash| register(*hash)) {
            used[register / 64] |= 1 << (register % 64);
        }
        let distinct: usize = used.iter().map(|word| word.count_ones() as usize).sum();
        if distinct > FEW {
            self.make_registers();
        } else if 4 * distinct < 3 * self.0.len() {
            self.compact();
        }
        self.0.reserve_exact(if self.has_registers() { 0 } else { self.0.len() });
    }

    /// Leaves each hash once, or registers if there are more than [`FEW`].
    fn compact(&mut self) {
        self.0.sort_unstable();
        self.0.dedup();
        if self.0.len() > FEW {
            self.make_registers();
        }
    }

    fn compacted(&self) -> Cow<'_, Sketch> {
        let mut sketch = Cow::Borrowed(self);
        if !self.has_registers() && self.0.len() > SEARCHED {
            sketch.to_mut().compact();
        }
        sketch
    }

    fn raise(&mut self, hash: u64) {
        let rank = ((hash << BITS) | (1 << (BITS - 1))).leading_zeros() as u8 + 1;
        self.raise_register(register(hash), rank);
    }

    #[inline]
    fn raise_register(&mut self, register: usize, rank: u8) {
        let (word, shift) = (&mut self.0[register / 8], register % 8 * 8);
        *word += u64::from(rank.saturating_sub((*word >> shift) as u8)) << shift;
    }

    fn make_registers(&mut self) {
        if !self.has_registers() {
            std::mem::replace(&mut self.0, vec![0; WORDS]).into_iter().for_each(|hash| self.raise(hash));
        }
    }

    fn merge(&mut self, other: &Sketch) {
        if self.0.is_empty() {
            return self.0.clone_from(&other.0);
        }
        if !other.has_registers() {
            return other.0.iter().for_each(|hash| self.add(*hash));
        }
        self.merge_registers(other.0.iter().map(|word| word.to_le_bytes()));
    }

    fn merge_registers(&mut self, words: impl Iterator<Item = [u8; 8]>) {
        self.make_registers();
        for (word, theirs) in self.0.iter_mut().zip(words) {
            let ours = word.to_le_bytes();
            *word = u64::from_le_bytes(std::array::from_fn(|at| ours[at].max(theirs[at])));
        }
    }

    /// The entries of the sparse form, if it has registers and few of them are used.
    fn sparse(&self) -> Option<Vec<u8>> {
        if !self.has_registers() {
            return None;
        }
        let (mut entries, mut before) = (Vec::with_capacity(2 * MAX_SPARSE), 0);
        let mut push =
            |distance: usize, rank: u8| entries.extend((((distance as u16) << RANK_BITS) | u16::from(rank)).to_le_bytes());
        let mut count = 0;
        for (chunk, words) in self.0.as_chunks::<8>().0.iter().enumerate() {
            let mut used = words.iter().rev().fold(0, |used, word| (used << 8) | nonzero_ranks(*word));
            count += used.count_ones() as usize;
            if count > MAX_SPARSE {
                return None;
            }
            while used != 0 {
                let at = used.trailing_zeros() as usize;
                while chunk * 64 + at - before > MAX_DISTANCE {
                    push(MAX_DISTANCE, 0);
                    before += MAX_DISTANCE;
                }
                push(chunk * 64 + at - before, words[at / 8].to_le_bytes()[at % 8]);
                (before, used) = (chunk * 64 + at, used & (used - 1));
            }
        }
        Some(entries)
    }

    fn merge_sparse(&mut self, bytes: &[u8]) -> Result<()> {
        let (entries, []) = bytes.as_chunks::<2>() else { return Err(damaged()) };
        self.make_registers();
        let mut register = 0;
        for entry in entries.iter().map(|entry| usize::from(u16::from_le_bytes(*entry))) {
            register += entry >> RANK_BITS;
            let rank = entry % (1 << RANK_BITS);
            if register >= REGISTERS || rank > MAX_RANK {
                return Err(damaged());
            }
            self.raise_register(register, rank as u8);
        }
        Ok(())
    }

    /// Serializes a compacted sketch.
    fn write(&self, out: &mut Vec<u8>) {
        out.push(if self.has_registers() { DENSE } else { self.0.len() as u8 });
        out.extend(self.0.iter().flat_map(|word| word.to_le_bytes()));
    }

    /// Adds a serialized sketch.
    fn read(&mut self, from: &mut Cursor<'_>) -> Result<()> {
        match from.byte()? {
            SPARSE => self.merge_sparse(from.bytes()?)?,
            DENSE => {
                let ranks = from.take(REGISTERS)?;
                if usize::from(ranks.iter().copied().fold(0, u8::max)) > MAX_RANK {
                    return Err(damaged());
                }
                self.merge_registers(ranks.as_chunks::<8>().0.iter().copied());
            }
            few if usize::from(few) <= FEW => {
                let hashes = from.take(usize::from(few) * 8)?.as_chunks::<8>().0;
                hashes.iter().for_each(|hash| self.add(u64::from_le_bytes(*hash)));
            }
            _ => return Err(damaged()),
        }
        Ok(())
    }

    fn estimate(&self) -> u64 {
        if !self.has_registers() {
            return self.0.len() as u64;
        }
        // Most registers have the same few ranks: an increment of one counter would wait for the last.
        let mut lanes = [[0u16; 8]; MAX_RANK + 1];
        for word in &self.0 {
            (0..8).zip(word.to_le_bytes()).for_each(|(lane, rank)| lanes[usize::from(rank).min(MAX_RANK)][lane] += 1);
        }
        let counts = lanes.map(|lanes| f64::from(lanes.iter().sum::<u16>()));
        let m = REGISTERS as f64;
        let mut z = m * tau(1.0 - counts[MAX_RANK] / m);
        for count in counts[1..MAX_RANK].iter().rev() {
            z = 0.5 * (z + count);
        }
        z += m * sigma(counts[0] / m);
        (m * m / (2.0 * std::f64::consts::LN_2 * z)).round() as u64
    }
}

/// One bit for each of eight registers. Ranks are below 128, so the addition does not carry between them.
fn nonzero_ranks(word: u64) -> u64 {
    const ONES: u64 = u64::MAX / 255;
    (((word + 127 * ONES) >> 7) & ONES).wrapping_mul(0x0102_0408_1020_4080) >> 56
}

fn register(hash: u64) -> usize {
    (hash >> (64 - BITS)) as usize
}

/// What registers without a value add, whose share is `x`.
fn sigma(mut x: f64) -> f64 {
    if x >= 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut z) = (1.0, x);
    loop {
        x *= x;
        let before = z;
        z += x * y;
        y += y;
        if z == before {
            return z;
        }
    }
}

/// What registers with the highest rank add, where `1 - x` is their share.
fn tau(mut x: f64) -> f64 {
    if x <= 0.0 || x >= 1.0 {
        return 0.0;
    }
    let (mut y, mut z) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = z;
        y *= 0.5;
        z -= (1.0 - x).powi(2) * y;
        if z == before {
            return z / 3.0;
        }
    }
}

/// Hashes of tables are good in their upper bits alone; here each bit must depend on all of them (the finalizer of MurmurHash3).
fn mixed(mut hash: u64) -> u64 {
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

/// Sketches per group.
#[derive(Debug, Default)]
pub(crate) struct Sketches {
    groups: Vec<Sketch>,
    /// Those that all of them have room for.
    words: usize,
}

impl Sketches {
    pub(crate) fn resize(&mut self, groups: usize) {
        self.groups.resize(groups, Sketch::default());
    }

    pub(crate) fn memory(&self) -> usize {
        self.groups.capacity() * size_of::<Sketch>() + self.words * 8
    }

    #[inline]
    fn change<T>(&mut self, group: usize, change: impl FnOnce(&mut Sketch) -> T) -> T {
        let sketch = &mut self.groups[group];
        self.words -= sketch.0.capacity();
        let result = change(sketch);
        self.words += sketch.0.capacity();
        result
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) -> Result<()> {
        let (hashes, nulls) = (column_hashes(values)?, values.logical_nulls());
        let valid = hashes.into_iter().enumerate().filter(|(row, _)| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row)));
        let rows: Vec<(usize, u64)> = valid.map(|(row, hash)| (ids.at(row), mixed(hash))).collect();
        for rows in rows.chunks(TOUCHED) {
            if self.groups.len() > TOUCHED {
                black_box(rows.iter().fold(0, |all, (group, hash)| all ^ self.groups[*group].touch(*hash)));
            }
            rows.iter().for_each(|(group, hash)| self.change(*group, |sketch| sketch.add(*hash)));
        }
        Ok(())
    }

    pub(crate) fn merge(&mut self, other: &Sketches, pairs: &[(u32, u32)]) {
        for (from, to) in pairs {
            self.change(*to as usize, |sketch| sketch.merge(&other.groups[*from as usize]));
        }
    }

    pub(crate) fn estimate(&self, group: usize) -> u64 {
        self.groups[group].compacted().estimate()
    }

    /// The form of partial states, which nodes of all versions read.
    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        self.groups[group].compacted().write(out);
    }

    /// The stored form.
    pub(crate) fn write_compact(&self, group: usize, out: &mut Vec<u8>) {
        let sketch = self.groups[group].compacted();
        let Some(entries) = sketch.sparse() else { return sketch.write(out) };
        out.push(SPARSE);
        put_bytes(&entries, out);
    }

    /// Adds a sketch in either form.
    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        self.change(group, |sketch| sketch.read(from))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int64Array;

    use super::*;

    #[test]
    fn sketches_that_were_written_merge_to_that_of_all_values() {
        let of = |values: std::ops::Range<i64>| {
            let (mut sketches, values): (_, ArrayRef) = (Sketches::default(), Arc::new(Int64Array::from_iter_values(values)));
            sketches.resize(1);
            sketches.update(&Ids::One(values.len()), &values).unwrap();
            sketches
        };
        for (end, start, all) in [(0, 0, 9), (90, 50, 128), (90, 50, 200), (90, 50, 900), (900, 850, 950), (900, 500, 2000)] {
            let (mut merged, mut bytes) = (of(0..end), vec![]);
            of(start..all).write(0, &mut bytes);
            merged.read(0, &mut Cursor::new(&bytes)).unwrap();
            assert_eq!(merged.estimate(0), of(0..all).estimate(0));
            assert_eq!(merged.words, merged.groups[0].0.capacity());
        }
    }

    #[test]
    fn few_values_are_counted_exactly_however_often_they_come() {
        for count in 1..=FEW as u64 {
            let mut sketch = Sketch::default();
            for row in 0..700 {
                sketch.add(mixed(row % count));
                assert_eq!(sketch.compacted().0.len() as u64, count.min(row + 1));
            }
        }
    }

    #[test]
    fn estimates_are_near_for_any_count() {
        for count in [129u64, 1000, 2000, 5000, 10_000, 20_000, 100_000, 1_000_000] {
            let mut sketch = Sketch::default();
            (0..count).for_each(|value| sketch.add(mixed(value.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
            let error = (sketch.compacted().estimate() as f64 / count as f64 - 1.0).abs();
            assert!(error < 0.05, "{count}: {}", sketch.compacted().estimate());
        }
    }
}
