//! Iceberg REST catalogs as databases, against a loopback catalog whose tables have no snapshots.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use crate::binary::{fails, stoa};
use crate::deployments::{Deployment, Server, create_user};
use crate::nodes::{Cluster, text};
use crate::place::Place;

const TOKEN: &str = r#"CREDENTIALS '{"token": "hush"}'"#;

/// A catalog with the prefix `house`, whose namespace `eu.sales` has the tables `Items` and `orders`.
struct Catalog {
    url: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The targets of the requests.
    requests: Vec<String>,
    /// The valid Authorization header, or its beginning.
    authorization: String,
    issued: usize,
    columns: Vec<&'static str>,
    prefix: &'static str,
    /// Connections are closed without a response.
    is_down: bool,
    /// The namespace has `Orders` beside `orders`.
    has_twin: bool,
}

impl Catalog {
    fn start() -> Catalog {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let state =
            State { authorization: "Bearer hush".into(), columns: vec!["id", "amount"], prefix: "house", ..State::default() };
        let catalog = Catalog { url: url.clone(), state: Arc::new(Mutex::new(state)) };
        let state = catalog.state.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                serve(&stream, &url, &state);
            }
        });
        catalog
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// `more` are further members of CONFIG.
    fn create(&self, name: &str, more: &str, credentials: &str) -> String {
        let config = format!(r#"{{"warehouse": "s3://house/", "namespace": "eu.sales"{more}}}"#);
        format!("CREATE DATABASE {name} FROM ICEBERG '{}' CONFIG '{config}' {credentials}", self.url)
    }

    /// The requests that an action causes, without those for the configuration, which each node caches.
    fn requests<T>(&self, action: impl FnOnce() -> T) -> Vec<String> {
        self.state().requests.clear();
        action();
        let requests = std::mem::take(&mut self.state().requests).into_iter().filter(|target| !target.starts_with("/v1/config"));
        requests.map(|target| target.rsplit('/').next().unwrap().to_owned()).collect()
    }
}

