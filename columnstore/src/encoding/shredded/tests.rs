//! Seeded random documents read back byte for byte, and slots agree with the scanner.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use arrow::datatypes::DataType;
use rand::prelude::*;
use stoa_json::{Kind, Value};

use super::*;
use crate::encoding::loading_tests::lazy;
use crate::encoding::{EncodedColumn, encode};

const KEYS: [&str; 10] = ["a", "b", "c", "d", "e", "", "é", "x,y", r"\u0061", r"q\\"];
const ODD: &str = r#"null -0 -0.0 0.00 1e5 2E-3 9223372036854775807 -9223372036854775808 18446744073709551616 9007199254740993
    0.0000000000000000000001 0.10000000000000000 0.00018446744073709551615 "" "null" "\u00E9" "\ud83d" "a/\/" [] {} [1,{"a":"}"}]
    "2024-02-30T00:00:00" "2024-01-01T00:00:00." "0001-01-01T00:00:00.1234567Z" "9999-12-31T23:59:59+01:00""#;

fn pick<'a>(rng: &mut StdRng, items: &[&'a str]) -> &'a str {
    items.choose(rng).unwrap()
}

fn value(rng: &mut StdRng, kind: usize, noise: f64, depth: usize) -> String {
    match if rng.random_bool(noise) { rng.random_range(0..12) } else { kind % 7 } {
        0 => (rng.random::<i64>() >> rng.random_range(0..64)).to_string(),
        1 => format!("{:.*}", rng.random_range(0..5), rng.random_range(-50.0..5e3)),
        2 => (rng.random::<f64>() * 10f64.powi(rng.random_range(-6..19))).to_string(),
        3 => rng.random::<bool>().to_string(),
        4 => {
            let parts = ["x", "a longer text", "é", r"\n", r#"\""#, r"\/", r"\u00e9", r"\ud83d\ude00", r"\u003c", r"\u0001"];
            format!("\"{}{}\"", pick(rng, &parts), pick(rng, &parts[..3]))
        }
        5 => {
            let (year, second) = (rng.random_range(1..10_000), rng.random_range(0..60));
            let (fraction, zone) = (pick(rng, &["", ".5", ".120", ".000001"]), pick(rng, &["", "Z", "+00:00"]));
            format!("\"{year:04}-02-28{}23:07:{second:02}{fraction}{zone}\"", pick(rng, &["T", " "]))
        }
        6 if depth < 3 => object(rng, kind / 7, noise, depth + 1),
        _ => ODD.split_whitespace().choose(rng).unwrap().to_owned(),
    }
}

fn object(rng: &mut StdRng, shape: usize, noise: f64, depth: usize) -> String {
    let mut members = vec![];
    for (at, usual) in KEYS.into_iter().enumerate().take(7) {
        if rng.random_bool((noise * at as f64).min(0.9)) {
            continue;
        }
        let (key, space) = if rng.random_bool(noise) { (pick(rng, &KEYS), pick(rng, &["", " ", "\n\t"])) } else { (usual, "") };
        members.push(format!("{space}\"{key}\"{space}:{space}{}{space}", value(rng, shape + at, noise, depth)));
    }
    format!("{{{}}}", members.join(","))
}

/// The children as a large segment has them: not opened until they are read.
fn store(documents: &StringViewArray) -> Option<Vec<Arc<EncodedColumn>>> {
    let open = |Child { values, .. }| Arc::new(lazy(&values, &encode(&values).unwrap(), usize::MAX).0);
    Some(shred(documents).unwrap()?.into_iter().map(open).collect())
}

fn strings(array: &ArrayRef) -> StringViewArray {
    arrow::compute::cast(array, &DataType::Utf8View).unwrap().as_string_view().clone()
}

fn at<'a>(document: Option<&'a str>, keys: &[String]) -> Option<Value<'a>> {
    keys.iter().try_fold(Value::of(document?), |value, key| value.member(key))
}

