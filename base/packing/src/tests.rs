//! Columns come back as they were, in few bytes; damaged chunks are refused or are valid columns.

use arrow::array::{
    Array, BooleanArray, Decimal128Array, DictionaryArray, Float64Array, Int64Array, IntervalMonthDayNanoArray, NullArray,
    StringViewArray, StructArray, UInt32Array, UInt64Array,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};

use super::*;

fn batch(columns: Vec<ArrayRef>) -> RecordBatch {
    RecordBatch::try_new(schema(&columns, None), columns).unwrap()
}

/// The bytes of the chunk.
fn round_trip(batches: &[RecordBatch]) -> usize {
    let chunk = pack(batches, 0).unwrap();
    let bytes = chunk.len();
    let back = unpack(chunk).unwrap();
    back.iter().flat_map(RecordBatch::columns).for_each(|column| column.to_data().validate_full().unwrap());
    assert_eq!(back, batches);
    bytes
}

/// Columns of every form, with NULLs.
fn columns(rows: u32) -> RecordBatch {
    let numbers: Int64Array = (0..rows).map(|row| (row % 7 > 0).then_some(i64::from(row % 20).pow(14) - 100)).collect();
    let texts: StringViewArray =
        (0..rows).map(|row| (row % 9 > 0).then(|| ["a", "ß", "€"][row as usize % 3].repeat(row as usize % 17))).collect();
    let codes: UInt32Array = (0..rows).map(|row| (row % 5 > 0).then_some(row % 3)).collect();
    let entries = StringViewArray::from(vec![Some("an entry that is long"), None, Some("größer")]);
    let mut all: Vec<ArrayRef> = vec![
        Arc::new(NullArray::new(rows as usize)),
        Arc::new((0..rows).map(|row| (row % 11 > 0).then_some(row % 3 == 0)).collect::<BooleanArray>()),
        Arc::new(DictionaryArray::new(codes, Arc::new(entries))),
        cast(&texts, &DataType::Binary).unwrap(),
        Arc::new(texts),
    ];
    let times = DataType::Timestamp(TimeUnit::Microsecond, None);
    let types =
        [DataType::Int8, DataType::UInt16, DataType::Int32, DataType::UInt64, DataType::Float32, DataType::Float64, times];
    let decimals = [DataType::Decimal64(18, 2), DataType::Decimal128(38, 2)];
    all.extend(types.iter().chain(&decimals).map(|ty| cast(&numbers, ty).unwrap()));
    batch(all)
}

/// A list, a map and a vector around a struct of all other forms.
fn nested(rows: u32) -> RecordBatch {
    let structs: ArrayRef = Arc::new(StructArray::from(columns(2 * rows).project(&[0, 1, 3, 4, 7]).unwrap()));
    let keys: ArrayRef = Arc::new(UInt32Array::from_iter_values(0..2 * rows));
    let entries: ArrayRef = Arc::new(StructArray::try_from(vec![("key", keys), ("value", structs)]).unwrap());
    let field = Arc::new(Field::new("item", entries.data_type().clone(), false).with_metadata([("a".into(), "b".into())].into()));
    let parts = stoa_nested::Parts {
        offsets: stoa_nested::offsets_of((0..rows as usize).map(|row| row % 4)).ok(),
        children: vec![entries],
        nulls: Some((0..rows).map(|row| row % 5 > 0).collect()),
    };
    let types = [DataType::List(field.clone()), DataType::Map(field.clone(), false), DataType::FixedSizeList(field, 2)];
    batch(types.map(|ty| parts.clone().assemble(&ty).unwrap()).into())
}

#[test]
fn nested_slices_send_only_their_own_elements() {
    for (start, rows) in [(0, 0), (3, 61), (999, 1)] {
        assert!(round_trip(&[nested(1000).slice(start, rows)]) < 1000 + 400 * rows);
    }
}

