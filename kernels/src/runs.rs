//! Short runs of rows as a bitmap of their starts with a rank index. No operation searches, or branches per run.

use crate::compare::bits::{Level, run_level};
use crate::filter::Fixed;
use crate::isa::{Isa, isa};
use crate::mask::{popcount_with, words};
use crate::scatter::deposit;

/// The division of rows into runs, which are numbered from 0.
#[derive(Debug)]
pub struct RunStarts {
    /// A bit for the first row of each run except run 0.
    starts: Vec<u64>,
    /// The number of bits set before each word.
    before: Vec<u32>,
}

impl RunStarts {
    /// The index of runs with these strictly ascending, exclusive ends; `None` if it would be larger than they are.
    pub fn new(ends: &[u32]) -> Option<RunStarts> {
        let (rows, inner) = ends.split_last().filter(|(rows, _)| 3 * words(**rows as usize) <= ends.len())?;
        let mut starts = vec![0u64; words(*rows as usize)];
        inner.iter().for_each(|row| starts[*row as usize / 64] |= 1 << (row % 64));
        let (mut before, mut sum) = (Vec::with_capacity(starts.len()), 0);
        for word in &starts {
            before.push(sum);
            sum += word.count_ones();
        }
        Some(RunStarts { starts, before })
    }

    /// The run of a row.
    #[inline(always)]
    pub fn run_of(&self, row: usize) -> usize {
        rank(&self.starts, &self.before, row)
    }

    /// The entry of the run of each selected row. The selection is relative to `first_row`.
    #[inline]
    pub fn take<T: Copy>(&self, entries: &[T], first_row: usize, selection: &[u32]) -> Vec<T> {
        let (starts, before) = (&self.starts[..], &self.before[..]);
        crate::elementwise::map(selection, move |row| entries[rank(starts, before, first_row + row as usize)])
    }

    /// The entry of the run of each row that is set in `mask`, which starts at row `64 * first_word`. For dense masks.
    pub fn expand<T: Fixed>(&self, entries: &[T], first_word: usize, mask: &[u64]) -> Vec<T> {
        self.expand_with(isa(), entries, first_word, mask)
    }

    /// [`RunStarts::expand`] at a given level.
    pub fn expand_with<T: Fixed>(&self, isa: Isa, entries: &[T], first_word: usize, mask: &[u64]) -> Vec<T> {
        let mut out = Vec::<T>::with_capacity(popcount_with(isa, mask) + 4);
        run_level!(isa, level => {
            for (word, &selected) in (first_word..).zip(mask).filter(|(_, selected)| **selected != 0) {
                let Some(near) = entries[self.before[word] as usize..].first_chunk() else {
                    let rows = (0..64).filter(|row| selected >> row & 1 == 1);
                    out.extend(rows.map(|row| entries[self.run_of(word * 64 + row)]));
                    continue;
                };
                // SAFETY: there is room for the selected rows and four more, and the selected ones are written.
                unsafe {
                    expand_word(level, near, self.starts[word], selected, out.as_mut_ptr().add(out.len()));
                    out.set_len(out.len() + selected.count_ones() as usize);
                }
            }
        });
        out
    }

    /// Keeps the rows whose run has its bit set in `passing`. The mask starts at row `64 * first_word`.
    pub fn retain(&self, passing: &[u64], first_word: usize, mask: &mut [u64]) {
        self.retain_with(isa(), passing, first_word, mask);
    }

    /// [`RunStarts::retain`] at a given level.
    pub fn retain_with(&self, isa: Isa, passing: &[u64], first_word: usize, mask: &mut [u64]) {
        run_level!(isa, level => {
            let word = |at: usize| u128::from(passing.get(at).copied().unwrap_or(0));
            for ((into, starts), run) in mask.iter_mut().zip(&self.starts[first_word..]).zip(&self.before[first_word..]) {
                let passes = (word(*run as usize / 64 + 1) << 64 | word(*run as usize / 64)) >> (run % 64);
                *into &= spread(level, passes, *starts);
            }
        });
    }
}

/// Keeps the rows whose run has its bit set in `passing`, without an index. `before` is the run before the first start, and may be out of range.
pub fn retain_from(isa: Isa, starts: &[u64], before: i64, passing: &[u64], mask: &mut [u64]) {
    run_level!(isa, level => {
        let word = |at: i64| usize::try_from(at).ok().and_then(|at| passing.get(at)).map_or(0, |word| u128::from(*word));
        let mut run = before;
        for (into, starts) in mask.iter_mut().zip(starts) {
            *into &= spread(level, (word((run >> 6) + 1) << 64 | word(run >> 6)) >> (run & 63), *starts);
            run = run.saturating_add(starts.count_ones().into());
        }
    });
}

/// The rows of a word from a bit per run, starting with the run that continues from the previous word.
#[inline(always)]
fn spread(level: impl Level, passes: u128, starts: u64) -> u64 {
    // The bits of a run are 2^end - 2^start.
    let (ends, begins) = (deposit(level, passes as u64, starts), deposit(level, (passes >> 1) as u64, starts));
    ends.wrapping_sub(begins).wrapping_sub(passes as u64 & 1)
}

