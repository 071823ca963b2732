//! Short statements finish while endless ones occupy every worker.

use std::sync::mpsc::channel;
use std::time::Duration;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa::engine::{Engine, Setup};
use stoa_engine::{Error, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_testing::wait_until;

use crate::leaves::Leaves;

/// Turns a hang into a failure.
const TIMEOUT: Duration = Duration::from_secs(120);

const ENDLESS: [&str; 4] = [
    // One morsel never ends.
    "SELECT stddev(a.id + b.id * c.id) FROM t a JOIN t b ON a.k = b.k JOIN t c ON b.k = c.k",
    "INSERT INTO sink SELECT a.id FROM t a, t b WHERE md5(concat(a.id, b.id)) = ''",
    // On a cluster, these run on the coordinator.
    "SELECT max(md5(concat(x, y))) FROM range(100000) a(x), range(100000) b(y)",
    "WITH RECURSIVE r(n) AS (SELECT 1::BIGINT UNION ALL SELECT count(*) FROM r, range(100000) a(x), range(100000) b(y) \
     WHERE md5(concat(n, x, y)) = '' GROUP BY n) SELECT count(*) FROM r",
];

fn run(session: &Session, sql: &str, cancel: &CancelToken, progress: &Progress) -> Result<(), Error> {
    session.run(sql, cancel, progress, &mut |_| Ok::<(), Error>(()))
}

fn execute(session: &Session, sql: &str) {
    run(session, sql, &CancelToken::default(), &Progress::default()).unwrap();
}

fn short_statements(session: &Session) {
    let value =
        |sql| session.query(sql, &CancelToken::default()).unwrap().batches[0].column(0).as_primitive::<Int64Type>().value(0);
    for id in 1..=3 {
        execute(session, &format!("INSERT INTO notes VALUES ({id}, 0); UPDATE notes SET n = n + 1; OPTIMIZE TABLE notes FULL"));
        assert_eq!(value("SELECT max(n) FROM notes"), id);
        assert_eq!(value("SELECT count(*) FROM t GROUP BY k ORDER BY 1 LIMIT 1"), 30_000);
        assert_eq!(value("SELECT max(x % 7) FROM range(50000) a(x)"), 6);
    }
    execute(session, "CREATE TABLE loaded AS SELECT * FROM t");
}

fn check(session: &Session) {
    execute(
        session,
        "CREATE TABLE t AS SELECT x AS id, x % 2 AS k FROM range(60000) a(x); CREATE TABLE sink (id BIGINT); \
         CREATE TABLE notes (id BIGINT PRIMARY KEY, n BIGINT)",
    );
    let statements = ENDLESS.map(|sql| (sql, CancelToken::default(), Progress::default()));
    std::thread::scope(|scope| {
        let (done, finished) = channel();
        for (sql, cancel, progress) in &statements {
            let done = done.clone();
            scope.spawn(move || drop(done.send(Err((sql, run(&Session::new(session.store()), sql, cancel, progress))))));
        }
        let statements = &statements;
        scope.spawn(move || {
            wait_until("all statements execute", || {
                statements.iter().all(|(_, cancel, progress)| progress.now().1 > 0 || cancel.check().is_err())
            });
            short_statements(session);
            drop(done.send(Ok(())));
        });
        let first = finished.recv_timeout(TIMEOUT);
        statements.iter().for_each(|(_, cancel, _)| cancel.cancel());
        assert!(matches!(first, Ok(Ok(()))), "{first:?}");
    });
}

#[test]
fn short_statements_overtake_endless_ones_embedded() {
    for threads in [1, 2] {
        let folder = tempfile::tempdir().unwrap();
        let engine = Engine::with_setup(folder.path(), &Setup { threads, ..Setup::from_env() }).unwrap();
        check(&Session::new(engine.store().clone()));
    }
}

#[test]
fn short_statements_overtake_endless_ones_on_a_cluster() {
    let (folder, setup) = (tempfile::tempdir().unwrap(), Setup::from_env());
    check(&Leaves::start(folder.path(), 2, 2, &setup.settings, &setup.storage).session);
}
