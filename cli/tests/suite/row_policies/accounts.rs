//! Row policies together with roles, column privileges and SQL functions, on the MySQL port.

use crate::accounts::{script, set_up};
use crate::deployments::{Deployment, on_both};

on_both!(column_privileges_keep_policies);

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
