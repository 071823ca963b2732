//! The frozen bytes, the order of keys, and round trips.

use proptest::collection::vec;
use proptest::prelude::*;
use stoa_plan::{Literal, Value};

use super::*;

fn column(ty: DataType, values: &[Value]) -> ArrayRef {
    let rows: Vec<ArrayRef> =
        values.iter().map(|value| crate::array_of(&Literal { ty, value: value.clone() }).unwrap()).collect();
    arrow::compute::concat(&rows.iter().map(|row| &**row).collect::<Vec<_>>()).unwrap()
}

fn key(element: DataType, elements: &[Value]) -> Vec<u8> {
    let ty = DataType::list(element);
    encode(&column(ty, &[Value::List(elements.to_vec())]), ty).unwrap().value(0).to_vec()
}

#[test]
fn the_format_is_frozen() {
    let integers = [0, 221, 222, 256, -1, -257].map(Value::Int);
    assert_eq!(key(DataType::Int32, &integers), [1, 0x11, 0xee, 0xef, 222, 0xf0, 1, 0, 0x10, 0xff, 0x0f, 0xfe, 0xff, 0]);
    assert_eq!(key(DataType::Utf8, &[Value::Str("a\0".into()), Value::Null]), [1, 1, b'b', 1, 0, 0xff, 0]);
    assert_eq!(key(DataType::Binary, &[Value::Bytes(vec![0, 7])]), [1, 1, 0, 0xff, 7, 0, 0, 0]);
    assert_eq!(key(DataType::Float32, &[-0.0, -f64::NAN].map(Value::Float)), [1, 1, 0x80, 0, 0, 0, 1, 0xff, 0xc0, 0, 0, 0]);
    assert_eq!(key(DataType::Interval, &[Value::Interval { months: 1, days: -30, nanos: 2 }]), [1, 0x13, 0]);
}

/// `Err` is NULL, which sorts last.
type Element = std::result::Result<(Vec<u8>, String, i128), ()>;

fn list_type() -> DataType {
    let types = [("b", DataType::Binary), ("t", DataType::Utf8), ("n", DataType::Decimal { precision: 38, scale: 0 })];
    DataType::list(DataType::structure(types.map(|(name, ty)| (name.to_owned(), ty)).into()).unwrap())
}

fn element() -> impl Strategy<Value = Element> {
    let number = (any::<i128>(), 2..128).prop_map(|(number, shift)| number >> shift);
    prop::result::maybe_ok_weighted(0.9, (vec(prop_oneof![Just(0), Just(255)], 0..3), "(x{12})?[\\x00é]?", number), Just(()))
}

proptest! {
    #[test]
    fn keys_keep_order_and_values(lists in vec(vec(element(), 0..3), 1..40)) {
        let fields = |(bytes, text, number)| Value::Struct(vec![Value::Bytes(bytes), Value::Str(text), Value::Decimal(number)]);
        let value = |list: &Vec<Element>| Value::List(list.iter().map(|own| own.clone().map_or(Value::Null, fields)).collect());
        let array = column(list_type(), &lists.iter().map(value).collect::<Vec<_>>()).slice(1, lists.len() - 1);
        let keys = encode(&array, list_type()).unwrap();
        for (a, key_a) in lists[1..].iter().zip(&keys) {
            for (b, key_b) in lists[1..].iter().zip(&keys) {
                prop_assert_eq!(a.cmp(b), key_a.cmp(&key_b));
            }
        }
        prop_assert_eq!(&decode(&keys, list_type()).unwrap(), &array);
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in vec(prop_oneof![0..2u8, any::<u8>()], 0..20)) {
        for ty in [list_type(), DataType::Vector(1), DataType::map(DataType::Bool, DataType::Interval).unwrap()] {
            if let Ok(array) = decode(&BinaryArray::from(vec![&bytes[..]]), ty) {
                array.to_data().validate_full().unwrap();
            }
        }
    }
}
