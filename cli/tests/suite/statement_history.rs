//! The statement history, the monitoring of `stoa serve`, and the permissions of what servers write.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use stoa_testing::{satisfies, wait_until};

use crate::binary::{files, stoa};
use crate::faults::flip_bit;
use crate::nodes::{Cluster, text};
use crate::operations::{page, value};
use crate::serve::{Server, sql, start};

const SLOW: &str = "SELECT a, max(md5(concat(a, i))) FROM t, generate_series(1, 100000) g(i) GROUP BY a";
const SECRETS: [&str; 5] = [
    "CREATE USER u IDENTIFIED 'sesame'",
    "CREATE SECRET (TYPE s3, KEY_ID 'k', SECRET 'sesame')",
    "SELECT * FROM 'ftp://ada:sesame@localhost/a.csv?signature=sesame'",
    "CREATE PIPELINE p AS LOAD DATA S3 'b/p' CREDENTIALS '{\"aws_secret_access_key\": \"sesame\"}' INTO TABLE nothing",
    "PREPARE s FROM 'SELECT CAST(? AS INT) AS password'; EXECUTE s('sesame')",
];

fn serve(data: &Path, options: &[&str]) -> Server {
    let log = File::options().create(true).append(true).open(data.with_extension("log")).unwrap();
    start(stoa(&["serve", "--threads", "1", "--http", "127.0.0.1:0", "--flight", "127.0.0.1:0"]).args(options).stderr(log), data)
}

/// The rows of a result, without its header.
fn rows(csv: &str) -> String {
    csv.split_once('\n').map_or("", |(_, rows)| rows).trim_end().to_owned()
}

fn all_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.flat_map(|entry| all_below(&entry.path())).chain([folder.to_owned()]).collect()
}

fn is_in_a_file(folder: &Path, part: &str) -> bool {
    all_below(folder).iter().flat_map(fs::read).any(|bytes| String::from_utf8_lossy(&bytes).contains(part))
}

fn assert_private(paths: &[PathBuf]) {
    let is_open = |path: &&PathBuf| fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o077 != 0);
    assert_eq!(paths.iter().filter(is_open).collect::<Vec<_>>(), Vec::<&PathBuf>::new());
}

#[test]
fn the_history_of_a_server_survives_a_kill_and_damage() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let server = serve(&data, &[]);
    sql(&data, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2); INSERT INTO t VALUES (3); CREATE RESOURCE POOL small");
    sql(&data, SLOW);
    let entry = "SELECT user, client, db, rows_returned, rows_read > 0, profile LIKE '%Scan t%', length(digest) \
                 FROM information_schema.statements WHERE info LIKE 'SELECT a, max(md5%'";
    let totals = "SELECT sum(calls), sum(errors), sum(rows_changed) FROM information_schema.statement_digests \
                  WHERE digest_text = 'INSERT INTO t VALUES (...)'";
    let of_mysql = "SELECT count_star, sum_rows_affected FROM performance_schema.events_statements_summary_by_digest \
                    WHERE digest_text LIKE 'INSERT%'";
    let check = || {
        let found = [entry, totals, of_mysql].map(|query| rows(&sql(&data, query)));
        assert_eq!(found, ["root,127.0.0.1,stoa,3,true,true,16", "2,0,3", "2,3"]);
    };
    check();
    wait_until("the totals are saved", || is_in_a_file(&data.join("history"), "generate_series(?, ?)"));
    assert_private(&all_below(&data));
    server.kill();
    for path in files(&data, "history") {
        fs::write(&path, [fs::read(&path).unwrap(), b"\xffSH\xfe\xff\xff\xff\x7f torn".to_vec()].concat()).unwrap();
    }

    let server = serve(&data, &[]);
    check();
    let ids = "SET @n = (SELECT count(*) - count(DISTINCT id) FROM information_schema.statements); SELECT @n";
    assert_eq!(rows(&sql(&data, ids)), "0");
    server.stop();

    let server = serve(&data, &[]);
    rows(&sql(&data, "SET PERSIST history_size = '1GiB', history_retention = '30d'"));
    server.stop();
    let server = serve(&data, &["--history-size", "0"]);
    check();
    assert_eq!(rows(&sql(&data, "SELECT @@history_size, @@history_retention")), "1073741824,2592000");
    rows(&sql(&data, "SET PERSIST history_size = DEFAULT"));
    assert_eq!([entry, totals].map(|query| rows(&sql(&data, query))), ["", ",,"]);
    server.stop();
    assert!(files(&data, "history").is_empty());
}

