//! Nested types, intervals and UUIDs: round trips, corruption and the format version.

use std::path::Path;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, FixedSizeListArray, Float32Array, Int64Array, IntervalMonthDayNanoArray, ListArray, MapArray,
    RecordBatch, StringViewArray, StructArray, UInt32Array,
};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType as Arrow, IntervalMonthDayNano};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::{
    CheckReport, Clock, ColumnDef, Database, Datum, EncodedColumn, Encoding, Options, Predicate, RowNames, TableDef, Verdict,
    encode, encode_as,
};
use stoa_types::DataType;

use crate::tables::{column, options, read_sorted};

fn random_type(rng: &mut StdRng, depth: usize) -> DataType {
    use DataType::{Binary, Bool, Float64, Int8, Int64, Interval, Utf8, Vector};
    if depth == 0 {
        return [Bool, Int8, Int64, Float64, Utf8, Binary, Interval, Vector(3), DataType::Decimal { precision: 30, scale: 2 }]
            [rng.random_range(0..9)];
    }
    let child = random_type(rng, depth - 1);
    match rng.random_range(0..3) {
        0 => DataType::list(child),
        1 => DataType::map(Int64, child).unwrap(),
        _ => DataType::structure(vec![("a".into(), child), ("b".into(), random_type(rng, 0))]).unwrap(),
    }
}

/// A sliced array whose NULLs cover arbitrary children.
fn random_array(rng: &mut StdRng, ty: &Arrow, length: usize) -> ArrayRef {
    let (rows, valid) = (length + 3, [1.0, 1.0, 1.0, 0.999, 0.8, 0.8, 0.8, 0.0][rng.random_range(0..8)]);
    let nulls = Some((0..rows).map(|_| rng.random_bool(valid)).collect::<NullBuffer>());
    let offsets = OffsetBuffer::<i32>::from_lengths((0..rows).map(|_| rng.random_range(0..4)));
    let (elements, distinct) = (offsets[rows] as usize, [1, 4, 127][rng.random_range(0..3)]);
    let numbers = Int64Array::new((0..rows).map(|_| rng.random_range(0..distinct)).collect(), nulls.clone());
    let array: ArrayRef = match ty {
        Arrow::List(field) => {
            Arc::new(ListArray::new(field.clone(), offsets, random_array(rng, field.data_type(), elements), nulls))
        }
        Arrow::Map(field, _) => {
            let Arrow::Struct(fields) = field.data_type() else { panic!("{ty}") };
            let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(0..elements as i64));
            let entries = StructArray::new(fields.clone(), vec![keys, random_array(rng, fields[1].data_type(), elements)], None);
            Arc::new(MapArray::new(field.clone(), offsets, entries, nulls, false))
        }
        Arrow::Struct(fields) => Arc::new(StructArray::new(
            fields.clone(),
            fields.iter().map(|field| random_array(rng, field.data_type(), rows)).collect(),
            nulls,
        )),
        Arrow::FixedSizeList(field, width) => {
            let floats = Float32Array::from_iter_values((0..rows * *width as usize).map(|_| rng.random()));
            Arc::new(FixedSizeListArray::new(field.clone(), *width, Arc::new(floats), nulls))
        }
        Arrow::Interval(_) => {
            Arc::new(IntervalMonthDayNanoArray::from_unary(&numbers, |n| IntervalMonthDayNano::new(n as i32, -1, n << 40)))
        }
        Arrow::Utf8View => Arc::new(numbers.iter().map(|n| n.map(|n| "é".repeat(n as usize % 20))).collect::<StringViewArray>()),
        _ => cast(&numbers, ty).unwrap(),
    };
    array.slice(2, length)
}

fn texts(array: &dyn Array) -> Vec<String> {
    let formatter = ArrayFormatter::try_new(array, &FormatOptions::new().with_null("NULL")).unwrap();
    (0..array.len()).map(|row| formatter.value(row).to_string()).collect()
}

fn opened(array: &ArrayRef) -> EncodedColumn {
    let encoded = encode(array).unwrap();
    EncodedColumn::open(encoded.encoding, array.data_type(), array.len(), Buffer::from_slice_ref(encoded.bytes)).unwrap()
}

fn version(root: &Path) -> String {
    std::fs::read_to_string(root.join("stoa.version")).unwrap()
}

