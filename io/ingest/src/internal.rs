//! Items for the other crates of Stoa. They may change in any release.

pub use crate::codec::task::{decode_in_dialect, encode_in_dialect};
