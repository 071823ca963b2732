//! Scans of random files, against the library's reader with the filters applied afterwards.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{Array, AsArray, Int32Array, Int64Array, StringArray};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{cast, concat};
use arrow::datatypes::{DataType, TimeUnit};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::{Compression, Encoding};
use parquet::file::metadata::PageIndexPolicy;
use parquet::file::properties::{WriterProperties, WriterVersion};
use stoa_kernels::hash::{hash_bytes, shard_hash};

use super::*;
use crate::{Cancel, Column, Filters, RowFilter, Table};

/// The library decodes only the first.
const TYPES: [DataType; 13] = [
    DataType::Boolean,
    DataType::Utf8,
    DataType::Int64,
    DataType::Int8,
    DataType::UInt16,
    DataType::Date32,
    DataType::Float32,
    DataType::Float64,
    DataType::Decimal128(9, 2),
    DataType::Decimal128(15, 2),
    DataType::Decimal128(25, 9),
    DataType::Timestamp(TimeUnit::Millisecond, None),
    DataType::LargeUtf8,
];

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 += 1;
        shard_hash(self.0) as usize % end
    }

    fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        options[self.below(options.len())]
    }

    fn column(&mut self, ty: &DataType, rows: usize) -> ArrayRef {
        let (distinct, nulls, run) = (self.pick(&[1, 5, 200, 60_000]), self.pick(&[0, 0, 1, 50, 100]), self.pick(&[1, 1, 30]));
        let mut values = vec![];
        while values.len() < rows {
            let value = (self.below(100) >= nulls).then(|| self.below(distinct) as i64 - distinct as i64 / 3);
            values.resize(rows.min(values.len() + 1 + self.below(run)), value);
        }
        let text = |value: i64| format!("é{value}").repeat([0, 1, 3, 40][value as usize % 4]);
        match ty {
            DataType::Utf8 | DataType::LargeUtf8 => {
                cast(&values.iter().map(|value| value.map(text)).collect::<StringArray>(), ty)
            }
            _ => cast(&Int64Array::from(values), ty),
        }
        .unwrap()
    }

    fn file(&mut self, rows: usize) -> Vec<u8> {
        let columns = TYPES.iter().enumerate().map(|(at, ty)| (format!("c{at}"), self.column(ty, rows)));
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let (zstd, gzip) = (Compression::ZSTD(Default::default()), Compression::GZIP(Default::default()));
        let properties = WriterProperties::builder()
            .set_compression(self.pick(&[Compression::UNCOMPRESSED, Compression::SNAPPY, Compression::LZ4_RAW, zstd, gzip]))
            .set_writer_version(self.pick(&[WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0]))
            .set_encoding(Encoding::PLAIN)
            .set_dictionary_enabled(self.below(4) > 0)
            .set_dictionary_page_size_limit(self.pick(&[600, 1 << 20]))
            .set_write_page_header_statistics(true)
            .set_statistics_truncate_length(None)
            .set_write_batch_size(self.pick(&[64, 101]))
            .set_data_page_row_count_limit(self.pick(&[100, 5000]));
        let mut writer = ArrowWriter::try_new(vec![], batch.schema(), Some(properties.build())).unwrap();
        writer.write(&batch).unwrap();
        writer.into_inner().unwrap()
    }
}

/// Passes a pseudo-random share of all values, NULL included.
#[derive(Debug)]
struct Share {
    columns: Vec<usize>,
    percent: u64,
    evaluated: AtomicUsize,
}

fn share(columns: Vec<usize>, percent: u64) -> Arc<Share> {
    Arc::new(Share { columns, percent, evaluated: AtomicUsize::new(0) })
}

impl RowFilter for Share {
    fn columns(&self) -> &[usize] {
        &self.columns
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer> {
        self.evaluated.fetch_add(columns[0].len(), Ordering::Relaxed);
        let mut hashes = vec![self.columns[0] as u64; columns[0].len()];
        for column in columns {
            for (hash, text) in hashes.iter_mut().zip(cast(column, &DataType::Utf8).unwrap().as_string::<i32>()) {
                *hash = shard_hash(*hash ^ hash_bytes(text.unwrap_or("NULL").as_bytes()));
            }
        }
        Ok(hashes.iter().map(|hash| hash % 100 < self.percent).collect())
    }
}

fn open(path: &Path, filters: Vec<Arc<dyn RowFilter>>, returned: usize, has_index: bool) -> (Arc<Projected>, Part) {
    let mut file = File::open(path, &Cancel::default()).unwrap();
    if has_index {
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Required);
        file.metadata = ArrowReaderMetadata::load(&file.bytes, options.with_schema(file.metadata.schema().clone())).unwrap();
    }
    file.filters = Filters::default().with_row_filters(filters, returned);
    let columns = file.columns().into_iter();
    let columns = columns.map(|(name, ty)| Column {
        name,
        ty: ty.to_arrow(),
        nullable: true,
        max_length: None,
        sql_type: ty.name(),
        default: None,
    });
    let (of, mut parts) = file.projected(Table { columns: columns.collect(), ..Table::default() }).unwrap();
    (of, parts.remove(0))
}

