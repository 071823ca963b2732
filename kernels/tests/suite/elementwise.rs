//! Element-wise loops, division and views.
use crate::{LENGTHS, Numbers, is_set, levels, mask_of};
use stoa_kernels::divide::Divisor;
use stoa_kernels::elementwise::{self, Replacement};
use stoa_kernels::views::view;

#[test]
fn loops_are_those_of_iterators() {
    for (length, isa) in LENGTHS.into_iter().flat_map(|length| levels().map(move |isa| (length, isa))) {
        let mut numbers = Numbers(length as u64);
        let (left, right, mask) = (numbers.take(length), numbers.take(length), numbers.mask(length, 6));
        let pairs = || left.iter().copied().zip(right.iter().copied());
        let least: Vec<u64> = pairs().map(|(a, b)| a.min(b)).collect();
        assert_eq!(elementwise::zip_with(isa, &left, &right, u64::min), least);
        let mut updated = left.clone();
        elementwise::update_by_with(isa, &mut updated, &right, u64::min);
        assert_eq!(updated, least);

        let mut less = vec![u64::MAX; mask.len() + 1];
        elementwise::test_pairs_with(isa, &left, &right, &mut less, |a, b| a < b);
        assert_eq!((less.pop(), less), (Some(0), mask_of(pairs().map(|(a, b)| a < b))));

        let blended = |other: &dyn Fn(usize) -> u64| -> Vec<u64> {
            (0..length).map(|row| if is_set(&mask, row) { other(row) } else { left[row] }).collect()
        };
        assert_eq!(elementwise::blend_with(isa, &left, &mask, Replacement::One(7)), blended(&|_| 7));
        assert_eq!(elementwise::blend_with(isa, &left, &mask, Replacement::Each(&right)), blended(&|row| right[row]));
    }
}

/// Powers of two with their neighbours, and numbers of every length.
fn integers() -> Vec<i64> {
    let mut numbers = Numbers(3);
    let of_bits = |bits: u32| [1i64 << bits, (1i64 << bits).wrapping_sub(1), (1 << bits) + 1, (numbers.draw() >> bits) as i64];
    (0..64).flat_map(of_bits).flat_map(|value| [value, value.wrapping_neg()]).collect()
}

#[test]
fn integers_become_the_floats_of_a_cast() {
    for (value, divisor) in integers().into_iter().flat_map(|value| [(value, 1.0), (value, 100.0)]) {
        let floats = elementwise::to_floats(&[value], i128::from(value).abs(), divisor);
        assert_eq!(floats[0].to_bits(), (value as f64 / divisor).to_bits(), "{value}");
    }
}

#[test]
fn divisors_divide() {
    assert!(Divisor::new(0).is_none());
    for divisor in integers().into_iter().filter(|divisor| *divisor != 0) {
        let by = Divisor::new(divisor).unwrap();
        for value in integers() {
            assert_eq!((by.quotient(value), by.remainder(value)), (value.wrapping_div(divisor), value.wrapping_rem(divisor)));
            if divisor > 0 {
                let nearest = (2 * i128::from(value) + i128::from(divisor * value.signum())) / (2 * i128::from(divisor));
                assert_eq!(
                    (by.floor(value), by.nearest(value).into()),
                    (value.div_euclid(divisor), nearest),
                    "{value} / {divisor}"
                );
            }
        }
    }
}

#[test]
fn views_hold_short_strings_and_point_to_long_ones() {
    let bytes: Vec<u8> = (1..=40).collect();
    for (offset, length) in (0..=40u32).flat_map(|offset| (0..=40 - offset).map(move |length| (offset, length))) {
        let text = &bytes[offset as usize..][..length as usize];
        let rest = if length <= 12 { text.to_vec() } else { [&text[..4], &5u32.to_le_bytes(), &offset.to_le_bytes()].concat() };
        let mut expected = [&length.to_le_bytes()[..], &rest].concat();
        expected.resize(16, 0);
        assert_eq!(view(&bytes, 5, offset, length).to_le_bytes()[..], expected);
    }
}

#[test]
fn slices_divide_exactly_at_every_magnitude() {
    let mut numbers = Numbers(5);
    let mut divisors = vec![1, 2, 3, 7, 10, 16, 49, 1_000_000, 86_400_000_000, (1 << 48) - 1, 1 << 60, 1 << 62, i64::MAX, -1, -6];
    divisors.extend((1..63).map(|shift| (numbers.draw() >> shift) as i64 + 1));
    for (divisor, shift) in divisors.into_iter().flat_map(|divisor| (0..64).map(move |shift| (divisor, shift))) {
        let by = Divisor::new(divisor).unwrap();
        let multiples = numbers.take(8).into_iter().map(|bits| (bits as i64 >> shift) / divisor * divisor);
        let values: Vec<i64> =
            multiples.flat_map(|own| [-1, 0, 1, divisor / 2, divisor / 2 + 1].map(|step| own.wrapping_add(step))).collect();
        let each = |divide: fn(i128, i128) -> i128| {
            values.iter().map(|value| divide((*value).into(), divisor.into()) as i64).collect::<Vec<_>>()
        };
        assert_eq!(by.quotients(&values, false), each(|a, b| a / b), "{divisor}");
        assert_eq!(by.remainders(&values), each(|a, b| a % b), "{divisor}");
        if divisor > 0 {
            assert_eq!(by.floors(&values), each(i128::div_euclid), "{divisor}");
            assert_eq!(by.quotients(&values, true), each(|a, b| (2 * a + a.signum() * b) / (2 * b)), "{divisor}");
        }
    }
}
