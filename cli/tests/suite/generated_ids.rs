//! Generated ids skip the ids that were written through other coordinators, by other users and from other databases.

use crate::isolation::connection::Connection;
use crate::nodes::Cluster;
use crate::place::Place;

/// Leaves its coordinator with the unused ids 5 to 7.
const PREPARE: &str = "DROP TABLE IF EXISTS t; CREATE TABLE t (id BIGINT AUTO_INCREMENT, v INT, PRIMARY KEY (id)); \
    INSERT INTO t (v) VALUES (0); INSERT INTO t (v) VALUES (0); INSERT INTO t (v) VALUES (0); INSERT INTO t (v) VALUES (0)";
/// Each writes the row (5, 1).
const IMPORTS: [&str; 6] = [
    "INSERT INTO t VALUES (5, 1)",
    "INSERT INTO t SELECT 5, n FROM one",
    "BEGIN; REPLACE INTO t VALUES (5, 1); COMMIT",
    "LOAD DATA LOCAL INFILE '5,1' INTO TABLE t FIELDS TERMINATED BY ','",
    "UPDATE t SET id = id + 1, v = 1 WHERE id > 3",
    "MERGE INTO t USING one ON v = n WHEN NOT MATCHED THEN INSERT VALUES (5, n)",
];
/// Each adds a row with a generated id and the value 2.
const INSERTS: [&str; 10] = [
    "INSERT INTO t (v) VALUES (2)",
    "INSERT INTO t (v) SELECT n + 1 FROM one",
    "INSERT INTO t (v) VALUES (2) ON DUPLICATE KEY UPDATE v = 2",
    "INSERT INTO t (v) VALUES (2) ON CONFLICT (id) DO UPDATE SET v = 2",
    "INSERT IGNORE INTO t (v) VALUES (2)",
    "REPLACE INTO t (v) SELECT n + 1 FROM one",
    "BEGIN; INSERT INTO t (v) VALUES (2); COMMIT",
    "MERGE INTO t USING one ON v = n + 1 WHEN NOT MATCHED THEN INSERT (v) VALUES (2)",
    "LOAD DATA LOCAL INFILE '2' INTO TABLE t (v)",
    "LOAD DATA LOCAL INFILE '2' REPLACE INTO TABLE t (v)",
];

fn connect(cluster: &Cluster, node: usize, user: &str) -> Connection {
    Connection::new(cluster.record()["nodes"][node]["mysql"].as_str().unwrap(), user)
}

/// A cluster, with connections to its leader and its follower.
fn start() -> (Cluster, Connection, Connection) {
    let cluster = Cluster::with(2, 2);
    cluster.ok("CREATE USER root");
    // DDL returns once its coordinator has the newest catalog, which includes the user.
    let created = cluster.command_at(&cluster.address(1), &["sql", "-c", "CREATE TABLE one AS SELECT 1 AS n"]).output().unwrap();
    assert!(created.status.success(), "{created:?}");
    let (leader, follower) = (connect(&cluster, 0, "root"), connect(&cluster, 1, "root"));
    (cluster, leader, follower)
}

fn check_insert(holder: &mut Connection, import: &str, insert: &str) {
    holder.ok(insert);
    let rows = holder.ok("SELECT v, sign(id - 5), id = last_insert_id() FROM t WHERE v > 0 ORDER BY v");
    assert_eq!(rows, "1 0 0 2 1 1", "{import}; {insert}");
}

#[test]
#[ignore = "full tier"]
fn every_route_skips_imported_ids() {
    let (_cluster, mut importer, mut holder) = start();
    for (import, insert) in IMPORTS.iter().cycle().zip(INSERTS) {
        holder.ok(PREPARE);
        importer.ok(import);
        check_insert(&mut holder, import, insert);
    }
    for import in IMPORTS {
        holder.ok(&PREPARE.replace("PRIMARY KEY", "SHARD KEY"));
        importer.ok(import);
        check_insert(&mut holder, import, INSERTS[0]);
    }
    holder.ok(PREPARE);
    importer.ok("BEGIN; INSERT INTO t VALUES (5, 1)");
    holder.ok(INSERTS[0]);
    assert_eq!(importer.ok("COMMIT; SELECT count(DISTINCT id) FROM t"), "6");
}

#[test]
fn an_import_needs_neither_the_holder_nor_a_majority() {
    let (cluster, mut importer, mut holder) = start();
    holder.ok(PREPARE);
    cluster.signal(1, "STOP");
    let imported = importer.run(IMPORTS[0]);
    cluster.signal(1, "CONT");
    assert_eq!(imported, "");
    check_insert(&mut holder, IMPORTS[0], INSERTS[0]);
}

