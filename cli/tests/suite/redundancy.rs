//! `REDUNDANCY 3`, and changes of redundancy.

mod promotion;

use std::fs;

use stoa_testing::{satisfies, wait_until};

use crate::nodes::{Cluster, text};

const CREATE: &str = "CREATE TABLE t (a BIGINT PRIMARY KEY)";

/// Gives each of three leaves its own group, and recreates the default database.
fn regroup(cluster: &Cluster, options: &str) {
    let third = cluster.address(3);
    cluster.ok("DROP DATABASE stoa PURGE");
    cluster.ok(&format!("REMOVE LEAF '{third}'; ADD LEAF '{third}' INTO GROUP 3; CREATE DATABASE stoa {options}"));
}

/// Inserts 50 rows, and checks that all earlier ones are there.
fn write_and_check(cluster: &Cluster, rows: &mut usize) {
    cluster.ok(&format!("INSERT INTO t SELECT {rows} + i FROM generate_series(1, 50) g (i)"));
    *rows += 50;
    assert_eq!(cluster.ok("SELECT count(*) AS n, sum(a) AS s FROM t"), format!("n,s\n{rows},{}\n", *rows * (*rows + 1) / 2));
}

#[test]
#[ignore = "full tier"]
fn three_copies_survive_the_loss_of_any_two_leaves() {
    let (cluster, mut rows) = (Cluster::start(3), 0);
    regroup(&cluster, "PARTITIONS 3 REDUNDANCY 3");
    cluster.ok(CREATE);
    for lost in [[1, 2], [2, 3], [1, 3]] {
        cluster.start_again();
        cluster.wait_for_replicas(6);
        write_and_check(&cluster, &mut rows);
        cluster.signal_all(&lost, "KILL");
        lost.into_iter().for_each(|leaf| fs::remove_dir_all(cluster.data(leaf)).unwrap());
        write_and_check(&cluster, &mut rows);
        assert!(cluster.ok("SHOW DATABASES").contains("stoa,3,3,sync,\"\",0-2"));
    }
}

#[test]
fn redundancy_changes_in_both_directions() {
    let (cluster, mut rows) = (Cluster::start(3), 0);
    cluster.fails("ALTER DATABASE stoa REDUNDANCY 3", "requires an online leaf in availability group 3");
    regroup(&cluster, "PARTITIONS 2 REDUNDANCY 1");
    cluster.ok(CREATE);
    let admin = |args: &[&str]| text(&cluster.command(&[&["admin"], args].concat()).output().unwrap());
    assert_eq!(admin(&["set-redundancy", "stoa", "3", "--explain"]).matches("COPY PARTITION").count(), 4);
    assert!(admin(&["set-redundancy", "stoa", "0"]).contains("invalid redundancy 0"));
    assert!(admin(&["rebalance", "stoa"]).contains("2 partitions for 3 leaves: run ALTER DATABASE stoa SPLIT PARTITIONS"));
    for copies in [3, 2, 1, 3] {
        write_and_check(&cluster, &mut rows);
        let reply = admin(&["set-redundancy", "stoa", &copies.to_string()]);
        assert!(reply.contains(&format!("altered: redundancy {copies}")), "{reply}");
        cluster.wait_for_replicas(2 * (copies - 1));
        wait_until("surplus copies are dropped", || {
            satisfies(cluster.ok("SHOW CLUSTER STATUS"), |reply| reply.matches(",stoa_").count() == 2 * copies)
        });
    }
    let place = cluster.path().join("backups");
    cluster.ok(&format!("BACKUP DATABASE stoa TO '{0}'; RESTORE DATABASE stoa AS restored FROM '{0}'", place.display()));
    assert!(cluster.ok("SHOW DATABASES").contains("restored,2,3,"));
    let remove = format!("REMOVE LEAF '{}'", cluster.address(1));
    cluster.fails(&remove, "redundancy 3 requires an online leaf in availability group 1");
    cluster.ok(&format!("DROP DATABASE restored PURGE; ALTER DATABASE stoa SET REDUNDANCY = 2; {remove}"));
    cluster.wait_for_replicas(2);
    write_and_check(&cluster, &mut rows);
}
