//! Statistics by table, and the deltas that keep the leaves' copies of the catalog current.

use stoa_catalog::{Catalog, FeatureLevel};
use stoa_testing::wait_until;

use crate::nodes::{Cluster, text};

#[test]
fn a_leaf_gets_deltas_and_a_full_copy_after_losing_its_file() {
    let cluster = Cluster::start(1);
    let leaf = cluster.path().join("leaf1");
    let copy = || stoa_leaf::kept_catalog(&leaf).unwrap_or_default();
    let catalog = || Catalog::decode_copy(&copy()).unwrap_or_default();
    let create = |name: &str| {
        cluster.ok(&format!("CREATE TABLE {name} (a INT)"));
        wait_until(name, || catalog().database("stoa").is_ok_and(|database| database.tables.contains_key(name)));
        copy()
    };
    wait_until("the feature level rises", || catalog().feature_level >= FeatureLevel::V1);
    let (before, after) = (create("t"), create("u"));
    let delta = String::from_utf8_lossy(after.strip_prefix(&before[..]).unwrap());
    assert!(delta.contains("\"u\":") && !delta.contains("\"t\":"), "{delta}");
    std::fs::remove_file(leaf.join("catalog")).unwrap();
    create("v");
    assert_eq!(catalog().database("stoa").unwrap().tables.len(), 3);
}

#[test]
fn statistics_follow_a_load_at_once_and_on_other_coordinators_later() {
    let cluster = Cluster::with(2, 1);
    let rows = |node| {
        let sql = "SELECT table_rows AS n FROM information_schema.tables WHERE table_name = 't'";
        text(&cluster.command_at(&cluster.address(node), &["sql", "--format", "csv", "-c", sql]).output().unwrap())
    };
    cluster.ok("CREATE TABLE t (a BIGINT)");
    wait_until("the table is known", || [0, 1].map(rows) == ["n\n0\n"; 2]);
    let file = cluster.path().join("rows.csv");
    std::fs::write(&file, format!("a\n{}", "1\n".repeat(500))).unwrap();
    let loaded = cluster.command(&["load", "t", file.to_str().unwrap()]).output().unwrap();
    assert!(loaded.status.success(), "{}", text(&loaded));
    assert_eq!(rows(0), "n\n500\n");
    cluster.ok("INSERT INTO t SELECT a + 1 FROM t");
    assert_eq!(rows(0), "n\n1000\n");
    wait_until("the other coordinator has the statistics", || rows(1) == "n\n1000\n");
}
