//! A [`LeafTransaction`] as an RPC object.

use std::cell::OnceCell;
use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_schema::leaf_capnp::transaction;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::LeafTransaction;
use super::lease::Lease;
use super::locks::{LockReply, Request, read_request, write_reply};
use super::messages::{read_partitions, read_rows, write_chunk, write_committed, write_duplicates, write_prepared};
use super::write::{WriteServer, WriteSetup};
use crate::Result;
use crate::io::blocking;
use crate::leaf::messages::write_loading;
use crate::leaf::receivers::LoadServer;
use crate::messages::write_done;
use crate::query::messages::{read_limits, write_begun};
use crate::query::server::QueryServer;

pub(crate) struct TransactionServer {
    /// Calls may be pipelined, so each reports the failure to open it.
    transaction: Result<Arc<dyn LeafTransaction>>,
    lease: OnceCell<Lease>,
    /// Shared by its lock waits, because a dropped one may still register its waker after the next one has.
    lock_events: Arc<LockEvents>,
}

#[derive(Default)]
struct LockEvents(Notify);

impl Wake for LockEvents {
    fn wake(self: Arc<Self>) {
        self.0.notify_waiters();
    }
}

impl TransactionServer {
    pub fn new(transaction: Result<Arc<dyn LeafTransaction>>) -> TransactionServer {
        TransactionServer { transaction, lease: OnceCell::new(), lock_events: Arc::default() }
    }

    fn renew_lease(&self) -> Result<()> {
        let transaction = self.transaction.clone()?;
        self.lease.get_or_init(|| Lease::start(&transaction)).renew()
    }

    /// Returns whether the locks are granted. Between two events it takes no thread, and counts toward no limit on calls.
    async fn acquire_locks(&self, timeout: Duration, preempt: Option<u64>) -> Result<bool> {
        self.renew_lease()?;
        let mut pending = self.transaction.clone()?.acquire_locks(timeout, preempt);
        let deadline = Instant::now() + timeout;
        loop {
            let (event, waker) = (self.lock_events.0.notified(), Waker::from(self.lock_events.clone()));
            let polled;
            (polled, pending) = blocking(move || Ok((pending(&waker), pending))).await?;
            if let Poll::Ready(granted) = polled {
                return granted;
            }
            let _ = timeout_at(deadline, event).await;
        }
    }

    /// Runs a call of the transaction beside the I/O thread.
    async fn call<T: Send + 'static>(&self, call: impl FnOnce(&dyn LeafTransaction) -> Result<T> + Send + 'static) -> Result<T> {
        self.lease.get().map_or(Ok(()), Lease::renew)?;
        let transaction = self.transaction.clone()?;
        blocking(move || call(&*transaction)).await
    }
}

impl transaction::Server for TransactionServer {
    async fn query(
        self: Rc<Self>,
        params: transaction::QueryParams,
        mut results: transaction::QueryResults,
    ) -> capnp::Result<()> {
        let (query, limits) = (params.get()?.get_query(), read_limits(params.get()?.get_limits()?)?);
        let query = self.call(move |transaction| transaction.limited_query(query, limits)).await;
        write_begun(query.map(|query| new_client(QueryServer(query))), results.get().init_result());
        Ok(())
    }

    async fn look_up(
        self: Rc<Self>,
        params: transaction::LookUpParams,
        mut results: transaction::LookUpResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (ordinals, plan) = (params.get_ordinals()?.iter().collect(), params.get_plan()?.to_vec());
        if let Ok(Some(rows)) = self.call(move |transaction| Ok(transaction.look_up(ordinals, plan))).await {
            results.get().set_rows(&rows);
        }
        Ok(())
    }

