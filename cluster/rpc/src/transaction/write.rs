//! The write operator of a statement on one leaf: its interface, client and server.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use capnp::capability::Rc;
use capnp::struct_list;
use stoa_schema::leaf_capnp::{id_range, write, write_setup, written};
use stoa_types::internal::WriteCounts;
use tokio::sync::oneshot;

use crate::connection::Remote;
use crate::direct::client::DirectCall;
use crate::fragments::{CHECK_INTERVAL, within};
use crate::io::{blocking, gone};
use crate::liveness::Liveness;
use crate::messages::{read_done, read_texts, write_done};
use crate::query::QueryLimits;
use crate::query::messages::{read_limits, write_limits};
use crate::{Failure, FailureKind, Result};

/// An open write operator. Dropping it discards the rows that it has staged. After a failed call, the caller must undo the statement.
pub trait LeafWrite: Send + Sync {
    /// Reads slices of a pipeline's source as input of a step. The task and its outcome are messages of `ingest.capnp`.
    fn ingest(&self, _step: u32, _task: Vec<u8>) -> WriteCall<Vec<u8>> {
        WriteCall::from(Err(Failure::new(FailureKind::Fatal, "this leaf cannot run pipelines")))
    }

    /// The demand of each auto-increment column, after the inputs have ended.
    fn count_ids(&self) -> WriteCall<Vec<IdCount>>;

    /// Completes the rows that lack auto-increment values, and stages them on the leaves that store them.
    fn assign_ids(&self, slices: Vec<IdSlice>) -> WriteCall<()>;

    /// Applies the staged rows to the transaction.
    fn apply(&self) -> WriteCall<Written>;

    /// The next chunks of applied rows for RETURNING; none at the end.
    fn returned(&self) -> WriteCall<Vec<Vec<u8>>>;

    /// Makes running calls return soon.
    fn cancel(&self);
}

/// A call that has started. One thread can start a call on every leaf before it waits for the first.
#[must_use]
pub struct WriteCall<T>(Pending<T>);

enum Pending<T> {
    Local(oneshot::Receiver<Result<T>>),
    Direct(DirectCall, fn(Vec<u8>) -> Result<T>),
}

impl<T> WriteCall<T> {
    pub(crate) fn direct(call: DirectCall, read: fn(Vec<u8>) -> Result<T>) -> WriteCall<T> {
        WriteCall(Pending::Direct(call, read))
    }

    /// Waits for the result, and calls `meanwhile` at short intervals.
    ///
    /// # Errors
    /// Those of the call: a violated constraint, a conflict, cancellation or a lost leaf.
    pub fn wait(self, mut meanwhile: impl FnMut()) -> Result<T> {
        self.wait_while(|| {
            meanwhile();
            Ok(())
        })
    }

    /// As [`WriteCall::wait`], but abandons the call when `check` fails.
    ///
    /// # Errors
    /// Those of the call and of `check`.
    pub fn wait_while(mut self, mut check: impl FnMut() -> Result<()>) -> Result<T> {
        loop {
            let result = match &mut self.0 {
                Pending::Local(reply) => {
                    within(CHECK_INTERVAL, |cx| Pin::new(&mut *reply).poll(cx)).map(|reply| reply.unwrap_or_else(|_| Err(gone())))
                }
                Pending::Direct(call, read) => call.wait_for(CHECK_INTERVAL).map(|reply| reply.and_then(*read)),
            };
            match result {
                Some(result) => return result,
                None => check()?,
            }
        }
    }
}

impl<T> From<Result<T>> for WriteCall<T> {
    fn from(result: Result<T>) -> WriteCall<T> {
        let (sender, receiver) = oneshot::channel();
        drop(sender.send(result));
        WriteCall(Pending::Local(receiver))
    }
}

/// The input of an auto-increment column on one leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdCount {
    /// Rows without a value.
    pub missing: u64,
    /// The largest explicit value.
    pub largest: Option<i64>,
}

/// The values that a statement generates for a column, and one leaf's share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdSlice {
    /// The statement's first value.
    pub first: i64,
    /// The distance between values.
    pub increment: i64,
    /// Their number on all leaves.
    pub count: u64,
    /// The position of the leaf's first value.
    pub offset: u64,
}

/// Opens a write operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteSetup {
    /// Its number, from the same sequence as those of queries.
    pub write: u64,
    /// The limits of its statement.
    pub limits: QueryLimits,
    /// The encoded definition of the table.
    pub definition: Vec<u8>,
    /// A `WriteOperator` message of `plan.capnp`.
    pub operator: Vec<u8>,
    /// The masters.
    pub addresses: Vec<String>,
    /// For each partition, a position in `addresses`.
    pub owners: Vec<u32>,
    /// A partition that gets fewer bytes of a bulk insert logs its rows; 0: the default.
    pub min_segment_bytes: u32,
    /// New rows without a shard key go to all leaves, instead of staying on the one that produced them.
    pub spreads: bool,
}

