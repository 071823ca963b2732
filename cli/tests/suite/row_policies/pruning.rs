//! A condition on the shard key prunes partitions, whether it is a policy or passes one.

use crate::isolation::connection::Connection;
use crate::links::LinkedCluster;

const LEAVES: usize = 3;

/// The result of a query, and the leaves that have worked for its second execution. The first one may draw samples.
fn run(cluster: &LinkedCluster, session: &mut Connection, sql: &str) -> (String, Vec<usize>) {
    let work = |leaf| (cluster.metric(leaf, "stoa_fragments_total") + cluster.metric(leaf, "stoa_lookups_total")) as u64;
    session.ok(sql);
    let before = Vec::from_iter((1..=LEAVES).map(work));
    let result = session.ok(sql);
    (result, (1..=LEAVES).filter(|leaf| work(*leaf) > before[leaf - 1]).collect())
}

#[test]
fn a_policy_prunes_partitions_like_a_where_clause() {
    let cluster = LinkedCluster::start(1, LEAVES, "PARTITIONS 6 REDUNDANCY 1", &[]);
    cluster.ok("CREATE TABLE numbered (tenant INT, n INT, SHARD KEY (tenant)); CREATE TABLE named (tenant TEXT, n INT, SHARD KEY (tenant));
        INSERT INTO numbered SELECT i % 50, i FROM generate_series(1, 500) g(i);
        INSERT INTO named SELECT CASE WHEN tenant = 5 THEN 'ada' ELSE 'u' || tenant END, n FROM numbered;
        CREATE TABLE plain LIKE numbered; INSERT INTO plain SELECT * FROM numbered;
        CREATE VIEW v AS SELECT tenant, sum(n) AS n FROM plain GROUP BY tenant HAVING count(*) > 1;
        CREATE ROW POLICY p ON numbered USING tenant = 5 TO ALL; CREATE ROW POLICY p ON named USING tenant = current_user() TO ALL;
        CREATE USER boss IDENTIFIED WITH mysql_native_password BY 'secret'; GRANT ALL ON *.* TO boss");
    let log_in = |user| Connection::with_password(&cluster.mysql_address(0), user, "secret").unwrap();
    let mut boss = log_in("boss");
    boss.ok("CREATE USER ada IDENTIFIED WITH mysql_native_password BY 'secret'");
    ["numbered", "named", "v"].iter().for_each(|table| drop(boss.ok(&format!("GRANT SELECT ON {table} TO ada"))));
    let mut ada = log_in("ada");
    assert_eq!(run(&cluster, &mut boss, "SELECT sum(n) FROM numbered").1, [1, 2, 3]);
    let beside_fallible = "v WHERE tenant = 5 AND n > (SELECT 3) - (SELECT 2)";
    for (restricted, filtered) in
        [("numbered", "numbered WHERE tenant = 5"), ("named", "named WHERE tenant = 'ada'"), (beside_fallible, beside_fallible)]
    {
        let expected = run(&cluster, &mut boss, &format!("SELECT sum(n) FROM {filtered}"));
        assert_eq!((expected.0.as_str(), expected.1.len()), ("2300", 1), "{filtered}");
        assert_eq!(run(&cluster, &mut ada, &format!("SELECT sum(n) FROM {restricted}")), expected, "{restricted}");
    }
}
