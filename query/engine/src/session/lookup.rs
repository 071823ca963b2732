//! Queries that read a few rows: they run on the calling thread.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::{Answer, FoundResult};
use stoa_plan::Literal;
use stoa_sql::{Shape, Source};

use super::plans::{Kept, PlanBasis};
use super::{Prepared, Session};
use crate::Store;
use crate::history::Ended;

impl Session {
    /// Runs a query that this session has prepared at once if it reads a few rows of a table and its plan is known, and hands its result to `take`. `None`:
    /// nothing has happened, and [`Session::run_prepared`] runs it. This may be called on a thread that must not wait.
    pub fn look_up<T>(&self, prepared: &Prepared, values: &[Literal], take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        self.is_current(prepared.database()).then_some(())?;
        let (shape, mut last) = (prepared.shape(), prepared.last_plan().try_lock()?);
        self.found_at_once(shape, &shape.literals_with(values)?, prepared.sql(), &mut last, take)
    }

    /// The same for a text.
    pub fn look_up_text<T>(&self, sql: &str, take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        self.look_up_source(Source::of(sql), take)
    }

    /// The same for a text in any dialect.
    pub fn look_up_source<T>(&self, source: Source<'_>, take: impl FnOnce(Answer<'_>) -> T) -> Option<T> {
        let shape = source.shape();
        self.found_at_once(&shape, (!shape.is_unbound()).then(|| shape.literals())?, source.written(), &mut None, take)
    }

    /// What a query finds in the database that USE chose last. `last` is the plan that it ran by before.
    fn found_at_once<T>(
        &self,
        shape: &Shape,
        literals: &[Literal],
        sql: &str,
        last: &mut Option<Arc<Kept>>,
        take: impl FnOnce(Answer<'_>) -> T,
    ) -> Option<T> {
        let _busy = self.may_be_in_transaction().then(|| self.busy());
        let (began, used) = (Instant::now(), self.used.lock());
        let store = used.as_ref().unwrap_or(&self.store);
        // A cluster has to be waited for.
        if store.cluster().is_some() {
            return None;
        }
        let basis = self.basis_of_small(&**store)?;
        let values = match last.as_ref().and_then(|kept| kept.values(literals, &basis)) {
            Some(values) => values,
            None => {
                *last = None;
                let (kept, values) = store.plans().find(shape, literals, &basis)?;
                *last = kept.small.is_some().then_some(kept);
                values
            }
        };
        let answer = store.run_at_once(last.as_ref()?.small.as_ref()?, values)?;
        self.count_lookup(store, began, sql);
        drop(used);
        let rows = match &answer {
            Answer::Row(..) => 1,
            Answer::Batches((_, batches)) => batches.iter().map(|batch| batch.num_rows() as u64).sum(),
        };
        self.begin_statement();
        self.end_statement(Some(rows), &Ok(()));
        Some(take(answer))
    }

    /// What a query finds; `None` if it does not run so. See [`Store::run_small`].
    pub(super) fn found(&self, shape: &Shape) -> Option<FoundResult> {
        let (kept, values) = self.store.plans().find(shape, shape.literals(), &self.basis_of_small(&*self.store)?)?;
        self.store.run_small(kept.small.as_ref()?, values)
    }

    /// The basis of plans, unless a transaction is open: it sees more than what is committed.
    fn basis_of_small(&self, store: &dyn Store) -> Option<PlanBasis> {
        if self.open.try_lock()?.is_some() { None } else { self.plan_basis_in(store) }
    }

    fn count_lookup(&self, store: &Arc<dyn Store>, began: Instant, sql: &str) {
        let time = began.elapsed();
        if self.activity.keeps(time) {
            store.history().add(time, None, || Ended {
                number: store.history().number(),
                user: "root".to_owned(),
                database: store.database_name().to_owned(),
                text: sql.to_owned(),
                ..Ended::default()
            });
        }
    }
}
