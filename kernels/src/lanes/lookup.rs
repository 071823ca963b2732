//! Dictionary lookup in narrow lanes. Small dictionaries stay in vector registers, because hardware gathers are slow on many CPUs.

use super::Lanes;
use crate::Isa;

/// Replaces each code with its entry. The number of entries is a power of two, at least 8, and codes wrap around.
pub fn look_up(isa: Isa, entries: &[i32], codes: &mut Lanes<i32>) {
    assert!(entries.len() >= 8 && entries.len().is_power_of_two(), "{} entries", entries.len());
    match isa.usable() {
        // SAFETY: `usable` proves AVX2.
        #[cfg(target_arch = "x86_64")]
        level if level >= Isa::Avx2 && entries.len() <= 32 => unsafe { look_up_avx2(entries.as_chunks().0, codes) },
        #[cfg(target_arch = "aarch64")]
        _ if entries.len() <= 32 => super::neon::look_up(entries, codes),
        _ => codes.0.iter_mut().for_each(|code| *code = entries[code.cast_unsigned() as usize & (entries.len() - 1)]),
    }
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn look_up_avx2(entries: &[[i32; 8]], codes: &mut Lanes<i32>) {
    use std::arch::x86_64::*;
    // SAFETY: each load and store is of an array of eight lanes.
    unsafe {
        let part = |at: usize| _mm256_loadu_ps(entries[at % entries.len()].as_ptr().cast());
        let parts = [part(0), part(1), part(2), part(3)];
        for eight in codes.0.as_chunks_mut::<8>().0 {
            let code = _mm256_loadu_si256(eight.as_ptr().cast());
            let of = |part: usize| _mm256_permutevar8x32_ps(parts[part], code);
            let of_pair =
                |part: usize| _mm256_blendv_ps(of(part), of(part + 1), _mm256_castsi256_ps(_mm256_slli_epi32::<28>(code)));
            let found = match entries.len() {
                1 => of(0),
                2 => of_pair(0),
                _ => _mm256_blendv_ps(of_pair(0), of_pair(2), _mm256_castsi256_ps(_mm256_slli_epi32::<27>(code))),
            };
            _mm256_storeu_ps(eight.as_mut_ptr().cast(), found);
        }
    }
}
