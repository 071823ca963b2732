//! Gives third-party libraries the same features in every test build.
//!
//! Cargo unifies features only among the selected packages, so `cargo test -p X` would compile its own copy of Arrow and of
//! everything above it. Each crate with tests has this empty crate as a development dependency, and its manifest requests the
//! features of the whole workspace. Release builds and programs that use Stoa do not see it. `.ci/run features` checks the list.

#![forbid(unsafe_code)]
