//! Requests as a browser sends them, over a data directory.

use std::time::Duration;

use serde_json::{Value, json};
use stoa_columnstore::Options;
use stoa_engine::Embedded;
use stoa_exec::Settings;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{WebRequest, WebResponse};
use stoa_server::Directory;

use super::*;

struct Browser {
    console: Console,
    cookies: String,
    host: String,
    _dir: tempfile::TempDir,
}

fn browser(password: &str) -> Browser {
    let dir = tempfile::tempdir().unwrap();
    let store = Embedded::open(dir.path(), Options::default(), Settings::default(), 2, 1 << 28).unwrap();
    let console = Console::new(Arc::new(Directory::new(Arc::new(store), password)), !password.is_empty());
    Browser { console, cookies: String::new(), host: "localhost:8040".into(), _dir: dir }
}

impl Browser {
    fn request(&self, path: &str, body: &Value) -> WebRequest {
        WebRequest {
            is_post: true,
            path: path.into(),
            host: self.host.clone(),
            cookies: self.cookies.clone(),
            mark: "console".into(),
            body: body.to_string().into_bytes(),
            ..WebRequest::default()
        }
    }

    fn answer(&self, request: &WebRequest) -> (u16, Value, WebResponse) {
        let response = self.console.answer(request, &Cancelled::default());
        (response.status, serde_json::from_slice(&response.body).unwrap_or_default(), response)
    }

    fn post(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let (status, answer, response) = self.answer(&self.request(path, body));
        if let Some(cookie) = response.cookie {
            assert!(cookie.contains("; HttpOnly; SameSite=Strict"));
            self.cookies = format!("other=1; {}", cookie.split(';').next().unwrap());
        }
        (status, answer)
    }

    fn run(&mut self, sql: &str, tab: &str) -> Value {
        let (status, answer) = self.post("/api/run", &json!({ "sql": sql, "tab": tab, "rows": 3 }));
        assert_eq!(status, 200, "{answer}");
        answer
    }
}

#[test]
fn statements_run_and_their_texts_stay_texts() {
    let mut browser = browser("");
    assert_eq!(browser.post("/api/run", &json!({ "sql": "SELECT 1" })).0, 401);
    assert_eq!(
        browser.post("/api/login", &json!({})),
        (200, json!({ "user": "root", "cluster": false, "version": env!("CARGO_PKG_VERSION") }))
    );
    let answer = browser.run(
        "CREATE TABLE t (a INT, b TEXT); INSERT INTO t VALUES (1, '<b>\"</script>'), (2, NULL); SELECT * FROM t ORDER BY a",
        "",
    );
    let result = &answer["results"][2];
    assert_eq!(result["rows"], json!([["1", "<b>\"</script>"], ["2", null]]));
    assert_eq!(result["columns"][0], json!({ "name": "a", "type": "INT", "numeric": true }));
    let all = browser.run("SELECT * FROM generate_series(1, 1000000)", "");
    assert_eq!((&all["results"][0]["more"], all["results"][0]["rows"].as_array().unwrap().len()), (&json!(true), 3));
    let wrong = browser.run("SELECT 1;\nSELECT nothing FROM t; SELECT 2", "");
    assert_eq!(wrong["results"].as_array().unwrap().len(), 1);
    assert!(wrong["error"]["message"].as_str().unwrap().contains("nothing"), "{wrong}");
    let ended = browser.run("SELECT error, info FROM information_schema.statements ORDER BY id DESC LIMIT 1", "");
    let ended = &ended["results"][0]["rows"][0];
    assert!(ended[0].as_str().unwrap().contains("nothing") && ended[1] == "SELECT nothing FROM t", "{ended}");
    let plan = browser.run("EXPLAIN (ANALYZE, FORMAT JSON) SELECT count(*) FROM t", "");
    let plan: Value = serde_json::from_str(plan["results"][0]["plan"].as_str().unwrap()).unwrap();
    assert_eq!(plan["plans"][0]["plan"]["rows"], 1);
}

