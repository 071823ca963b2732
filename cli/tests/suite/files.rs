//! Files that `stoa load` reads and `stoa sql --format` writes: what is written comes back, and what cannot be read is an error.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array, Int8Array, Int64Array,
    RecordBatch, StringViewArray, TimestampMicrosecondArray, UInt64Array,
};
use clap::Parser;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa::args::{Cli, Command, Format};
use stoa::engine::{Engine, Setup};
use stoa_exec::CancelToken;

/// A data directory and a file beside it.
struct Place {
    folder: tempfile::TempDir,
}

impl Place {
    fn new() -> Place {
        Place { folder: tempfile::tempdir().unwrap() }
    }

    fn engine(&self) -> Engine {
        let setup = Setup { threads: 2, ..Setup::from_env() };
        Engine::with_setup(&self.folder.path().join("data"), &setup).unwrap()
    }

    fn run(&self, sql: &str) {
        self.engine().run(sql, &CancelToken::default(), &mut |_| Ok(())).unwrap();
    }

    /// What a query gives.
    fn rows(&self, format: Format, sql: &str) -> String {
        let result = self.engine().query(sql, &CancelToken::default()).unwrap();
        let (mut out, schema) = (Vec::new(), result.schema.clone());
        stoa::output::write(&mut out, format, &schema, &result.batches).unwrap();
        String::from_utf8(out).unwrap()
    }

    fn csv(&self, sql: &str) -> String {
        self.rows(Format::Csv, sql)
    }

    fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        let path = self.folder.path().join(name);
        fs::write(&path, bytes).unwrap();
        path
    }

    /// `stoa load` with these arguments: the table, the file, and options.
    fn load(&self, table: &str, file: &Path, options: &[&str]) -> Result<(), String> {
        let data = self.folder.path().join("data");
        let arguments = ["stoa", "load", "--data", data.to_str().unwrap(), table, file.to_str().unwrap()];
        let Command::Load(args) = Cli::parse_from(arguments.iter().chain(options)).command else { panic!() };
        stoa::commands::load::run(&args).map_err(|error| error.to_string())
    }

    /// Loads a text into a new table and gives its rows.
    fn created(&self, name: &str, text: impl AsRef<[u8]>, options: &[&str]) -> Result<String, String> {
        self.run("DROP TABLE IF EXISTS made");
        self.load("made", &self.file(name, text), &[&["--create"], options].concat())?;
        Ok(self.csv("SELECT * FROM made"))
    }

    /// What a load of a text does not take.
    fn refused(&self, table: &str, name: &str, text: impl AsRef<[u8]>, options: &[&str], parts: &[&str]) {
        let error = self.load(table, &self.file(name, text), options).expect_err(name);
        parts.iter().chain(&[name]).for_each(|part| assert!(error.contains(part), "'{error}' does not say '{part}'"));
    }
}

/// A text of what formats have a meaning for.
fn text(random: &mut StdRng) -> String {
    const PARTS: [&str; 24] = [
        "\"",
        "'",
        ",",
        "\t",
        "\n",
        "\r",
        "\r\n",
        "\\",
        "\\N",
        "\\n",
        "\\t",
        "\\\"",
        "\"\"",
        "NULL",
        "",
        " ",
        "é",
        "東京",
        "\u{1f388}",
        "a",
        "0",
        ";",
        "|",
        "{\"a\":1}",
    ];
    (0..random.random_range(0..5)).map(|_| PARTS[random.random_range(0..PARTS.len())]).collect()
}

