//! Kernels for the other crates of Stoa. They may change in any release.

pub mod bits;
pub mod bytes;
pub mod hybrid;
pub mod views;