fn collect(of: &Projected, mut next: impl FnMut() -> Result<Option<RecordBatch>>) -> Result<(usize, Vec<ArrayRef>)> {
    let batches = std::iter::from_fn(|| next().transpose()).collect::<Result<Vec<_>>>()?;
    let column = |at: usize| {
        let parts: Vec<_> = batches.iter().map(|batch| cast(batch.column(at), &of.table.columns[at].ty).unwrap()).collect();
        concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>()).unwrap()
    };
    Ok((batches.iter().map(RecordBatch::num_rows).sum(), (0..batches[0].num_columns()).map(column).collect()))
}

fn expected(of: &Arc<Projected>, part: &Part) -> Result<(usize, Vec<ArrayRef>)> {
    let (mut decoder, filters) = (Decoder::for_load(of, part)?, of.file.filters.rows.as_ref().unwrap());
    collect(of, || decoder.next_in_table_types()?.map(|batch| filters.apply(&batch)).transpose())
}

fn stored(bytes: &[u8]) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    file
}

#[test]
fn scans_agree_with_the_library() {
    for seed in 0..30 {
        let mut random = Random(seed << 32);
        let file = stored(&random.file(1000));
        for count in 0..4 {
            let filter = |_| -> Arc<dyn RowFilter> {
                let columns = (random.below(TYPES.len())..TYPES.len()).take(random.pick(&[1, 1, 2]));
                share(columns.collect(), random.pick(&[2, 20, 60, 95]))
            };
            let (of, mut part) = open(file.path(), (0..count).map(filter).collect(), random.pick(&[0, 4, 13, 13]), seed % 2 == 0);
            if random.below(2) == 0 {
                let ranges = [random.below(200)..250, 610..611 + random.below(390)];
                part.rows = ranges.iter().map(|range| range.len() as u64).sum();
                part.selection = Some(RowSelection::from_consecutive_ranges(ranges.into_iter(), 1000));
            }
            let mut scanner = Scanner::new(&of, &part).unwrap();
            scanner.max_rows = random.pick(&[37, 256, 1000]);
            assert_eq!(collect(&of, || scanner.next()).unwrap(), expected(&of, &part).unwrap(), "seed {seed}");
            assert!(scanner.readers[1..].iter().all(Option::is_some), "seed {seed} fell back");
        }
    }
}

