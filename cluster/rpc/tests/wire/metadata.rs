//! Golden messages of catalog deltas, statistics by table and forwarded warnings.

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
