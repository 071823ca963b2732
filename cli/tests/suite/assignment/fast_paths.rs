//! The parsers of text files give the value of the assignment cast for every text that the cast accepts.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, StringViewArray};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use stoa_files::Column;
use stoa_files::internal::assign_texts;
use stoa_plan::DataType;
use stoa_sql::internal::CastRules;
use stoa_sql::{Dialect, Zone};

const NUMBERS: [&str; 8] = ["0", "-12", "127", "1.005", "-.5", "16777217.5", "9223372036854775807", "1e3"];
const TIMES: [&str; 8] = [
    "2024-02-29",
    "20240229",
    "2024-03-10 02:30:00",
    "1969-12-31T23:59:59.9999995",
    "2020-01-02 03:04:05+02:00",
    "2020-01-02 03:04-05",
    "2020-01-02 11:04:05 PM",
    "2020-01-02T03:04:05Z",
];
const CLOCKS: [&str; 5] = ["10:20", "23:59:59.5", "102030", "1:30 PM", "10:20:30+02"];

/// Inserts, replaces or removes up to two characters.
fn mutated(text: &str, random: &mut StdRng) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..random.random_range(0..3) {
        let at = random.random_range(0..=bytes.len());
        let end = bytes.len().min(at + random.random_range(0..2));
        bytes.splice(at..end, b"0012569.:-+ e".choose(random).copied().filter(|_| random.random_bool(0.8)));
    }
    String::from_utf8(bytes).unwrap()
}

#[test]
fn parsers_agree_with_the_cast() {
    use DataType as T;
    let numbers = [T::Bool, T::Int8, T::Int64, T::UInt64, T::Float32, T::Float64, T::Decimal { precision: 12, scale: 2 }];
    let types =
        numbers.map(|ty| (ty, &NUMBERS[..])).into_iter().chain([T::Date, T::Timestamp, T::Instant].map(|ty| (ty, &TIMES[..])));
    let dialects = [Dialect::Stoa, Dialect::mysql(""), Dialect::mysql("").with_variables(|_| true)];
    let (mut random, mut problems) = (StdRng::seed_from_u64(1), vec![]);
    for ((ty, seeds), dialect) in types.chain([(T::Time, &CLOCKS[..])]).flat_map(|ty| dialects.map(|dialect| (ty, dialect))) {
        let rules = CastRules { dialect: dialect.casts(), zone: Zone::parse("America/New_York").unwrap() };
        let column =
            Column { name: "v".into(), ty: ty.to_arrow(), nullable: true, max_length: None, sql_type: ty.name(), default: None };
        let cast = |texts: &[String]| {
            let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
            rules.assign_array(&texts, T::Utf8, ty, ("v", "")).ok()
        };
        let mut texts = Vec::from_iter((0..400).map(|_| mutated(seeds.choose(&mut random).unwrap(), &mut random)));
        texts.retain(|text| cast(std::slice::from_ref(text)).is_some());
        assert!(texts.len() > 10, "{ty:?}");
        // One batch has both parsed and declined texts.
        let parsed = assign_texts(&Vec::from_iter(texts.iter().map(|text| Some(text.as_bytes()))), &column, rules, None).unwrap();
        let cast = cast(&texts).unwrap();
        let differs = |(row, _): &(usize, &String)| parsed.slice(*row, 1).to_data() != cast.slice(*row, 1).to_data();
        problems.extend(texts.iter().enumerate().filter(differs).map(|(_, text)| format!("'{text}' as {ty:?} in {dialect:?}")));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