fn serve(mut stream: &TcpStream, url: &str, state: &Mutex<State>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let lines: Vec<String> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut form = vec![0; header("content-length: ").parse().unwrap_or(0)];
    reader.read_exact(&mut form).ok()?;
    let (target, mut state) = (lines.first()?.split(' ').nth(1)?, state.lock().unwrap());
    state.requests.push(target.to_owned());
    if state.is_down {
        return None;
    }
    let (status, body) = match target {
        "/v1/oauth/tokens" if form.ends_with(b"&client_id=me&client_secret=hush") => {
            state.issued += 1;
            state.authorization = format!("Bearer issued{}", state.issued);
            (200, json!({"access_token": format!("issued{}", state.issued), "expires_in": 3600}))
        }
        _ if !header("authorization: ").starts_with(&state.authorization) => {
            (401, json!({"error": {"message": header("authorization: "), "type": "NotAuthorizedException"}}))
        }
        _ => respond(target, url, &state).map_or((404, json!({})), |body| (200, body)),
    };
    let body = body.to_string();
    let response = format!("HTTP/1.1 {status} Status\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).ok()
}

fn respond(target: &str, url: &str, state: &State) -> Option<Value> {
    if target == "/v1/config?warehouse=s3%3A%2F%2Fhouse%2F" {
        let overrides = json!({"prefix": state.prefix, "uri": format!("{url}/elsewhere")});
        return Some(json!({"defaults": {"prefix": "other"}, "overrides": overrides}));
    }
    let page = |name: &str, next: Option<&str>| json!({"identifiers": [{"namespace": ["eu", "sales"], "name": name}], "next-page-token": next});
    match target.strip_prefix("/v1/house/namespaces/eu%1Fsales")? {
        "" => Some(json!({"namespace": ["eu", "sales"]})),
        "/tables" => Some(page("orders", Some("a b"))),
        "/tables?pageToken=a%20b" => Some(page(if state.has_twin { "Orders" } else { "Items" }, None)),
        "/tables/orders" | "/tables/Orders" | "/tables/Items" => Some(json!({"metadata": metadata(url, &state.columns)})),
        _ => None,
    }
}

fn metadata(url: &str, columns: &[&str]) -> Value {
    let fields = (1..).zip(columns).map(|(id, name)| json!({"id": id, "name": name, "required": false, "type": "long"}));
    json!({
        "format-version": 2, "table-uuid": "9c12d441-03fe-4693-9a96-a0705ddf69c1", "location": format!("{url}/table"),
        "last-sequence-number": 0, "last-updated-ms": 1_700_000_000_000_u64, "last-column-id": columns.len(),
        "current-schema-id": 0, "schemas": [{"type": "struct", "schema-id": 0, "fields": Vec::from_iter(fields)}],
        "default-spec-id": 0, "partition-specs": [{"spec-id": 0, "fields": []}], "last-partition-id": 999,
        "default-sort-order-id": 0, "sort-orders": [{"order-id": 0, "fields": []}], "properties": {}, "snapshots": [],
    })
}

#[test]
fn on_a_server() {
    let catalog = Catalog::start();
    let mut deployment = Deployment::Server(Server::start(&["--files", &catalog.url]));
    check(&deployment, &catalog);
    // The server now lacks --files.
    deployment.restart();
    assert!(catalog.requests(|| deployment.fails("boss", "SELECT * FROM lake.orders", "--files")).is_empty());
    deployment.fails("boss", &catalog.create("other", "", TOKEN), "--files");
}

#[test]
#[ignore = "full tier"]
fn on_a_cluster() {
    let catalog = Catalog::start();
    check(&Deployment::Cluster(Cluster::start_with(2, 1, &[("STOA_FILES", &catalog.url)])), &catalog);
}

fn check(deployment: &Deployment, catalog: &Catalog) {
    deployment.set_up("CREATE TABLE t (id BIGINT); INSERT INTO t VALUES (1)");
    deployment.ok("boss", &format!("{}; GRANT SELECT ON stoa.t TO ada", create_user("ada")));
    creation(deployment, catalog);
    privileges(deployment, catalog);
    queries(deployment, catalog);
    listings(deployment, catalog);
    read_only(deployment);
    secrets(deployment);
}

/// On a cluster, a follower forwards these statements.
fn creation(deployment: &Deployment, catalog: &Catalog) {
    let create = catalog.create("lake", "", TOKEN);
    deployment.ok("boss", "GRANT CREATE ON *.* TO ada");
    assert!(catalog.requests(|| deployment.fails("ada", &create, "may not use FILE")).is_empty());
    deployment.ok("boss", "GRANT FILE ON *.* TO ada");
    let (credential, unlisted) = (r#"CREDENTIALS '{"credential": "me:hush"}'"#, Catalog::start());
    for (sql, error) in [
        (catalog.create("lake", r#", "warehose": "x""#, TOKEN), "unknown option 'warehose'"),
        (catalog.create("lake", "", r#"CREDENTIALS '{"token": "wrong-hush"}'"#), "authentication failed"),
        (catalog.create("lake", &format!(r#", "oauth2-server-uri": "{}/v1/oauth/tokens""#, unlisted.url), credential), "--files"),
        (create.replace("eu.sales", "missing"), "namespace 'missing' does not exist"),
    ] {
        deployment.fails("ada", &sql, error);
    }
    assert!(unlisted.state().requests.is_empty());
    catalog.state().prefix = "../..";
    deployment.fails("ada", &create, "invalid prefix");
    catalog.state().prefix = "house";
    assert!(!deployment.ok("boss", "SHOW DATABASES").contains("lake"));
    deployment.ok("ada", &create);
    deployment.fails("ada", &create, "exists");
    deployment.ok("ada", &catalog.create("IF NOT EXISTS lake", "", TOKEN));
    deployment.ok("boss", "REVOKE CREATE, FILE ON *.* FROM ada");
}

fn privileges(deployment: &Deployment, catalog: &Catalog) {
    deployment.ok("boss", "CREATE VIEW v AS SELECT id FROM lake.orders; GRANT SELECT ON stoa.v TO ada");
    for sql in ["SELECT * FROM lake.orders", "SELECT * FROM lake.missing", "DESCRIBE lake.orders"] {
        assert!(catalog.requests(|| deployment.fails("ada", sql, "may not use SELECT")).is_empty(), "{sql}");
    }
    assert_eq!(deployment.ok("ada", "SELECT count(*) FROM v"), "0");
    for sql in ["EXPLAIN SELECT * FROM v", "SELECT * FROM v, lake.orders"] {
        deployment.fails("ada", sql, "may not use SELECT on lake.orders");
    }
    deployment.ok("boss", "GRANT SELECT (id) ON lake.orders TO ada");
    assert_eq!(deployment.ok("ada", "SELECT count(id) FROM lake.orders"), "0");
    deployment.fails("ada", "SELECT amount FROM lake.orders", "permission denied");
    let columns = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'lake'";
    assert_eq!(deployment.ok("ada", columns), "orders id");
    catalog.state().has_twin = true;
    assert!(deployment.connect("ada").run("SELECT id FROM lake.`Orders`").contains("ambiguous"));
    assert_eq!(deployment.ok("ada", columns), "orders id");
    catalog.state().has_twin = false;
    deployment.ok("boss", "GRANT SELECT ON lake.items TO ada");
    assert_eq!(deployment.ok("ada", "SELECT count(amount) FROM lake.items"), "0");
    deployment.ok("boss", "GRANT SELECT ON lake.* TO ada");
}

fn queries(deployment: &Deployment, catalog: &Catalog) {
    deployment.ok("boss", "CREATE FUNCTION order_count() RETURNS BIGINT RETURN (SELECT count(*) FROM lake.orders)");
    for (user, sql, expected) in [
        ("ada", "SELECT count(*) FROM lake.orders a JOIN lake.orders b USING (id) JOIN v USING (id)", "0"),
        ("ada", "SELECT t.id FROM t LEFT JOIN lake.orders ON orders.id = t.id", "1"),
        ("ada", "USE lake; SELECT count(*) FROM orders", "0"),
        ("boss", "SELECT order_count() + order_count()", "0"),
    ] {
        // A second run must not find a cached plan.
        for _ in 0..2 {
            assert_eq!(catalog.requests(|| assert!(deployment.ok(user, sql).ends_with(expected), "{sql}")), ["orders"], "{sql}");
        }
    }
    for sql in ["INSERT INTO t SELECT id FROM lake.orders", "CREATE TABLE copied AS SELECT * FROM lake.orders"] {
        assert_eq!(catalog.requests(|| deployment.ok("boss", sql)), ["orders"], "{sql}");
    }
    let shadowed = "USE lake; WITH orders AS (SELECT 1 AS a) SELECT a FROM orders";
    assert!(catalog.requests(|| deployment.ok("ada", shadowed)).is_empty());
    deployment.fails("ada", "SELECT * FROM lake.missing", "'lake.missing' does");

    let mut session = deployment.connect("ada");
    session.ok("PREPARE s FROM 'SELECT o.* FROM t LEFT JOIN lake.orders o ON o.id = t.id'");
    assert_eq!(session.ok("EXECUTE s"), "NULL NULL");
    catalog.state().columns.push("added");
    assert_eq!(catalog.requests(|| assert_eq!(session.ok("EXECUTE s"), "NULL NULL NULL")), ["orders"]);
}

fn listings(deployment: &Deployment, catalog: &Catalog) {
    for sql in ["USE lake; SHOW TABLES", "SHOW TABLES FROM lake"] {
        let tables = deployment.ok("ada", sql);
        assert!(tables.contains("Items") && tables.contains("orders"), "{sql}: {tables}");
    }
    for sql in ["DESCRIBE lake.items", "SHOW COLUMNS FROM lake.orders"] {
        assert!(deployment.ok("ada", sql).to_lowercase().contains("amount bigint"), "{sql}");
    }
    deployment.fails("ada", "DESCRIBE lake.missing", "lake.missing' does");
    let all = "SELECT count(*) FROM information_schema.tables WHERE engine = 'iceberg'";
    assert_eq!(deployment.ok("ada", all), "2");

    catalog.state().is_down = true;
    for sql in [
        "SELECT count(*) FROM information_schema.tables WHERE table_schema = 'stoa'",
        "SELECT count(*) FROM information_schema.tables WHERE table_schema = database()",
        "SELECT count(*) FROM information_schema.columns WHERE table_schema = 'information_schema'",
        "SHOW TABLES",
        "SHOW DATABASES",
        "SELECT * FROM t",
    ] {
        assert!(catalog.requests(|| deployment.ok("ada", sql)).is_empty(), "{sql}");
    }
    assert_eq!(deployment.ok("ada", all), "0");
    deployment.ok("ada", "SELECT count(*) FROM information_schema.columns");
    for sql in ["USE lake; SHOW TABLES", "SHOW TABLES FROM lake", "SELECT * FROM lake.orders"] {
        deployment.fails("ada", sql, "Iceberg catalog of database 'lake'");
    }
    catalog.state().is_down = false;
}

fn read_only(deployment: &Deployment) {
    for sql in [
        "CREATE TABLE lake.fresh (a INT)",
        "USE lake; CREATE TEMPORARY TABLE fresh (a INT)",
        "CREATE VIEW lake.fresh AS SELECT 1",
        "CREATE SEQUENCE lake.fresh",
        "CREATE FUNCTION lake.fresh() RETURNS INT RETURN 1",
        "RENAME TABLE t TO lake.fresh",
        "INSERT INTO lake.orders VALUES (1, 2, 3)",
        "UPDATE lake.orders SET id = 1",
        "USE lake; DELETE FROM orders",
        "ALTER TABLE lake.orders ADD COLUMN a INT",
        "TRUNCATE TABLE lake.orders",
        "DROP TABLE IF EXISTS lake.orders",
    ] {
        deployment.fails("boss", sql, "database 'lake' is read-only");
    }
}

fn secrets(deployment: &Deployment) {
    let shown = deployment.ok("ada", "SHOW CREATE DATABASE lake");
    assert!(shown.contains("FROM ICEBERG") && shown.contains("<CREDENTIALS REDACTED>") && !shown.contains("hush"), "{shown}");
    let mut session = deployment.connect("boss");
    for statement in ["SHOW CREATE VIEW", "DESCRIBE", "SELECT * FROM"] {
        for entry in ["catalog", "CATALOG"] {
            let result = session.run(&format!("{statement} lake.`\u{1}#{entry}`"));
            assert!(result.starts_with("error") && !result.contains("hush"), "{result}");
        }
    }
    for table in ["statements", "views", "processlist"] {
        assert!(!deployment.ok("boss", &format!("SELECT * FROM information_schema.{table}")).contains("hush"), "{table}");
    }
    assert!(!deployment.logs().contains("hush"));
}

#[test]
fn a_data_directory_keeps_the_catalog_until_it_is_dropped() {
    let (catalog, place) = (Catalog::start(), Place::new());
    place.csv(&catalog.create("lake", r#", "token": "hush""#, ""));
    assert!(!place.csv("SHOW CREATE DATABASE lake").contains("hush"));
    assert_eq!(place.csv("SELECT count(*) AS n FROM lake.orders, lake.items"), "n\n0\n");
    place.csv("DROP DATABASE lake");
    fails(&place.run("SELECT * FROM lake.orders"), "does not exist");
    place.csv("UNDROP DATABASE lake");
    assert_eq!(place.csv("SELECT count(*) AS n FROM lake.orders"), "n\n0\n");
    place.csv("DROP DATABASE lake PURGE; CREATE DATABASE lake; CREATE TABLE lake.orders (a INT)");
}

#[test]
fn tokens_are_cached_and_replaced_when_they_are_refused() {
    let catalog = Catalog::start();
    let deployment = Deployment::Server(Server::start(&["--files", &catalog.url]));
    deployment.set_up("CREATE TABLE t (id BIGINT)");
    deployment.fails("boss", &catalog.create("lake", "", r#"CREDENTIALS '{"credential": "me:wrong"}'"#), "issued no token");
    deployment.ok("boss", &catalog.create("lake", "", r#"CREDENTIALS '{"credential": "me:hush"}'"#));
    let query = || deployment.ok("boss", "SELECT count(*) FROM lake.orders");
    assert_eq!(catalog.requests(query), ["orders"]);
    catalog.state().authorization = "revoked".into();
    assert_eq!(catalog.requests(query), ["orders", "tokens", "orders"]);
}

#[test]
fn requests_are_signed_with_the_keys_of_the_node() {
    let (catalog, folder) = (Catalog::start(), tempfile::tempdir().unwrap());
    catalog.state().authorization = "AWS4-HMAC-SHA256 Credential=key/".into();
    let options = r#", "rest.sigv4-enabled": true, "rest.signing-name": "glue", "rest.signing-region": "eu-west-1""#;
    let sql = format!("{}; USE lake; SHOW TABLES", catalog.create("lake", options, ""));
    let variables = [
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_REGION", "us-east-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let output = stoa(&["sql", "-c", &sql, "--data"]).arg(folder.path().join("data")).envs(variables).output().unwrap();
    assert!(output.status.success() && text(&output).contains("orders"), "{}", text(&output));
}
