//! Hashes, encoded columns and segment files are the same on every architecture. The golden files were written on x86-64, and the CI
//! steps for Arm run these tests on aarch64. See [`crate::golden`] for how to regenerate them.

use std::fs;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BooleanArray, Decimal128Array, FixedSizeListArray, Float64Array, Int64Array, IntervalMonthDayNanoArray,
    ListArray, RecordBatch, StringViewArray, StructArray,
};
use arrow::buffer::Buffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type, IntervalMonthDayNano, TimeUnit};
use stoa_columnstore::{
    CheckReport, ColumnDef, Database, EncodedColumn, Encoding, IndexDef, KeySet, Options, ShardHasher, Sketch, TableDef,
    checksum, comparison_key, encode_as, partition_of, shard_hashes,
};
use stoa_types::DataType;

use crate::golden::{assert_written, copy, golden, regenerates};
use crate::tables::{column, options, read_sorted};

/// More than a block, and enough documents to be shredded.
const ROWS: u64 = 1200;
/// The current output of the writer. It differs from `v4-dictionaries` in its page checksums and cascades.
const DIRECTORY: &str = "v5-pages";

/// Independent of `rand`, whose sequences may change between versions.
fn noise(row: u64) -> u64 {
    (row + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29).wrapping_mul(0xBF58_476D_1CE4_E5B9)
}

/// Rows 100 to 139 are NULL.
fn values<T>(value: impl Fn(u64) -> T) -> impl Iterator<Item = Option<T>> {
    (0..ROWS).map(move |row| (!(100..140).contains(&row)).then(|| value(row)))
}

fn integers(value: fn(u64) -> u64) -> ArrayRef {
    Arc::new(values(|row| value(row).cast_signed()).collect::<Int64Array>())
}

fn strings(value: fn(u64) -> String) -> ArrayRef {
    Arc::new(values(value).collect::<StringViewArray>())
}

fn words(row: u64) -> String {
    let words = ["Furiously ", "ironic ", "Äöü", "日本語", "x", "special requests ", "ß"];
    (0..row % 11).map(|at| words[(noise(row * 11 + at) % 7) as usize]).collect()
}

/// Mostly decimals. The others are values whose conversions differ between the instruction sets.
fn float(row: u64) -> f64 {
    let [x86_nan, arm_nan] = [0xfff8 << 48, 0x7ff8 << 48].map(f64::from_bits);
    let special = [-0.0, x86_nan, arm_nan, f64::INFINITY, f64::NEG_INFINITY, 5e-324, 1e19, -1e19];
    special.get(row as usize).copied().unwrap_or((noise(row) % 100_000) as f64 / 100.0)
}

fn document(row: u64) -> String {
    format!(r#"{{"id":{row},"at":{{"x":{}.5,"tag":"t{}"}},"ok":{}}}"#, row % 90, row % 7, row.is_multiple_of(3))
}

fn table() -> (TableDef, RecordBatch) {
    let typed = |array: &dyn Array, ty: Arrow| cast(array, &ty).unwrap();
    let (signed, floats) = (integers(|row| (noise(row) % 100).wrapping_sub(50)), values(float).collect::<Float64Array>());
    let wide: Decimal128Array = values(|row| (i128::from(noise(row) % 9) - 4) << 90).collect();
    let lists = ListArray::from_iter_primitive::<Float64Type, _, _>(values(|row| (row..row + row % 4).map(|at| Some(float(at)))));
    let vectors = FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>(values(|row| [Some(row as f32 / 3.0); 2]), 2);
    let structs = StructArray::try_from(vec![("n", signed.clone())]).unwrap();
    let intervals: IntervalMonthDayNanoArray = values(|row| IntervalMonthDayNano::new(row as i32 % 5, -40, 1000)).collect();
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("id", Arc::new(Int64Array::from_iter_values(0..ROWS.cast_signed()))),
        ("constant", integers(|_| 7)),
        ("runs", integers(|row| noise(row / 300))),
        ("few", integers(|row| noise(noise(row) % 20))),
        ("int8", typed(&signed, Arrow::Int8)),
        ("uint16", typed(&integers(|row| noise(row) >> 53), Arrow::UInt16)),
        ("int32", typed(&integers(|row| noise(row) >> 45), Arrow::Int32)),
        ("timestamp", typed(&integers(|row| noise(row) >> 29), Arrow::Timestamp(TimeUnit::Microsecond, None))),
        ("decimal", Arc::new(wide)),
        ("float", typed(&floats, Arrow::Float32)),
        ("double", Arc::new(floats)),
        ("boolean", Arc::new(values(|row| noise(row) >> 63 == 0).collect::<BooleanArray>())),
        ("text", strings(words)),
        ("binary", typed(&strings(|row| words(row % 5)), Arrow::Binary)),
        ("collated", strings(|row| words(row % 30))),
        ("uuid", strings(|row| uuid::Uuid::from_u64_pair(noise(row), noise(row + ROWS)).to_string())),
        ("json", strings(document)),
        ("list", typed(&lists, DataType::list(DataType::Float64).to_arrow())),
        ("vector", typed(&vectors, DataType::Vector(2).to_arrow())),
        ("struct", typed(&structs, DataType::structure(vec![("n".into(), DataType::Int64)]).unwrap().to_arrow())),
        ("interval", Arc::new(intervals)),
    ];
    let define = |(name, array): &(&str, ArrayRef)| {
        let sql_type = match *name {
            "collated" => "TEXT COLLATE utf8mb4_0900_ai_ci".into(),
            _ => name.to_uppercase(),
        };
        ColumnDef { sql_type, ..column(name, array.data_type().clone()) }
    };
    let def = TableDef { name: "t".into(), columns: columns.iter().map(define).collect(), partitions: 1, ..TableDef::default() };
    let rows = RecordBatch::try_new(def.schema(), columns.into_iter().map(|(_, array)| array).collect()).unwrap();
    (def, rows)
}

