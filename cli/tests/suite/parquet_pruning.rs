//! Pruning never changes a result. Each WHERE clause is compared with an aggregate FILTER, for which every row is read.

mod type_pairs;

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};

use crate::parquet_pushdown::Fixture;

const NUMBERS: [&str; 8] = ["-2.5", "-1.005", "-0.1", "-0.0", "0.1", "1.005", "2.5", "300"];

/// Writes a column `x` with one page per value, and four pages per row group.
fn write(fixture: &Fixture, values: &[&str], ty: &DataType) {
    let strings = StringArray::from_iter_values((0..values.len() * 100).map(|row| values[row / 100]));
    fixture.write(vec![("x", cast(&strings, ty).unwrap())]);
}

fn assert_exact(fixture: &Fixture, from: &str, conditions: &[String]) {
    let counts: Vec<_> = conditions.iter().map(|condition| format!("count(*) FILTER (WHERE {condition})")).collect();
    // The unfiltered count keeps the optimizer from moving the conditions into the scan.
    let expected = fixture.run(&format!("SELECT {}, count(*) FROM {from}", counts.join(", ")));
    for (condition, expected) in conditions.iter().zip(expected.split(' ')) {
        let found = fixture.run(&format!("SELECT count(*) FROM {from} WHERE {condition}"));
        assert_eq!(found, expected, "{condition} on {}", fixture.run(&format!("SELECT typeof(x) FROM {from} LIMIT 1")));
    }
}

fn assert_comparisons(fixture: &Fixture, from: &str, operand: &str, constants: &[&str]) {
    let mut conditions = vec![format!("{operand} IS NULL")];
    for (constant, next) in constants.iter().zip(constants.iter().cycle().skip(1)) {
        conditions.extend(["=", "<", "<=", ">", ">="].map(|op| format!("{operand} {op} {constant}")));
        conditions.extend([
            format!("(SELECT {constant}) < {operand}"),
            format!("{operand} IN ({next}, {constant})"),
            format!("{operand} IN (SELECT {next} UNION ALL SELECT {constant})"),
            format!("{operand} BETWEEN {constant} AND {next}"),
        ]);
    }
    assert_exact(fixture, from, &conditions);
}

#[test]
fn fractions_are_compared_without_rounding() {
    let fixture = Fixture::new();
    let decimals = [(9, 2), (15, 3), (38, 1)].map(|(precision, scale)| DataType::Decimal128(precision, scale));
    for ty in decimals.into_iter().chain([DataType::Float32, DataType::Float64]) {
        write(&fixture, &NUMBERS, &ty);
        let constants = ["-2.5001", "-2.4999", "0", "0.095", "0.100", "0.1e0", "0.1::REAL", "0.1001", "299.9999", "99999999999"];
        assert_comparisons(&fixture, "$f", "x", &constants);
    }
}

#[test]
fn integers_are_compared_with_all_numeric_types() {
    let fixture = Fixture::new();
    let values = ["-128", "0", "1", "127", "4294967295", "9007199254740993", "18446744073709551615"];
    for ty in [DataType::Int8, DataType::UInt32, DataType::Int64, DataType::UInt64] {
        write(&fixture, &values, &ty);
        assert_comparisons(&fixture, "$f", "x", &["-127.6", "-1", "0.4", "126.5", values[4], "9007199254740992e0", values[6]]);
    }
}

#[test]
fn bounds_are_cast_as_rows_are() {
    let fixture = Fixture::new();
    for ty in [DataType::Float32, DataType::Float64, DataType::Decimal128(9, 3), DataType::Decimal128(38, 25)] {
        write(&fixture, &NUMBERS, &ty);
        for target in ["DECIMAL(9,2)", "INT", "REAL", "DOUBLE"] {
            let constants = ["-1.005", "0.1", "2.5"].map(|number| format!("CAST({number} AS {target})"));
            assert_comparisons(&fixture, "$f", &format!("x::{target}"), &constants.each_ref().map(String::as_str));
        }
        assert_comparisons(&fixture, "$f", "TRY_CAST(x AS DECIMAL(3,2))", &["1.01", "2.499"]);
    }
}

#[test]
fn bounds_do_not_cover_nan() {
    let fixture = Fixture::new();
    for values in [["1", "NaN", "2"], ["-inf", "-0.0", "inf"], ["NaN"; 3]] {
        write(&fixture, &values, &DataType::Float64);
        for operand in ["x", "TRY_CAST(x AS INT)", "TRY_CAST(x AS INT)::BIGINT"] {
            assert_comparisons(&fixture, "$f", operand, &["0", "2", "'inf'::DOUBLE", "'NaN'::DOUBLE"]);
        }
    }
}

