//! The calls that update a leaf's copy of the catalog and read the metadata of its tables.

use std::sync::Arc;

use stoa_schema::leaf_capnp::leaf;

use super::LeafService;
use super::messages::read_statistics;
use crate::Result;
use crate::io::blocking;
use crate::messages::{read_done, write_done};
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

pub(super) async fn statistics(leaf: leaf::Client, database: String, ordinals: Vec<u32>, tables: Vec<String>) -> Result<Vec<u8>> {
    let mut request = leaf.statistics_request();
    request.get().set_database(&database);
    request.get().set_ordinals(&ordinals[..])?;
    if !tables.is_empty() {
        request.get().set_tables(&tables[..])?;
    }
    read_statistics(request.send().promise.await?.get()?.get_result()?)
}

pub(super) async fn dropped_holdings(leaf: leaf::Client) -> Result<Holdings> {
    let mut request = leaf.holdings_request();
    request.get().set_only_dropped(true);
    read_holdings(request.send().promise.await?.get()?.get_result()?)
}
