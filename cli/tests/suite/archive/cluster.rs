//! The archive of a cluster's database.

use std::time::Duration;

use stoa_testing::{let_time_pass, wait_until};

use super::{Site, now_and};
use crate::binary::files;
use crate::coordinators::leader;
use crate::faults::flip_bit;
use crate::nodes::{Cluster, succeeded};

const STATE: &str = "SELECT count(*), sum(id * v), sum(length(CAST(t AS TEXT))) FROM t; SELECT sum(k) FROM r; SELECT table_name FROM information_schema.tables WHERE table_schema = database() ORDER BY 1";
const SCHEMA: &str =
    "CREATE DATABASE d PARTITIONS 2; USE d; CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE REFERENCE TABLE r (k INT)";

/// The present, further from the commits around it than the clocks of a cluster may differ.
fn moment() -> String {
    let_time_pass("commits have their own times", Duration::from_millis(150));
    let now = now_and(0);
    let_time_pass("commits have their own times", Duration::from_millis(150));
    format!("TIME '{now}'")
}

#[test]
#[ignore = "full tier"]
fn every_moment_survives_ddl_failovers_a_split_and_the_loss_of_all_nodes() {
    let (site, cluster) = (Site::new(), Cluster::with(3, 2));
    let (bucket, mut moments) = (site.path("bucket").display().to_string(), Vec::new());
    let follower = cluster.address((leader(&cluster, &cluster.address(0)) + 1) % 3);
    let run = |sql: &str| succeeded(&cluster.command_at(&follower, &["sql", "--format", "csv", "-c", sql]).output().unwrap());
    run(&format!("{SCHEMA}; ALTER DATABASE SET ARCHIVE TO '{bucket}' KEEP 2 DAYS")).unwrap();
    let mut change = |sql: &str| {
        run(&format!("USE d; {sql}")).unwrap();
        moments.push((moment(), run(&format!("USE d; {STATE}")).unwrap()));
    };
    change("INSERT INTO t SELECT x, x FROM generate_series(1, 500) g(x); INSERT INTO r VALUES (1)");
    change("OPTIMIZE TABLE t FLUSH; UPDATE t SET v = v + 1; ALTER TABLE t ADD note TEXT DEFAULT 'n'; CREATE VIEW w AS SELECT 1");
    change("ALTER DATABASE d SPLIT PARTITIONS; DELETE FROM t WHERE id % 3 = 0; INSERT INTO r VALUES (2)");
    change("ALTER TABLE t MODIFY v TEXT; ALTER TABLE t MODIFY v BIGINT; CREATE TABLE u AS SELECT 1 AS a; RENAME TABLE u TO x");
    cluster.signal_all(&[leader(&cluster, &cluster.address(0)), 3], "KILL");
    wait_until("the cluster takes changes again", || run("USE d; UPDATE t SET v = 7; CREATE TABLE IF NOT EXISTS y (a INT)"));
    change("INSERT INTO r VALUES (4); DROP TABLE x");
    change("DROP TABLE t; CREATE TABLE t (id INT, v INT)");
    let status = run("USE d; CREATE MILESTONE 'm'; SHOW ARCHIVE").unwrap();
    assert!(status.contains(",current,") && status.contains(",0,2 DAYS,"), "{status}");
    drop(cluster);

    let cluster = Cluster::start(1);
    for (at, (target, expected)) in moments.iter().enumerate() {
        assert_eq!(
            &cluster.ok(&format!("RESTORE DATABASE d AS e{at} FROM '{bucket}' AT {target}; USE e{at}; {STATE}")),
            expected
        );
    }
    cluster.fails(&format!("RESTORE DATABASE d FROM '{bucket}' AT TIME '{}'", now_and(0)), "window");
    cluster.fails(&format!("RESTORE DATABASE other FROM '{bucket}' AT LATEST"), "only of d");
    let table = format!("RESTORE TABLE d.t AS stoa.old FROM '{bucket}' AT {}; SELECT count(*) FROM old", moments[1].0);
    assert_eq!(cluster.ok(&table).lines().last(), Some("500"));
    assert_eq!(site.restored(&moments[2].0, "SELECT count(*) FROM d.t").unwrap(), "334");
    let checked = cluster.ok(&format!("CHECK BACKUPS IN '{bucket}'"));
    assert!(checked.contains(",d,whole,") && checked.lines().count() == 2, "{checked}");
}

