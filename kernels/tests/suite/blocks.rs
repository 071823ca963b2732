//! Sequences of packed blocks, against the values that were packed.
use crate::{Numbers, is_set, levels, mask_of};
use stoa_kernels::bitpack::{self, Affine, BLOCK, Directory};

/// Each width beside others, with the bytes and the values.
fn columns() -> impl Iterator<Item = (Directory, Vec<u8>, Vec<u64>)> {
    (0..=64u8).map(|width| {
        let (mut numbers, widths) = (Numbers(width.into()), [width / 2, width, width / 3 * (width % 2)]);
        let (bases, mut bytes, mut values) = ([7, 0, 1 << 40], vec![], vec![]);
        for (base, width) in bases.into_iter().zip(widths) {
            let block: Vec<u64> = numbers.take(BLOCK).iter().map(|value| value.unbounded_shr(64 - u32::from(width))).collect();
            bitpack::pack(&block, width.into(), &mut bytes);
            values.extend(block.iter().map(|value| base + value));
        }
        (Directory::new(&bases, &widths).unwrap(), bytes, values)
    })
}

#[test]
fn reads_at_every_density() {
    let mut numbers = Numbers(1);
    for (directory, bytes, values) in columns() {
        for per_mille in [0, 2, 12, 35, 300, 990, 1000] {
            let first = [0, 0, 5, BLOCK][numbers.draw() as usize % 4];
            let rows = values.len() - first - numbers.draw() as usize % 3;
            let picks: Vec<u32> = (0..rows as u32).filter(|_| numbers.draw() % 1000 < per_mille).collect();
            let map = Affine { base: numbers.draw(), factor: [1, 1, 100, (1 << 32) + 1][numbers.draw() as usize % 4] };
            let value = |pick: &u32| values[first + *pick as usize].wrapping_mul(map.factor).wrapping_add(map.base);
            let (expected, selection) = (picks.iter().map(value).collect::<Vec<_>>(), (per_mille < 1000).then_some(&picks[..]));
            for blocks in levels().map(|isa| directory.over_with(isa, &bytes)) {
                assert_eq!(blocks.read::<u64>(first, rows, selection, map), expected, "{directory:?}, {per_mille}");
                assert!(expected.iter().map(|value| *value as i32).eq(blocks.read::<i32>(first, rows, selection, map)));
                assert!(expected.iter().map(|value| *value as i16).eq(blocks.read::<i16>(first, rows, selection, map)));
                assert!(expected.iter().map(|value| *value as u8).eq(blocks.read::<u8>(first, rows, selection, map)));
            }
        }
    }
}

#[test]
fn ranges_and_their_complements() {
    for (directory, bytes, values) in columns() {
        let values = &values[BLOCK..values.len() - 100];
        let (a, b, before) = (values[0], values[1], Numbers(3).mask(values.len(), 13));
        for (low, high) in [(a, b), (b, a), (a, a), (0, a), (b, u64::MAX), (0, u64::MAX), (a, values[BLOCK])] {
            for negated in [false, true] {
                let stays = |(row, value)| is_set(&before, row) && (low..=high).contains(value) != negated;
                let expected = mask_of(values.iter().enumerate().map(stays));
                for isa in levels() {
                    let mut mask = before.clone();
                    directory.over_with(isa, &bytes).retain_range(1, (low, high), negated, &mut mask);
                    assert_eq!(mask, expected, "{directory:?}, {low}..={high}, {isa:?}");
                }
            }
        }
    }
    assert!(Directory::new(&[0], &[65]).is_none());
}

#[test]
fn selections_of_sparse_masks() {
    let mut numbers = Numbers(2);
    for per_mille in [0, 3, 20, 60, 100] {
        let mut mask = mask_of((0..20_000).map(|_| numbers.draw() % 1000 < per_mille));
        mask[70] = u64::MAX;
        for isa in levels() {
            let mut rows = vec![];
            stoa_kernels::mask::to_selection_with(isa, &mask, &mut rows);
            assert!((0..20_000).filter(|row| is_set(&mask, *row as usize)).eq(rows));
        }
    }
}

#[test]
fn differences_of_two_columns() {
    let (all, before) = (columns().collect::<Vec<_>>(), Numbers(4).mask(2 * BLOCK - 100, 13));
    for (left, right) in
        [(0, 3), (8, 9), (9, 16), (12, 13), (17, 16), (17, 32), (39, 47), (64, 33)].map(|(a, b)| (&all[a], &all[b]))
    {
        for (bytes, factor) in [2, 4, 8].into_iter().flat_map(|bytes| [(bytes, 1), (bytes, 3)]) {
            let max = u64::MAX >> (64 - 8 * bytes);
            let difference = |row: usize| left.2[row].wrapping_mul(factor).wrapping_sub(right.2[row]).wrapping_sub(5) & max;
            let stays = |row| is_set(&before, row) && (1..=max / 2).contains(&difference(BLOCK + row));
            let expected = mask_of((0..2 * BLOCK - 100).map(stays));
            for isa in levels() {
                let (a, b, mut mask) = (left.0.over_with(isa, &left.1), right.0.over_with(isa, &right.1), before.clone());
                let operands = [(a, Affine { base: 2, factor }), (b, Affine { base: 7, factor: 1 })];
                bitpack::retain_difference(operands, bytes, (1, max / 2), 1, &mut mask);
                assert_eq!(mask, expected, "{:?}, {bytes} bytes, {isa:?}", left.0);
            }
        }
    }
}
