//! Statement timeouts, idle transactions, admission control and resource pools.

use std::sync::Arc;
use std::time::Duration;

use stoa_engine::{Embedded, Error, IfExists, Ingest, Session};
use stoa_exec::{AdmissionLimits, CancelToken, Progress, Settings};
use stoa_rpc::Cause;
use stoa_testing::wait_until;

use crate::ddl::{embedded_and_on_leaves, ok, open, options, run};
use crate::leaves::Leaves;
use crate::nodes::{Cluster, text};

const TABLE: &str =
    "CREATE TABLE t (a BIGINT PRIMARY KEY, n BIGINT); INSERT INTO t SELECT x, 0 FROM generate_series(1, 3000) g(x)";
const ENDLESS: &str = "SELECT count(*) AS n FROM t AS x, t AS y, t AS z WHERE x.a * 3 <> y.a * 7 + z.a";
const LARGE: &str = "SELECT sum(x) FROM generate_series(1, 100000) g(x)";

fn fails(session: &Session, sql: &str, message: &str) -> Error {
    let error = run(session, sql).expect_err(sql);
    assert!(error.to_string().contains(message), "{sql}: {error}");
    error
}

fn another(session: &Session, setup: &str) -> Session {
    let other = Session::new(session.store());
    ok(&other, setup);
    other
}

/// Calls `meanwhile` as a client that is slow to take the result of a statement.
fn stalled(session: &Session, sql: &str, meanwhile: impl FnOnce(&CancelToken)) -> Result<(), Error> {
    let (cancel, mut meanwhile) = (CancelToken::default(), Some(meanwhile));
    let ran = session.run(sql, &cancel, &Progress::default(), &mut |_| {
        meanwhile.take().into_iter().for_each(|call| call(&cancel));
        Ok(cancel.check()?)
    });
    assert!(cancel.check().is_ok(), "a timeout leaves the token usable");
    ran
}

#[test]
fn each_timeout_has_its_unit_and_scope() {
    embedded_and_on_leaves(|session| {
        ok(session, TABLE);
        let insert = format!("INSERT INTO t SELECT 0, ({ENDLESS})");
        for (setting, cause) in [
            ("statement_timeout = '0.03s'", Cause::StatementTimeout),
            ("max_execution_time = 30", Cause::StatementTimeout),
            ("max_statement_time = 0.03", Cause::MaxStatementTime),
        ] {
            assert_eq!(fails(&another(session, &format!("SET {setting}")), ENDLESS, "exceeded 30ms").cause(), cause);
        }
        let limited = another(session, &format!("PREPARE q AS {ENDLESS}; SET max_execution_time = 1, statement_timeout = 30"));
        for sql in [&insert, &format!("CREATE TABLE u AS {ENDLESS}"), &format!("SET @a = ({ENDLESS})")] {
            fails(&limited, sql, "30ms (statement_timeout)");
        }
        fails(&limited, "EXECUTE q", "1ms (max_execution_time)");
        fails(&limited, &ENDLESS.replace("SELECT", "SELECT /*+ MAX_EXECUTION_TIME(20) */"), "20ms (max_execution_time)");
        assert!(
            stalled(&limited, "SELECT 1", |cancel| wait_until("the timeout expires", || cancel.check().is_err()))
                .unwrap_err()
                .is_timeout()
        );
        fails(session, "SELECT * FROM u", "does not exist");

        ok(session, "BEGIN; INSERT INTO t VALUES (-1, 0); SET LOCAL statement_timeout = 30");
        fails(session, &insert, "statement timeout");
        assert_eq!(ok(session, "COMMIT; SELECT count(*), @@statement_timeout FROM t"), ["3001,0"]);
        for wrong in ["statement_timeout = '1 parsec'", "statement_timeout = -1", "max_statement_time = 'nan'"] {
            fails(session, &format!("SET {wrong}"), "can't be set");
        }
    });
}

