//! The contract of the command line: output, exit codes, errors.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use stoa_testing::{not_tested, wait_until};

use crate::binary::{self, fails, files};

fn stoa(arguments: &[&str]) -> Output {
    binary::stoa(arguments).output().unwrap()
}

fn sql(folder: &Path, text: &str) -> Output {
    stoa(&["sql", "--data", folder.to_str().unwrap(), "--format", "csv", "-c", text])
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

fn ok(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(0), "{}", stderr(output));
    stdout(output)
}

#[test]
fn statements_run_in_order_and_csv_follows_rfc_4180() {
    let folder = tempfile::tempdir().unwrap();
    let text = "CREATE TABLE t (a INT, b VARCHAR(20)); INSERT INTO t VALUES (1, 'x,\"y\"'), (2, NULL), (3, ''); SELECT a, b FROM t ORDER BY a";
    assert_eq!(ok(&sql(folder.path(), text)), "a,b\n1,\"x,\"\"y\"\"\"\n2,\n3,\"\"\n");
    assert_eq!(ok(&sql(folder.path(), "SELECT count(*) AS n FROM t")), "n\n3\n");
}

#[test]
fn database_entries_and_sequences_are_protected() {
    let folder = tempfile::tempdir().unwrap();
    let (data, file) = (folder.path().join("data"), folder.path().join("rows.csv"));
    let in_shop = |arguments: &[&str]| stoa(&[arguments, &["--data", data.to_str().unwrap(), "--database", "shop"]].concat());
    assert!(stderr(&in_shop(&["sql", "-c", "SELECT 1"])).contains("--database applies only with --connect"));
    ok(&sql(&data, "CREATE DATABASE shop"));
    assert!(stderr(&sql(&data, r#"DROP VIEW shop."""#)).contains("a view needs a name"));
    ok(&sql(&data, "CREATE SEQUENCE s"));
    fs::write(&file, "a\n7\n").unwrap();
    assert!(stderr(&in_shop(&["load", "s", file.to_str().unwrap()])).contains("'s' is a sequence"));
}

#[test]
fn every_format_prints() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    let run = |format: &str| stoa(&["sql", "--data", data, "--format", format, "-c", "SELECT 1 AS a, NULL AS b, 'x' AS c"]);
    assert_eq!(ok(&run("json")), "[\n{\"a\":1,\"b\":null,\"c\":\"x\"}\n]\n");
    assert_eq!(ok(&run("tsv")), "a\tb\tc\n1\t\\N\tx\n");
    assert!(ok(&run("table")).contains("NULL"));
    assert!(run("arrow").stdout.starts_with(&[0xff, 0xff, 0xff, 0xff]));
}

/// A writer of statements into a pipe may wait for their results before it writes more.
#[test]
fn statements_of_a_pipe_run_when_they_are_whole() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = binary::stoa(&["sql", "--data", folder.path().to_str().unwrap(), "--format", "csv"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut input, mut output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
    let mut line = || {
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        line
    };
    input.write_all(b"CREATE TABLE t (a TEXT); INSERT INTO t VALUES (';'); SELECT a FROM t; SELECT 'a;").unwrap();
    assert_eq!((line(), line()), ("a\n".into(), ";\n".into()));
    input.write_all(b"b' AS b;\nSELECT 3 AS c;\nSELECT a,\n  d FROM t").unwrap();
    assert_eq!([line(), line(), line(), line()], ["b\n", "a;b\n", "c\n", "3\n"]);
    drop(input);
    // Places are those of the whole text.
    fails(&child.wait_with_output().unwrap(), "at line 4, column 3");
}

#[test]
fn what_cannot_be_written_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    for format in ["csv", "tsv", "json", "table"] {
        let sql = "SELECT DATE '9999-12-31' + 200000000 AS day";
        let output = stoa(&["sql", "--data", folder.path().to_str().unwrap(), "--format", format, "-c", sql]);
        fails(&output, "column 'day'");
        assert!(!stdout(&output).contains("ERROR"), "{format}");
    }
}

#[test]
fn wrong_usage_is_2_and_wrong_sql_is_1_with_its_place() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(stoa(&["sql", "--no-such-flag"]).status.code(), Some(2));
    assert_eq!(stoa(&["tpch", "--scale", "-1"]).status.code(), Some(2));
    let misspelt = binary::stoa(&["sql", "-c", "SELECT 1"]).env("STOA_ISA", "avx1").output().unwrap();
    assert_eq!(misspelt.status.code(), Some(2));
    let reply = String::from_utf8_lossy(&misspelt.stderr);
    assert!(
        reply.contains("invalid value 'avx1' for environment variable STOA_ISA") && reply.contains("scalar, avx2 or avx512"),
        "{reply}"
    );
    fails(&sql(folder.path(), "SELECT\n  nothing FROM nowhere"), "nowhere");
    fails(&sql(folder.path(), "SELEC 1"), "line 1");
    fails(&sql(folder.path(), "CREATE TABLE t (a INT); SELECT b FROM t"), "line 1, column 32");
    // What ran before the error stays.
    assert_eq!(ok(&sql(folder.path(), "SELECT count(*) AS n FROM t")), "n\n0\n");
}

/// Of a data directory and a cluster the one counts that was set closest by: on the command line, in the environment, in the file.
#[test]
fn the_closest_place_of_data_counts() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let (data, file) = (data.to_str().unwrap(), folder.path().join("stoa.toml"));
    // No node listens there.
    let nowhere = "127.0.0.1:1";
    let run = |arguments: &[&str], variables: &[(&str, &str)], of_file: &str| {
        fs::write(&file, of_file).unwrap();
        let mut command = binary::stoa(&["sql", "--format", "csv", "-c", "SELECT 1 AS one", "--config", file.to_str().unwrap()]);
        command.args(arguments).env_remove("STOA_DATA").env_remove("STOA_CONNECT").envs(variables.iter().copied());
        command.output().unwrap()
    };
    let (of_data, of_cluster) = (format!("data = '{data}'\n"), format!("connect = '{nowhere}'\n"));
    let (env_data, env_cluster) = (("STOA_DATA", data), ("STOA_CONNECT", nowhere));
    let here = |output: &Output| assert_eq!(ok(output), "one\n1\n");
    let there = |output: &Output| fails(output, nowhere);
    there(&run(&["--connect", nowhere], &[env_data], ""));
    there(&run(&["--connect", nowhere], &[], &of_data));
    there(&run(&[], &[env_cluster], &of_data));
    here(&run(&["--data", data], &[env_cluster], ""));
    here(&run(&["--data", data], &[], &of_cluster));
    here(&run(&[], &[env_data], &of_cluster));
    here(&run(&["--data", data], &[env_data, env_cluster], &of_cluster));
    let both = [
        (run(&["--data", data, "--connect", nowhere], &[], ""), "on the command line"),
        (run(&[], &[env_data, env_cluster], &of_cluster), "in the environment"),
        (run(&[], &[], &(of_data.clone() + &of_cluster)), "in the configuration file"),
    ];
    for (output, place) in both {
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains(&format!("--data and --connect cannot both be set {place}")), "{}", stderr(&output));
    }
    // The same of how a coordinator begins; it fails over its data directory, which is a file.
    let coordinator = |arguments: &[&str]| {
        let mut command = binary::stoa(&["coordinator", "--data", file.to_str().unwrap()]);
        command.args(arguments).env("STOA_BOOTSTRAP", "true").env("STOA_JOIN", nowhere).output().unwrap()
    };
    assert_eq!(coordinator(&[]).status.code(), Some(2));
    assert_eq!(coordinator(&["--join", nowhere]).status.code(), Some(1));
    assert_eq!(coordinator(&["--bootstrap"]).status.code(), Some(1));
}