#[test]
fn a_restart_and_a_rebalance_leave_no_gap_and_a_drop_ends_the_archive() {
    let (site, cluster) = (Site::new(), Cluster::start(2));
    let bucket = site.path("bucket").display().to_string();
    cluster.ok(&format!("{SCHEMA}; ALTER DATABASE d SET ARCHIVE TO '{bucket}'; INSERT INTO t VALUES (1, 1), (2, 1), (3, 1)"));
    cluster.stop();
    let down = moment();
    cluster.start_again();
    wait_until("the cluster is back", || succeeded(&cluster.sql("UPDATE d.t SET v = 2")));
    let leaf = cluster.address(2);
    cluster.wait_for_replicas(2);
    cluster.ok(&format!("ALTER DATABASE d SET REDUNDANCY 1; ALTER DATABASE stoa SET REDUNDANCY 1; REMOVE LEAF '{leaf}'"));
    let status = cluster.ok("USE d; CREATE MILESTONE 'm'; SHOW ARCHIVE");
    assert!(status.contains(",0,7 DAYS,"), "{status}");
    cluster.ok("UPDATE d.t SET v = 3; DROP DATABASE d");
    assert!(cluster.ok(&format!("SHOW ARCHIVE IN '{bucket}'")).contains(",d,closed,window,"));
    for (name, target, sum) in [("a", &*down, "3"), ("b", "MILESTONE 'm'", "6"), ("d", "LATEST", "9")] {
        let found = cluster.ok(&format!("RESTORE DATABASE d AS {name} FROM '{bucket}' AT {target}; SELECT sum(v) FROM {name}.t"));
        assert_eq!(found.lines().last(), Some(sum), "{target}");
    }
    wait_until("the spools are gone", || !cluster.data(1).join("databases/d/reference/spool").exists());
}

#[test]
fn the_archive_repairs_a_segment_without_a_replica_and_outlives_a_purge() {
    let (site, cluster) = (Site::new(), Cluster::start(1));
    let bucket = site.path("bucket").display().to_string();
    let fill = "INSERT INTO t SELECT x, x FROM generate_series(1, 9000) g(x); OPTIMIZE TABLE t FLUSH";
    cluster.ok(&format!("{SCHEMA}; {fill}; ALTER DATABASE d SET ARCHIVE TO '{bucket}'"));
    files(&cluster.data(1).join("databases/d"), "segment").iter().for_each(|path| flip_bit(path, |length| length / 2));
    assert!(cluster.ok("CHECK TABLE d.t").contains("repaired"));
    cluster.ok("DELETE FROM d.t WHERE id > 3; DROP DATABASE d PURGE");
    assert_eq!(cluster.ok(&format!("RESTORE DATABASE d FROM '{bucket}' AT LATEST; SELECT sum(v) AS v FROM d.t")), "v\n6\n");
}

#[test]
fn leaves_that_leave_in_turn_cause_no_gap_and_follow_a_swap_of_reference_tables() {
    let (site, cluster) = (Site::new(), Cluster::start(2));
    let bucket = site.path("bucket").display().to_string();
    let tables = "INSERT INTO r VALUES (1); CREATE REFERENCE TABLE s AS SELECT 'two' AS k";
    cluster.ok(&format!("{SCHEMA}; {tables}; ALTER DATABASE d SET ARCHIVE TO '{bucket}'"));
    let detach =
        |node| wait_until("a leaf is detached", || succeeded(&cluster.sql(&format!("DETACH LEAF '{}'", cluster.address(node)))));
    detach(1);
    cluster
        .ok(&format!("USE d; RENAME TABLE r TO x, s TO r, x TO s; CREATE MILESTONE 'a'; ATTACH LEAF '{}'", cluster.address(1)));
    detach(2);
    let status = cluster.ok("USE d; CREATE MILESTONE 'b'; SHOW ARCHIVE");
    assert!(status.contains(",0,7 DAYS,"), "{status}");
    cluster.ok(&format!("RESTORE DATABASE d AS e FROM '{bucket}' AT LATEST"));
    for name in ["d", "e"] {
        assert_eq!(cluster.ok(&format!("SELECT r.k AS r, s.k AS s FROM {name}.r, {name}.s")), "r,s\ntwo,1\n");
    }
}