#[test]
fn a_write_that_times_out_has_not_committed() {
    embedded_and_on_leaves(|session| {
        ok(session, TABLE);
        let mut committed = 0;
        for step in 0..40 {
            let limited = another(session, &format!("SET max_statement_time = {:.6}", 0.0002 * 1.15_f64.powi(step)));
            match stalled(&limited, "UPDATE t SET n = n + 1 WHERE a <= 10 RETURNING n", |_| ()) {
                Ok(()) => committed += 10,
                Err(error) => assert!(error.is_timeout(), "{error}"),
            }
        }
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), [committed.to_string()]);
    });
}

#[test]
fn timeouts_end_lock_waits_and_idle_transactions() {
    embedded_and_on_leaves(|session| {
        let update = "UPDATE t SET n = n + 1 WHERE a = 1";
        let level = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
        ok(session, &format!("{TABLE}; {level}; BEGIN; {update}"));
        fails(&another(session, &format!("{level}; SET statement_timeout = 100")), update, "statement timeout");
        ok(session, "SET idle_in_transaction_session_timeout = 50");
        ok(&another(session, level), update);
        fails(session, "SELECT n FROM t", "idle transaction timeout");
        fails(session, "COMMIT", "rolled back");
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), ["1"]);
    });
}

#[test]
fn an_ingest_waits_for_a_locked_key() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a BIGINT PRIMARY KEY, n BIGINT AS (a * 2) STORED)");
        let cancel = CancelToken::default();
        let batches = session.query("SELECT x FROM generate_series(1, 5000) g(x)", &cancel).unwrap().batches;
        let columns = vec![("a".into(), stoa_plan::DataType::Int64)];
        let ingest = Ingest { table: "t".into(), temporary: false, columns, create: false, if_exists: IfExists::Append };
        let load = |setup| another(session, setup).ingest(&ingest, &mut batches.iter().cloned().map(Ok), &cancel);
        ok(session, "SET transaction_isolation = 'READ-COMMITTED'; BEGIN; INSERT INTO t (a) VALUES (4999)");
        assert_eq!(load("SET lock_timeout = 20").unwrap_err().cause(), Cause::LockTimeout);
        assert!(load("SET statement_timeout = 200").unwrap_err().is_timeout());
        ok(session, "SET idle_in_transaction_session_timeout = 500");
        assert_eq!(load("SET lock_timeout = DEFAULT").unwrap(), 5000);
        assert_eq!(ok(session, "ROLLBACK; SELECT count(*), sum(n) FROM t"), ["5000,25005000"]);
    });
}

#[test]
fn a_pool_queues_and_rejects_statements() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE RESOURCE POOL p WITH MAX_CONCURRENCY = 1, MAX_QUEUE_DEPTH = 1");
        let [first, second, third] = [(); 3].map(|()| another(session, "SET resource_pool = P"));
        let meanwhile = |_: &CancelToken| {
            fails(&third, "SET STATEMENT statement_timeout = 20 FOR SELECT 3", "statement timeout");
            let queued = second.clone();
            let queued = std::thread::spawn(move || ok(&queued, "SELECT 2"));
            wait_until("the statement is queued", || second.activity().is_queued());
            fails(&third, "SELECT 3", "the queue of resource pool 'p' is full");
            for list in ["TABLES", "VARIABLES"] {
                fails(&third, &format!("SHOW {list} WHERE ({LARGE}) > 0"), "is full");
                ok(&third, &format!("SHOW {list} LIKE 'from%'; SHOW {list} WHERE 'from' IS DISTINCT FROM 'a'"));
            }
            fails(&third, &format!("SET @a = ({LARGE})"), "is full");
            ok(&third, "SET @a = concat('from', @valid_from), @b = (SELECT extract(YEAR FROM DATE '2020-01-01'))");
            ok(&third, "BEGIN; SHOW VARIABLES LIKE 'a%'; SHOW WARNINGS; SHOW PROCESSLIST; SET @a = 1; COMMIT");
            ok(session, "ALTER RESOURCE POOL p SET MAX_CONCURRENCY = 2");
            assert_eq!(queued.join().unwrap(), ["2"]);
        };
        stalled(&first, "SELECT 1", meanwhile).unwrap();
        assert_eq!(ok(&first, "SELECT @@resource_pool; DROP RESOURCE POOL p; SELECT @@resource_pool"), ["p", "default_pool"]);
    });
}

