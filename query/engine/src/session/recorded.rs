//! What a session runs: in the process list while it runs, and in the history, the metrics and the log when it has ended.

use std::sync::Arc;
use std::time::Instant;

use stoa_error::Failure;
use stoa_exec::{CancelToken, Progress};
use stoa_sql::{Shape, Source};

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
    let (user, client) = (activity.user(), activity.address().map(tracing::field::display));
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
        let running = self.cx().activity.begin(&*self.current_store(), sql, cancel)?;
        self.cx().activity.follow(cancel, progress);
        self.measured((sql, shape), running.id, cancel, out, |out| self.cx().type_quota().apply(|| run(out)))
    }

    /// Runs one of several statements of a text. Each gets its own entry in the history, in place of the text.
    pub(super) fn recorded_part(
        &self,
        sql: &str,
        cancel: &CancelToken,
        out: &mut Out<'_>,
        run: impl FnOnce(&mut Out<'_>) -> Result<()>,
    ) -> Result<()> {
        out.has_parts = true;
        let store = &self.cx().store;
        let id = store.history().sessions().statement_id(store.deployment().node());
        let source = Source::of(sql);
        self.measured((source.text(), &source.shape()), id, cancel, &mut Out::new(&mut |outcome| out.send(outcome)), run)
    }

    fn measured(
        &self,
        (sql, shape): (&str, &Shape),
        id: u64,
        cancel: &CancelToken,
        out: &mut Out<'_>,
        run: impl FnOnce(&mut Out<'_>) -> Result<()>,
    ) -> Result<()> {
        let (activity, diagnostics) = (&self.cx().activity, &self.cx().diagnostics);
        diagnostics.ran.lock().take();
        activity.recorded.increment();
        let (began, secrets) = (Instant::now(), activity.secrets.get());
        let ended = run(out);
        let time = began.elapsed();
        if out.has_parts {
            return ended;
        }
        // A client that has enough rows ends a query in the same way.
        let wanted = |error: &&Error| !matches!(error, Error::Exec(stoa_exec::Error::Cancelled)) || cancel.check().is_err();
        let (error, ran) = (ended.as_ref().err().filter(wanted), diagnostics.ran.lock().take());
        let text = if activity.secrets.get() == secrets { sql } else { HIDDEN };
        // It may have been a USE.
        let store = self.current_store();
        let finished = Finished {
            ending: error.map_or(Ending::Done, |error| Ending::of_error(error.kind())),
            error: error.map(ToString::to_string),
            returned: out.returned(ran.as_ref().map_or(0, |ran| ran.rows)),
            changed: diagnostics.affected_rows().filter(|_| ended.is_ok()).unwrap_or(0),
            ran,
            is_forwarded: self.cx().client.is_forwarded,
            ..activity.finished(&*store, text, shape, time)
        };
        activity.record(&*store, &finished, || id);
        ended
    }
}
