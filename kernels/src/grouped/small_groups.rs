//! Sums and counts of up to [`MAX_GROUPS`] groups in registers: one vector accumulator per group, to which each vector of values is added
//! under the mask of the rows that are of the group. On Zen 5 at 2.6 GHz that is 0.11 ns a value for four groups and 0.20 ns for eight,
//! where copies of accumulators in memory take 0.55 ns with AVX2 (`benches`: grouped_sum, u32). It needs AVX-512's masks, and declines
//! without.

use crate::isa::Isa;

/// Groups up to which these are used.
pub const MAX_GROUPS: usize = 8;

/// `sums[group] += value`, wrapping; rows of groups past the sums are left out. `false` if it declines: nothing was added then.
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables))]
pub fn sum_with(isa: Isa, groups: &[u32], values: &[i64], sums: &mut [i64]) -> bool {
    assert_eq!(groups.len(), values.len(), "one value for each group number");
    match isa.usable() {
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `usable` proves the level.
        Isa::Avx512 => unsafe { x86::sum(groups, values, sums) },
        _ => false,
    }
}

/// `counts[group] += 1`; rows of groups past the counts are left out. `false` if it declines: nothing was counted then.
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables))]
pub fn count_with(isa: Isa, groups: &[u32], counts: &mut [i64]) -> bool {
    match isa.usable() {
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `usable` proves the level.
        Isa::Avx512 => unsafe { x86::count(groups, counts) },
        _ => false,
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    //! With one accumulator per group, in as many registers as there are groups.
    use std::arch::x86_64::*;

    /// Calls `$function` with the number of accumulators as a constant.
    macro_rules! dispatch {
        ($function:ident, $out:expr, $($argument:expr),*) => {
            match $out.len() {
                1 => $function::<1>($($argument),*, $out),
                2 => $function::<2>($($argument),*, $out),
                3 => $function::<3>($($argument),*, $out),
                4 => $function::<4>($($argument),*, $out),
                5 => $function::<5>($($argument),*, $out),
                6 => $function::<6>($($argument),*, $out),
                7 => $function::<7>($($argument),*, $out),
                8 => $function::<8>($($argument),*, $out),
                _ => return false,
            }
        };
    }

    #[target_feature(enable = "avx512f,avx512bw,avx512dq,avx512vl,avx2,popcnt")]
    pub(super) fn sum(groups: &[u32], values: &[i64], sums: &mut [i64]) -> bool {
        dispatch!(sums_of, sums, groups, values);
        true
    }

    #[target_feature(enable = "avx512f,avx512bw,avx512dq,avx512vl,avx2,popcnt")]
    pub(super) fn count(groups: &[u32], counts: &mut [i64]) -> bool {
        dispatch!(counts_of, counts, groups);
        true
    }

    #[target_feature(enable = "avx512f,avx512bw,avx512dq,avx512vl,avx2,popcnt")]
    fn sums_of<const N: usize>(groups: &[u32], values: &[i64], sums: &mut [i64]) {
        let mut parts = [_mm512_setzero_si512(); N];
        let ((eights, ids), (vectors, rest)) = (groups.as_chunks::<8>(), values.as_chunks::<8>());
        for (eight, vector) in eights.iter().zip(vectors) {
            // SAFETY: both arrays have eight elements.
            let (id, value) = unsafe { (_mm256_loadu_si256(eight.as_ptr().cast()), _mm512_loadu_si512(vector.as_ptr().cast())) };
            for (group, part) in parts.iter_mut().enumerate() {
                let rows = _mm256_cmpeq_epi32_mask(id, _mm256_set1_epi32(group as i32));
                *part = _mm512_mask_add_epi64(*part, rows, *part, value);
            }
        }
        for (sum, part) in sums.iter_mut().zip(parts) {
            *sum = sum.wrapping_add(_mm512_reduce_add_epi64(part));
        }
        for (group, value) in ids.iter().zip(rest) {
            if let Some(sum) = sums.get_mut(*group as usize) {
                *sum = sum.wrapping_add(*value);
            }
        }
    }

    #[target_feature(enable = "avx512f,avx512bw,avx512dq,avx512vl,avx2,popcnt")]
    fn counts_of<const N: usize>(groups: &[u32], counts: &mut [i64]) {
        let mut parts = [0i64; N];
        let (sixteens, ids) = groups.as_chunks::<16>();
        for sixteen in sixteens {
            // SAFETY: the array has sixteen elements.
            let id = unsafe { _mm512_loadu_si512(sixteen.as_ptr().cast()) };
            for (group, part) in parts.iter_mut().enumerate() {
                *part += i64::from(_mm512_cmpeq_epi32_mask(id, _mm512_set1_epi32(group as i32)).count_ones());
            }
        }
        counts.iter_mut().zip(parts).for_each(|(count, part)| *count = count.wrapping_add(part));
        for group in ids {
            if let Some(count) = counts.get_mut(*group as usize) {
                *count = count.wrapping_add(1);
            }
        }
    }
}
