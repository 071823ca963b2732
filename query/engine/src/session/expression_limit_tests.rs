//! Expressions stay within the memory limit of their query and can be cancelled.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use stoa_columnstore::Options;
use stoa_error::FailureKind;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_testing::wait_until;

use crate::{Embedded, Error, Session};

fn session(folder: &tempfile::TempDir) -> Session {
    let session =
        Session::new(Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 2, 8 << 20).unwrap()));
    run(&session, "CREATE TABLE t AS SELECT i FROM generate_series(1, 4000) g(i)", &CancelToken::default()).unwrap();
    session
}

fn run(session: &Session, sql: &str, cancel: &CancelToken) -> Result<(), Error> {
    session.run(&sql.replace("LONG", "repeat('x', 200000)"), cancel, &Progress::default(), &mut |_| Ok(()))
}

/// The user and system time of each thread of this process, in ticks of 10 ms.
fn cpu_ticks() -> BTreeMap<PathBuf, u64> {
    let read = |task: fs::DirEntry| {
        let stat = fs::read_to_string(task.path().join("stat")).ok()?;
        let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
        Some((task.path(), fields.map(|field| field.parse::<u64>().unwrap()).sum::<u64>()))
    };
    fs::read_dir("/proc/self/task").unwrap().flatten().filter_map(read).collect()
}

#[test]
fn large_results_exceed_the_memory_limit() {
    let (folder, cancel) = (tempfile::tempdir().unwrap(), CancelToken::default());
    let session = session(&folder);
    let many_columns = (0..200).map(|n| format!("LONG || {n}")).collect::<Vec<_>>().join(", ");
    for query in [
        "length(repeat('x', 1000000000))",
        "length(lpad('x', 2000000000, 'y'))",
        "length(space(1000000000 + i)) FROM t WHERE i = 1",
        "length(printf('%*d', 1000000000, 1))",
        "length(replace(repeat('x', 5000), 'x', LONG))",
        "length(regexp_replace(repeat('x', 5000), 'x', LONG, 'g'))",
        "length(hex(repeat('x', 10000000)))",
        "length(array_to_string(string_to_array(repeat('a,', 5000), ','), LONG))",
        "damerau_levenshtein(repeat('a', 9000), repeat('b', 9000))",
        "'a' ~ repeat('(a|b)', 100000)",
        "repeat('1 ', 1000000)::INTERVAL",
        "max(concat(LONG, i)) FROM t",
        "max(json_array(LONG, i)::TEXT) FROM t",
        "count(*) FROM t WHERE LONG || i = 'a'",
        "length(string_agg('a', LONG)) FROM t",
        "length(string_agg('a', LONG) OVER ()) FROM t",
        "LONG FROM t",
        "LONG::BLOB FROM t",
        "s, i FROM t, (SELECT LONG || j AS s FROM generate_series(1, 2) g(j)) z ORDER BY i",
        "max(s) FROM t, (SELECT LONG || j AS s FROM generate_series(1, 2) g(j)) z GROUP BY i",
        &many_columns,
    ] {
        // The second run uses the cached plan.
        for _ in 0..2 {
            let error = run(&session, &format!("SELECT {query}"), &cancel).expect_err(query);
            assert_eq!(error.kind(), FailureKind::Memory, "{query}: {error}");
        }
    }
    // Memory is released after each batch, and a branch that no row takes needs none.
    run(&session, "SELECT max(repeat('x', 1000) || i) FROM generate_series(1, 100000) g(i)", &cancel).unwrap();
    run(&session, "SELECT CASE WHEN i < 0 THEN repeat('x', 1000000000) END FROM t", &cancel).unwrap();
}

#[test]
fn expensive_functions_are_bounded_or_cancellable() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(&folder);
    for (call, message) in [
        ("levenshtein(LONG, LONG)", "too long to compare"),
        ("json_pretty((repeat('[', 50000) || repeat(']', 50000))::JSON)", "1000 levels"),
    ] {
        let error = run(&session, &format!("SELECT {call}"), &CancelToken::default()).expect_err(call);
        assert!(error.to_string().contains(message), "{error}");
    }
    for call in [
        "json_contains('[' || repeat('1,', 200000) || '2]', '[' || repeat('2,', 200000) || '2]')",
        "regexp_count(repeat('A', 1000000), '.*[^A-Z]|[A-Z]')",
        "ltrim(repeat('a', 2000000), repeat('b', 1000000) || 'a')",
    ] {
        let (cancel, before) = (CancelToken::default(), cpu_ticks());
        std::thread::scope(|scope| {
            let query = scope.spawn(|| run(&session, &format!("SELECT {call}"), &cancel));
            // Constant expressions report no progress. Planning them and building their arguments takes less CPU time than this.
            wait_until("a thread has computed for 200 ms", || {
                query.is_finished()
                    || cpu_ticks().iter().any(|(task, ticks)| *ticks >= before.get(task).copied().unwrap_or(0) + 20)
            });
            cancel.cancel();
            assert_eq!(query.join().unwrap().expect_err(call).kind(), FailureKind::Cancelled, "{call}");
        });
    }
}