#[test]
fn loads_csv_and_keeps_nothing_of_a_bad_file() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let (data, good, bad) = (data.to_str().unwrap(), folder.path().join("good.csv"), folder.path().join("bad.csv"));
    fs::write(&good, "k,v,d\n1,1.50,2024-02-29\n2,,2024-03-01\n").unwrap();
    fs::write(&bad, "k,v,d\n3,1.50,2024-02-29\n4,oops,2024-03-01\n").unwrap();
    ok(&stoa(&["load", "--data", data, "t", good.to_str().unwrap(), "--create", "--header"]));
    let count = "SELECT count(*) AS n, count(v) AS v, max(d) AS d FROM t";
    assert_eq!(ok(&sql(Path::new(data), count)), "n,v,d\n2,1,2024-03-01\n");
    let failed = stoa(&["load", "--data", data, "t", good.to_str().unwrap(), bad.to_str().unwrap(), "--header"]);
    fails(&failed, "bad.csv");
    fails(&failed, "line 3");
    fails(&failed, "'v'");
    assert_eq!(ok(&sql(Path::new(data), count)), "n,v,d\n2,1,2024-03-01\n");
    fs::write(&bad, "k,v,d\n3,1.50\n").unwrap();
    fails(&stoa(&["load", "--data", data, "t", bad.to_str().unwrap(), "--header"]), "line 2");
    fails(&stoa(&["load", "--data", data, "nowhere", good.to_str().unwrap()]), "nowhere");
    fails(&stoa(&["load", "--data", data, "t", "no-such-file.csv"]), "no-such-file.csv");
}

