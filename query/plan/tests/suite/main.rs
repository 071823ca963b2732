//! Tests of the optimizer on bound SQL.

mod catalog;
mod joins;
mod tpch;
