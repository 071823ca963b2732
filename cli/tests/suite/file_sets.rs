//! Several files as one table: folders called `key=value`, columns by name, what of them is read; files in transactions and on clusters.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use crate::binary::{fails, files, stoa};
use crate::nodes::Cluster;
use crate::place::{Place, write};

#[test]
fn partitions_are_written_and_read_back() {
    let place = Place::new();
    place.csv("CREATE TABLE t (id INT, city TEXT, day DATE, v DOUBLE)");
    place
        .csv("INSERT INTO t VALUES (1, 'Oslo', '2024-01-31', 1.5), (2, 'a/b=c', '2024-01-31', 2), (3, NULL, '2024-02-01', NULL)");
    let rows = place.csv("SELECT id, city, day, v FROM t ORDER BY id");
    for format in ["parquet", "csv", "jsonl"] {
        place.csv(&format!("COPY t TO 'out_{format}' (FORMAT {format}, PARTITION_BY (day, city))"));
        let folder = place.folder.path().join(format!("out_{format}"));
        assert!(folder.join("day=2024-01-31/city=Oslo").is_dir());
        assert_eq!(files(&folder, format).len(), 3);
        let read = format!("SELECT id, city, day, v FROM 'out_{format}' ORDER BY id");
        assert_eq!(place.csv(&read), rows, "{format}");
        place.csv(&format!(
            "CREATE TABLE u_{format} (id INT, city TEXT, day DATE, v DOUBLE); COPY u_{format} FROM 'out_{format}'"
        ));
        assert_eq!(place.csv(&format!("SELECT id, city, day, v FROM u_{format} ORDER BY id")), rows, "{format}");
    }
    fails(&place.run("COPY t TO 'out_csv' (PARTITION_BY (day))"), "the directory is not empty");
    fails(&place.run("COPY t TO 'none' (PARTITION_BY (nothing))"), "column 'nothing' does not exist");
    assert!(!place.folder.path().join("none").exists());
    fails(&place.run("COPY (FROM t WHERE id < 0) TO 'none' (PARTITION_BY (nothing))"), "column 'nothing' does not exist");
    place.csv("COPY (FROM t WHERE id < 0) TO 'empty' (PARTITION_BY (day))");
    assert_eq!(fs::read_dir(place.folder.path().join("empty")).unwrap().count(), 0);
    // A file for each so many bytes.
    place.csv("COPY (SELECT * FROM generate_series(1, 100000) s(a)) TO 'parts' (FORMAT csv, FILE_SIZE '100KB')");
    assert!(files(&place.folder.path().join("parts"), "csv").len() > 2);
    assert_eq!(place.csv("SELECT count(*) AS n, sum(a) AS s FROM 'parts'"), "n,s\n100000,5000050000\n");
}

#[test]
fn each_of_many_values_gets_one_file_with_its_rows_in_order() {
    let place = Place::new();
    let rows =
        "SELECT i, i * 7 % 2500 AS k, 'a string that no view holds ' || i AS s, [i] AS l FROM range(20000) r (i) ORDER BY i";
    place.csv(&format!("COPY ({rows}) TO 'out' (FORMAT csv, PARTITION_BY (k))"));
    let folder = place.folder.path().join("out");
    assert_eq!((files(&folder, "csv").len(), fs::read_dir(&folder).unwrap().count()), (2500, 2500));
    for k in 0..2500 {
        let line = |i: u32| format!("{i},a string that no view holds {i},[{i}]\n");
        let expected: String = (0..20_000).filter(|i| i * 7 % 2500 == k).map(line).collect();
        assert_eq!(fs::read_to_string(folder.join(format!("k={k}/data_0.csv"))).unwrap(), format!("i,s,l\n{expected}"));
    }
}

