//! Uploads, with and without idempotency keys.

use std::io::Write;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch};
use serde_json::json;
use stoa_testing::wait_until;

use super::client::{Api, CSV, JSON, LINES, read, send};

/// More than an INSERT keeps in memory, and more than a small body has.
const MANY: usize = 70_000;

/// `all` are ports of one database.
pub fn check_all(all: &[Api]) {
    let api = &all[all.len() - 1];
    api.exec("CREATE DATABASE logs");
    api.exec("CREATE TABLE logs.t (a INT NOT NULL CHECK (a >= 0), s VARCHAR(20) DEFAULT 'none')");
    api.exec("CREATE TABLE logs.`k e+y` (a INT PRIMARY KEY, s VARCHAR(20))");
    formats_are_read(api);
    bad_uploads_load_nothing(api);
    retries_load_nothing(all);
    keys_are_invisible(api);
    api.keyed("logs/t", "k", b"{\"a\":1}").loaded(1, false);
    keys_follow_their_database(api, "logs");
}

fn lines(rows: usize) -> Vec<u8> {
    (0..rows).flat_map(|a| format!("{{\"a\":{a},\"s\":\"text\"}}\n").into_bytes()).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(vec![], flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn parquet(values: Vec<Option<i32>>) -> Vec<u8> {
    let batch = RecordBatch::try_from_iter([("a", Arc::new(Int32Array::from(values)) as ArrayRef)]).unwrap();
    let mut writer = parquet::arrow::ArrowWriter::try_new(vec![], batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    writer.into_inner().unwrap()
}

/// Checks the number of rows of `t`, and deletes them.
#[track_caller]
fn take(api: &Api, rows: usize) {
    assert_eq!(api.exec("DELETE FROM logs.t")["rowsAffected"], rows);
}

fn formats_are_read(api: &Api) {
    api.ingest("logs/t", &[LINES], b"{\"s\":\"x\",\"a\":1}\n{\"a\":2,\"s\":null}\n").loaded(2, false);
    api.ingest("logs/t", &[JSON, ("Content-Encoding", "gzip")], &gzip(b"[{\"a\":3}]")).loaded(1, false);
    api.ingest("logs/t", &[("Content-Type", "text/csv; charset=latin1")], b"s,a\n\xe9,4\n").loaded(1, false);
    let packed = zstd::encode_all(&b"y|5\n"[..], 1).unwrap();
    api.ingest("logs/t?format=csv&delimiter=%7C&header=false&columns=s,a", &[("Content-Encoding", "zstd")], &packed)
        .loaded(1, false);
    api.ingest("logs/t?format=parquet", &[], &parquet(vec![Some(6)])).loaded(1, false);
    let chunked = api.begin("POST", "/api/v2/ingest/logs/t", &[LINES, ("Transfer-Encoding", "chunked")]);
    send(chunked, b"3\r\n{\"a\r\n4\r\n\":7}\r\n0\r\n\r\n").loaded(1, false);
    api.ingest("logs/t", &[LINES], b"").loaded(0, false);
    let expected = json!([[1, "x"], [2, null], [3, "none"], [4, "é"], [5, "y"], [6, "none"], [7, "none"]]);
    assert_eq!(api.rows("SELECT * FROM logs.t ORDER BY a"), expected);
    let many = lines(MANY);
    send(api.begin_upload("logs/t", many.len()).unwrap(), &many).loaded(MANY, false);
    take(api, MANY + 7);
}

fn bad_uploads_load_nothing(api: &Api) {
    let many = lines(MANY);
    for key in [&[][..], &[("Idempotency-Key", "unused")]] {
        let post = |target: &str, format, body: &[u8]| api.ingest(target, &[key, &[format]].concat(), body);
        post("logs/t", CSV, b"a,s\n1,x\nno,y\n").failed(400, "line 3");
        post("logs/t", LINES, b"{\"a\":1}\n{\"a\":-1}\n").failed(400, "line 2");
        post("logs/t", LINES, &[&many[..], b"{\"a\":"].concat()).failed(400, &format!("line {}", MANY + 1));
        // The client is still sending when this error is found.
        post("logs/t", LINES, &[b"{\"a\":\"no\"}\n", &many.repeat(8)[..]].concat()).failed(400, "line 1");
        post("logs/k%20e+y", LINES, b"{\"a\":1}\n{\"a\":2}\n{\"a\":1}\n").failed(400, "Error 1062");
        post("logs/t", JSON, b"[{\"a\":1},\n{\"a\":2}").failed(400, "not closed");
        let packed = gzip(&many);
        post("logs/t", LINES, &packed[..packed.len() - 4]).failed(400, "request body");
        post("logs/t?format=parquet", CSV, b"PAR1").failed(400, "request body");
        post("logs/t?format=parquet", CSV, &parquet(vec![Some(1), None])).failed(400, "row 2");
    }
    api.ingest("logs/t?skip_bad_rows=1", &[CSV], b"1,x\n").failed(400, "skip_bad_rows");
    api.ingest("logs/t?delimeter=,", &[CSV], b"1,x\n").failed(400, "unknown option 'delimeter'");
    api.ingest("logs/t", &[CSV, ("Content-Encoding", "br")], b"1,x\n").failed(415, "br");
    api.ingest("logs/t", &[], b"1,x\n").failed(415, "unknown format");
    api.ingest("logs/nowhere", &[CSV], b"1,x\n").failed(404, "nowhere");
    assert!(api.anonymous().begin_upload("logs/t", 9).is_none() && api.begin_upload("logs/nowhere", 9).is_none());
    read(api.begin("POST", "/api/v2/ingest/logs/t", &[CSV, ("Content-Length", "5000000000")])).failed(413, "exceeds");
    for sent in [&many[..], b"{\"a\":1}\n"] {
        api.begin_upload("logs/t", sent.len() + 1).unwrap().write_all(sent).unwrap();
        let loads = "SELECT id FROM information_schema.processlist WHERE info LIKE 'COPY%'";
        wait_until("the truncated upload ends", || api.rows(loads) == json!([]));
    }
    api.keyed("logs/t", "unused", b"{\"a\":1}").loaded(1, false);
    take(api, 1);
}

fn retries_load_nothing(all: &[Api]) {
    let (api, many) = (&all[0], lines(MANY));
    api.keyed("logs/t", "large", &many).loaded(MANY, false);
    all[all.len() - 1].keyed("logs/t", "large", &gzip(&many)).loaded(MANY, true);
    api.keyed("logs/t", "large", &many[1..]).failed(422, "Idempotency-Key");
    api.keyed("logs/t?on_duplicate=ignore", "large", &many).failed(422, "Idempotency-Key");
    api.keyed("logs/t", &"k".repeat(256), b"").failed(400, "255 bytes");
    take(api, MANY);
    for (round, table) in ["t", "k%20e+y"].repeat(4).into_iter().enumerate() {
        let (path, key, body) = (format!("/api/v2/ingest/logs/{table}"), (round / 2).to_string(), format!("{{\"a\":{round}}}"));
        let headers = [LINES, ("Idempotency-Key", &key)];
        let sent = Vec::from_iter(all.iter().cycle().take(6).map(|api| api.request(&path, &headers, body.as_bytes())));
        let replies = Vec::from_iter(sent.into_iter().map(|stream| read(stream).json()));
        let is_first = |reply: &&serde_json::Value| reply["duplicate"] == false;
        assert!(replies.iter().filter(is_first).count() == 1 && replies.iter().all(|reply| reply["rowsAffected"] == 1));
    }
    take(api, 4);
    api.keyed("logs/k%20e+y?on_duplicate=ignore", "ignored", &lines(2)).loaded(1, false);
    api.ingest("logs/k%20e+y?on_duplicate=replace", &[CSV], b"a,s\n3,new\n").loaded(2, false);
    assert_eq!(api.rows("SELECT a, s FROM logs.`k e+y` WHERE a < 4 ORDER BY a"), json!([[0, "text"], [1, null], [3, "new"]]));
}

fn keys_are_invisible(api: &Api) {
    let run = |sql: &str| api.call("query/rows", &json!({ "sql": sql, "database": "logs" }));
    let tables = ["tables", "columns", "statistics", "table_constraints", "stored_columns", "stored_segments"];
    let listings = tables.map(|table| format!("SELECT * FROM information_schema.{table}"));
    for sql in listings.iter().map(String::as_str).chain(["SHOW TABLES", "SHOW TABLE STATUS", "SHOW COLUMNAR MERGE STATUS"]) {
        let listed = run(sql).json().to_string();
        assert!(!listed.contains("#ingest") && !listed.contains("idempotency"), "{sql}: {listed}");
    }
    for verb in ["SELECT * FROM", "DELETE FROM", "DESCRIBE", "SHOW CREATE TABLE", "TRUNCATE", "DROP TABLE", "CREATE TABLE c LIKE"]
    {
        assert_ne!(run(&format!("{verb} `\u{1}#ingest`")).status, 200, "{verb}");
    }
    api.ingest("logs/%01%23ingest", &[CSV], b"1\n").failed(404, "invalid table name");
}

/// Table `t` of the database has the key `k`.
pub fn keys_follow_their_database(api: &Api, database: &str) {
    let retry = |database: &str| api.keyed(&format!("{database}/t"), "k", b"{\"a\":1}");
    api.exec(&format!("DROP DATABASE {database}"));
    api.exec(&format!("CREATE DATABASE {database}"));
    api.exec(&format!("CREATE TABLE {database}.t (a INT)"));
    retry(database).loaded(1, false);
    api.exec(&format!("UNDROP DATABASE {database} AS former"));
    retry("former").loaded(1, true);
}
