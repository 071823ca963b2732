//! Golden messages of per-leaf commits.

use stoa_schema::leaf_capnp::{leaf, query_setup, report, transaction};

use crate::messages::{check, message};

#[test]
fn commit_calls_are_golden_messages() {
    let resolve = message(|m| {
        let mut to: leaf::resolve_all_params::Builder<'_> = m.init_root();
        to.set_database("d");
        to.set_lazy(true);
        let mut to = to.init_resolutions(1).get(0);
        to.set_transaction(1);
        to.set_commit(true);
        to.set_timestamp(2);
        to.set_ordinals(&[3u32, 4][..]).unwrap();
    });
    check("leaf-resolve-all", &resolve);
    let insert = message(|m| {
        let mut to: transaction::insert_all_params::Builder<'_> = m.init_root();
        to.set_table("t");
        to.set_keeps_keys(true);
        let mut to = to.init_partitions(1).get(0);
        to.set_ordinal(1);
        to.init_rows().set_chunk(&[2, 3]);
    });
    check("transaction-insert-all", &insert);
    check("query-setup-tables", &message(|m| m.init_root::<query_setup::Builder<'_>>().set_tables(&["t"][..]).unwrap()));
    check("report-first-lazy-lsn", &message(|m| m.init_root::<report::copy::Builder<'_>>().set_first_lazy_lsn(1)));
}

#[test]
fn snapshot_holds_and_handed_over_decisions_are_golden_messages() {
    let hold = message(|m| {
        let mut to: leaf::hold_snapshots_params::Builder<'_> = m.init_root();
        to.set_holder(1);
        to.set_timestamp(2);
        to.set_announces(true);
        to.set_open(&[3u64, 4][..]).unwrap();
    });
    check("leaf-hold-snapshots-params", &hold);
    check("leaf-hold-snapshots", &message(|m| m.init_root::<leaf::hold_snapshots_results::Builder<'_>>().set_timestamp(5)));
    let forget = message(|m| {
        let mut to: leaf::forget_later_params::Builder<'_> = m.init_root();
        to.set_database("d");
        to.set_ordinal(1);
        to.set_transactions(&[2u64, 3][..]).unwrap();
        to.set_delay_millis(4);
    });
    check("leaf-forget-later-params", &forget);
}