/// A column of 200 rows, NULLs among them, of a type.
fn column(ty: &str, random: &mut StdRng) -> ArrayRef {
    const ROWS: usize = 200;
    fn some<T>(random: &mut StdRng, mut value: impl FnMut(&mut StdRng) -> T) -> Vec<Option<T>> {
        (0..ROWS).map(|_| if random.random_ratio(1, 5) { None } else { Some(value(random)) }).collect()
    }
    /// One of the ends, zero, or anything.
    fn any(random: &mut StdRng, least: i128, most: i128) -> i128 {
        [least, most, 0, 1, random.random_range(least..=most)][random.random_range(0..5)]
    }
    let nines = 10i128.pow(38) - 1;
    match ty {
        "BOOLEAN" => Arc::new(BooleanArray::from(some(random, |r| r.random_bool(0.5)))),
        "TINYINT" => Arc::new(Int8Array::from(some(random, |r| any(r, -128, 127) as i8))),
        "BIGINT" => Arc::new(Int64Array::from(some(random, |r| any(r, i64::MIN.into(), i64::MAX.into()) as i64))),
        "BIGINT UNSIGNED" => Arc::new(UInt64Array::from(some(random, |r| any(r, 0, u64::MAX.into()) as u64))),
        "FLOAT" => Arc::new(Float32Array::from(some(random, |r| f32::from_bits(r.random())))),
        "DOUBLE" => Arc::new(Float64Array::from(some(random, |r| f64::from_bits(r.random())))),
        "DECIMAL(38,10)" => {
            let values = Decimal128Array::from(some(random, |r| any(r, -nines, nines)));
            Arc::new(values.with_precision_and_scale(38, 10).unwrap())
        }
        // The calendar of what is printed ends 262,142 years from 0.
        "DATE" => Arc::new(Date32Array::from(some(random, |r| any(r, -96_465_292, 95_026_236) as i32))),
        "TIMESTAMP" => {
            let day = 86_400_000_000;
            let values = some(random, |r| any(r, -96_465_292 * day, 95_026_236 * day) as i64);
            Arc::new(TimestampMicrosecondArray::from(values))
        }
        "TEXT" => Arc::new(StringViewArray::from_iter(some(random, text))),
        "BLOB" => {
            let values = some(random, |r| (0..r.random_range(0..5)).map(|_| r.random()).collect::<Vec<u8>>());
            Arc::new(BinaryArray::from_iter(values))
        }
        _ => panic!("{ty}"),
    }
}

#[test]
fn every_table_comes_back_as_it_was() {
    const TYPES: [&str; 11] = [
        "BOOLEAN",
        "TINYINT",
        "BIGINT",
        "BIGINT UNSIGNED",
        "FLOAT",
        "DOUBLE",
        "DECIMAL(38,10)",
        "DATE",
        "TIMESTAMP",
        "TEXT",
        "BLOB",
    ];
    let (place, mut random) = (Place::new(), StdRng::seed_from_u64(7));
    // All together, and each alone: then a NULL is an empty line of CSV.
    let tables = std::iter::once(TYPES.to_vec()).chain(TYPES.iter().map(|ty| vec![*ty]));
    for types in tables {
        let columns: Vec<String> = types.iter().enumerate().map(|(i, ty)| format!("c{i} {ty}")).collect();
        for table in ["t", "u"] {
            place.run(&format!("DROP TABLE IF EXISTS {table}; CREATE TABLE {table} ({})", columns.join(", ")));
        }
        let arrays = types.iter().enumerate().map(|(i, ty)| (format!("c{i}"), column(ty, &mut random), true));
        let engine = place.engine();
        let mut rows = engine.rows("t").unwrap();
        rows.push(&RecordBatch::try_from_iter_with_nullable(arrays).unwrap()).unwrap();
        rows.finish().unwrap();
        drop(engine);
        let order: Vec<String> = (1..=types.len()).map(|i| i.to_string()).collect();
        let query = |table: &str| format!("SELECT * FROM {table} ORDER BY {}", order.join(", "));
        for (format, name, options) in
            [(Format::Csv, "x.csv", vec!["--header"]), (Format::Tsv, "x.tsv", vec!["--header", "--quote", "none"])]
        {
            let written = place.rows(format, &query("t"));
            place.run("TRUNCATE TABLE u");
            place.load("u", &place.file(name, &written), &options).unwrap();
            assert!(place.rows(format, &query("u")) == written, "{name} of {types:?}: {written}");
        }
        let written = place.csv(&query("t"));
        let copied: &[&str] = match types.as_slice() {
            [_, _, ..] | ["TEXT"] => &["x.csv", "x.tsv", "x.json", "x.jsonl.gz", "x.parquet", "x.arrow"],
            _ => &[],
        };
        for name in copied.iter().copied() {
            let path = place.folder.path().join(name);
            let path = path.to_str().unwrap();
            // What is found out of a TSV file can be either with quotes or with escapes.
            let options = if name == "x.tsv" { "(QUOTE 'none')" } else { "" };
            place.run(&format!("TRUNCATE TABLE u; COPY t TO '{path}'; COPY u FROM '{path}' {options}"));
            assert!(place.csv(&query("u")) == written, "{name} of {types:?}: {written}");
        }
    }
}

