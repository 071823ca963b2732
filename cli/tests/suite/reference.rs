//! REFERENCE tables are the same on every leaf, whichever leaves come and go while they are written.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use stoa_client::Cancelled;
use stoa_columnstore::{TableDef, decode_definition};
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{LeafService, NumberedRows, REFERENCE, TransactionSetup};
use stoa_rpc::{FailureKind, Io, LeafPool, Security};
use stoa_testing::wait_until;

use crate::nodes::{Cluster, Node};

/// Every row of `t` finds every row of `r`, wherever it is: what each leaf has is counted.
fn check(cluster: &Cluster, expected: usize) {
    let counted = "SELECT min(n) AS a, max(n) AS b, min(d) AS c, max(s) - min(s) AS d FROM (SELECT t.a, count(*) AS n, \
                   count(DISTINCT r.x) AS d, sum(r.x) AS s FROM t, r WHERE r.y <> t.a GROUP BY t.a) AS each_row";
    assert_eq!(cluster.ok(counted), format!("a,b,c,d\n{expected},{expected},{expected},0\n"));
}

#[test]
fn leaves_that_return_or_join_miss_nothing() {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    let rows: Vec<String> = (0..40).map(|a| format!("({a})")).collect();
    cluster.ok("CREATE TABLE t (a BIGINT PRIMARY KEY); CREATE REFERENCE TABLE r (x BIGINT, y BIGINT)");
    cluster.ok(&format!("INSERT INTO t VALUES {}", rows.join(", ")));
    let (ended, next, written) = (AtomicBool::new(false), AtomicI64::new(0), Mutex::new(0));
    let mut others = Vec::new();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            let (client, ended, next, written) = (cluster.client(), &ended, &next, &written);
            scope.spawn(move || {
                while !ended.load(Ordering::Relaxed) {
                    let x = next.fetch_add(1, Ordering::Relaxed);
                    let insert = format!("INSERT INTO r VALUES ({x}, -1)");
                    client.execute(&insert, &Cancelled::default(), &mut |_| Ok(())).unwrap_or_else(|e| panic!("{insert}: {e}"));
                    *written.lock().unwrap() += 1;
                }
            });
        }
        let changes = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for round in 0..6 {
                let address = cluster.address(1 + round % 2);
                cluster.ok(&format!("DETACH LEAF '{address}'"));
                let before = *written.lock().unwrap();
                wait_until("rows are written without the leaf", || *written.lock().unwrap() > before + 3);
                cluster.ok(&format!("ATTACH LEAF '{address}'"));
                cluster.wait_for_replicas(2);
            }
            for name in ["third", "fourth"] {
                let (data, log) = (cluster.path().join(name), cluster.path().join(format!("{name}.log")));
                others.push(Node::start(&cluster, &["leaf", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0"], &log));
                cluster.ok(&format!("ADD LEAF '{}'", others.last().unwrap().address));
            }
        }));
        ended.store(true, Ordering::Relaxed);
        changes.unwrap();
    });
    let written = written.into_inner().unwrap();
    check(&cluster, written);
    // The new ones have partitions alone, and so are what is asked.
    for leaf in [1, 2] {
        cluster.ok(&format!("REMOVE LEAF '{}'", cluster.address(leaf)));
    }
    check(&cluster, written);
}

#[test]
fn a_copy_to_a_leaf_is_not_reported_as_an_alteration() {
    let cluster = Cluster::start(1);
    cluster.ok("CREATE REFERENCE TABLE r (x BIGINT PRIMARY KEY); INSERT INTO r VALUES (1)");
    let run = |client: &stoa_client::Client, sql: &str| client.execute(sql, &Cancelled::default(), &mut |_| Ok(()));
    let open = [("SELECT * FROM r", "SELECT * FROM r"), ("INSERT INTO r VALUES (2)", "COMMIT")].map(|(before, after)| {
        let client = cluster.client();
        run(&client, &format!("BEGIN; {before}")).unwrap();
        (client, after)
    });
    let (data, log) = (cluster.path().join("new"), cluster.path().join("new.log"));
    let leaf = Node::start(&cluster, &["leaf", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0"], &log);
    cluster.ok(&format!("ADD LEAF '{}'", leaf.address));
    for (client, sql) in open {
        let failure = run(&client, sql).unwrap_err();
        assert!(
            failure.kind == FailureKind::Conflict && failure.message.contains("copied to a joining leaf"),
            "{sql}: {failure}"
        );
    }
}

/// The REFERENCE table that a leaf has.
fn held(leaf: &dyn LeafService) -> TableDef {
    let copies = leaf.holdings().unwrap().copies;
    let table = copies.iter().filter(|copy| copy.ordinal == REFERENCE).flat_map(|copy| &copy.tables).next();
    decode_definition(table.unwrap()).unwrap()
}

/// An earlier leader may go on to send a leaf tables that the leaf got from a later one since.
#[test]
fn a_leaf_is_not_given_them_twice() {
    let cluster = Cluster::start(2);
    cluster.wait_for_replicas(2);
    cluster.ok("CREATE REFERENCE TABLE r (x BIGINT PRIMARY KEY); INSERT INTO r VALUES (1), (2)");
    let address = cluster.address(1);
    let leaf = LeafPool::new(Io::start("test-io").unwrap(), Security::new(cluster.secret())).leaf(&address).unwrap();
    let before = held(&*leaf);
    cluster.ok(&format!("DETACH LEAF '{address}'; INSERT INTO r VALUES (3); ATTACH LEAF '{address}'"));
    assert!(held(&*leaf).version() > before.version());
    let rows = |values: Vec<i64>| {
        let rows = RecordBatch::try_from_iter([("x", Arc::new(Int64Array::from(values)) as ArrayRef)]).unwrap();
        one_chunk(&before.marked(&rows).unwrap()).unwrap()
    };
    let mut load = leaf.load("stoa", "r", REFERENCE).unwrap();
    assert_eq!(load.write(rows(vec![8, 9]), None).unwrap_err().kind, FailureKind::Altered);
    let setup = TransactionSetup {
        transaction: 1,
        database: "stoa".into(),
        address,
        ordinals: vec![],
        timestamp: 0,
        freshness: Default::default(),
        blind: false,
    };
    let none = NumberedRows { chunk: rows(vec![]), numbers: vec![] };
    let refused = leaf.begin_transaction(setup).unwrap().insert("r", REFERENCE, none);
    assert_eq!(refused.unwrap_err().kind, FailureKind::Altered);
    assert_eq!(cluster.ok("SELECT count(*) AS n, sum(x) AS s FROM r"), "n,s\n3,6\n");
}