#[test]
fn files_that_filters_exclude_are_not_read() {
    let place = Place::new();
    place.file("s/year=2023/a.csv", "id,v\n1,10\n");
    place.file("s/year=2024/a.csv", "id,v\n2,20\n");
    // Its last row is none.
    place.file("s/year=2025/a.csv", &format!("id,v\n{}x\n", "3,30\n".repeat(300_000)));
    assert_eq!(place.csv("SELECT id, year FROM 's/*/*.csv' WHERE year < 2025 ORDER BY id"), "id,year\n1,2023\n2,2024\n");
    assert_eq!(place.csv("SELECT sum(v) AS s FROM 's' WHERE year IN (2023, 2024) AND year <> 2023"), "s\n20\n");
    fails(&place.run("SELECT sum(v) FROM 's'"), "line 300002");
    assert_eq!(place.csv("SELECT count(*) AS n FROM read_csv('s/year=2024/*', hive_partitioning = false)"), "n\n1\n");
    fails(&place.run("SELECT year FROM read_csv('s/year=2024/*', hive_partitioning = false)"), "year");
}

#[test]
fn statistics_of_parquet_leave_out_rows_and_never_too_many() {
    let place = Place::new();
    let columns = "a, CAST(a / 7 AS DOUBLE) AS d, CAST(a AS VARCHAR) AS t, DATE '2020-01-01' + CAST(a / 1000 AS INT) AS day, \
                   CASE WHEN a % 1000 = 0 THEN NULL ELSE a % 100 END AS m";
    place.csv(&format!("CREATE TABLE t AS SELECT {columns} FROM generate_series(1, 300000) s(a)"));
    place.csv("COPY (SELECT * FROM t ORDER BY a) TO 'x.parquet'; COPY (SELECT * FROM t ORDER BY a) TO 'y' (FILE_SIZE '200KB')");
    for filter in [
        "a = 123456",
        "a BETWEEN 1000 AND 1010 OR a > 299990",
        "d < 10.5 AND t > '3'",
        "t = '777'",
        "day = '2020-03-01' AND m = 5",
        "m IS NULL AND a < 5000",
        "a IN (5, 250000, 400000)",
        "NOT a > 3",
        "7 >= a",
        "a > 400000",
    ] {
        let sums =
            |table: &str| place.csv(&format!("SELECT count(*) AS n, sum(a) AS s, min(t) AS t FROM {table} WHERE {filter}"));
        let expected = sums("t");
        assert_eq!((sums("'x.parquet'"), sums("'y'")), (expected.clone(), expected), "{filter}");
    }
}

#[test]
fn columns_of_several_files_are_found_by_name() {
    let place = Place::new();
    place.file("m/1.csv", "id;name;day\n1;a;31/01/2024\n");
    place.file("m/2.csv", "day;id;tax\n01/02/2024;2;1,5\n");
    place.file("m/3.csv", "id;name;day\n");
    let all = "SELECT id, name, day, tax, filename FROM read_csv('m/*.csv', filename = true) ORDER BY id";
    assert_eq!(place.csv(all), "id,name,day,tax,filename\n1,a,2024-01-31,,m/1.csv\n2,,2024-02-01,1.5,m/2.csv\n");
    fails(&place.run("SELECT * FROM read_csv('m/*.csv', union_by_name = false)"), "2.csv");
    place.file("n/1.json", "{\"a\": 1}\n");
    place.file("n/2.json", "{\"a\": 1.5, \"b\": \"x\"}\n");
    assert_eq!(place.csv("SELECT a, b FROM 'n/*.json' ORDER BY a"), "a,b\n1.0,\n1.5,x\n");
}

