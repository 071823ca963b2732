//! The calls that update a leaf's copy of the catalog and read or change the metadata of its tables.

use std::sync::Arc;

use stoa_schema::leaf_capnp::{change, leaf};

use super::client::RemoteLeaf;
use super::messages::{read_change, read_statistics, write_change};
use super::{Change, LeafService};
use crate::Result;
use crate::connection::LONG;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};
use crate::io::{blocking, gone};
use crate::messages::{read_done, read_texts, write_done};
use crate::replication::Holdings;
use crate::replication::messages::read_holdings;

/// A new version of a leaf's copy of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogUpdate {
    /// The ID of the cluster.
    pub cluster: u64,
    /// The version to which `data` is a delta; `None`: it is the whole catalog.
    pub base: Option<u64>,
    /// The new version.
    pub version: u64,
    /// Opaque to the leaf.
    pub data: Arc<[u8]>,
}

/// What a leaf did with a [`CatalogUpdate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatalogReply {
    /// The new version is durable.
    Stored,
    /// The leaf lacks the base of the delta, or has too many deltas.
    NeedsFull,
}

pub(super) async fn store_catalog(leaf: leaf::Client, update: CatalogUpdate) -> Result<CatalogReply> {
    let mut request = leaf.store_catalog_request();
    request.get().set_cluster(update.cluster);
    request.get().set_base(update.base.unwrap_or(0));
    request.get().set_version(update.version);
    request.get().set_data(&update.data);
    let response = request.send().promise.await?;
    read_done(response.get()?.get_result()?)?;
    Ok(if response.get()?.get_needs_full() { CatalogReply::NeedsFull } else { CatalogReply::Stored })
}

pub(super) async fn serve_catalog(
    service: Arc<dyn LeafService>,
    params: leaf::StoreCatalogParams,
    mut results: leaf::StoreCatalogResults,
) -> capnp::Result<()> {
    let from = params.get()?;
    let base = Some(from.get_base()).filter(|base| *base > 0);
    let update = CatalogUpdate { cluster: from.get_cluster(), base, version: from.get_version(), data: from.get_data()?.into() };
    let reply = blocking(move || service.store_catalog(update)).await;
    results.get().set_needs_full(matches!(reply, Ok(CatalogReply::NeedsFull)));
    write_done(reply.map(drop), results.get().init_result());
    Ok(())
}

/// Waits for encoded statistics.
pub(super) type PendingStatistics = Box<dyn FnOnce() -> Result<Vec<u8>>>;

pub(super) fn statistics(leaf: &RemoteLeaf, database: &str, ordinals: &[u32], tables: &[String]) -> Result<PendingStatistics> {
    let (database, ordinals, tables) = (database.to_owned(), ordinals.to_vec(), tables.to_vec());
    let write = move |mut to: leaf::statistics_params::Builder<'_>| -> capnp::Result<()> {
        to.set_database(&database);
        to.set_ordinals(&ordinals[..])?;
        if tables.is_empty() { Ok(()) } else { to.set_tables(&tables[..]) }
    };
    if leaf.has_direct_calls {
        return Ok(Box::new(DirectCall::prompt(leaf, Method::STATISTICS, encode::<leaf::statistics_params::Owned>(write)?)));
    }
    let reply = leaf.open.remote.begin(leaf.silence, move |leaf| async move {
        let mut request = leaf.statistics_request();
        write(request.get())?;
        read_statistics(request.send().promise.await?.get()?.get_result()?)
    });
    Ok(Box::new(|| reply.blocking_recv().unwrap_or_else(|_| Err(gone()))))
}

pub(crate) fn serve_statistics(service: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    decode::<leaf::statistics_params::Owned, _>(message, |from| {
        let (ordinals, tables) = (Vec::from_iter(from.get_ordinals()?), read_texts(from.get_tables()?)?);
        Ok(service.table_statistics(from.get_database()?.to_str()?, &ordinals, &tables))
    })?
}

pub(super) fn send_change(leaf: &RemoteLeaf, change: Change) -> Result<()> {
    if leaf.has_direct_calls {
        let message = encode::<change::Owned>(|to| write_change(&change, to))?;
        return DirectCall::start(leaf, Method::CHANGE, message).wait(None).map(drop);
    }
    leaf.open.remote.call(LONG, move |leaf| async move {
        let mut request = leaf.change_request();
        write_change(&change, request.get().init_change())?;
        read_done(request.send().promise.await?.get()?.get_result()?)
    })
}

pub(crate) fn serve_change(service: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    service.change(decode::<change::Owned, _>(message, read_change)?).map(|()| vec![])
}

pub(super) async fn dropped_holdings(leaf: leaf::Client) -> Result<Holdings> {
    let mut request = leaf.holdings_request();
    request.get().set_only_dropped(true);
    read_holdings(request.send().promise.await?.get()?.get_result()?)
}
