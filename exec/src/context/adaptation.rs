//! Replaces the plan of a running query whose estimates turn out to be wrong.
//!
//! Operators report counts. If the planner finds a better plan, the operator fails, and [`Progress::adapting`] starts that plan. This is
//! possible only until the first row has left the query.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_plan::Query;
use stoa_plan::internal::{COSTS, Feedback, Observed};

use super::profile::Progress;
use crate::{Error, Result};

/// The most plans that replace the first one.
const MAX_CHANGES: usize = 3;
/// The most counts that the planner is asked about in one execution.
const MAX_REVISIONS: usize = 8;

/// Calls [`Feedback::revise`].
pub type Revise = dyn Fn(&mut Feedback, &Observed) -> bool + Send + Sync;

/// A plan that was given up.
#[derive(Clone, Debug)]
pub struct PlanChange {
    /// The plan.
    pub plan: Arc<Query>,
    /// The count that ended it.
    pub observed: Observed,
    /// The time since the start of the query.
    pub after: Duration,
}

struct State {
    feedback: Feedback,
    changes: Vec<PlanChange>,
    revisions: usize,
    /// The plan of `feedback` has not started yet.
    is_replaced: bool,
}

/// The plans of one execution of a query.
pub struct Adaptation {
    first: Arc<Query>,
    revise: Box<Revise>,
    /// The rows of the tables that the query scans, and the number of its operators.
    size: (f64, f64),
    leaves: usize,
    is_forced: bool,
    began: Instant,
    is_closed: AtomicBool,
    state: Mutex<State>,
}

impl std::fmt::Debug for Adaptation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Adaptation").finish_non_exhaustive()
    }
}

impl Adaptation {
    /// For the query whose plan is `first`, which starts with the plan of `feedback`. Its tables have `rows` in all.
    /// If it `is_forced`, any count replaces the plan.
    #[must_use]
    pub fn new(
        first: Arc<Query>,
        feedback: Feedback,
        (rows, leaves): (u64, usize),
        is_forced: bool,
        revise: Box<Revise>,
    ) -> Adaptation {
        let mut operators = 0.0;
        first.plans().into_iter().for_each(|plan| plan.walk(&mut |_| operators += 1.0));
        let state = Mutex::new(State { feedback, changes: vec![], revisions: 0, is_replaced: false });
        let (size, began) = ((rows as f64, operators), Instant::now());
        Adaptation { first, revise, size, leaves, is_forced, began, is_closed: AtomicBool::new(false), state }
    }

    /// The latest plan, with what has been learned.
    #[must_use]
    pub fn feedback(&self) -> Feedback {
        self.state.lock().feedback.clone()
    }

    /// The plans before it.
    #[must_use]
    pub fn changes(&self) -> Vec<PlanChange> {
        self.state.lock().changes.clone()
    }

    pub(crate) fn is_forced(&self) -> bool {
        self.is_forced
    }

    pub(crate) fn has_first_plan(&self) -> bool {
        Arc::ptr_eq(&self.first, &self.state.lock().feedback.plan)
    }

    /// Keeps the running plan from now on, because rows are about to leave.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    fn is_open(&self) -> bool {
        !self.is_closed.load(Ordering::SeqCst)
    }

    /// Whether the query is so large that counting the input of an exchange is worth a round trip.
    pub(crate) fn counts_exchanges(&self) -> bool {
        self.is_open() && (self.is_forced || self.leaves > 1 && self.size.0 >= COSTS.min_counted_exchange * self.leaves as f64)
    }

    /// Reports the rows of a node that was estimated to have `estimate`.
    ///
    /// # Errors
    /// If another plan is to run instead.
    pub(crate) fn observe(&self, observed: &Observed, estimate: f64) -> Result<()> {
        let is_large = self.size.0 + observed.rows >= COSTS.min_replanned_rows * self.size.1;
        let matters = self.is_open() && (self.is_forced || is_large && observed.is_far_from(estimate));
        // The optimizer polls for cancellation, where it may wait for a worker. So no worker waits for it.
        let Some(mut state) = matters.then(|| self.state.try_lock()).flatten() else { return Ok(()) };
        let may_revise = !state.is_replaced && state.changes.len() < MAX_CHANGES && state.revisions < MAX_REVISIONS;
        if may_revise && (self.is_forced || state.feedback.is_surprised_by(observed)) {
            let plan = state.feedback.plan.clone();
            state.revisions += 1;
            if (self.revise)(&mut state.feedback, observed) {
                state.changes.push(PlanChange { plan, observed: *observed, after: self.began.elapsed() });
                state.is_replaced = true;
            }
        }
        if state.is_replaced { Err(Error::Cancelled) } else { Ok(()) }
    }
}

impl Progress {
    /// Calls `run` with a plan, and again with each plan that replaces it. `run` must hand the progress that it gets to the executor.
    ///
    /// # Errors
    /// Those of the last call.
    #[doc(hidden)]
    pub fn adapting<T, E>(
        &self,
        query: &Query,
        mut run: impl FnMut(&Query, &Progress) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        let is_own = |own: &&Adaptation| std::ptr::eq(query, &raw const *own.first) || *query == *own.first;
        let Some(adaptation) = self.adaptation().filter(is_own) else { return run(query, &self.with_adaptation(None)) };
        loop {
            let plan = adaptation.state.lock().feedback.plan.clone();
            let result = run(&plan, self);
            let mut state = adaptation.state.lock();
            if !std::mem::take(&mut state.is_replaced) {
                return result;
            }
            if result.is_ok() || !adaptation.is_open() {
                // The plan has gone on regardless, and the profile is that of this one.
                state.changes.pop();
                state.feedback = Feedback::new(plan);
                return result;
            }
        }
    }
}