#[test]
fn slices_of_all_types_come_back() {
    let all = columns(5000);
    let slices = [(0, 0), (0, 1), (1, 1), (3, 61), (64, 64), (901, 4099)].map(|(start, rows)| all.slice(start, rows));
    slices.chunks(1).for_each(|slice| assert!(round_trip(slice) < 300 + 100 * slice[0].num_rows()));
    round_trip(&slices);
    round_trip(&[all.project(&[]).unwrap(), all.project(&[2, 1]).unwrap(), all]);
}

#[test]
fn numbers_take_the_bytes_of_their_range() {
    for least in [i64::MIN, -1, 0, i64::MAX - (1 << 32)] {
        for (range, width) in [(0, 0), (255, 1), (256, 2), (65_535, 2), (65_536, 4), ((1 << 32) - 1, 4), (1 << 32, 8)] {
            let values = (0..1000).map(|row| least + row % 2 * range);
            let wide = Decimal128Array::from_iter_values(values.clone().map(|value| i128::from(value) + (1 << 100)));
            for column in [Arc::new(Int64Array::from_iter_values(values)) as ArrayRef, Arc::new(wide)] {
                assert_eq!(round_trip(&[batch(vec![column])]) / 1000, width, "{range} above {least}");
            }
        }
    }
}

#[test]
fn the_ends_of_types_come_back() {
    round_trip(&[batch(vec![
        Arc::new(Int64Array::from(vec![i64::MIN, i64::MAX])),
        Arc::new(UInt64Array::from(vec![0, u64::MAX])),
        Arc::new(Decimal128Array::from(vec![1 - 10i128.pow(38), 10i128.pow(38) - 1])),
        Arc::new(Decimal128Array::from(vec![-1, u64::MAX as i128 - 1])),
        Arc::new(Float64Array::from(vec![-0.0, f64::NAN])),
    ])]);
}

#[test]
fn empty_strings_take_a_byte() {
    let strings =
        StringViewArray::from_iter_values((0..1000).map(|row| if row == 7 { "the only one that is there" } else { "" }));
    assert_eq!(round_trip(&[batch(vec![Arc::new(strings)])]) / 100, 10);
}

#[test]
fn other_types_and_large_chunks_are_declined() {
    assert_eq!(pack(&[batch(vec![Arc::new(IntervalMonthDayNanoArray::new_null(1))])], 0), None);
    let zeros = batch(vec![Arc::new(Int64Array::from_value(0, MOST_UNPACKED / 64))]);
    assert!(pack(&vec![zeros.clone(); 8], 0).is_some());
    assert_eq!(pack(&vec![zeros; 9], 0), None);
}

#[test]
fn the_format_stays() {
    let strings = StringViewArray::from(vec![Some("ab"), None, Some("c")]);
    let rows = batch(vec![Arc::new(Int64Array::from(vec![1000, 1001, 1255])), Arc::new(strings)]);
    let header = b"Stp1\x49\0\0\0\x03\0\0\0\x02\0\0\0";
    let chunk = [&header[..], b"\x05\0\x01\xe8\x03\0\0\0\0\0\0\0\x01\xff", b"\x0f\x01\x05\x01\0\0\0\0\x02\0\x01abc"].concat();
    assert_eq!(pack(std::slice::from_ref(&rows), 0).unwrap(), chunk);
    assert_eq!(unpack(chunk).unwrap(), [rows]);
}

#[test]
fn a_string_that_ends_within_a_character_is_refused() {
    let mut chunk = pack(&[batch(vec![Arc::new(StringViewArray::from(vec!["€", "ab"]))])], 0).unwrap();
    let lengths = chunk.len() - 7;
    chunk.swap(lengths, lengths + 1);
    assert_eq!(unpack(chunk), None);
}

#[test]
fn damaged_chunks_are_refused_or_valid() {
    let chunk = pack(&[columns(20), columns(3), nested(3)], 0).unwrap();
    for at in 0..chunk.len() {
        assert_eq!(unpack(chunk[..at].to_vec()), None, "cut at {at}");
        for bit in 0..8 {
            let mut changed = chunk.clone();
            changed[at] ^= 1 << bit;
            let batches = unpack(changed).unwrap_or_default();
            batches.iter().flat_map(RecordBatch::columns).for_each(|column| column.to_data().validate_full().unwrap());
        }
    }
}
