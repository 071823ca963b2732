//! Row policies together with roles, column privileges and SQL functions, on the MySQL port.

use crate::accounts::{script, set_up};
use crate::deployments::{Deployment, on_both};
use crate::isolation::connection::Connection;

on_both!(
    column_privileges_keep_policies,
    plans_from_before_the_first_user_keep_policies,
    cached_plans_follow_the_active_roles,
    functions_obey_policies_and_are_refused_in_them,
    inactive_roles_still_restrict,
    dumps_keep_policies
);

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, owner TEXT); INSERT INTO t VALUES (1, 'ada'), (2, 'bob'), (3, 'NONE')";

fn column_privileges_keep_policies(deployment: &mut Deployment) {
    set_up(deployment, TABLE);
    script(
        deployment,
        "boss: GRANT SELECT (id) ON t TO ada; GRANT SELECT ON t TO bob
        boss: CREATE ROW POLICY p ON t USING owner = current_user() TO ALL
        ada: SELECT id FROM t ORDER BY id => 1
        bob: SELECT id FROM t ORDER BY id => 2
        ada: SELECT count(*) FROM t WHERE id = 3 => 0
        bob: SELECT count(*) FROM t WHERE id = 3 => 0
        boss: SELECT count(*) FROM t WHERE id = 3 => 1
        ada: SELECT owner FROM t => error 1143 owner",
    );
}

fn plans_from_before_the_first_user_keep_policies(deployment: &mut Deployment) {
    let query = "/* dialect: mysql */ SELECT id FROM t ORDER BY id";
    let policy = "CREATE ROW POLICY p ON t USING owner = current_user() TO ALL";
    match &*deployment {
        Deployment::Server(server) => {
            Connection::new(&server.address, "root").ok(&format!("{TABLE}; {policy}"));
            assert_eq!(Connection::new(&server.address, "root").ok(query), "1 2 3");
        }
        Deployment::Cluster(cluster) => {
            for sql in [TABLE, policy, query] {
                cluster.ok(sql);
            }
        }
    }
    set_up(deployment, "SELECT 1");
    deployment.ok("boss", "GRANT SELECT ON t TO bob");
    assert_eq!(deployment.ok("bob", query), "2");
}

fn cached_plans_follow_the_active_roles(deployment: &mut Deployment) {
    set_up(deployment, TABLE);
    script(
        deployment,
        "boss: CREATE ROLE inner_role, outer_role; GRANT inner_role TO outer_role; GRANT outer_role TO bob; GRANT SELECT ON t TO bob
        boss: CREATE ROW POLICY by_name ON t USING owner = current_role() TO ALL
        bob: SELECT current_role() => NONE
        bob: SELECT id FROM t ORDER BY id => 3
        bob: SET ROLE outer_role
        bob: SELECT current_role() => `outer_role`@`%`
        bob: SELECT count(*) FROM t => 0
        bob: SELECT id FROM t ORDER BY id
        boss: CREATE ROW POLICY nested ON t USING id < 3 TO inner_role
        bob: SELECT id FROM t ORDER BY id => 1 2
        boss: REVOKE inner_role FROM outer_role
        bob: SELECT id FROM t ORDER BY id
        bob: SET ROLE NONE
        bob: SELECT id FROM t ORDER BY id => 3",
    );
}

fn functions_obey_policies_and_are_refused_in_them(deployment: &mut Deployment) {
    set_up(deployment, TABLE);
    script(
        deployment,
        "boss: CREATE FUNCTION seen(owner TEXT) RETURNS INT RETURN (SELECT sum(id) FROM t)
        boss: CREATE FUNCTION next_id(n INT) RETURNS INT RETURN n + 1
        boss: CREATE VIEW v AS SELECT next_id(1) AS id; GRANT SELECT ON stoa.* TO bob
        boss: CREATE ROW POLICY p ON t USING next_id(id) = 2 TO ALL => error 1305 only built-in functions
        boss: CREATE ROW POLICY p ON t USING id IN (SELECT id FROM v) TO ALL => error 1305 only built-in functions
        boss: CREATE ROW POLICY p ON t USING owner = current_user() TO ALL
        boss: SELECT seen('ada') => 6
        bob: SELECT seen('ada') => 2
        bob: SELECT next_id(id) FROM t => 3",
    );
}

