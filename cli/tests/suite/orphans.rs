//! CLEAR ORPHAN DATABASES in a cluster without heartbeats, whose leaves know only what statements tell them.

use stoa_columnstore::Options;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_rpc::leaf::{Change, LeafService};

use crate::leaves::Leaves;

#[test]
fn a_copy_is_removed_before_its_leaf_has_had_a_heartbeat() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Leaves::start(folder.path(), 1, 1, &Settings::default(), &Options::default());
    let leaf = &cluster.nodes[0].1;
    // Like every copy after a restart, these wait for orders.
    leaf.change(Change::CreatePartitions { database: "stray".into(), ordinals: vec![0, 1] }).unwrap();
    let copies = |name: &str| leaf.status().unwrap().into_iter().find(|held| held.name == name).unwrap().ordinals.len();
    let run = |sql: &str| {
        let mut ignore = |_| Ok::<(), stoa_engine::Error>(());
        cluster.session.run(sql, &CancelToken::default(), &Progress::default(), &mut ignore).unwrap();
    };
    run("EXPLAIN CLEAR ORPHAN DATABASES");
    assert_eq!((copies("stray"), copies("stoa")), (2, 1));
    run("CLEAR ORPHAN DATABASES");
    assert_eq!((copies("stray"), copies("stoa")), (0, 1));
}
