//! Run indexes and compressed bits, against loops over rows.
use crate::{LENGTHS, Numbers, is_set, levels, mask_of};
use stoa_kernels::runs::RunStarts;
use stoa_kernels::scatter;

#[test]
fn runs_of_rows() {
    let mut numbers = Numbers(4);
    assert!(RunStarts::new(&[500, 1000]).is_none());
    for (rows, length) in [(640, 1), (1000, 2), (3001, 15)] {
        let ends: Vec<u32> =
            (1..=rows as u32).filter(|end| numbers.draw().is_multiple_of(length) || *end == rows as u32).collect();
        let (runs, run_of) = (RunStarts::new(&ends).unwrap(), |row: usize| ends.partition_point(|end| *end as usize <= row));
        assert!((0..rows).all(|row| runs.run_of(row) == run_of(row)));
        assert_eq!(runs.take(&ends, 70, &[0, 500]), [ends[run_of(70)], ends[run_of(570)]]);
        let (passing, before) = (numbers.mask(ends.len(), 8), numbers.mask(rows, 14));
        let expected = mask_of((64..rows).map(|row| is_set(&before, row) && is_set(&passing, run_of(row))));
        for isa in levels() {
            let selected = (64..rows).filter(|row| is_set(&before, *row)).map(run_of);
            let (wide, bytes) = (numbers.take(ends.len()), ends.iter().map(|end| *end as u8).collect::<Vec<_>>());
            assert!(selected.clone().map(|run| wide[run]).eq(runs.expand_with(isa, &wide, 1, &before[1..])));
            assert!(selected.clone().map(|run| ends[run]).eq(runs.expand_with(isa, &ends, 1, &before[1..])));
            let halves: Vec<u16> = wide.iter().map(|value| *value as u16).collect();
            assert!(selected.clone().map(|run| halves[run]).eq(runs.expand_with(isa, &halves, 1, &before[1..])));
            assert!(selected.map(|run| bytes[run]).eq(runs.expand_with(isa, &bytes, 1, &before[1..])));
            let mut mask = before[1..].to_vec();
            runs.retain_with(isa, &passing, 1, &mut mask);
            assert_eq!(mask, expected, "{isa:?}");
        }
    }
}

#[test]
fn bits_of_selected_rows() {
    let mut numbers = Numbers(5);
    for (rows, of_16) in LENGTHS.into_iter().flat_map(|rows| [0, 1, 9, 16].map(|of_16| (rows, of_16))) {
        let (bits, mask) = (numbers.mask(rows, 10), numbers.mask(rows, of_16));
        let expected = mask_of((0..rows).filter(|row| is_set(&mask, *row)).map(|row| is_set(&bits, row)));
        levels().for_each(|isa| assert_eq!(scatter::compress_with(isa, &bits, &mask), expected, "{isa:?}"));
    }
}

#[test]
fn runs_without_an_index() {
    let mut numbers = Numbers(6);
    for (of_16, before) in [0, 5, 16].into_iter().flat_map(|of_16| [-2000, -70, -1, 0, 63, 600].map(|before| (of_16, before))) {
        let (starts, passing, selected) = (numbers.mask(1024, of_16), numbers.mask(640, 8), numbers.mask(1024, 14));
        let mut run = before;
        let expected = mask_of((0..1024).map(|row| {
            run += i64::from(is_set(&starts, row));
            is_set(&selected, row) && (0..640).contains(&run) && is_set(&passing, run as usize)
        }));
        for isa in levels() {
            let mut mask = selected.clone();
            stoa_kernels::runs::retain_from(isa, &starts, before, &passing, &mut mask);
            assert_eq!(mask, expected, "{isa:?}, from {before}");
        }
    }
}