#[test]
fn a_server_has_metrics_health_and_a_slow_log_without_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let (data, input) = (folder.path().join("data"), folder.path().join("input"));
    fs::create_dir(&input).unwrap();
    fs::write(input.join("a.csv"), "x\n").unwrap();
    let server = serve(&data, &["--metrics", "127.0.0.1:0", "--slow-query", "0.005", "--files", input.to_str().unwrap()]);
    let log = || fs::read_to_string(data.with_extension("log")).unwrap();
    let address = log().split_once("health checks address=").unwrap().1.lines().next().unwrap().to_owned();
    assert!(page(&address, "GET /health").1.starts_with("ok\n"));

    sql(&data, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1)");
    sql(&data, SLOW);
    assert!(log().lines().any(|line| line.contains("slow statement") && line.contains(SLOW)), "{}", log());
    for statement in SECRETS {
        assert!(!stoa(&["sql", "-c", statement, "--data"]).arg(&data).output().unwrap().status.success(), "{statement}");
    }
    let metrics = page(&address, "GET /metrics").1;
    assert_eq!(value(&metrics, "stoa_statements_total{outcome=\"failed\"}"), 5.0);
    assert!(value(&metrics, "stoa_statement_seconds_bucket{le=\"0.005\"}") < value(&metrics, "stoa_statement_seconds_count"));
    assert_eq!(rows(&sql(&data, "SELECT count(error) FROM information_schema.statements")), "5");

    sql(&data, "OPTIMIZE TABLE t FLUSH; CREATE TABLE u (a INT)");
    flip_bit(&files(&data, "segment")[0], |length| length / 2);
    sql(
        &data,
        &format!("CHECK TABLE t; CREATE PIPELINE p AS LOAD DATA FS '{}/*' INTO TABLE u; START PIPELINE p", input.display()),
    );
    wait_until("both troubles are reported", || {
        satisfies(page(&address, "GET /health").1, |body| {
            body.contains("pipeline stoa.p has stopped") && body.contains("damaged")
        })
    });
    server.stop();
    assert!(is_in_a_file(&data, "with a password") && !is_in_a_file(folder.path(), "sesame"), "{}", log());
}

#[test]
fn the_metrics_of_a_server_stay_on_loopback() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = stoa(&["serve", "--mysql-listen", "127.0.0.1:0", "--metrics", "0.0.0.0:0", "--data"]);
    let refused = command.arg(folder.path()).output().unwrap();
    assert!(!refused.status.success() && text(&refused).contains("--insecure-metrics"), "{}", text(&refused));
}

#[test]
fn users_see_their_own_history_on_all_coordinators() {
    let cluster = Cluster::with(2, 2);
    let through = |coordinator: usize, user: &str, sql: &str| {
        let mut command = cluster.command_at(&cluster.address(coordinator), &["sql", "--format", "csv", "-c", sql]);
        let output = command.env("STOA_USER", user).env("STOA_PASSWORD", "sesame").output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        rows(&String::from_utf8(output.stdout).unwrap())
    };
    cluster.ok("CREATE TABLE t AS SELECT i FROM generate_series(1, 50000) g(i); CREATE VIEW v AS SELECT i FROM t");
    cluster.ok("CREATE USER boss IDENTIFIED BY 'sesame'");
    through(
        0,
        "boss",
        "CREATE USER ada IDENTIFIED BY 'sesame'; CREATE USER bob IDENTIFIED BY 'sesame'; GRANT SELECT ON v TO ada",
    );
    through(1, "ada", "SELECT i FROM v");
    let entry =
        "SELECT count(*), sum(rows_returned), count(rows_read) FROM information_schema.statements WHERE info = 'SELECT i FROM v'";
    let totals = "SELECT sum(calls), count(peak_memory), min(node) FROM information_schema.statement_digests \
                  WHERE digest_text = 'SELECT i FROM v'";
    let check = |user: &str, expected: [&str; 2]| {
        let expected = expected.map(|row| row.replace("NODE", &cluster.address(1)));
        wait_until(user, || satisfies([entry, totals].map(|query| through(0, user, query)), |found| *found == expected));
    };
    check("boss", ["1,50000,1", "1,1,NODE"]);
    check("bob", ["0,,0", ",0,"]);
    through(0, "boss", "SET PERSIST history_size = '1GiB'");
    cluster.stop();
    // The setting overrides the option from the start.
    let started = stoa(&["cluster", "start", "--dir", cluster.dir()]).env("STOA_HISTORY_SIZE", "0").output().unwrap();
    assert!(started.status.success(), "{}", text(&started));
    check("ada", ["1,50000,0", "1,0,NODE"]);

    assert!(!is_in_a_file(cluster.path(), "sesame"));
    // The test has made the folder itself.
    assert_private(all_below(cluster.path()).split_last().unwrap().1);
}
