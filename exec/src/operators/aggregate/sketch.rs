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
use stoa_kernels::{elementwise, mask};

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
/// The most entries in the sparse form, with those that bridge long distances.
const SPARSE_ENTRIES: usize = MAX_SPARSE + REGISTERS / MAX_DISTANCE;

/// Up to twice [`FEW`] hashes, or [`WORDS`] of eight registers each. One form, so that either is loaded without a branch.
#[derive(Clone, Debug, Default)]
struct Sketch(Vec<[u8; 8]>);

impl Sketch {
    fn has_registers(&self) -> bool {
        self.0.len() == WORDS
    }

    fn hashes(&self) -> impl Iterator<Item = u64> {
        self.0.iter().copied().map(u64::from_le_bytes)
    }

    /// A word that [`Sketch::add`] will read.
    fn touch(&self, hash: u64) -> u64 {
        let at = select_unpredictable(self.has_registers(), register(hash) / 8, self.0.len().wrapping_sub(1));
        self.0.get(at).copied().map_or(0, u64::from_le_bytes)
    }

    /// Adds a hash, unless the list is full.
    #[inline(always)]
    fn try_add(&mut self, hash: u64) -> bool {
        if self.has_registers() {
            self.raise(hash);
        } else if self.0.len() > SEARCHED || !self.hashes().fold(false, |known, other| known | (other == hash)) {
            if self.0.len() >= self.0.capacity().min(2 * FEW) {
                return false;
            }
            self.0.push(hash.to_le_bytes());
        }
        true
    }

    fn add(&mut self, hash: u64) {
        while !self.try_add(hash) {
            self.grow();
        }
    }

    /// Makes room in a full list. The number of its registers is a lower bound on its distinct hashes, which often saves the sort.
    fn grow(&mut self) {
        if self.0.len() < 4 * SEARCHED {
            // Doubling then reaches a little more than `FEW`, where most lists of distinct hashes end.
            return self.0.reserve_exact(if self.0.len() == SEARCHED { SEARCHED * 5 / 4 } else { self.0.len().max(4) });
        }
        let mut used = [0u64; REGISTERS / 64];
        for register in self.hashes().map(register) {
            used[register / 64] |= 1 << (register % 64);
        }
        let distinct: usize = used.iter().map(|word| word.count_ones() as usize).sum();
        if distinct > FEW {
            self.make_registers();
        } else if 4 * distinct < 3 * self.0.len() {
            self.compact();
        }
        self.0.reserve_exact(if self.has_registers() { 0 } else { self.0.len().min(2 * FEW - self.0.len()) });
    }

    /// Leaves each hash once, or registers if there are more than [`FEW`].
    fn compact(&mut self) {
        self.0.sort_unstable_by_key(|hash| u64::from_le_bytes(*hash));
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

    #[inline]
    fn raise(&mut self, hash: u64) {
        let rank = ((hash << BITS) | (1 << (BITS - 1))).leading_zeros() as u8 + 1;
        let known = &mut self.0.as_flattened_mut()[register(hash)];
        *known = rank.max(*known);
    }

    fn make_registers(&mut self) {
        if !self.has_registers() {
            std::mem::replace(self, Sketch(vec![[0; 8]; WORDS])).hashes().for_each(|hash| self.raise(hash));
        }
    }

    fn merge(&mut self, other: &Sketch) {
        if self.0.is_empty() {
            return self.0.clone_from(&other.0);
        }
        if !other.has_registers() {
            return other.hashes().for_each(|hash| self.add(hash));
        }
        self.merge_registers(other.0.as_flattened());
    }

    fn merge_registers(&mut self, ranks: &[u8]) {
        self.make_registers();
        elementwise::update_by(self.0.as_flattened_mut(), ranks, u8::max);
    }

    /// Writes the entries of the sparse form into a buffer, if it has registers and few of them are used.
    fn sparse<'a>(&self, buffer: &'a mut [[u8; 2]; SPARSE_ENTRIES]) -> Option<&'a [u8]> {
        let (ranks, mut used) = (self.has_registers().then(|| self.0.as_flattened())?, [0; REGISTERS / 64]);
        elementwise::test(ranks, &mut used, |rank| rank != 0);
        if mask::popcount(&used) > MAX_SPARSE {
            return None;
        }
        let mut registers = Vec::new();
        mask::to_selection(&used, &mut registers);
        let (mut entries, mut before) = (0, 0);
        let mut push = |distance: usize, rank: u8| {
            buffer[entries] = (((distance as u16) << RANK_BITS) | u16::from(rank)).to_le_bytes();
            entries += 1;
        };
        for register in registers.into_iter().map(|register| register as usize) {
            while register - before > MAX_DISTANCE {
                push(MAX_DISTANCE, 0);
                before += MAX_DISTANCE;
            }
            push(register - before, ranks[register]);
            before = register;
        }
        Some(buffer[..entries].as_flattened())
    }

    fn merge_sparse(&mut self, bytes: &[u8]) -> Result<()> {
        let (entries, []) = bytes.as_chunks::<2>() else { return Err(damaged()) };
        self.make_registers();
        let (ranks, mut register) = (self.0.as_flattened_mut(), 0);
        for entry in entries.iter().map(|entry| usize::from(u16::from_le_bytes(*entry))) {
            register += entry >> RANK_BITS;
            let rank = entry % (1 << RANK_BITS);
            if register >= ranks.len() || rank > MAX_RANK {
                return Err(damaged());
            }
            ranks[register] = ranks[register].max(rank as u8);
        }
        Ok(())
    }

    /// Serializes a compacted sketch.
    fn write(&self, out: &mut Vec<u8>) {
        out.push(if self.has_registers() { DENSE } else { self.0.len() as u8 });
        out.extend_from_slice(self.0.as_flattened());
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
                self.merge_registers(ranks);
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
            (0..8).zip(*word).for_each(|(lane, rank)| lanes[usize::from(rank).min(MAX_RANK)][lane] += 1);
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
        let mut hashes = column_hashes(values)?;
        let mut groups = match ids {
            Ids::One(_) => Cow::Owned(vec![0; hashes.len()]),
            Ids::Many(ids) => Cow::Borrowed(*ids),
        };
        if let Some(nulls) = values.logical_nulls().filter(|nulls| nulls.null_count() > 0) {
            groups = nulls.valid_indices().map(|row| groups[row]).collect();
            hashes = nulls.valid_indices().map(|row| hashes[row]).collect();
        }
        elementwise::update(&mut hashes, mixed);
        for (groups, hashes) in groups.chunks(TOUCHED).zip(hashes.chunks(TOUCHED)) {
            let rows = || groups.iter().zip(hashes).map(|(group, hash)| (*group as usize, *hash));
            if self.groups.len() > TOUCHED {
                black_box(rows().fold(0, |all, (group, hash)| all ^ self.groups[group].touch(hash)));
            }
            for (group, hash) in rows() {
                if !self.groups[group].try_add(hash) {
                    self.change(group, |sketch| sketch.add(hash));
                }
            }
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
        let mut buffer = [[0; 2]; SPARSE_ENTRIES];
        let Some(entries) = sketch.sparse(&mut buffer) else { return sketch.write(out) };
        out.push(SPARSE);
        put_bytes(entries, out);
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
