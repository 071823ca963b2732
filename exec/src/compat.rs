//! Released items whose implementations were replaced.

use std::sync::Arc;

use stoa_plan::{Literal, ParameterId, Query};

use crate::query::entry::PreparedQuery;
use crate::{Answer, FoundResult, Parameters, Settings, Storage};

/// A query that may read no more than a few rows. It is made of a plan once, and runs with other values each time.
///
/// It declines whatever could take long. A plan that was declined several times in a row is tried only now and then.
#[derive(Debug)]
pub struct SmallQuery(PreparedQuery<'static>);

impl SmallQuery {
    /// The small query for a distributed plan; `None` if it can be none.
    #[must_use]
    pub fn new(plan: &Arc<Query>) -> Option<SmallQuery> {
        Some(PreparedQuery::shared(plan.clone())).filter(PreparedQuery::may_be_small).map(SmallQuery)
    }

    /// Its plan, with parameters.
    #[must_use]
    pub fn plan(&self) -> &Query {
        self.0.plan()
    }

    /// The query that it wraps.
    #[doc(hidden)]
    #[must_use]
    pub fn prepared(&self) -> &PreparedQuery<'static> {
        &self.0
    }

    /// Runs it. `None` if the query should take the ordinary way, also with its errors. It may verify columns on their first use.
    #[must_use]
    pub fn run(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<FoundResult> {
        self.0.attempt(tables, &Vec::from_iter(parameters), settings, true)?.into_batches()
    }

    /// The same on a thread that must not wait.
    #[must_use]
    pub fn run_at_once(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<Answer<'_>> {
        self.0.attempt(tables, &Vec::from_iter(parameters), settings, false)
    }

    /// The same where the tables are in another process: `ask` sends the plan there, with its values.
    pub fn run_elsewhere(
        &self,
        values: &[(ParameterId, Literal)],
        settings: &Settings,
        ask: impl FnOnce(&Query) -> Option<FoundResult>,
    ) -> Option<FoundResult> {
        self.0.attempt_elsewhere(settings, || self.0.result_of(&ask(&self.0.with_values(values))?.1))
    }
}