/// Creates table `t` with a row number and a value, and loads it.
fn load(database: &Arc<Database>, value: ColumnDef, values: &ArrayRef) -> RecordBatch {
    let def = TableDef {
        name: "t".into(),
        columns: vec![column("id", Arrow::Int64), value],
        shard_key: vec![1],
        ..TableDef::default()
    };
    let ids = Arc::new(Int64Array::from_iter_values(0..values.len() as i64));
    let rows = RecordBatch::try_new(def.schema(), vec![ids, values.clone()]).unwrap();
    database.create_table(def).unwrap();
    let mut writer = database.writer("t").unwrap();
    writer.push(&rows).unwrap();
    writer.finish().unwrap();
    rows
}

#[test]
fn ranges_and_selections_read_back() {
    for seed in 0..90 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (ty, rows) = (random_type(rng, 1 + seed as usize % 3), rng.random_range(1..2500));
        let array = random_array(rng, &ty.to_arrow(), rows);
        let column = opened(&array);
        for share in [1.0, 0.5, 0.01, 0.0] {
            let first = rng.random_range(0..rows);
            let count = rng.random_range(0..=rows - first);
            let picked: Vec<u32> = (0..count as u32).filter(|_| rng.random_bool(share)).collect();
            let read = column.read(first, count, (share < 1.0).then_some(&picked)).unwrap();
            read.to_data().validate_full().unwrap();
            assert_eq!(read.data_type(), array.data_type());
            assert_eq!(
                texts(&read),
                texts(&take(&array.slice(first, count), &UInt32Array::from(picked), None).unwrap()),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn corrupt_blobs_give_an_error_or_a_valid_array() {
    for seed in 0..40 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let ty = random_type(rng, 2).to_arrow();
        let encoded = encode(&random_array(rng, &ty, 40)).unwrap();
        for _ in 0..400 {
            let mut bytes = encoded.bytes.clone();
            bytes[rng.random_range(0..encoded.bytes.len())] ^= 1 << rng.random_range(0..8);
            let Ok(column) = EncodedColumn::open(encoded.encoding, &ty, 40, Buffer::from_slice_ref(bytes)) else { continue };
            for read in [None, Some(&[1, 7, 39][..])].into_iter().flat_map(|selection| column.read(0, 40, selection)) {
                read.to_data().validate_full().unwrap();
            }
        }
    }
}

#[test]
fn lists_span_chunks() {
    let Arrow::List(field) = DataType::list(DataType::Int64).to_arrow() else { panic!() };
    let elements = Arc::new(Int64Array::from_iter_values(0..1_200_000));
    let array: ArrayRef = Arc::new(ListArray::new(field, OffsetBuffer::from_lengths([100_000; 12]), elements, None));
    let column = opened(&array);
    assert_eq!(&column.read(9, 3, None).unwrap(), &array.slice(9, 3));
    assert_eq!(&column.read(1, 11, Some(&[0, 9])).unwrap(), &take(&array, &UInt32Array::from(vec![1, 10]), None).unwrap());
}

#[test]
fn segments_log_and_manifest_keep_values() {
    for seed in 0..24 {
        let (rng, folder) = (&mut StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
        let ty = random_type(rng, 1 + seed as usize % 3).to_arrow();
        let database = Database::open(folder.path(), options(64)).unwrap();
        let rows = load(&database, column("value", ty.clone()), &random_array(rng, &ty, 200));
        for _ in 0..2 {
            database.checkpoint().unwrap();
            let mut transaction = database.begin();
            transaction.insert("t", &rows, RowNames::default()).unwrap();
            transaction.commit().unwrap();
        }
        drop(database);
        let read =
            texts(read_sorted(&Database::open(folder.path(), options(64)).unwrap().table("t").unwrap()).unwrap().column(1));
        assert_eq!(read, texts(rows.column(1)).into_iter().flat_map(|text| vec![text; 3]).collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(CheckReport::of(folder.path(), None, &|_, _| ()).unwrap().damages, []);
        assert_eq!(version(folder.path()), "4\n");
    }
}

#[test]
fn fields_are_read_and_verified_alone() {
    let folder = tempfile::tempdir().unwrap();
    let ty = DataType::structure(vec![("n".into(), DataType::Int64), ("s".into(), DataType::Utf8)]).unwrap().to_arrow();
    let Arrow::Struct(fields) = ty.clone() else { panic!() };
    let parts: Vec<ArrayRef> =
        vec![Arc::new(Int64Array::from(vec![1, 2, 99])), Arc::new(StringViewArray::from(vec!["marker"; 3]))];
    let values: ArrayRef = Arc::new(StructArray::new(fields, parts, Some(vec![true, true, false].into())));
    let open = || Database::open(folder.path(), Options { default_partitions: 1, ..options(3) }).unwrap();
    load(&open(), column("value", ty), &values);
    let path = open().table("t").unwrap().scanned(0).unwrap()[0].segment.path().to_owned();
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(6).position(|window| window == b"marker").unwrap();
    bytes[at] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let segment = open().table("t").unwrap().scanned(0).unwrap()[0].segment.clone();
    assert_eq!(texts(&segment.child(1, &[0]).unwrap().read(0, 3, None).unwrap()), ["1", "2", "NULL"]);
    assert_eq!(segment.child_verdict(1, &[0], &Predicate::In(vec![Datum::Int(99)])).unwrap(), Verdict::None);
    assert!(segment.values(1, 0, 3, None).unwrap_err().to_string().contains("column 'value'"));
}

fn uuids() -> ArrayRef {
    let mut rng = StdRng::seed_from_u64(1);
    Arc::new(
        (0..1500).map(|row| (row % 9 > 0).then(|| uuid::Uuid::from_u128(rng.random()).to_string())).collect::<StringViewArray>(),
    )
}

#[test]
fn uuids_filter_as_their_text() {
    let array = uuids();
    let bytes = encode_as(Encoding::Uuid, &array).unwrap().unwrap().bytes;
    assert!(bytes.len() < 17 * array.len());
    let columns = [EncodedColumn::open(Encoding::Uuid, &Arrow::Utf8View, 1500, bytes.into()).unwrap(), opened(&array)];
    let known = array.as_string_view().value(1100);
    for text in [known, &known.to_uppercase(), "8", &uuid::Uuid::max().to_string()] {
        let value = || Datum::Bytes(text.into());
        let above = Predicate::Range { low: Some((value(), false)), high: None };
        let through = Predicate::Range { low: None, high: Some((value(), true)) };
        for predicate in [above, through, Predicate::NotEqual(value()), Predicate::In(vec![value()])] {
            let mut masks = [[u64::MAX; 24]; 2];
            columns.iter().zip(&mut masks).for_each(|(column, mask)| column.filter(&predicate, 0, 1500, mask).unwrap());
            assert_eq!(masks[0], masks[1], "{predicate:?}");
        }
    }
}

#[test]
fn new_encodings_wait_for_older_nodes() {
    for (legacy, expected) in [(true, "3\n"), (false, "4\n")] {
        let (folder, clock) = (tempfile::tempdir().unwrap(), Arc::new(Clock::steady()));
        clock.set_legacy_peers(legacy);
        let database = Database::open(folder.path(), Options { clock: Some(clock), ..options(256) }).unwrap();
        assert_eq!(version(folder.path()), "3\n");
        let rows = load(&database, ColumnDef { sql_type: "UUID".into(), ..column("value", Arrow::Utf8View) }, &uuids());
        assert_eq!(read_sorted(&database.table("t").unwrap()).unwrap(), rows);
        assert_eq!(version(folder.path()), expected);
    }
}

#[test]
fn cascades_wait_for_older_nodes() {
    let values: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..40_000).map(|row| format!("city {}", row / 900))));
    let [before, after] = [(true, "3\n"), (false, "5\n")].map(|(is_mixed, expected)| {
        let (folder, clock) = (tempfile::tempdir().unwrap(), Arc::new(Clock::steady()));
        clock.set_version_4_peers(is_mixed);
        let options = Options { clock: Some(clock), default_partitions: 1, ..options(values.len()) };
        let database = Database::open(folder.path(), options).unwrap();
        let rows = load(&database, column("value", Arrow::Utf8View), &values);
        let table = database.table("t").unwrap();
        assert_eq!(read_sorted(&table).unwrap(), rows);
        assert_eq!(version(folder.path()), expected);
        std::fs::metadata(table.scanned(0).unwrap()[0].segment.path()).unwrap().len()
    });
    assert!(after * 2 < before, "{after} of {before} bytes");
}
