//! Statements on pipelines, and the writing of their batches. [`crate::pipelines`] decides when batches run.

mod assignment;
mod control;
mod ddl;
mod guards;
mod located;
mod on_leaves;
mod plan;
mod run;
mod statements;
mod test;
mod transform;
mod write;

pub(super) use guards::check_unreferenced;
pub(crate) use plan::BatchPlan;
pub(crate) use write::Written;