#[test]
fn a_tab_has_a_session_of_its_own() {
    let mut browser = browser("");
    browser.post("/api/login", &json!({}));
    browser.run("CREATE TABLE t (a INT)", "one");
    assert_eq!(browser.run("BEGIN; INSERT INTO t VALUES (1)", "one")["transaction"], true);
    assert_eq!(browser.run("SELECT count(*) FROM t", "two")["results"][0]["rows"], json!([["0"]]));
    assert_eq!(browser.run("SELECT count(*) FROM t", "one")["results"][0]["rows"], json!([["1"]]));
    assert_eq!(browser.run("COMMIT", "one")["transaction"], false);
    assert_eq!(browser.run("SELECT count(*) FROM t", "two")["results"][0]["rows"], json!([["1"]]));
}

#[test]
fn a_password_is_needed_until_the_login_ends() {
    let mut browser = browser("secret");
    assert_eq!(browser.post("/api/login", &json!({})).0, 401);
    assert_eq!(browser.post("/api/login", &json!({ "user": "root", "password": "wrong" })).0, 401);
    assert_eq!(browser.post("/api/login", &json!({ "user": "root", "password": "secret" })).0, 200);
    browser.run("SELECT 1", "");
    assert_eq!(browser.post("/api/login", &json!({})).0, 200);
    let cookies = browser.cookies.clone();
    assert_eq!(browser.post("/api/logout", &json!({})).0, 200);
    browser.cookies = cookies;
    assert_eq!(browser.post("/api/run", &json!({ "sql": "SELECT 1" })).0, 401);
}

#[test]
fn other_origins_do_nothing() {
    let mut own = browser("");
    own.post("/api/login", &json!({}));
    let run = json!({ "sql": "CREATE TABLE stolen (a INT)" });
    let without_mark = WebRequest { mark: String::new(), ..own.request("/api/run", &run) };
    assert_eq!(own.answer(&without_mark).0, 403);
    // A name that another site has given to this machine.
    for (host, status) in [("evil.example:8040", 403), ("127.0.0.1:8040", 200), ("[::1]:8040", 200), ("localhost", 200)] {
        own.host = host.into();
        assert_eq!(own.answer(&own.request("/api/login", &json!({}))).0, status, "{host}");
        let page = WebRequest { is_post: false, path: "/".into(), host: host.into(), ..WebRequest::default() };
        assert_eq!(own.answer(&page).0, status, "{host}");
    }
    own.host = "localhost:8040".into();
    assert_eq!(own.run("SHOW TABLES", "")["results"][0]["rows"], json!([]));
}

#[test]
fn the_host_check_and_the_login_follow_the_password_of_root() {
    let mut browser = browser("");
    let anonymous = |browser: &Browser, host: &str| {
        let request = WebRequest { host: host.into(), cookies: String::new(), ..browser.request("/api/login", &json!({})) };
        browser.answer(&request).0
    };
    // A server without users takes any name for root.
    browser.post("/api/login", &json!({ "user": "anyone" }));
    assert_eq!(browser.run("ALTER USER root IDENTIFIED BY 'secret'", "tab")["error"], Value::Null);
    assert_eq!(browser.post("/api/run", &json!({ "sql": "SELECT 1", "tab": "tab" })).0, 401);
    assert_eq!(["localhost", "db.example"].map(|host| anonymous(&browser, host)), [401, 401]);
    browser.post("/api/login", &json!({ "user": "root", "password": "secret" }));
    assert_eq!(browser.run("ALTER USER root IDENTIFIED BY ''", "")["error"], Value::Null);
    assert_eq!(["localhost", "db.example"].map(|host| anonymous(&browser, host)), [200, 403]);
}