#[test]
fn a_dictionary_is_filtered_once_and_unused_pages_are_not_read() {
    let column = |distinct: i64| Arc::new(Int64Array::from_iter_values((0..20_000).map(|row| row % distinct))) as ArrayRef;
    let batch = RecordBatch::try_from_iter([("a", column(100)), ("b", column(7))]).unwrap();
    let mut writer = ArrowWriter::try_new(vec![], batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    let mut bytes = writer.into_inner().unwrap();
    bytes[4..1000].fill(0xff);
    let (file, filter) = (stored(&bytes), share(vec![1], 0));
    let (of, part) = open(file.path(), vec![filter.clone()], 2, false);
    let mut scanner = Scanner::new(&of, &part).unwrap();
    assert_eq!(collect(&of, || scanner.next()).unwrap().0, 0);
    assert_eq!(filter.evaluated.load(Ordering::Relaxed), 7);
}

#[test]
fn few_strings_do_not_keep_their_pages() {
    let strings: ArrayRef = Arc::new(StringArray::from_iter_values((0..2000).map(|row| format!("{row:0100}"))));
    let batch = RecordBatch::try_from_iter([("s", strings)]).unwrap();
    let mut writer = ArrowWriter::try_new(vec![], batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    let file = stored(&writer.into_inner().unwrap());
    let (of, part) = open(file.path(), vec![share(vec![0], 2)], 1, false);
    let rows = Scanner::new(&of, &part).unwrap().next().unwrap().unwrap();
    assert_eq!(rows.columns().to_vec(), expected(&of, &part).unwrap().1);
    assert!(rows.get_array_memory_size() < 200 * rows.num_rows());
}

#[test]
fn the_library_resumes_at_the_declined_batch() {
    let mut fallbacks = 0;
    for seed in 0..10 {
        let file = stored(&Random(seed << 32).file(500));
        let (of, part) = open(file.path(), vec![share(vec![2], 60)], TYPES.len(), seed % 2 == 0);
        let mut scanner = Scanner::new(&of, &part).unwrap();
        scanner.max_rows = 37;
        let mut first = scanner.next().unwrap();
        // Further pages seem truncated, but not to the library.
        scanner.input.file = crate::remote::Bytes::Local(Arc::new(tempfile::tempfile().unwrap()));
        let rows = collect(&of, || if first.is_some() { Ok(first.take()) } else { scanner.next() });
        assert_eq!(rows.unwrap(), expected(&of, &part).unwrap(), "seed {seed}");
        fallbacks += usize::from(scanner.readers.iter().all(Option::is_none));
    }
    assert!(fallbacks > 0);
}

#[test]
fn damaged_pages_give_an_error_or_valid_arrays() {
    for seed in 0..12 {
        let mut random = Random(seed << 32);
        let intact = random.file(150);
        let (of, _) = open(stored(&intact).path(), vec![], 0, false);
        for chunk in of.file.metadata.metadata().row_group(0).columns() {
            let ((start, length), mut bytes) = (chunk.byte_range(), intact.clone());
            bytes[start as usize + random.below(length as usize)] ^= 1 << random.below(8);
            let file = stored(&bytes);
            let (of, part) = open(file.path(), vec![share(vec![2], 60)], TYPES.len(), false);
            let mut scanner = Scanner::new(&of, &part).unwrap();
            scanner.max_rows = 64;
            while let Ok(Some(batch)) = scanner.next() {
                batch.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
            }
        }
    }
}

#[test]
fn short_decimals_keep_their_sign() {
    for width in 1..=8 {
        let schema = format!("message m {{ required fixed_len_byte_array({width}) d (decimal(2, 0)); }}");
        let schema = Arc::new(parquet::schema::parser::parse_message_type(&schema).unwrap());
        let column = parquet::schema::types::SchemaDescriptor::new(schema).column(0);
        let values = [-99i64, 0, 99, -1, 1, 50, -50, 7, -7];
        let page: Vec<u8> = values.iter().flat_map(|value| value.to_be_bytes().into_iter().skip(8 - width)).collect();
        let format = plain::Format::new(&column, &DataType::Decimal128(2, 0)).unwrap();
        let decoded = format.decode(&mut plain::PlainPage::new(page.into(), None), &Rows::all(0..values.len())).unwrap();
        assert_eq!(decoded.to_data().buffer::<i64>(0), values);
    }
}

#[test]
fn split_parts_have_the_rows_of_the_whole() {
    for seed in 0..8 {
        let file = stored(&Random(seed << 32).file(500));
        let (of, mut part) = open(file.path(), vec![share(vec![2], 60)], TYPES.len(), seed % 2 == 0);
        if seed >= 4 {
            (part.rows, part.selection) = (400, Some(RowSelection::from_consecutive_ranges([0..100, 200..500].into_iter(), 500)));
        }
        let whole = expected(&of, &part).unwrap();
        let scanners = part.split(3).into_iter().map(|part| Scanner::new(&of, &part).unwrap());
        let mut batches = scanners.flat_map(|mut scanner| std::iter::from_fn(move || scanner.next().unwrap()));
        assert_eq!(collect(&of, || Ok(batches.next())).unwrap(), whole, "seed {seed}");
        let pieces = |rows| of.split(vec![Part { group: 0, selection: None, rows, rows_before: 0 }], 4).len();
        assert_eq!([0, 1000, 70_000, 1_000_001].map(pieces), [1, 1, 2, 4]);
    }
}

#[test]
fn row_groups_with_large_pages_are_not_split() {
    let strings: ArrayRef = Arc::new(StringArray::from_iter_values((0..70_000).map(|row| row.to_string().repeat(14))));
    let batch = RecordBatch::try_from_iter([("s", strings)]).unwrap();
    for (has_dictionary, page_bytes, parts) in [(false, 1 << 20, 2), (false, 8 << 20, 1), (true, 8 << 20, 1)] {
        let properties = WriterProperties::builder()
            .set_dictionary_enabled(has_dictionary)
            .set_dictionary_page_size_limit(page_bytes)
            .set_data_page_size_limit(page_bytes)
            .set_data_page_row_count_limit(100_000);
        let mut writer = ArrowWriter::try_new(vec![], batch.schema(), Some(properties.build())).unwrap();
        writer.write(&batch).unwrap();
        let file = stored(&writer.into_inner().unwrap());
        let (of, part) = open(file.path(), vec![], 1, false);
        assert_eq!(of.split(vec![part], 2).len(), parts);
    }
}

#[test]
fn wrapping_deltas_are_not_split() {
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..70_000));
    let hashes: ArrayRef = Arc::new(Int32Array::from_iter_values((0..70_000i32).map(|row| row.wrapping_mul(1_640_531_527))));
    let batch = RecordBatch::try_from_iter([("id", ids), ("hash", hashes)]).unwrap();
    let properties = WriterProperties::builder()
        .set_dictionary_enabled(false)
        .set_column_encoding("hash".into(), Encoding::DELTA_BINARY_PACKED);
    let mut writer = ArrowWriter::try_new(vec![], batch.schema(), Some(properties.build())).unwrap();
    writer.write(&batch).unwrap();
    let file = stored(&writer.into_inner().unwrap());
    let (of, part) = open(file.path(), vec![], 2, false);
    assert_eq!(of.split(vec![part], 2).len(), 1);
}

