//! RESTORE DATABASE between a data directory and a cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use stoa_testing::wait_until;

use crate::backup_location::backup_location;
use crate::binary::{fails, files, stoa};
use crate::coordinators::leader;
use crate::faults::flip_bit;
use crate::nodes::{Cluster, succeeded, text};
use crate::place::{Place, write};

const SCHEMA: &str = "CREATE DATABASE shop COLLATE utf8mb4_general_ci; USE shop; SET native_types = ON;
    CREATE SEQUENCE tickets START 100 INCREMENT BY 5;
    CREATE REFERENCE TABLE kinds (id INT PRIMARY KEY, name VARCHAR(9) COLLATE utf8mb4_bin);
    CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, mail VARCHAR(40) UNIQUE, ticket BIGINT DEFAULT nextval('tickets'),
        kind INT NOT NULL DEFAULT 1, old INT, price DECIMAL(12, 2) CHECK (price >= 0), twice DECIMAL(13, 2) AS (price * 2) STORED,
        SHARD KEY (id), SORT KEY (kind), KEY by_price (price)) COMMENT 'sales';
    CREATE TABLE typed (a TINYINT UNSIGNED, b DOUBLE, c DATE, d DATETIME(3), e TIMESTAMPTZ, f TIME, g BLOB, h JSON, i UUID, j INT[],
        k STRUCT(x INT, y TEXT), l MAP(TEXT, INT), m INTERVAL, n ENUM('p', 'q'), o BOOLEAN);
    CREATE TABLE events (id INT, at DATETIME) TTL at + INTERVAL 1 DAY;
    CREATE TABLE clicks (id INT);
    INSERT INTO kinds VALUES (1, 'one'), (2, 'One');
    INSERT INTO orders (mail, price) SELECT 'm' || x, x FROM generate_series(1, 300) g(x); OPTIMIZE TABLE orders FLUSH;
    DELETE FROM orders WHERE price % 7 = 0; ALTER TABLE orders DROP old, ADD note TEXT DEFAULT 'none';
    INSERT INTO orders (mail, kind, price) VALUES (NULL, 2, 0.5);
    INSERT INTO typed VALUES (200, 1.5, '2020-01-02', '2020-01-02 03:04:05.678', '2020-01-02 03:04:05Z', '03:04:05', 'ab', '{\"a\": [1]}',
        '00000000-0000-0000-0000-000000000001', [1, NULL], {'x': 1, 'y': 'z'}, MAP(['k'], [2]), INTERVAL '2 days', 'q', true);
    INSERT INTO typed (a) VALUES (NULL); INSERT INTO events VALUES (1, '8000-01-01');
    CREATE VIEW named AS SELECT name, count(*) AS n FROM orders JOIN kinds ON kind = kinds.id GROUP BY name;
    CREATE MATERIALIZED VIEW totals AS SELECT kind, sum(price) AS total FROM orders GROUP BY kind;
    CREATE TABLE gone (a INT); DROP TABLE gone";

const CONTENTS: &str = "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = database() ORDER BY 1;
    SHOW CREATE TABLE kinds; SHOW CREATE TABLE orders; SHOW CREATE TABLE typed; SHOW CREATE TABLE events;
    SHOW CREATE VIEW named; SHOW CREATE MATERIALIZED VIEW totals; SHOW CREATE PIPELINE feed;
    SELECT * FROM kinds ORDER BY id; SELECT * FROM orders ORDER BY id; SELECT * FROM typed ORDER BY a; SELECT * FROM events;
    SELECT * FROM named ORDER BY n; SELECT * FROM totals ORDER BY kind; SELECT * FROM clicks ORDER BY id";

