//! Row policies, column privileges and reused user names, through the HTTP API.

use serde_json::json;

use super::client::{Api, CSV, LINES};
use super::{Server, coordinators};
use crate::nodes::Cluster;

#[test]
fn on_a_server() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "secret", &[]);
    check_all(&server.api, &server.api);
}

#[test]
fn on_a_cluster() {
    let cluster = Cluster::with(2, 1);
    let all = coordinators(&cluster);
    all[0].exec("CREATE USER boss IDENTIFIED BY 'of boss'");
    check_all(&all[0].as_user("boss", "of boss"), &all[1]);
}

fn check_all(boss: &Api, port: &Api) {
    let run = |script: &str| script.split("; ").for_each(|sql| drop(boss.exec(sql)));
    let create_ada = "CREATE USER ada IDENTIFIED BY 'of ada'; GRANT SELECT, INSERT, UPDATE, DELETE ON t TO ada";
    run("CREATE TABLE t (id INT PRIMARY KEY, owner TEXT); INSERT INTO t VALUES (1, 'ada'), (2, 'bob')");
    run(&format!("{create_ada}; CREATE ROW POLICY p ON t USING owner = current_user() TO ALL"));
    let ada = port.as_user("ada", "of ada");
    policies(&ada);
    assert_eq!(boss.rows("SELECT * FROM t ORDER BY id"), json!([[1, "ada"], [2, "bob"], [3, "ada"]]));

    run("CREATE TABLE s (id INT, salary INT DEFAULT 77, CHECK (id < salary)); GRANT SELECT (id), INSERT (id) ON s TO ada");
    columns(&ada);
    assert_eq!(boss.rows("SELECT DISTINCT salary FROM s"), json!([[77]]));

    ada.keyed("stoa/t", "k", br#"{"id":4,"owner":"ada"}"#).loaded(1, false);
    run(&format!("DROP USER ada; {create_ada}"));
    ada.keyed("stoa/t", "k", br#"{"id":5,"owner":"ada"}"#).loaded(1, false);
    ada.keyed("stoa/t", "k", br#"{"id":5,"owner":"ada"}"#).loaded(1, true);
    assert_eq!(ada.rows("SELECT count(*) FROM information_schema.statements WHERE error IS NOT NULL"), json!([[0]]));
}

fn policies(ada: &Api) {
    let request = json!({ "sql": "SELECT id FROM t WHERE id >= ?", "args": [1] });
    assert_eq!(ada.call("query/tuples", &request).json()["results"][0]["rows"], json!([[1]]));
    assert_eq!(ada.exec("DELETE FROM t WHERE id = 2")["rowsAffected"], 0);
    ada.call("exec", &json!({ "sql": "INSERT INTO t VALUES (3, ?)", "args": ["bob"] })).failed(400, "row policies");
    for target in ["stoa/t", "stoa/t?on_duplicate=replace"] {
        ada.ingest(target, &[CSV], b"id,owner\n3,ada\n4,bob\n").failed(400, "row policies");
        ada.keyed(target, "other", br#"{"id":3,"owner":"bob"}"#).failed(400, "row policies");
    }
    let replaced = ada.ingest("stoa/t?on_duplicate=replace", &[LINES], br#"{"id":2,"owner":"ada"}"#);
    assert!(replaced.body.contains("Error 1062"), "{}", replaced.body);
    ada.ingest("stoa/t", &[LINES], br#"{"id":3,"owner":"ada"}"#).loaded(1, false);
}

fn columns(ada: &Api) {
    ada.ingest("stoa/s?columns=id", &[CSV], b"1\n").loaded(1, false);
    assert_eq!(ada.rows("SELECT id FROM s"), json!([[1]]));
    for (response, status) in [
        (ada.call("query/rows", &json!({ "sql": "SELECT * FROM s" })), 403),
        (ada.ingest("stoa/s", &[LINES], br#"{"id":2}"#), 403),
        (ada.ingest("stoa/s?columns=id", &[CSV], b"99\n"), 400),
        (ada.ingest("stoa/s?columns=id", &[CSV], b"2,3\n"), 400),
    ] {
        assert!(response.status == status && !response.body.contains("salary"), "{}: {}", response.status, response.body);
    }
    // The file's own names reach no other column.
    ada.ingest("stoa/s?columns=id", &[LINES], br#"{"id":2,"salary":3}"#).failed(403, "only CSV and TSV");
    ada.ingest("stoa/s?columns=id&header=true", &[CSV], b"id,salary\n2,3\n").loaded(1, false);
}
