//! Tasks and their outcomes as messages of `ingest.capnp`.
//!
//! Decoding checks the structure of a message. The reader checks ordinals, slots and types against its table.

pub(crate) mod outcome;
mod position;
pub(crate) mod task;
#[cfg(test)]
mod tests;

use capnp::message::Reader;
use capnp::serialize::{self, OwnedSegments};
use stoa_schema::limits::{MAX_PLAN_BYTES, plan_reader_options};

pub use crate::compat::codec::{decode_outcome, decode_task, encode_outcome, encode_task};
use crate::{Error, Result};

/// The size limit of a message.
const MAX_BYTES: usize = MAX_PLAN_BYTES;

fn decode<T>(mut bytes: &[u8], read: impl FnOnce(&Reader<OwnedSegments>) -> capnp::Result<T>) -> Result<T> {
    let options = plan_reader_options(bytes.len());
    serialize::read_message(&mut bytes, options)
        .and_then(|message| read(&message))
        .map_err(|error| Error::Invalid(format!("invalid pipeline message: {error}")))
}

fn text(from: capnp::Result<capnp::text::Reader<'_>>) -> capnp::Result<String> {
    Ok(from?.to_str()?.to_owned())
}

fn optional_text(is_present: bool, from: capnp::Result<capnp::text::Reader<'_>>) -> capnp::Result<Option<String>> {
    is_present.then(|| text(from)).transpose()
}
