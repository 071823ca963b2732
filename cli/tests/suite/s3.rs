//! Backups in S3-compatible storage: a server of the test's own that takes, gives, lists and removes objects, whole and in parts.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use md5::{Digest, Md5};
use stoa::engine::{Engine, Setup};
use stoa_exec::{CancelToken, Settings};

use crate::backup_location::in_bucket;
use crate::binary::stoa;
use crate::nodes::{Cluster, text};

/// What is stored, and what was seen.
#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    /// Objects that are being uploaded: their parts by number.
    uploads: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    /// The bytes of the largest request or answer.
    largest: usize,
}

type Shared = Arc<Mutex<Bucket>>;

/// Serves until the process ends; the address, and what is stored.
fn serve() -> (String, Shared) {
    let (listener, bucket) = (TcpListener::bind("127.0.0.1:0").unwrap(), Shared::default());
    let (address, shared) = (listener.local_addr().unwrap().to_string(), bucket.clone());
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let bucket = shared.clone();
            std::thread::spawn(move || while answer(&connection, &bucket).is_some() {});
        }
    });
    (address, bucket)
}

/// Serves objects by their paths until the process ends, and returns the endpoint.
pub fn serve_objects(objects: &[(&str, &str)]) -> String {
    let (address, bucket) = serve();
    bucket.lock().unwrap().objects.extend(objects.iter().map(|(path, body)| ((*path).to_owned(), body.as_bytes().to_vec())));
    format!("http://{address}")
}

struct Request {
    method: String,
    path: String,
    query: BTreeMap<String, String>,
    /// The first and the last byte that are wanted.
    range: Option<(usize, usize)>,
    body: Vec<u8>,
}

/// Answers one request; `None` when the connection ends.
fn answer(connection: &TcpStream, bucket: &Shared) -> Option<()> {
    let request = read(connection)?;
    let (is_head, mut bucket) = (request.method == "HEAD", bucket.lock().unwrap());
    let length = request.body.len();
    let (status, headers, found) = respond(request, &mut bucket);
    let sent = if is_head { 0 } else { found.len() };
    bucket.largest = bucket.largest.max(sent).max(length);
    drop(bucket);
    let tag = if headers.contains("ETag") { String::new() } else { format!("ETag: \"{}\"\r\n", tag(&found)) };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\n{tag}{headers}Last-Modified: Tue, 03 Mar 2026 10:00:00 GMT\r\n\r\n",
        found.len()
    );
    let body = if is_head { &[][..] } else { &found };
    let mut connection = connection;
    connection.write_all(&[head.as_bytes(), body].concat()).ok()
}

fn read(connection: &TcpStream) -> Option<Request> {
    let mut reader = BufReader::new(connection);
    let mut line = String::new();
    reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
    let mut words = line.split(' ');
    let (method, target) = (words.next()?.to_owned(), words.next()?.to_owned());
    let (mut length, mut range) = (0, None);
    loop {
        let mut header = String::new();
        reader.read_line(&mut header).ok()?;
        match header.trim().split_once(':') {
            Some((name, value)) if name.eq_ignore_ascii_case("content-length") => length = value.trim().parse().ok()?,
            Some((name, value)) if name.eq_ignore_ascii_case("range") => {
                let (first, last) = value.trim().strip_prefix("bytes=")?.split_once('-')?;
                range = Some((first.parse().ok()?, last.parse().ok()?));
            }
            Some(_) => {}
            None => break,
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name.to_owned(), value.replace("%2F", "/"))
    };
    let query = query.split('&').map(pair).collect();
    Some(Request { method, path: path.replace("%3D", "=").replace("%23", "#").replace("%25", "%"), query, range, body })
}

