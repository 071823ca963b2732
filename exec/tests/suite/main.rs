//! Tests of the executor through its public interface.

mod queries;
mod streams;
mod unnesting;
