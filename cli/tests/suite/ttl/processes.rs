//! The timer in real processes, with shifted clocks, restarts, failovers and full disks.

use std::path::Path;
use std::process::{Command, Output};

use stoa_testing::wait_until;

use super::{COUNT, OLD, TABLE, fill};
use crate::binary::{files, stoa};
use crate::coordinators::leader;
use crate::faults::{Control, preload_library};
use crate::full_disk::SmallNode;
use crate::nodes::{Cluster, text};
use crate::operations::{page, pages, value};
use crate::small_disk::SmallDisk;

const EVERY_SECOND: (&str, &str) = ("STOA_TTL_INTERVAL", "1");
const MINUTE: i64 = 60_000;
const YEAR: i64 = 365 * 1440 * MINUTE;
const STATE: &str = "SELECT state FROM information_schema.table_ttl";

fn last_line(output: &Output) -> String {
    assert!(output.status.success(), "{}", text(output));
    String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned()
}

fn on(data: &Path, args: &[&str]) -> Output {
    stoa(args).arg("--data").arg(data).env("LD_PRELOAD", preload_library()).output().unwrap()
}

#[test]
fn a_restart_expires_rows_unless_the_clock_is_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let sql = |sql: &str| last_line(&on(&data, &["sql", "--format", "csv", "-c", sql]));
    sql(&format!("CREATE {TABLE}; {}", fill(10)));
    sql("ALTER TABLE t MODIFY TTL ts + INTERVAL 1 HOUR");
    let clock = Control::of(&data);
    clock.shift_clock(2 * MINUTE);
    last_line(&on(&data, &["inspect"]));
    assert_eq!(last_line(&on(&data, &["sql", "--ttl-interval", "0", "--format", "csv", "-c", COUNT])), "10");
    for (shift, state) in [(2 * MINUTE, "active"), (540 * MINUTE, "active"), (YEAR, "paused"), (3 * MINUTE, "paused")] {
        clock.shift_clock(shift);
        assert_eq!([sql(STATE), sql(COUNT)], [state, "5"], "{shift}");
    }
    clock.shift_clock(YEAR);
    assert!(
        text(&on(&data, &["sql", "-c", "ALTER TABLE t RESUME TTL"])).contains("warning: TTL expiry of table stoa.t is paused")
    );
    clock.shift_clock(YEAR + 2 * MINUTE);
    assert_eq!(sql(COUNT), "0");
}

#[test]
#[ignore = "full tier"]
fn a_cluster_expires_through_failovers_and_pauses_after_a_clock_jump() {
    let cluster = Cluster::with_faults(3, 2, &[EVERY_SECOND, ("STOA_METRICS", "127.0.0.1:0")]);
    let first = leader(&cluster, &cluster.address(0));
    let other = (first + 1) % 3;
    let command = |sql: &str| cluster.command_at(&cluster.address(other), &["sql", "--format", "csv", "-c", sql]);
    let sql = |sql: &str| last_line(&command(sql).output().unwrap());
    let reaches =
        |sql: &str, line: &str| wait_until(sql, || text(&command(sql).output().unwrap()).ends_with(&format!("\n{line}\n")));
    sql("DROP DATABASE stoa PURGE; CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 2");
    cluster.wait_for_replicas(2);
    wait_until("the feature level rises", || {
        command(&format!("SET TIME ZONE '-08:00'; CREATE {TABLE}")).output().unwrap().status.success()
    });
    reaches("SELECT time_zone FROM information_schema.table_ttl", "-08:00");
    sql(&fill(1000));
    cluster.signal_all(&[first, 3], "KILL");
    reaches(COUNT, "500");
    sql(&format!("UPDATE t SET ts = {OLD} WHERE id <= 200"));
    reaches(COUNT, "400");

    (0..5).for_each(|node| cluster.control(node).shift_clock(YEAR));
    reaches(STATE, "paused");
    let pages = pages(&cluster, &format!("coordinator{}", other + 1));
    wait_until("the warning appears", || page(&pages, "GET /health").1.contains("TTL expiry of table stoa.t is paused"));
    wait_until("the metric rises", || value(&page(&pages, "GET /metrics").1, "stoa_ttl_paused_tables") > 0.0);
    reaches(COUNT, "400");

    sql("CREATE USER root IDENTIFIED BY 'secret'");
    let by = |user: &str, sql: &str| command(sql).env("STOA_USER", user).env("STOA_PASSWORD", "secret").output().unwrap();
    last_line(&by("root", "CREATE USER ada IDENTIFIED BY 'secret'; GRANT CREATE, ALTER, SELECT ON stoa.* TO ada"));
    for sql in
        ["ALTER TABLE t RESUME TTL", "ALTER TABLE t MODIFY TTL ts", "CREATE TABLE u LIKE t", "CREATE TABLE u (d DATE) TTL d"]
    {
        wait_until(sql, || text(&by("ada", sql)).contains("may not use DELETE"));
    }
    last_line(&by("root", "ALTER TABLE t RESUME TTL"));
    wait_until("expiry resumes", || last_line(&by("root", COUNT)) == "0");
}

/// Fills the disk and the log while the rows have not expired. They do when the TTL is shortened.
fn expires_on_a_full_disk(disk: &SmallDisk, sql: &dyn Fn(&str) -> Output) {
    let rows = format!("SELECT {OLD} AS ts, random() AS v FROM generate_series(1, 300000)");
    last_line(&sql(&format!("CREATE TABLE t TTL ts + INTERVAL 500 YEAR AS {rows}; CREATE TABLE other (v TEXT)")));
    disk.fill();
    let insert = |bytes: usize| sql(&format!("INSERT INTO other VALUES (repeat('x', {bytes}))"));
    for bytes in [100_000, 10_000] {
        wait_until("the disk is full", || text(&insert(bytes)).contains("No space left"));
    }
    let segments = files(&disk.outside_path(), "segment");
    assert!(!segments.is_empty());
    last_line(&sql("ALTER TABLE t MODIFY TTL ts + INTERVAL 1 DAY"));
    wait_until("the files are deleted", || last_line(&sql(COUNT)) == "0" && !segments.iter().any(|file| file.exists()));
    wait_until("writes resume", || insert(100_000).status.success());
}

#[test]
fn expiry_frees_the_full_disk_of_a_server() {
    let folder = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::new(&folder.path().join("small"), 16) else { return };
    let (data, enter) = (disk.path().join("data"), disk.enter());
    let command = |args: &[&str]| {
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).arg(stoa(&[]).get_program()).args(args).envs([EVERY_SECOND]);
        command
    };
    let server = crate::serve::start(&mut command(&["serve", "--log-level", "error"]), &data);
    let sql = |sql: &str| command(&["sql", "--format", "csv", "-c", sql, "--data"]).arg(&data).output().unwrap();
    let result = std::panic::catch_unwind(|| expires_on_a_full_disk(&disk, &sql));
    server.stop();
    result.unwrap();
}

#[test]
fn expiry_frees_the_full_disk_of_a_leaf() {
    let cluster = Cluster::start_with(1, 1, &[EVERY_SECOND]);
    let Some(leaf) = SmallNode::leaf(&cluster, "small", 24) else { return };
    cluster.ok(&format!("DROP DATABASE stoa PURGE; ADD LEAF '{}'; REMOVE LEAF '{}'", leaf.address(), cluster.address(1)));
    cluster.ok("CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 1");
    expires_on_a_full_disk(&leaf.disk, &|sql| cluster.sql(sql));
}
