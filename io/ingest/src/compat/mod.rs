//! Released items whose successors are in [`crate::internal`].

pub(crate) mod codec;
pub(crate) mod readers;
pub(crate) mod types;
