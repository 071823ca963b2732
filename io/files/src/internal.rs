//! Items for the other crates of Stoa. They may change in any release.

pub use crate::interchange::assign;
