//! The Data API.

use serde_json::json;
use stoa_testing::wait_until;

use super::client::{Api, JSON, read};

pub fn check_all(api: &Api) {
    values_keep_their_types(api);
    arguments_are_parameters(api);
    errors_have_a_status(api);
    results_are_streamed(api);
    a_disconnect_cancels(api);
}

fn values_keep_their_types(api: &Api) {
    api.exec(
        "CREATE TABLE typed (id BIGINT AUTO_INCREMENT PRIMARY KEY, u BIGINT UNSIGNED, d DECIMAL(20,2), f DOUBLE, yes BOOL, \
         day DATE, at DATETIME(6), s VARCHAR(9), raw BLOB, doc JSON)",
    );
    let args = json!([u64::MAX, "123456789012345678.91", 1.0, true, "2024-02-29", "2024-02-29 01:02:03.000004", "é\"\n", [1]]);
    let sql = "INSERT INTO `typed` VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, x'00ff', ?)";
    assert_eq!(api.call("exec", &json!({ "sql": sql, "args": args })).json(), json!({ "lastInsertId": 1, "rowsAffected": 1 }));
    let result = api.call("query/tuples", &json!({ "sql": "SELECT * FROM typed", "database": "stoa" })).json();
    let row = json!([1, args[0], args[1], 1.0, 1, args[4], args[5], args[6], "AP8=", [1]]);
    assert_eq!(result["results"][0]["rows"], json!([row]));
    let columns = result["results"][0]["columns"].as_array().unwrap();
    assert_eq!(columns[0], json!({ "name": "id", "dataType": "BIGINT", "nullable": false }));
    let types = Vec::from_iter(columns[1..].iter().map(|column| column["dataType"].as_str().unwrap())).join(" ");
    assert_eq!(types, "UNSIGNED BIGINT DECIMAL(20,2) DOUBLE TINYINT DATE DATETIME VARCHAR BLOB JSON");
    assert_eq!(api.rows("SELECT 'nan'::DOUBLE, '-inf'::DOUBLE, NULL"), json!([["NaN", "-Infinity", null]]));
    let objects = api.post("/api/v1/query/rows", &[JSON], br#"{"sql": "SELECT 1 AS a, 2 AS a, 3 AS a_1"}"#).json();
    assert_eq!(objects, json!({ "results": [{ "rows": [{ "a": 1, "a_2": 2, "a_1": 3 }] }] }));
    assert_eq!(api.rows("DELETE FROM typed"), json!([]));
    assert!(api.rows("EXPLAIN SELECT 1")[0][0].is_string());
}

fn arguments_are_parameters(api: &Api) {
    let args = r#"["\\' OR 1=1 -- ?", 100000000000000000001, 12345678901234567.89, 0.1, null, 1]"#;
    let request = format!(r#"{{"sql": "SELECT ?, '?', ?, ?, ?, ? LIMIT ?", "args": {args}}}"#);
    let found = api.post("/api/v2/query/tuples", &[JSON], request.as_bytes()).json();
    let row = json!(["\\' OR 1=1 -- ?", "?", "100000000000000000001", "12345678901234567.89", 0.1, null]);
    assert_eq!(found["results"][0]["rows"], json!([row]));
    api.call("exec", &json!({ "sql": "SELECT ?", "args": [1, 2] })).failed(400, "Error 1210");
}

fn errors_have_a_status(api: &Api) {
    let run = |api: &Api, sql: &str| api.call("query/rows", &json!({ "sql": sql }));
    assert_eq!(read(api.anonymous().begin("GET", "/ping", &[])).body, "pong");
    for other in [api.anonymous(), api.as_user("root", "wrong")] {
        let refused = run(&other, "SELECT 1");
        refused.failed(401, "Error 1045 (28000): Access denied");
        assert!(refused.head.contains("www-authenticate: basic") && refused.head.contains("connection: close"));
    }
    run(api, "SELECT * FROM nowhere").failed(404, "Error 1146 (42S02): ");
    run(api, "SELEC 1").failed(400, "Error 1064");
    run(api, " ").failed(400, "Error 1065");
    run(api, "BEGIN").failed(400, "rolled back");
    run(api, "INSERT INTO typed (u) VALUES (1); SELECT 1").failed(400, "multiple statements");
    run(api, "LOAD DATA LOCAL INFILE 'f.csv' INTO TABLE typed").failed(400, "/api/v2/ingest");
    api.call("exec", &json!({ "sql": "SELECT 1", "database": "nowhere" })).failed(404, "Error 1049");
    api.call("exec", &json!({ "sql": "SELECT 1", "arg": [] })).failed(400, "unknown field `arg`");
    api.call("nothing", &json!({})).failed(404, "unknown endpoint");
    api.post("/api/v2/exec", &[JSON], &vec![b' '; 5 << 20]).failed(413, "exceeds 4194304 bytes");
    assert_eq!(api.rows("SELECT count(*) FROM typed"), json!([[0]]));
}

fn running(api: &Api, mark: &str) -> serde_json::Value {
    api.rows(&format!("SELECT id FROM information_schema.processlist WHERE info LIKE concat('%AS ', '{mark}%')"))
}

fn endless(api: &Api, sql: &str, mark: &str) -> std::net::TcpStream {
    let sql = format!("{sql} AS {mark} FROM generate_series(1, 100000000000) AS g(n)");
    let stream = api.request("/api/v2/query/tuples", &[JSON], json!({ "sql": sql }).to_string().as_bytes());
    wait_until("the query runs", || running(api, mark) != json!([]));
    stream
}

fn results_are_streamed(api: &Api) {
    let all = api.call("query/tuples", &json!({ "sql": "SELECT n, repeat('x', 100) FROM generate_series(1, 30000) AS g(n)" }));
    assert!(all.head.contains("transfer-encoding: chunked"));
    let all = all.json();
    assert_eq!((all["results"][0]["rows"].as_array().unwrap().len(), all.get("error")), (30_000, None));
    // This client does not read, so the query waits for it.
    let stream = endless(api, "SELECT repeat('x', 100)", "unread");
    stream.peek(&mut [0]).unwrap();
    api.exec(&format!("KILL QUERY {}", running(api, "unread")[0][0]));
    wait_until("the query ends", || running(api, "unread") == json!([]));
    assert_eq!(read(stream).json()["error"]["code"], 1317);
}

fn a_disconnect_cancels(api: &Api) {
    for (sql, mark) in [("SELECT n", "streamed"), ("SELECT sum(n % 7)", "silent")] {
        drop(endless(api, sql, mark));
        wait_until("the query ends", || running(api, mark) == json!([]));
    }
}
