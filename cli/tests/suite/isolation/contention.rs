//! Workloads whose clients run freely and contend for the same rows.

use std::sync::atomic::{AtomicBool, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Connection, ROWS};

const CLIENTS: usize = 4;

pub fn check(address: &str) {
    let mut main = Connection::new(address, "root");
    for workload in [deadlock, hot_row, bank_transfers, job_queue, large_update, hot_rows_without_key, many_waiters, read_views] {
        main.ok(ROWS);
        workload(address, &mut main);
    }
}

/// Runs one client at each level.
fn clients(address: &str, work: impl Fn(usize, &mut Connection) + Sync) {
    let levels: [_; CLIENTS] = ["AUTO", "READ-COMMITTED", "REPEATABLE-READ", "SERIALIZABLE"];
    std::thread::scope(|scope| {
        for (number, level) in levels.into_iter().enumerate() {
            let (mut client, work) = (Connection::new(address, "root"), &work);
            client.set_level(level);
            scope.spawn(move || work(number, &mut client));
        }
    });
}

fn deadlock(address: &str, main: &mut Connection) {
    let mut both = [1, 2].map(|id| (id, Connection::new(address, "root")));
    for (id, client) in &mut both {
        client.ok(&format!("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = n + 1 WHERE id = {id}"));
    }
    for (id, client) in &mut both {
        client.send(&format!("UPDATE t SET n = n + 1 WHERE id <> {id}"));
    }
    let mut results = both.map(|(_, mut client)| client.result() + &client.ok("COMMIT"));
    results.sort();
    assert!(results[0].is_empty() && results[1].starts_with("error 1213"), "{results:?}");
    assert_eq!(main.ok("SELECT n FROM t ORDER BY id"), "11 21");
}

fn hot_row(address: &str, main: &mut Connection) {
    clients(address, |_, client| {
        for _ in 0..3 {
            client.ok("UPDATE t SET n = n + 1; INSERT INTO t VALUES (1, 0) ON DUPLICATE KEY UPDATE n = n + 1");
            client
                .ok("WITH changed AS (UPDATE t SET n = n + 1 WHERE id = 1 RETURNING id, n) INSERT INTO u SELECT * FROM changed");
        }
    });
    assert_eq!(main.ok("SELECT n, (SELECT count(DISTINCT n) FROM u) FROM t ORDER BY id"), "46 12 32 12");
}

/// Balances are computed by the client, so only the isolation level prevents lost updates.
fn bank_transfers(address: &str, main: &mut Connection) {
    main.ok("DELETE FROM t; INSERT INTO t SELECT x, 100 FROM range(6) s(x)");
    clients(address, |number, client| {
        let mut random = StdRng::seed_from_u64(number as u64);
        for _ in 0..4 {
            let (from, step, amount) = (random.random_range(0..6), random.random_range(1..6), random.random_range(1..50));
            let lock = if number == 1 || random.random() { "FOR UPDATE" } else { "" };
            while let Err(error) = transfer(client, [(from, -amount), ((from + step) % 6, amount)], lock) {
                assert!(error.starts_with("error 1213"), "{error}");
            }
            assert_eq!(client.ok("SELECT sum(n) FROM t"), "600");
        }
    });
    assert_eq!(main.ok("SELECT count(*) FROM u"), "32");
    assert_eq!(main.ok("SELECT id FROM t WHERE n <> 100 + (SELECT sum(n) FROM u WHERE u.id = t.id)"), "");
}

fn transfer(client: &mut Connection, changes: [(i32, i32); 2], lock: &str) -> Result<(), String> {
    let mut run = |sql: &str| match client.run(sql) {
        error if error.starts_with("error") => Err(error),
        result => Ok(result),
    };
    run("BEGIN")?;
    for (id, change) in changes {
        let balance = run(&format!("SELECT n FROM t WHERE id = {id} {lock}"))?;
        run(&format!("UPDATE t SET n = {balance} + {change} WHERE id = {id}; INSERT INTO u VALUES ({id}, {change})"))?;
    }
    run("COMMIT").map(drop)
}

fn job_queue(address: &str, main: &mut Connection) {
    main.ok("INSERT INTO t SELECT x, 0 FROM range(3, 13) s(x)");
    clients(address, |number, client| {
        let begin = if number == 3 { "BEGIN ISOLATION LEVEL READ COMMITTED" } else { "BEGIN" };
        while let Ok(id) =
            client.ok(&format!("{begin}; SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")).parse::<i32>()
        {
            client.ok(&format!("DELETE FROM t WHERE id = {id}; INSERT INTO u VALUES ({id}, 0); COMMIT"));
        }
    });
    assert_eq!(main.ok("SELECT count(*), count(DISTINCT id) FROM u"), "12 12");
}