#[test]
fn standard_input_is_a_table_once() {
    let place = Place::new();
    let run = |arguments: &[&str], input: &str| {
        let mut command = stoa(arguments);
        let mut child = command
            .current_dir(place.folder.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    };
    let sql = ["sql", "--data", "data", "--format", "csv", "-c"];
    let sum = run(&[&sql[..], &["SELECT sum(a) AS s FROM '-' WHERE b = 'x'"]].concat(), "a,b\n1,x\n2,y\n3,x\n");
    assert_eq!(String::from_utf8(sum.stdout).unwrap(), "s\n4\n");
    let twice = run(&[&sql[..], &["SELECT count(*) FROM '-' a, '-' b"]].concat(), "a\n1\n");
    fails(&twice, "read once");
    fails(&run(&["sql", "--data", "data"], "SELECT * FROM '-';\n"), "standard input is already used for statements");
}

#[test]
fn files_take_part_in_transactions() {
    let place = Place::new();
    place.file("x.csv", "a,b\n1,x\n2,y\n");
    place.file("bad.csv", "a,b\n3,z\nq,z\n");
    place.csv("CREATE TABLE t (a INT, b TEXT)");
    let sums = "SELECT count(*) AS n, sum(a) AS s FROM t";
    place.csv("BEGIN; COPY t FROM 'x.csv'; INSERT INTO t SELECT a + 10, b FROM 'x.csv'; ROLLBACK");
    assert_eq!(place.csv(sums), "n,s\n0,\n");
    let inside = "BEGIN; COPY t FROM 'x.csv'; SELECT count(*) AS n FROM t JOIN 'x.csv' x ON t.a = x.a; COPY t TO 'y.csv'; COMMIT";
    assert_eq!(place.csv(inside), "n\n2\n");
    assert_eq!(
        (place.csv(sums), fs::read_to_string(place.folder.path().join("y.csv")).unwrap().len()),
        ("n,s\n2,3\n".into(), 12)
    );
    fails(&place.run("BEGIN; COPY t FROM 'bad.csv'; COMMIT"), "'q' is not a valid");
    assert_eq!(place.csv(sums), "n,s\n2,3\n");
}

#[test]
fn a_cluster_reads_files_below_its_folders_for_users_with_the_privilege() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "x.csv", "id,city\n1,Oslo\n2,Lima\n3,Rome\n");
    let cluster = Cluster::start_with(1, 2, &[("STOA_FILES", folder.path().to_str().unwrap())]);
    cluster.ok("CREATE TABLE t (id INT, v INT); INSERT INTO t VALUES (1, 10), (2, 20), (9, 90)");
    cluster.ok("CREATE REFERENCE TABLE r (id INT, w INT); INSERT INTO r VALUES (2, 200), (3, 300)");
    assert!(cluster.ok("SELECT count(*) AS n, max(city) AS c FROM 'x.csv'").contains("Rome"));
    let joined = cluster.ok("SELECT city, v FROM t JOIN 'x.csv' x ON t.id = x.id ORDER BY v");
    assert!(joined.find("Oslo").unwrap() < joined.find("Lima").unwrap() && !joined.contains("Rome"), "{joined}");
    assert!(cluster.ok("SELECT sum(w) AS s FROM r JOIN 'x.csv' x ON r.id = x.id").contains("500"));
    assert!(cluster.ok("SELECT count(*) AS n FROM 'x.csv' x LEFT JOIN t ON t.id = x.id WHERE v IS NULL").contains('1'));
    assert!(cluster.ok("SELECT count(*) AS n FROM t WHERE id NOT IN (SELECT id FROM 'x.csv')").contains('1'));
    cluster.ok("CREATE TABLE u AS SELECT * FROM 'x.csv'; CREATE TABLE w (id INT, city TEXT); COPY w FROM 'x.csv'");
    cluster.ok("BEGIN; INSERT INTO w SELECT id + 10, city FROM 'x.csv'; COPY w FROM 'x.csv'; COMMIT");
    assert!(cluster.ok("SELECT count(*) AS n FROM w JOIN u ON w.city = u.city").contains('9'));
    cluster.ok("COPY (SELECT * FROM t ORDER BY id) TO 't.csv'");
    assert_eq!(fs::read_to_string(folder.path().join("t.csv")).unwrap(), "id,v\n1,10\n2,20\n9,90\n");
    cluster.fails("SELECT * FROM '/etc/hostname'", "is outside the allowed directories");
    cluster.fails("COPY t TO '../t.csv'", "is outside the allowed directories");
    cluster.fails("SELECT * FROM '-'", "is outside the allowed directories");
    let without = Cluster::start(1);
    without.fails("SELECT * FROM 'x.csv'", "--files");
}

