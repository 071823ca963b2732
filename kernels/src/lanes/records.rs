//! Accumulators of numbered groups. A group's record has up to four words, which one vector operation updates, and filtered rows go to
//! spare records: the multi-aggregate and special-group strategies of BIPie (Nowakiewicz et al., SIGMOD 2018).
//!
//! Few groups have several copies of each record. Neighbouring rows use different copies and so do not wait for each other's stores.

use super::{Combine, Lanes, Mask, Register, expand, is_full};
use crate::Isa;
use crate::bitpack::BLOCK;

/// The most copies of a record, and the number of spare records.
const COPIES: usize = 8;
/// Records are copied up to this total, which leaves most of the first-level cache to the registers.
const COPIED_RECORDS: usize = 256;

/// The record of each row of a block.
#[derive(Debug)]
pub struct Positions {
    /// Each is below [`Positions::records`], which the unchecked updates rely on.
    of_rows: Box<Lanes<u32>>,
    rows: usize,
    groups: usize,
    /// The logarithm of the copies per group.
    shift: u32,
}

impl Positions {
    /// For 1 to 2^24 groups.
    pub fn new(groups: usize) -> Positions {
        assert!((1..=1 << 24).contains(&groups), "{groups} groups");
        let shift = (COPIED_RECORDS / groups).clamp(1, COPIES).ilog2();
        Positions { of_rows: Box::new(Lanes([0; BLOCK])), rows: 0, groups, shift }
    }

    /// The number of records, with copies and spares.
    pub fn records(&self) -> usize {
        (self.groups << self.shift) + COPIES
    }

    /// Starts a block with its narrow group numbers. Rows outside the mask, or with a number out of range, are in no group.
    pub fn locate(&mut self, isa: Isa, groups: &Register, mask: &Mask, rows: usize) {
        let Register::Narrow(groups) = groups else { panic!("group numbers must be narrow") };
        self.rows = rows.next_multiple_of(64);
        let (spare, shift, copy) = (self.groups as u32, self.shift, (1 << self.shift) - 1);
        isa.write(
            &mut self.of_rows.0[..self.rows],
            #[inline(always)]
            move |out| {
                let position = |row: usize, dropped: u32| {
                    let first = (groups.0[row].cast_unsigned() | dropped).min(spare) << shift;
                    first.wrapping_add((row as u32 % COPIES as u32) & (copy | dropped))
                };
                let rows = out.len().min(BLOCK) / 64 * 64;
                if is_full(mask, rows) {
                    for (row, out) in out[..rows].iter_mut().enumerate() {
                        *out = position(row, 0);
                    }
                } else {
                    let flags = expand(isa, mask);
                    for (row, out) in out[..rows].iter_mut().enumerate() {
                        *out = position(row, !i32::from(flags.0[row]).cast_unsigned());
                    }
                }
            },
        );
    }
}

/// A record per position.
#[derive(Debug)]
pub struct Records {
    combine: Combine,
    /// Words per record: 1, 2 or 4.
    width: usize,
    words: Vec<i64>,
    /// The first word that is aligned as a vector.
    start: usize,
}

impl Records {
    /// The most words of a record.
    pub const WORDS: usize = 4;

    /// Empty records of this many words.
    pub fn new(combine: Combine, words: usize, positions: &Positions) -> Records {
        assert!((1..=Records::WORDS).contains(&words), "{words} words");
        let width = words.next_power_of_two();
        let words = vec![combine.identity(); positions.records() * width + Records::WORDS];
        Records { combine, width, start: words.as_ptr().addr().wrapping_neg() % 32 / 8, words }
    }

    /// Combines each row of the wide registers with its record. Registers past the words of a record have no effect.
    pub fn update(&mut self, isa: Isa, positions: &Positions, values: [&Register; Records::WORDS]) {
        let values = values.map(|register| match register {
            Register::Wide(lanes) => &**lanes,
            _ => panic!("words must be wide"),
        });
        let words = &mut self.words[self.start..][..positions.records() * self.width];
        let (rows, width) = (&positions.of_rows.0[..positions.rows], self.width);
        // SAFETY: `words` has a record for every position, and `usable` proves AVX2.
        unsafe {
            match (isa.usable(), self.combine) {
                #[cfg(target_arch = "x86_64")]
                (level, combine) if level >= Isa::Avx2 && width > 1 => x86::update(combine, words, width, rows, values),
                #[cfg(target_arch = "aarch64")]
                (_, combine) if width == 2 => super::neon::update::<2>(combine, words, rows, values),
                #[cfg(target_arch = "aarch64")]
                (_, combine) if width == 4 => super::neon::update::<4>(combine, words, rows, values),
                (_, Combine::Sum) => update(words, width, rows, values, |a, b| Combine::Sum.of(a, b)),
                (_, Combine::FloatSum) => update(words, width, rows, values, |a, b| Combine::FloatSum.of(a, b)),
                (_, Combine::Min) => update(words, width, rows, values, |a, b| Combine::Min.of(a, b)),
            }
        }
    }

