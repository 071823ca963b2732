//! Cascaded blobs against the blobs that they were made from.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array, StringViewArray, UInt32Array};
use arrow::buffer::Buffer;
use arrow::compute::take;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_kernels::bitpack::Affine;

use super::chunks::{self, Transform};
use super::compressed::Grouping;
use super::layout::Reader;
use super::packed::{self, PackedBlocks};
use super::width::{PACKED, WORDS, width_max};
use super::{EncodedColumn, Encoding, cascade, encode, encode_as, estimate};

/// Runs, a cycle, outliers and a ramp, as integers, floats and strings, with and without NULLs.
fn columns(rows: i64) -> Vec<ArrayRef> {
    let shapes: [fn(i64) -> i64; 4] =
        [|row| row / 37, |row| row % 24, |row| if row % 501 == 7 { i64::MAX - row } else { -5 }, |row| row * 3 + row % 2];
    let mut all: Vec<ArrayRef> = Vec::new();
    for (shape, has_nulls) in shapes.into_iter().flat_map(|shape| [(shape, false), (shape, true)]) {
        let values = || (0..rows).map(move |row| (!has_nulls || row / 100 % 3 > 0).then(|| shape(row)));
        all.push(Arc::new(values().collect::<Int64Array>()));
        all.push(Arc::new(values().map(|value| Some(value? as f64 / 100.0)).collect::<Float64Array>()));
        all.push(Arc::new(values().map(|value| Some(format!("/catalog/é/{}", value?))).collect::<StringViewArray>()));
    }
    all
}

fn open(encoding: Encoding, array: &ArrayRef, blob: &[u8]) -> Result<EncodedColumn, String> {
    EncodedColumn::open(encoding, array.data_type(), array.len(), Buffer::from_slice_ref(blob))
}

#[test]
fn cascaded_blobs_have_the_same_values() {
    let (mut rng, mut seen) = (StdRng::seed_from_u64(1), Vec::new());
    for array in [1, 1024, 17_000].into_iter().flat_map(columns) {
        for encoding in Encoding::ALL {
            let Some(original) = encode_as(encoding, &array).unwrap() else { continue };
            let (mut blob, rows) = (original.bytes.clone(), array.len());
            if !cascade(encoding, array.data_type(), rows, &mut blob).unwrap() {
                assert_eq!(blob, original.bytes);
                continue;
            }
            seen.push(encoding);
            assert!(blob.len() < original.bytes.len());
            let [expected, actual] = [&original.bytes, &blob].map(|blob| open(encoding, &array, blob).unwrap());
            let some: Vec<u32> = (0..rows as u32).filter(|_| rng.random_bool(0.01)).collect();
            for selection in [None, Some(&some[..])] {
                assert_eq!(&actual.read(0, rows, selection).unwrap(), &expected.read(0, rows, selection).unwrap());
            }
            assert_eq!(actual.value(rows - 1).unwrap(), expected.value(rows - 1).unwrap());
        }
    }
    for encoding in
        [Encoding::RunLength, Encoding::Dictionary, Encoding::BitPacked, Encoding::Delta, Encoding::ScaledFloat, Encoding::Zstd]
    {
        assert!(seen.contains(&encoding), "{encoding:?}");
    }
}

#[test]
fn chunks_are_read_before_and_after_the_whole_is_expanded() {
    let (mut rng, rows) = (StdRng::seed_from_u64(2), 400 * PACKED + 77);
    let value = |row: usize| (rng.random::<u64>() & width_max((row / PACKED % 65) as u8)).wrapping_add((row / PACKED) as u64);
    let (values, mut plain): (Vec<u64>, _) = ((0..rows).map(value).collect(), Vec::new());
    packed::write(&values, true, &mut plain);
    let plain = PackedBlocks::open(&mut Reader::new(Buffer::from_vec(plain)), rows).unwrap();
    for transform in [Transform::Offset, Transform::Delta] {
        let mut blob = Vec::new();
        plain.write_cascaded(&chunks::write(&plain, rows, transform).unwrap(), &mut blob);
        let mut reader = Reader::new(Buffer::from_vec(blob)).lazy();
        let lazy = PackedBlocks::open(&mut reader, rows).unwrap();
        for (first, count) in [(15 * PACKED + 5, 3000), (rows - 50, 50), (0, rows)] {
            lazy.load(reader.source(), first..first + count).unwrap();
            assert_eq!(lazy.read::<u64>(first, count, None, Affine::IDENTITY), values[first..first + count]);
            let ends = lazy.read::<u64>(first, count, Some(&[0, count as u32 - 1]), Affine::IDENTITY);
            assert_eq!(ends, [values[first], values[first + count - 1]]);
            for negated in [false, true] {
                let [actual, expected] = [&lazy, &plain].map(|blocks| {
                    let mut mask = [0x7777_7777_7777_7777; WORDS];
                    blocks.retain_range(first / PACKED, (900, 20_000), negated, &mut mask);
                    mask
                });
                assert_eq!(actual, expected);
            }
            assert_eq!(lazy.reader().is_some(), count == rows);
        }
    }
}

