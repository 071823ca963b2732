//! Golden messages of protocol 1.9. A relay between the real client and the real server checks each call and its result.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_rpc::leaf::{SegmentFindings, SegmentRequest};
use stoa_rpc::replication::{
    CopyHistory, FailingLink, FeatureLevel, Identity, LeaseRequest, NodeInfo, Orders, Position, ReferenceCommit, ReferenceState,
    Report, Roster, SplitReply, SplitRequest, SplitStep,
};
use stoa_rpc::{Cause, Failure, FailureKind, Io, LeafPool, Limits, Security, serve_leaf};
use stoa_schema::admin_capnp::admin;
use stoa_schema::coordinator_capnp::{self, peer, peer_entered};
use stoa_schema::leaf_capnp::{Freshness, entered, gate, leaf, query_setup, transaction_setup};

use crate::leaves::Scribe;
use crate::messages::{Message, check, message};
use crate::raw::{connect, serve};

pub const NODE: NodeInfo =
    NodeInfo { identity: Identity { cluster: 1, node: 2 }, level: FeatureLevel::BASE, supported: FeatureLevel(3) };
pub const HISTORY: CopyHistory =
    CopyHistory { position: Position { lsn: 1, term: 2, checksum: 3 }, origin: 4, abandoned: true, epoch: 5 };

pub fn report() -> Report {
    let links = vec![FailingLink { address: "a:1".into(), duration: Duration::from_millis(2), failures: 3 }];
    Report { damage: vec!["file".into()], timestamp: 4, links, ..Report::default() }
}

pub fn failure() -> Failure {
    Failure::new(FailureKind::Retryable, "why").because(Cause::RolledBack)
}

pub fn findings() -> SegmentFindings {
    SegmentFindings { repaired: vec!["a".into()], damaged: vec!["b".into()], next: Some(3) }
}

pub fn reference_states() -> Vec<ReferenceState> {
    let last = ReferenceCommit { timestamp: 1, transaction: 2, version: 3 };
    let state = |reopened: bool| ReferenceState {
        gaps: vec![[6, 7]],
        database: "d".into(),
        last,
        version: 4,
        in_doubt: vec![5],
        reopened,
        waiting: !reopened,
    };
    vec![state(true), state(false)]
}

fn orders() -> Orders {
    let roster = Roster {
        recipient: NODE.identity,
        replaces: Some(Identity { cluster: 3, node: 4 }),
        level: FeatureLevel(5),
        leaves: vec![(6, "a:1".into())],
        coordinators: vec!["b:2".into()],
    };
    let (repair_peers, peers) = (vec!["c:3".into()], vec!["d:4".into()]);
    Orders { roster: Some(roster), repair_peers, timestamp: 7, peers, fault: "why".into(), ..Orders::default() }
}

fn check_built(name: &str, fill: impl FnOnce(&mut Message)) {
    check(name, &message(fill));
}

/// Leads to the leaf at this address.
struct RelayGate(String);

