//! Distribution within one process.

use super::{Net, Placing, distribute_on};
use crate::{Query, StatisticsSource};

/// As [`super::distribute`], with the statistics that reveal index joins.
#[must_use]
pub fn distribute_locally(query: Query, statistics: &dyn StatisticsSource) -> Query {
    distribute_on(query, Placing { indexes: Some(statistics), ..Net::ONE.into() }, false)
}
