//! The last phase of two-phase commit, in one call per leaf.

use stoa_schema::leaf_capnp::{leaf, resolution};

use crate::Result;
use crate::direct::client::DirectCall;
use crate::direct::{Method, clock_after, decode, encode, with_clock};
use crate::leaf::LeafService;
use crate::messages::read_done;
use crate::replication::append::CommitLink;

/// The outcome of a transaction, for the partitions of a leaf that prepared it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolution {
    /// The transaction.
    pub transaction: u64,
    /// Its commit timestamp; `None`: it aborts.
    pub commit: Option<u64>,
    /// Partitions, or [`crate::leaf::REFERENCE`].
    pub ordinals: Vec<u32>,
}

/// Resolutions in one database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolveRequest {
    /// The database.
    pub database: String,
    /// Each partition applies them in this order.
    pub resolutions: Vec<Resolution>,
    /// Commits need not be on disk yet. The request must be repeated without this flag before the decisions are forgotten.
    pub lazy: bool,
}

impl ResolveRequest {
    pub(crate) async fn send(self, leaf: leaf::Client) -> Result<()> {
        let mut request = leaf.resolve_all_request();
        self.write(request.get())?;
        read_done(request.send().promise.await?.get()?.get_result()?)
    }

    fn write(&self, mut to: leaf::resolve_all_params::Builder<'_>) -> capnp::Result<()> {
        to.set_database(&self.database);
        to.set_lazy(self.lazy);
        let mut list = to.init_resolutions(self.resolutions.len() as u32);
        for (index, from) in (0u32..).zip(&self.resolutions) {
            let mut to = list.reborrow().get(index);
            to.set_transaction(from.transaction);
            to.set_commit(from.commit.is_some());
            to.set_timestamp(from.commit.unwrap_or(0));
            to.set_ordinals(&from.ordinals[..])?;
        }
        Ok(())
    }

    pub(crate) fn read(from: leaf::resolve_all_params::Reader<'_>) -> capnp::Result<ResolveRequest> {
        let read = |from: resolution::Reader<'_>| {
            let (transaction, commit) = (from.get_transaction(), from.get_commit().then_some(from.get_timestamp()));
            Ok(Resolution { transaction, commit, ordinals: from.get_ordinals()?.iter().collect() })
        };
        let resolutions = from.get_resolutions()?.iter().map(read).collect::<capnp::Result<_>>()?;
        Ok(ResolveRequest { database: from.get_database()?.to_string()?, resolutions, lazy: from.get_lazy() })
    }

    /// Resolves durably with a call for each partition, which every release supports.
    ///
    /// # Errors
    /// The first failure.
    pub fn one_by_one(&self, leaf: &(impl LeafService + ?Sized)) -> Result<()> {
        self.resolutions.iter().try_for_each(|Resolution { transaction, commit, ordinals }| {
            ordinals.iter().try_for_each(|ordinal| leaf.resolve(&self.database, *ordinal, *transaction, *commit))
        })
    }
}

impl CommitLink {
    /// Sends a request for [`LeafService::resolve_all`]. The result waits for the reply. Its records get times after `clock`.
    pub fn resolve(&self, request: &ResolveRequest, clock: u64) -> impl FnOnce() -> Result<()> + use<> {
        let message = encode::<leaf::resolve_all_params::Owned>(|to| request.write(to)).map(|message| with_clock(message, clock));
        let (call, limit) = (message.map(|message| DirectCall::start(&self.0, Method::RESOLVE, message)), self.0.silence);
        move || call?.wait(Some(limit)).map(drop)
    }
}

pub(crate) fn serve(service: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let _ = service.exchange_clocks(clock_after(message))();
    service.resolve_all(decode::<leaf::resolve_all_params::Owned, _>(message, ResolveRequest::read)?).map(|()| vec![])
}
