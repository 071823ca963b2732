//! Aggregates by group.
use crate::{LENGTHS, Numbers, levels};
use stoa_kernels::{Isa, grouped};

fn masks(rows: usize) -> Vec<Option<Vec<u64>>> {
    let mut masks: Vec<_> = [0, 1, 8, 15, 16].into_iter().map(|of_16| Some(Numbers(of_16 + 9).mask(rows, of_16))).collect();
    masks.push(None);
    masks
}

fn is_set(mask: Option<&[u64]>, row: usize) -> bool {
    mask.is_none_or(|mask| crate::is_set(mask, row))
}

fn check_groups<G: grouped::Group>(groups: &[G], values: &[i64], count: usize) {
    for mask in masks(groups.len()) {
        let mask = mask.as_deref();
        let (mut counts, mut sums) = (vec![5i64; count], vec![-7i64; count]);
        for (row, (group, value)) in groups.iter().zip(values).enumerate().filter(|(row, _)| is_set(mask, *row)) {
            let group: u32 = (*group).into();
            let group = group as usize;
            assert!(row < groups.len());
            counts[group] += 1;
            sums[group] = sums[group].wrapping_add(*value);
        }
        for isa in levels() {
            let mut out = vec![5; count];
            grouped::count_with(isa, groups, mask, &mut out);
            assert_eq!(out, counts);
            let mut out = vec![-7; count];
            grouped::wrapping_sum_with(isa, groups, values, mask, &mut out);
            assert_eq!(out, sums, "{count} groups, {isa:?}");
        }
    }
}

/// Sums in registers are those of the memory accumulators where they do not decline, and rows of other groups are left out.
fn check_few(groups: &[u32], values: &[i64], count: usize) {
    for kept in [count, count.div_ceil(2)] {
        let (mut counts, mut sums) = (vec![3i64; kept], vec![-9i64; kept]);
        for (group, value) in groups.iter().zip(values).filter(|(group, _)| (**group as usize) < kept) {
            counts[*group as usize] += 1;
            sums[*group as usize] = sums[*group as usize].wrapping_add(*value);
        }
        for isa in levels() {
            let mut out = vec![3; kept];
            let done = grouped::small_groups::count_with(isa, groups, &mut out);
            assert_eq!(out, if done { counts.clone() } else { vec![3; kept] });
            let mut out = vec![-9; kept];
            assert_eq!(grouped::small_groups::sum_with(isa, groups, values, &mut out), done);
            assert_eq!(out, if done { sums.clone() } else { vec![-9; kept] }, "{kept} groups, {isa:?}");
            assert_eq!(done, isa == Isa::Avx512 && kept <= grouped::small_groups::MAX_GROUPS);
        }
    }
}

#[test]
fn groups() {
    for length in LENGTHS {
        for count in [1, 2, 3, 5, 7, 8, 9, 64, 65, 200] {
            for shift in [0, 20, 50] {
                let mut numbers = Numbers((length * count) as u64);
                let values: Vec<i64> = numbers.take(length).into_iter().map(|value| value as i64 >> shift).collect();
                let groups: Vec<u32> = numbers.take(length).into_iter().map(|value| (value % count as u64) as u32).collect();
                check_groups(&groups, &values, count);
                check_few(&groups, &values, count);
                let bytes: Vec<u8> = groups.iter().map(|group| *group as u8).collect();
                check_groups(&bytes, &values, count);
                let shorts: Vec<u16> = groups.iter().map(|group| *group as u16).collect();
                check_groups(&shorts, &values, count);
            }
        }
    }
}

#[test]
fn sums_of_several_columns() {
    for (length, count) in LENGTHS.into_iter().flat_map(|length| [1, 5, 64, 65, 100, 256, 257].map(|count| (length, count))) {
        let mut numbers = Numbers(length as u64);
        let groups: Vec<u32> = numbers.take(length).into_iter().map(|value| (value % count as u64) as u32).collect();
        let values: Vec<Vec<i64>> = (0..7).map(|_| numbers.take(length).into_iter().map(u64::cast_signed).collect()).collect();
        let mut expected = vec![vec![3i64; count]; values.len()];
        for (sums, values) in expected.iter_mut().zip(&values) {
            groups
                .iter()
                .zip(values)
                .for_each(|(group, value)| sums[*group as usize] = sums[*group as usize].wrapping_add(*value));
        }
        for (isa, width) in levels().flat_map(|isa| [2, 5, 7].map(|width| (isa, width))) {
            let mut sums = vec![vec![3i64; count]; width];
            let mut columns: Vec<_> = values.iter().zip(&mut sums).map(|(values, sums)| (&values[..], &mut sums[..])).collect();
            stoa_kernels::grouped::columns::wrapping_sums_with(isa, &groups, &mut columns);
            assert_eq!(sums, expected[..width]);
        }
    }
}
