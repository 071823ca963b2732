//! Turns the metadata of an Iceberg or Delta Lake table into a snapshot, whose Parquet files `stoa-files` scans.
//!
//! Every path passes the allow-list of a [`internal::Storage`] before it is read. A feature that is not understood is an error, since
//! ignoring it could return deleted or misplaced rows.
#![forbid(unsafe_code)]

mod delta;
mod iceberg;
mod metrics;
mod open;
mod storage;
mod values;
mod vectors;

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::iceberg::{Version, iceberg_schema};
    pub use crate::open::{open_delta, open_iceberg, open_iceberg_metadata, reopen};
    pub use crate::storage::Storage;
}

use stoa_files::{Error, Result};

/// An error about a file or table.
fn invalid(location: &str, what: impl std::fmt::Display) -> Error {
    Error::Content { path: location.to_owned(), what: what.to_string(), cause: stoa_error::Cause::Other }
}
