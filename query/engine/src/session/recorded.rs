//! What a session runs: in the process list while it runs, and in the history, the metrics and the log when it has ended.

use std::sync::Arc;
use std::time::Instant;

use stoa_error::Failure;
use stoa_exec::{CancelToken, Progress};
use stoa_sql::Shape;

use super::Dispatcher;
use crate::consumer::Out;
use crate::history::{Ending, Finished, HIDDEN, log_statement};
use crate::{Activity, Error, Result, Session};

impl Session {
    /// What the session runs.
    #[must_use]
    pub fn activity(&self) -> &Arc<Activity> {
        &self.dispatcher.cx().activity
    }

    /// Runs code that builds types from the data of the session's client.
    #[doc(hidden)]
    pub fn with_type_quota<T>(&self, work: impl FnOnce() -> T) -> T {
        self.dispatcher.cx().type_quota().apply(work)
    }
}

/// Runs a client's statement for any port of a server or coordinator, and lists, counts and logs it. What is logged meanwhile carries its ID.
///
/// # Errors
/// Those of `run`, or that the session was ended or its user dropped.
pub fn run_observed(
    session: &Session,
    sql: &str,
    cancel: impl Into<CancelToken>,
    run: impl FnOnce() -> std::result::Result<(), Failure>,
) -> std::result::Result<(), Failure> {
    let (store, activity) = (session.store(), session.activity());
    let listed = activity.begin(&*store, sql, &cancel.into()).map_err(Error::into_failure)?;
    let (user, client) = (activity.user(), activity.host().map(tracing::field::display));
    let _span = tracing::info_span!("statement", id = listed.id, user, database = store.database_name(), client).entered();
    let (began, recorded, secrets) = (Instant::now(), activity.recorded.get(), activity.secrets.get());
    let outcome = session.check_login().map_err(Error::into_failure).and_then(|()| run());
    let (time, failure) = (began.elapsed(), outcome.as_ref().err());
    let text = if activity.secrets.get() == secrets { sql } else { HIDDEN };
    // A port runs some statements without the session, and refuses others before they reach it.
    if activity.recorded.get() == recorded {
        let (ending, shape) = (failure.map_or(Ending::Done, |failure| Ending::of_error(failure.kind)), Shape::of(sql));
        let finished =
            Finished { ending, error: failure.map(ToString::to_string), ..activity.finished(&*store, text, &shape, time) };
        activity.record(&*store, &finished, || listed.id);
    }
    log_statement(text, time, failure, store.history().store().options().slow_query);
    outcome
}

impl Dispatcher {
    /// Runs the statements of a text, which lists show meanwhile, and keeps what they did in the history.
    pub(crate) fn recorded(
        &self,
        (sql, shape): (&str, &Shape),
        (cancel, progress): (&CancelToken, &Progress),
        out: &mut Out<'_>,
        run: impl FnOnce(&mut Out<'_>) -> Result<()>,
    ) -> Result<()> {
        let (store, activity, diagnostics) = (self.current_store(), &self.cx().activity, &self.cx().diagnostics);
        diagnostics.ran.lock().take();
        let running = activity.begin(&*store, sql, cancel)?;
        activity.follow(cancel, progress);
        activity.recorded.increment();
        let (id, began, secrets) = (running.id, Instant::now(), activity.secrets.get());
        let ended = self.cx().type_quota().apply(|| run(out));
        drop(running);
        let time = began.elapsed();
        // A client that has enough rows ends a query in the same way.
        let wanted = |error: &&Error| !matches!(error, Error::Exec(stoa_exec::Error::Cancelled)) || cancel.check().is_err();
        let (error, ran) = (ended.as_ref().err().filter(wanted), diagnostics.ran.lock().take());
        let text = if activity.secrets.get() == secrets { sql } else { HIDDEN };
        // A USE may have been among them.
        let store = self.current_store();
        let finished = Finished {
            ending: error.map_or(Ending::Done, |error| Ending::of_error(error.kind())),
            error: error.map(ToString::to_string),
            returned: out.returned(ran.as_ref().map_or(0, |ran| ran.rows)),
            changed: out.changed_earlier + diagnostics.affected_rows().filter(|_| ended.is_ok()).unwrap_or(0),
            ran,
            is_forwarded: self.cx().client.is_forwarded,
            ..activity.finished(&*store, text, shape, time)
        };
        activity.record(&*store, &finished, || id);
        ended
    }
}
