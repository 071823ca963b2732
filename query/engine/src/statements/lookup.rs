//! Queries that read a few rows: they run on the calling thread.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::internal::ParameterValues;
use stoa_exec::{Answer, CancelToken, FoundResult};
use stoa_plan::Literal;
use stoa_sql::Shape;

use super::Queries;
use crate::history::{Finished, log_statement};
use crate::plan_cache::{Body, Compiled, CompiledQuery, Invocation};
use crate::transaction::open::Open;
use crate::{Result, Store, Transaction};

impl Queries {
    /// What a query finds in the database that USE chose last. `last` is the plan that it ran by before.
    pub(crate) fn found_at_once<T>(
        &self,
        shape: &Shape,
        literals: &[Literal],
        sql: &str,
        last: &mut Option<Arc<Compiled>>,
        take: impl FnOnce(Answer<'_>) -> T,
    ) -> Option<T> {
        let _busy = self.transactions().may_be_in_transaction().then(|| self.transactions().busy());
        let (began, store) = (Instant::now(), &self.cx().store);
        if !store.answers_without_waiting() {
            return None;
        }
        let (entry, Invocation { values, .. }) = self.cached(shape, literals, last.take().as_ref())?;
        let Body::Query(kept) = &*last.insert(entry).body else { return None };

        if self.cx().variables.native_types()
            && kept.plan.output.iter().any(|field| stoa_files::needs_export(&field.ty.to_field("")))
        {
            return None;
        }
        let described;
        let answer = match self.attempt_small(kept, &values, None)?.ok()? {
            Answer::Row(schema, values) => {
                described = self.client_schema(schema, &kept.metadata);
                Answer::Row(&described, values)
            }
            Answer::Batches(found) => Answer::Batches(self.with_metadata(found, kept)),
        };
        let rows = match &answer {
            Answer::Row(..) => 1,
            Answer::Batches((_, batches)) => batches.iter().map(|batch| batch.num_rows() as u64).sum(),
        };
        self.count_lookup((sql, shape), began, rows);
        self.cx().diagnostics.begin_statement();
        self.cx().diagnostics.end_statement(Some(rows), &Ok(()));
        Some(take(answer))
    }

    /// What a query finds; `None` if it does not run so. See [`Store::attempt`].
    pub(crate) fn found(
        &self,
        kept: &CompiledQuery,
        values: &ParameterValues,
        cancel: &CancelToken,
    ) -> Option<Result<FoundResult>> {
        let found = self.attempt_small(kept, values, Some(cancel))?.map(Answer::into_batches).transpose()?;
        Some(found.map(|found| self.with_metadata(found, kept)))
    }

    /// Attempts a query in the session's transaction, or over what is committed. A caller that must not wait has no token.
    fn attempt_small<'q>(
        &self,
        kept: &'q CompiledQuery,
        values: &ParameterValues,
        cancel: Option<&CancelToken>,
    ) -> Option<Result<Answer<'q>>> {
        let (store, transactions, may_wait) = (self.store(), self.transactions(), cancel.is_some());
        let is_replanned = kept.adaptable.is_some() && self.cx().variables.effective().forces_adaptation;
        let query = kept.small.as_ref().filter(|query| query.may_be_small() && !is_replanned)?;
        (transactions.has_default_modes() && transactions.locks().can_read_now(store, query.plan())).then_some(())?;
        let joins = !may_wait || transactions.admit_read(query.plan()).ok()?;
        if let Some(open) = &mut *transactions.open.try_lock()? {
            // The first statement sets the transaction up, which may wait.
            (joins && (may_wait || open.going().ok()?.used)).then_some(())?;
            open.note_reads(store, query.plan());
            return attempt(open, store, &cancel.cloned().unwrap_or_default(), |transaction| {
                transaction.attempt(query, values, may_wait)
            });
        }
        (may_wait || !transactions.read_begins_transaction()).then(|| store.attempt(query, values, may_wait))?.map(Ok)
    }

    fn with_metadata(&self, (schema, batches): FoundResult, kept: &CompiledQuery) -> FoundResult {
        (self.client_schema(&schema, &kept.metadata).into_owned(), batches)
    }

    fn count_lookup(&self, (sql, shape): (&str, &Shape), began: Instant, returned: u64) {
        let (time, store, activity) = (began.elapsed(), self.store(), &self.cx().activity);
        let id = || store.history().sessions().statement_id(store.deployment().node());
        activity.record(store, &Finished { returned, ..activity.finished(store, sql, shape, time) }, id);
        let slow = store.history().store().options().slow_query;
        if time > slow {
            let _span = tracing::info_span!("statement", user = activity.user(), database = store.database_name()).entered();
            log_statement(sql, time, None, slow);
        }
    }
}

/// Tries a small query in a transaction. If it declines, the transaction has seen nothing, so its first statement can still be retried.
fn attempt<T>(
    open: &mut Open,
    store: &dyn Store,
    cancel: &CancelToken,
    run: impl Fn(&dyn Transaction) -> Option<T>,
) -> Option<Result<T>> {
    let was_used = open.going().ok()?.used;
    let found = open.run(store, cancel, &mut |transaction| Ok(run(transaction))).transpose();
    if let (None, Open::Going(going)) = (&found, open) {
        going.used = was_used;
    }
    found
}
