//! Golden messages of locks, as the real client writes and reads them.

use std::cell::Cell;
use std::task::Poll;
use std::time::Duration;

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_rpc::leaf::{Freshness, LockReply, LockRequest, LockWait, TransactionSetup};
use stoa_rpc::{Io, LeafPool, Security};
use stoa_scheduler::internal::Parker;
use stoa_schema::leaf_capnp::{gate, leaf, transaction};

use crate::messages::{check, message};
use crate::raw::serve;

fn requests() -> [(&'static str, LockRequest); 8] {
    [
        ("writes", LockRequest::Writes),
        ("rows", LockRequest::Rows { table: "t".into(), ordinal: 1, addresses: vec![2, 3], skip_locked: true }),
        ("table", LockRequest::Table { table: "t".into(), blocks_inserts: true }),
        ("wait", LockRequest::Wait { millis: 1, preempt: Some(2) }),
        ("refresh", LockRequest::Refresh { timestamp: 1, freshness: Freshness::Latest }),
        ("release-unused", LockRequest::ReleaseUnused),
        ("validate", LockRequest::Validate(vec!["t".into()])),
        ("release", LockRequest::Release(1)),
    ]
}

/// The requests that have methods of their own.
const LATER: [&str; 3] = ["rewind", "record-reads", "acquire"];

/// A leaf that expects [`requests`] and [`LATER`] in order.
#[derive(Default)]
struct Checker(Cell<usize>);

impl gate::Server for Checker {
    async fn enter(self: Rc<Self>, params: gate::EnterParams, mut results: gate::EnterResults) -> capnp::Result<()> {
        let (hello, mut to) = (params.get()?.get_hello()?, results.get().init_result());
        to.set_major(hello.get_major());
        to.set_minor(hello.get_minor());
        to.set_leaf(new_client(Checker::default()));
        Ok(())
    }
}

impl leaf::Server for Checker {
    async fn begin_transaction(
        self: Rc<Self>,
        _: leaf::BeginTransactionParams,
        mut results: leaf::BeginTransactionResults,
    ) -> capnp::Result<()> {
        results.get().init_result().set_transaction(new_client(Checker::default()));
        Ok(())
    }

    async fn lock_waits(self: Rc<Self>, params: leaf::LockWaitsParams, mut results: leaf::LockWaitsResults) -> capnp::Result<()> {
        check("leaf-lock-waits-params", &message(|m| m.set_root(params.get().unwrap()).unwrap()));
        let mut wait = results.get().init_waits(1).get(0);
        wait.set_waiter(1);
        wait.set_holder(2);
        wait.set_reserved(true);
        check("leaf-lock-waits", &message(|m| m.set_root(results.get().into_reader()).unwrap()));
        Ok(())
    }
}

impl transaction::Server for Checker {
    async fn lock(self: Rc<Self>, params: transaction::LockParams, mut results: transaction::LockResults) -> capnp::Result<()> {
        // A renewal of the lease.
        if !params.get()?.has_request() {
            return Ok(());
        }
        let name = requests().map(|(name, _)| name).into_iter().chain(LATER).nth(self.0.replace(self.0.get() + 1)).unwrap();
        check(&format!("transaction-lock-{name}"), &message(|m| m.set_root(params.get().unwrap()).unwrap()));
        results.get().set_waiting(true);
        results.get().set_skipped(&[3u64][..])?;
        check("transaction-lock-reply", &message(|m| m.set_root(results.get().into_reader()).unwrap()));
        Ok(())
    }
}

#[test]
fn lock_calls_are_golden_messages() {
    let address = serve(|| new_client::<gate::Client, _>(Checker::default()).client);
    let leaf = LeafPool::new(Io::start("test-io").unwrap(), Security::default()).leaf(&address).unwrap();
    assert_eq!(leaf.lock_waits("d"), Ok(vec![LockWait { waiter: 1, holder: 2, reserved: true }]));
    let (database, freshness) = ("d".to_owned(), Freshness::Latest);
    let setup = TransactionSetup { transaction: 1, database, address, ordinals: vec![], timestamp: 0, freshness, blind: false };
    let transaction = leaf.begin_transaction(setup).unwrap();
    for (_, request) in requests() {
        assert_eq!(transaction.lock(request), Ok(LockReply { waiting: true, skipped: vec![3] }));
    }
    transaction.rewind(1, Freshness::Latest).unwrap();
    transaction.record_reads().unwrap();
    let mut pending = transaction.acquire_locks(Duration::from_millis(1), Some(2));
    let parker = Parker::default();
    let mut answer = pending(&parker.waker());
    while answer.is_pending() {
        parker.park(None);
        answer = pending(&parker.waker());
    }
    assert_eq!(answer, Poll::Ready(Ok(false)));
}
