//! Arithmetic and aggregation on one block of values in cache-resident registers.
//!
//! Integer operations wrap, and the caller picks lanes that its bounds prove wide enough. Operations work on multiples of 64 rows,
//! so lanes past the last row hold arbitrary values. A register of the wrong kind is an error of the caller and panics.

mod lookup;
#[cfg(target_arch = "aarch64")]
mod neon;
mod operations;
mod records;
mod reduce;

pub use lookup::look_up;
pub use operations::{Op, apply};
pub use records::{Positions, Records};
pub use reduce::reduce;

use crate::bitpack::BLOCK;

/// A bit per row of a block.
pub type Mask = [u64; BLOCK / 64];

/// A value per row of a block, aligned to a cache line.
#[derive(Clone, Debug)]
#[repr(align(64))]
pub struct Lanes<T>(pub [T; BLOCK]);

/// The lane type of a [`Register`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// One bit.
    Mask,
    /// 32 bits.
    Narrow,
    /// 64 bits.
    Wide,
}

/// An operand or a result.
#[derive(Clone, Debug, Default)]
pub enum Register {
    /// A missing operand.
    #[default]
    Empty,
    /// Booleans.
    Mask(Box<Mask>),
    /// Integers.
    Narrow(Box<Lanes<i32>>),
    /// Integers, or the bits of doubles.
    Wide(Box<Lanes<i64>>),
}

impl Register {
    /// A register of zeros.
    pub fn new(kind: Kind) -> Register {
        match kind {
            Kind::Mask => Register::Mask(Box::default()),
            Kind::Narrow => Register::Narrow(Box::new(Lanes([0; BLOCK]))),
            Kind::Wide => Register::Wide(Box::new(Lanes([0; BLOCK]))),
        }
    }
}

/// How the values of a group are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Combine {
    /// Sum of integers.
    Sum,
    /// Sum of doubles, in any order.
    FloatSum,
    /// Minimum of integers.
    Min,
}

impl Combine {
    /// The result for no rows.
    #[inline(always)]
    pub fn identity(self) -> i64 {
        if self == Combine::Min { i64::MAX } else { 0 }
    }

    /// Combines two values.
    #[inline(always)]
    pub fn of(self, a: i64, b: i64) -> i64 {
        match self {
            Combine::Sum => a.wrapping_add(b),
            Combine::FloatSum => bits(float(a) + float(b)),
            Combine::Min => a.min(b),
        }
    }
}

#[inline(always)]
fn float(bits: i64) -> f64 {
    f64::from_bits(bits.cast_unsigned())
}

#[inline(always)]
fn bits(value: f64) -> i64 {
    value.to_bits().cast_signed()
}

/// For each byte of a mask, its bits as lanes of all ones or all zeros. Widening loads expand these on every instruction set.
#[cfg(not(target_arch = "aarch64"))]
static EXPANDED: [[i8; 8]; 256] = {
    let (mut table, mut at) = ([[0; 8]; 256], 0);
    while at < 256 * 8 {
        table[at / 8][at % 8] = -(((at / 8) >> (at % 8) & 1) as i8);
        at += 1;
    }
    table
};

/// A mask as bytes of all ones or all zeros.
#[inline]
fn expand(isa: crate::Isa, mask: &Mask) -> Lanes<i8> {
    match isa.usable() {
        // SAFETY: `usable` proves AVX2.
        #[cfg(target_arch = "x86_64")]
        level if level >= crate::Isa::Avx2 => unsafe { expand_avx2(mask) },
        #[cfg(target_arch = "aarch64")]
        _ => neon::expand(mask),
        #[cfg(not(target_arch = "aarch64"))]
        _ => {
            let mut out = Lanes([0; BLOCK]);
            for (out, word) in out.0.as_chunks_mut::<8>().0.as_chunks_mut::<8>().0.iter_mut().zip(mask) {
                out.iter_mut().zip(word.to_le_bytes()).for_each(|(out, byte)| *out = EXPANDED[usize::from(byte)]);
            }
            out
        }
    }
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn expand_avx2(mask: &Mask) -> Lanes<i8> {
    use std::arch::x86_64::*;
    const ONES: i64 = 0x0101_0101_0101_0101;
    let (bit, mut out) = (_mm256_set1_epi64x(0x8040_2010_0804_0201_u64.cast_signed()), Lanes([0; BLOCK]));
    for (at, out) in out.0.as_chunks_mut::<32>().0.iter_mut().enumerate() {
        let half = _mm256_set1_epi32((mask[at / 2] >> (at % 2 * 32)) as i32);
        let bytes = _mm256_shuffle_epi8(half, _mm256_setr_epi64x(0, ONES, 2 * ONES, 3 * ONES));
        // SAFETY: the chunk has 32 bytes.
        unsafe { _mm256_storeu_si256(out.as_mut_ptr().cast(), _mm256_cmpeq_epi8(_mm256_and_si256(bytes, bit), bit)) };
    }
    out
}

/// Whether a mask selects all of its first rows, a multiple of 64.
#[inline]
fn is_full(mask: &Mask, rows: usize) -> bool {
    mask[..rows / 64].iter().fold(u64::MAX, |all, word| all & word) == u64::MAX
}

/// `out[i] = function(a[i], b[i])`.
#[inline(always)]
fn zip<A: Copy, B: Copy, O>(isa: crate::Isa, a: &Lanes<A>, b: &Lanes<B>, out: &mut [O], function: impl Fn(A, B) -> O) {
    isa.write(
        out,
        #[inline(always)]
        move |out| {
            // The rounding tells the compiler that the loop has no remainder.
            for row in 0..out.len().min(BLOCK) / 64 * 64 {
                out[row] = function(a.0[row], b.0[row]);
            }
        },
    );
}
