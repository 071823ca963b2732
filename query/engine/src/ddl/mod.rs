//! Statements that change the catalog. Each commits its changes through a [`schema::SchemaTransaction`].
//!
//! They bind and evaluate in the client's session, on the store from [`crate::Store::begin_ddl`].

pub(crate) mod alter;
mod barrier;
pub(crate) mod catalog_databases;
pub(crate) mod check_table;
pub(crate) mod collations;
pub(crate) mod create;
mod declarations;
pub(crate) mod definition;
mod distribution;
pub(crate) mod drop;
mod foreign_keys;
pub(crate) mod functions;
pub(crate) mod indexes;
pub(crate) mod log;
pub(crate) mod materialized_views;
pub(crate) mod optimize;
mod pipeline_guards;
pub(crate) mod recycle;
pub(crate) mod repair;
#[cfg(feature = "backup")]
pub(crate) mod restore;
pub(crate) mod row_policies;
pub(crate) mod schema;
pub(crate) mod sequences;
mod series;
pub(crate) mod temporary;
mod ttl;
pub(crate) mod variables;
pub(crate) mod views;
mod zones;

use crate::writes::Writes;

/// Prepares the DDL of a session.
pub(crate) struct Ddl<'a> {
    pub writes: &'a Writes,
}
