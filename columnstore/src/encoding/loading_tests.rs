//! A lazy column equals an eager one, whichever page is damaged.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{Array, ArrayRef, BooleanArray, Float64Array, Int64Array, ListArray, StringViewArray};
use arrow::buffer::Buffer;
use arrow::compute::{cast, nullif};
use arrow::datatypes::Int64Type;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::body::Body;
use super::{Encoded, EncodedColumn, Encoding, encode_as};
use crate::checksum::checksum;
use crate::disk::paged::{PAGE_BYTES, PagedBlob, Section, page_checksums};
use crate::{BLOCK_ROWS, Predicate};

const ROWS: usize = 40_001;

fn scattered(row: usize) -> i64 {
    ((row as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 24) as i64
}

fn arrays() -> Vec<ArrayRef> {
    let rows = || 0..ROWS;
    let arrays: [ArrayRef; 6] = [
        Arc::new(Int64Array::from_iter_values(rows().map(|row| scattered(row * 2 / 5)))),
        Arc::new(Int64Array::from_iter_values(rows().map(|row| ((row as i64) << 20) + scattered(row) % 99_999))),
        Arc::new(Float64Array::from_iter_values(rows().map(|row| scattered(row) as f64 / 100.0))),
        Arc::new(StringViewArray::from_iter_values(rows().map(|row| format!("é/{}", scattered(row % 15_000))))),
        Arc::new(StringViewArray::from_iter_values((0..2500).map(|row| scattered(row).to_string().repeat(12)))),
        Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(rows().map(|row| Some(vec![Some(scattered(row)); row % 3])))),
    ];
    let with_nulls = |array: ArrayRef| nullif(&array, &BooleanArray::from_iter((0..array.len()).map(|row| Some(row % 97 == 5))));
    arrays.map(|array| with_nulls(array).unwrap()).into()
}

/// The column with one page inverted, and the number of its repairs.
pub(super) fn lazy(array: &ArrayRef, encoded: &Encoded, damaged: usize) -> (EncodedColumn, Arc<AtomicUsize>) {
    let (good, mut bad) = (Buffer::from_slice_ref(&encoded.bytes), encoded.bytes.clone());
    bad.chunks_mut(PAGE_BYTES).nth(damaged).into_iter().flatten().for_each(|byte| *byte = !*byte);
    let pages = Buffer::from_vec(page_checksums(&good).collect::<Vec<u8>>());
    let blob = PagedBlob::new(&Buffer::from_slice_ref(bad).into(), 0..good.len(), checksum(&good), Some(pages));
    let repairs = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&repairs);
    let repair = move |_: &str| {
        counter.fetch_add(1, Ordering::Relaxed);
        Ok(good.clone())
    };
    let source = Section::lazy(Arc::new(blob), Box::new(repair));
    (EncodedColumn::unopened(encoded.encoding, array.data_type(), (array.len(), array.null_count()), source).unwrap(), repairs)
}

fn eager(array: &ArrayRef, encoded: &Encoded) -> EncodedColumn {
    EncodedColumn::open(encoded.encoding, array.data_type(), array.len(), Buffer::from_slice_ref(&encoded.bytes)).unwrap()
}

fn compare_an_operation(columns: [&EncodedColumn; 2], random: &mut StdRng) {
    let (all, encoding) = (columns[0].rows(), columns[0].encoding());
    let first = random.random_range(0..all);
    let rows = random.random_range(0..=(all - first).min(3000));
    let picked: Vec<u32> = (0..rows as u32).filter(|_| random.random_ratio(1, 500)).collect();
    if !columns[0].is_scalar() || random.random() {
        let (rows, selection) = if random.random() { (rows / 8, None) } else { (rows, Some(&picked[..])) };
        let [found, expected] = columns.map(|column| cast(&column.read(first, rows, selection).unwrap(), &column.ty).unwrap());
        assert_eq!(&found, &expected, "{encoding:?}");
        return;
    }
    let [found, expected] = columns.map(|column| column.value(first).unwrap());
    assert_eq!(found, expected, "{encoding:?}");
    let predicate = expected.map_or(Predicate::IsNull, |value| Predicate::Range { low: Some((value, true)), high: None });
    let [found, expected] = columns.map(|column| {
        let mut mask = vec![0; rows.div_ceil(64)];
        picked.iter().for_each(|row| mask[*row as usize / 64] = u64::MAX);
        column.filter(&predicate, first - first % BLOCK_ROWS, rows, &mut mask).unwrap();
        mask
    });
    assert_eq!(found, expected, "{encoding:?}");
}

#[test]
fn no_operation_uses_a_damaged_page() {
    let mut random = StdRng::seed_from_u64(1);
    for array in arrays() {
        for encoded in (0..=u8::MAX).filter_map(|tag| encode_as(Encoding::from_tag(tag)?, &array).unwrap()) {
            let (oracle, pages) = (eager(&array, &encoded), encoded.bytes.len().div_ceil(PAGE_BYTES));
            for page in 0..=pages {
                let (column, repairs) = lazy(&array, &encoded, page);
                (0..30).for_each(|_| compare_an_operation([&column, &oracle], &mut random));
                assert_eq!(&cast(&column.read(0, array.len(), None).unwrap(), array.data_type()).unwrap(), &array);
                assert_eq!(repairs.load(Ordering::Relaxed) > 0, page < pages, "page {page} of {}", oracle.describe());
            }
        }
    }
}

#[test]
fn one_row_needs_few_pages() {
    for array in arrays() {
        for encoded in Encoding::ALL.into_iter().filter_map(|encoding| encode_as(encoding, &array).unwrap()) {
            let is_needed = |page: &usize| {
                let (column, repairs) = lazy(&array, &encoded, *page);
                column.read(array.len() / 2, 1, None).unwrap();
                repairs.load(Ordering::Relaxed) > 0
            };
            let needed = (0..encoded.bytes.len().div_ceil(PAGE_BYTES)).filter(is_needed).count();
            assert!(needed <= 6, "{needed} pages of {:?}", encoded.encoding);
        }
    }
}

#[test]
fn a_prepared_predicate_fits_every_stage() {
    let array = &arrays()[0];
    for encoding in [Encoding::Dictionary, Encoding::RunLength] {
        let encoded = encode_as(encoding, array).unwrap().unwrap();
        let (oracle, reopen) = (eager(array, &encoded), || lazy(array, &encoded, usize::MAX).0);
        let predicate = Predicate::Range { low: None, high: Some((crate::Datum::Int(1 << 39), true)) };
        assert!(matches!(reopen().opened().unwrap().body, Body::Deferred(_)));
        for prepared in [reopen().prepare(&predicate).unwrap(), oracle.prepare(&predicate).unwrap()] {
            let column = reopen();
            for first in (0..ROWS - BLOCK_ROWS).step_by(BLOCK_ROWS) {
                let [mut found, mut expected] = [[u64::MAX; BLOCK_ROWS / 64]; 2];
                column.filter_prepared(&prepared, first, BLOCK_ROWS, &mut found).unwrap();
                oracle.filter(&predicate, first, BLOCK_ROWS, &mut expected).unwrap();
                assert_eq!(found, expected);
            }
            assert!(!matches!(column.current().body, Body::Deferred(_)));
        }
    }
}