#[test]
fn a_lock_holder_does_not_queue_behind_its_waiter() {
    embedded_and_on_leaves(|session| {
        ok(session, &format!("{TABLE}; CREATE RESOURCE POOL p WITH MAX_CONCURRENCY = 1"));
        let update = "UPDATE t SET n = n + 1 WHERE a = 1";
        let [holder, waiter] =
            [(); 2].map(|()| another(session, "SET resource_pool = p, transaction_isolation = 'READ-COMMITTED'"));
        ok(&holder, &format!("BEGIN; {update}"));
        std::thread::scope(|scope| {
            scope.spawn(|| ok(&waiter, update));
            wait_until("the waiter has a pool", || waiter.activity().pool().is_some());
            ok(&holder, &format!("{update}; {update}; COMMIT"));
        });
        assert_eq!(ok(session, "SELECT sum(n) FROM t"), ["4"]);
    });
}

#[test]
fn leaves_enforce_the_limits() {
    let folder = tempfile::tempdir().unwrap();
    let leaves = Leaves::start(folder.path(), 1, 1, &Settings::default(), &options());
    let (session, admission) = (&leaves.session, leaves.nodes[0].1.admission());
    let hungry = "SELECT ascii(repeat('x', 24000000 + a)) FROM t WHERE a + n = 1";
    ok(session, &format!("{TABLE}; {hungry}; CREATE RESOURCE POOL p WITH MEMORY_PERCENTAGE = 1, QUERY_MEMORY_PERCENTAGE = 10"));
    for setup in ["SET resource_pool = p", "SET resource_pool = p; BEGIN"] {
        fails(&another(session, setup), hungry, "1073741 bytes");
    }
    let limited = another(session, "SET statement_timeout = 100");
    fails(&limited, ENDLESS, "statement timeout");
    wait_until("the leaf stops", || admission.load() == (0, 0));
    let finished = admission.enter(&CancelToken::default()).unwrap();
    for _ in 0..2 {
        assert_eq!((finished.hold_while(|| admission.load()), admission.load()), ((1, 0), (0, 0)));
    }
    drop(finished);
    let _all_slots: Vec<_> = (0..64).map(|_| admission.enter(&CancelToken::default()).unwrap()).collect();
    fails(&limited, ENDLESS, "statement timeout");
}

#[test]
fn only_large_queries_wait_for_admission() {
    let folder = tempfile::tempdir().unwrap();
    let limits = AdmissionLimits { running: 1, waiting: 0, queue_timeout: Duration::ZERO };
    let store =
        Embedded::open(folder.path(), options(), Settings::default(), 1, 1 << 26).unwrap().with_admission(limits, usize::MAX);
    let session = Session::new(Arc::new(store.with_session_defaults([("statement_timeout", "1h".to_owned())].into())));
    assert_eq!(ok(&session, "SET statement_timeout = 0, statement_timeout = DEFAULT; SELECT @@statement_timeout"), ["3600000"]);
    stalled(&session, LARGE, |_| drop(another(&session, LARGE))).unwrap();
    ok(&session, "CREATE SEQUENCE s; SELECT max(nextval('s')) FROM generate_series(1, 70000)");

    let (store, hungry) = (session.store(), "SELECT ascii(repeat('x', 24000000 + a)) FROM t WHERE a + n = 1");
    let admission = store.admission().unwrap();
    let mut others = admission.memory().reserve("other queries");
    others.grow(60 << 20).unwrap();
    let permit = admission.enter(&CancelToken::default()).unwrap();
    fails(&session, LARGE, "too many queries");
    ok(&session, &format!("{TABLE}; UPDATE t SET n = 1 WHERE a = 2; SELECT sum(n) FROM t"));
    fails(&session, hungry, "more memory");
    drop((permit, others));
    ok(&session, hungry);
}

