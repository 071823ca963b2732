//! Unique keys that lack the shard key. The oracle is a reference table, whose one partition enforces all keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use arrow::util::display::array_value_to_string;
use stoa_client::{Cancelled, Client, FailureKind};
use stoa_testing::wait_until;

use crate::links::{Direction, LinkedCluster};
use crate::nodes::Cluster;
use crate::place::Place;

const COLUMNS: &str = "id INT PRIMARY KEY, email TEXT COLLATE nocase UNIQUE, code VARCHAR(9), n INT, UNIQUE (code(3))";
/// `@` is the table, and each `#` a small random number.
const WRITES: [&str; 15] = [
    "INSERT INTO @ VALUES (#, 'e#', 'c#-#', #)",
    "INSERT INTO @ VALUES (#, 'E#', NULL, #), (#, NULL, 'c#-#', #)",
    "INSERT IGNORE INTO @ VALUES (#, 'e#', 'c#-#', #), (#, 'E#', NULL, #), (#, 'e#', NULL, #)",
    "REPLACE INTO @ VALUES (#, 'E#', 'c#-#', #), (#, 'e#', NULL, #)",
    "INSERT INTO @ VALUES (#, 'e#', NULL, #) ON DUPLICATE KEY UPDATE n = n + 1",
    "INSERT INTO @ VALUES (#, 'e#', NULL, #) ON CONFLICT (email) DO UPDATE SET id = excluded.id",
    "UPDATE @ SET n = n + 1 WHERE id > #",
    "UPDATE @ SET n = n + 1 WHERE id > # ORDER BY id LIMIT 2",
    "UPDATE @ SET email = 'e#' WHERE id = #",
    "UPDATE @ SET email = upper(email), code = NULL WHERE n < #",
    "UPDATE @ SET id = 19 - id",
    "DELETE FROM @ WHERE email = 'e#'",
    "DELETE FROM @ WHERE id % 10 = #",
    "MERGE INTO @ t USING (SELECT # AS id) s ON t.id = s.id WHEN MATCHED AND t.n < # THEN DELETE \
     WHEN MATCHED THEN UPDATE SET email = 'e#' WHEN NOT MATCHED THEN INSERT VALUES (s.id, 'e#', NULL, #)",
    "INSERT INTO @ SELECT i, 'e' || (i + #), NULL, i FROM range(20) r(i) WHERE i % 10 = #",
];

fn run(client: &Client, sql: &str) -> Result<(), FailureKind> {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).map_err(|failure| failure.kind)
}

fn values(client: &Client, sql: &str) -> Vec<String> {
    let mut all = vec![];
    for rows in client.query(sql).unwrap().batches {
        for row in 0..rows.num_rows() {
            all.extend(rows.columns().iter().map(|column| array_value_to_string(column, row).unwrap()));
        }
    }
    all
}

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }

    fn fill(&mut self, text: &str) -> String {
        text.chars().map(|c| if c == '#' { self.below(20).to_string() } else { c.to_string() }).collect()
    }

    fn write(&mut self) -> String {
        let text = WRITES[self.below(WRITES.len())];
        self.fill(text)
    }

    /// Runs the same writes on a table and on `oracle`.
    fn compare(&mut self, client: &Client, table: &str, writes: usize) {
        for _ in 0..writes {
            let sql = self.write();
            let [found, expected] = [table, "oracle"].map(|name| run(client, &sql.replace('@', name)));
            assert!(matches!(expected, Ok(()) | Err(FailureKind::DuplicateKey)), "{sql}: {expected:?}");
            assert_eq!(found, expected, "{sql}");
            for query in ["SELECT * FROM @ ORDER BY id", &self.fill("SELECT id FROM @ WHERE email = 'e#' AND n > 3")] {
                let [found, expected] = [table, "oracle"].map(|name| values(client, &query.replace('@', name)));
                assert_eq!(found, expected, "{query} after {sql}");
            }
        }
    }
}

fn start(keys: &str) -> Cluster {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    cluster.ok(&format!("CREATE TABLE t ({COLUMNS}{keys}); CREATE REFERENCE TABLE oracle ({COLUMNS})"));
    assert!(!cluster.ok("SHOW CREATE TABLE t").contains("REFERENCE"));
    cluster
}

