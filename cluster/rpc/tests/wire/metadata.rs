//! Golden messages of catalog deltas, statistics by table, forwarded warnings and DDL steps.

use stoa_schema::coordinator_capnp::peer;
use stoa_schema::leaf_capnp::leaf;

use crate::messages::{check, message};

#[test]
fn metadata_messages_are_written_as_released() {
    let update = message(|m| {
        let mut to: leaf::store_catalog_params::Builder<'_> = m.init_root();
        to.set_cluster(1);
        to.set_base(2);
        to.set_version(3);
        to.set_data(&[4, 5]);
    });
    check("leaf-store-catalog-params", &update);
    check("leaf-store-catalog", &message(|m| m.init_root::<leaf::store_catalog_results::Builder<'_>>().set_needs_full(true)));
    check("leaf-holdings-dropped", &message(|m| m.init_root::<leaf::holdings_params::Builder<'_>>().set_only_dropped(true)));
    check(
        "leaf-statistics-tables",
        &message(|m| m.init_root::<leaf::statistics_params::Builder<'_>>().init_tables(1).set(0, "t")),
    );
    check("peer-decide-warnings", &message(|m| m.init_root::<peer::decide_results::Builder<'_>>().init_warnings(1).set(0, "w")));
}

#[test]
fn ddl_messages_are_written_as_released() {
    let commit = message(|m| {
        let mut to = m.init_root::<peer::ddl_params::Builder<'_>>().init_request();
        to.set_lease(1);
        to.set_user("u");
        to.set_database("d");
        let mut change = to.init_commit(1).get(0);
        change.set_name("t");
        change.set_version(2);
        let mut by = change.init_replace();
        by.set_staged("s");
        by.set_staged_version(3);
        by.set_definition(&[4]);
    });
    check("peer-ddl-commit", &commit);
    let begun = message(|m| {
        let mut to = m.init_root::<peer::ddl_results::Builder<'_>>().init_result();
        to.set_version(1);
        let mut grant = to.init_begun();
        grant.set_lease(2);
        grant.set_retention(3);
        grant.set_free_space(4);
    });
    check("peer-ddl-begun", &begun);
}
