//! Approximate counts of distinct values: hashes while they are few, then HyperLogLog (Flajolet et al. 2007) with the estimator of
//! Ertl ("New cardinality estimation algorithms for HyperLogLog sketches", 2017), which needs no correction for small or large counts.

use arrow::array::{Array, ArrayRef};

use super::hash::column_hashes;
use super::slot::Ids;
use super::values::Cursor;
use crate::{Error, Result};

const BITS: u32 = 12;
const REGISTERS: usize = 1 << BITS;
const FEW: usize = 128;
/// The rank of a hash without any bit behind those of the register.
const MAX_RANK: usize = 64 - BITS as usize + 1;

#[derive(Clone, Debug)]
enum Sketch {
    /// Distinct hashes, ascending.
    Few(Vec<u64>),
    Registers(Box<[u8]>),
}

impl Sketch {
    fn add(&mut self, hash: u64) {
        match self {
            Sketch::Few(hashes) => {
                let Err(at) = hashes.binary_search(&hash) else { return };
                hashes.insert(at, hash);
                if hashes.len() > FEW {
                    let all = std::mem::take(hashes);
                    *self = Sketch::Registers(vec![0; REGISTERS].into());
                    all.into_iter().for_each(|h| self.add(h));
                }
            }
            Sketch::Registers(registers) => {
                let rank = ((hash << BITS) | (1 << (BITS - 1))).leading_zeros() as u8 + 1;
                let register = &mut registers[(hash >> (64 - BITS)) as usize];
                *register = (*register).max(rank);
            }
        }
    }

    fn merge(&mut self, other: &Sketch) {
        match other {
            Sketch::Few(hashes) => hashes.iter().for_each(|h| self.add(*h)),
            Sketch::Registers(theirs) => {
                if let Sketch::Few(hashes) = self {
                    let all = std::mem::take(hashes);
                    *self = other.clone();
                    all.into_iter().for_each(|h| self.add(h));
                } else if let Sketch::Registers(ours) = self {
                    ours.iter_mut().zip(theirs.iter()).for_each(|(a, b)| *a = (*a).max(*b));
                }
            }
        }
    }

    fn estimate(&self) -> u64 {
        let registers = match self {
            Sketch::Few(hashes) => return hashes.len() as u64,
            Sketch::Registers(registers) => registers,
        };
        let mut counts = [0f64; MAX_RANK + 1];
        registers.iter().for_each(|rank| counts[usize::from(*rank).min(MAX_RANK)] += 1.0);
        let m = REGISTERS as f64;
        let mut z = m * tau(1.0 - counts[MAX_RANK] / m);
        for count in counts[1..MAX_RANK].iter().rev() {
            z = 0.5 * (z + count);
        }
        z += m * sigma(counts[0] / m);
        (m * m / (2.0 * std::f64::consts::LN_2 * z)).round() as u64
    }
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
pub(crate) struct Sketches(Vec<Sketch>);

impl Sketches {
    pub(crate) fn resize(&mut self, groups: usize) {
        self.0.resize(groups, Sketch::Few(Vec::new()));
    }

    pub(crate) fn memory(&self) -> usize {
        let one = |s: &Sketch| match s {
            Sketch::Few(hashes) => hashes.capacity() * 8,
            Sketch::Registers(_) => REGISTERS,
        };
        self.0.capacity() * size_of::<Sketch>() + self.0.iter().map(one).sum::<usize>()
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) -> Result<()> {
        let (hashes, nulls) = (column_hashes(values)?, values.nulls());
        for (row, hash) in hashes.into_iter().enumerate().filter(|(row, _)| nulls.is_none_or(|nulls| nulls.is_valid(*row))) {
            self.0[ids.at(row)].add(mixed(hash));
        }
        Ok(())
    }

    pub(crate) fn merge(&mut self, other: &Sketches, pairs: &[(u32, u32)]) {
        for (from, to) in pairs {
            self.0[*to as usize].merge(&other.0[*from as usize]);
        }
    }

    pub(crate) fn estimate(&self, group: usize) -> u64 {
        self.0[group].estimate()
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        match &self.0[group] {
            Sketch::Few(hashes) => {
                out.push(hashes.len() as u8);
                hashes.iter().for_each(|h| out.extend_from_slice(&h.to_le_bytes()));
            }
            Sketch::Registers(registers) => {
                out.push(u8::MAX);
                out.extend_from_slice(registers);
            }
        }
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        let other = match from.byte()? {
            u8::MAX => Sketch::Registers(from.take(REGISTERS)?.into()),
            n if usize::from(n) <= FEW => {
                let hashes = from.take(usize::from(n) * 8)?.chunks_exact(8);
                let mut all = Sketch::Few(Vec::new());
                hashes.for_each(|h| all.add(u64::from_le_bytes(h.try_into().unwrap_or_default())));
                all
            }
            _ => return Err(Error::Internal("a serialized sketch is damaged".into())),
        };
        self.0[group].merge(&other);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_are_near_for_any_count() {
        for count in [129u64, 1000, 2000, 5000, 10_000, 20_000, 100_000, 1_000_000] {
            let mut sketch = Sketch::Few(vec![]);
            (0..count).for_each(|value| sketch.add(mixed(value.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
            let error = (sketch.estimate() as f64 / count as f64 - 1.0).abs();
            assert!(error < 0.05, "{count}: {}", sketch.estimate());
        }
    }
}