impl gate::Server for RelayGate {
    async fn enter(self: Rc<Self>, params: gate::EnterParams, mut results: gate::EnterResults) -> capnp::Result<()> {
        let mut request = connect::<gate::Client>(&self.0).await.enter_request();
        request.set(params.get()?)?;
        let response = request.send().promise.await?;
        let (from, mut to) = (response.get()?.get_result()?, results.get().init_result());
        let (entered::Leaf(leaf), node) = (from.which()?, from.get_node()?) else { panic!("the leaf refused the connection") };
        check_built("leaf-entered-node", |m| m.init_root::<entered::Builder<'_>>().set_node(node).unwrap());
        to.set_major(from.get_major());
        to.set_minor(from.get_minor());
        to.set_leaf(new_client(Relay(leaf?)));
        to.set_node(node)
    }
}

struct Relay(leaf::Client);

macro_rules! relay {
    ($method:ident, $request:ident, $params:ident, $results:ident, $name:literal) => {
        async fn $method(self: Rc<Self>, params: leaf::$params, mut results: leaf::$results) -> capnp::Result<()> {
            check_built(concat!($name, "-params"), |m| m.set_root(params.get().unwrap()).unwrap());
            let mut request = self.0.$request();
            request.set(params.get()?)?;
            let response = request.send().promise.await?;
            check_built($name, |m| m.set_root(response.get().unwrap()).unwrap());
            results.set(response.get()?)
        }
    };
}

impl leaf::Server for Relay {
    relay!(heartbeat, heartbeat_request, HeartbeatParams, HeartbeatResults, "leaf-heartbeat");
    relay!(clock, clock_request, ClockParams, ClockResults, "leaf-clock");
    relay!(read_segment, read_segment_request, ReadSegmentParams, ReadSegmentResults, "leaf-read-segment");
    relay!(reference_manifest, reference_manifest_request, ReferenceManifestParams, ReferenceManifestResults, "leaf-manifest");
    relay!(check_segments, check_segments_request, CheckSegmentsParams, CheckSegmentsResults, "leaf-check-segments");
    relay!(split, split_request, SplitParams, SplitResults, "leaf-split");
    relay!(renew_leases, renew_leases_request, RenewLeasesParams, RenewLeasesResults, "leaf-renew-leases");
    relay!(copy_history, copy_history_request, CopyHistoryParams, CopyHistoryResults, "leaf-copy-history");
    relay!(reference_states, reference_states_request, ReferenceStatesParams, ReferenceStatesResults, "leaf-reference-states");
    relay!(follow_reference, follow_reference_request, FollowReferenceParams, FollowReferenceResults, "leaf-follow-reference");
}

#[test]
fn calls_and_results_arrive_as_golden_messages() {
    let (io, scribe) = (Io::start("test-io").unwrap(), Scribe::default());
    let listener = serve_leaf(&io, "127.0.0.1:0", &Security::default(), Limits::default(), Arc::new(scribe.clone())).unwrap();
    let upstream = listener.address().to_string();
    let address = serve(move || new_client::<gate::Client, _>(RelayGate(upstream.clone())).client);
    let leaf = LeafPool::new(io, Security::default()).leaf(&address).unwrap();
    let received = |expected: &dyn Debug| assert_eq!(scribe.0.lock().pop(), Some(format!("{expected:?}")));

    assert_eq!(leaf.node_info(), NODE);
    assert_eq!(leaf.heartbeat(&Arc::new(orders())), Ok(report()));
    received(&orders());
    assert_eq!(leaf.exchange_clocks(1)(), Ok(2));

    let segment = SegmentRequest { database: "d".into(), ordinal: 1, length: 2, checksum: 3, offset: 4 };
    assert_eq!(leaf.read_segment(segment.clone()), Ok(vec![5, 6]));
    received(&segment);
    assert_eq!(leaf.reference_manifest("d", "t"), Err(failure()));
    received(&("d", "t"));
    assert_eq!(leaf.check_segments("d", 1, Some("t"), 2), Ok(findings()));
    received(&("d", 1, Some("t"), 2));

    let lease = |release: bool| LeaseRequest {
        epoch: 5,
        database: "d".into(),
        ordinal: 1,
        term: 2,
        holder: 3,
        release,
        in_sync: !release,
        origin: 4,
    };
    let leases = [true, false].map(lease);
    assert_eq!(leaf.renew_leases(leases.to_vec()), Ok(vec![false, true]));
    received(&leases);
    assert_eq!(leaf.copy_history("d", 1), Ok(HISTORY));
    received(&("d", 1));
    assert_eq!(leaf.reference_states(), Ok(reference_states()));
    assert_eq!(leaf.follow_reference(reference_states()), Ok(()));
    received(&reference_states());

    let copies = [(1, HISTORY.position)].into();
    let split = SplitRequest { database: "d".into(), attempt: 2, partitions: 3, step: SplitStep::Build, copies };
    assert_eq!(leaf.split(split.clone()), Ok(SplitReply { remaining: 4, sealed: split.copies.clone() }));
    received(&split);
}

#[test]
fn fields_of_other_calls_keep_their_positions() {
    check_built("leaf-enter-caller", |m| m.init_root::<gate::enter_params::Builder<'_>>().init_caller().set_level(1));
    check_built("gate-peer-caller", |m| {
        m.init_root::<coordinator_capnp::gate::peer_params::Builder<'_>>().init_caller().set_level(1);
    });
    check_built("peer-entered-node", |m| m.init_root::<peer_entered::Builder<'_>>().init_node().set_level(1));
    check_built("peer-announce", |m| m.init_root::<peer::announce_params::Builder<'_>>().set_address("a:1"));
    check_built("leaf-setup-checked", |m| m.init_root::<query_setup::Builder<'_>>().set_freshness(Freshness::Checked));
    check_built("leaf-setup-limits", |m| {
        let mut to = m.init_root::<query_setup::Builder<'_>>().init_limits();
        to.set_pool("reports");
        to.set_memory_percentage(50);
        to.set_query_memory_percentage(25);
        to.set_cpu_percentage(20);
        to.set_timeout_micros(7);
    });
    check_built("peer-process-pool", |m| {
        let mut to = m.init_root::<stoa_schema::coordinator_capnp::process::Builder<'_>>();
        to.set_pool("reports");
        to.set_queued(true);
    });
    check_built("leaf-setup-latest", |m| m.init_root::<query_setup::Builder<'_>>().set_freshness(Freshness::Latest));
    check_built("transaction-setup-pinned", |m| m.init_root::<transaction_setup::Builder<'_>>().set_freshness(Freshness::Pinned));
    check_built("admin-restore-table", |m| {
        let mut to: admin::restore_table_params::Builder<'_> = m.init_root();
        to.set_database("d");
        to.set_table("t");
        to.set_new_database("e");
        to.set_new_name("u");
        to.set_place("/backups");
        to.set_backup("d-1");
    });
}

#[test]
fn messages_for_redundancy_and_splits_are_stable() {
    use stoa_schema::leaf_capnp::{fed_copy, tail_part};

    check_built("admin-set-redundancy", |m| {
        let mut to: admin::set_redundancy_params::Builder<'_> = m.init_root();
        to.set_database("d");
        to.set_redundancy(3);
    });
    check_built("admin-split-partitions", |m| m.init_root::<admin::split_partitions_params::Builder<'_>>().set_database("d"));
    check_built("fed-read-tail", |m| m.init_root::<fed_copy::read_tail_params::Builder<'_>>().init_after().set_lsn(7));
    check_built("fed-tail-records", |m| m.init_root::<tail_part::Builder<'_>>().init_records(1).get(0).set_lsn(8));
    check_built("fed-tail-file", |m| {
        let mut to = m.init_root::<tail_part::Builder<'_>>().init_file();
        to.set_name("n");
        to.set_data(b"x");
        to.set_last(true);
    });
}
