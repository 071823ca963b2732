//! The commands of the binary, one module each.

#[cfg(feature = "cluster")]
pub mod admin;
#[cfg(feature = "cluster")]
pub mod certificates;
pub mod check;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "cluster")]
mod console;
#[cfg(feature = "cluster")]
pub mod demo;
#[cfg(feature = "cluster")]
mod flight;
pub mod inspect;
pub mod load;
#[cfg(feature = "cluster")]
pub mod node;
#[cfg(feature = "cluster")]
mod port;
#[cfg(feature = "cluster")]
mod readiness;
#[cfg(feature = "cluster")]
pub mod serve;
pub mod sql;
pub mod tpch;
