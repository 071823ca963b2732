//! Files whose values or rows are easy to misread, and files that declare absurd sizes.

use std::fs;
use std::io::Write;

use crate::binary::fails;
use crate::place::Place;

#[test]
fn backslashes_are_literal_unless_rows_need_escapes() {
    let place = Place::new();
    for (text, expected) in [
        ("id,p\n1,C:\\temp\\new\n2,D:\\reports\\0417\n", "p\nC:\\temp\\new\nD:\\reports\\0417\n"),
        ("p;id\nC:\\temp\\;1\n\\\\nas\\b;2\n", "p\nC:\\temp\\\n\\\\nas\\b\n"),
        ("id\tp\n1\tC:\\temp\n2\tC:\\new\n", "p\nC:\\temp\nC:\\new\n"),
        ("id,p\n1,\\N\n2,\"\\\\nas\\temp\"\n", "p\n\n\\\\nas\\temp\n"),
        ("id,p\n1,a\\,b\n2,c\\\\d\n", "p\n\"a,b\"\nc\\d\n"),
    ] {
        place.file("a.csv", text);
        assert_eq!(place.csv("SELECT p FROM 'a.csv'"), expected, "{text}");
    }
}

#[test]
fn the_files_of_lake_tables_are_not_listed() {
    for (marker, format) in [("_delta_log/0.json", "Delta Lake"), ("metadata/v1.metadata.json", "Iceberg"), (".hoodie/x", "Hudi")]
    {
        let place = Place::new();
        place.csv("COPY (SELECT 1 AS k, 2 AS a) TO 'lake/t/data' (PARTITION_BY (k))");
        place.file(&format!("lake/t/{marker}"), "{}");
        for source in ["'lake'", "read_parquet('lake/t')", "'lake/t/data/k=1'", "'lake/**/*.parquet'", "'lake/t'"] {
            fails(&place.run(&format!("SELECT * FROM {source}")), format);
        }
        assert_eq!(place.csv("SELECT a FROM 'lake/t/data/k=1/data_0.parquet'"), "a\n2\n");
    }
}

#[test]
fn json_objects_without_keys_are_rows() {
    let place = Place::new();
    place.file("set/1.json", "{}\n{}\n");
    place.file("set/2.json", "[{\"a\": 1}]");
    place.file("set/3.json", "[{}, {}, {}]");
    assert_eq!(place.csv("SELECT count(*) AS n, count(a) AS a FROM 'set'"), "n,a\n6,1\n");
    assert_eq!(place.csv("SELECT count(*) AS n FROM 'set'"), "n\n6\n");
    place.csv("CREATE TABLE t (a INT DEFAULT 5); COPY t FROM 'set/1.json'; COPY t FROM 'set/3.json'");
    assert_eq!(place.csv("SELECT sum(a) AS a FROM t"), "a\n25\n");
    fails(&place.run("SELECT * FROM 'set/1.json'"), "have no keys");
}

#[test]
fn amounts_with_currency_symbols_load_into_numeric_columns() {
    let place = Place::new();
    place.file("us.csv", "id,price\n1,$12.50\n2,\"$1,207.00\"\n3,-$1.00\n4,($2.00)\n");
    place.file("de.csv", "id;price\n5;1.000,25 €\n");
    place.file("bad.csv", "id,price\n6,1$2\n");
    assert!(place.csv("DESCRIBE 'us.csv'").contains("column 'price' is TEXT because of '$12.50'"));
    place.csv("CREATE TABLE t (id INT, price DECIMAL(9,2)); COPY t FROM 'us.csv'; COPY t FROM 'de.csv'");
    assert_eq!(place.csv("SELECT sum(price) AS s FROM t"), "s\n2216.75\n");
    fails(&place.run("COPY t FROM 'bad.csv'"), "'1$2' is not a valid");
}

