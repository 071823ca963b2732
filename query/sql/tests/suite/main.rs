//! The front end: statements in, plans or errors out. One program, as each would carry the whole front end along.

mod admin_commands;
mod catalog;
mod catalog_databases;
mod changes;
mod codec;
mod errors;
mod features;
mod hostile;
mod mutated;
mod pipelines;
mod prepared;
mod statement_kinds;
mod statements;
mod tpch;
mod wide_tables;
