//! Run-length and bit-packed values, against an encoder that writes one bit at a time.

use stoa_kernels::hybrid::Cursor;
use stoa_kernels::internal::hybrid::encode;

use crate::{LENGTHS, Numbers, levels};

fn encoded(numbers: &mut Numbers, width: usize) -> (Vec<u8>, Vec<u32>) {
    let (mut bytes, mut values) = (vec![], vec![]);
    for _ in 0..12 {
        let header = numbers.draw() as usize % 160;
        bytes.extend(if header < 128 { vec![header as u8] } else { vec![header as u8, 1] });
        let mut draw = || (numbers.draw() & ((1 << width) - 1)) as u32;
        if header & 1 == 0 {
            let value = draw();
            bytes.extend(&value.to_le_bytes()[..width.div_ceil(8)]);
            values.resize(values.len() + header / 2, value);
        } else {
            let run: Vec<u32> = (0..header / 2 * 8).map(|_| draw()).collect();
            let bit = |at: usize| (run[at / width] >> (at % width) & 1) as u8;
            bytes.extend((0..header / 2 * width).map(|byte| (0..8).map(|at| bit(byte * 8 + at) << at).sum::<u8>()));
            values.extend(run);
        }
    }
    (bytes, values)
}

#[test]
fn ranges_and_selections_of_every_width() {
    let mut numbers = Numbers(1);
    for (width, isa) in (0..=32).flat_map(|width| levels().map(move |isa| (width, isa))) {
        let (bytes, values) = encoded(&mut numbers, width.into());
        let (mut cursor, mut start, mut found, mut expected) = (Cursor::new(width).unwrap(), 0, vec![], Vec::<u32>::new());
        while start < values.len() {
            let end = values.len().min(start + numbers.draw() as usize % 300);
            if numbers.draw().is_multiple_of(3) {
                let selection: Vec<u32> = (0..(end - start) as u32).filter(|_| numbers.draw().is_multiple_of(9)).collect();
                cursor.select(&bytes, start, &selection, &mut found).unwrap();
                expected.extend(selection.iter().map(|row| values[start + *row as usize]));
            } else {
                cursor.read_with(isa, &bytes, start..end, &mut found).unwrap();
                expected.extend(&values[start..end]);
            }
            start = end;
        }
        assert_eq!(found, expected, "{width} bits, {isa:?}");
        assert_eq!(cursor.read_with(isa, &bytes, start..start + 1, &mut found), None);
        assert_eq!(Cursor::new(width).unwrap().read_with(isa, &bytes[..bytes.len() / 2], 0..start, &mut found), None);
    }
    assert!(Cursor::new(33).is_none());
}

#[test]
fn encoded_values_are_read_back() {
    let mut numbers = Numbers(2);
    for width in 0..=32 {
        let mut values = encoded(&mut numbers, width.into()).1;
        values.extend(numbers.take(1100).iter().map(|number| (number & ((1 << width) - 1)) as u32));
        for length in LENGTHS.map(|length| length.min(values.len())) {
            let (mut bytes, mut found) = (vec![], vec![]);
            encode(&values[..length], width, &mut bytes);
            Cursor::new(width).unwrap().read(&bytes, 0..length, &mut found).unwrap();
            assert_eq!(found, values[..length], "{length} values of {width} bits");
        }
    }
    // The example of the Parquet specification, and a repetition.
    let mut bytes = vec![];
    encode(&Vec::from_iter((0..8).chain([5; 100])), 3, &mut bytes);
    assert_eq!(bytes, [3, 0b1000_1000, 0b1100_0110, 0b1111_1010, 200, 1, 5]);
}