#[test]
fn spreadsheet_padding_is_skipped_and_exported_nulls_are_kept() {
    let place = Place::new();
    for (rows, padding) in [(2, 3), (2, 400_000), (200_000, 3)] {
        place.file("a.csv", &format!("a,b,c\r\n1,x,y\r\n,,\r\n{}{}", "200,z,\r\n".repeat(rows), ",,\r\n".repeat(padding)));
        assert_eq!(place.csv("SELECT count(*) AS n FROM 'a.csv'"), format!("n\n{}\n", rows + 2));
        assert!(place.csv("DESCRIBE 'a.csv'").contains("are skipped"));
    }
    assert_eq!(place.csv("SELECT count(*) AS n FROM read_csv('a.csv', nullstr = '')"), "n\n200005\n");
    for (text, rows) in [("a,b\n1,x\n,\n,\n", "n\n1\n"), ("a,b\n1,x\n,\n", "n\n2\n")] {
        place.file("plain.csv", text);
        assert_eq!(place.csv("SELECT count(*) AS n FROM 'plain.csv'"), rows, "{text}");
    }
    place.csv("COPY (SELECT * FROM (VALUES (1, 'x'), (NULL, NULL), (NULL, NULL)) v(a, b)) TO 'own.csv'");
    assert_eq!(place.csv("SELECT * FROM 'own.csv'"), "a,b\n1,x\n,\n,\n");
}

#[test]
fn partition_columns_read_back_and_hidden_files_are_skipped() {
    let place = Place::new();
    for (at, name) in ["a.b", "c(d)", "_k", ".h", "x=y/z+"].iter().enumerate() {
        place
            .csv(&format!("COPY (SELECT '__HIVE_DEFAULT_PARTITION__' AS `{name}`, 2 AS v) TO 'p{at}' (PARTITION_BY (`{name}`))"));
        assert_eq!(place.csv(&format!("SELECT * FROM 'p{at}'")), format!("v,{name}\n2,__HIVE_DEFAULT_PARTITION__\n"));
    }
    for name in ["d/k=1/a.csv", "d/k=1/.a.csv.crc", "d/_temporary/a.csv"] {
        place.file(name, "a\n1\n");
    }
    for name in ["d", "d/**/*.csv", "./d/k=1/*", "d/../d/_temporary/*", "d/k=1/.*"] {
        assert_eq!(place.csv(&format!("SELECT count(*) AS n FROM '{name}'")), "n\n1\n", "{name}");
    }
}

#[test]
fn concurrent_writers_of_one_file_do_not_mix() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.csv");
    let [mut kept, mut failed] = [(); 2].map(|()| stoa_files::OutputFile::create(&path).unwrap());
    kept.write_all(b"kept").unwrap();
    failed.write_all(b"failed").unwrap();
    drop(failed);
    kept.finish().unwrap();
    assert_eq!((fs::read_to_string(&path).unwrap().as_str(), fs::read_dir(folder.path()).unwrap().count()), ("kept", 1));
}

#[test]
fn absurd_sizes_are_errors() {
    let place = Place::new();
    let parquet = |footer: &[u8]| [b"PAR1", footer, &(footer.len() as u32).to_le_bytes(), b"PAR1"].concat();
    let gzip = |bytes: Vec<u8>, _| {
        let mut encoder = flate2::write::GzEncoder::new(vec![], flate2::Compression::fast());
        encoder.write_all(&bytes).unwrap();
        encoder.finish().unwrap()
    };
    // A schema of 16,384 groups with one child each.
    let nested = [&b"\x29\xfc\x80\x80\x01"[..], &b"\x35\x00\x18\x01a\x15\x02\x00".repeat(1 << 14), b"\x00"].concat();
    for (bytes, message) in [
        (parquet(&nested), "levels deep"),
        // Two billion row groups, and as many children of the root.
        (parquet(b"\x29\x1c\x48\x01a\x00\x29\xfc\xff\xff\xff\xff\x07\x00"), "footer is invalid"),
        (parquet(b"\x29\x1c\x48\x01a\x15\xfe\xff\xff\xff\x0f\x00\x00"), "footer is invalid"),
        (b"\xff\xff\xff\xff\xf0\xff\xff\x7f".to_vec(), "too large"),
        ((0..5).fold(b"a\n1\n".to_vec(), gzip), "layers of compression"),
        (b"a,".repeat(70_000), "more than 65536 fields"),
    ] {
        fs::write(place.folder.path().join("a.bin"), bytes).unwrap();
        fails(&place.run("SELECT * FROM 'a.bin'"), message);
    }
}

#[test]
fn sparse_rows_are_parsed_in_bounded_steps() {
    let place = Place::new();
    place.file("a.jsonl", &(0..5000).map(|row| format!("{{\"k{}\": 1}}\n", row % 1000)).collect::<String>());
    assert_eq!(place.csv("SELECT count(*) AS n, sum(k999) AS s FROM 'a.jsonl'"), "n,s\n5000,5\n");
}