fn check(documents: &StringViewArray, children: &[Arc<EncodedColumn>], span: RowSpan<'_>) {
    let (rows, open) = (documents.len(), |child: usize| Ok(children[child].clone()));
    let selected = (0..span.count()).map(|at| span.first + span.selection.map_or(at, |rows| rows[at] as usize));
    let expected: StringViewArray = selected.map(|row| documents.is_valid(row).then(|| documents.value(row))).collect();
    let read = strings(&JsonDocuments::open(children, rows).unwrap().read(span).unwrap());
    assert_eq!(read.len(), expected.len());
    read.iter().zip(&expected).for_each(|(read, expected)| assert_eq!(read, expected));
    let schema = Schema::read(&children[SCHEMA_CHILD]).unwrap();
    for def in schema.slots.iter().take(20) {
        let slot = JsonSlot::open(def, rows, &open, None).unwrap();
        let (json, text, untyped) =
            (strings(&slot.json(span).unwrap()), strings(&slot.text(span).unwrap()), slot.untyped(span).unwrap());
        for (row, ((json, text), document)) in json.iter().zip(&text).zip(&expected).enumerate() {
            let value = at(document, &def.keys);
            assert_eq!(json, value.map(Value::text));
            let typed = value.filter(|value| value.kind() != Kind::Null && untyped.as_ref().is_none_or(|rows| rows.is_null(row)));
            assert_eq!(text, typed.map(|value| value.string().unwrap_or(value.text().into())).as_deref());
        }
    }
    for path in ["a", "b.a", "é.é", "x,y", "k77", "missing"] {
        let keys: Vec<String> = path.split('.').map(String::from).collect();
        let pruned = strings(&JsonDocuments::pruned(&schema, &keys, rows, &open).unwrap().read(span).unwrap());
        for (pruned, document) in pruned.iter().zip(&expected) {
            assert_eq!(at(pruned, &keys).map(Value::text), at(document, &keys).map(Value::text));
        }
    }
}

#[test]
fn random_documents_read_back_byte_for_byte() {
    for seed in 0..60 {
        println!("seed {seed}");
        let rng = &mut StdRng::seed_from_u64(seed as u64);
        let (rows, noise) = ([3, 70, 1024, 2500][seed % 4], [0.0, 0.01, 0.1, 0.15, 0.4][seed % 5]);
        let document = |row| (row == 0 || !rng.random_bool(noise)).then(|| value(rng, 7 * seed + 6, noise, 0));
        let documents: StringViewArray = (0..rows).map(document).collect();
        let Some(children) = store(&documents) else {
            assert_eq!(rows, 3);
            continue;
        };
        check(&documents, &children, RowSpan { first: 0, rows, selection: None });
        for share in [0.01, 0.8] {
            let first = rng.random_range(0..rows / 2);
            let selection: Vec<u32> = (0..(rows - first) as u32).filter(|_| rng.random_bool(share)).collect();
            check(&documents, &children, RowSpan { first, rows: rows - first, selection: Some(&selection) });
        }
    }
}

#[test]
fn many_distinct_keys_give_a_bounded_number_of_slots() {
    let document = |row: usize| {
        let members = (0..20).map(|at| format!(r#""k{}":1,"f{}":{row}"#, row * 20 + at, (row * 20 + at) % 700));
        format!(r#"{{{},"id":{row}}}"#, members.collect::<Vec<_>>().join(","))
    };
    let documents = StringViewArray::from_iter_values((0..5000).map(document));
    let children = store(&documents).unwrap();
    let slots = Schema::read(&children[SCHEMA_CHILD]).unwrap().slots;
    assert_eq!(slots.len(), schema::MAX_SLOTS);
    assert!(slots.iter().any(|slot| slot.keys == ["id"] && slot.ty == JsonType::Integer));
    check(&documents, &children, RowSpan { first: 0, rows: 5000, selection: None });
}

#[test]
fn malformed_text_is_preserved_or_not_shredded() {
    let valid = r#"{"a":1,"b":{"c":"é\n","d":[1,"]"]},"e":true}"#;
    for (at, _) in valid.char_indices() {
        let changed = ["\u{1}", "\"", "\\", "}", "é", ":"].map(|extra| format!("{}{extra}{}", &valid[..at], &valid[at..]));
        for text in changed.iter().map(String::as_str).chain([&valid[..at]]) {
            let documents = StringViewArray::from_iter_values([valid, text, valid]);
            let Some(children) = store(&documents) else { continue };
            let read = JsonDocuments::open(&children, 3).unwrap().read(RowSpan { first: 0, rows: 3, selection: None });
            assert_eq!(strings(&read.unwrap()), documents);
        }
    }
}
