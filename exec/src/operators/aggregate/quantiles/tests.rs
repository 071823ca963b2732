//! The error, the size and the merges of quantile sketches.

use super::*;

const SPECIAL: [f64; 9] = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 0.0, -0.0, f64::MAX, f64::MIN, f64::MIN_POSITIVE, 0.3];

/// Distributions, as functions of a uniform number from 0 to 1.
const SHAPES: [fn(f64) -> f64; 7] = [
    |_| 0.1,
    |u| (u * 1e5).round() / 100.0,
    |u| u - 0.5,
    |u| -1.0 / (u + 1e-9),
    |u| (u * 64.0).exp2(),
    |u| if u > 0.99 { 1e300 } else { u },
    |u| SPECIAL[(u * 9.0) as usize],
];

/// More exponents than a sketch has pages.
fn huge_range(u: f64) -> f64 {
    (u * 2000.0 - 1000.0).exp2().copysign((u * 1e6).fract() - 0.5)
}

fn sample(shape: fn(f64) -> f64, count: u32) -> Vec<f64> {
    (0..count).map(|row| shape((f64::from(row) * 0.754_877_666_246).fract())).collect()
}

fn sketch(values: &[f64]) -> Sketch {
    let mut sketch = Sketch::default();
    values.iter().for_each(|value| sketch.add(*value));
    sketch
}

fn bytes(sketch: &Sketch) -> Vec<u8> {
    let mut out = vec![];
    sketch.write(&mut out);
    out
}

#[test]
fn estimates_are_within_one_percent_and_exact_for_few_values_and_at_the_ends() {
    for mut values in SHAPES.into_iter().flat_map(|shape| [1, 2, 128, 129, 2000].map(|count| sample(shape, count))) {
        let sketch = sketch(&values);
        for step in 0..=40 {
            let fraction = f64::from(step) / 40.0;
            let found = sketch.neighbours(fraction, &mut vec![]).unwrap();
            let exact = between(values.as_mut_slice(), fraction, f64::total_cmp).unwrap();
            let is_near = |a: f64, b: f64, error: f64| a == b || (a.is_nan() && b.is_nan()) || (a / b - 1.0).abs() < error;
            let error = if values.len() <= FEW || step == 0 || step == 40 { 0.0 } else { 0.01 };
            assert!(is_near(found.0, exact.0, error) && is_near(found.1, exact.1, 0.01), "{found:?} {exact:?}");
            assert_eq!(found.2, exact.2);
        }
    }
}

#[test]
fn merges_in_any_order_give_the_same_bytes() {
    for shape in SHAPES.into_iter().chain([huge_range as fn(f64) -> f64]) {
        for (count, part) in [(0, 1), (128, 50), (129, 50), (2000, 100), (2000, 650)] {
            let values = sample(shape, count);
            let (mut merged, mut read) = (Sketch::default(), Sketch::default());
            values.chunks(part).for_each(|part| merged.merge(&sketch(part)));
            values.chunks(part).rev().for_each(|part| read.read(&mut Cursor::new(&bytes(&sketch(part)))).unwrap());
            assert_eq!(bytes(&merged), bytes(&sketch(&values)));
            assert_eq!(bytes(&read), bytes(&merged));
        }
    }
}

#[test]
fn a_huge_range_keeps_the_size_bound_and_the_tails() {
    let mut values = sample(huge_range, 20_000);
    let sketch = sketch(&values);
    assert!(sketch.memory() <= 66 * 1024);
    for fraction in [0.01, 0.99] {
        let exact = between(values.as_mut_slice(), fraction, f64::total_cmp).unwrap().0;
        assert!((sketch.neighbours(fraction, &mut vec![]).unwrap().0 / exact - 1.0).abs() < 0.01);
    }
}
