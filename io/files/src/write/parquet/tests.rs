//! Files against those of the library's own writer: values, statistics, page index and size.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, Float64Array, Int64Array, ListArray, RecordBatch, StringViewArray};
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::{DataType, Int32Type, TimeUnit};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use parquet::file::properties::{DEFAULT_DATA_PAGE_ROW_COUNT_LIMIT, WriterProperties};
use stoa_kernels::hash::hash_one;

use super::{Compressor, ParquetWriter, storable};
use crate::Compression;

/// Columns of all types, made of the same numbers.
fn table(rows: usize, number: impl Fn(u64) -> Option<i64>) -> RecordBatch {
    let numbers: Vec<Option<i64>> = (0..rows as u64).map(number).collect();
    let wide: ArrayRef = Arc::new(Int64Array::from(numbers.clone()));
    let to = |array: &ArrayRef, ty: DataType| cast(array, &ty).unwrap();
    let doubles = |of: fn(i64) -> f64| Arc::new(Float64Array::from_iter(numbers.iter().map(|n| n.map(of))));
    let strings = |of: fn(i64) -> String| Arc::new(StringViewArray::from_iter(numbers.iter().map(|n| n.map(of))));
    let columns: [ArrayRef; 14] = [
        Arc::new(ListArray::from_iter_primitive::<Int32Type, _, _>(numbers.iter().map(|n| n.map(|n| [Some(n as i32)])))),
        to(&wide, DataType::Int8),
        to(&wide, DataType::Int16),
        to(&to(&wide, DataType::Int32), DataType::Date32),
        to(&wide, DataType::Decimal64(9, 2)),
        to(&wide, DataType::Decimal64(18, 2)),
        to(&wide, DataType::Timestamp(TimeUnit::Microsecond, None)),
        Arc::new(BooleanArray::from_iter(numbers.iter().map(|n| n.map(|n| n > 0)))),
        doubles(|n| n as f64 / 8.0),
        doubles(|n| [f64::NAN, 0.0, -0.0][n.rem_euclid(3) as usize]),
        strings(|n| n.to_string()),
        strings(|n| format!("{n:04}{}", "日".repeat(n.rem_euclid(25) as usize))),
        strings(|n| format!("{}{}", n % 2, ["\u{7f}", "\u{10ffff}"][n.rem_euclid(2) as usize].repeat(64))),
        wide,
    ];
    storable(&RecordBatch::try_from_iter(columns.into_iter().enumerate().map(|(at, array)| (at.to_string(), array))).unwrap())
        .unwrap()
}

fn read(file: Vec<u8>) -> (RecordBatch, Arc<ParquetMetaData>) {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(Bytes::from(file), options).unwrap();
    let (schema, metadata) = (reader.schema().clone(), reader.metadata().clone());
    (concat_batches(&schema, &Vec::from_iter(reader.build().unwrap().map(Result::unwrap))).unwrap(), metadata)
}

fn check(rows: &RecordBatch, compression: Compression) {
    let properties = WriterProperties::builder().set_compression(Compressor::new(compression).unwrap().codec()).build();
    let mut library = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    let mut own = ParquetWriter::new(&rows.schema(), compression).unwrap();
    // With these batches, the library's pages end at its limit too.
    let step = DEFAULT_DATA_PAGE_ROW_COUNT_LIMIT / 4;
    for batch in (0..rows.num_rows()).step_by(step).map(|start| rows.slice(start, step.min(rows.num_rows() - start))) {
        library.write(&batch).unwrap();
        own.write(&batch).unwrap();
    }
    let (library, own) = (library.into_inner().unwrap(), own.finish().unwrap());
    assert!(own.len() <= library.len() * 103 / 100, "{} bytes against {}", own.len(), library.len());
    let ((_, expected), (values, found)) = (read(library), read(own));
    assert!(values == *rows);
    for (at, (expected_chunk, chunk)) in expected.row_group(0).columns().iter().zip(found.row_group(0).columns()).enumerate() {
        assert_eq!(chunk.statistics(), expected_chunk.statistics(), "column {at}");
        assert_eq!(chunk.definition_level_histogram(), expected_chunk.definition_level_histogram(), "column {at}");
        assert_eq!(chunk.unencoded_byte_array_data_bytes(), expected_chunk.unencoded_byte_array_data_bytes(), "column {at}");
        assert_eq!(chunk.encodings_mask(), expected_chunk.encodings_mask(), "column {at}");
        let first_rows = |file: &ParquetMetaData| {
            Vec::from_iter(file.offset_index().unwrap()[0][at].page_locations().iter().map(|page| page.first_row_index))
        };
        if first_rows(&found) == first_rows(&expected) {
            assert_eq!(found.column_index().unwrap()[0][at], expected.column_index().unwrap()[0][at], "column {at}");
        }
    }
}

#[test]
fn small_files_with_each_codec() {
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Zstd] {
        for rows in [1, 9, 700] {
            check(&table(rows, |row| (row % 5 != 1).then(|| hash_one(row, 1).cast_signed() % 100)), compression);
        }
    }
    check(&table(9, |_| None), Compression::Zstd);
    check(&table(9, |_| Some(0)), Compression::Zstd);
}

#[test]
fn sorted_pages_and_pages_of_nulls() {
    check(&table(41_000, |row| (row >= 20_000).then_some(row.cast_signed() / 500)), Compression::None);
    check(&table(21_000, |row| Some(-row.cast_signed() / 500)), Compression::None);
}

#[test]
fn full_dictionaries_give_way_to_plain_pages() {
    let rows = table(150_000, |row| (row % 50 != 1).then(|| hash_one(row, 2).cast_signed() >> 20));
    check(&rows.project(&[8, 10, 11, 13]).unwrap(), Compression::None);
}