#[test]
fn empty_texts_and_nulls_are_two_things() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT, b TEXT NOT NULL, c TEXT)");
    place.load("t", &place.file("x.csv", "1,\"\",\n\"\",x,\"\"\n"), &[]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), "a,b,c\n1,\"\",\n,x,\"\"\n");
    place.refused("t", "x.csv", "1,x,\n2,,\n", &[], &["line 2", "'b'", "NULL in a NOT NULL column"]);
    // As MySQL writes it, and R.
    place.run("TRUNCATE TABLE t");
    place.load("t", &place.file("x.csv", "1,\"a \\\"b\\\" \\\\\",\\N\n2,\"\\N\",\"\"\n"), &["--escape", "\\"]).unwrap();
    place.load("t", &place.file("x.csv", "NA,\"NA\",NA\n4,,-\n"), &["--null", "NA", "--null", "-"]).unwrap();
    let rows = "a,b,c\n1,\"a \"\"b\"\" \\\",\n2,\\N,\"\"\n4,\"\",\n,NA,\n";
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), rows);
}

#[test]
fn rows_of_one_column_may_be_null() {
    let place = Place::new();
    assert_eq!(place.created("x.csv", "c\na\n\nb\n", &["--header"]).unwrap(), "c\na\n\nb\n");
    // With more columns an empty line is none, and lines are those of the file all the same.
    place.run("CREATE TABLE t (a INT, b TEXT)");
    place.refused("t", "x.csv", "1,x\n\n\n2,\"y\nz\"\nthree,x\n", &[], &["line 6", "'a'", "'three' is not a valid INT"]);
    place.run("CREATE TABLE u (a INT PRIMARY KEY, b TEXT)");
    place.refused("u", "x.csv", "1,x\n\n1,x\n", &[], &["row 2", "PRIMARY"]);
}

#[test]
fn quotes_and_their_escapes_are_known_by_what_fits() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT, b TEXT, c INT)");
    for (text, value) in [
        ("1,\"he reply \\\"hi\\\"\",2\n", "\"he reply \"\"hi\"\"\""),
        ("1,\"5\\\"\",2\n2,\"x\",3\n", "\"5\"\"\""),
        ("1,\"a\\\"\",2\n", "\"a\"\"\""),
        ("1,\"x\\\", y\",2\n", "\"x\"\", y\""),
    ] {
        place.run("TRUNCATE TABLE t");
        place.load("t", &place.file("x.csv", text), &[]).unwrap();
        assert_eq!(place.csv("SELECT b FROM t WHERE a = 1"), format!("b\n{value}\n"), "{text}");
    }
    place.run("TRUNCATE TABLE t");
    place.refused("t", "x.csv", "1,x,2\n1,\"the \"best\" one\",2\n", &[], &["line 2", "--quote none"]);
    for text in ["1,'he reply ''hi'', \\ \"',2\n", "2,\"C:\\\",3\n3,5\" pipe,4\n"] {
        place.load("t", &place.file("x.csv", text), &[]).unwrap();
    }
    place.load("t", &place.file("x.csv", "4,\"a,5\n"), &["--quote", "none"]).unwrap();
    let rows = "a,b,c\n1,\"he reply 'hi', \\ \"\"\",2\n2,C:\\,3\n3,\"5\"\" pipe\",4\n4,\"\"\"a\",5\n";
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), rows);
}

#[test]
fn tab_separated_text_has_escapes() {
    let place = Place::new();
    let rows = "a,b\n,\"\"\"x\"\" y\"\n\\N,\"\"\n\"\t\n\",\\\n";
    let text = "a\tb\n\\N\t\"x\" y\n\\\\N\t\n\\t\\n\t\\\\\n";
    assert_eq!(place.created("x.tsv", text, &["--header"]).unwrap(), rows);
    // Where quotes enclose fields the header has them, or an option is set.
    let quoted = "\"a\"\t\"b\"\n\"x\ty\"\t\"\"\"z\"\"\"\n";
    assert_eq!(place.created("x.tsv", quoted, &["--header"]).unwrap(), "a,b\nx\ty,\"\"\"z\"\"\"\n");
    place.run("CREATE TABLE t (a TEXT, b TEXT)");
    for text in ["x\t\"y\"\n", "x\t\"say \"\"hi\"\"\"\n"] {
        place.refused("t", "x.tsv", text, &[], &["line 1", "--quote '\"'"]);
        place.load("t", &place.file("x.tsv", text), &["--quote", "\""]).unwrap();
    }
    // Only with quotes there are as many fields as columns.
    place.load("t", &place.file("x.tsv", "x\t\"y\ty\"\n"), &[]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t ORDER BY b"), "a,b\nx,\"say \"\"hi\"\"\"\nx,y\nx,y\ty\n");
}

