//! Sums of four columns at once: the accumulators of a group lie side by side, so that a row costs one addition of a vector where
//! each column by itself costs a load and a store (the multi-aggregate strategy of BIPie, Nowakiewicz et al., SIGMOD 2018).

use super::{check, small_groups, wrapping_sum_with};
use crate::isa::{Isa, isa};

/// Accumulators of all groups, copies included: they stay in the first-level cache.
const ACCUMULATORS: usize = 256;
/// Rows for each accumulator from which on clearing and adding them up pays.
const ROWS_EACH: usize = 4;

/// Values, and the sums by group that they are added to.
pub type Column<'a> = (&'a [i64], &'a mut [i64]);

/// `sums[group] += value` for each column, wrapping. All have as many sums.
pub fn wrapping_sums(groups: &[u32], columns: &mut [Column<'_>]) {
    wrapping_sums_with(isa(), groups, columns);
}

/// [`wrapping_sums`] at a given level.
pub fn wrapping_sums_with(isa: Isa, groups: &[u32], columns: &mut [Column<'_>]) {
    for columns in columns.chunks_mut(4) {
        let count = columns[0].1.len();
        let in_registers = isa.usable() == Isa::Avx512 && count <= small_groups::MAX_GROUPS;
        if columns.len() == 1 || in_registers || count > ACCUMULATORS || groups.len() < ACCUMULATORS * ROWS_EACH {
            columns.iter_mut().for_each(|(values, sums)| wrapping_sum_with(isa, groups, values, None, sums));
            continue;
        }
        check(isa, groups, groups.len(), None, count);
        assert!(columns.iter().all(|(values, sums)| values.len() == groups.len() && sums.len() == count), "columns of one size");
        // Neighbouring rows take different copies, so that they do not wait for each other.
        let copies = (ACCUMULATORS / count).min(4);
        let starts = std::array::from_fn(|row| row % copies * count);
        let values = std::array::from_fn(|at| columns[at % columns.len()].0);
        let mut totals = Totals([[0; 4]; ACCUMULATORS]);
        add(isa, groups, values, starts, &mut totals);
        for copy in totals.0.chunks(count).take(copies) {
            for (at, (_, sums)) in columns.iter_mut().enumerate() {
                sums.iter_mut().zip(copy).for_each(|(sum, part)| *sum = sum.wrapping_add(part[at]));
            }
        }
    }
}

#[repr(align(32))]
struct Totals([[i64; 4]; ACCUMULATORS]);

/// Adds row `i` to accumulator `starts[i % 4] + groups[i]`.
fn add(isa: Isa, groups: &[u32], values: [&[i64]; 4], starts: [usize; 4], totals: &mut Totals) {
    let done = match isa.usable() {
        // SAFETY: `usable` proves AVX2.
        #[cfg(target_arch = "x86_64")]
        Isa::Avx2 | Isa::Avx512 => unsafe { add_avx2(groups, values, starts, totals) },
        #[cfg(target_arch = "aarch64")]
        _ => add_neon(groups, values, starts, totals),
        #[cfg(not(target_arch = "aarch64"))]
        _ => 0,
    };
    for (row, group) in groups.iter().enumerate().skip(done) {
        let total = &mut totals.0[starts[row % 4] + *group as usize];
        total.iter_mut().zip(values).for_each(|(sum, values)| *sum = sum.wrapping_add(values[row]));
    }
}

/// Transposes four rows at a time; returns how many rows it has added.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn add_avx2(groups: &[u32], values: [&[i64]; 4], starts: [usize; 4], totals: &mut Totals) -> usize {
    use std::arch::x86_64::*;
    let fours = groups.as_chunks::<4>().0;
    let [a, b, c, d] = values.map(|values| &values.as_chunks::<4>().0[..fours.len()]);
    for (four, ((a, b), (c, d))) in fours.iter().zip(a.iter().zip(b).zip(c.iter().zip(d))) {
        for row in [0, 2] {
            // SAFETY: the arrays have two values from `row` on, and an accumulator is four values that are aligned as a vector.
            unsafe {
                let even = _mm256_loadu2_m128i(c.as_ptr().add(row).cast(), a.as_ptr().add(row).cast());
                let odd = _mm256_loadu2_m128i(d.as_ptr().add(row).cast(), b.as_ptr().add(row).cast());
                for (row, vector) in [(row, _mm256_unpacklo_epi64(even, odd)), (row + 1, _mm256_unpackhi_epi64(even, odd))] {
                    let total = totals.0[(starts[row] + four[row] as usize) % ACCUMULATORS].as_mut_ptr().cast();
                    _mm256_store_si256(total, _mm256_add_epi64(_mm256_load_si256(total), vector));
                }
            }
        }
    }
    fours.len() * 4
}

/// Transposes two rows of two columns at a time; returns how many rows it has added.
#[cfg(target_arch = "aarch64")]
#[inline(never)]
fn add_neon(groups: &[u32], values: [&[i64]; 4], starts: [usize; 4], totals: &mut Totals) -> usize {
    use std::arch::aarch64::*;
    let fours = groups.as_chunks::<4>().0;
    let [a, b, c, d] = values.map(|values| &values.as_chunks::<4>().0[..fours.len()]);
    for (four, (first, second)) in fours.iter().zip(a.iter().zip(b).zip(c.iter().zip(d))) {
        for row in 0..4 {
            let total = totals.0[(starts[row] + four[row] as usize) % ACCUMULATORS].as_mut_ptr();
            for (at, (a, b)) in [(0, first), (2, second)] {
                // SAFETY: aarch64 has NEON, and each access is to one half of an array of four values.
                unsafe {
                    let (a, b) = (vld1q_s64(a.as_ptr().add(row & 2)), vld1q_s64(b.as_ptr().add(row & 2)));
                    let pair = if row % 2 == 0 { vzip1q_s64(a, b) } else { vzip2q_s64(a, b) };
                    vst1q_s64(total.add(at), vaddq_s64(vld1q_s64(total.add(at)), pair));
                }
            }
        }
    }
    fours.len() * 4
}
