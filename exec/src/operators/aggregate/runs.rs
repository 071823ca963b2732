//! Runs of rows with equal keys. Updating a group row by row would make each addition wait for the store before it.

use stoa_kernels::{elementwise, mask};

/// Rows that show whether a batch is worth a closer look.
const SAMPLE: usize = 64;

/// For each byte, the number of set bits up to and including each bit.
static RANKS: [[u32; 8]; 256] = {
    let (mut table, mut at) = ([[0; 8]; 256], 0usize);
    while at < 256 * 8 {
        table[at / 8][at % 8] = ((at / 8) & ((2 << (at % 8)) - 1)).count_ones();
        at += 1;
    }
    table
};

/// The mask of the values that pass a test together with their successor.
fn neighbours<T: Copy>(values: &[T], passes: impl Fn(T, T) -> bool) -> Vec<u64> {
    let next = values.get(1..).unwrap_or_default();
    let mut bits = vec![0; mask::words(next.len())];
    elementwise::test_pairs(&values[..next.len()], next, &mut bits, passes);
    bits
}

pub(super) fn is_sorted(codes: &[u64]) -> bool {
    neighbours(codes, |a, b| a > b).iter().all(|word| *word == 0)
}

/// Whether most of the first codes repeat the one before, as in the lines of an order.
pub(super) fn has_runs(codes: &[u64]) -> bool {
    codes.windows(2).take(SAMPLE).filter(|pair| pair[0] == pair[1]).count() > SAMPLE * 5 / 8
}

/// Makes a new group of each run of equal codes. There is at least one code.
pub(super) fn append(known: &mut Vec<u64>, codes: &[u64], ids: &mut [u32]) {
    let (ends, mut rows, mut group) = (neighbours(codes, |a, b| a != b), vec![], known.len() as u32);
    mask::to_selection(&ends, &mut rows);
    known.extend(rows.iter().map(move |row| codes[*row as usize]));
    known.extend(codes.last());
    ids[0] = group;
    let ranks = |at: usize| &RANKS[usize::from((ends[at / 8] >> (at % 8 * 8)) as u8)];
    let (chunks, rest) = ids[1..].as_chunks_mut::<8>();
    for (at, ids) in chunks.iter_mut().enumerate() {
        *ids = ranks(at).map(|rank| group + rank);
        group += ranks(at)[7];
    }
    rest.iter_mut().enumerate().for_each(|(row, id)| *id = group + ranks(chunks.len())[row]);
}

/// Adds values to the sums of their groups as differences of a running total. Declines unless the rows are runs of consecutive groups.
pub(super) fn sum(ids: &[u32], values: impl Iterator<Item = i64>, sums: &mut [i64]) -> bool {
    let (Some(sample), Some(last)) = (ids.first_chunk::<SAMPLE>(), ids.last()) else { return false };
    let (first, further) = (sample[0], last.wrapping_sub(sample[0]) as usize);
    if !(1..=ids.len() / 2).contains(&further)
        || !sample.is_sorted()
        || neighbours(ids, |a, b| b.wrapping_sub(a) > 1).iter().any(|word| *word != 0)
    {
        return false;
    }
    let (mut totals, mut total) = (vec![0i64; further + 2], 0i64);
    let ends = &mut totals[1..];
    for (id, value) in ids.iter().zip(values) {
        total = total.wrapping_add(value);
        ends[(id - first) as usize] = total;
    }
    for (sum, (start, end)) in sums[first as usize..=*last as usize].iter_mut().zip(totals.iter().zip(&totals[1..])) {
        *sum = sum.wrapping_add(end.wrapping_sub(*start));
    }
    true
}

#[cfg(test)]
mod tests {
    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn runs_are_numbered_and_summed_like_single_rows() {
        for rows in (1..140).chain([513, 1000]) {
            let codes: Vec<u64> = (0..).flat_map(|code| vec![code; 1 + hash_one(code, 1) as usize % 7]).take(rows).collect();
            let (mut known, mut ids) = (vec![u64::MAX], vec![0; rows]);
            append(&mut known, &codes, &mut ids);
            assert!(is_sorted(&codes) && !is_sorted(&known) && known[1..].iter().copied().eq(0..=codes[rows - 1]));
            assert!(ids.iter().map(|id| known[*id as usize]).eq(codes));
            let values = (0..rows as u64).map(|row| hash_one(row, 2) as i64);
            let (mut sums, mut expected) = (vec![5; known.len()], vec![5i64; known.len()]);
            ids.iter().zip(values.clone()).for_each(|(id, v)| expected[*id as usize] = expected[*id as usize].wrapping_add(v));
            assert_eq!(sum(&ids, values.clone(), &mut sums).then_some(&sums), (rows >= SAMPLE).then_some(&expected));
            ids[rows - 1] += 2;
            assert!(!sum(&ids, values, &mut sums));
        }
    }
}
