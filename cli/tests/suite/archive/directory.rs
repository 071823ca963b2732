//! The archive of a data directory.

use std::fs;
use std::io::{BufRead, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use stoa_testing::{let_time_pass, satisfies, wait_until};

use super::{Site, now_and, objects};
use crate::binary::files;
use crate::deployments::{Deployment, create_user, on_both};
use crate::faults::{Control, flip_bit, preload_library};

const START: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT); ALTER DATABASE SET ARCHIVE TO 'bucket'";
const ROWS: &str = "SELECT * FROM t ORDER BY id";

/// The present, well apart from the commits around it.
fn moment(shift: i64) -> String {
    let_time_pass("commits have their own times", Duration::from_millis(5));
    let now = now_and(shift);
    let_time_pass("commits have their own times", Duration::from_millis(5));
    format!("TIME '{now}'")
}

#[test]
fn every_moment_has_its_rows_and_its_schema_after_crashes() {
    let site = Site::new().with("STOA_CHECKPOINT_BYTES", "2000");
    let (mut server, mut moments) = (site.serve("data", &[]), Vec::new());
    site.ok("data", START);
    let state = "SELECT count(*), sum(id * v), sum(length(CAST(t AS TEXT))) FROM t; SELECT table_name FROM information_schema.tables WHERE table_schema = 'stoa' ORDER BY 1; SHOW DATABASES";
    for (step, change) in [
        "INSERT INTO t SELECT x, x FROM generate_series(1, 3000) g(x)",
        "OPTIMIZE TABLE t FLUSH; UPDATE t SET v = 0 WHERE id % 7 = 0",
        "BEGIN; DELETE FROM t; ROLLBACK; CREATE DATABASE other; CREATE VIEW w AS SELECT 1",
        "ALTER TABLE t ADD note TEXT DEFAULT 'n'; DELETE FROM t WHERE id > 2500",
        "OPTIMIZE TABLE t FULL; UPDATE t SET note = 'other' WHERE id < 9; OPTIMIZE TABLE t FULL",
        "ALTER TABLE t MODIFY v BIGINT; ALTER TABLE t ADD KEY by_v (v); DROP DATABASE other",
        "TRUNCATE t; INSERT INTO t VALUES (1, 2, 'last')",
        "DROP TABLE t; CREATE TABLE t (id INT, v INT)",
    ]
    .into_iter()
    .enumerate()
    {
        site.ok("data", change);
        moments.push((moment(0), site.ok("data", state)));
        if step % 3 == 1 {
            drop(server);
            server = site.serve("data", &[]);
        }
    }
    site.ok("data", "CREATE MILESTONE 'end'");
    drop(server);
    fs::remove_dir_all(site.path("data")).unwrap();
    for (target, expected) in &moments {
        assert_eq!(site.restored(target, state).as_ref(), Ok(expected), "{target}");
    }
    for target in ["LATEST", "MILESTONE 'END'"] {
        assert_eq!(site.restored(target, state).as_ref(), Ok(&moments.last().unwrap().1));
    }
    assert_eq!(site.ok("restored", "SHOW ARCHIVE"), "");
    assert!(site.ok("restored", "CHECK BACKUPS IN 'bucket'").contains(",whole,"));
}

#[test]
fn a_mistake_is_undone_on_the_running_server_in_the_zone_of_the_session() {
    let site = Site::new();
    let _server = site.serve("data", &[]);
    site.ok("data", &format!("{START}; INSERT INTO t VALUES (1, 10), (2, 20)"));
    let local = moment(5 * 3600 + 1800).replace("+00", "");
    site.ok("data", "UPDATE t SET v = 0");
    let table = format!("RESTORE TABLE t AS before FROM 'bucket' AT {local}; SELECT * FROM before ORDER BY id");
    assert_eq!(site.ok("data", &format!("SET time_zone = '+05:30'; {table}")), "1,10 2,20");
    let error = site.fails("data", &table.replace("before", "other"), "outside the restorable window");
    assert!(error.contains(": from 20") && error.contains(" to 20"), "{error}");
    assert_eq!(site.ok("data", "RESTORE DATABASE stoa AS now FROM 'bucket' AT LATEST; SELECT sum(v) FROM now.t"), "0");
    site.fails("data", "RESTORE DATABASE FROM 'bucket' AT TIME '2001-01-01'", "window");
    site.fails("data", "RESTORE DATABASE FROM 'bucket' AT TIME 'yesterday noon'", "not a valid time");
    site.fails("data", "RESTORE DATABASE FROM 'bucket' AT MILESTONE 'none'", "does not exist");
    site.fails("data", "ALTER DATABASE stoa SET ARCHIVE OFF", "as a whole");
    site.fails("data", "CREATE MILESTONE 'm'; CREATE MILESTONE 'M'", "already exists");
}

