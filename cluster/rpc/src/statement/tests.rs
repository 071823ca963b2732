//! Golden messages of `statement.capnp`: each is still written the same way, and still read as the same value.

use std::fs;
use std::path::Path;

use capnp::message::ReaderOptions;
use capnp::traits::Owned;
use capnp::{Word, serialize};
use stoa_schema::internal::statement_capnp as wire;

use super::Reply;
use super::context::{Context, Mark, Marks, ReadPoint};
use super::messages::{read_header, read_plan, read_reply, read_steps, write_header, write_plan, write_reply, write_steps};
use super::step::{Output, PlanCall, ResultLocks, Step, WriteReply, WriteRequest};
use crate::direct::{decode, encode};
use crate::leaf::{
    FragmentRequest, Freshness, IdSlice, LockReply, LockRequest, NumberedRows, QueryLimits, QuerySetup, SmallOutput,
    TransactionSetup, Written,
};
use crate::query::direct::{FragmentCall, Snapshot};
use crate::query::messages::{read_fragment, read_outputs, read_setup, write_setup};
use crate::{Failure, FailureKind};

/// Compares a message with its golden file, and returns the file. In canonical form, later fields that are not set take no room.
fn golden<M: Owned>(name: &str, write: impl FnOnce(M::Builder<'_>) -> capnp::Result<()>) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/data/statement-{name}-v1.message"));
    let written = encode::<M>(write).unwrap();
    if std::env::var_os("STOA_WRITE_GOLDEN").is_some() && !path.exists() {
        fs::write(&path, &written).unwrap();
    }
    let stored = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let canonical = |bytes: &[u8]| {
        Word::words_to_bytes(&serialize::read_message(bytes, ReaderOptions::new()).unwrap().canonicalize().unwrap()).to_vec()
    };
    assert_eq!(canonical(&written), canonical(&stored), "the encoding of {name} has changed");
    stored
}

fn plan() -> PlanCall {
    PlanCall { id: (1, 2), plan: vec![3, 4].into(), arguments: vec![5], ordinals: vec![6, 7] }
}

fn query_setup() -> QuerySetup {
    QuerySetup {
        query: 1,
        database: "d".into(),
        address: "a:1".into(),
        ordinals: vec![2],
        timestamp: 3,
        freshness: Freshness::Latest,
        limits: QueryLimits::default(),
        tables: vec!["t".into()],
    }
}

fn counts() -> Written {
    Written { ordinals: vec![1], proposed: 2, inserted: 3, updated: 4, removed: 5, unchanged: 6, insert_id: Some(-7) }
}

fn steps() -> Vec<Step> {
    let (table, rows) = (|| "t".to_owned(), || NumberedRows { chunk: vec![1, 2], numbers: vec![3] });
    let write = WriteRequest {
        plan: plan(),
        partitions: 8,
        rows: Some(rows()),
        generated: vec![(9, IdSlice { first: 10, increment: -11, count: 12, offset: 0 })],
        counts_unchanged: true,
        returns_rows: false,
        expected: Some(counts()),
    };
    vec![
        Step::Lock(LockRequest::Rows { table: table(), ordinal: 1, addresses: vec![2], skip_locked: true }),
        Step::Insert { table: table(), partitions: vec![(3, rows())], keeps_keys: true },
        Step::Delete { table: table(), ordinal: 4, addresses: vec![5] },
        Step::DeleteSet { table: table(), ordinal: 6, rows: vec![7] },
        Step::DeleteRows { table: table(), ordinal: 8, chunk: vec![9] },
        Step::Duplicates { table: table(), ordinal: 10, rows: rows() },
        Step::Read { table: table(), ordinal: 11, addresses: vec![12] },
        Step::Truncate { table: table(), ordinal: 13 },
        Step::Query { plan: plan(), locks: None },
        Step::Query { plan: plan(), locks: Some(ResultLocks { table: table(), limit: 14 }) },
        Step::Write(Box::new(write)),
        Step::Write(Box::new(WriteRequest { returns_rows: true, ..WriteRequest::default() })),
        Step::Prepare { ordinals: vec![15, 16], decider: 17, elsewhere: vec![14] },
        Step::Commit { ordinal: 18, prepared: 19 },
    ]
}

#[test]
fn a_request_with_every_step_and_mark() {
    let setup = TransactionSetup {
        transaction: 1,
        database: "d".into(),
        address: "a:1".into(),
        ordinals: vec![2],
        timestamp: 3,
        freshness: Freshness::Checked,
        blind: true,
    };
    let context = Context {
        setup: Some(setup),
        locks_writes: true,
        records_reads: true,
        epoch: 4,
        view: Some(ReadPoint { timestamp: 5, freshness: Freshness::Pinned }),
        current: Some(ReadPoint { timestamp: 6, freshness: Freshness::Latest }),
    };
    let marks = Marks { first: 7, list: vec![Mark::Savepoint, Mark::Undo, Mark::SetSavepoint(8), Mark::UndoTo(9)] };
    let stored = golden::<wire::request::Owned>("request", |mut to| {
        write_header(10, &context, &marks, to.reborrow().init_context())?;
        to.set_ends(true);
        write_steps(&steps(), &|_| true, to.init_steps(steps().len() as u32))
    });
    let read = decode::<wire::request::Owned, _>(&stored, |from| {
        let header = read_header(from.get_context()?)?;
        Ok((header.handle, header.context, header.marks, read_steps(from.get_steps()?)?, from.get_ends()))
    });
    assert_eq!(read.unwrap(), (10, context, marks, steps(), true));
}

#[test]
fn a_request_with_the_steps_for_global_keys() {
    let steps = vec![
        Step::DisplacedKeys { table: "t".into(), ordinal: 1, key: 2 },
        Step::HideKeys { table: "t".into(), ordinal: 3, key: 4, chunk: vec![5] },
    ];
    let stored = golden::<wire::request::Owned>("request_global_keys", |to| write_steps(&steps, &|_| true, to.init_steps(2)));
    assert_eq!(decode::<wire::request::Owned, _>(&stored, |from| read_steps(from.get_steps()?)).unwrap(), steps);
}

#[test]
fn a_reply_with_every_output() {
    let outputs = vec![
        Output::Nothing,
        Output::Locked(LockReply { waiting: true, skipped: vec![1] }),
        Output::Duplicates(vec![(2, 3)]),
        Output::Rows(vec![4]),
        Output::Written(WriteReply { counts: counts(), rows: vec![vec![5]], replay: steps()[1..2].to_vec() }),
        Output::Timestamp(6),
        Output::Declined,
        Output::UnknownPlan,
    ];
    let failure = Some(Failure::new(FailureKind::Conflict, "write conflict"));
    let reply = Reply { is_current: true, outputs, failure, is_paused: true, ..Reply::default() };
    let stored = golden::<wire::reply::Owned>("reply", |to| write_reply(reply.clone(), to));
    assert_eq!(decode::<wire::reply::Owned, _>(&stored, read_reply).unwrap(), reply);
}

#[test]
fn a_lookup_omits_a_cached_plan() {
    let setup = query_setup();
    let stored = golden::<wire::look_up::Owned>("look-up", |mut to| {
        write_setup(&setup, to.reborrow().init_setup())?;
        write_plan(&plan(), &|_| false, to.init_plan())
    });
    let read =
        decode::<wire::look_up::Owned, _>(&stored, |from| Ok((read_setup(from.get_setup()?)?, read_plan(from.get_plan()?)?)));
    assert_eq!(read.unwrap(), (setup, PlanCall { plan: Vec::new().into(), ..plan() }));
}

#[test]
fn a_fragment_outside_and_inside_a_transaction() {
    let chain = vec![FragmentRequest { plan: vec![4], ..FragmentRequest::default() }];
    let fragment = FragmentRequest { plan: vec![5], blocking: true, chain, ..FragmentRequest::default() };
    let given = vec![SmallOutput { number: 6, chunk: vec![7] }];
    let round_trip = |name: &str, snapshot: Snapshot, ends: bool| {
        let call = FragmentCall { fragment: &fragment, given: &given, confirms: !ends, ends };
        let stored = golden::<wire::run_fragment::Owned>(name, |to| snapshot.write(1, call, to));
        let read = decode::<wire::run_fragment::Owned, _>(&stored, |from| {
            assert_eq!(read_fragment(from.get_fragment()?)?.0, fragment);
            assert_eq!(read_outputs(from.get_given()?)?, given);
            assert_eq!((from.get_confirms(), from.get_ends()), (!ends, ends));
            Ok((read_setup(from.get_setup()?)?, from.get_context()?.to_vec()))
        });
        read.unwrap()
    };
    assert_eq!(round_trip("run-fragment", Snapshot::Committed(query_setup()), true), (query_setup(), vec![]));
    let limits = QueryLimits { pool: "p".into(), ..QueryLimits::default() };
    let (setup, context) = round_trip("run-fragment-in-transaction", Snapshot::Transaction(vec![8], limits.clone()), false);
    assert_eq!((setup.query, setup.limits, context), (1, limits, vec![8]));
}
