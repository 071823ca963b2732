//! What a session runs, in the lists of its store: while it runs with its progress, and when it has ended with what it did.

use std::sync::Arc;
use std::time::Instant;

use stoa_exec::{CancelToken, Progress};

use super::Dispatcher;
use crate::history::Ended;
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

impl Dispatcher {
    /// Runs the statements of a text, which lists show meanwhile, and keeps what they did in the history.
    pub(crate) fn recorded(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        run: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.cx().diagnostics.ran.lock().take();
        let store = self.current_store();
        let running = self.cx().activity.begin(&*store, sql, cancel)?;
        self.cx().activity.follow(cancel, progress);
        let (number, began) = (running.id, Instant::now());
        let ended = self.cx().type_quota().apply(run);
        drop(running);
        // A client that has enough rows ends a query in the same way.
        let wanted = |error: &&Error| !matches!(error, Error::Exec(stoa_exec::Error::Cancelled)) || cancel.check().is_err();
        let (time, error) = (began.elapsed(), ended.as_ref().err().filter(wanted).map(ToString::to_string));
        if !self.cx().activity.keeps(time) {
            return ended;
        }
        store.history().add(time, error, || Ended {
            number,
            user: store.deployment().user_name(),
            // A USE may have been among them.
            database: self.database(),
            text: sql.to_owned(),
            ran: self.cx().diagnostics.ran.lock().take(),
            ..Ended::default()
        });
        ended
    }
}
