//! For every pair of comparable types, constants at and next to each stored bound select the same rows from a table, a Parquet file and
//! Hive partitions as when the condition is evaluated in the select list. `PROPTEST_RNG_SEED` selects the bounds and the operators.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};
use stoa_columnstore::BLOCK_ROWS;
use stoa_kernels::hash::shard_hash;

use crate::parquet_pushdown::Fixture;

/// Each value fills two pages, half a row group, one block and one Hive partition.
const VALUES: usize = 4;
const FILE_ROWS: usize = 200;
/// `$c` is a constant of the type `$t`, and `$d` is another.
const FORMS: [&str; 12] = [
    "x = $c",
    "x <> $c",
    "x < $c",
    "x <= $c",
    "x > $c",
    "$c <= x",
    "x > (SELECT $c)",
    "x IN ($c, $d)",
    "x IN (SELECT $c UNION ALL SELECT $d)",
    "x BETWEEN $c AND $d",
    "x < $c OR x = $d",
    "TRY_CAST(x AS $t) = $c",
];

struct Trial {
    fixture: Fixture,
    seed: u64,
    draws: u64,
    /// One constant in so many is tried.
    step: usize,
    /// The copies of the table `v`, and how many times each has a row.
    sources: Vec<(String, usize)>,
}

impl Trial {
    fn new() -> Trial {
        let (fixture, seed) = (Fixture::new(), std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap()));
        fixture.run("SET native_types = ON; SET TIME ZONE 'America/New_York'");
        Trial { fixture, seed, draws: 0, step: 1, sources: vec![] }
    }

    fn below(&mut self, end: usize) -> usize {
        self.draws += 1;
        shard_hash(shard_hash(self.seed) ^ self.draws) as usize % end
    }

    /// Stores some of the candidates that fit a type as `x`. Each has its own bit in `w`.
    fn store(&mut self, ty: &DataType, candidates: &[&str]) {
        let mut values = candidates.to_vec();
        values.retain(|value| cast(&StringArray::from(vec![*value]), ty).unwrap().is_valid(0));
        while values.len() > VALUES {
            values.remove(self.below(values.len()));
        }
        let rows = || (0..VALUES * FILE_ROWS).map(|row| row / FILE_ROWS);
        let x = cast(&StringArray::from_iter_values(rows().map(|at| values[at])), ty).unwrap();
        self.fixture.write(vec![("w", Arc::new(Int64Array::from_iter_values(rows().map(|at| 1 << at)))), ("x", x)]);
        self.fixture.run(&format!(
            "DROP TABLE IF EXISTS v, t; CREATE TABLE v AS SELECT w, first(x) AS x FROM $f GROUP BY w;
             CREATE TABLE t AS SELECT w, x FROM v, range({BLOCK_ROWS}) ORDER BY w; OPTIMIZE TABLE t"
        ));
        self.sources = vec![("$f".into(), FILE_ROWS), ("t".into(), BLOCK_ROWS)];
        if matches!(ty, DataType::Int64 | DataType::Date32 | DataType::Utf8) {
            let folder = self.fixture.path.replace("f.parquet", &ty.to_string());
            self.fixture.run(&format!("COPY v TO '{folder}' (FORMAT parquet, PARTITION_BY (x))"));
            self.sources.push((format!("'{folder}'"), 1));
        }
    }

    /// An expression of each stored value, as text.
    fn bounds(&self, expression: &str) -> Vec<String> {
        let all = self.fixture.run(&format!("SELECT string_agg(({expression})::TEXT, '|' ORDER BY w) FROM v"));
        all.split('|').map(str::to_owned).collect()
    }

    fn compare(&mut self, ty: &str, constants: impl Iterator<Item = String>) {
        let constants: Vec<String> = constants.map(|constant| format!("TRY_CAST({constant} AS {ty})")).collect();
        for constant in constants.iter().skip(self.below(self.step)).step_by(self.step) {
            let (form, other) = (FORMS[self.below(FORMS.len())], &constants[self.below(constants.len())]);
            let (condition, fixture) = (form.replace("$c", constant).replace("$d", other).replace("$t", ty), &self.fixture);
            let passing = fixture.run(&format!("SELECT CASE WHEN {condition} THEN w ELSE 0 END FROM v"));
            let expected: usize = passing.split(' ').map(|bit| bit.parse::<usize>().unwrap()).sum();
            for (from, copies) in &self.sources {
                let sql = format!("SELECT coalesce(sum(w), 0) FROM {from} WHERE {condition}");
                let stored = || fixture.run("SELECT typeof(x), x::TEXT FROM v ORDER BY w");
                assert_eq!(fixture.run(&sql), (expected * copies).to_string(), "seed {}: {sql} on {}", self.seed, stored());
            }
        }
    }
}