fn large_update(address: &str, main: &mut Connection) {
    main.ok("INSERT INTO t SELECT x, 0 FROM range(3, 5001) s(x)");
    let done = AtomicBool::new(false);
    clients(address, |number, client| {
        if number == 0 {
            let result = client.run(
                "UPDATE t SET n = n + 1; BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = n + 1; COMMIT; \
                 SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; INSERT INTO u SELECT count(*), sum(n) FROM t",
            );
            done.store(true, Ordering::Relaxed);
            assert_eq!(result, "");
        }
        let mut random = StdRng::seed_from_u64(number as u64);
        while !done.load(Ordering::Relaxed) {
            client.ok(&format!("UPDATE t SET n = n + 0 WHERE id = {}", random.random_range(1..5000)));
        }
    });
    assert_eq!(main.ok("SELECT * FROM u"), "5000 10030");
}

/// Some row is locked at almost any time, and each update gives it a new lock.
fn hot_rows_without_key(address: &str, main: &mut Connection) {
    main.ok("INSERT INTO u SELECT x, 0 FROM range(3000) s(x)");
    let done = AtomicBool::new(false);
    clients(address, |number, client| {
        if number == 0 {
            let result = client.run(
                "SET max_statement_time = 60; SELECT id FROM u FOR UPDATE; \
                 WITH changed AS (UPDATE u SET n = n + 1 RETURNING id) SELECT count(*) FROM changed; TRUNCATE u",
            );
            done.store(true, Ordering::Relaxed);
            assert_eq!(result, "");
        }
        while !done.load(Ordering::Relaxed) {
            client.ok(&format!("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE u SET n = n + 1 WHERE id = {number}; COMMIT"));
        }
    });
    assert_eq!(main.ok("SELECT count(*) FROM u"), "0");
}

/// There are more waiters than a server runs statements at once, and the holder of the lock still gets on.
fn many_waiters(address: &str, main: &mut Connection) {
    main.ok("BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE");
    let mut waiters = [(); 100].map(|()| Connection::new(address, "root"));
    for waiter in &mut waiters {
        waiter.set_level("INNODB");
        waiter.ok("BEGIN");
        waiter.send("UPDATE t SET n = n + 1 WHERE id = 1");
    }
    main.ok("UPDATE t SET n = (SELECT sum(x) FROM range(5) s(x)); COMMIT");
    std::thread::scope(|scope| {
        for mut waiter in waiters {
            scope.spawn(move || assert_eq!(waiter.result() + &waiter.ok("COMMIT"), ""));
        }
    });
    assert_eq!(main.ok("SELECT n FROM t WHERE id = 1"), "110");
}

/// While others change and move the rows, each query shows the first one's rows with exactly the session's own changes.
fn read_views(address: &str, main: &mut Connection) {
    main.ok("DELETE FROM t; INSERT INTO t SELECT x, 0 FROM range(8) s(x)");
    clients(address, |number, client| {
        let mut random = StdRng::seed_from_u64(number as u64);
        client.set_level("INNODB");
        for _ in 0..6 {
            let mut rows = Vec::from_iter(client.ok("BEGIN; SELECT n FROM t ORDER BY id").split(' ').map(str::to_owned));
            // In ascending order, so that there is no deadlock.
            for id in [random.random_range(0..4), random.random_range(4..8)] {
                let (before, undoes) = (rows[id].clone(), random.random_ratio(1, 4));
                let change = format!("SAVEPOINT s; UPDATE t SET n = n + 1 WHERE id = {id}");
                rows[id] = client.ok(&format!("{change}; SELECT n FROM t WHERE id = {id} FOR UPDATE"));
                if undoes {
                    client.ok("ROLLBACK TO s");
                    rows[id] = before;
                } else {
                    client.ok(&format!("INSERT INTO u VALUES ({id}, 1)"));
                }
                assert_eq!(client.ok("SELECT n FROM t ORDER BY id"), rows.join(" "));
            }
            client.ok(["COMMIT", "COMMIT; OPTIMIZE TABLE t FLUSH", "COMMIT; OPTIMIZE TABLE t FULL", "COMMIT"][number]);
        }
    });
    assert_eq!(main.ok("SELECT id FROM t WHERE n <> (SELECT count(*) FROM u WHERE u.id = t.id)"), "");
}
