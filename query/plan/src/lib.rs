//! The plan of a query, from the SQL front end to the leaves.
//!
//! A [`Query`] is a tree of [`Plan`] nodes over named tables plus the subplans that run before it. The front end (`stoa-sql`)
//! produces it in logical form, [`optimize`](optimizer::optimize) orders joins by cost, pushes filters down and assigns run-time
//! filters, and [`distribute`](distribute::distribute) cuts it into fragments that run once a partition and the merge above them.
//! [`codec`] turns a query into Cap'n Proto bytes and back: it is the form in which clients and coordinators submit plans.
//!
//! What it keeps true: every column of a query has one [`ColumnId`], defined by exactly one node and visible only above it.
//!
//! Only the front end sees dependent joins. Decoding turns untrusted bytes into a validated plan or an error, at a cost bounded
//! by their length and the message limits.

#![forbid(unsafe_code)]

mod aggregate_states;
pub mod barrier;
pub mod codec;
#[doc(hidden)]
pub mod construct;
mod copies;
mod cost;
pub mod distribute;
pub mod explain;
pub mod expr;
pub mod functions;
mod generate;
#[doc(hidden)]
pub mod internal;
pub mod ir;
pub mod keys;
mod lambda;
pub mod materialized;
mod message;
mod nameless;
pub mod names;
pub mod optimizer;
pub mod paths;
pub mod pipeline;
mod repeatability;
#[cfg(test)]
mod sample;
mod sequences;
pub mod stack;
pub mod statistics;
mod traverse;
pub mod unnest;
pub mod validate;
mod version;
mod window;
pub mod write;

pub use aggregate_states::{StateKind, StateResult};
pub use expr::{AggregateCall, AggregateFunction, BinaryOp, Expr, UnaryOp};
pub use generate::{Generate, TableFunction};
pub use ir::*;
pub use lambda::{LambdaCall, LambdaFunction};
pub use nameless::nameless;
pub use repeatability::is_repeatable;
pub use statistics::{ColumnStatistics, StatisticsSource, TableStatistics};
pub use stoa_types as types;
pub use stoa_types::{
    Collation, DataType, EnumType, JSON_EXTENSION, ListType, Literal, MapType, StructType, TypeError, Value, json_metadata,
};
pub use window::{FirstRows, Frame, FrameBound, FrameExclusion, FrameUnits, Window, WindowCall, WindowFunction};
