//! Cap'n Proto schemas of Stoa and the code generated from them.
//!
//! The schemas are in `schema/capnp/`; the code in `src/generated/` is committed, so that building needs no `capnp` program.
//!
//! `plan.capnp` is public and append-only. `segment.capnp` describes a segment's footer, `manifest.capnp` the state of a data
//! directory, and `log.capnp` the changes of a commit. `ci/generate.sh` regenerates the code, and CI checks that it is current.

#![forbid(unsafe_code)]

#[rustfmt::skip]
#[path = "generated/manifest_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod manifest_capnp;

#[rustfmt::skip]
#[path = "generated/segment_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod segment_capnp;

#[rustfmt::skip]
#[path = "generated/plan_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod plan_capnp;

#[rustfmt::skip]
#[path = "generated/common_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod common_capnp;

#[rustfmt::skip]
#[path = "generated/leaf_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod leaf_capnp;

#[rustfmt::skip]
#[path = "generated/statistics_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod statistics_capnp;

#[rustfmt::skip]
#[path = "generated/coordinator_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod coordinator_capnp;

#[rustfmt::skip]
#[path = "generated/admin_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod admin_capnp;

#[rustfmt::skip]
#[path = "generated/files_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod files_capnp;

#[rustfmt::skip]
#[path = "generated/ingest_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod ingest_capnp;

#[rustfmt::skip]
#[path = "generated/log_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
pub mod log_capnp;

#[rustfmt::skip]
#[path = "generated/statement_capnp.rs"]
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unimplemented, rust_2018_idioms)]
mod statement_capnp;

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    /// The calls of statements to leaves.
    pub mod statement_capnp {
        pub use crate::statement_capnp::*;
    }
}

pub mod limits;
pub mod names;