#[test]
fn new_tables_keep_the_values_of_their_files() {
    let place = Place::new();
    let text =
        "zip,n,at,zone,day\n01234,1,2024-01-31 10:00,2024-01-31T10:00:00+02:00,2024-01-31\n99999,-2,2024-02-01 10:00:00Z,,\n";
    let rows =
        "zip,n,at,zone,day\n01234,1,2024-01-31 10:00:00,2024-01-31T10:00:00+02:00,2024-01-31\n99999,-2,2024-02-01 10:00:00,,\n";
    assert_eq!(place.created("x.csv", text, &["--header"]).unwrap(), rows);
    let types = place.csv("SELECT max(n) + 1 AS n, max(at) - min(at) AS t, max(day) + 1 AS d FROM made");
    assert_eq!(types.lines().nth(1).unwrap().split(',').next(), Some("2"));
    // What comes later than the rows that decide on the types.
    let late = format!("n\n{}01234\n", "1\n".repeat(600_000));
    assert!(place.created("x.csv", late, &["--header"]).unwrap().contains("\n01234\n"));
}

#[test]
fn files_that_are_no_text_are_named() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT, b TEXT)");
    for (name, bytes, what) in [
        ("x.csv", &b"PK\x03\x04...."[..], "Excel"),
        ("x.json", b"{\"a\": 1}\n{\"a\": oops}\n", "line 2"),
        ("x.csv", b"1,caf\xe9\n", "'caf\u{e9}', use --encoding windows-1252"),
    ] {
        place.refused("t", name, bytes, &[], &[what]);
        place.refused("new", name, bytes, &["--create"], &[what]);
    }
    // UTF-16 begins with its mark, as Excel writes it.
    let wide: Vec<u8> = "\u{feff}1,café\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    place.load("t", &place.file("x.csv", wide), &[]).unwrap();
    place.load("t", &place.file("x.csv", "\u{feff}2,x\n"), &[]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), "a,b\n1,café\n2,x\n");
}

#[test]
fn values_are_cast_as_by_cast() {
    let place = Place::new();
    place.run("CREATE TABLE t (b BOOLEAN, d DECIMAL(9,2), i INT, t TIMESTAMP, x BLOB)");
    let text = "t,1e3,1.0,2024-01-31 10:00,616263\nNO,1.005e-01, 2,2024-01-31T10:00:00+02:00,\\x00ff\n1,-2E+1,+3,2024-01-31,\n0,,,,\"\"\n";
    place.load("t", &place.file("x.csv", text), &[]).unwrap();
    let rows = "b,d,i,t,x\ntrue,1000.00,1,2024-01-31 10:00:00,616263\nfalse,0.10,2,2024-01-31 10:00:00,00ff\n\
                true,-20.00,3,2024-01-31 00:00:00,\nfalse,,,,\"\"\n";
    assert_eq!(place.csv("SELECT * FROM t"), rows);
    for (text, parts) in [
        ("x,,,,\n", ["'b'", "'x' is not a valid BOOL"]),
        (",,1.5,,\n", ["'i'", "'1.5' is not a valid INT"]),
        (",,,10:00,\n", ["'t'", "'10:00' is not a valid TIMESTAMP"]),
        (",,,,word\n", ["'x'", "hexadecimal"]),
    ] {
        place.refused("t", "x.csv", text, &[], &parts);
    }
}

