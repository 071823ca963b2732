//! A statement makes one call to each leaf that it needs: the number of calls, their results, and their loss or delay.

mod counts;
mod interrupted;
mod large_writes;
mod small_writes;

use crate::links::LinkedCluster;

/// A string by which a proxy recognizes the call of a statement.
const MARKER: &str = "a marked call";
/// A held link must not cause a failover.
const PATIENT: [(&str, &str); 3] =
    [("STOA_FAILOVER_SILENT", "600"), ("STOA_FAILOVER_REFUSED", "600"), ("STOA_LEAF_SILENCE", "600")];
const TRANSACTION_CALLS: &str = "stoa_transaction_calls_total";

/// A cluster with two partitions per leaf, and a table `t` that has rows in all of them.
fn start(coordinators: usize, leaves: usize, variables: &[(&str, &str)]) -> LinkedCluster {
    let database = format!("PARTITIONS {} REDUNDANCY 1", 2 * leaves);
    let cluster = LinkedCluster::start(coordinators, leaves, &database, &[variables, &PATIENT].concat());
    cluster.ok(&format!("CREATE TABLE t (id BIGINT PRIMARY KEY, n BIGINT, note TEXT); {}", insert_hundred(0)));
    cluster
}

fn insert_hundred(first: usize) -> String {
    format!("INSERT INTO t VALUES {}", Vec::from_iter((first..first + 100).map(|id| format!("({id}, 0, '{MARKER}')"))).join(", "))
}

fn is_marked(bytes: &[u8]) -> bool {
    bytes.windows(MARKER.len()).any(|window| window == MARKER.as_bytes())
}