/// Checks the counters, the constraints and the pipeline of a restored database, which has loaded `loaded` files.
fn check_continues(run: &dyn Fn(&str) -> Result<String, String>, inbox: &Path, loaded: usize) {
    let ok = |sql: &str| run(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    ok(&format!("INSERT INTO orders (mail, price) VALUES ('new{loaded}', 1)"));
    let is_last = "id = (SELECT max(id) FROM orders) AND ticket = (SELECT max(ticket) FROM orders) AND ticket % 5 = 0";
    assert_eq!(
        ok(&format!("SELECT mail, twice, note FROM orders WHERE {is_last}")),
        format!("mail,twice,note\nnew{loaded},2.00,none\n")
    );
    for (row, error) in [("'M1', 1", "uplicate"), ("'x', -1", "CHECK")] {
        let found = run(&format!("INSERT INTO orders (mail, price) VALUES ({row})")).unwrap_err();
        assert!(found.contains(error), "{found}");
    }
    assert!(run("DROP TABLE orders").unwrap_err().contains("materialized view 'totals' depends on it"));
    assert_eq!(ok("CREATE TABLE c (s TEXT); INSERT INTO c VALUES ('a'); SELECT s FROM c WHERE s = 'A'; DROP TABLE c"), "s\na\n");
    assert!(ok("SELECT pause_reason FROM information_schema.table_ttl WHERE table_schema = database()").contains("restore"));
    assert!(ok("SHOW PIPELINES").contains("Stopped"));
    write(inbox, &format!("{loaded}.csv"), &format!("{loaded}\n"));
    let rows = ok("START PIPELINE feed FOREGROUND; SELECT count(*) AS n, count(DISTINCT id) AS ids FROM clicks");
    assert_eq!(rows, format!("n,ids\n{0},{0}\n", loaded + 1));
}

#[test]
fn a_database_moves_to_a_cluster_and_back() {
    let (server, folder, inbox) = (Place::new(), tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (place, source) = (backup_location(&folder), inbox.path().to_str().unwrap());
    write(inbox.path(), "0.csv", "0\n");
    let pipeline =
        format!("CREATE PIPELINE feed AS LOAD DATA FS '{source}/*.csv' INTO TABLE clicks; START PIPELINE feed FOREGROUND");
    server.csv(&format!("CREATE TABLE other AS SELECT 1 AS a; {SCHEMA}; {pipeline}; BACKUP DATABASE TO '{place}'"));

    let cluster = Cluster::start_with(3, 2, &[("STOA_FILES", source)]);
    let follower = cluster.address((leader(&cluster, &cluster.address(0)) + 1) % 3);
    let at_follower = |sql: &str| cluster.command_at(&follower, &["sql", "--format", "csv", "-c", sql]).output().unwrap();
    let on_cluster = |sql: &str| succeeded(&at_follower(&format!("USE shop; {sql}")));
    fails(&at_follower(&format!("RESTORE DATABASE nothing FROM '{place}'")), "no backup of 'nothing' found, only of shop, stoa");
    let restore = format!("RESTORE DATABASE shop FROM '{place}'");
    succeeded(&at_follower(&restore)).unwrap();
    fails(&at_follower(&restore), "database 'shop' already exists");
    assert_eq!(on_cluster(CONTENTS).unwrap(), server.csv(&format!("USE shop; {CONTENTS}")));
    check_continues(&on_cluster, inbox.path(), 1);
    // The first database of a new cluster is empty.
    assert_eq!(cluster.ok(&format!("RESTORE DATABASE FROM '{place}'; SELECT * FROM other")), "a\n1\n");

    on_cluster(&format!("BACKUP DATABASE shop TO '{place}'")).unwrap();
    fails(&server.run(&restore), "database 'shop' already exists and is not empty");
    for (directory, name) in [(&server, "again"), (&Place::new(), "stoa")] {
        directory.csv(&format!("RESTORE DATABASE shop AS {name} FROM '{place}'"));
        let run = |sql: &str| succeeded(&directory.run(&format!("USE {name}; {sql}")));
        assert_eq!(run(CONTENTS).unwrap(), on_cluster(CONTENTS).unwrap());
        check_continues(&run, inbox.path(), 2);
    }
}

/// A backup of the database `shop`, and the only segment of its last table.
fn backup_with_two_tables(folder: &Path) -> PathBuf {
    Place::new().csv(&format!(
        "CREATE DATABASE shop; USE shop; CREATE TABLE a AS SELECT x * 7919 % 100003 AS x FROM generate_series(1, 70000) g(x);
        CREATE REFERENCE TABLE z AS SELECT 1 AS x; OPTIMIZE TABLE z FLUSH; CREATE VIEW v AS SELECT count(*) AS n FROM a, z;
        BACKUP DATABASE TO '{}'",
        folder.display()
    ));
    files(folder, "segment").into_iter().min_by_key(|file| file.metadata().unwrap().len()).unwrap()
}

#[test]
fn a_restore_that_fails_midway_leaves_nothing() {
    let (server, cluster, folder) = (Place::new(), Cluster::start(1), tempfile::tempdir().unwrap());
    let segment = backup_with_two_tables(folder.path());
    let (whole, damaged) =
        (fs::read(&segment).unwrap(), format!("segments/{} is damaged", segment.file_name().unwrap().display()));
    let restore = |name: &str| format!("RESTORE DATABASE shop AS {name} FROM '{}'", folder.path().display());
    let objects = "SHOW DATABASES; SHOW TABLES; SHOW DROPPED";
    let before = (server.csv(objects), cluster.ok(objects));
    let check_empty = || {
        assert_eq!((server.csv(objects), cluster.ok(objects)), before);
        wait_until("the loaded rows are deleted", || {
            files(cluster.path(), "segment").is_empty() && files(server.folder.path(), "segment").is_empty()
        });
    };
    flip_bit(&segment, |length| length / 2);
    for name in ["shop", "stoa"] {
        fails(&server.run(&restore(name)), &damaged);
        cluster.fails(&restore(name), &damaged);
    }
    check_empty();

    // Opening a named pipe blocks the restore after its first table.
    fs::remove_file(&segment).unwrap();
    assert!(Command::new("mkfifo").arg(&segment).status().unwrap().success());
    let mut embedded = stoa(&["sql", "--data", "data", "-c", &restore("shop")]);
    let clients = [embedded.current_dir(server.folder.path()), &mut cluster.command(&["sql", "-c", &restore("shop")])]
        .map(|command| command.stderr(Stdio::null()).spawn().unwrap());
    wait_until("the first table is loaded", || {
        !files(cluster.path(), "segment").is_empty() && !files(server.folder.path(), "segment").is_empty()
    });
    assert_eq!(cluster.ok(objects), before.1);
    cluster.signal(0, "KILL");
    for mut client in clients {
        client.kill().unwrap();
        client.wait().unwrap();
    }
    cluster.start_again();
    check_empty();

    fs::remove_file(&segment).unwrap();
    fs::write(&segment, whole).unwrap();
    let sql = format!("{}; SELECT * FROM shop.v", restore("shop"));
    assert_eq!([server.csv(&sql), cluster.ok(&sql)], ["n\n70000\n"; 2]);
}

#[test]
fn a_failed_restore_is_removed_without_a_restart() {
    use stoa_engine::{Embedded, Session};
    use stoa_exec::{CancelToken, Progress, Settings};

    let (data, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    flip_bit(&backup_with_two_tables(folder.path()), |length| length / 2);
    let store = Embedded::open(data.path(), stoa_columnstore::Options::default(), Settings::default(), 1, 1 << 28).unwrap();
    let store = std::sync::Arc::new(store);
    let objects = || (store.database().tables().len(), store.database().views().len());
    let (before, session) = (objects(), Session::new(store.clone()));
    let sql = format!("RESTORE DATABASE shop FROM '{}'", folder.path().display());
    let restored = session.run(&sql, &CancelToken::default(), &Progress::default(), &mut |_| Ok::<_, stoa_engine::Error>(()));
    assert!(restored.unwrap_err().to_string().contains("is damaged"));
    assert_eq!(objects(), before);
}

#[test]
fn accounts_move_to_a_cluster_and_back() {
    let (server, folder) = (Place::new(), tempfile::tempdir().unwrap());
    let (place, source) = (folder.path().display(), folder.path().to_str().unwrap());
    server.csv(&format!(
        "CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 1 AS a UNION ALL SELECT 2; CREATE TABLE shop.secret (a INT);
        CREATE ROLE reader; GRANT SELECT ON shop.t TO reader; CREATE ROW POLICY p ON shop.t USING a = 2 TO reader;
        CREATE USER ada IDENTIFIED BY 'of ada' DEFAULT ROLE reader; ALTER USER root IDENTIFIED BY 'of root';
        BACKUP DATABASE TO '{place}/out' WITH USERS"
    ));
    let accounts = "SHOW USERS; SHOW CREATE USER ada; SHOW GRANTS FOR ada USING reader";
    let cluster = Cluster::start_with(1, 1, &[("STOA_FILES", source)]);
    cluster.ok(&format!("RESTORE DATABASE shop FROM '{place}/out' WITH USERS"));
    let as_user = |user: &str, sql: &str| {
        let mut command = cluster.command(&["sql", "--format", "csv", "-c", sql]);
        succeeded(&command.env("STOA_USER", user).env("STOA_PASSWORD", format!("of {user}")).output().unwrap())
    };
    assert_eq!(as_user("root", accounts).unwrap(), server.csv(accounts));
    assert_eq!(as_user("ada", "SELECT a FROM shop.t").unwrap(), "a\n2\n");
    assert!(as_user("ada", "SELECT a FROM shop.secret").unwrap_err().contains("permission denied"));

    let backup = format!("BACKUP DATABASE shop TO '{place}/back' WITH USERS");
    assert!(as_user("ada", &backup).unwrap_err().contains("permission denied"));
    as_user("root", &backup).unwrap();
    let restore = format!("RESTORE DATABASE shop FROM '{place}/back'");
    assert_eq!(Place::new().csv(&format!("{restore}; SHOW USERS")), "User\nroot\n");
    assert_eq!(Place::new().csv(&format!("{restore} WITH USERS; {accounts}")), server.csv(accounts));
}

#[test]
fn refused_accounts_restore_no_database() {
    let (server, other, folder) = (Place::new(), Place::new(), tempfile::tempdir().unwrap());
    let place = folder.path().to_str().unwrap();
    server.csv(&format!(
        "CREATE DATABASE shop; CREATE TABLE shop.t (a INT); CREATE ROLE ada; BACKUP DATABASE TO '{place}' WITH USERS"
    ));
    let restore = format!("RESTORE DATABASE shop FROM '{place}' WITH USERS");
    other.csv("CREATE USER ada IDENTIFIED BY 'of ada'");
    fails(&other.run(&restore), "cannot restore the accounts");
    assert!(!other.csv("SHOW DATABASES").contains("shop"));

    let cluster = Cluster::start_with(1, 1, &[("STOA_FILES", place)]);
    fails(&cluster.command(&["sql", "-c", &restore]).output().unwrap(), "stored password");
    assert!(!cluster.ok("SHOW DATABASES").contains("shop"));
}

#[test]
fn accounts_are_a_checked_part_of_a_backup() {
    use stoa_engine::internal::{read_accounts, save_accounts};

    let server = Place::new();
    server.csv("CREATE TABLE t AS SELECT 1 AS a; BACKUP DATABASE TO 'b'");
    let (location, restore) = (server.folder.path().join("b"), "RESTORE DATABASE stoa AS copy FROM 'b' WITH USERS");
    fails(&server.run(restore), "/accounts is missing: only a backup WITH USERS has accounts");

    let location = location.to_str().unwrap();
    let place = stoa_backup::Place::open(location, false, &|| false).unwrap();
    let (name, document) = (place.backups().unwrap().remove(0).name, r#"{"name": "Zoë"}"#);
    save_accounts(&place, &name, document.to_owned()).unwrap();
    assert_eq!(read_accounts(&place, stoa_engine::Origin { place: location, backup: None }, &name).unwrap(), document);
    assert!(server.csv("CHECK BACKUPS IN 'b'; DROP BACKUPS IN 'b' KEEP 1").contains("whole"));

    let (file, path) = (format!("backups/{name}/accounts"), Path::new(location).join("backups").join(&name).join("accounts"));
    flip_bit(&path, |length| length / 2);
    assert!(text(&server.run("CHECK BACKUPS IN 'b'")).contains(&format!("damaged,{file},")));
    fails(&server.run(restore), &format!("{file} is damaged"));
    assert!(!server.csv("SHOW DATABASES").contains("copy"));
    server.csv("BACKUP DATABASE TO 'b'; DROP BACKUPS IN 'b' KEEP 1");
    assert!(!path.exists());
}