#[test]
fn numbers_near_some_bounds() {
    numbers(Trial { step: 7, ..Trial::new() });
}

#[test]
#[ignore = "full tier"]
fn numbers_near_all_bounds() {
    numbers(Trial::new());
}

fn numbers(mut trial: Trial) {
    let candidates = "-9223372036854775808 -2147483648 -128 -1.005 -1 -0.0 0 0.095 0.1 1 1.005 2.5 127 255 32767 16777217 4294967295 \
                      9007199254740993 9223372036854775807 18446744073709551615 inf NaN";
    // With the distance between neighbouring values.
    let exact = [
        (DataType::Int8, "TINYINT", "1"),
        (DataType::Int16, "SMALLINT", "1"),
        (DataType::Int32, "INT", "1"),
        (DataType::Int64, "BIGINT", "1"),
        (DataType::UInt8, "TINYINT UNSIGNED", "1"),
        (DataType::UInt16, "SMALLINT UNSIGNED", "1"),
        (DataType::UInt32, "INT UNSIGNED", "1"),
        (DataType::UInt64, "BIGINT UNSIGNED", "1"),
        (DataType::Decimal128(9, 2), "DECIMAL(9,2)", "0.01"),
        (DataType::Decimal128(18, 3), "DECIMAL(18,3)", "0.001"),
        (DataType::Decimal128(38, 12), "DECIMAL(38,12)", "0.000000000001"),
    ];
    for stored in exact.iter().map(|(ty, ..)| ty).chain(&[DataType::Float32, DataType::Float64]) {
        trial.store(stored, &candidates.split(' ').collect::<Vec<_>>());
        let bounds = trial.bounds("x");
        for (_, ty, step) in &exact {
            let around = |bound| [-1, 0, 1].map(|steps| format!("TRY_CAST('{bound}' AS DECIMAL(36,12)) + {steps} * {step}"));
            trial.compare(ty, bounds.iter().flat_map(around));
        }
        let doubles: Vec<f64> = trial.bounds("x::DOUBLE").iter().map(|bound| bound.parse().unwrap()).collect();
        let singles = doubles.iter().map(|x| *x as f32);
        trial.compare("DOUBLE", doubles.iter().flat_map(|x| [x.next_down(), *x, x.next_up()]).map(|x| format!("'{x:e}'")));
        trial.compare("FLOAT", singles.flat_map(|x| [x.next_down(), x, x.next_up()]).map(|x| format!("'{x:e}'")));
    }
}

#[test]
fn dates_and_timestamps() {
    let candidates = [
        "1969-12-31T23:59:59.9999995",
        "1970-01-01T00:00:00",
        "2024-03-10T02:30:00",
        "2024-03-10T07:00:00",
        "2024-11-03T01:30:00.0010005",
        "2024-11-03T05:30:00",
        "2024-11-03T06:10:00",
    ];
    let timestamps = [TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond]
        .map(|unit| [None, Some("+00:00".into())].map(|zone| DataType::Timestamp(unit, zone)));
    let mut trial = Trial::new();
    for stored in timestamps.as_flattened().iter().chain(&[DataType::Date32]) {
        trial.store(stored, &candidates);
        for (ty, unit) in [("DATE", "day"), ("TIMESTAMP", "microsecond"), ("TIMESTAMPTZ", "microsecond")] {
            let around = |bound| [-1, 0, 1].map(|steps| format!("{ty} '{bound}' + INTERVAL '{steps} {unit}'"));
            trial.compare(ty, trial.bounds(&format!("x::{ty}")).into_iter().flat_map(around));
        }
    }
}

#[test]
fn strings_times_and_booleans() {
    // Parquet truncates bounds to 64 bytes, and zone maps compare eight.
    let long = ["a", "b", "é"].map(|end| "m".repeat(63) + end + end);
    let strings = ["A", "a", "a ", "abcdefgh", "abcdefghi", "abcdefghj", &long[0], &long[1], &long[2], "é"];
    let times = ["00:00:00", "00:00:00.000001", "11:59:59.999999", "12:00:00", "12:00:00.000001", "23:59:59.999999"];
    let mut trial = Trial::new();
    for (stored, ty, values) in [
        (DataType::Utf8, "TEXT", &strings[..]),
        (DataType::Binary, "BLOB", &strings),
        (DataType::Time64(TimeUnit::Microsecond), "TIME", &times),
        (DataType::Boolean, "BOOL", &["false", "false", "false", "true", "true"]),
    ] {
        trial.store(&stored, values);
        for _ in 0..4 {
            trial.compare(ty, values.iter().map(|value| format!("'{value}'")));
        }
    }
}
