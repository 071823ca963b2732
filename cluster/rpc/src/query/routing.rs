//! The routes of an exchange other than directly by hash. All of them need feature level 1.

use stoa_schema::leaf_capnp::{fragment, relay};

/// One leaf collects the small outputs of all senders, and delivers them as the only sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// That leaf.
    pub address: String,
    /// How many leaves run the fragment, the relay included.
    pub senders: u32,
    /// The number under which the relay collects their outputs.
    pub collected: u32,
    /// A larger output goes directly to the receivers, before the relay gets an empty one.
    pub max_bytes: u32,
    /// The number under which such an output is received.
    pub direct: u32,
}

/// How a shuffle chooses the leaf of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// By the hash of its keys.
    #[default]
    Hashed,
    /// The same, but some rows stay on their leaf.
    Skewed {
        /// Rows with a NULL key stay.
        nulls: bool,
        /// Rows with frequent keys stay. The leaf receives these keys and its position under this number.
        kept_keys: Option<u32>,
    },
    /// The only key is the position of the leaf, and is not sent.
    Addressed,
}

impl Relay {
    pub(super) fn write(&self, mut to: relay::Builder<'_>) {
        to.set_address(&self.address);
        to.set_senders(self.senders);
        to.set_collected(self.collected);
        to.set_max_bytes(self.max_bytes);
        to.set_direct(self.direct);
    }

    pub(super) fn read(from: relay::Reader<'_>) -> capnp::Result<Relay> {
        Ok(Relay {
            address: from.get_address()?.to_string()?,
            senders: from.get_senders(),
            collected: from.get_collected(),
            max_bytes: from.get_max_bytes(),
            direct: from.get_direct(),
        })
    }
}

impl Routing {
    pub(super) fn write(self, mut to: fragment::routing::Builder<'_>) {
        match self {
            Routing::Hashed => to.set_hashed(()),
            Routing::Addressed => to.set_addressed(()),
            Routing::Skewed { nulls, kept_keys } => {
                let mut to = to.init_skewed();
                to.set_nulls(nulls);
                to.set_frequent(kept_keys.is_some());
                to.set_kept_keys(kept_keys.unwrap_or(0));
            }
        }
    }

    pub(super) fn read(from: fragment::routing::Reader<'_>) -> capnp::Result<Routing> {
        Ok(match from.which()? {
            fragment::routing::Hashed(()) => Routing::Hashed,
            fragment::routing::Addressed(()) => Routing::Addressed,
            fragment::routing::Skewed(from) => {
                Routing::Skewed { nulls: from.get_nulls(), kept_keys: from.get_frequent().then(|| from.get_kept_keys()) }
            }
        })
    }
}
