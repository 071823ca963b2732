//! Operators: scans, aggregation, joins, sorts and windows over batches.

pub mod aggregate;
pub(crate) mod coalesce;
pub mod external;
pub(crate) mod files;
pub(crate) mod first_groups;
pub(crate) mod generate;
pub(crate) mod join;
pub(crate) mod parquet;
pub(crate) mod pre_aggregation;
pub(crate) mod project;
pub(crate) mod pushed_key;
pub(crate) mod radix;
pub(crate) mod repeat;
pub(crate) mod scan;
pub(crate) mod sink;
pub(crate) mod sort;
pub(crate) mod threshold;
pub(crate) mod window;

use crate::{Batch, Result};

/// Takes a batch; false if no more are wanted.
pub(crate) type Each<'a> = dyn FnMut(Batch) -> Result<bool> + 'a;
