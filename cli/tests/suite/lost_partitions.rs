//! SET SKIP_OFFLINE_PARTITIONS: reading what is left of a database when a leaf is gone that alone had some partitions.

use stoa_testing::wait_until;

use crate::nodes::{Cluster, text};

const SKIP: &str = "SET skip_offline_partitions = ON";

#[test]
fn what_is_left_is_read_by_an_explicit_word() {
    let cluster = Cluster::start_with(1, 2, &[("STOA_RETRY_SECONDS", "1")]);
    cluster.ok("CREATE DATABASE d PARTITIONS 4 REDUNDANCY 1");
    let run = |sql: &str| cluster.command(&["sql", "--database", "d", "--format", "csv", "-c", sql]).output().unwrap();
    let ok = |sql: &str| {
        let output = run(sql);
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    let refused = |sql: &str| {
        let output = run(sql);
        assert!(!output.status.success() && text(&output).contains("offline"), "{sql}: {}", text(&output));
    };
    ok("CREATE TABLE t (a BIGINT PRIMARY KEY)");
    let values: Vec<String> = (0..100).map(|a| format!("({a})")).collect();
    ok(&format!("INSERT INTO t VALUES {}", values.join(", ")));
    let all = ok("SELECT a FROM t ORDER BY a");
    assert_eq!(ok(&format!("{SKIP}; SELECT a FROM t ORDER BY a")), all);

    cluster.signal(2, "KILL");
    wait_until("partitions are offline", || cluster.ok("SHOW PARTITIONS ON d").contains(",Offline,"));
    refused("SELECT count(*) FROM t");
    let left = ok(&format!("{SKIP}; SELECT a FROM t ORDER BY a"));
    let rows: Vec<i64> = left.lines().skip(1).map(|a| a.parse().unwrap()).collect();
    assert!((1..100).contains(&rows.len()) && rows.is_sorted() && rows.iter().all(|a| (0..100).contains(a)), "{left}");
    // Counted, joined over the network, and by key.
    let count = |sql: &str| ok(&format!("{SKIP}; {sql}")).lines().nth(1).unwrap().parse::<usize>().unwrap();
    assert_eq!(count("SELECT count(*) AS n FROM t"), rows.len());
    assert_eq!(count("SELECT count(*) AS n FROM t AS x JOIN t AS y ON x.a = y.a + 0"), rows.len());
    for a in 0..8 {
        assert_eq!(count(&format!("SELECT count(*) AS n FROM t WHERE a = {a}")), usize::from(rows.contains(&a)), "{a}");
    }
    // Only queries of that session: nothing is changed, copied or decided on a part.
    refused(&format!("{SKIP}; SET skip_offline_partitions = OFF; SELECT count(*) FROM t"));
    refused(&format!("{SKIP}; CREATE TABLE copy AS SELECT a FROM t"));
    refused(&format!("{SKIP}; DELETE FROM t"));
    refused(&format!("{SKIP}; BEGIN; SELECT count(*) FROM t"));

    cluster.start_again();
    assert_eq!(ok("SELECT a FROM t ORDER BY a"), all);
}