#[inline(always)]
fn rank(starts: &[u64], before: &[u32], row: usize) -> usize {
    (before[row / 64] + (starts[row / 64] << (63 - row % 64)).count_ones()) as usize
}

/// How to expand four rows.
#[derive(Clone, Copy)]
#[repr(C, align(16))]
struct Quad {
    /// `runs` as the numbers of half entries.
    halves: [u8; 8],
    /// The run of each selected row, relative to that of the first row.
    runs: [u8; 4],
    selected: u8,
    ended: u8,
}

/// Indexed by the rows that end a run (low four bits) and the selected rows (high four bits).
static QUADS: [Quad; 256] = {
    let (mut table, mut at) = ([Quad { halves: [0; 8], runs: [0; 4], selected: 0, ended: 0 }; 256], 0);
    while at < 256 * 4 {
        let (quad, bits) = (&mut table[at / 4], (at / 4) >> (at % 4));
        let (slot, run) = (quad.selected as usize, quad.ended);
        (quad.runs[slot], quad.halves[2 * slot], quad.halves[2 * slot + 1]) = (run, 2 * run, 2 * run + 1);
        quad.selected += (bits >> 4 & 1) as u8;
        quad.ended += (bits & 1) as u8;
        at += 1;
    }
    table
};

/// The `runs` of each of [`QUADS`] as byte positions, for four entries of `BYTES` bytes in all.
#[cfg(target_arch = "aarch64")]
const fn byte_shuffles<const BYTES: usize>() -> &'static [[u8; BYTES]; 256] {
    &const {
        let (mut table, mut at, width) = ([[0; BYTES]; 256], 0, BYTES / 4);
        while at < 256 * BYTES {
            table[at / BYTES][at % BYTES] = QUADS[at / BYTES].runs[at / width % 4] * width as u8 + (at % width) as u8;
            at += 1;
        }
        table
    }
}

/// Writes the entries of the selected rows of a word. `entries` starts at the run of the row before the word.
///
/// # Safety
/// `out` has room for four more values than are selected.
#[inline(always)]
unsafe fn expand_word<T: Fixed>(level: impl Level, entries: &[T; 65], starts: u64, selected: u64, mut out: *mut T) {
    const LOW: u64 = 0x0f0f_0f0f_0f0f_0f0f;
    let (ends, mut from) = (starts >> 1, entries[starts as usize & 1..].as_ptr());
    let indexes = [ends & LOW | (selected & LOW) << 4, ends >> 4 & LOW | selected & !LOW];
    for at in 0..16 {
        let index = usize::from((indexes[at % 2] >> (at / 2 * 8)) as u8);
        let quad = &QUADS[index];
        // SAFETY: at most 61 runs start up to the first row of the last quad, so four entries follow. The token proves the level.
        unsafe {
            #[cfg(target_arch = "x86_64")]
            use std::arch::x86_64::*;
            match (level.isa(), size_of::<T>()) {
                #[cfg(target_arch = "x86_64")]
                (Isa::Avx2 | Isa::Avx512, 8) => {
                    let halves = _mm256_cvtepu8_epi32(_mm_loadl_epi64(quad.halves.as_ptr().cast()));
                    _mm256_storeu_si256(out.cast(), _mm256_permutevar8x32_epi32(_mm256_loadu_si256(from.cast()), halves));
                }
                #[cfg(target_arch = "x86_64")]
                (Isa::Avx2 | Isa::Avx512, 4) => {
                    let runs = _mm_cvtepu8_epi32(_mm_cvtsi32_si128(i32::from_le_bytes(quad.runs)));
                    _mm_storeu_ps(out.cast(), _mm_permutevar_ps(_mm_loadu_ps(from.cast()), runs));
                }
                #[cfg(target_arch = "x86_64")]
                (Isa::Avx2 | Isa::Avx512, 2) => {
                    let bytes = _mm_loadl_epi64(quad.halves.as_ptr().cast());
                    _mm_storeu_si64(out.cast(), _mm_shuffle_epi8(_mm_loadu_si64(from.cast()), bytes));
                }
                #[cfg(target_arch = "x86_64")]
                (Isa::Avx2 | Isa::Avx512, 1) => {
                    let bytes = _mm_cvtsi32_si128(i32::from_le_bytes(quad.runs));
                    _mm_storeu_si32(out.cast(), _mm_shuffle_epi8(_mm_loadu_si32(from.cast()), bytes));
                }
                #[cfg(target_arch = "aarch64")]
                (_, 2) => {
                    use std::arch::aarch64::{vld1_u8, vst1_u8, vtbl1_u8};
                    vst1_u8(out.cast(), vtbl1_u8(vld1_u8(from.cast()), vld1_u8(quad.halves.as_ptr())));
                }
                #[cfg(target_arch = "aarch64")]
                (_, 8) => crate::filter::neon::shuffle(from, &byte_shuffles::<32>()[index], out),
                #[cfg(target_arch = "aarch64")]
                (_, 4) => crate::filter::neon::shuffle(from, &byte_shuffles::<16>()[index], out),
                _ => (0..4).for_each(|row| out.add(row).write(*from.add(quad.runs[row].into()))),
            }
            (from, out) = (from.add(quad.ended.into()), out.add(quad.selected.into()));
        }
    }
}