#[test]
#[ignore = "full tier"]
fn writes_match_a_reference_table_through_a_split_and_a_failover() {
    for keys in ["", ", SHARD KEY (n)"] {
        let (cluster, mut random) = (start(keys), Random(1));
        let client = cluster.client();
        random.compare(&client, "t", 40);
        for level in ["REPEATABLE READ", "READ COMMITTED", "SERIALIZABLE"] {
            for control in [format!("BEGIN ISOLATION LEVEL {level}").as_str(), "SAVEPOINT s", "ROLLBACK TO s", "COMMIT"] {
                run(&client, control).unwrap();
                random.compare(&client, "t", 5);
            }
        }
        cluster.ok("ALTER DATABASE stoa SPLIT PARTITIONS");
        cluster.wait_for_replicas(4);
        random.compare(&client, "t", 30);
        cluster.signal(1, "KILL");
        cluster.wait_for_failover(1);
        random.compare(&client, "t", 30);
    }
}

#[test]
#[ignore = "full tier"]
fn keys_follow_their_table() {
    let (cluster, mut random) = (start(""), Random(2));
    let (client, place) = (cluster.client(), cluster.path().join("backup").display().to_string());
    random.compare(&client, "t", 20);
    for (ddl, table) in [
        ("ALTER TABLE t RENAME TO u", "u"),
        ("DROP TABLE u; UNDROP TABLE u", "u"),
        ("ALTER TABLE u MODIFY code VARCHAR(20); ALTER TABLE u RENAME INDEX email TO mail", "u"),
        ("ALTER TABLE u ADD x INT FIRST; ALTER TABLE u DROP COLUMN x", "u"),
        ("ALTER TABLE u DROP INDEX mail; ALTER TABLE u ADD UNIQUE (email)", "u"),
        ("ALTER TABLE u MODIFY id BIGINT NOT NULL", "u"),
        ("ALTER TABLE u ADD x INT; ALTER TABLE u SHARD KEY (x); ALTER TABLE u DROP COLUMN x", "u"),
        ("TRUNCATE u; INSERT INTO u SELECT * FROM oracle", "u"),
        (&format!("CREATE TABLE v ({COLUMNS}) AS SELECT * FROM u"), "v"),
        (&format!("BACKUP DATABASE stoa TO '{place}'; RESTORE TABLE v AS w FROM '{place}'"), "w"),
        (&format!("BACKUP DATABASE stoa TO '{place}'; RESTORE DATABASE stoa AS other FROM '{place}'"), "other.w"),
    ] {
        cluster.ok(ddl);
        random.compare(&client, table, 8);
    }
    assert_eq!(cluster.ok("SHOW TABLES").lines().count(), 5);
}

#[test]
fn a_load_with_a_duplicate_changes_nothing() {
    let cluster = start("");
    let load = |modulus| format!("INSERT INTO t SELECT i, 'e' || (nullif(i, 5) % {modulus}), NULL, 0 FROM range(70000) r(i)");
    cluster.fails(&load(69_999), "table 't'");
    cluster.ok(&load(70_000));
    for id in 1..5 {
        cluster.fails(&format!("INSERT INTO t VALUES (-{id}, 'E7', NULL, 0)"), "table 't'");
    }
    cluster.ok("DELETE FROM t WHERE id < 10000; INSERT INTO t VALUES (-1, 'E7', NULL, 0)");
}

#[test]
fn concurrent_writers_leave_exact_keys() {
    let cluster = start("");
    std::thread::scope(|threads| {
        for seed in 0..4 {
            let (client, mut random) = (cluster.client(), Random(seed));
            threads.spawn(move || {
                for sql in (0..40).map(|_| random.write().replace('@', "t")) {
                    let outcome = run(&client, &sql);
                    assert!(matches!(outcome, Ok(()) | Err(FailureKind::DuplicateKey)), "{sql}: {outcome:?}");
                }
            });
        }
    });
    check_entries(&cluster);
}

/// These statements fail on a duplicate, a missing entry and a stale entry.
fn check_entries(cluster: &Cluster) {
    cluster.ok("INSERT INTO oracle SELECT * FROM t");
    cluster.ok("DELETE FROM t");
    cluster.ok("INSERT INTO t SELECT i, 'e' || i, 'c' || i || '-', 0 FROM range(40) r(i)");
}

