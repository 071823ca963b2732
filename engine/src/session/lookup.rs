//! Queries that read a few rows: they run on the calling thread, and wait for nothing.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::FoundResult;
use stoa_plan::Literal;
use stoa_sql::Shape;

use super::{Prepared, Session};
use crate::Store;
use crate::history::Ended;

impl Session {
    /// Runs a prepared query at once if it reads a few rows of a table and its plan is known. `None`: nothing has happened, and
    /// [`Session::run_prepared`] runs it. This may be called on a thread that must not wait.
    #[must_use]
    pub fn look_up(&self, prepared: &Prepared, values: &[Literal]) -> Option<FoundResult> {
        self.found_at_once(prepared.shape(), &prepared.shape().literals_with(values)?, prepared.sql())
    }

    /// The same for a text.
    #[must_use]
    pub fn look_up_text(&self, sql: &str) -> Option<FoundResult> {
        let shape = Shape::of(sql);
        self.found_at_once(&shape, shape.literals(), sql)
    }

    /// What a query finds in the database that USE chose last.
    fn found_at_once(&self, shape: &Shape, literals: &[Literal], sql: &str) -> Option<FoundResult> {
        let (began, used) = (Instant::now(), self.used.lock());
        let store = used.as_ref().unwrap_or(&self.store);
        let found = self.found(store, shape, literals, false)?;
        self.count_lookup(store, began, sql);
        Some(found)
    }

    /// What a query finds; `None` if it does not run so. See [`Store::run_small`].
    pub(super) fn found(
        &self,
        store: &Arc<dyn Store>,
        shape: &Shape,
        literals: &[Literal],
        patient: bool,
    ) -> Option<FoundResult> {
        // A cluster has to be waited for. A transaction sees more than what is committed.
        if !patient && store.cluster().is_some() || self.open.try_lock()?.is_some() {
            return None;
        }
        let (query, values) = store.plans().small(shape, literals, &self.plan_basis_in(&**store)?)?;
        store.run_small(&query, values, patient)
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
