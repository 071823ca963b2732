//! Both ends of [`LeafService::drop_stale`].

use stoa_schema::internal::statement_capnp::drop_stale;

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