/// Stops the writers, also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn keys_stay_unique_while_partitions_split_and_fail_over() {
    let (cluster, is_over, written) = (start(""), AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|threads| {
        let (_stop, is_over, written) = (Stop(&is_over), &is_over, &written);
        for seed in 0..3 {
            let (client, mut random) = (cluster.client(), Random(seed));
            threads.spawn(move || {
                // Any statement may fail meanwhile.
                while !is_over.load(Ordering::Relaxed) {
                    written.fetch_add(run(&client, &random.write().replace('@', "t")).is_ok().into(), Ordering::Relaxed);
                }
            });
        }
        let check = || {
            let before = written.load(Ordering::Relaxed);
            wait_until("the writers make progress", || written.load(Ordering::Relaxed) > before + 10);
            cluster.ok("INSERT INTO oracle SELECT * FROM t; DELETE FROM oracle");
        };
        check();
        cluster.ok("ALTER DATABASE stoa SPLIT PARTITIONS");
        cluster.wait_for_replicas(4);
        check();
        cluster.signal(1, "KILL");
        cluster.wait_for_failover(1);
        check();
    });
    check_entries(&cluster);
}

/// Each case has a commit after the read view, and then writes of the transaction. `#` varies the partitions.
const DISPLACED: [(&str, &str); 9] = [
    ("DELETE FROM @", "INSERT INTO @ VALUES (#, 'A', NULL, #)"),
    ("DELETE FROM @", "INSERT INTO @ VALUES (0, 'b', NULL, #); SAVEPOINT s; SELECT * FROM @; ROLLBACK TO s"),
    ("DELETE FROM @", "SAVEPOINT s; INSERT INTO @ VALUES (#, 'a', NULL, #); ROLLBACK TO s"),
    ("UPDATE @ SET id = #", "UPDATE @ SET code = NULL"),
    ("UPDATE @ SET id = #, n = #", "DELETE FROM @"),
    ("UPDATE @ SET id = #", "UPDATE @ SET email = 'b'"),
    ("UPDATE @ SET n = #", "DELETE FROM @"),
    ("UPDATE @ SET n = #", "UPDATE @ SET code = NULL WHERE id = 0"),
    ("INSERT INTO @ VALUES (#, 'b', NULL, #)", "UPDATE @ SET code = NULL"),
];

#[test]
#[ignore = "full tier"]
fn a_read_view_treats_global_keys_like_local_ones() {
    for keys in ["", ", SHARD KEY (n)"] {
        let cluster = start(keys);
        let (reader, writer) = (cluster.client(), cluster.client());
        run(&reader, "SET innodb_snapshot_isolation = OFF").unwrap();
        for ((other, own), number) in DISPLACED.iter().flat_map(|case| (1..4).map(move |number| (case, number.to_string()))) {
            let [found, expected] = ["t", "oracle"].map(|table| {
                let fill = |sql: &str| sql.replace('@', table).replace('#', &number);
                run(&writer, &fill("DELETE FROM @; INSERT INTO @ VALUES (0, 'a', 'c', 0)")).unwrap();
                run(&reader, &fill("BEGIN; SELECT * FROM @")).unwrap();
                run(&writer, &fill(other)).unwrap();
                run(&reader, &fill(own)).unwrap();
                let query = fill("SELECT * FROM @ ORDER BY id");
                let seen = run(&reader, &query).map(|()| values(&reader, &query));
                run(&reader, if seen.is_ok() { "COMMIT" } else { "ROLLBACK" }).unwrap();
                (seen, values(&writer, &query))
            });
            assert!(matches!(expected.0, Ok(_) | Err(FailureKind::Conflict)), "{expected:?}");
            assert_eq!(found, expected, "{other}; {own} with {number}{keys}");
        }
    }
}

/// Kills the coordinator when the leaf has created a table whose definition contains `marker`, and waits for the deletion of `tables`.
fn interrupt_create(statement: &str, marker: &'static [u8], tables: usize) {
    let mut cluster = LinkedCluster::start(1, 1, "PARTITIONS 2 REDUNDANCY 1", &[]);
    cluster.ok("CREATE TABLE t (id INT PRIMARY KEY, email TEXT UNIQUE); INSERT INTO t SELECT i, 'e' || i FROM range(9) r(i)");
    let [is_sent, is_released] = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
    let flags = (is_sent.clone(), is_released.clone());
    cluster.links[1].set_filter(move |_, direction, bytes| {
        if matches!(direction, Direction::Reply) && flags.0.load(Ordering::SeqCst) {
            wait_until("the coordinator is gone", || flags.1.load(Ordering::SeqCst));
        }
        flags.0.fetch_or(bytes.windows(marker.len()).any(|window| window == marker), Ordering::SeqCst);
    });
    let mut session = cluster.session(0);
    session.send(statement);
    wait_until("the leaf hears of the table", || is_sent.load(Ordering::SeqCst));
    cluster.kill(0);
    is_released.store(true, Ordering::SeqCst);
    cluster.restart(0, &[]);
    wait_until("they are deleted", || cluster.log(0).matches("deleted a table that the catalog no longer has").count() >= tables);
    cluster.ok("DELETE FROM t");
}

