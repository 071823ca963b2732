//! Queries that run by the plan cache: the plan of a text is kept for later texts of its shape.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::{CancelToken, Progress};
use stoa_plan::Query;
use stoa_plan::materialized::deciding_parameters;
use stoa_sql::{Catalog, QueryText, Shape, Statement};

use super::metadata::ResultMetadata;
use super::plans::PlanBasis;
use super::{Out, Outcome, Session, Workload};
use crate::Result;

impl Session {
    /// Runs the plan that there is for a text; `None` if there is none.
    pub(super) fn run_kept(
        &self,
        shape: &Shape,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Option<Result<()>> {
        if shape.is_unbound() {
            return None;
        }
        if cancel.check().is_ok()
            && let Some(found) = self.found(shape, cancel)
        {
            return match found {
                Err(error) if error.is_altered() => None,
                found => Some(found.and_then(|(schema, batches)| out.send(Outcome::Rows { schema, batches }))),
            };
        }
        let (plan, kept) = self.cached_query(shape, &self.plan_basis()?)?;
        match self.limit(Workload::Select, cancel, |cancel| {
            self.catch_panic(|| self.described_rows(&plan, &kept.metadata, cancel, progress, out))
        }) {
            Err(error) if error.is_altered() => None,
            done => Some(done),
        }
    }

    /// Runs a query that is all of a text, and keeps its plan.
    pub(super) fn run_to_keep(
        &self,
        query: &QueryText,
        (shape, sql): (&Shape, &str),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        self.limit(Workload::Select, cancel, |cancel| {
            let mut run = || {
                let Some(basis) = self.plan_basis() else { return self.run_uncached(query, cancel, progress, out) };
                let (plan, metadata) = self.plan_to_keep(query, shape, sql, basis)?;
                self.described_rows(&plan, &metadata, cancel, progress, out)
            };
            self.with_replan(cancel, || self.with_fresh_catalog(&mut run))
        })
    }

    /// The plan of a query that is all of a text: kept for the next time if it will be right then.
    fn plan_to_keep(
        &self,
        query: &QueryText,
        shape: &Shape,
        sql: &str,
        basis: PlanBasis,
    ) -> Result<(Arc<Query>, Arc<ResultMetadata>)> {
        let began = Instant::now();
        let view = self.view();
        let (mut bound, timeless, mut sharing, columns) = stoa_sql::bind_shared_result(query, &view, shape, sql)?;
        sharing.fix(&deciding_parameters(&bound, &view), &mut bound, shape);
        let metadata = Arc::new(self.result_metadata(&columns));
        let plan = Arc::new(sharing.undefine(self.physical(sharing.define(bound, shape))?));
        let values = sharing.values(shape.literals()).unwrap_or_default();
        let own = if values.is_empty() { plan.clone() } else { Arc::new(plan.with_values(&values)) };
        if timeless {
            self.store.plans().put_described(shape, sharing, basis, began, plan, metadata.clone());
        }
        Ok((own, metadata))
    }
}

/// The query that a statement is, if its plan can be kept.
pub(super) fn plain_query<'s>(statement: &'s Statement, catalog: &dyn Catalog) -> Result<Option<&'s QueryText>> {
    match statement {
        Statement::Query(query)
            if !query.calls_numbers()
                && !query.changes_rows()
                && !query.locks_rows()
                && stoa_sql::file_tables(statement, catalog)?.is_none() =>
        {
            Ok(Some(query))
        }
        _ => Ok(None),
    }
}
