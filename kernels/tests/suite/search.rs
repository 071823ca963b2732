//! Substring candidates, fingerprints and views.

use stoa_kernels::search::{Fingerprint, Marks, PROBES};
use stoa_kernels::views;

use crate::{LENGTHS, Numbers, levels};

fn check(marks: &Marks, is_found: bool, length: usize, expected: &[u32]) {
    assert_eq!((is_found, marks.count()), (!expected.is_empty(), expected.len()));
    for at in (0..=length as u32).filter(|_| is_found) {
        assert_eq!(marks.first_from(at), expected.get(expected.partition_point(|own| *own < at)).copied().unwrap_or(u32::MAX));
    }
}

#[test]
fn needles_are_marked() {
    let (mut numbers, mut marks) = (Numbers(1), Marks::default());
    for (length, size) in LENGTHS.into_iter().flat_map(|length| [1, 2, 3, 4, 9, 70].map(|size| (length, size))) {
        let all: Vec<u8> = numbers.take(length + size).iter().map(|number| [1, b'a', 255][*number as usize % 3]).collect();
        let (text, needle) = (&all[..length], &all[length / 2..][..size]);
        let expected: Vec<u32> = (0..length as u32).filter(|at| text[*at as usize..].starts_with(needle)).collect();
        for isa in levels() {
            let is_found = marks.find_needle_with(isa, text, needle);
            assert!(expected.iter().all(|at| is_found && marks.first_from(*at) == *at));
            if size <= PROBES {
                check(&marks, is_found, length, &expected);
            }
        }
    }
}

#[test]
fn fingerprints_are_marked() {
    let (mut numbers, mut marks) = (Numbers(2), Marks::default());
    for length in LENGTHS {
        let text: Vec<u8> = numbers.take(length).iter().map(|number| *number as u8).collect();
        let mut own = Fingerprint::default();
        own.low.iter_mut().chain(&mut own.high).flatten().for_each(|entry| *entry = numbers.draw() as u8);
        let byte = |at: usize| usize::from(text.get(at).copied().unwrap_or(0));
        let accepted =
            |at: usize| (0..PROBES).fold(u8::MAX, |all, i| all & own.low[i][byte(at + i) % 16] & own.high[i][byte(at + i) / 16]);
        let expected: Vec<u32> = (0..length as u32).filter(|at| accepted(*at as usize) != 0).collect();
        for isa in levels() {
            let is_found = marks.find_fingerprint_with(isa, &text, &own);
            check(&marks, is_found, length, &expected);
        }
    }
}

#[test]
fn views_in_bulk_equal_single_views() {
    let bytes: Vec<u8> = Numbers(3).take(1000).iter().map(|number| *number as u8).collect();
    for shortest in [0, 12, 13] {
        let places: Vec<(u32, u32)> = (0..=1000u32).map(|at| (at, (shortest + at % 19).min(1000 - at))).collect();
        let expected: Vec<u128> = places.iter().map(|&(at, length)| views::view(&bytes, 0, at, length)).collect();
        assert_eq!(views::of_places(&bytes, &places), expected);
    }
}
