//! Bit sets and buckets.
use crate::{LENGTHS, Numbers, is_set, levels, mask_of};
use stoa_kernels::buckets::{ABSENT, Buckets};
use stoa_kernels::{bitpack, probe};

#[test]
fn bit_sets() {
    let bits = mask_of((0..640).map(|value| value % 7 < 3));
    for length in LENGTHS {
        for of_16 in [0, 1, 4, 12, 16] {
            let mut numbers = Numbers(length as u64);
            let keys: Vec<i64> = numbers.take(length).into_iter().map(|value| (value % 900) as i64 - 200).collect();
            let before = numbers.mask(length, of_16);
            let is_member = |key: i64| (-100..540).contains(&key) && (key + 100) % 7 < 3;
            let expected = mask_of(keys.iter().enumerate().map(|(row, key)| is_set(&before, row) && is_member(*key)));
            for isa in levels() {
                let mut after = before.clone();
                probe::bitset_probe_with(isa, &keys, -100, &bits, &mut after);
                assert_eq!(after, expected);
            }
        }
    }
}

/// Blocks of every lane type whose neighbours are close, around the limit of the shuffles, or unrelated.
#[test]
fn packed_keys_of_any_locality() {
    let mut numbers = Numbers(1);
    for _ in 0..1500 {
        let mut pick = |choices: &[u64]| choices[numbers.draw() as usize % choices.len()];
        let (width, words) = (pick(&[9, 11, 14, 15, 16, 16, 17, 31, 32, 40]), pick(&[1, 3, 4, 27, 28, 29, 200, 1024, 1100]));
        let (step, jitter, of_16) = (pick(&[0, 1, 4, 26, 28, 64]), pick(&[1, 50, 1700, u64::MAX]), pick(&[1, 4, 16]));
        let start = numbers.draw();
        let value = |row: u64| start.wrapping_add(row * step).wrapping_add(numbers.draw() % jitter) % (1 << width);
        let values: Vec<u64> = (0..1024).map(value).collect();
        let offset = (numbers.draw() % (64 * words + 200)) as i64 - 100 - values[numbers.draw() as usize % 1024] as i64;
        let (set, before, mut packed) = (numbers.take(words as usize), numbers.mask(1024, of_16), vec![]);
        bitpack::pack(&values, width as usize, &mut packed);
        let has = |place: u64| place < 64 * words && is_set(&set, place as usize);
        let expected = mask_of((0..1024).map(|row| is_set(&before, row) && has(values[row].wrapping_add_signed(offset))));
        for isa in levels() {
            let mut mask: [u64; 16] = before.clone().try_into().unwrap();
            bitpack::in_packed_with(isa, &packed, width as usize, offset, &set, &mut mask);
            assert_eq!(mask[..], expected, "width {width}, {words} words, offset {offset}, step {step}, {isa:?}");
        }
    }
}

#[test]
fn buckets_give_each_code_its_own_position() {
    for (length, copies) in LENGTHS.into_iter().flat_map(|length| [(length, 1), (length, 6)]) {
        for limit in [1, 1000, 1 << 31].map(|gap| 1 + gap * length as u64) {
            let mut codes: Vec<u64> = Numbers(limit).take(length / copies).iter().map(|code| code % limit).collect();
            codes = [&codes.repeat(copies)[..], &[0, ABSENT, limit - 1, ABSENT, ABSENT]].concat();
            let buckets = Buckets::new(&codes, limit).unwrap();
            let known: std::collections::HashSet<_> = codes.iter().filter(|code| **code != ABSENT).collect();
            let probes: Vec<u64> = codes.iter().flat_map(|code| [*code, code ^ 1, code ^ 1 << 32]).collect();
            for isa in levels() {
                let (mut found, mut owners) = (probes.clone(), vec![None; buckets.entries()]);
                buckets.locate_with(isa, &mut found);
                for (code, at) in probes.iter().zip(found) {
                    assert_eq!(at != ABSENT, known.contains(code));
                    assert!(at == ABSENT || *owners[at as usize].get_or_insert(code) == code);
                }
                assert_eq!(owners.iter().flatten().count(), known.len());
            }
        }
    }
    assert!(Buckets::new(&[7], 1 << 40).is_none());
}
