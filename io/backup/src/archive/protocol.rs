//! The leader's requests to leaves, as JSON. A round makes three in order, and reads all clocks between the first two.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::head::Stream;
use super::upload::Assignment;
use crate::REFERENCE_FILE;

/// See the module.
#[derive(Debug, Serialize, Deserialize)]
pub enum LeafRequest {
    /// Says which copies spool.
    Follow(Followed),
    /// Begins a round, and ends any earlier one of the database. The reply is a [`Captured`].
    Capture(Capture),
    /// Cuts the logs at a time. Every leaf gets it, so that later records have later times whichever copy writes them.
    Cut {
        /// The storage name.
        database: String,
        /// The round.
        round: u64,
        /// The time.
        time: u64,
    },
    /// Uploads the cut logs, and replies with their streams. It fails if the leaf has restarted since.
    Upload(Upload),
}

/// All archived databases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    /// That of the catalog.
    pub version: u64,
    /// By storage name.
    pub locations: BTreeMap<String, String>,
}

/// The last request of a round.
#[derive(Debug, Serialize, Deserialize)]
pub struct Upload {
    /// The storage name.
    pub database: String,
    /// The round.
    pub round: u64,
    /// The head.
    pub assignment: Assignment,
    /// Whether to upload its REFERENCE tables too.
    pub with_reference: bool,
    /// Whether the logs continue from the states that a split created.
    pub from_origins: bool,
    /// Its streams in the previous head.
    pub previous: Vec<Stream>,
}

/// Takes the states that may become bases.
#[derive(Debug, Serialize, Deserialize)]
pub struct Capture {
    /// The storage name.
    pub database: String,
    /// A random number for the round.
    pub round: u64,
    /// The partitions whose masters the leaf has.
    pub ordinals: Vec<u32>,
    /// A split has replaced them, so any copy serves. The failure is fatal if the leaf no longer has them.
    pub is_retired: bool,
    /// The last LSN in the archive by stream, if it has these partitions. All copies trim their spools.
    pub archived: BTreeMap<String, u64>,
}

/// The logs of a leaf.
#[derive(Debug, Serialize, Deserialize)]
pub struct Captured {
    /// Whether a partition has records that the archive lacks.
    pub has_changed: bool,
    /// The time from which its clock resumed when it started.
    pub started: u64,
    /// Its copy of the REFERENCE tables.
    pub reference: CapturedReference,
}

/// A copy of the REFERENCE tables.
#[derive(Debug, Serialize, Deserialize)]
pub struct CapturedReference {
    /// The name of its stream.
    pub name: String,
    /// Its last LSN.
    pub lsn: u64,
}

/// The name of the stream of the REFERENCE tables whose spool has an identity.
#[must_use]
pub fn reference_stream(identity: u64) -> String {
    format!("{REFERENCE_FILE}-{identity:016x}")
}