#[test]
fn dates_and_timestamps_are_compared_in_any_unit() {
    let fixture = Fixture::new();
    let values = ["1969-12-31T23:59:59.9999995", "2024-01-01T00:00:00", "2024-01-01T00:00:00.0010005", "2024-01-02T00:00:00"];
    let constants = [
        "DATE '1970-01-01'",
        "TIMESTAMP '2024-01-01 00:00:00.000001'",
        "TIMESTAMP '2024-01-01 00:00:00.001'",
        "TIMESTAMPTZ '2024-01-02 00:00:00+00'",
    ];
    fixture.run("SET TIME ZONE 'Asia/Tokyo'; SET native_types = ON");
    let timestamps = [TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond]
        .map(|unit| [None, Some("+00:00".into())].map(|zone| DataType::Timestamp(unit, zone)));
    for ty in timestamps.as_flattened().iter().chain(&[DataType::Date32, DataType::Date64]) {
        write(&fixture, &values, ty);
        assert_comparisons(&fixture, "$f", "x", &constants);
    }
}

#[test]
fn byte_order_does_not_prune_other_orders() {
    let fixture = Fixture::new();
    write(&fixture, &["10", "9", "B", "Z", "a", "b ", "Ä"], &DataType::Utf8);
    for operand in ["x", "(x COLLATE utf8mb4_general_ci)"] {
        assert_comparisons(&fixture, "$f", operand, &["'A'", "'a'", "'b'", "'z'"]);
    }
    assert_comparisons(&fixture, "$f", "TRY_CAST(x AS INT)", &["9", "10"]);
}

#[test]
fn hive_partitions_and_files_of_different_types_are_pruned_exactly() {
    let fixture = Fixture::new();
    let folder = fixture.path.replace("f.parquet", "");
    for (key, value) in [(1, "1"), (2, "1.5"), (3, "1.55")] {
        std::fs::create_dir(format!("{folder}k={key}")).unwrap();
        fixture.run(&format!("COPY (SELECT {value} AS x) TO '{folder}k={key}/f.parquet'"));
    }
    for operand in ["x", "k", "k::DECIMAL(5,1)"] {
        assert_comparisons(&fixture, &format!("'{folder}*/f.parquet'"), operand, &["0.999", "1.5", "1.549", "2", "2.001"]);
    }
}

#[test]
fn rows_and_statistics_come_from_the_same_column() {
    let fixture = Fixture::new();
    let column = |value: i64| Arc::new(Int64Array::from(vec![value])) as ArrayRef;
    fixture.write(vec![(" x", column(1)), ("x", column(2))]);
    assert_eq!(fixture.run("SELECT * FROM $f WHERE x = 2"), "1 2");
}

#[test]
fn constants_of_other_types_still_prune() {
    let fixture = Fixture::new();
    write(&fixture, &NUMBERS, &DataType::Decimal128(15, 3));
    for (condition, rows) in [
        ("x > 0.0995", 400),
        ("x >= 0.1001", 300),
        ("x < -2", 100),
        ("x < 0.1e0", 400),
        ("x BETWEEN 0.0999 AND 1.0049", 100),
        ("x IN (300, 0.1001, -2.5)", 200),
        ("x::DECIMAL(9,2) = 1.01", 100),
        ("TRY_CAST(x AS INT) = 2", 100),
        ("x::INT IS NULL", 0),
        ("x <> 300", 700),
        ("x::DOUBLE > 3", 100),
        ("x < -2 OR (x > 2 AND x < 3)", 200),
    ] {
        fixture.assert_plan(&format!("SELECT count(*) FROM $f WHERE {condition}"), &format!("rows read={rows}"));
    }
}

#[test]
fn the_predicates_of_tables_prune_files() {
    let fixture = Fixture::new();
    for (ty, condition) in [
        (DataType::Date32, "year(x) = 2024"),
        (DataType::Utf8, "x LIKE '2024%'"),
        (DataType::Utf8, "x > '2024-06-01'"),
        (DataType::Timestamp(TimeUnit::Nanosecond, None), "x::DATE = '2024-06-01'"),
        (DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())), "x < '2024-01-01'"),
    ] {
        write(&fixture, &["2023-12-31", "2024-06-01", "2025-01-01"], &ty);
        assert_exact(&fixture, "$f", &[condition.to_owned()]);
        fixture.assert_plan(&format!("SELECT count(*) FROM $f WHERE {condition}"), "rows read=100");
    }
}
