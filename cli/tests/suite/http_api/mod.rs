//! The HTTP API, on a server and on the coordinators of a cluster.

mod client;
mod queries;
mod tenants;
mod uploads;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};

use serde_json::json;
use stoa_testing::wait_until;

use self::client::{Api, LINES};
use crate::binary::stoa;
use crate::nodes::Cluster;

/// `stoa serve`, which is killed when this is dropped.
struct Server {
    child: Child,
    _output: BufReader<ChildStdout>,
    api: Api,
}

impl Server {
    fn start(data: &Path, password: &str, options: &[&str]) -> Server {
        let ports = ["--mysql-listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--flight", "127.0.0.1:0"];
        let mut command = stoa(&["serve", "--threads", "1", "--password", password]);
        let mut child = command.args(ports).args(options).arg("--data").arg(data).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let line = (&mut output).lines().map(Result::unwrap).find(|line| line.starts_with("console: ")).unwrap();
        let api = Api::at(&line);
        Server { child, _output: output, api: if password.is_empty() { api } else { api.as_user("root", password) } }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn coordinators(cluster: &Cluster) -> Vec<Api> {
    let record = cluster.record();
    let consoles = record["nodes"].as_array().unwrap().iter().filter_map(|node| node["console"].as_str());
    consoles.map(|url| Api::at(url).as_user("root", &cluster.secret())).collect()
}

#[test]
fn a_server_answers_queries() {
    let folder = tempfile::tempdir().unwrap();
    queries::check_all(&Server::start(folder.path(), "se:cret", &[]).api);
}

#[test]
fn a_server_loads_uploads() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "secret", &[]);
    uploads::check_all(std::slice::from_ref(&server.api));
}

#[test]
#[ignore = "full tier"]
fn coordinators_answer_queries_and_load_uploads() {
    let cluster = Cluster::with(3, 2);
    let all = coordinators(&cluster);
    queries::check_all(&all[1]);
    uploads::check_all(&all);
}

#[test]
fn requests_have_the_privileges_of_their_user() {
    let cluster = Cluster::with(3, 1);
    let all = coordinators(&cluster);
    all[0].exec("CREATE USER boss IDENTIFIED BY 'of boss'");
    let boss = all[0].as_user("boss", "of boss");
    for sql in ["CREATE USER ada IDENTIFIED BY 'of ada'", "CREATE USER bob IDENTIFIED BY 'of bob'"] {
        boss.exec(sql);
    }
    for (number, api) in all.iter().enumerate() {
        // Whichever coordinator leads, each creates the table of keys for a user who may only insert.
        boss.exec(&format!("CREATE DATABASE d{number}"));
        boss.exec(&format!("CREATE TABLE d{number}.t (a INT)"));
        boss.exec(&format!("GRANT INSERT ON d{number}.t TO ada"));
        let (ada, path) = (api.as_user("ada", "of ada"), format!("d{number}/t"));
        ada.keyed(&path, "k", b"{\"a\":1}").loaded(1, false);
        api.as_user("boss", "of boss").keyed(&path, "k", b"{\"a\":2}").loaded(1, false);
        assert!([403, 404].contains(&api.as_user("bob", "of bob").keyed(&path, "k", b"{\"a\":1}").status));
        ada.call("query/rows", &json!({ "sql": format!("SELECT * FROM d{number}.t") })).failed(403, "Error 1142");
        ada.ingest(&format!("{path}?on_duplicate=replace"), &[LINES], b"{\"a\":1}").failed(403, "DELETE");
    }
    let ada = all[0].as_user("ada", "of ada");
    ada.exec("SELECT 1");
    boss.exec("ALTER USER ada IDENTIFIED BY 'new'");
    ada.call("exec", &json!({ "sql": "SELECT 1" })).failed(401, "Error 1045");
    all[0].as_user("ada", "new").exec("SELECT 1");
}

#[test]
fn errors_of_accounts_have_the_numbers_of_the_mysql_port() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "secret", &[]);
    for sql in ["CREATE TABLE t (a INT, b INT)", "CREATE USER ada IDENTIFIED BY 'of ada'", "GRANT SELECT (a) ON t TO ada"] {
        server.api.exec(sql);
    }
    let (ada, request) = (server.api.as_user("ada", "of ada"), json!({ "sql": "SELECT b FROM t" }));
    ada.call("exec", &request).failed(403, "Error 1143");
    server.api.exec("ALTER USER ada ACCOUNT LOCK");
    ada.call("exec", &request).failed(401, "Error 3118");
}

