//! Vector distances are close to those of a plain loop, and identical at all levels.

use stoa_kernels::Isa;
use stoa_kernels::distance::{Float, Metric, measure_with};

use crate::{LENGTHS, Numbers, levels};

fn plain<T: Float>(metric: Metric, a: &[T], b: &[T]) -> f64 {
    let sum = |term: fn(f64, f64) -> f64| a.iter().zip(b).map(|(a, b)| term((*a).into(), (*b).into())).sum::<f64>();
    match metric {
        Metric::Dot => sum(|a, b| a * b),
        Metric::Euclidean => sum(|a, b| (a - b).powi(2)).sqrt(),
        Metric::Manhattan => sum(|a, b| (a - b).abs()),
        Metric::Cosine => sum(|a, b| a * b) / sum(|a, _| a * a).sqrt() / sum(|_, b| b * b).sqrt(),
    }
}

fn check<T: Float>(convert: fn(f64) -> T, tolerance: f64) {
    for length in LENGTHS {
        let values: Vec<T> = Numbers(7).take(length + 9).iter().map(|bits| convert((bits % 2001) as f64 / 999.0 - 0.9)).collect();
        let pairs = [(0, 3), (1, 3), (2, 9), (5, 5)].map(|(a, b)| (&values[a..a + length], &values[b..b + length]));
        for metric in [Metric::Dot, Metric::Euclidean, Metric::Manhattan, Metric::Cosine] {
            let at = |level| {
                let mut out = [0.0; 4];
                measure_with(level, metric, &pairs, &mut out);
                out
            };
            for (found, (a, b)) in at(Isa::Scalar).into_iter().zip(pairs) {
                let expected = plain(metric, a, b);
                let close = (found - expected).abs() <= tolerance * (1.0 + expected.abs());
                assert!(close || found.is_nan() && expected.is_nan(), "{metric:?} of {length}: {found}, not {expected}");
            }
            for level in levels() {
                assert_eq!(at(level).map(f64::to_bits), at(Isa::Scalar).map(f64::to_bits), "{metric:?} of {length} at {level:?}");
            }
        }
    }
}

#[test]
fn distances_match_a_plain_loop() {
    check(|value| value as f32, 1e-5);
    check(|value| value, 1e-13);
}
