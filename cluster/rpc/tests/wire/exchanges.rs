//! Golden messages of relayed and skewed exchanges.

use stoa_schema::leaf_capnp::fragment;

use crate::messages::{check, message};

#[test]
fn routes_are_written_as_released() {
    let relayed = message(|m| {
        let mut to: fragment::Builder<'_> = m.init_root();
        to.reborrow().init_routing().set_addressed(());
        to.reborrow().init_awaited(1).get(0).set_part_of(1);
        let mut relay = to.init_relay();
        relay.set_address("a:1");
        relay.set_senders(2);
        relay.set_collected(3);
        relay.set_max_bytes(4);
        relay.set_direct(5);
    });
    check("leaf-fragment-relayed", &relayed);
    let skewed = message(|m| {
        let mut to = m.init_root::<fragment::Builder<'_>>().init_routing().init_skewed();
        to.set_nulls(true);
        to.set_frequent(true);
        to.set_kept_keys(6);
    });
    check("leaf-fragment-skewed", &skewed);
}
