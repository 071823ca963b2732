//! Heartbeats, and copies on leaves elsewhere as the [`FedCopy`] that they are.

use std::sync::Arc;

use stoa_schema::leaf_capnp::{fed_copy, leaf};

use super::messages::{read_fed, read_heartbeat, read_holdings, read_stands, write_orders, write_position, write_record};
use super::tail::{TailPart, read_part};
use super::{FedCopy, Holdings, Orders, Position, Record, Report};
use crate::connection::{LONG, Remote};
use crate::liveness::Liveness;
use crate::messages::{newer_call, read_done};
use crate::{Io, Result};

/// A copy on another leaf, and that leaf.
pub(crate) struct RemoteCopy {
    feeder: u64,
    remote: Remote<(fed_copy::Client, Liveness)>,
}

/// Begins to feed a copy; call it on the I/O thread.
pub(crate) async fn feed(
    io: Io,
    leaf: leaf::Client,
    liveness: Liveness,
    (database, ordinal, term): (String, u32, u64),
) -> Result<(Arc<dyn FedCopy>, Position)> {
    let mut request = leaf.feed_request();
    request.get().set_database(&database);
    request.get().set_ordinal(ordinal);
    request.get().set_term(term);
    let response = request.send().promise.await?;
    let (feeder, copy, position) = read_fed(response.get()?.get_result()?)?;
    Ok((Arc::new(RemoteCopy { feeder, remote: Remote::new(io, (copy, liveness)) }), position))
}

/// Sends orders and returns the leaf's report.
pub(crate) async fn heartbeat(leaf: leaf::Client, orders: Arc<Orders>) -> Result<Report> {
    let mut request = leaf.heartbeat_request();
    write_orders(&orders, request.get().init_orders())?;
    read_heartbeat(request.send().promise.await?.get()?.get_result()?)
}

/// All that a leaf has; call it on the I/O thread.
pub(crate) async fn holdings(leaf: leaf::Client) -> Result<Holdings> {
    read_holdings(leaf.holdings_request().send().promise.await?.get()?.get_result()?)
}

impl RemoteCopy {
    /// Makes a call; a leaf that does not answer status calls meanwhile counts as hung.
    fn call<T, F>(&self, call: impl FnOnce(fed_copy::Client) -> F + Send + 'static) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + 'static,
    {
        self.remote.call(LONG, move |(copy, leaf)| async move { leaf.while_answering("it holds a replica", call(copy)).await })
    }
}

impl FedCopy for RemoteCopy {
    fn feeder(&self) -> u64 {
        self.feeder
    }

    fn write(&self, records: Vec<Record>) -> Result<Position> {
        self.call(move |copy| async move {
            let mut request = copy.write_request();
            let mut to = request.get().init_records(records.len() as u32);
            (0u32..).zip(&records).for_each(|(i, record)| write_record(record, to.reborrow().get(i)));
            read_stands(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn file(&self, name: &str, data: Vec<u8>, last: bool) -> Result<()> {
        let name = name.to_owned();
        self.call(move |copy| async move {
            let mut request = copy.file_request();
            request.get().set_name(&name);
            request.get().set_data(&data);
            request.get().set_last(last);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn set_aside(&self) -> Result<()> {
        self.call(|copy| async move {
            read_done(copy.set_aside_request().send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn read_tail(&self, after: Position) -> Result<Option<TailPart>> {
        self.call(move |copy| async move {
            let mut request = copy.read_tail_request();
            write_position(after, request.get().init_after());
            read_part(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn begin_copy(&self) -> Result<()> {
        self.call(|copy| async move { read_done(copy.copy_anew_request().send().promise.await?.get()?.get_result()?) })
    }

    fn finish_copy(&self) -> Result<Position> {
        self.call(|copy| async move { read_stands(copy.finish_copy_request().send().promise.await?.get()?.get_result()?) })
    }
}