/// The effects of a write operator on one leaf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The partitions that changed.
    pub ordinals: Vec<u32>,
    /// Input rows of inserts and upserts.
    pub proposed: u64,
    /// Inserted rows.
    pub inserted: u64,
    /// New row versions, or rows that an upsert replaced.
    pub updated: u64,
    /// Deleted rows and the old versions of updated ones, except in upserts.
    pub removed: u64,
    /// Updates that kept all values.
    pub unchanged: u64,
    /// Of the auto-increment values that an upsert wrote: the smallest generated one, or else the largest.
    pub insert_id: Option<i64>,
}

impl Written {
    /// Lists the partitions in ascending order, so that equal effects compare equal.
    #[doc(hidden)]
    #[must_use]
    pub fn new(counts: WriteCounts, changed: BTreeSet<u32>, insert_id: Option<i64>) -> Written {
        let WriteCounts { proposed, inserted, updated, removed, unchanged } = counts;
        Written { ordinals: changed.into_iter().collect(), proposed, inserted, updated, removed, unchanged, insert_id }
    }

    /// Its row counts.
    #[doc(hidden)]
    #[must_use]
    pub fn counts(&self) -> WriteCounts {
        let &Written { proposed, inserted, updated, removed, unchanged, .. } = self;
        WriteCounts { proposed, inserted, updated, removed, unchanged }
    }

    pub(crate) fn encode(&self, mut to: written::Builder<'_>) -> capnp::Result<()> {
        to.set_ordinals(&self.ordinals[..])?;
        to.set_proposed(self.proposed);
        to.set_inserted(self.inserted);
        to.set_updated(self.updated);
        to.set_removed(self.removed);
        to.set_unchanged(self.unchanged);
        to.set_ids(self.insert_id.as_slice())
    }

    pub(crate) fn decode(from: written::Reader<'_>) -> capnp::Result<Written> {
        Ok(Written {
            ordinals: from.get_ordinals()?.iter().collect(),
            proposed: from.get_proposed(),
            inserted: from.get_inserted(),
            updated: from.get_updated(),
            removed: from.get_removed(),
            unchanged: from.get_unchanged(),
            insert_id: from.get_ids()?.iter().next(),
        })
    }
}

impl WriteSetup {
    pub(crate) fn encode(&self, mut to: write_setup::Builder<'_>) -> capnp::Result<()> {
        to.set_write(self.write);
        write_limits(&self.limits, to.reborrow().init_limits());
        to.set_definition(&self.definition);
        to.set_operator(&self.operator);
        to.set_min_segment_bytes(self.min_segment_bytes);
        to.set_spreads(self.spreads);
        to.set_addresses(&self.addresses[..])?;
        to.set_owners(&self.owners[..])
    }

    pub(crate) fn decode(from: write_setup::Reader<'_>) -> capnp::Result<WriteSetup> {
        Ok(WriteSetup {
            write: from.get_write(),
            limits: read_limits(from.get_limits()?)?,
            definition: from.get_definition()?.to_vec(),
            operator: from.get_operator()?.to_vec(),
            addresses: read_texts(from.get_addresses()?)?,
            owners: from.get_owners()?.iter().collect(),
            min_segment_bytes: from.get_min_segment_bytes(),
            spreads: from.get_spreads(),
        })
    }
}

pub(crate) fn write_demands(counts: &[IdCount], to: write::count_ids_results::Builder<'_>) -> capnp::Result<()> {
    let mut demands = to.init_demands(counts.len() as u32);
    (0..).zip(counts).try_for_each(|(at, count)| {
        let mut to = demands.reborrow().get(at);
        to.set_missing(count.missing);
        to.set_largest(count.largest.as_slice())
    })
}

pub(crate) fn read_demands(from: write::count_ids_results::Reader<'_>) -> capnp::Result<Vec<IdCount>> {
    let demands = from.get_demands()?.iter();
    demands.map(|from| Ok(IdCount { missing: from.get_missing(), largest: from.get_largest()?.iter().next() })).collect()
}

pub(crate) fn write_ranges(slices: &[IdSlice], mut ranges: struct_list::Builder<'_, id_range::Owned>) {
    for (at, slice) in (0..).zip(slices) {
        let mut to = ranges.reborrow().get(at);
        to.set_first(slice.first);
        to.set_increment(slice.increment);
        to.set_count(slice.count);
        to.set_offset(slice.offset);
    }
}

pub(crate) fn read_ranges(ranges: struct_list::Reader<'_, id_range::Owned>) -> Vec<IdSlice> {
    let read = |from: id_range::Reader<'_>| IdSlice {
        first: from.get_first(),
        increment: from.get_increment(),
        count: from.get_count(),
        offset: from.get_offset(),
    };
    ranges.iter().map(read).collect()
}

/// An operator below feature level 2.
pub(super) struct RemoteWrite(pub Remote<(write::Client, Liveness)>);