/// Enough rows for run-length encoding and for an index file.
fn long_table() -> (TableDef, RecordBatch) {
    let columns = ["id", "runs"].map(|name| column(name, Arrow::Int64)).into();
    let def = TableDef { name: "long".into(), columns, partitions: 1, ..TableDef::default() };
    let runs = Int64Array::from_iter_values((0..8192).map(|row| noise(row / 200).cast_signed()));
    let rows = RecordBatch::try_new(def.schema(), vec![Arc::new(Int64Array::from_iter_values(0..8192)), Arc::new(runs)]).unwrap();
    (def.with_indexes(vec![IndexDef { name: "by_run".into(), columns: vec![1] }]), rows)
}

fn digest(numbers: impl IntoIterator<Item = u64>) -> u64 {
    checksum(&numbers.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<_>>())
}

fn assert_pinned(file: &str, checksums: &[(String, u64)]) {
    let lines: Vec<String> = checksums.iter().map(|(name, checksum)| format!("{checksum:016x} {name}")).collect();
    if regenerates() {
        fs::write(golden(file), lines.join("\n") + "\n").unwrap();
    }
    let pinned = fs::read_to_string(golden(file)).unwrap();
    lines.iter().zip(pinned.lines()).for_each(|(found, pinned)| assert_eq!(found, pinned));
    assert_eq!(lines.len(), pinned.lines().count());
}

#[test]
fn checksums_match_a_bitwise_crc() {
    assert_eq!(checksum(b"123456789"), 0xae8b_1486_0a79_9888);
    let bytes: Vec<u8> = (0..1100).map(|at| noise(at) as u8).collect();
    for start in [0, 1, 7] {
        let mut crc = u64::MAX;
        for (end, byte) in bytes.iter().enumerate().skip(start) {
            assert_eq!(checksum(&bytes[start..end]), !crc, "bytes {start}..{end}");
            crc = (0..8).fold(crc ^ u64::from(*byte), |crc, _| (crc >> 1) ^ ((crc & 1) * 0x9a6c_9329_ac4b_c9b5));
        }
    }
}

#[test]
fn hashes_are_pinned() {
    let (def, rows) = table();
    assert!(def.columns.iter().any(|column| column.collation().is_some()));
    let (ordinals, mut found): (Vec<u32>, _) = ((0..rows.num_columns() as u32).collect(), vec![]);
    for ((column, key), array) in def.columns.iter().zip(def.key_columns(&ordinals)).zip(rows.columns()) {
        let (hashes, mut sketch) = (shard_hashes(std::slice::from_ref(array)), Sketch::default());
        hashes.iter().for_each(|hash| sketch.insert(*hash));
        let sketch = digest([checksum(&sketch.to_bytes()), checksum(&sketch.coarse().0), sketch.estimate()]);
        let keys = digest(shard_hashes(&[comparison_key(key, array)]));
        found.extend(
            [("shard", digest(hashes)), ("key", keys), ("sketch", sketch)]
                .map(|(kind, sum)| (format!("{} {kind}", column.name), sum)),
        );
    }
    let coded = Arrow::Dictionary(Arrow::UInt32.into(), Arrow::Utf8View.into());
    let exchanged = ShardHasher::default().hashes(&[rows.columns(), &[cast(&rows["collated"], &coded).unwrap()]].concat());
    found.push(("partitions".into(), digest(exchanged.iter().map(|hash| partition_of(*hash, 24) as u64))));
    found.push(("exchange".into(), digest(exchanged)));
    let bloom = (-500..500).map(|key| KeySet::bloom_bits(key, 256)).flat_map(|(word, bits)| [word as u64, bits]);
    found.push(("bloom filter".into(), digest(bloom)));
    assert_pinned("hashes.txt", &found);
}