#[test]
fn key_tables_are_deleted_if_their_owner_reached_no_leaf() {
    interrupt_create(&format!("CREATE TABLE u ({COLUMNS})"), b"shard_hash", 1);
}

#[test]
fn key_tables_are_deleted_if_their_owner_reached_only_the_leaves() {
    interrupt_create("CREATE TABLE u (id INT PRIMARY KEY, email TEXT UNIQUE, of_the_owner INT)", b"of_the_owner", 2);
}

#[test]
fn errors_name_the_owner_of_a_key_table() {
    let cluster = start("");
    let client = cluster.client();
    for (ddl, table) in [
        ("TRUNCATE t", "t"),
        ("ALTER TABLE t RENAME TO \"it's u\"", "it's u"),
        ("ALTER TABLE \"it's u\" MODIFY email TEXT COLLATE utf8mb4_general_ci, RENAME TO v", "v"),
        ("DROP TABLE v; UNDROP TABLE v AS w", "w"),
    ] {
        let (insert, named) = (format!("INSERT INTO \"{table}\" VALUES"), format!("table '{table}'"));
        cluster.ok(&format!("{ddl}; DELETE FROM \"{table}\""));
        run(&client, &format!("BEGIN; {insert} (1, 'a', NULL, 0)")).unwrap();
        cluster.ok(&format!("{insert} (2, 'A', NULL, 0)"));
        let failure = client.query("COMMIT").map(drop).unwrap_err();
        assert!(failure.message.contains(&named), "{failure}");
        cluster.fails(&format!("{insert} (3, 'a', NULL, 0)"), &format!("{named}, row 1: duplicate key email"));
    }
}

#[test]
fn a_row_that_repeats_several_keys_is_reported_for_the_primary_key() {
    let cluster = start("");
    cluster.ok("INSERT INTO t SELECT i, 'e' || i, NULL, 0 FROM range(8) r(i)");
    for id in 0..8 {
        cluster.fails(&format!("INSERT INTO t VALUES ({id}, 'e0', NULL, 0)"), &format!("({id}) already exists"));
    }
}

#[test]
fn optimize_table_includes_the_key_tables() {
    let cluster = Cluster::start(1);
    cluster.ok(&format!("CREATE TABLE t ({COLUMNS}); INSERT INTO t VALUES (1, 'a', 'c', 0); OPTIMIZE TABLE t FLUSH"));
    assert_eq!(crate::staging::files(cluster.path()), 3);
}

#[test]
fn a_data_directory_joins_such_a_table_with_partitioned_ones() {
    let place = Place::new();
    place.csv(&format!("CREATE TABLE t ({COLUMNS}); INSERT INTO t SELECT i, 'e' || i, NULL, 0 FROM range(100000) r(i)"));
    place.csv("CREATE TABLE u (id INT PRIMARY KEY) AS SELECT id FROM t");
    assert!(!place.run("INSERT INTO t VALUES (-1, 'E7', NULL, 0)").status.success());
    assert_eq!(place.csv("SELECT count(*) AS n FROM t FULL JOIN u USING (id)"), "n\n100000\n");
}

#[test]
fn the_size_of_a_table_includes_its_key_tables() {
    let cluster = Cluster::with(1, 2);
    for (table, key) in [("plain", ""), ("keyed", "UNIQUE")] {
        cluster.ok(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY, code TEXT {key});
             INSERT INTO {table} SELECT i, md5(i::TEXT) FROM range(5000) r(i); OPTIMIZE TABLE {table} FLUSH"
        ));
    }
    let size = |table| format!("(SELECT DATA_LENGTH FROM information_schema.TABLES WHERE TABLE_NAME = '{table}')");
    let compare = format!("SELECT {} > 1.5 * nullif({}, 0) AS larger", size("keyed"), size("plain"));
    wait_until("the key table is counted", || cluster.ok(&compare) == "larger\ntrue\n");
}
