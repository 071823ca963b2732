//! Both ends of [`LeafService::resync`].

use stoa_schema::internal::statement_capnp::{resync_offer, resync_reply};

use crate::Result;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};
use crate::leaf::LeafService;
use crate::leaf::client::RemoteLeaf;

/// The state of a master, for an out-of-sync replica that may be unable to replay the log.
#[derive(Debug)]
pub struct ResyncOffer {
    /// The storage name of the database.
    pub database: String,
    /// The partition.
    pub ordinal: u32,
    /// The number by which the replica knows this master.
    pub feeder: u64,
    /// The name, length and footer checksum of each segment file.
    pub files: Vec<(String, u64, u64)>,
    /// The length of the manifest.
    pub manifest_bytes: u64,
    /// The master has verified its files, so the old copy may be deleted first.
    pub is_verified: bool,
}

/// The answer to a [`ResyncOffer`].
#[derive(Debug, PartialEq, Eq)]
pub enum ResyncReply {
    /// The replica is not short of space, or the state does not fit.
    Declined,
    /// The state fits only in place of the old copy, which needs a verified offer.
    Verify,
    /// A full copy has begun, and has these files.
    Begun(Vec<String>),
}

pub(crate) fn call(leaf: &RemoteLeaf, offer: &ResyncOffer) -> Result<ResyncReply> {
    let message = encode::<resync_offer::Owned>(|mut to| {
        to.set_database(offer.database.as_str());
        to.set_ordinal(offer.ordinal);
        to.set_feeder(offer.feeder);
        to.set_manifest_bytes(offer.manifest_bytes);
        to.set_verified(offer.is_verified);
        let mut files = to.init_files(offer.files.len() as u32);
        for (index, (name, length, footer_checksum)) in (0..).zip(&offer.files) {
            let mut file = files.reborrow().get(index);
            file.set_name(name.as_str());
            file.set_length(*length);
            file.set_footer_checksum(*footer_checksum);
        }
        Ok(())
    })?;
    decode::<resync_reply::Owned, _>(&DirectCall::start(leaf, Method::RESYNC, message).wait(None)?, |from| {
        Ok(match from.which()? {
            resync_reply::Declined(()) => ResyncReply::Declined,
            resync_reply::Verify(()) => ResyncReply::Verify,
            resync_reply::Begun(names) => {
                ResyncReply::Begun(names?.iter().map(|name| Ok(name?.to_string()?)).collect::<capnp::Result<_>>()?)
            }
        })
    })
}

pub(crate) fn serve(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let offer = decode::<resync_offer::Owned, _>(message, |from| {
        let mut files = Vec::new();
        for file in from.get_files()? {
            files.push((file.get_name()?.to_string()?, file.get_length(), file.get_footer_checksum()));
        }
        Ok(ResyncOffer {
            database: from.get_database()?.to_string()?,
            ordinal: from.get_ordinal(),
            feeder: from.get_feeder(),
            files,
            manifest_bytes: from.get_manifest_bytes(),
            is_verified: from.get_verified(),
        })
    })?;
    let reply = leaf.resync(&offer)?;
    encode::<resync_reply::Owned>(|mut to| {
        match &reply {
            ResyncReply::Declined => to.set_declined(()),
            ResyncReply::Verify => to.set_verify(()),
            ResyncReply::Begun(names) => {
                let mut list = to.init_begun(names.len() as u32);
                (0..).zip(names).for_each(|(index, name)| list.set(index, name.as_str()));
            }
        }
        Ok(())
    })
}