#[test]
fn a_duplicate_key_of_a_load_is_named_with_its_file_and_line() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let (data, good, bad) = (data.to_str().unwrap(), folder.path().join("good.csv"), folder.path().join("bad.csv"));
    fs::write(&good, "k,v\n1,b\n2,a\n").unwrap();
    fs::write(&bad, "k,v\n3,c\n1,d\n4,a\n").unwrap();
    ok(&sql(Path::new(data), "CREATE TABLE t (k INT NOT NULL, v TEXT, PRIMARY KEY (k), SORT KEY (v))"));
    ok(&stoa(&["load", "--data", data, "t", good.to_str().unwrap(), "--header"]));
    fs::write(&good, "k,v\n5,b\n6,a\n").unwrap();
    let failed = stoa(&["load", "--data", data, "t", good.to_str().unwrap(), bad.to_str().unwrap(), "--header"]);
    fails(&failed, "bad.csv: table 't', line 3: duplicate key PRIMARY (1) already exists");
    assert_eq!(ok(&sql(Path::new(data), "SELECT count(*) AS n FROM t")), "n\n2\n");
}

#[test]
fn loads_tbl_and_standard_input() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let (data, tbl) = (data.to_str().unwrap(), folder.path().join("rows.tbl"));
    fs::write(&tbl, "1|a b|\n2|c|\n").unwrap();
    ok(&sql(Path::new(data), "CREATE TABLE t (a INT NOT NULL, b TEXT)"));
    ok(&stoa(&["load", "--data", data, "t", tbl.to_str().unwrap()]));
    let mut child = Command::new(env!("CARGO_BIN_EXE_stoa"))
        .args(["load", "--data", data, "t", "-", "--delimiter", ";"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"3;d\n").unwrap();
    assert!(child.wait().unwrap().success());
    assert_eq!(ok(&sql(Path::new(data), "SELECT a, b FROM t ORDER BY a")), "a,b\n1,a b\n2,c\n3,d\n");
}