#[test]
fn uniform_values_stay_in_place() {
    let mut rng = StdRng::seed_from_u64(3);
    for distinct in [2, 3, 9, 50, 2500, 1 << 40] {
        let array: ArrayRef = Arc::new(Int64Array::from_iter_values((0..50_000).map(|_| rng.random_range(0..distinct))));
        let mut encoded = encode(&array).unwrap();
        assert!(!cascade(encoded.encoding, array.data_type(), array.len(), &mut encoded.bytes).unwrap(), "{distinct}");
    }
}

#[test]
fn damaged_cascades_do_not_panic() {
    let mut rng = StdRng::seed_from_u64(4);
    for array in columns(5000) {
        let mut encoded = encode(&array).unwrap();
        cascade(encoded.encoding, array.data_type(), array.len(), &mut encoded.bytes).unwrap();
        for _ in 0..100 {
            let mut blob = encoded.bytes.clone();
            blob[rng.random_range(0..encoded.bytes.len())] ^= 1u8 << rng.random_range(0..8);
            if let Ok(column) = open(encoded.encoding, &array, &blob) {
                let _ = (column.read(0, array.len(), None), column.value(4999));
            }
        }
    }
}

#[test]
fn the_documented_layout_is_read() {
    // A length, and a zstd frame of one raw block.
    let plane = |bytes: [u8; 3]| [&[12u8, 0, 0, 0, 0x28, 0xB5, 0x2F, 0xFD, 0x20, 3, 25, 0, 0][..], &bytes[..]].concat();
    for (transform, expected) in [(0u8, [356, 103, 104]), (1, [228, 226, 228])] {
        let mut blob = 100u64.to_le_bytes().to_vec();
        blob.extend([128 + 9, transform, 32, 0, 0, 0]);
        blob.extend([[0, 3, 4], [1, 0, 0]].into_iter().flat_map(plane));
        let blocks = PackedBlocks::open(&mut Reader::new(Buffer::from_vec(blob)), 3).unwrap();
        assert_eq!(blocks.read::<u64>(0, 3, None, Affine::IDENTITY), expected);
    }
}

#[test]
fn long_strings_are_compressed_in_short_groups() {
    let mut rng = StdRng::seed_from_u64(4);
    for (rows, repeats, group) in [(2500, 10, 512), (2100, 40, 128), (70, 8000, 1)] {
        let text = |row: usize| (row % 11 != 3).then(|| format!("{:08x}é", rng.random::<u32>()).repeat(repeats + row % 3));
        let array: ArrayRef = Arc::new((0..rows).map(text).collect::<StringViewArray>());
        let values = Vec::from_iter(array.as_string_view().iter().map(|text| text.unwrap_or_default().as_bytes()));
        assert_eq!(Grouping::BySize.rows(values.len(), values.concat().len()), group);
        for encoding in [Encoding::Lz4, Encoding::Zstd] {
            let mut blob = estimate::compress(&array, encoding, &values, group).unwrap().bytes;
            assert!(cascade(encoding, array.data_type(), rows, &mut blob).unwrap(), "earlier releases cannot read it");
            let column = open(encoding, &array, &blob).unwrap();
            for (first, share) in [(0, 1.0), (37, 1.0), (5, 0.5), (0, 0.02)] {
                let some = Vec::from_iter((0..(rows - first) as u32).filter(|_| rng.random_bool(share)));
                let expected = take(&array.slice(first, rows - first), &UInt32Array::from(some.clone()), None).unwrap();
                assert_eq!(&column.read(first, rows - first, (share < 1.0).then_some(&some[..])).unwrap(), &expected);
            }
            assert!((0..rows).step_by(13).all(|row| *column.value_array(row).unwrap() == *array.slice(row, 1)));
        }
    }
}