#[test]
fn a_burst_of_large_groupings_takes_turns() {
    let folder = tempfile::tempdir().unwrap();
    let limits = AdmissionLimits { running: 1, waiting: 2, queue_timeout: Duration::from_secs(600) };
    let store = Embedded::open(folder.path(), options(), Settings::default(), 1, 1 << 26).unwrap();
    let store: Arc<dyn stoa_engine::Store> = Arc::new(store.with_admission(limits, usize::MAX));
    let sessions = [(); 4].map(|()| Session::new(store.clone()));
    std::thread::scope(|scope| {
        let _permit = store.admission().unwrap().enter(&CancelToken::default()).unwrap();
        for session in &sessions {
            scope.spawn(move || {
                ok(session, "SELECT max(n) FROM (SELECT count(*) AS n FROM generate_series(1, 200000) g(x) GROUP BY x) s")
            });
        }
        // Only two reach the node's queue, which would reject a third.
        wait_until("all are queued", || sessions.iter().all(|session| session.activity().is_queued()));
    });
}

#[test]
fn pools_are_validated_and_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let create = "CREATE RESOURCE POOL p WITH MEMORY_PERCENTAGE = 40, QUERY_TIMEOUT = 600, SOFT_CPU_LIMIT_PERCENTAGE = 20";
    ok(&open(folder.path()), &format!("{create}; ALTER USER root SET DEFAULT RESOURCE POOL = p"));
    let session = open(folder.path());
    for (sql, message) in [
        (create, "already exists"),
        ("ALTER RESOURCE POOL p SET HARD_CPU_LIMIT_PERCENTAGE = 5", "HARD_CPU_LIMIT_PERCENTAGE is not supported"),
        ("ALTER RESOURCE POOL p SET MAX_CONCURRENCY = 5, MEMORY_PERCENTAGE = 101", "between 1 and 100"),
        ("ALTER RESOURCE POOL p SET QUERY_TIMEOUT = -1", "expected an unsigned"),
        ("CREATE RESOURCE POOL 'a b'", "invalid resource pool name"),
        ("DROP RESOURCE POOL p", "the default of user 'root'"),
        ("DROP RESOURCE POOL default_pool", "built in"),
        ("ALTER USER ada SET DEFAULT RESOURCE POOL = p", "user 'ada' does not exist"),
        ("SET resource_pool = q", "'q' does not exist"),
    ] {
        fails(&session, sql, message);
    }
    for sql in ["SHOW RESOURCE POOLS", "SELECT * FROM information_schema.RESOURCE_POOLS"] {
        assert_eq!(ok(&session, sql), ["default_pool,100,,,,,", "p,40,600,,20,,"]);
    }
    assert_eq!(ok(&session, "SELECT state, resource_pool FROM information_schema.PROCESSLIST"), ["executing,p"]);
}