#[test]
fn one_process_a_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    let mut first = Command::new(env!("CARGO_BIN_EXE_stoa"))
        .args(["sql", "--data", data, "-f", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    // The first process opens the directory when its input ends, so hold the lock through the library here.
    let engine = stoa::engine::Engine::with_setup(folder.path(), &stoa::engine::Setup::from_env()).unwrap();
    fails(&sql(folder.path(), "SELECT 1"), "in use by another process");
    drop(engine);
    drop(first.stdin.take());
    assert!(first.wait().unwrap().success());
}

#[test]
fn damaged_and_foreign_directories_are_named() {
    let folder = tempfile::tempdir().unwrap();
    ok(&sql(folder.path(), "CREATE TABLE a (x INT); INSERT INTO a VALUES (1); CREATE TABLE b (x INT); INSERT INTO b VALUES (2)"));
    ok(&sql(folder.path(), "OPTIMIZE TABLE a FLUSH; OPTIMIZE TABLE b FLUSH"));
    let segment = newest_segment(folder.path());
    let mut bytes = fs::read(&segment).unwrap();
    let middle = bytes.len() / 2;
    bytes.truncate(middle);
    fs::write(&segment, bytes).unwrap();
    let outcomes = [sql(folder.path(), "SELECT * FROM a"), sql(folder.path(), "SELECT * FROM b")];
    let failed: Vec<_> = outcomes.iter().filter(|o| !o.status.success()).collect();
    assert_eq!(failed.len(), 1, "one table is damaged, the other is not");
    fails(failed[0], "damaged");
    fs::write(folder.path().join("stoa.version"), "999\n").unwrap();
    fails(&sql(folder.path(), "SELECT 1"), "version");
}

fn newest_segment(folder: &Path) -> std::path::PathBuf {
    files(folder, "segment").into_iter().max_by_key(|path| path.metadata().unwrap().modified().unwrap()).unwrap()
}

#[test]
fn past_its_memory_limit_a_query_fails_with_that_reason() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    ok(&sql(
        folder.path(),
        "CREATE TABLE t (a BIGINT); INSERT INTO t SELECT * FROM (VALUES (1), (2), (3), (4), (5), (6), (7), (8))",
    ));
    for _ in 0..4 {
        ok(&sql(folder.path(), "INSERT INTO t SELECT x.a * 8 + y.a FROM t x, t y"));
        let n = ok(&sql(folder.path(), "SELECT count(*) AS n FROM t"));
        if n.lines().nth(1).unwrap().parse::<u64>().unwrap() > 4000 {
            break;
        }
    }
    let limits = ["--memory-limit", "64KiB", "--temp-limit", "64KiB"];
    let sorted = ["sql", "--data", data, "-c", "SELECT x.a, y.a FROM t x, t y ORDER BY 1, 2"];
    let output = stoa(&[&sorted[..], &limits[..]].concat());
    fails(&output, "memory");
}

#[test]
fn rows_are_counted_instead_of_written() {
    let folder = tempfile::tempdir().unwrap();
    let sql = "SELECT 'x' AS a UNION ALL SELECT 'y'; SELECT 1 AS a WHERE 1 = 2";
    let output = stoa(&["sql", "--data", folder.path().to_str().unwrap(), "--format", "none", "-c", sql]);
    assert_eq!(ok(&output), "2 rows\n0 rows\n");
}

#[test]
fn results_that_were_complete_before_an_error_are_printed() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().to_str().unwrap();
    for (format, expected) in [("csv", "a\n1\n"), ("json", "[\n{\"a\":1}\n]\n"), ("none", "1 row\n")] {
        let output = stoa(&["sql", "--data", data, "--format", format, "-c", "SELECT 1 AS a; SELECT 1/0 AS b"]);
        fails(&output, "zero");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{format}");
    }
    let table = stoa(&["sql", "--data", data, "-c", "SELECT 1 AS a; SELECT 1/0 AS b"]);
    assert!(String::from_utf8_lossy(&table.stdout).ends_with("1 row\n"), "{table:?}");
}

#[test]
fn tpch_writes_its_times_as_json() {
    let folder = tempfile::tempdir().unwrap();
    let (data, json) = (folder.path().join("data"), folder.path().join("times.json"));
    let run = || {
        stoa(&[
            "tpch",
            "--scale",
            "0.01",
            "--runs",
            "1",
            "--queries",
            "1,6",
            "--data",
            data.to_str().unwrap(),
            "--json",
            json.to_str().unwrap(),
        ])
    };
    let text = ok(&run());
    assert_eq!(text.matches("ok").count(), 2, "{text}");
    let report: serde_json::Value = serde_json::from_str(&fs::read_to_string(&json).unwrap()).unwrap();
    assert!(report["queries"]["q01"].as_f64().unwrap() > 0.0);
    assert!(report["load_seconds"].as_f64().unwrap() > 0.0);
    assert!(report["bytes_on_disk"].as_u64().unwrap() > 0);
    assert!(report["memory_bytes"]["q01"].as_u64().unwrap() > 0);
    if cfg!(target_os = "linux") {
        assert!(text.contains("peak memory of the process"), "{text}");
        assert!(report["peak_resident_bytes"].as_u64().unwrap() > 1_000_000);
    }
    // What is loaded is used again.
    ok(&run());
    let other = stoa(&["tpch", "--scale", "0.02", "--data", data.to_str().unwrap()]);
    fails(&other, "scale 0.02");
    assert!(ok(&stoa(&["inspect", "--data", data.to_str().unwrap()])).contains("lineitem"));
    assert!(ok(&stoa(&["inspect", "--data", data.to_str().unwrap(), "orders"])).contains("o_orderkey"));
}

