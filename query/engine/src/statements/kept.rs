//! Queries that run by the plan cache: the plan of a text is kept for later texts of its shape.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::{CancelToken, Progress};
use stoa_plan::Query;
use stoa_plan::materialized::deciding_parameters;
use stoa_sql::{Catalog, QueryText, Shape, Statement};

use super::Queries;
use crate::consumer::Out;
use crate::plan_cache::{PlanBasis, ResultMetadata};
use crate::transaction::limits::Workload;
use crate::{Outcome, Result};

impl Queries {
    /// Runs the plan that there is for a text; `None` if there is none.
    pub(crate) fn run_kept(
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
        match self.transactions().limits().limit(Workload::Select, cancel, |cancel| {
            self.cx().catch_panic(|| self.described_rows(&plan, &kept.metadata, cancel, progress, out))
        }) {
            Err(error) if error.is_altered() => None,
            done => Some(done),
        }
    }

    /// Runs a query that is all of a text, and keeps its plan.
    pub(crate) fn run_to_keep(
        &self,
        query: &QueryText,
        (shape, sql): (&Shape, &str),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        self.transactions().limits().limit(Workload::Select, cancel, |cancel| {
            let mut run = || {
                let Some(basis) = self.plan_basis() else { return self.run_uncached(query, cancel, progress, out) };
                let (plan, metadata) = self.plan_to_keep(query, shape, sql, basis)?;
                self.described_rows(&plan, &metadata, cancel, progress, out)
            };
            self.cx().with_replan(cancel, || self.transactions().with_fresh_catalog(&mut run))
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
            self.store().plans().put_described(shape, sharing, basis, began, plan, metadata.clone());
        }
        Ok((own, metadata))
    }

    /// The query of a statement, if running it takes nothing but a cached plan.
    pub(crate) fn cacheable<'s>(&self, statement: &'s Statement) -> Result<Option<&'s stoa_sql::QueryText>> {
        Ok(plain_query(statement, &self.view())?
            .filter(|query| self.transactions().has_default_modes() && query.found_rows_query().is_none()))
    }
}

/// The query that a statement is, if its plan can be kept.
fn plain_query<'s>(statement: &'s Statement, catalog: &dyn Catalog) -> Result<Option<&'s QueryText>> {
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