/// The tag of an object as a header.
fn tag(object: &[u8]) -> String {
    Md5::digest(object).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn respond(request: Request, bucket: &mut Bucket) -> (&'static str, String, Vec<u8>) {
    let Request { method, path, query, range, body } = request;
    let plain = |status, body: &str| (status, String::new(), body.as_bytes().to_vec());
    let upload = query.get("uploadId").map(|id| format!("{path} {id}"));
    match (&*method, upload, query.get("prefix")) {
        ("POST", None, _) if query.contains_key("uploads") => {
            let id = bucket.uploads.len() + 1;
            bucket.uploads.insert(format!("{path} {id}"), BTreeMap::new());
            plain("200 OK", &format!("<InitiateMultipartUploadResult><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"))
        }
        ("PUT", Some(upload), _) => {
            let (number, parts) = (query["partNumber"].parse().unwrap(), bucket.uploads.get_mut(&upload).unwrap());
            let headers = format!("ETag: \"{}\"\r\n", tag(&body));
            parts.insert(number, body);
            ("200 OK", headers, vec![])
        }
        ("POST", Some(upload), _) => {
            let parts = bucket.uploads.remove(&upload).unwrap();
            let object: Vec<u8> = parts.into_values().flatten().collect();
            let done = format!("<CompleteMultipartUploadResult><ETag>{}</ETag></CompleteMultipartUploadResult>", tag(&object));
            bucket.objects.insert(path, object);
            plain("200 OK", &done)
        }
        ("PUT", None, _) => {
            bucket.objects.insert(path, body);
            plain("200 OK", "")
        }
        ("GET", None, Some(prefix)) => plain("200 OK", &list(&path, prefix, bucket)),
        ("GET" | "HEAD", None, None) => match (bucket.objects.get(&path), range) {
            (Some(object), None) => ("200 OK", format!("ETag: \"{}\"\r\n", tag(object)), object.clone()),
            (Some(object), Some((first, last))) if first < object.len() => {
                let end = object.len().min(last + 1);
                let headers = format!("Content-Range: bytes {first}-{}/{}\r\n", end - 1, object.len());
                ("206 Partial Content", headers, object[first..end].to_vec())
            }
            (Some(_), _) => plain("416 Range Not Satisfiable", ""),
            (None, _) => plain("404 Not Found", "<Error><Code>NoSuchKey</Code></Error>"),
        },
        ("DELETE", None, _) => {
            bucket.objects.remove(&path);
            plain("204 No Content", "")
        }
        _ => plain("405 Method Not Allowed", ""),
    }
}

fn list(path: &str, prefix: &str, bucket: &Bucket) -> String {
    let root = format!("{}/", path.trim_end_matches('/'));
    let mut found = String::from("<ListBucketResult><IsTruncated>false</IsTruncated>");
    for (key, object) in &bucket.objects {
        let Some(key) = key.strip_prefix(&root).filter(|key| key.starts_with(prefix)) else { continue };
        let when = format!("<LastModified>2026-03-03T10:00:00.000Z</LastModified><ETag>{}</ETag>", tag(object));
        found.push_str(&format!("<Contents><Key>{key}</Key>{when}<Size>{}</Size></Contents>", object.len()));
    }
    found + "</ListBucketResult>"
}

/// The variables by which nodes reach the server: the endpoint, and keys, so that they look for neither elsewhere.
fn variables(endpoint: &str) -> [(&str, &str); 6] {
    [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT", endpoint),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", "somebody"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_REGION", "somewhere"),
    ]
}

#[test]
fn backups_in_an_object_store() {
    let (address, bucket) = serve();
    let endpoint = format!("http://{address}");
    let external = in_bucket(&tempfile::tempdir().unwrap());
    let place = external.as_deref().unwrap_or("s3://bucket/some/where");
    let environment = if external.is_some() { vec![] } else { variables(&endpoint).to_vec() };
    let cluster = Cluster::start_with(1, 2, &environment);
    let rows = (1..=1000).map(|a| format!("({a})")).collect::<Vec<_>>().join(", ");
    cluster.ok(&format!("CREATE TABLE t (a BIGINT PRIMARY KEY); INSERT INTO t VALUES {rows}; OPTIMIZE TABLE t FLUSH"));
    let backup = &format!("BACKUP DATABASE stoa WITH DIFFERENTIAL TO '{place}'");
    cluster.ok(backup);
    let segments = || bucket.lock().unwrap().objects.keys().filter(|key| key.contains("/segments/")).count();
    let first = segments();
    assert_eq!(first > 0, external.is_none());
    assert!(bucket.lock().unwrap().objects.keys().all(|key| key.starts_with("/bucket/some/where/")), "{first}");
    cluster.ok("INSERT INTO t VALUES (2000)");
    cluster.ok(backup);
    assert_eq!(segments(), first);
    cluster.ok(&format!("RESTORE DATABASE stoa AS copy FROM '{place}'"));
    let output =
        cluster.command(&["sql", "--database", "copy", "--format", "csv", "-c", "SELECT count(*) AS n, max(a) AS a FROM t"]);
    assert_eq!(text(&{ output }.output().unwrap()), "n,a\n1001,2000\n");
    cluster.fails(&format!("RESTORE DATABASE stoa AS other FROM '{place}-else'"), "no backup found");
    assert!(!cluster.ok(&format!("CHECK BACKUPS IN '{place}'")).contains("damaged"));
    cluster.ok(&format!("DROP BACKUPS IN '{place}' KEEP 1"));
    assert_eq!((cluster.ok(&format!("SHOW BACKUPS IN '{place}'")).lines().count(), segments()), (2, first));
}

/// Bytes that nothing compresses, in one segment of more than one part.
fn fill(folder: &std::path::Path) {
    const ROWS: i64 = 600_000;
    let storage = stoa_columnstore::Options { default_partitions: 1, ..Default::default() };
    let setup = Setup { memory_limit: 1 << 30, threads: 1, settings: Settings::default(), storage };
    let engine = Engine::with_setup(folder, &setup).unwrap();
    engine.run("CREATE TABLE t (a BIGINT, b BIGINT)", &CancelToken::default(), &mut |_| Ok(())).unwrap();
    let column = |seed: i64| {
        let value = |i: i64| {
            i.wrapping_add(seed).wrapping_mul(0x5851_f42d_4c95_7f2d).rotate_left(29).wrapping_mul(-0x61c8_8646_80b5_83eb)
        };
        Arc::new(Int64Array::from_iter_values((0..ROWS).map(value))) as ArrayRef
    };
    let mut rows = engine.rows("t").unwrap();
    rows.push(&RecordBatch::try_from_iter([("a", column(1)), ("b", column(7_000_000))]).unwrap()).unwrap();
    rows.finish().unwrap();
}

#[test]
fn large_segments_go_in_parts() {
    const PART: usize = 8 << 20;
    let ((address, bucket), folder) = (serve(), tempfile::tempdir().unwrap());
    let endpoint = format!("http://{address}");
    let data = |name: &str| folder.path().join(name).display().to_string();
    let external = in_bucket(&folder);
    let place = external.as_deref().unwrap_or("s3://bucket/large");
    fill(&folder.path().join("from"));
    let sql = |folder: &str, sql: &str| {
        let mut command = stoa(&["sql", "--data", &data(folder), "--format", "csv", "-c", sql]);
        if external.is_none() {
            command.envs(variables(&endpoint));
        }
        // Other variables of the environment are left out.
        #[cfg(unix)]
        command.env("X", <std::ffi::OsString as std::os::unix::ffi::OsStringExt>::from_vec(vec![0xff]));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    sql("from", &format!("BACKUP DATABASE TO '{place}'"));
    let segment = bucket.lock().unwrap().objects.values().map(Vec::len).max().unwrap_or(0);
    assert!(external.is_some() || segment > PART, "{segment} bytes are one part");
    sql("to", &format!("RESTORE DATABASE FROM '{place}'"));
    let sums = "SELECT count(*) AS n, min(a) AS a, max(b) AS b FROM t";
    assert_eq!(sql("to", sums), sql("from", sums));
    let bucket = bucket.lock().unwrap();
    assert!(bucket.largest <= PART && bucket.uploads.is_empty(), "{} bytes in one request", bucket.largest);
}

#[test]
fn files_at_addresses_are_tables() {
    let (address, bucket) = serve();
    let folder = tempfile::tempdir().unwrap();
    let run = |sql: &str| {
        let mut command = stoa(&["sql", "--data", "data", "--format", "csv", "-c", sql]);
        let command = command.current_dir(folder.path()).envs(variables(&format!("http://{address}")));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    run(
        "COPY (SELECT a, md5(CAST(a AS VARCHAR)) AS t FROM generate_series(1, 150000) s(a)) TO 'x.parquet'; COPY (SELECT 1 AS a) TO 'y.csv'",
    );
    let [parquet, csv] = ["x.parquet", "y.csv"].map(|name| std::fs::read(folder.path().join(name)).unwrap());
    let size = parquet.len();
    for (key, object) in [("/data/s/k=1/x.parquet", parquet.clone()), ("/data/s/k=2/x.parquet", parquet), ("/data/s/y.csv", csv)]
    {
        bucket.lock().unwrap().objects.insert(key.to_owned(), object);
    }
    bucket.lock().unwrap().largest = 0;
    let sums = "SELECT count(*) AS n, sum(a) AS s FROM";
    assert_eq!(run(&format!("{sums} 'http://{address}/data/s/k=1/x.parquet' WHERE a <= 10")), "n,s\n10,55\n");
    assert_eq!(run(&format!("{sums} 's3://data/s/*/x.parquet' WHERE k = 2 AND a > 149999")), "n,s\n1,150000\n");
    let largest = bucket.lock().unwrap().largest;
    assert!(largest < size / 2, "{largest} bytes of {size} were sent at once");
    assert_eq!(run(&format!("{sums} 'http://{address}/data/s/y.csv'")), "n,s\n1,1\n");
    assert_eq!(run("SELECT max(t) AS t FROM 's3://data/s/k=1/x.parquet' WHERE a = 7"), "t\n8f14e45fceea167a5a36dedd4bea2543\n");
    let mut missing = stoa(&["sql", "--data", "data", "-c", &format!("SELECT * FROM 'http://{address}/data/none.csv'")]);
    let missing = missing.current_dir(folder.path()).output().unwrap();
    crate::binary::fails(&missing, "none.csv");
}

#[test]
fn listings_keep_keys_and_detect_lake_tables() {
    let (address, bucket) = serve();
    let folder = tempfile::tempdir().unwrap();
    for key in ["h/t=10%3A00/a#1.csv", "h/_temporary/a.csv", "d/_delta_log/0.json", "d/p/a.parquet"] {
        bucket.lock().unwrap().objects.insert(format!("/b/{key}"), b"a\n1\n".to_vec());
    }
    let run = |key: &str| {
        let mut command = stoa(&["sql", "--data", "data", "--format", "csv", "-c", &format!("SELECT * FROM 's3://b/{key}'")]);
        command.current_dir(folder.path()).envs(variables(&format!("http://{address}"))).output().unwrap()
    };
    for key in ["h/*/*.csv", "h/t=10%253A00/a%231.csv"] {
        assert_eq!(text(&run(key)), "a,t\n1,10:00\n", "{key}");
    }
    for key in ["d", "d/p/*.parquet", "d/**/*.parquet"] {
        crate::binary::fails(&run(key), "Delta Lake");
    }
}

#[test]
fn leaves_read_objects() {
    let (address, bucket) = serve();
    let rows = |count: u32| (1..=count).map(|id| format!("{id},{}\n", "x".repeat(100))).collect::<Vec<_>>().concat();
    let put = |key: &str, count| {
        bucket.lock().unwrap().objects.insert(format!("/bucket/{key}"), format!("id,s\n{}", rows(count)).into())
    };
    put("open/large.csv", 12_000);
    put("closed/a.csv", 1);
    for file in 0..17 {
        put(&format!("open/many/{file}.csv"), 1 + file);
    }
    let endpoint = format!("http://{address}");
    let options = [("STOA_FILES", "s3://bucket/open"), ("STOA_ALWAYS_SHUFFLE", "1")];
    let cluster = Cluster::start_with(1, 2, &[&variables(&endpoint)[..], &options].concat());
    cluster.ok("CREATE TABLE t (id INT, s TEXT, SHARD KEY (id))");
    let totals = |from: &str| format!("SELECT count(*) AS n, sum(id) AS s FROM {from}");
    for (files, expected) in [("'s3://bucket/open/large.csv'", "n,s\n12000,72006000\n"), ("'many/*.csv'", "n,s\n153,969\n")] {
        assert!(cluster.ok(&format!("EXPLAIN {}", totals(files))).contains("read by the leaves"));
        assert_eq!(cluster.ok(&totals(files)), expected);
        cluster.ok(&format!("TRUNCATE t; COPY t FROM {files}"));
        assert_eq!(cluster.ok(&totals("t")), expected);
    }
    cluster.fails("COPY t FROM 's3://bucket/closed/a.csv'", "outside the allowed directories");
}
