//! SERIES TIMESTAMP in DDL.

use stoa_columnstore::TableDef;

use super::indexes;
use crate::context::Context;
use crate::{Error, Result};

/// The definition with this column, if any, as its SERIES TIMESTAMP.
pub(super) fn designated(cx: &Context, def: TableDef, ordinal: Option<usize>) -> Result<TableDef> {
    if ordinal.is_none() {
        return Ok(def);
    }
    if indexes::unavailable(cx).is_some() {
        return Err(Error::Invalid("SERIES TIMESTAMP requires all nodes to be upgraded (see SHOW CLUSTER NODES)".into()));
    }
    if def.series_timestamp().is_some() {
        return Err(Error::Invalid(format!("table '{}' can have only one SERIES TIMESTAMP", def.name)));
    }
    Ok(def.with_series_timestamp(ordinal))
}
