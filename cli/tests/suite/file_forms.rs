//! Files in the forms that people, programs and machines save them in: read as they are meant, or refused with the cause.

use std::fs;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use parquet::arrow::ArrowWriter;

use crate::binary::fails;
use crate::place::Place;

/// `rows` lines of `usual`, with others in place of some.
fn lines(rows: usize, usual: &str, others: &[(usize, &str)]) -> String {
    let line = |row: usize| others.iter().find(|(at, _)| *at == row).map_or(usual, |(_, other)| other);
    (0..rows).map(|row| format!("{}\n", line(row))).collect()
}

#[test]
fn later_rows_change_the_types_of_a_file() {
    let place = Place::new();
    // Between the places that are looked at before all rows are read.
    let odd = [(71_000, "7,x,2024-01-31 10:00,1.5"), (85_000, "7,8,2024-01-31,12345678901234567.25")];
    place.file("x.csv", &format!("a,b,c,d\n{}", lines(100_000, "12,34,2024-01-31,5", &odd)));
    let sums = "SELECT sum(a) AS a, count(b) AS b, max(c) AS c, max(d) AS d FROM 'x.csv'";
    let expected = "a,b,c,d\n1199990,100000,2024-01-31 10:00:00,12345678901234567.25\n";
    assert_eq!(place.csv(sums), expected);
    assert_eq!(place.csv("CREATE TABLE t AS SELECT * FROM 'x.csv'; SELECT count(*) AS n FROM t WHERE b = 'x'"), "n\n1\n");
    assert_eq!(place.csv(&sums.replace("'x.csv'", "read_csv('x.csv', all_rows = true)")), expected);
    place.file("x.jsonl", &lines(100_000, r#"{"a":1,"n":12345}"#, &[(75_800, r#"{"a":2.5,"b":"new"}"#)]));
    let made = place.csv("CREATE TABLE u AS SELECT * FROM 'x.jsonl'; SELECT * FROM u WHERE b IS NOT NULL");
    assert_eq!(made, "a,n,b\n2.5,,new\n");
}

#[test]
fn columns_of_one_name_are_two() {
    let place = Place::new();
    let column = |value: i64| -> ArrayRef { std::sync::Arc::new(Int64Array::from(vec![value])) };
    let fields = ["a", "A", "a_1"].map(|name| Field::new(name, DataType::Int64, true));
    let batch = RecordBatch::try_new(Schema::new(fields.to_vec()).into(), [1, 2, 3].map(column).to_vec()).unwrap();
    let file = fs::File::create(place.folder.path().join("x.parquet")).unwrap();
    let mut writer = ArrowWriter::try_new(file, batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
    place.file("x.json", r#"{"a": 1, "A": 2, "a_1": 3}"#);
    place.file("x.csv", "a,A,a_1\n1,2,3\n");
    for file in ["x.parquet", "x.json", "x.csv"] {
        assert_eq!(place.csv(&format!("SELECT * FROM '{file}'")), "a,A_2,a_1\n1,2,3\n", "{file}");
    }
    // In other objects the same name is written otherwise.
    place.file("x.json", "{\"Id\": 1}\n{\"ID\": 2}\n");
    assert_eq!(place.csv("SELECT * FROM 'x.json'"), "Id\n1\n2\n");
}

#[test]
fn texts_are_read_as_they_are_meant() {
    let place = Place::new();
    for (name, text, rows) in [
        // Escapes, also in front of letters.
        ("x.csv", "0,\\\\\n1,\\,\n2,\\\"\n3,\\N\n4,\\\\\\N\n5,\\Na\n", "0,\\\n1,\",\"\n2,\"\"\"\"\n3,\n4,\\N\n5,Na\n"),
        ("x.csv", "n,path\n1,C:\\Users\\ann\n2,D:\\new\\\n", "1,C:\\Users\\ann\n2,D:\\new\\\n"),
        // Points between thousands, which the smaller numbers do not have.
        ("x.csv", "town;people\nBonn;1.250\nJena;310\nUlm;12.500\n", "Bonn,1250\nJena,310\nUlm,12500\n"),
        ("x.csv", "town,people\nBonn,\"1,250\"\nJena,310\n", "Bonn,1250\nJena,310\n"),
        ("x.csv", "town,km2\nBonn,141.063\nJena,114.765\n", "Bonn,141.063\nJena,114.765\n"),
        // Digits that a DOUBLE does not keep.
        (
            "x.csv",
            "a,b\n12345678901234567.89,0.30000000000000004\n0.1,1.5\n",
            "12345678901234567.89,0.30000000000000004\n0.10,1.5\n",
        ),
        ("x.csv", "change,code\n+5,+49\n-7,+1\n", "5,+49\n-7,+1\n"),
        // Codes of digits.
        ("x.csv", "phone,part\n555 123,12E4\n444 987,33E1\n", "555 123,12E4\n444 987,33E1\n"),
        ("x.csv", "item,amount\na,\" 1,234.50 \"\nb,\" -   \"\n", "a,1234.5\nb,\n"),
        // Names of groups of columns above the header.
        ("x.csv", "Details,Values,\nitem,stock,sold\nbolt,1250,310\nnut,7,8\n", "bolt,1250,310\nnut,7,8\n"),
        // What DOS and a loss of power leave at the end.
        ("x.csv", "a,b\n1,2\n\u{1a}", "1,2\n"),
        ("x.csv", "a,b\n1,2\n\0\0\0\0", "1,2\n"),
        (
            "x.log",
            "10:00:01,123 INFO started\n10:00:02,001 ERROR no a, b\n\"x\" y\n",
            "\"10:00:01,123 INFO started\"\n\"10:00:02,001 ERROR no a, b\"\n\"\"\"x\"\" y\"\n",
        ),
    ] {
        place.file(name, text);
        let found = place.csv(&format!("SELECT * FROM '{name}'"));
        assert_eq!(found.split_once('\n').unwrap().1, rows, "{text}");
    }
}

#[test]
fn what_may_mean_another_thing_is_asked() {
    let place = Place::new();
    place.file("x.csv", "a;b\nx;1.234\ny;2.345\n");
    fails(
        &place.run("SELECT * FROM 'x.csv'"),
        "'1.234' is ambiguous (decimal point or thousands separator): specify --decimal . or --thousands .",
    );
    assert_eq!(place.csv("SELECT * FROM read_csv('x.csv', decimal = '.')"), "a,b\nx,1.234\ny,2.345\n");
    assert_eq!(place.csv("SELECT * FROM read_csv('x.csv', thousands = '.')"), "a,b\nx,1234\ny,2345\n");
    // Where a column has fractions they are no question, and where it has none they are.
    place.csv("CREATE TABLE d (a TEXT, b DECIMAL(9,3)); COPY d FROM 'x.csv'; CREATE TABLE i (a TEXT, b INT)");
    assert_eq!(place.csv("SELECT b FROM d"), "b\n1.234\n2.345\n");
    place.file("x.csv", "a;b\nx;1.000\ny;2.000\n");
    fails(&place.run("COPY i FROM 'x.csv'"), "thousands");
    // Decimal commas between commas: there are more fields than names.
    place.file("x.csv", "a,b\n1,5,2,5\n3,5,4,5\n");
    fails(&place.run("SELECT * FROM 'x.csv'"), "2 fields expected, found 4");
    // Another file may have the answer.
    place.file("days/1.csv", "id,day\n1,01/02/2024\n");
    place.file("days/2.csv", "id,day\n2,31/01/2024\n");
    assert_eq!(place.csv("SELECT * FROM 'days/*.csv' ORDER BY id"), "id,day\n1,2024-02-01\n2,2024-01-31\n");
}

#[test]
fn a_table_of_several_files_has_the_columns_of_all() {
    let place = Place::new();
    place.file("year=2023/a.csv", "id,name\n1,Ann\n");
    place.file("year=2024/b.csv", "name,id,size\nBob,x2,1.5\n");
    let mut load = crate::binary::stoa(&["load", "--data", "data", "t", "year=2023/a.csv", "year=2024/b.csv", "--create"]);
    let output = load.current_dir(place.folder.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(place.csv("SELECT * FROM t ORDER BY year"), "id,name,size,year\n1,Ann,,2023\nx2,Bob,1.5,2024\n");
}