#[test]
fn setval_and_alter_table_reach_other_coordinators() {
    let (_cluster, mut setter, mut holder) = start();
    holder.ok("CREATE SEQUENCE s");
    for value in [5000, 20] {
        holder.ok(&["SELECT nextval('s')"; 4].join("; "));
        setter.ok(&format!("SELECT setval('s', {value})"));
        assert_eq!(holder.ok("SELECT nextval('s')"), (value + 1).to_string());
    }
    holder.ok(PREPARE);
    setter.ok("ALTER TABLE t AUTO_INCREMENT = 900");
    assert_eq!(holder.ok("INSERT INTO t (v) VALUES (2); SELECT last_insert_id()"), "900");
}

#[test]
fn a_holder_notices_setval_although_the_stored_value_is_the_same() {
    let (_cluster, mut setter, mut holder) = start();
    for (name, value, calls) in [("a", "1, false", 5), ("b", "1, false", 5), ("c", "7", 0), ("d", "7", 0)] {
        let next = format!("SELECT nextval('{name}')");
        let then_next = format!("; {next}");
        holder.ok(&format!("CREATE SEQUENCE {name}{}", then_next.repeat(4)));
        setter.ok(&format!("SELECT setval('{name}', {value}){}", then_next.repeat(calls)));
        assert_eq!(holder.ok(&next), "8", "{name}");
        std::mem::swap(&mut setter, &mut holder);
    }
}

#[test]
fn updates_that_keep_their_ids_run_on_the_leaves() {
    let (_cluster, mut root, _) = start();
    root.ok(PREPARE);
    for (set, on_leaves) in [
        ("id = id, v = v + 1", true),
        ("id = v", false),
        ("id = n FROM one WHERE id = n", true),
        ("id = n FROM one WHERE v = n", false),
    ] {
        let plan = root.ok(&format!("EXPLAIN UPDATE t SET {set}"));
        assert_eq!(plan.contains("on the leaves"), on_leaves, "{set}: {plan}");
    }
}

#[test]
fn a_stream_fails_instead_of_replacing_a_row() {
    let (_cluster, mut root, _) = start();
    root.ok("CREATE SEQUENCE s; CREATE TABLE t (id BIGINT DEFAULT nextval('s') PRIMARY KEY, v INT)");
    root.ok("INSERT INTO t VALUES (5, 1); SELECT setval('s', 4)");
    let result = root.run("LOAD DATA LOCAL INFILE '2' REPLACE INTO TABLE t (v)");
    assert!(result.starts_with("error 1062"), "{result}");
    assert_eq!(root.ok("SELECT * FROM t"), "5 1");
}

#[test]
fn users_share_a_range() {
    let (cluster, mut root, _) = start();
    root.ok("CREATE USER ada; GRANT INSERT ON stoa.* TO ada");
    root.ok(PREPARE);
    connect(&cluster, 0, "ada").ok(IMPORTS[0]);
    check_insert(&mut root, IMPORTS[0], INSERTS[0]);
}

#[test]
fn databases_share_a_range() {
    let import = "USE other; INSERT INTO stoa.t VALUES (5, 1); USE stoa";
    let script = format!("CREATE DATABASE other; {PREPARE}; {import}; INSERT INTO t (v) VALUES (2) RETURNING id");
    assert_eq!(Place::new().csv(&script), "id\n6\n");
}

#[test]
fn an_ascending_import_shares_writes_of_the_sequence() {
    let (cluster, mut importer, mut other) = start();
    importer.ok("CREATE SEQUENCE s; CREATE TABLE t (id BIGINT DEFAULT nextval('s') PRIMARY KEY, v INT)");
    let mut stored = std::collections::BTreeSet::new();
    for id in (100_000..300_000).step_by(10_000) {
        importer.ok(&format!("INSERT INTO t VALUES ({id}, 0)"));
        let last: u64 = importer.ok("SELECT last_value FROM s").parse().unwrap();
        assert!((id..=id + 160_000).contains(&last), "{id}: {last}");
        stored.insert(last);
    }
    assert!(stored.len() < 10, "{stored:?}");
    importer.ok("INSERT INTO t (v) VALUES (1)");
    other.ok("INSERT INTO t (v) VALUES (1)");
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t WHERE id > 290000"), "n\n2\n");
}