#[test]
fn a_user_cannot_leave_its_pool_on_any_coordinator() {
    let cluster = Cluster::with(2, 1);
    cluster.ok(&format!("{TABLE}; CREATE RESOURCE POOL p WITH QUERY_TIMEOUT = 600; CREATE USER root IDENTIFIED BY 'x'"));
    let expect = |user: &str, sql: &str, output: &str| {
        let mut command = cluster.command_at(&cluster.address(1), &["sql", "--format", "csv", "-c", sql]);
        let found = text(&command.env("STOA_USER", user).env("STOA_PASSWORD", "x").output().unwrap());
        assert!(found.contains(output), "{sql}: {found}");
    };
    let create = "CREATE USER ada IDENTIFIED BY 'x' WITH DEFAULT RESOURCE POOL";
    expect("root", &format!("{create} = missing"), "'missing' does not exist");
    expect(
        "root",
        &format!("{create} = p; GRANT ALL ON stoa.* TO ada; SELECT * FROM information_schema.USER_RESOURCE_POOLS"),
        "ada,p",
    );
    for sql in
        ["SET resource_pool = default_pool", "ALTER USER ada SET DEFAULT RESOURCE POOL = default_pool", "DROP RESOURCE POOL p"]
    {
        expect("ada", sql, "CLUSTER");
    }
    expect("ada", "SET resource_pool = DEFAULT; SHOW PROCESSLIST", "PROCESSLIST,p");
    expect(
        "root",
        &format!("SET resource_pool = p, max_statement_time = 0.2; CREATE TABLE u AS {ENDLESS}"),
        "(max_statement_time)",
    );
    expect("root", "ALTER RESOURCE POOL p SET QUERY_TIMEOUT = 1; SELECT * FROM u", "'u' does not exist");
    expect("ada", &format!("SET statement_timeout = 0; {ENDLESS}"), "QUERY_TIMEOUT");
    expect("root", "DROP USER ada; DROP RESOURCE POOL p; SHOW RESOURCE POOLS", "default_pool,100");
}

#[test]
fn idle_connections_close_only_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    for (setting, seconds) in
        [("statement_timeout = '1h'", None), ("wait_timeout = 28800", Some(28800)), ("wait_timeout = DEFAULT", None)]
    {
        assert_eq!(ok(&session, &format!("SET {setting}; SELECT @@wait_timeout")), ["28800"]);
        assert_eq!(session.wait_timeout(), seconds.map(Duration::from_secs));
    }
}

#[test]
fn a_query_outlasts_others_that_hold_the_memory() {
    let folder = tempfile::tempdir().unwrap();
    let limits = AdmissionLimits { running: 9, waiting: 9, queue_timeout: Duration::from_secs(600) };
    let store = Embedded::open(folder.path(), options(), Settings::default(), 1, 1 << 26).unwrap();
    let session = Session::new(Arc::new(store.with_admission(limits, usize::MAX)));
    ok(&session, TABLE);
    let mut others = session.store().admission().unwrap().memory().reserve("other queries");
    others.grow(60 << 20).unwrap();
    std::thread::scope(|scope| {
        let hungry = scope.spawn(|| ok(&session, "SELECT ascii(repeat('x', 24000000 + a)) FROM t WHERE a + n = 1"));
        wait_until("the retry is queued", || session.activity().is_queued());
        drop(others);
        assert_eq!(hungry.join().unwrap(), ["120"]);
    });
}

#[test]
fn streamed_loads_and_optimize_have_limits() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE TABLE t (a BIGINT); CREATE RESOURCE POOL p WITH MAX_CONCURRENCY = 1, MAX_QUEUE_DEPTH = 0");
        let batch = &session.query("SELECT 1", &CancelToken::default()).unwrap().batches[0];
        let [loader, other] = [(); 2].map(|()| another(session, "SET resource_pool = p"));
        let mut rows = loader.limit_load(|| loader.load("t")).unwrap();
        rows.push(batch).unwrap();
        stalled(&other, LARGE, |_| assert!(rows.push(batch).unwrap_err().to_string().contains("is full"))).unwrap();
        ok(&loader, "SET statement_timeout = 1");
        assert!((0..100_000).any(|_| rows.push(batch).is_err()));
        assert!(rows.finish().unwrap_err().is_timeout());

        ok(session, "INSERT INTO t SELECT x * 7919 % 100003 FROM generate_series(1, 100000) g(x)");
        wait_until("a merge times out", || run(&loader, "OPTIMIZE TABLE t FULL").is_err_and(|error| error.is_timeout()));
        assert_eq!(ok(session, "SET statement_timeout = '1h'; OPTIMIZE TABLE t FULL; SELECT count(*) FROM t"), ["100000"]);
    });
}