#[test]
fn the_audit_log_names_the_port_and_does_not_list_every_request() {
    let cluster = Cluster::with(1, 1);
    let api = coordinators(&cluster).remove(0);
    for _ in 0..20 {
        api.exec("SELECT 1");
    }
    api.as_user("eve", "wrong").call("exec", &json!({ "sql": "SELECT 1" })).failed(401, "Error 1045");
    let logs = std::fs::read_to_string(cluster.path().join("coordinator1.log")).unwrap();
    let logins = logs.matches(r#"login user="root" client="127.0.0.1" port="stoa http""#).count();
    assert!((1..20).contains(&logins) && !logs.contains(r#"port="MySQL""#), "{logs}");
    assert!(logs.contains(r#"login failed user="eve" client="127.0.0.1" port="stoa http""#), "{logs}");
}

#[test]
fn web_pages_run_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "", &[]);
    let (api, json) = (&server.api, ("Content-Type", "application/json"));
    api.exec("CREATE TABLE t (a INT)");
    for (path, body) in [("/api/v2/exec", r#"{"sql":"INSERT INTO t VALUES (1)"}"#), ("/api/v2/ingest/stoa/t?format=csv", "1")] {
        let post = |headers: &[(&str, &str)]| api.post(path, headers, body.as_bytes());
        post(&[json, ("Origin", "http://other.example")]).failed(403, "web pages");
        post(&[json, ("Sec-Fetch-Site", "cross-site")]).failed(403, "web pages");
        post(&[json, ("Host", "other.example")]).failed(403, "host 'other.example'");
        for form in ["text/plain", "Application/X-WWW-Form-Urlencoded", "multipart/form-data; boundary=x"] {
            post(&[("Content-Type", form)]).failed(415, "Content-Type");
        }
        client::read(api.begin("GET", path, &[])).failed(405, "only POST");
    }
    assert_eq!(api.rows("SELECT count(*) FROM t"), json!([[0]]));
}

#[test]
fn logged_in_connections_are_limited_and_not_displaced() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "secret", &["--connections", "1"]);
    let api = &server.api;
    api.exec("CREATE TABLE t (a INT)");
    let mut upload = None;
    // The connection of that statement may not have ended yet.
    wait_until("the upload is admitted", || {
        upload = api.begin_upload("stoa/t", 7);
        upload.is_some()
    });
    api.call("exec", &json!({ "sql": "SELECT 1" })).failed(503, "Error 1040");
    let _idle: Vec<_> = (0..70).map(|_| api.connect()).collect();
    client::send(upload.unwrap(), b"{\"a\":1}").loaded(1, false);
}

#[test]
fn keys_survive_a_kill_a_restore_and_the_recycle_bin() {
    let (folder, row) = (tempfile::tempdir().unwrap(), b"{\"a\":1}");
    let (data, restored) = (folder.path().join("data"), folder.path().join("restored"));
    let server = Server::start(&data, "", &[]);
    server.api.exec("CREATE DATABASE shop");
    server.api.exec("CREATE TABLE shop.t (a INT)");
    server.api.keyed("shop/t", "k", row).loaded(1, false);
    drop(server);
    let place = folder.path().join("backups");
    crate::serve::sql(&data, &format!("BACKUP DATABASE TO '{}'", place.display()));
    // The keys of a dropped table do not stand in the way of a restore.
    let server = Server::start(&restored, "", &[]);
    server.api.exec("CREATE TABLE t (a INT)");
    server.api.keyed("stoa/t", "k", row).loaded(1, false);
    drop(server);
    crate::serve::sql(&restored, &format!("DROP TABLE t; RESTORE DATABASE FROM '{}'", place.display()));
    let inspected = crate::nodes::text(&stoa(&["inspect", "--data"]).arg(&restored).output().unwrap());
    assert!(inspected.contains("shop") && !inspected.contains("idempotency"), "{inspected}");
    let server = Server::start(&restored, "", &[]);
    server.api.keyed("shop/t", "k", row).loaded(1, true);
    uploads::keys_follow_their_database(&server.api, "shop");
}

#[test]
fn keys_expire_and_a_paused_expiry_resumes() {
    use stoa_columnstore::{Options, SchemaChange, TableKind, Ttl};
    use stoa_engine::internal::{Upload, Uploaded};
    use stoa_engine::{Embedded, Session, Store, TtlOptions, TtlTimer};
    use stoa_exec::{CancelToken, Progress, Settings};

    let (folder, cancel) = (tempfile::tempdir().unwrap(), CancelToken::default());
    let store = std::sync::Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap());
    let session = Session::new(store.clone());
    session.run("CREATE TABLE t (a INT)", &cancel, &Progress::default(), &mut |_| Ok::<_, stoa_engine::Error>(())).unwrap();
    let upload = Upload { table: "t".into(), idempotency_key: Some("k".into()), ..Upload::default() };
    let send = || upload.clone().run(&session, Box::new(&b"{\"a\":1}"[..]), &cancel).unwrap();
    let keys = || store.tables().into_iter().find(|def| def.kind() == TableKind::IngestKeys).unwrap();
    let set = |ttl| {
        let def = (*keys()).clone().with_ttl(Some(ttl)).unwrap();
        store.commit_schema(vec![SchemaChange::Alter { table: keys().table_version(), def }]).unwrap();
    };
    // Without the state of its clock, a timer would assume a long downtime.
    let clock = format!("[{},0,0,0]", std::time::UNIX_EPOCH.elapsed().unwrap().as_micros());
    let expire = || assert!(TtlTimer::new(TtlOptions::default(), &clock).tick(&*store, &|_| (), &cancel));
    assert_eq!(send(), Uploaded::Loaded(1));
    let overdue = Ttl { count: 0, since: 1, ..keys().ttl().unwrap().clone() };
    set(Ttl { paused: Some(Ttl::RESTORED.into()), ..overdue.clone() });
    assert_eq!(store.ttl_warnings(), Vec::<String>::new());
    (0..2).for_each(|_| expire());
    assert_eq!((send(), &keys().ttl().unwrap().paused), (Uploaded::Duplicate(1), &None));
    set(overdue);
    expire();
    assert_eq!(send(), Uploaded::Loaded(1));
}