fn inactive_roles_still_restrict(deployment: &mut Deployment) {
    set_up(deployment, TABLE);
    script(
        deployment,
        "boss: CREATE ROLE intern, team; GRANT intern TO team; GRANT team TO bob; GRANT SELECT ON t TO ada, bob
        boss: CREATE ROW POLICY everyone ON t USING id < 3 TO ALL
        boss: CREATE ROW POLICY few ON t AS RESTRICTIVE USING id <> 2 TO intern
        boss: CREATE ROW POLICY more ON t USING id = 3 TO ALL EXCEPT intern
        ada: SELECT id FROM t ORDER BY id => 1 2 3
        bob: SELECT id FROM t ORDER BY id => 1
        bob: SET ROLE team; SELECT id FROM t ORDER BY id => 1
        bob: SET ROLE NONE; SELECT id FROM t ORDER BY id => 1
        boss: CREATE OR REPLACE ROW POLICY few ON t AS RESTRICTIVE USING id <> 2 TO ALL EXCEPT intern
        bob: SELECT id FROM t ORDER BY id => 1
        bob: SET ROLE team; SELECT id FROM t ORDER BY id => 1 2
        boss: REVOKE team FROM bob
        bob: SELECT id FROM t ORDER BY id => 1 3",
    );
}

/// The statements are those of `mysqldump`, which restores the tables in the order of their names.
fn dumps_keep_policies(deployment: &mut Deployment) {
    set_up(deployment, &format!("{TABLE}; CREATE TABLE users (login TEXT); INSERT INTO users VALUES ('ada')"));
    let (mut boss, mut bob) = (deployment.connect("boss"), deployment.connect("bob"));
    boss.ok("GRANT ALL ON stoa.* TO bob; GRANT SELECT ON stoa.* TO ada");
    boss.ok("CREATE ROW POLICY p ON t USING owner IN (SELECT login FROM users WHERE login = current_user()) || id = 3 TO ALL");
    boss.ok(r"CREATE ROW POLICY q ON t AS RESTRICTIVE USING owner NOT IN ('*/*', 'it''s \\', 'NONE') TO ada");
    let policies = boss.ok("SELECT * FROM information_schema.row_policies");
    let [whole, limited] = [&mut boss, &mut bob].map(|user| user.ok("SHOW CREATE TABLE t")[2..].to_owned());
    assert_eq!(whole.matches("*/").count(), whole.matches("/*!99999 ").count(), "{whole}");
    assert!(!limited.contains("users"), "{limited}");
    let (fill, ids) = ("INSERT INTO t VALUES (1, 'ada'), (2, 'bob'), (3, 'NONE')", "SELECT id FROM t ORDER BY id");
    boss.ok(&format!("DROP TABLE t, users; {whole}; {fill}"));
    assert!(bob.run(ids).contains("in row policy 'p'"));
    boss.ok("CREATE TABLE users (login TEXT); INSERT INTO users VALUES ('ada')");
    assert_eq!(boss.ok("SELECT * FROM information_schema.row_policies"), policies);
    assert_eq!([deployment.connect("ada").ok(ids), bob.ok(ids)], ["1", "3"]);
    for sql in ["CREATE TABLE copied LIKE t", "CREATE OR REPLACE TABLE t (id INT)"] {
        assert!(boss.ok(&format!("{sql}; SHOW WARNINGS")).contains("does not have the row policies of table 't'"));
    }
    boss.ok("DROP TABLE t");
    assert!(bob.run(&limited).contains("CLUSTER"));
    boss.ok(&format!("{limited}; {fill}"));
    assert_eq!([boss.ok(ids), bob.ok(ids)], ["1 2 3", ""]);
}