#[test]
fn a_step_of_the_wall_clock_never_selects_another_state() {
    let site = Site::new().with("LD_PRELOAD", preload_library());
    let (_server, clock) = (site.serve("data", &[]), Control::of(&site.path("data")));
    let site = Site { variables: vec![], ..site };
    site.ok("data", START);
    let mut moments = Vec::new();
    for (row, shift) in [0, 3600, -3600, 0].into_iter().enumerate() {
        clock.shift_clock(shift * 1000);
        site.ok("data", &format!("CREATE MILESTONE '{row}'; INSERT INTO t VALUES ({row}, 0)"));
        moments.push(moment(shift));
    }
    site.ok("data", "CREATE MILESTONE 'end'");
    let count = |target: &str| site.restored(target, "SELECT count(*) FROM t");
    (1..).zip(&moments).for_each(|(rows, target)| assert_eq!(count(target), Ok(rows.to_string())));
    let twice = moment(0);
    let_time_pass("commits have their own times", Duration::from_millis(1500));
    clock.shift_clock(-2000);
    wait_until("the clock shows a time again", || {
        site.ok("data", "CREATE MILESTONE 'again'; DROP MILESTONE 'again'");
        count(&twice).is_err_and(|error| error.contains("ambiguous"))
    });
    assert_eq!(count("LATEST"), Ok("4".into()));
}

#[test]
fn a_copy_of_the_directory_leaves_the_archive_alone() {
    let site = Site::new();
    site.ok("data", &format!("{START}; INSERT INTO t VALUES (1, 1)"));
    assert!(Command::new("cp").arg("-a").args([site.path("data"), site.path("copy")]).status().unwrap().success());
    let before = site.objects("");
    site.fails("copy", "INSERT INTO t VALUES (2, 2); CREATE MILESTONE 'm'", "is a copy");
    assert_eq!(site.restored("LATEST", &format!("INSERT INTO t VALUES (3, 3); {ROWS}")).unwrap(), "1,1 3,3");
    assert_eq!(site.objects(""), before);
    site.ok("data", "INSERT INTO t VALUES (4, 4)");
    assert_eq!(site.restored("LATEST", ROWS).unwrap(), "1,1 4,4");
    // Now both are archived, in timelines of their own.
    site.ok("copy", "ALTER DATABASE SET ARCHIVE TO 'bucket'; CREATE MILESTONE 'of the copy'");
    assert_eq!(site.restored("MILESTONE 'of the copy'", ROWS).unwrap(), "1,1 2,2");
}

#[test]
fn the_latest_state_is_that_of_a_successor_and_never_that_of_a_stranger() {
    let site = Site::new();
    site.ok("data", &format!("{START}; INSERT INTO t VALUES (1, 1); ALTER DATABASE SET ARCHIVE OFF"));
    site.ok("data", "INSERT INTO t VALUES (2, 2); ALTER DATABASE SET ARCHIVE TO 'bucket'");
    site.ok(
        "next",
        "RESTORE DATABASE FROM 'bucket' AT LATEST; ALTER DATABASE SET ARCHIVE TO 'bucket'; DELETE FROM t WHERE id = 1",
    );
    assert_eq!(site.restored("LATEST", ROWS).unwrap(), "2,2");
    site.ok("stranger", START);
    let error = site.restored("LATEST", ROWS).unwrap_err();
    let first = error.split("one of '").nth(1).and_then(|rest| rest.split('\'').next()).unwrap();
    assert_eq!(site.ok("chosen", &format!("RESTORE DATABASE FROM '{first}' IN 'bucket'; {ROWS}")), "2,2");
    site.fails("data", "ALTER DATABASE SET ARCHIVE TO 'data/tables/x'", "part of the data directory");
}

