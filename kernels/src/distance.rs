//! Dot products and distances of floating-point vectors.
//!
//! Terms are summed in a fixed number of lanes, without fused multiply-add. Every level therefore returns the same bits, and all nodes
//! of a cluster rank neighbours alike.

use std::ops::{Add, Mul, Sub};

use crate::isa::{Isa, isa};

/// Partial sums: one AVX-512 register of `f32`.
const LANES: usize = 16;

/// A function of two vectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// The dot product.
    Dot,
    /// The L2 distance.
    Euclidean,
    /// The L1 distance.
    Manhattan,
    /// The cosine similarity; NaN if a vector is zero.
    Cosine,
}

/// The element of a vector.
pub trait Float: Copy + Default + Add<Output = Self> + Sub<Output = Self> + Mul<Output = Self> + Into<f64> {
    /// The absolute value.
    #[must_use]
    fn magnitude(self) -> Self;
}

impl Float for f32 {
    #[inline(always)]
    fn magnitude(self) -> f32 {
        self.abs()
    }
}

impl Float for f64 {
    #[inline(always)]
    fn magnitude(self) -> f64 {
        self.abs()
    }
}

/// Writes the metric of each pair of vectors, which have equal lengths. A vector that all pairs share should be the second one.
pub fn measure<T: Float>(metric: Metric, pairs: &[(&[T], &[T])], out: &mut [f64]) {
    measure_with(isa(), metric, pairs, out);
}

/// [`measure`] at a given level.
pub fn measure_with<T: Float>(isa: Isa, metric: Metric, pairs: &[(&[T], &[T])], out: &mut [f64]) {
    assert_eq!(pairs.len(), out.len(), "one result for each pair");
    isa.write(
        out,
        #[inline(always)]
        |out| {
            let (mut shared, mut shared_square): (&[T], f64) = (&[], 0.0);
            for (result, &(a, b)) in out.iter_mut().zip(pairs) {
                assert_eq!(a.len(), b.len(), "vectors of equal length");
                *result = match metric {
                    Metric::Dot => sum(a, b, T::mul),
                    Metric::Euclidean => sum(a, b, |a, b| (a - b) * (a - b)).sqrt(),
                    Metric::Manhattan => sum(a, b, |a, b| (a - b).magnitude()),
                    Metric::Cosine => {
                        if !std::ptr::eq(shared, b) {
                            (shared, shared_square) = (b, sum(b, b, T::mul));
                        }
                        (sum(a, b, T::mul) / (sum(a, a, T::mul) * shared_square).sqrt()).clamp(-1.0, 1.0)
                    }
                };
            }
        },
    );
}

#[inline(always)]
fn sum<T: Float>(a: &[T], b: &[T], term: impl Fn(T, T) -> T) -> f64 {
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut total = 0.0;
    if !a.is_empty() {
        let mut lanes = [T::default(); LANES];
        for (a, b) in a.iter().zip(b) {
            for lane in 0..LANES {
                lanes[lane] = lanes[lane] + term(a[lane], b[lane]);
            }
        }
        // Without the barrier, LLVM narrows the loop to the width of the last step of the reduction.
        let mut lanes = std::hint::black_box(lanes);
        for width in [LANES / 2, LANES / 4] {
            for lane in 0..width {
                lanes[lane] = lanes[lane] + lanes[lane + width];
            }
        }
        total = (lanes[0] + lanes[2]).into() + (lanes[1] + lanes[3]).into();
    }
    for (a, b) in a_rest.iter().zip(b_rest) {
        total += term(*a, *b).into();
    }
    total
}