#[test]
fn columns_that_a_file_does_not_have_get_their_defaults() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT NOT NULL, b TEXT); ALTER TABLE t ADD COLUMN colour TEXT NOT NULL DEFAULT 'red'");
    place.load("t", &place.file("x.csv", "a\n1\n"), &["--header"]).unwrap();
    place.load("t", &place.file("x.csv", "b,more,a\nx,y,2\n"), &["--header"]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), "a,b,colour\n1,,red\n2,x,red\n");
    place.refused("t", "x.csv", "b\nx\n", &["--header"], &["column 'a' of table 't' is missing", "NOT NULL"]);
    place.refused("t", "x.csv", "a,bb\n1,x\n", &["--header"], &["column 'b' of table 't' is missing", "'bb'"]);
    // One more delimiter at the end of each line, or of some.
    place.load("t", &place.file("x.csv", "3,x,y,\n4,x,y\n"), &[]).unwrap();
    place.load("t", &place.file("x.csv", "a,b,\n5,x,\n"), &["--header"]).unwrap();
    assert_eq!(place.csv("SELECT count(*) AS n, max(a) AS a FROM t"), "n,a\n5,5\n");
    place.refused("t", "x.csv", "3,x,y,z\n", &[], &["line 1", "3 fields expected, found 4"]);
}

#[test]
fn compressed_text_is_loaded() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT, b TEXT)");
    let mut gzip = flate2::write::GzEncoder::new(vec![], flate2::Compression::default());
    gzip.write_all(b"1,x\n").unwrap();
    let gzip = gzip.finish().unwrap();
    // Two files in a row are one, as gzip has it.
    place.load("t", &place.file("x.csv.gz", [&gzip[..], &gzip].concat()), &[]).unwrap();
    place.load("t", &place.file("x.tsv.zst", zstd::encode_all(&b"2\t\\N\n"[..], 0).unwrap()), &[]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t ORDER BY a"), "a,b\n1,x\n1,x\n2,\n");
    place.refused("t", "x.csv.gz", &gzip[..gzip.len() - 9], &[], &["x.csv.gz"]);
}

/// One small table, saved in the ways in which people, spreadsheets and databases save it.
#[test]
fn one_table_in_many_forms_is_the_same() {
    let place = Place::new();
    let rows =
        "day,place,amount,open\n2024-01-31,Bremen,1234.5,true\n2024-02-03,\"Kiel, Nord\",-7.25,false\n2024-02-14,Jena,,true\n";
    let csv =
        "day,place,amount,open\n2024-01-31,Bremen,1234.5,true\n2024-02-03,\"Kiel, Nord\",-7.25,false\n2024-02-14,Jena,,true\n";
    let semicolons =
        "day;place;amount;open\n31.01.2024;Bremen;1.234,5;true\n03.02.2024;Kiel, Nord;-7,25;false\n14.02.2024;Jena;;true\n";
    let mysql = "2024-01-31\tBremen\t1234.5\ttrue\n2024-02-03\tKiel, Nord\t-7.25\tfalse\n2024-02-14\tJena\t\\N\ttrue\n";
    let forms = [
        csv.to_owned(),
        csv.replace('\n', "\r\n"),
        csv.replace('\n', "\r"),
        csv.trim_end().to_owned(),
        format!("{csv}\n\n"),
        format!("Sales of the year\n\n{csv}"),
        format!("sep=,\n{csv}"),
        format!("# of 2024\n{}", csv.replace("2024-02-14", "# estimated\n2024-02-14")),
        csv.replace(",,", ",NA,"),
        csv.replace("2024-01-31", "1/31/2024").replace("2024-02-03", "2/3/2024").replace("2024-02-14", "2/14/2024"),
        csv.replace("2024-01-31", "31 Jan 2024").replace("2024-02-03", "3 Feb 2024").replace("2024-02-14", "14 Feb 2024"),
        csv.replace('"', "'"),
        csv.replace("1234.5", "\"1,234.5\""),
        csv.replace('\n', ",\n"),
        csv.replace(",\"", ", \"")
            .replace("\",", "\", ")
            .replace(",Br", ", Br")
            .replace(",J", ", J")
            .replace(",1", ", 1")
            .replace(",t", ", t")
            .replace(",f", ", f")
            .replace(",a", ", a")
            .replace(",o", ", o")
            .replace(",p", ", p"),
        semicolons.to_owned(),
        semicolons.replace("1.234", "1 234"),
        semicolons.replace(';', "\t"),
        semicolons.replace(';', "|"),
        format!("day\tplace\tamount\topen\n{mysql}"),
    ];
    for text in forms {
        assert_eq!(place.created("x.csv", &text, &[]).unwrap(), rows, "{text}");
    }
    let nameless = rows.replace("day,place,amount,open", "column_1,column_2,column_3,column_4");
    assert_eq!(place.created("x.txt", mysql, &[]).unwrap(), nameless);
}