#[test]
fn exports_of_other_programs_are_understood() {
    let place = Place::new();
    for (name, text, rows) in [
        ("comments.csv", "# of a logger\na;b#12;#\n1;3#5;7\n6;7  # x\n", "a,b\n1,3\n6,7\n"),
        ("accounts.csv", "account,sum\nsales,\"1,000.50\"\ncosts,(800.25)\n", "account,sum\nsales,1000.5\ncosts,-800.25\n"),
        ("sap.csv", "nr;sum\n1;1.234,56-\n2;99,00\n", "nr,sum\n1,-1234.56\n2,99.0\n"),
        ("list.csv", "nr,name\n(1),a\n(2),b\n", "nr,name\n(1),a\n(2),b\n"),
        ("r.csv", "\"mpg\",\"name\"\n21,\"Mazda\"\nNA,\"Duster\"\n22.5,NA\n", "mpg,name\n21.0,Mazda\n,Duster\n22.5,\n"),
        ("words.csv", "x,name\n1,NA\n---,b\n2,c\n", "x,name\n1,NA\n,b\n2,c\n"),
        ("bank.csv", "day;sum\n28.12.23;1\n29.12.23;2\n02.01.24;3\n", "day,sum\n2023-12-28,1\n2023-12-29,2\n2024-01-02,3\n"),
        ("empty.csv", "id,name,city\n", "id,name,city\n"),
        (
            "logger.dat",
            "\"TOA5\",\"CR1000\",\"123\",\"t\"\n\"at\",\"v\"\n2024-01-01,1\n2024-01-02,2\n2024-01-03,3\n",
            "at,v\n2024-01-01,1\n2024-01-02,2\n2024-01-03,3\n",
        ),
        ("caret.txt", "a^b\n1^x\n2^y\n", "a,b\n1,x\n2,y\n"),
        (
            "years.csv",
            "Land,Code,1960,1961,\nAruba,ABW,54608,55811,\nChad,TCD,3002596,,\n",
            "Land,Code,1960,1961\nAruba,ABW,54608,55811\nChad,TCD,3002596,\n",
        ),
        ("paths.tsv", "id\tpath\n1\tC:\\Users\\a\n2\tD:\\temp\n", "id,path\n1,C:\\Users\\a\n2,D:\\temp\n"),
        ("excel.tsv", "id\tname\r\n1\t\"Smith, J\"\r\n2\tBob\r\n", "id,name\n1,\"Smith, J\"\n2,Bob\n"),
        ("padded.csv", "id, name, city\n1,\"Smith, J\", Oslo\n2, Bob, Lima\n", "id,name,city\n1,\"Smith, J\",Oslo\n2,Bob,Lima\n"),
        ("table.txt", "time  temp  wind\n   1  21.5     3\n   2  -3.0    14\n", "time,temp,wind\n1,21.5,3\n2,-3.0,14\n"),
        (
            "account.csv",
            "\"Number:\";\"DE12\";\n\n\"From:\";\"01.01.2024\";\n\"To:\";\"31.01.2024\";\n\n\"Day\";\"Text\";\"To\";\"Sum\";\n\
             \"31.01.2024\";\"Rent\";\"A\";\"-1.034,12\";\n\"30.01.2024\";\"Pay\";\"B\";\"12,00\";\n",
            "Day,Text,To,Sum\n2024-01-31,Rent,A,-1034.12\n2024-01-30,Pay,B,12.0\n",
        ),
        ("lines.txt", "0.5  1E3\n1.5  2E3\n", "column_1\n0.5  1E3\n1.5  2E3\n"),
        ("nan.jsonl", "{\"a\": 1.5}\n{\"a\": NaN}\n", "a\n1.5\nNaN\n"),
    ] {
        place.file(name, text);
        assert_eq!(place.csv(&format!("SELECT * FROM '{name}'")), rows, "{name}");
    }
    place.file("short.csv", "a,b,c\n1,x,y\n3,z\n2\n");
    fails(&place.run("SELECT * FROM 'short.csv'"), "--null-padding");
    assert_eq!(place.csv("SELECT * FROM read_csv('short.csv', null_padding = true)"), "a,b,c\n1,x,y\n3,z,\n2,,\n");
    place.file("path.tsv", &format!("id\tpath\n{}2\tC:\\Users\n", "1\tx\n".repeat(200_000)));
    fails(&place.run("SELECT count(path) FROM 'path.tsv'"), "--escape none");
    place.file("wrong.json", "[\n {\"a\": 1,},\n {\"a\": 2}\n]\n");
    fails(&place.run("SELECT * FROM 'wrong.json'"), "invalid JSON");
}