    /// One word of a group.
    #[inline]
    pub fn get(&self, positions: &Positions, group: usize, word: usize) -> i64 {
        let (first, at) = (group << positions.shift, |record: usize| self.words[self.start + record * self.width + word]);
        (1..1 << positions.shift).fold(at(first), |total, copy| self.combine.of(total, at(first + copy)))
    }

    /// Empties all records.
    pub fn clear(&mut self) {
        self.words.fill(self.combine.identity());
    }
}

/// # Safety
/// `words` has a record of `width` words for every position in `rows`.
unsafe fn update(words: &mut [i64], width: usize, rows: &[u32], values: [&Lanes<i64>; 4], combine: impl Fn(i64, i64) -> i64) {
    // SAFETY: as promised by the caller.
    unsafe {
        match width {
            1 => update_records::<1>(words.as_chunks_mut().0, rows, values, combine),
            2 => update_records::<2>(words.as_chunks_mut().0, rows, values, combine),
            _ => update_records::<4>(words.as_chunks_mut().0, rows, values, combine),
        }
    }
}

/// # Safety
/// There is a record for every position in `rows`.
#[inline(never)]
unsafe fn update_records<const N: usize>(
    records: &mut [[i64; N]],
    rows: &[u32],
    values: [&Lanes<i64>; 4],
    combine: impl Fn(i64, i64) -> i64,
) {
    for (at, four) in (0..BLOCK / 4).zip(rows.as_chunks::<4>().0) {
        for (row, position) in four.iter().enumerate() {
            // SAFETY: as promised by the caller.
            let record = unsafe { records.get_unchecked_mut(*position as usize) };
            *record = std::array::from_fn(|word| combine(record[word], values[word].0[at * 4 + row]));
        }
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    //! Transposes two rows at a time. The loads do the step that crosses vector halves.
    use std::arch::x86_64::*;

    use super::{Combine, Lanes};

    /// # Safety
    /// `words` has a record of `width` words, 2 or 4, for every position in `rows`, which are at most a block.
    #[target_feature(enable = "avx2")]
    pub(super) unsafe fn update(combine: Combine, words: &mut [i64], width: usize, rows: &[u32], values: [&Lanes<i64>; 4]) {
        let float_sum = |a, b| _mm256_castpd_si256(_mm256_add_pd(_mm256_castsi256_pd(a), _mm256_castsi256_pd(b)));
        // SAFETY: as promised by the caller.
        unsafe {
            match combine {
                Combine::Sum => each(words, width, rows, values, |a, b| _mm256_add_epi64(a, b)),
                Combine::FloatSum => each(words, width, rows, values, float_sum),
                Combine::Min => each(words, width, rows, values, |a, b| _mm256_blendv_epi8(a, b, _mm256_cmpgt_epi64(a, b))),
            }
        }
    }

    /// # Safety
    /// As [`update`].
    #[target_feature(enable = "avx2")]
    unsafe fn each(
        words: &mut [i64],
        width: usize,
        rows: &[u32],
        values: [&Lanes<i64>; 4],
        combine: impl Fn(__m256i, __m256i) -> __m256i,
    ) {
        let (words, eights) = (words.as_mut_ptr(), rows.as_chunks::<8>().0.iter().enumerate());
        let [a, b, c, d] = values.map(|lanes| lanes.0.as_ptr().cast::<__m128i>());
        // SAFETY: the registers have a pair of lanes for each pair of rows, and the caller promises the records.
        unsafe {
            if width == 2 {
                for (at, eight) in eights {
                    for pair in 0..4 {
                        let (even, odd) = (_mm_loadu_si128(a.add(at * 4 + pair)), _mm_loadu_si128(b.add(at * 4 + pair)));
                        for (row, vector) in [(0, _mm_unpacklo_epi64(even, odd)), (1, _mm_unpackhi_epi64(even, odd))] {
                            let record = words.cast::<__m128i>().add(eight[pair * 2 + row] as usize);
                            let total = combine(_mm256_zextsi128_si256(_mm_loadu_si128(record)), _mm256_zextsi128_si256(vector));
                            _mm_storeu_si128(record, _mm256_castsi256_si128(total));
                        }
                    }
                }
                return;
            }
            for (at, eight) in eights {
                for pair in 0..4 {
                    let even = _mm256_loadu2_m128i(c.add(at * 4 + pair), a.add(at * 4 + pair));
                    let odd = _mm256_loadu2_m128i(d.add(at * 4 + pair), b.add(at * 4 + pair));
                    for (row, vector) in [(0, _mm256_unpacklo_epi64(even, odd)), (1, _mm256_unpackhi_epi64(even, odd))] {
                        let record = words.cast::<__m256i>().add(eight[pair * 2 + row] as usize);
                        _mm256_storeu_si256(record, combine(_mm256_loadu_si256(record), vector));
                    }
                }
            }
        }
    }
}
