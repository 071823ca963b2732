//! Transactions on leaves elsewhere, as the [`LeafTransaction`] that they are.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::Context;
use std::time::Duration;

use stoa_schema::leaf_capnp::transaction;

use super::lease::keep_renewing;
use super::locks::{self, LockReply, LockRequest, PendingLocks, Request};
use super::messages::{read_chunk, read_committed, read_duplicates, read_prepared, write_partitions, write_rows};
use super::write::{LeafWrite, RemoteWrite, WriteSetup};
use super::{LeafTransaction, NumberedRows};
use crate::connection::{LONG, Remote};
use crate::fragments::within;
use crate::io::gone;
use crate::leaf::client::{LOOKUP_TIME, RemoteLeaf};
use crate::leaf::load::RemoteLoad;
use crate::leaf::messages::read_loading;
use crate::leaf::{Freshness, LeafQuery, Load, QueryLimits};
use crate::liveness::Liveness;
use crate::messages::read_done;
use crate::query::client::RemoteQuery;
use crate::query::messages::{read_begun, write_limits};
use crate::{Io, Result};

const PARTICIPATES: &str = "it is participating in a transaction";

async fn send_lock(transaction: transaction::Client, request: Request) -> Result<LockReply> {
    let mut call = transaction.lock_request();
    locks::write_request(&request, call.get().init_request())?;
    locks::read_reply(call.send().promise.await?.get()?)
}

/// A transaction, and the leaf that it is on.
pub(crate) struct RemoteTransaction {
    remote: Remote<(transaction::Client, Liveness)>,
    silence: Duration,
    /// From feature level 2.
    direct: Option<RemoteLeaf>,
    /// Dropping it ends the renewal of the lease on the locks.
    renewal: OnceLock<tokio::sync::oneshot::Receiver<Result<()>>>,
}

impl RemoteTransaction {
    /// Call it on the I/O thread.
    pub fn new(
        io: Io,
        transaction: transaction::Client,
        response: impl Sized + 'static,
        leaf: Liveness,
        silence: Duration,
    ) -> RemoteTransaction {
        RemoteTransaction {
            remote: Remote::from_response(io, (transaction, leaf), response),
            renewal: OnceLock::new(),
            direct: None,
            silence,
        }
    }

    /// The same, on a leaf that takes direct calls.
    pub fn with_direct_calls(self, leaf: RemoteLeaf) -> RemoteTransaction {
        RemoteTransaction { direct: Some(leaf), ..self }
    }

    fn add(&self, table: &str, ordinal: u32, rows: NumberedRows, keeps_keys: bool) -> Result<()> {
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.insert_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            request.get().set_keeps_keys(keeps_keys);
            write_rows(&rows, request.get().init_rows())?;
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn renew_lease(&self) {
        self.renewal.get_or_init(|| self.remote.start(|(transaction, _)| keep_renewing(transaction)));
    }

    /// Makes a call; a leaf that does not answer status calls meanwhile counts as hung.
    fn call<T, F>(&self, call: impl FnOnce(transaction::Client) -> F + Send + 'static) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        self.remote
            .call(LONG, move |(transaction, leaf)| async move { leaf.while_answering(PARTICIPATES, call(transaction)).await })
    }
}

impl LeafTransaction for RemoteTransaction {
    fn query(&self, query: u64) -> Result<Arc<dyn LeafQuery>> {
        self.limited_query(query, QueryLimits::default())
    }

    fn limited_query(&self, query: u64, limits: QueryLimits) -> Result<Arc<dyn LeafQuery>> {
        let io = self.remote.io().clone();
        let query = self.remote.call(self.silence, move |(transaction, leaf)| async move {
            let mut request = transaction.query_request();
            request.get().set_query(query);
            write_limits(&limits, request.get().init_limits());
            let response = request.send().promise.await?;
            Ok(RemoteQuery::new(read_begun(response.get()?.get_result()?)?, response, query, io, leaf))
        })?;
        Ok(Arc::new(query))
    }

    /// An older leaf answers that the call is not implemented.
    fn look_up(&self, ordinals: Vec<u32>, plan: Vec<u8>) -> Option<Vec<u8>> {
        let mut rows = self.remote.start(move |(transaction, _)| async move {
            let mut request = transaction.look_up_request();
            request.get().set_ordinals(&ordinals[..])?;
            request.get().set_plan(&plan);
            Ok(request.send().promise.await?.get()?.get_rows()?.to_vec())
        });
        within(LOOKUP_TIME, |cx| Pin::new(&mut rows).poll(cx))?.ok()?.ok().filter(|rows| !rows.is_empty())
    }

    fn insert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()> {
        self.add(table, ordinal, rows, false)
    }

    fn reinsert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()> {
        self.add(table, ordinal, rows, true)
    }