/// Row groups are read by several threads at once: none may read what another one seeks.
#[test]
fn loads_parquet_with_many_row_groups() {
    use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
    use parquet::arrow::ArrowWriter;
    use parquet::file::properties::WriterProperties;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("t.parquet");
    let keys: ArrayRef = std::sync::Arc::new(Int64Array::from_iter_values((0..400_000).map(|i| i * 7919 % 400_009)));
    let texts: ArrayRef =
        std::sync::Arc::new(StringArray::from_iter_values((0..400_000).map(|i| format!("text {}", i * 31 % 9973))));
    let batch = RecordBatch::try_from_iter([("k", keys), ("s", texts)]).unwrap();
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(2_000)).build();
    let mut writer = ArrowWriter::try_new(fs::File::create(&path).unwrap(), batch.schema(), Some(properties)).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
    let data = folder.path().join("data");
    ok(&stoa(&["load", "--data", data.to_str().unwrap(), "--threads", "8", "t", path.to_str().unwrap(), "--create"]));
    let (sum, length) = (0..400_000i64)
        .fold((0, 0), |(sum, length), i| (sum + i * 7919 % 400_009, length + format!("text {}", i * 31 % 9973).len()));
    let query = "SELECT count(*) AS n, sum(k) AS k, sum(length(s)) AS s FROM t";
    assert_eq!(ok(&sql(&data, query)), format!("n,k,s\n400000,{sum},{length}\n"));
}

/// Runs a command at a terminal, and returns what it shows.
fn at_terminal(command: &str) -> Option<String> {
    let shown =
        Command::new("script").args(["--quiet", "--return", "--command", command, "/dev/null"]).stdin(Stdio::null()).output();
    let Ok(shown) = shown else { return not_tested("there is no script(1) here (Debian: bsdutils)") };
    assert!(shown.status.success(), "{}", String::from_utf8_lossy(&shown.stdout));
    Some(stdout(&shown).replace('\r', ""))
}

#[test]
fn at_a_terminal_the_message_of_a_statement_is_shown() {
    let folder = tempfile::tempdir().unwrap();
    let run = |sql: &str, more: &str| {
        let (stoa, data) = (env!("CARGO_BIN_EXE_stoa"), folder.path().display());
        at_terminal(&format!("{stoa} sql --format csv --data {data} -c '{sql}' {more}"))
    };
    let Some(made) = run("CREATE TABLE t (a INT)", "") else { return };
    assert_eq!(made, "table t created\n");
    assert_eq!(run("INSERT INTO t VALUES (1); SELECT a FROM t", "").unwrap(), "a\n1\n");
    // Programs get rows and nothing else, on both outputs.
    assert_eq!(run("INSERT INTO t VALUES (2)", "2>&1 | cat").unwrap(), "");
    let output = sql(folder.path(), "INSERT INTO t VALUES (2)");
    assert!(output.status.success() && output.stdout.is_empty() && output.stderr.is_empty());
}

#[test]
fn closed_standard_error_changes_no_exit_code() {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{Command, Stdio};

    let folder = tempfile::tempdir().unwrap();
    let sql = |input: [&str; 2]| {
        let mut command = crate::binary::stoa(&["sql", "--format", "csv", "--data", folder.path().to_str().unwrap()]);
        let (_, closed) = std::io::pipe().unwrap();
        command.args(input).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(closed).spawn().unwrap()
    };
    assert_eq!(sql(["-c", "SELEC 1"]).wait().unwrap().code(), Some(1));

    let mut waiting = sql(["-f", "-"]);
    let (mut input, mut output) = (waiting.stdin.take().unwrap(), BufReader::new(waiting.stdout.take().unwrap()));
    input.write_all(b"SELECT 1;\n").unwrap();
    output.read_line(&mut String::new()).unwrap();
    assert!(Command::new("kill").arg(waiting.id().to_string()).status().unwrap().success());
    assert_eq!(wait_until("the command exits", || waiting.try_wait().unwrap()).code(), Some(1));
}