#[test]
fn a_start_with_a_clock_that_is_weeks_ahead_expires_nothing() {
    let site = Site::new().with("LD_PRELOAD", preload_library());
    drop(site.serve("data", &[]));
    let clock = Control::of(&site.path("data"));
    site.ok("data", &format!("{START}; INSERT INTO t VALUES (1, 1)"));
    let before = moment(0);
    for (days, row) in [(0, 2), (30, 3), (0, 4)] {
        clock.shift_clock(days * 86_400_000);
        let _server = site.serve("data", &[]);
        site.ok("data", &format!("INSERT INTO t VALUES ({row}, 0); CREATE MILESTONE '{row}'"));
    }
    assert!(clock.shifted_readings() > 0);
    let _server = site.serve("data", &[]);
    let after = moment(0);
    site.ok("data", "DELETE FROM t; CREATE MILESTONE 'end'");
    assert_eq!([before, after].map(|target| site.restored(&target, "SELECT count(*) FROM t").unwrap()), ["1", "4"]);
}

#[test]
fn a_server_uploads_its_last_commits_although_a_client_is_connected() {
    let site = Site::new();
    site.ok("data", START);
    // The connection's thread and the main thread end in any order.
    for round in 1..=5 {
        let mut server = site.serve("data", &["--http", "127.0.0.1:0"]);
        let console = (&mut server.output).lines().find_map(|line| Some(line.unwrap().split_once("http://")?.1.to_owned()));
        let mut browser = TcpStream::connect(console.unwrap().split('/').next().unwrap()).unwrap();
        browser.write_all(b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n").and_then(|()| browser.read_exact(&mut [0])).unwrap();
        site.ok("data", &format!("INSERT INTO t VALUES ({round}, 0)"));
        server.process.signal("TERM");
        assert!(server.process.0.wait().unwrap().success());
        assert_eq!(site.restored("LATEST", "SELECT count(*) FROM t").unwrap(), round.to_string());
    }
}

#[test]
fn an_empty_mount_point_is_an_outage() {
    let site = Site::new();
    site.ok("data", START);
    fs::rename(site.path("bucket"), site.path("away")).and_then(|()| fs::create_dir(site.path("bucket"))).unwrap();
    site.fails("data", "INSERT INTO t VALUES (1, 1); CREATE MILESTONE 'm'", "is missing");
    fs::rename(site.path("away"), site.path("bucket")).unwrap();
    assert!(site.ok("data", "CREATE MILESTONE 'm'; SHOW ARCHIVE").contains(",current,"));
    assert_eq!(site.restored("LATEST", ROWS).unwrap(), "1,1");
}

#[test]
fn a_directory_that_was_rolled_back_does_not_continue_its_archive() {
    let site = Site::new();
    site.ok("data", START);
    let copy = |from: &str, to: &str| Command::new("cp").arg("-aT").args([site.path(from), site.path(to)]).status().unwrap();
    assert!(copy("data", "earlier").success());
    site.ok("data", "INSERT INTO t VALUES (1, 1)");
    objects(&site.path("data")).iter().for_each(|name| fs::remove_file(site.path("data").join(name)).unwrap());
    assert!(copy("earlier", "data").success());
    site.fails("data", "INSERT INTO t VALUES (2, 2); CREATE MILESTONE 'm'", "rolled back");
    assert_eq!(site.restored("LATEST", ROWS).unwrap(), "1,1");
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'");
    assert_eq!(site.restored("LATEST", ROWS).unwrap(), "2,2");
}

#[test]
fn an_outage_delays_the_archive_and_a_full_spool_leaves_a_gap() {
    let site = Site::new().with("STOA_CHECKPOINT_BYTES", "1000");
    let _server = site.serve("data", &["--archive-spool-limit", "1MiB"]);
    site.ok("data", START);
    let during_outage = |sql: &str, times: usize| {
        fs::rename(site.path("bucket"), site.path("away")).unwrap();
        fs::write(site.path("bucket"), "").unwrap();
        site.ok("data", sql);
        let during = moment(0);
        for _ in 0..times {
            site.ok("data", "UPDATE t SET v = hash(v) % 1000000000; OPTIMIZE TABLE t FULL");
            let size = |name: &String| fs::metadata(site.path("data/spool").join(name)).map_or(0, |found| found.len());
            assert!(objects(&site.path("data/spool")).iter().map(size).sum::<u64>() < 1100 << 10);
        }
        site.fails("data", "CREATE MILESTONE 'm'", "bucket");
        assert!(site.ok("data", "SHOW ARCHIVE").contains(",failing,"));
        fs::remove_file(site.path("bucket")).and_then(|()| fs::rename(site.path("away"), site.path("bucket"))).unwrap();
        site.ok("data", "CREATE MILESTONE 'm'; DROP MILESTONE 'm'");
        during
    };
    let first = during_outage("INSERT INTO t VALUES (0, 1)", 3);
    assert_eq!(site.restored(&first, ROWS).unwrap(), "0,1");
    assert!(!site.ok("data", "SHOW ARCHIVE").contains("gap"));
    let second = during_outage("INSERT INTO t SELECT x, x FROM generate_series(1, 50000) g(x)", 8);
    assert!(site.ok("data", "SHOW ARCHIVE").contains("has a gap from"));
    assert!(site.restored(&second, ROWS).unwrap_err().contains(", and from"));
    assert_eq!(site.restored("LATEST", "SELECT sum(v) FROM t"), site.run("data", "SELECT sum(v) FROM t"));
    assert_eq!(site.restored(&first, ROWS).unwrap(), "0,1");
    wait_until("the spool is trimmed", || satisfies(objects(&site.path("data/spool")), |names| names.len() <= 2));
    site.ok("data", "ALTER DATABASE SET ARCHIVE OFF");
    assert!(!site.path("data/spool").exists() && site.ok("data", "SHOW ARCHIVE IN 'bucket'").contains(",closed,window,"));
}

#[test]
fn an_idle_database_uploads_only_heads_and_stays_restorable() {
    let site = Site::new();
    let _server = site.serve("data", &[]);
    site.ok("data", &format!("{START}; INSERT INTO t VALUES (1, 1); CREATE MILESTONE 'm'"));
    let (data, later) = (|| site.objects("").into_iter().filter(|name| !name.contains("/head/")).collect::<Vec<_>>(), moment(0));
    let before = data();
    assert_eq!(wait_until("a head covers the idle time", || site.restored(&later, ROWS)), "1,1");
    assert_eq!(data(), before);
}

#[test]
fn a_damaged_segment_is_repaired_from_the_archive() {
    let site = Site::new();
    site.ok("data", &format!("{START}; INSERT INTO t SELECT x, x FROM generate_series(1, 9000) g(x); OPTIMIZE TABLE t FLUSH"));
    let damage = || files(&site.path("data/tables"), "segment").iter().for_each(|path| flip_bit(path, |length| length / 2));
    damage();
    assert!(site.ok("data", "CHECK TABLE t").contains("repaired"));
    assert_eq!(site.ok("data", "SELECT sum(id + v) FROM t"), "81009000");
    damage();
    fs::remove_dir_all(site.path("bucket/segments")).unwrap();
    assert!(site.ok("data", "CHECK TABLE t").contains("the archive has no healthy copy"));
}

fn only_administrators_use_archives(deployment: &mut Deployment) {
    deployment.set_up("SELECT 1");
    deployment.ok("boss", &format!("{}; GRANT ALL ON stoa.* TO ada", create_user("ada")));
    for sql in [
        "ALTER DATABASE SET ARCHIVE TO 'b'",
        "ALTER DATABASE SET ARCHIVE OFF",
        "CREATE MILESTONE 'm'",
        "DROP MILESTONE 'm' IN 'b'",
        "SHOW ARCHIVE",
        "SHOW ARCHIVE IN 'b'",
        "DROP ARCHIVE 'a' IN 'b'",
        "RESTORE TABLE t FROM 'b' AT LATEST",
    ] {
        deployment.fails("ada", sql, "CLUSTER");
    }
    assert_eq!(deployment.ok("boss", "SHOW ARCHIVE"), "");
}

on_both!(only_administrators_use_archives);