#[test]
fn rows_beyond_the_declared_count_are_an_error() {
    let file = stored(&Random(0).file(50));
    let (of, _) = open(file.path(), vec![], 0, false);
    let mut pages = pages::Pages::new(of.file.metadata.metadata().row_group(0).column(2), 49, vec![]).unwrap();
    assert!(matches!(pages.seek(&mut Input::new(of.file.bytes.clone()), 48), Err(Stop::ExtraRows)));
}

#[test]
fn large_pages_of_strings_are_read_in_windows() {
    let mut random = Random(0);
    let strings = (0..4000).map(|row| {
        let words = if row == 3000 { 40_000 } else { random.pick(&[0, 1, 5, 50]) };
        (row % 7 > 0).then(|| (0..words).map(|_| format!("é{}", random.below(1 << 50))).collect::<Vec<_>>().concat())
    });
    let (ids, strings): (ArrayRef, ArrayRef) =
        (Arc::new(Int64Array::from_iter_values(0..4000)), Arc::new(strings.collect::<StringArray>()));
    let batch = RecordBatch::try_from_iter([("id", ids), ("s", strings)]).unwrap();
    for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_writer_version(version)
            .set_encoding(Encoding::PLAIN)
            .set_dictionary_enabled(false)
            .set_data_page_size_limit(8 << 20);
        let mut writer = ArrowWriter::try_new(vec![], batch.schema(), Some(properties.build())).unwrap();
        writer.write(&batch).unwrap();
        let file = stored(&writer.into_inner().unwrap());
        for (percent, max_rows) in [(1, 4000), (60, 300), (100, 4000)] {
            let (of, part) = open(file.path(), vec![share(vec![0], percent)], 2, false);
            let mut scanner = Scanner::new(&of, &part).unwrap();
            scanner.max_rows = max_rows;
            let rows = collect(&of, || scanner.next()).unwrap();
            assert!(rows == expected(&of, &part).unwrap() && scanner.library.is_none());
            assert!(percent < 100 || rows.1[1].as_string_view().data_buffers().len() > 3);
        }
    }
}

#[test]
fn copies_across_windows_need_the_whole_page() {
    // 1 MiB: a literal of 64 bytes, and copies of the previous 64.
    let literal: Vec<u8> = (0..64).collect();
    let block = [vec![0x80, 0x80, 0x40, 0xf0, 63], literal.clone(), [0xfe, 64, 0].repeat((1 << 14) - 1)].concat();
    let file = crate::remote::Bytes::Local(Arc::new(stored(&block).into_file()));
    let mut windows = windows::Windows::new(file, 0..block.len() as u64, 1 << 20);
    let first = windows.next(&[]).unwrap();
    let (used, tail) = first.split_at(windows::WINDOW - 5);
    assert_eq!([used, windows.next(tail).unwrap().as_slice()].concat(), literal.repeat(1 << 14));
    assert!(windows.next(&[]).is_err());
}
