//! Statements on pipelines, and the writing of their batches. [`crate::pipelines`] decides when batches run.

mod control;
mod ddl;
mod guards;
mod statements;

pub(super) use guards::check_unreferenced;
