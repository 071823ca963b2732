//! Statements on pipelines, and the writing of their batches. [`crate::pipelines`] decides when batches run.

mod assignment;
mod control;
mod ddl;
mod located;
mod on_leaves;
pub(crate) mod plan;
pub(crate) mod run;
mod statements;
mod test;
mod transform;
pub(crate) mod write;
