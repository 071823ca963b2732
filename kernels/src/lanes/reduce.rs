//! Aggregates of a register without groups.

use super::{Combine, Lanes, Mask, Register, bits, expand, float, is_full};
use crate::Isa;

/// Combines `total` with the rows of a mask, which are among the first `rows`. Integer sums are exact. Without a register it counts.
pub fn reduce(isa: Isa, combine: Combine, total: i128, values: &Register, mask: &Mask, rows: usize) -> i128 {
    let rows = rows.next_multiple_of(64);
    match (combine, values) {
        (Combine::Sum, Register::Empty) => total + crate::mask::popcount_with(isa, mask) as i128,
        // The sum of the high halves tells how often the sum of the values has wrapped, so no lane is widened.
        (Combine::Sum, Register::Narrow(values)) => {
            let (all, high) = fold(isa, &values.0[..rows], mask, (0i32, 0i32), |(all, high), value, flag| {
                let value = value & i32::from(flag);
                (all.wrapping_add(value), high.wrapping_add(value >> 16))
            });
            total + (i128::from(high) << 16) + i128::from(all.wrapping_sub(high << 16))
        }
        (Combine::Sum, Register::Wide(values)) => {
            // AVX2 shifts only unsigned lanes of this width, hence the bias.
            let (all, high) = fold(isa, &values.0[..rows], mask, (0u64, 0u64), |(all, high), value, flag| {
                let value = ((value & i64::from(flag)) ^ i64::MIN).cast_unsigned();
                (all.wrapping_add(value), high.wrapping_add(value >> 32))
            });
            total + (i128::from(high) << 32) + i128::from(all.wrapping_sub(high << 32)) - ((rows as i128) << 63)
        }
        (Combine::Min, Register::Narrow(_)) if mask.iter().all(|word| *word == 0) => total,
        (Combine::Min, Register::Narrow(values)) => {
            let least = |least: i32, value: i32, flag: i8| least.min(((value ^ i32::MAX) & i32::from(flag)) ^ i32::MAX);
            total.min(fold(isa, &values.0[..rows], mask, i32::MAX, least).into())
        }
        (Combine::Min, Register::Wide(values)) => {
            let least = |least: i64, value: i64, flag: i8| least.min(((value ^ i64::MAX) & i64::from(flag)) ^ i64::MAX);
            total.min(fold(isa, &values.0[..rows], mask, i64::MAX, least).into())
        }
        (Combine::FloatSum, Register::Wide(values)) => {
            bits(float(total as i64) + float_sum(isa, &values.0[..rows], &expand(isa, mask))).into()
        }
        _ => panic!("wrong register for {combine:?}"),
    }
}

#[inline(always)]
fn fold<T: Copy, S>(isa: Isa, values: &[T], mask: &Mask, start: S, step: impl Fn(S, T, i8) -> S) -> S {
    isa.run(
        #[inline(always)]
        move || {
            let mut state = start;
            if is_full(mask, values.len()) {
                for value in values {
                    state = step(state, *value, -1);
                }
            } else {
                for (value, flag) in values.iter().zip(&expand(isa, mask).0) {
                    state = step(state, *value, *flag);
                }
            }
            state
        },
    )
}

fn float_sum(isa: Isa, values: &[i64], flags: &Lanes<i8>) -> f64 {
    let mut sums = [0.0; 16];
    isa.write(
        &mut sums,
        #[inline(always)]
        |sums| {
            let sums = &mut sums[..16];
            for (values, flags) in values.as_chunks::<16>().0.iter().zip(flags.0.as_chunks::<16>().0) {
                for lane in 0..16 {
                    sums[lane] += float(values[lane] & i64::from(flags[lane]));
                }
            }
        },
    );
    sums.iter().sum()
}
