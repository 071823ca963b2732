//! Errors, lists and histories tell a user nothing that its privileges hide, on a server and on a cluster.

mod columns;
mod names;
mod views;
