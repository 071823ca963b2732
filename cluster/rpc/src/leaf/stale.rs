//! Both ends of [`LeafService::drop_stale`] and [`LeafService::drop_purged`].

use stoa_schema::internal::statement_capnp::{drop_purged, drop_stale};

use super::LeafService;
use super::client::RemoteLeaf;
use crate::Result;
use crate::connection::SHORT;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};

pub(super) fn call(leaf: &RemoteLeaf, database: &str, table: &str, version: u64) -> Result<()> {
    let message = encode::<drop_stale::Owned>(|mut to| {
        to.set_database(database);
        to.set_table(table);
        to.set_version(version);
        Ok(())
    })?;
    DirectCall::start(leaf, Method::DROP_STALE, message).wait(Some(SHORT)).map(drop)
}

pub(crate) fn serve(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let (database, table, version) = decode::<drop_stale::Owned, _>(message, |from| {
        Ok((from.get_database()?.to_string()?, from.get_table()?.to_string()?, from.get_version()))
    })?;
    leaf.drop_stale(&database, &table, version).map(|()| vec![])
}

/// A database whose purge a leaf may have missed.
#[derive(Clone, Copy, Debug)]
pub struct PurgedDatabase<'a> {
    /// Its storage name.
    pub name: &'a str,
    /// The catalog version after the purge.
    pub version: u64,
    /// A newer database has the name.
    pub is_name_reused: bool,
}

pub(super) fn call_purged(leaf: &RemoteLeaf, database: PurgedDatabase<'_>) -> Result<()> {
    let message = encode::<drop_purged::Owned>(|mut to| {
        to.set_database(database.name);
        to.set_version(database.version);
        to.set_name_reused(database.is_name_reused);
        Ok(())
    })?;
    DirectCall::start(leaf, Method::DROP_PURGED, message).wait(Some(SHORT)).map(drop)
}

pub(crate) fn serve_purged(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    decode::<drop_purged::Owned, _>(message, |from| {
        let (name, version, is_name_reused) = (from.get_database()?.to_str()?, from.get_version(), from.get_name_reused());
        Ok(leaf.drop_purged(PurgedDatabase { name, version, is_name_reused }).map(|()| vec![]))
    })?
}
