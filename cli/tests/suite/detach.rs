//! DETACH LEAF ends nothing that runs on the leaf.

use std::process::{Child, Stdio};
use std::time::Duration;

use stoa_client::{Cancelled, Client, Part};
use stoa_testing::{let_time_pass, wait_until};

use crate::nodes::{Cluster, text};

/// Two leaves that have copies of each partition, and 10,000 rows.
fn cluster() -> Cluster {
    let cluster = Cluster::start(2);
    cluster.ok("CREATE TABLE few (a BIGINT); CREATE TABLE t (a BIGINT, SHARD KEY (a))");
    let values: Vec<String> = (0..100).map(|a| format!("({a})")).collect();
    cluster.ok(&format!("INSERT INTO few VALUES {}", values.join(", ")));
    cluster.ok("INSERT INTO t SELECT x.a * 100 + y.a FROM few x, few y");
    cluster.wait_for_replicas(2);
    cluster
}

fn detach(cluster: &Cluster) -> Child {
    let statement = format!("DETACH LEAF '{}'", cluster.address(1));
    let mut command = cluster.command(&["sql", "-c", &statement]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn check_detached(cluster: &Cluster, detaching: Child) {
    let done = detaching.wait_with_output().unwrap();
    assert!(done.status.success() && !text(&done).contains("still run"), "{}", text(&done));
    assert!(cluster.ok("SHOW LEAVES").contains(",detached,"));
}

fn run(client: &Client, sql: &str) {
    client.execute(sql, &Cancelled::default(), &mut |_| Ok(())).unwrap_or_else(|e| panic!("{sql}: {e}"));
}

#[test]
fn results_are_delivered_to_their_end() {
    let cluster = cluster();
    let (client, mut rows, mut detaching) = (cluster.client(), 0, None);
    let read = client.stream("SELECT t.a, few.a AS b FROM t, few", &Cancelled::default(), &mut |part| {
        if let Part::Rows(batches) = part {
            if detaching.is_none() {
                detaching = Some(detach(&cluster));
                wait_until("the leaf is detached", || cluster.ok("SHOW LEAVES").contains(",detached,"));
            }
            rows += batches.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>();
        }
        Ok(())
    });
    read.unwrap();
    assert_eq!(rows, 1_000_000);
    check_detached(&cluster, detaching.unwrap());
}

#[test]
fn transactions_end_before() {
    let cluster = cluster();
    let client = cluster.client();
    run(&client, "BEGIN");
    run(&client, "INSERT INTO t VALUES (-1), (-2), (-3), (-4)");
    let_time_pass("DETACH waits only for transactions older than a second", Duration::from_millis(1100));
    let mut detaching = detach(&cluster);
    wait_until("DETACH runs", || cluster.ok("SHOW PROCESSLIST").contains("DETACH LEAF"));
    let_time_pass("DETACH must keep waiting", Duration::from_millis(500));
    assert!(detaching.try_wait().unwrap().is_none() && !cluster.ok("SHOW LEAVES").contains(",detached,"));
    run(&client, "INSERT INTO t VALUES (-5)");
    run(&client, "COMMIT");
    check_detached(&cluster, detaching);
    assert_eq!(cluster.ok("SELECT count(*) AS n FROM t"), "n\n10005\n");
}