#[test]
fn a_login_follows_its_account() {
    let mut browser = browser("secret");
    let [root, ada] = ["root", "ada"].map(|user| json!({ "user": user, "password": "secret" }));
    browser.post("/api/login", &root);
    browser.run("CREATE TABLE t (a INT)", "");
    let of_root = browser.cookies.clone();
    // The statuses in an open tab and in a new session, and the transactions that remain.
    for (change, statuses, open) in [
        ("ALTER USER ada WITH MAX_USER_CONNECTIONS 1", [200, 503], "1"),
        ("ALTER USER ada ACCOUNT LOCK", [200, 401], "1"),
        ("ALTER USER ada IDENTIFIED BY 'other'", [401, 401], "0"),
        ("DROP USER ada", [401, 401], "0"),
    ] {
        let create = "DROP USER IF EXISTS ada; CREATE USER ada IDENTIFIED BY 'secret'; GRANT INSERT ON stoa.t TO ada";
        assert_eq!(browser.run(create, "")["error"], Value::Null);
        browser.post("/api/login", &ada);
        assert_eq!(browser.run("BEGIN; INSERT INTO t VALUES (1)", "tab")["transaction"], true);
        let of_ada = std::mem::replace(&mut browser.cookies, of_root.clone());
        assert_eq!(browser.run(change, "")["error"], Value::Null);
        let as_ada = |path: &str, tab: &str| {
            let request = browser.request(path, &json!({ "sql": "SELECT 1", "tab": tab }));
            browser.answer(&WebRequest { cookies: of_ada.clone(), ..request }).0
        };
        as_ada("/api/heartbeat", "tab");
        assert_eq!(["tab", ""].map(|tab| as_ada("/api/run", tab)), statuses, "{change}");
        assert_eq!(as_ada("/api/login", ""), statuses[0], "{change}");
        let count =
            browser.answer(&browser.request("/api/run", &json!({ "sql": "SELECT count(*) FROM information_schema.innodb_trx" })));
        assert_eq!(count.1["results"][0]["rows"], json!([[open]]), "{change}");
        as_ada("/api/logout", "");
    }
}

#[test]
fn a_profile_takes_one_query() {
    let mut browser = browser("");
    browser.post("/api/login", &json!({}));
    browser.run("CREATE TABLE t AS SELECT 1 AS a", "");
    for text in ["SELECT 1; DROP TABLE t", "DELETE FROM t", "WITH d AS (DELETE FROM t RETURNING a) SELECT * FROM d"] {
        let request = json!({ "sql": format!("EXPLAIN (ANALYZE, FORMAT JSON) {text}"), "single": true });
        // The profile of a DELETE runs only its scan.
        assert_eq!(browser.post("/api/run", &request).1["error"].is_object(), !text.starts_with("DELETE"), "{text}");
        assert_eq!(browser.run("SELECT a FROM t", "")["results"][0]["rows"], json!([["1"]]), "{text}");
    }
}

#[test]
fn closed_and_silent_tabs_lose_their_transactions() {
    let mut browser = browser("");
    browser.post("/api/login", &json!({}));
    browser.run("CREATE TABLE t (a INT)", "idle");
    for tab in ["closed", "silent"] {
        browser.run("BEGIN; INSERT INTO t VALUES (1)", tab);
    }
    browser.post("/api/close", &json!({ "tab": "closed" }));
    assert_eq!(browser.post("/api/heartbeat", &json!({ "tab": "silent" })).0, 200);
    browser.console.logins.sweep(Duration::MAX);
    assert_eq!(browser.run("SELECT count(*) FROM information_schema.innodb_trx", "")["results"][0]["rows"], json!([["1"]]));
    browser.console.logins.sweep(Duration::ZERO);
    let answer = browser.run("COMMIT", "silent");
    assert!(answer["error"]["message"].as_str().unwrap().contains("the session was ended"), "{answer}");
    for tab in ["silent", "idle"] {
        assert_eq!(browser.run("SELECT count(*) FROM t", tab)["results"][0]["rows"], json!([["0"]]));
    }
}

#[test]
fn an_evicted_tab_gets_an_error() {
    let mut browser = browser("");
    browser.post("/api/login", &json!({}));
    browser.run("CREATE TABLE t (a INT); BEGIN; INSERT INTO t VALUES (1)", "first");
    for (sql, survives) in [("SELECT 1", true), ("BEGIN", false)] {
        for tab in 0..logins::TABS {
            browser.run(sql, &format!("{sql} {tab}"));
        }
        let answer = browser.run("INSERT INTO t VALUES (2)", "first");
        assert_eq!(answer["transaction"], survives, "{answer}");
        assert_eq!(answer["error"].to_string().contains("more than 16 tabs"), !survives, "{answer}");
    }
    assert_eq!(browser.run("SELECT count(*) FROM t", "first")["results"][0]["rows"], json!([["0"]]));
}
