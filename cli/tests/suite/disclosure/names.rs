//! A user inherits nothing from an earlier one of its name.

use stoa_testing::wait_until;

use crate::accounts::set_up;
use crate::deployments::{Deployment, create_user, on_both};

on_both!(a_new_user_inherits_nothing);

fn a_new_user_inherits_nothing(deployment: &mut Deployment) {
    set_up(deployment, "CREATE TABLE t (a INT); CREATE RESOURCE POOL small WITH MAX_CONCURRENCY = 9");
    let grant = "GRANT SELECT ON t TO ada; ALTER USER ada WITH MAX_USER_CONNECTIONS 1";
    deployment.connect("boss").ok(&format!("{grant}; ALTER USER ada SET DEFAULT RESOURCE POOL = small"));
    let mut old = deployment.connect("ada");
    let id = old.ok("SELECT connection_id()");
    assert!(old.run("SELECT private_name FROM t").starts_with("error 1054"));
    let counts = [
        "information_schema.statements WHERE info LIKE 'SELECT private_name%'",
        "information_schema.statement_digests WHERE digest_text LIKE '%private_name%'",
        "performance_schema.events_statements_summary_by_digest WHERE digest_text LIKE '%private_name%'",
        &format!("information_schema.processlist WHERE id = {id}"),
        "information_schema.user_resource_pools WHERE default_resource_pool = 'small'",
    ];
    let counts = format!("SELECT {}", counts.map(|rows| format!("(SELECT count(*) > 0 FROM {rows})")).join(", "));
    assert_eq!(old.ok(&counts), "1 1 1 1 1");
    deployment.connect("boss").ok(&format!("DROP USER ada; {}; {grant}", create_user("ada")));
    wait_until("the old session has ended", || old.run("SELECT 1").starts_with("error"));
    // The old session is still connected, and does not count for the limit.
    let mut new = deployment.log_in("ada", "of ada").unwrap();
    assert_eq!(new.ok(&counts), "0 0 0 0 0");
    assert!(new.run(&format!("KILL {id}")).starts_with("error 1095"));
    assert!(deployment.connect("boss").ok(&counts).starts_with("1 1 1"));
    assert!(new.run("SELECT private_name FROM t").starts_with("error 1054"));
    assert_eq!(new.ok(&counts), "1 1 1 0 0");
}
