//! DDL on a cluster of processes: through a coordinator that does not lead, and while the leader dies.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use stoa_client::Cancelled;
use stoa_testing::{let_time_pass, wait_until};

use crate::coordinators::leader;
use crate::nodes::{Cluster, kill_rounds, text};
use crate::rebalance::new_leaf;

#[test]
fn temporary_tables_and_grants_through_a_follower() {
    let cluster = Cluster::with(3, 1);
    let follower = cluster.address((leader(&cluster, &cluster.address(0)) + 1) % 3);
    let run = |user: &str, sql: &str| {
        let mut command = cluster.command_at(&follower, &["sql", "--user", user, "--format", "csv", "-c", sql]);
        let output = command.env("STOA_PASSWORD", "secret").output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let sql = r#"CREATE TABLE t (a INT); BEGIN; INSERT INTO t VALUES (1);
        CREATE TEMPORARY TABLE temp AS SELECT * FROM t; INSERT INTO temp VALUES (2); SELECT sum(a) AS s FROM temp;
        CREATE TEMPORARY TABLE "table" LIKE temp; DROP TEMPORARY TABLE temp; ROLLBACK; SELECT count(*) AS n FROM t;
        ALTER TABLE "table" ADD "table" INT, RENAME TO "q""x"; CREATE UNIQUE INDEX local ON "q""x" (a); SELECT * FROM "q""x""#;
    assert_eq!(run("root", sql), "s 3 n 0 a,table");
    let sql = "CREATE DATABASE d2; CREATE TEMPORARY TABLE t AS SELECT 1 AS a; CREATE TEMPORARY TABLE d2.t AS SELECT 20 AS a;
        CREATE TEMPORARY VIEW v AS SELECT t.a * 300 AS a FROM stoa.t;
        CREATE TABLE q AS SELECT t.a + o.a + v.a AS a FROM stoa.t, d2.t o, stoa.v; SELECT * FROM q";
    assert_eq!(run("root", sql), "a 321");
    let sql = "SET TIME ZONE '+02:00'; CREATE TABLE z AS SELECT hour(from_unixtime(0)) AS h; SELECT * FROM z";
    assert_eq!(run("root", sql), "h 2");
    let sql = "SET TIME ZONE '+02:00'; CREATE TABLE zoned (a INT, z TIMESTAMPTZ DEFAULT '2024-01-01 12:00:00');
        INSERT INTO zoned (a) VALUES (1); SELECT hour(z) AS h FROM zoned";
    assert_eq!(run("root", sql), "h 12");
    assert_eq!(run("root", "CREATE TABLE n AS SELECT 1 AS a; INSERT INTO n VALUES (NULL); SELECT count(*) AS n FROM n"), "n 2");
    run("root", "CREATE USER root IDENTIFIED BY 'secret'");
    run(
        "root",
        "CREATE USER ada IDENTIFIED BY 'secret'; GRANT SELECT, ALTER ON t TO ada; CREATE OR REPLACE TABLE t AS SELECT 7 AS a",
    );
    assert_eq!(run("ada", "ALTER TABLE t ADD PRIMARY KEY (a), ADD s SERIAL, RENAME TO u; SELECT * FROM u"), "a,s 7,1");
    assert_eq!(run("ada", "ALTER TABLE u SORT KEY (s); SELECT * FROM u"), "a,s 7,1");
}

#[test]
#[ignore = "full tier"]
fn tables_survive_the_death_of_the_leader() {
    const STATEMENTS: [&str; 4] = [
        "CREATE OR REPLACE TABLE a AS SELECT x FROM a",
        "ALTER TABLE a ADD PRIMARY KEY (x), ADD s SERIAL",
        "RENAME TABLE a TO c, b TO a, c TO b",
        "CREATE OR REPLACE REFERENCE TABLE b AS SELECT x FROM b",
    ];
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE a AS SELECT x FROM generate_series(1, 10) g(x); CREATE TABLE b AS SELECT x * 100 AS x FROM a");
    for round in 0..kill_rounds(4) as u64 {
        let (client, done, cancelled) = (cluster.client(), AtomicU64::new(0), Cancelled::default());
        std::thread::scope(|scope| {
            let statements = scope.spawn(|| {
                for sql in STATEMENTS.iter().cycle().take_while(|_| !cancelled.load(Ordering::Relaxed)) {
                    let result = client.execute(sql, &cancelled, &mut |_| Ok(()));
                    assert!(done.fetch_add(1, Ordering::Relaxed) >= round % 4 || result.is_ok(), "{sql}: {:?}", result.err());
                }
            });
            wait_until("the first statements end", || done.load(Ordering::Relaxed) >= round % 4 || statements.is_finished());
            let_time_pass("varies the moment of the kill", Duration::from_millis(round * 37 % 150));
            cluster.signal(0, "KILL");
            cancelled.store(true, Ordering::Relaxed);
            cluster.start_again();
        });
        let check = "UPDATE a SET x = x; UPDATE b SET x = x; SELECT (SELECT sum(x) FROM a) + (SELECT sum(x) FROM b) AS s";
        assert_eq!(cluster.ok(check), "s\n5555\n", "round {round}");
    }
}

#[test]
#[ignore = "full tier"]
fn ddl_succeeds_while_masters_move() {
    let cluster = Cluster::start(2);
    cluster.ok(
        "DROP DATABASE stoa; CREATE DATABASE stoa PARTITIONS 8; CREATE TABLE t AS SELECT x FROM generate_series(1, 100) g(x)",
    );
    let added = ["third", "fourth"].map(|name| new_leaf(&cluster, name));
    let joins = format!("ADD LEAF '{}'; ADD LEAF '{}'", added[0].address, added[1].address);
    let moves = format!(
        "{joins}; REBALANCE PARTITIONS ON stoa; REMOVE LEAF '{}'; REMOVE LEAF '{}'",
        cluster.address(1),
        cluster.address(2)
    );
    let scripts = [
        "CREATE TABLE a AS SELECT * FROM t; SELECT sum(x) FROM a; DROP TABLE a PURGE",
        "CREATE TABLE b AS SELECT * FROM t; DROP TABLE b; UNDROP TABLE b; SELECT sum(x) FROM b; DROP TABLE b",
        "CREATE OR REPLACE TABLE c AS SELECT * FROM t; ALTER TABLE c ADD id SERIAL; SELECT sum(x) FROM c",
        "CREATE REFERENCE TABLE q AS SELECT * FROM t; SELECT sum(x) FROM t JOIN q USING (x); DROP TABLE q PURGE",
        "CREATE REFERENCE TABLE r (x INT); SELECT sum(x) FROM t LEFT JOIN r USING (x); DROP TABLE r PURGE",
    ];
    let (cluster, moved) = (&cluster, &std::sync::OnceLock::new());
    std::thread::scope(|scope| {
        for sql in scripts {
            scope.spawn(move || {
                while moved.get().is_none() {
                    assert!(cluster.ok(sql).contains("5050"), "{sql}");
                }
            });
        }
        let output = moved.get_or_init(|| cluster.sql(&moves));
        assert!(output.status.success(), "{}", text(output));
    });
}
