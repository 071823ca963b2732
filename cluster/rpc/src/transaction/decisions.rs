//! Both ends of the calls that find undecided transactions and drop commit decisions.

use std::sync::Arc;
use std::time::Duration;

use stoa_schema::leaf_capnp::leaf;

use super::InDoubt;
use super::messages::read_in_doubt;
use crate::Result;
use crate::io::blocking;
use crate::leaf::LeafService;
use crate::messages::read_done;

pub(crate) async fn in_doubt(leaf: leaf::Client, abandoned: bool) -> Result<Vec<InDoubt>> {
    let mut request = leaf.in_doubt_request();
    request.get().set_abandoned(abandoned);
    Ok(request.send().promise.await?.get()?.get_transactions()?.iter().map(read_in_doubt).collect::<capnp::Result<_>>()?)
}

pub(crate) async fn forget(leaf: leaf::Client, database: String, ordinal: u32, transactions: Vec<u64>) -> Result<()> {
    let mut request = leaf.forget_request();
    request.get().set_database(&database);
    request.get().set_ordinal(ordinal);
    request.get().set_transactions(&transactions[..])?;
    read_done(request.send().promise.await?.get()?.get_result()?)
}

pub(crate) async fn serve_forget(service: Arc<dyn LeafService>, params: leaf::ForgetParams) -> capnp::Result<Result<()>> {
    let params = params.get()?;
    let (database, ordinal) = (params.get_database()?.to_string()?, params.get_ordinal());
    let transactions: Vec<u64> = params.get_transactions()?.iter().collect();
    Ok(blocking(move || service.forget(&database, ordinal, &transactions)).await)
}

pub(crate) async fn forget_later(
    leaf: leaf::Client,
    database: String,
    ordinal: u32,
    transactions: Vec<u64>,
    delay: Duration,
) -> Result<()> {
    let mut request = leaf.forget_later_request();
    request.get().set_database(&database);
    request.get().set_ordinal(ordinal);
    request.get().set_transactions(&transactions[..])?;
    request.get().set_delay_millis(delay.as_millis().try_into().unwrap_or(u32::MAX));
    read_done(request.send().promise.await?.get()?.get_result()?)
}

pub(crate) fn serve_forget_later(service: &dyn LeafService, params: &leaf::ForgetLaterParams) -> capnp::Result<Result<()>> {
    let params = params.get()?;
    let transactions: Vec<u64> = params.get_transactions()?.iter().collect();
    let delay = Duration::from_millis(params.get_delay_millis().into());
    Ok(service.forget_later(params.get_database()?.to_str()?, params.get_ordinal(), &transactions, delay))
}