#[test]
fn encoded_columns_are_pinned() {
    let ((def, rows), mut found) = (table(), vec![]);
    for encoding in Encoding::ALL {
        let before = found.len();
        for (column, array) in def.columns.iter().zip(rows.columns()) {
            let Some(encoded) = encode_as(encoding, array).unwrap() else { continue };
            let name = format!("{} {encoding:?}", column.name);
            let opened = EncodedColumn::open(encoding, &column.ty, array.len(), Buffer::from_slice_ref(&encoded.bytes)).unwrap();
            assert_eq!(&cast(&opened.read(0, array.len(), None).unwrap(), &column.ty).unwrap(), array, "{name}");
            found.push((name, checksum(&encoded.bytes)));
        }
        assert!(found.len() > before, "no column takes {encoding:?}");
    }
    assert_pinned("encodings.txt", &found);
}

#[test]
fn segment_files_are_written_byte_for_byte() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path(), Options { eager_maintenance: false, ..options(1 << 20) }).unwrap();
    for (def, rows) in [table(), long_table()] {
        database.create_table(def.clone()).unwrap();
        let mut writer = database.writer(&def.name).unwrap();
        writer.push(&rows).unwrap();
        writer.finish().unwrap();
        database.update_indexes(&def.name, &|| false).unwrap();
    }
    database.checkpoint().unwrap();
    drop(database);
    assert_written(folder.path(), DIRECTORY);
}

#[test]
fn segment_files_from_x86_are_read() {
    assert_read("v4-encodings");
    assert_read("v4-dictionaries");
    assert_read(DIRECTORY);
}

#[test]
fn an_ordered_index_replaces_the_hash_file_of_an_earlier_release() {
    let folder = tempfile::tempdir().unwrap();
    copy(&golden("v4-encodings"), folder.path());
    let kinds = || {
        let paths = std::fs::read_dir(folder.path().join("tables/1/0")).unwrap().map(|entry| entry.unwrap().path());
        let indexes = paths.filter(|path| path.extension().is_some_and(|extension| extension == "index"));
        Vec::from_iter(indexes.filter_map(|path| std::fs::read(path).ok()?.first_chunk::<4>().copied()))
    };
    assert_eq!(kinds(), [*b"SIH1"]);
    let _database = Database::open(folder.path(), options(1 << 20)).unwrap();
    stoa_testing::wait_until("the index is upgraded", || kinds() == [*b"SIO1"]);
}

fn assert_read(directory: &str) {
    let folder = tempfile::tempdir().unwrap();
    copy(&golden(directory), folder.path());
    assert_eq!(CheckReport::of(folder.path(), None, &|_, _| ()).unwrap().damages, []);
    let (database, mut used) = (Database::open(folder.path(), options(1 << 20)).unwrap(), vec![]);
    for (def, rows) in [table(), long_table()] {
        let table = database.table(&def.name).unwrap();
        assert_eq!(read_sorted(&table).unwrap(), rows);
        let segment = table.segments().next().unwrap();
        used.extend((0..rows.num_columns()).map(|ordinal| segment.encoding(ordinal).unwrap()));
        for index in def.indexes() {
            let found = segment.index_rows(&index.columns, &shard_hashes(&[rows["runs"].slice(200, 1)]), 1000);
            assert_eq!(found, Some((200..400).collect()));
        }
    }
    let unused: Vec<_> = (0..=u8::MAX).filter_map(Encoding::from_tag).filter(|encoding| !used.contains(encoding)).collect();
    // The writer chooses these only for 16 MiB of strings. `encoded_columns_are_pinned` covers them.
    assert_eq!(unused, [Encoding::Lz4, Encoding::Zstd]);
}
