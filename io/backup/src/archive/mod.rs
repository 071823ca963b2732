//! Continuous archives: the logs and segments of a database, from which any moment of a time window can be restored.
//!
//! ```text
//! archive/<timeline>/begun                     written first
//! archive/<timeline>/head/<number>             what is restorable, and the names of the objects below
//! archive/<timeline>/base/<number>-<random>    the manifest of a data directory
//! archive/<timeline>/log/<number>-<random>     records of the directories on one node
//! archive/<timeline>/schema/<number>-<random>  the definitions of a cluster's database
//! archive/<timeline>/uploads/<number>-<random> the segments that an upload for a later head relies on
//! damaged/<segment>                            a check has found it damaged
//! pins/<name>                                  milestones and running restores
//! ```
//!
//! Every few seconds a *round* cuts all logs at one logical time, uploads what is new, and writes the next head unless that exists. Only
//! objects that a head names count, which fences former masters and leaders.
//!
//! A restore replays each log through a time. The times of records satisfy Lamport's clock condition for prepares, decisions and
//! resolutions, so a crash could have left these prefixes, and the deciders' logs settle the transactions in doubt. Forgetting a decision
//! need not be ordered: a replay ignores it, and a base serves only times after a later reading of all clocks.

pub(crate) mod archiver;
pub(crate) mod check;
pub(crate) mod clock;
pub(crate) mod head;
pub(crate) mod pins;
pub(crate) mod point;
pub(crate) mod protocol;
pub(crate) mod repair;
pub(crate) mod replay;
pub(crate) mod roots;
pub(crate) mod schema;
pub(crate) mod timeline;
pub(crate) mod upload;
pub(crate) mod writer;

use std::hash::{BuildHasher, RandomState};

use object_store::path::Path;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Place, Result};

/// A backup that no release can read. It keeps DROP BACKUPS of those that know no archives from deleting segments.
pub(crate) const GUARD: &str = "000000000000000-archive";

/// Has an empty object for each segment of an archive that a check has found damaged.
pub(crate) const DAMAGED: &str = "damaged";

pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(0)
}

/// A zstd frame with a checksum.
fn compress(place: &Place<'_>, bytes: &[u8]) -> Result<Vec<u8>> {
    let frame = || {
        let mut compressor = zstd::bulk::Compressor::new(1)?;
        compressor.include_checksum(true)?;
        compressor.compress(bytes)
    };
    frame().map_err(|error| place.failed(error))
}

fn decompress(place: &Place<'_>, path: &Path, frames: &[u8]) -> Result<Vec<u8>> {
    if frames.is_empty() {
        return Err(place.damaged(path, "it is empty"));
    }
    zstd::decode_all(frames).map_err(|error| place.damaged(path, error))
}

/// Compressed JSON.
pub(crate) fn encode(place: &Place<'_>, value: &impl Serialize) -> Result<Vec<u8>> {
    compress(place, &serde_json::to_vec(value).map_err(|error| place.failed(error))?)
}

pub(crate) fn decode<T: DeserializeOwned>(place: &Place<'_>, path: &Path, frames: &[u8]) -> Result<T> {
    serde_json::from_slice(&decompress(place, path, frames)?).map_err(|error| place.damaged(path, error))
}

/// The content of an object that must exist.
fn present(place: &Place<'_>, path: &Path, found: Option<Vec<u8>>) -> Result<Vec<u8>> {
    found.ok_or_else(|| place.failed(format!("{} is missing", place.relative(path))))
}

fn read<T: DeserializeOwned>(place: &Place<'_>, path: &Path) -> Result<T> {
    decode(place, path, &present(place, path, place.get(path)?)?)
}