#[test]
fn what_can_be_read_in_two_ways_is_asked() {
    let place = Place::new();
    let days = "n,day\n1,10/08/2008\n2,05/06/2009\n";
    place.refused("new", "x.csv", days, &["--create"], &["'day'", "'10/08/2008'", "--date-format dmy"]);
    assert_eq!(place.created("x.csv", days, &["--date-format", "DD/MM/YYYY"]).unwrap(), "n,day\n1,2008-08-10\n2,2009-06-05\n");
    assert_eq!(place.created("x.csv", days, &["--date-format", "mdy"]).unwrap(), "n,day\n1,2008-10-08\n2,2009-05-06\n");
    assert_eq!(place.created("x.csv", days, &["--date-format", "text"]).unwrap(), days);
    let numbers = "a;b\nx;1,234\ny;2,500\n";
    place.refused("new", "x.csv", numbers, &["--create"], &["'b'", "'1,234'", "--decimal ,"]);
    assert_eq!(place.created("x.csv", numbers, &["--decimal", ","]).unwrap(), "a,b\nx,1.234\ny,2.5\n");
    assert_eq!(place.created("x.csv", numbers, &["--thousands", ","]).unwrap(), "a,b\nx,1234\ny,2500\n");
    // Rows of different lengths are no table, whatever delimits them.
    place.refused("new", "x.csv", "a,b,c\n1,2,3\n1,2\n1,2,3\n", &["--create"], &["line 3", "3 fields expected, found 2"]);
}

#[test]
fn rows_that_do_not_fit_are_kept_beside_the_file() {
    let place = Place::new();
    place.run("CREATE TABLE t (a INT, b TEXT NOT NULL)");
    let text = "1,x\ntwo,y\n3,\n4,\"z\n\"\n5,x,y\n6,x\n";
    place.refused("t", "x.csv", text, &["--skip-bad-rows", "2"], &["line 6", "2 fields expected, found 3", "2 earlier rows"]);
    assert_eq!(place.csv("SELECT count(*) AS n FROM t"), "n\n0\n");
    place.load("t", &place.file("x.csv", text), &["--skip-bad-rows", "3"]).unwrap();
    assert_eq!(place.csv("SELECT a FROM t ORDER BY a"), "a\n1\n4\n6\n");
    let kept = fs::read_to_string(place.folder.path().join("x.csv.rejected")).unwrap();
    let mut lines: Vec<&str> = kept.lines().skip(1).collect();
    lines.sort_unstable();
    assert_eq!(lines.len(), 3, "{kept}");
    assert!(lines[0].starts_with("2,\"a\",\"'two' is not a valid INT\",\"two,y\"") && lines[2].starts_with("6,\"\""), "{kept}");
}

#[test]
fn objects_of_json_are_rows() {
    let place = Place::new();
    let rows = "id,name,at,more,code\n1.0,\"a\"\"b\",2024-01-31 10:00:00,,007\n2.5,é,,\"{\"\"x\"\":[1,2]}\",8\n";
    let lines = "{\"id\":1,\"name\":\"a\\\"b\",\"at\":\"2024-01-31T10:00:00Z\",\"more\":null,\"code\":\"007\"}\n\
                 {\"name\":\"\\u00e9\",\"id\":2.5,\"more\":{\"x\": [1, 2]},\"code\":\"8\"}\n";
    let array = format!("[\n  {}\n]", lines.trim_end().replace('\n', ",\n").replace(',', ",\n    "));
    for text in [lines, &array] {
        assert_eq!(place.created("x.json", text, &[]).unwrap(), rows, "{text}");
    }
    place.run("CREATE TABLE t (NAME TEXT, id INT, extra INT DEFAULT 7)");
    place.load("t", &place.file("x.json", "[{\"id\":1,\"other\":2,\"name\":\"x\"},{\"id\":null}]"), &[]).unwrap();
    assert_eq!(place.csv("SELECT * FROM t"), "name,id,extra\nx,1,7\n,,7\n");
    place.refused("t", "x.json", "{\"id\":1}\n{\"id\":\"x\"}\n", &[], &["line 2", "'id'", "'x' is not a valid INT"]);
}
