//! Writes that run in fragments: their calls, and a sequence of operators in one transaction.

use super::{TRANSACTION_CALLS, start};

#[test]
fn write_operators_take_few_calls() {
    let cluster = start(1, 2, &[]);
    let mut session = cluster.session(0);
    let calls = || (1..=2).map(|leaf| cluster.metric(leaf, TRANSACTION_CALLS) as usize).sum::<usize>();
    // The calls per leaf are among: open, fragment, apply and prepare. One more call decides.
    for (sql, per_leaf) in [
        ("CREATE TABLE big AS SELECT a.id * 1000 + b.id * 2 + c.id AS id, a.n FROM t a, t b, t c WHERE c.id < 2", 3),
        ("INSERT INTO big SELECT * FROM big", 4),
        ("UPDATE big SET n = n + 1", 3),
        ("DELETE FROM big WHERE id % 2 = 0", 3),
    ] {
        let before = calls();
        session.ok(sql);
        assert!(calls() - before <= 2 * per_leaf + 1, "{sql}: {} calls", calls() - before);
    }
    session.ok("BEGIN; UPDATE big SET n = n + 1; SAVEPOINT s; DELETE FROM big WHERE n = 2 RETURNING n; ROLLBACK TO s");
    session.ok("UPDATE big SET n = n + 1; COMMIT");
    assert!(cluster.ok("SELECT sum(n) FROM big").contains("60000"));
}