impl RemoteWrite {
    fn start<T, F>(&self, call: impl FnOnce(write::Client) -> F + Send + 'static) -> WriteCall<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        let reply =
            self.0.start(move |(write, leaf)| async move { leaf.while_answering("it is writing rows", call(write)).await });
        WriteCall(Pending::Local(reply))
    }
}

impl LeafWrite for RemoteWrite {
    fn ingest(&self, step: u32, task: Vec<u8>) -> WriteCall<Vec<u8>> {
        self.start(move |write| async move {
            let mut request = write.ingest_request();
            request.get().set_step(step);
            request.get().set_task(&task);
            let response = request.send().promise.await?;
            read_done(response.get()?.get_result()?)?;
            Ok(response.get()?.get_outcome()?.to_vec())
        })
    }

    fn count_ids(&self) -> WriteCall<Vec<IdCount>> {
        self.start(|write| async move {
            let response = write.count_ids_request().send().promise.await?;
            read_done(response.get()?.get_result()?)?;
            Ok(read_demands(response.get()?)?)
        })
    }

    fn assign_ids(&self, slices: Vec<IdSlice>) -> WriteCall<()> {
        self.start(move |write| async move {
            let mut request = write.assign_ids_request();
            write_ranges(&slices, request.get().init_ranges(slices.len() as u32));
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn apply(&self) -> WriteCall<Written> {
        self.start(|write| async move {
            let response = write.apply_request().send().promise.await?;
            read_done(response.get()?.get_result()?)?;
            Ok(Written::decode(response.get()?.get_written()?)?)
        })
    }

    fn returned(&self) -> WriteCall<Vec<Vec<u8>>> {
        self.start(|write| async move {
            let response = write.returned_request().send().promise.await?;
            read_done(response.get()?.get_result()?)?;
            Ok(response.get()?.get_chunks()?.iter().map(|chunk| chunk.map(<[u8]>::to_vec)).collect::<capnp::Result<Vec<_>>>()?)
        })
    }

    fn cancel(&self) {
        self.0.notify(|(write, _)| async move {
            let _ = write.cancel_request().send().promise.await;
        });
    }
}

pub(super) struct WriteServer(pub Arc<dyn LeafWrite>);

/// A call that is still applying rows has lost its coordinator.
impl Drop for WriteServer {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl WriteServer {
    async fn call<T: Send + 'static>(&self, call: impl FnOnce(&dyn LeafWrite) -> WriteCall<T> + Send + 'static) -> Result<T> {
        let write = self.0.clone();
        blocking(move || call(&*write).wait(|| ())).await
    }
}

impl write::Server for WriteServer {
    async fn ingest(self: Rc<Self>, params: write::IngestParams, mut results: write::IngestResults) -> capnp::Result<()> {
        let (step, task) = (params.get()?.get_step(), params.get()?.get_task()?.to_vec());
        let read = self.call(move |write| write.ingest(step, task)).await;
        if let Ok(outcome) = &read {
            results.get().set_outcome(outcome);
        }
        write_done(read.map(drop), results.get().init_result());
        Ok(())
    }

    async fn count_ids(self: Rc<Self>, _: write::CountIdsParams, mut results: write::CountIdsResults) -> capnp::Result<()> {
        let counted = self.call(|write| write.count_ids()).await;
        if let Ok(counts) = &counted {
            write_demands(counts, results.get())?;
        }
        write_done(counted.map(drop), results.get().init_result());
        Ok(())
    }

    async fn assign_ids(
        self: Rc<Self>,
        params: write::AssignIdsParams,
        mut results: write::AssignIdsResults,
    ) -> capnp::Result<()> {
        let slices = read_ranges(params.get()?.get_ranges()?);
        let assigned = self.call(move |write| write.assign_ids(slices)).await;
        write_done(assigned, results.get().init_result());
        Ok(())
    }

    async fn returned(self: Rc<Self>, _: write::ReturnedParams, mut results: write::ReturnedResults) -> capnp::Result<()> {
        let returned = self.call(|write| write.returned()).await;
        if let Ok(chunks) = &returned {
            let mut to = results.get().init_chunks(chunks.len() as u32);
            (0..).zip(chunks).for_each(|(at, chunk)| to.set(at, chunk));
        }
        write_done(returned.map(drop), results.get().init_result());
        Ok(())
    }

    async fn apply(self: Rc<Self>, _: write::ApplyParams, mut results: write::ApplyResults) -> capnp::Result<()> {
        let applied = self.call(|write| write.apply()).await;
        if let Ok(written) = &applied {
            written.encode(results.get().init_written())?;
        }
        write_done(applied.map(drop), results.get().init_result());
        Ok(())
    }

    async fn cancel(self: Rc<Self>, _: write::CancelParams, _: write::CancelResults) -> capnp::Result<()> {
        self.0.cancel();
        Ok(())
    }
}
