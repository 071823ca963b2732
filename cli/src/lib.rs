//! The `stoa` command and the embedded engine behind it.
//!
//! [`engine::Engine`] joins one data directory with the SQL front end, the optimizer and the executor, in one process and without
//! sockets. The commands are thin: arguments in, engine calls, text out. The feature `cluster` adds nodes and their clients.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[cfg(feature = "cluster")]
mod archive_metrics;
pub mod args;
pub mod commands;
pub mod config;
pub mod connection;
mod copied_rows;
#[cfg(all(test, feature = "cluster"))]
mod documentation_tests;
pub mod engine;
pub mod environment;
mod error;
#[cfg(feature = "cluster")]
mod hangup;
mod help;
mod huge_pages;
#[cfg(feature = "cluster")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "cluster")]
mod machine;
#[cfg(feature = "cluster")]
mod measures;
mod messages;
#[cfg(feature = "cluster")]
pub mod operations;
pub mod output;
#[cfg(feature = "cluster")]
mod pipeline_metrics;
mod progress;
#[cfg(feature = "cluster")]
mod samples;
#[cfg(feature = "cluster")]
mod scrubbing;
#[cfg(feature = "cluster")]
mod settings;
mod shell;
#[cfg(feature = "cluster")]
mod statement_metrics;
mod statements;

pub use arrow;
pub use error::{Error, Result};
pub use stoa_error::{Cause, Failure, FailureKind};

#[cfg(all(doctest, feature = "cluster"))]
#[doc = include_str!("../../docs/clients/rust.md")]
mod manual {}