    async fn insert(
        self: Rc<Self>,
        params: transaction::InsertParams,
        mut results: transaction::InsertResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal, rows) = (params.get_table()?.to_string()?, params.get_ordinal(), read_rows(params.get_rows()?)?);
        let inserted = if params.get_keeps_keys() {
            self.call(move |transaction| transaction.reinsert(&table, ordinal, rows)).await
        } else {
            self.call(move |transaction| transaction.insert(&table, ordinal, rows)).await
        };
        write_done(inserted, results.get().init_result());
        Ok(())
    }

    async fn insert_all(
        self: Rc<Self>,
        params: transaction::InsertAllParams,
        mut results: transaction::InsertAllResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, keeps_keys) = (params.get_table()?.to_string()?, params.get_keeps_keys());
        let partitions = read_partitions(params.get_partitions()?)?;
        let inserted = self.call(move |transaction| transaction.insert_all(&table, partitions, keeps_keys)).await;
        write_done(inserted, results.get().init_result());
        Ok(())
    }

    async fn delete(
        self: Rc<Self>,
        params: transaction::DeleteParams,
        mut results: transaction::DeleteResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal) = (params.get_table()?.to_string()?, params.get_ordinal());
        let addresses: Vec<u64> = params.get_addresses()?.iter().collect();
        let deleted = self.call(move |transaction| transaction.delete(&table, ordinal, &addresses)).await;
        write_done(deleted, results.get().init_result());
        Ok(())
    }

    async fn delete_set(
        self: Rc<Self>,
        params: transaction::DeleteSetParams,
        mut results: transaction::DeleteSetResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal, rows) = (params.get_table()?.to_string()?, params.get_ordinal(), params.get_rows()?.to_vec());
        let deleted = self.call(move |transaction| transaction.delete_set(&table, ordinal, rows)).await;
        write_done(deleted, results.get().init_result());
        Ok(())
    }

    async fn duplicates(
        self: Rc<Self>,
        params: transaction::DuplicatesParams,
        mut results: transaction::DuplicatesResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal, rows) = (params.get_table()?.to_string()?, params.get_ordinal(), read_rows(params.get_rows()?)?);
        let found = self.call(move |transaction| transaction.duplicates(&table, ordinal, rows)).await;
        write_duplicates(found, results.get().init_result())
    }

    async fn read(self: Rc<Self>, params: transaction::ReadParams, mut results: transaction::ReadResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal) = (params.get_table()?.to_string()?, params.get_ordinal());
        let addresses: Vec<u64> = params.get_addresses()?.iter().collect();
        write_chunk(
            self.call(move |transaction| transaction.read(&table, ordinal, &addresses)).await,
            results.get().init_result(),
        );
        Ok(())
    }

    async fn lock(self: Rc<Self>, params: transaction::LockParams, mut results: transaction::LockResults) -> capnp::Result<()> {
        if !params.get()?.has_request() {
            write_done(self.renew_lease(), results.get().init_result());
            return Ok(());
        }
        let done = |()| LockReply::default();
        let reply = match read_request(params.get()?.get_request()?)? {
            Request::Lock(request) => {
                // The call reports an expired lease.
                let _ = self.renew_lease();
                self.call(move |transaction| transaction.lock(request)).await
            }
            Request::Rewind { timestamp, freshness } => {
                self.call(move |transaction| transaction.rewind(timestamp, freshness)).await.map(done)
            }
            Request::RecordReads => self.call(|transaction| transaction.record_reads()).await.map(done),
            Request::Acquire { timeout, preempt } => {
                self.acquire_locks(timeout, preempt).await.map(|granted| LockReply { waiting: !granted, skipped: vec![] })
            }
        };
        write_reply(reply, results.get())
    }

    async fn savepoint(
        self: Rc<Self>,
        _: transaction::SavepointParams,
        mut results: transaction::SavepointResults,
    ) -> capnp::Result<()> {
        write_done(self.call(|transaction| transaction.savepoint()).await, results.get().init_result());
        Ok(())
    }

    async fn undo(self: Rc<Self>, _: transaction::UndoParams, mut results: transaction::UndoResults) -> capnp::Result<()> {
        write_done(self.call(|transaction| transaction.undo()).await, results.get().init_result());
        Ok(())
    }

    async fn set_savepoint(
        self: Rc<Self>,
        params: transaction::SetSavepointParams,
        mut results: transaction::SetSavepointResults,
    ) -> capnp::Result<()> {
        let number = params.get()?.get_number();
        write_done(self.call(move |transaction| transaction.set_savepoint(number)).await, results.get().init_result());
        Ok(())
    }

    async fn undo_to(
        self: Rc<Self>,
        params: transaction::UndoToParams,
        mut results: transaction::UndoToResults,
    ) -> capnp::Result<()> {
        let number = params.get()?.get_number();
        write_done(self.call(move |transaction| transaction.undo_to(number)).await, results.get().init_result());
        Ok(())
    }

    async fn prepare(
        self: Rc<Self>,
        params: transaction::PrepareParams,
        mut results: transaction::PrepareResults,
    ) -> capnp::Result<()> {
        let ordinals: Vec<u32> = params.get()?.get_ordinals()?.iter().collect();
        let decider = params.get()?.get_decider();
        let prepared = self.call(move |transaction| transaction.prepare(&ordinals, decider)).await;
        write_prepared(prepared, results.get());
        Ok(())
    }

    async fn commit(
        self: Rc<Self>,
        params: transaction::CommitParams,
        mut results: transaction::CommitResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (ordinal, deciding, prepared) = (params.get_ordinal(), params.get_deciding(), params.get_prepared());
        let committed = self.call(move |transaction| transaction.commit(ordinal, deciding, prepared)).await;
        write_committed(committed, results.get());
        Ok(())
    }

    async fn delete_rows(
        self: Rc<Self>,
        params: transaction::DeleteRowsParams,
        mut results: transaction::DeleteRowsResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (table, ordinal, chunk) = (params.get_table()?.to_string()?, params.get_ordinal(), params.get_chunk()?.to_vec());
        let deleted = self.call(move |transaction| transaction.delete_rows(&table, ordinal, chunk)).await;
        write_done(deleted, results.get().init_result());
        Ok(())
    }

    async fn load(self: Rc<Self>, params: transaction::LoadParams, mut results: transaction::LoadResults) -> capnp::Result<()> {
        let (table, ordinal) = (params.get()?.get_table()?.to_string()?, params.get()?.get_ordinal());
        let load = self.call(move |transaction| transaction.load(&table, ordinal)).await;
        write_loading(load.map(|load| new_client(LoadServer::new(load))), results.get().init_result());
        Ok(())
    }

    async fn write(
        self: Rc<Self>,
        params: transaction::WriteParams,
        mut results: transaction::WriteResults,
    ) -> capnp::Result<()> {
        let (setup, transaction) = (WriteSetup::decode(params.get()?.get_setup()?)?, self.transaction.clone());
        let write = self.call(move |_| transaction?.write(setup)).await;
        let opened = write.map(|write| results.get().set_write(new_client(WriteServer(write))));
        write_done(opened, results.get().init_result());
        Ok(())
    }

    async fn truncate(
        self: Rc<Self>,
        params: transaction::TruncateParams,
        mut results: transaction::TruncateResults,
    ) -> capnp::Result<()> {
        let (table, ordinal) = (params.get()?.get_table()?.to_string()?, params.get()?.get_ordinal());
        let truncated = self.call(move |transaction| transaction.truncate(&table, ordinal)).await;
        write_done(truncated, results.get().init_result());
        Ok(())
    }
}
