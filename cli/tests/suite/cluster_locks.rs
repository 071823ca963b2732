//! Row locks across leaves and coordinators: contention, deadlocks, write skew and node failures.

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_client::{Cancelled, Client, Failure, FailureKind};
use stoa_rpc::Cause;

use crate::nodes::Cluster;

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
const TABLES: [&str; 3] = ["keyed", "heap", "copied"];

fn run(client: &Client, sql: &str) -> Result<(), Failure> {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(()))
}

fn sum(client: &Client, table: &str) -> i64 {
    let rows = client.query(&format!("SELECT sum(n)::BIGINT FROM {table}")).unwrap();
    rows.batches[0].column(0).as_primitive::<Int64Type>().value(0)
}

fn increment(table: &str, id: usize) -> String {
    format!("UPDATE {table} SET n = n + 1 WHERE id = {id}")
}

fn concurrently<T: Send>(clients: &[Client], work: impl Fn(usize, &Client) -> T + Sync) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let threads: Vec<_> = clients.iter().enumerate().map(|(n, client)| scope.spawn(move || work(n, client))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

fn contending_writers_all_commit(clients: &[Client], table: &str) {
    concurrently(clients, |_, client| {
        for _ in 0..3 {
            run(client, &format!("{BEGIN}; {}; {}; COMMIT", increment(table, 0), increment(table, 1))).unwrap();
            run(client, &format!("UPDATE {table} SET n = n + 1")).unwrap();
        }
    });
    assert_eq!(sum(&clients[0], table), clients.len() as i64 * 3 * (2 + 8), "{table}");
}

fn a_cycle_has_one_victim(clients: &[Client], table: &str) {
    let before = sum(&clients[0], table);
    concurrently(clients, |n, client| run(client, &format!("{BEGIN}; {}", increment(table, n))).unwrap());
    let ended = concurrently(clients, |n, client| run(client, &format!("{}; COMMIT", increment(table, (n + 1) % clients.len()))));
    let causes: Vec<Cause> = ended.iter().filter_map(|ended| Some(ended.as_ref().err()?.cause)).collect();
    assert_eq!(causes, [Cause::Deadlock], "{table}: {ended:?}");
    concurrently(clients, |_, client| run(client, "ROLLBACK").is_ok());
    assert_eq!(sum(&clients[0], table) - before, 2 * (clients.len() as i64 - 1));
}

fn one_of_several_skewed_writers_commits(clients: &[Client]) {
    let read = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM keyed";
    concurrently(clients, |n, client| run(client, &format!("{read}; {}", increment("keyed", n))).unwrap());
    let ended = concurrently(clients, |_, client| run(client, "COMMIT"));
    let kinds: Vec<FailureKind> = ended.iter().filter_map(|ended| Some(ended.as_ref().err()?.kind)).collect();
    assert_eq!(kinds, vec![FailureKind::Conflict; clients.len() - 1], "{ended:?}");
}

#[test]
fn the_table_locks_of_a_dead_coordinator_expire() {
    let cluster = Cluster::with_periods(3, 1, "table_lease=4000");
    let [writer, holder] = [0, 2].map(|node| cluster.client_at(vec![cluster.address(node)]));
    run(&holder, "/* dialect: mysql */ CREATE TABLE t (a INT); SET mysql_table_locks = ON; LOCK TABLES t READ").unwrap();
    let refused = run(&writer, "SET lock_wait_timeout = 1; INSERT INTO t VALUES (1)").unwrap_err();
    assert!(refused.message.contains("lock wait timeout exceeded"), "{refused}");
    cluster.signal(2, "KILL");
    run(&writer, "SET lock_wait_timeout = 120; INSERT INTO t VALUES (1)").unwrap();
}

#[test]
fn locks_span_leaves_and_coordinators() {
    let cluster = Cluster::with_periods(3, 2, "lock_lease=4000");
    cluster.wait_for_replicas(2);
    cluster.ok("CREATE TABLE keyed (id BIGINT PRIMARY KEY, n BIGINT); CREATE TABLE heap (id BIGINT, n BIGINT, SHARD KEY (id)); \
                CREATE REFERENCE TABLE copied (id BIGINT PRIMARY KEY, n BIGINT)");
    let clients: Vec<Client> = (0..5).map(|n| cluster.client_at(vec![cluster.address(n % 3)])).collect();
    for table in TABLES {
        run(&clients[0], &format!("INSERT INTO {table} SELECT *, 0 FROM generate_series(0, 7)")).unwrap();
        contending_writers_all_commit(&clients, table);
        a_cycle_has_one_victim(&clients, table);
    }
    for _ in 0..3 {
        one_of_several_skewed_writers_commits(&clients);
    }

    // A hung coordinator loses its locks. An idle transaction keeps them for longer.
    run(&clients[1], &format!("{BEGIN}; {}", increment("heap", 0))).unwrap();
    let hung = cluster.client_at(vec![cluster.address(2)]);
    run(&hung, &format!("{BEGIN}; {}", increment("keyed", 0))).unwrap();
    cluster.signal(2, "STOP");
    let updated = run(&clients[0], &increment("keyed", 0));
    cluster.signal(2, "CONT");
    updated.unwrap();
    assert!(run(&hung, "COMMIT").is_err());
    run(&clients[1], "COMMIT").unwrap();

    // The locks of a dead coordinator are released.
    let (before, update) = (sum(&clients[0], "keyed"), "UPDATE keyed SET n = n + 1");
    run(&clients[2], &format!("{BEGIN}; {update}")).unwrap();
    cluster.signal(2, "KILL");
    run(&clients[0], update).unwrap();

    // A transaction whose locks were lost in a failover cannot commit, wherever it writes.
    for id in 0..2 {
        run(&clients[id], &format!("{BEGIN}; SELECT * FROM {} FOR UPDATE", TABLES[id])).unwrap();
    }
    run(&clients[1], &increment("heap", 0)).unwrap();
    cluster.signal(4, "KILL");
    assert_eq!(sum(&clients[3], "keyed"), before + 8);
    assert!(run(&clients[0], &format!("{update}; COMMIT")).is_err());
    assert!(run(&clients[1], "COMMIT").is_err());
    let _ = run(&clients[0], "ROLLBACK");
    run(&clients[3], update).unwrap();
    assert_eq!(sum(&clients[3], "keyed"), before + 16);
}