    fn insert_all(&self, table: &str, mut partitions: Vec<(u32, NumberedRows)>, keeps_keys: bool) -> Result<()> {
        if partitions.len() <= 1 {
            return partitions.pop().map_or(Ok(()), |(ordinal, rows)| self.add(table, ordinal, rows, keeps_keys));
        }
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.insert_all_request();
            request.get().set_table(&table);
            request.get().set_keeps_keys(keeps_keys);
            write_partitions(&partitions, request.get().init_partitions(partitions.len() as u32))?;
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn delete_set(&self, table: &str, ordinal: u32, rows: Vec<u8>) -> Result<()> {
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.delete_set_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            request.get().set_rows(&rows);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn delete(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<()> {
        let (table, addresses) = (table.to_owned(), addresses.to_vec());
        self.call(move |transaction| async move {
            let mut request = transaction.delete_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            request.get().set_addresses(&addresses[..])?;
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn delete_rows(&self, table: &str, ordinal: u32, chunk: Vec<u8>) -> Result<()> {
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.delete_rows_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            request.get().set_chunk(&chunk);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn duplicates(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<Vec<(u32, u64)>> {
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.duplicates_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            write_rows(&rows, request.get().init_rows())?;
            let response = request.send().promise.await?;
            read_duplicates(response.get()?.get_result()?)
        })
    }

    fn read(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<Vec<u8>> {
        let (table, addresses) = (table.to_owned(), addresses.to_vec());
        self.call(move |transaction| async move {
            let mut request = transaction.read_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            request.get().set_addresses(&addresses[..])?;
            let response = request.send().promise.await?;
            read_chunk(response.get()?.get_result()?)
        })
    }

    fn load(&self, table: &str, ordinal: u32) -> Result<Box<dyn Load>> {
        let (table, io) = (table.to_owned(), self.remote.io().clone());
        let load = self.remote.call(self.silence, move |(transaction, leaf)| async move {
            let mut request = transaction.load_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            let response = request.send().promise.await?;
            Ok(RemoteLoad::new(read_loading(response.get()?.get_result()?)?, io, leaf, response))
        })?;
        Ok(Box::new(load.with_direct_calls(self.direct.clone())))
    }

    fn write(self: Arc<Self>, setup: WriteSetup) -> Result<Arc<dyn LeafWrite>> {
        let io = self.remote.io().clone();
        let write = self.remote.call(self.silence, move |(transaction, leaf)| async move {
            let mut request = transaction.write_request();
            setup.encode(request.get().init_setup())?;
            let response = request.send().promise.await?;
            read_done(response.get()?.get_result()?)?;
            Ok(RemoteWrite(Remote::from_response(io, (response.get()?.get_write()?, leaf), response)))
        })?;
        Ok(Arc::new(write))
    }

    fn truncate(&self, table: &str, ordinal: u32) -> Result<()> {
        let table = table.to_owned();
        self.call(move |transaction| async move {
            let mut request = transaction.truncate_request();
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn lock(&self, request: LockRequest) -> Result<LockReply> {
        self.renew_lease();
        self.call(move |transaction| send_lock(transaction, Request::Lock(request)))
    }

    fn acquire_locks(self: Arc<Self>, timeout: Duration, preempt: Option<u64>) -> PendingLocks {
        self.renew_lease();
        let mut granted = self.remote.start(move |(transaction, leaf)| async move {
            let reply = leaf.while_answering(PARTICIPATES, send_lock(transaction, Request::Acquire { timeout, preempt }));
            Ok(!reply.await?.waiting)
        });
        Box::new(move |waker| {
            Pin::new(&mut granted).poll(&mut Context::from_waker(waker)).map(|granted| granted.unwrap_or_else(|_| Err(gone())))
        })
    }

    fn rewind(&self, timestamp: u64, freshness: Freshness) -> Result<()> {
        self.call(move |transaction| send_lock(transaction, Request::Rewind { timestamp, freshness })).map(drop)
    }

    fn record_reads(&self) -> Result<()> {
        self.call(|transaction| send_lock(transaction, Request::RecordReads)).map(drop)
    }

    fn savepoint(&self) -> Result<()> {
        self.call(
            |transaction| async move { read_done(transaction.savepoint_request().send().promise.await?.get()?.get_result()?) },
        )
    }

    fn undo(&self) -> Result<()> {
        self.call(|transaction| async move { read_done(transaction.undo_request().send().promise.await?.get()?.get_result()?) })
    }

    fn set_savepoint(&self, number: u32) -> Result<()> {
        self.call(move |transaction| async move {
            let mut request = transaction.set_savepoint_request();
            request.get().set_number(number);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn undo_to(&self, number: u32) -> Result<()> {
        self.call(move |transaction| async move {
            let mut request = transaction.undo_to_request();
            request.get().set_number(number);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn prepare(&self, ordinals: &[u32], decider: u32) -> Result<u64> {
        let ordinals = ordinals.to_vec();
        self.call(move |transaction| async move {
            let mut request = transaction.prepare_request();
            request.get().set_ordinals(&ordinals[..])?;
            request.get().set_decider(decider);
            let response = request.send().promise.await?;
            read_prepared(response.get()?)
        })
    }

    fn commit(&self, ordinal: u32, deciding: bool, prepared: u64) -> Result<u64> {
        self.call(move |transaction| async move {
            let mut request = transaction.commit_request();
            request.get().set_ordinal(ordinal);
            request.get().set_deciding(deciding);
            request.get().set_prepared(prepared);
            let response = request.send().promise.await?;
            read_committed(response.get()?)
        })
    }
}
