//! Liveness checks of leaves during calls that may take long.

use std::future::Future;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use stoa_schema::leaf_capnp::leaf;

use crate::connection::LinkState;
use crate::fragments::RemoteProgress;
use crate::io::gone;
use crate::{Failure, Result};

/// How often a leaf is asked for the progress of a query.
pub(crate) const PROGRESS: Duration = Duration::from_secs(1);
/// The time that a call has to return its own error once its connection has ended.
const LAST_ERROR: Duration = Duration::from_millis(500);

/// Checks a leaf while a call runs there, by status calls. A leaf that does not answer them in time counts as hung, and its connection is
/// given up: the next call makes a new one.
#[derive(Clone)]
pub(crate) struct Liveness {
    leaf: leaf::Client,
    link: Arc<LinkState>,
    silence: Duration,
}

impl Liveness {
    /// Call it on the I/O thread.
    pub fn new(leaf: leaf::Client, link: Arc<LinkState>, silence: Duration) -> Liveness {
        Liveness { leaf, link, silence }
    }

    /// The result of a call, unless the leaf stops answering; `does` is what it does, for the error.
    pub async fn while_answering<T>(&self, does: &str, call: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            result = call => result.map_err(|failure| self.explain(does, failure)),
            () = self.hangs() => Err(self.give_up(does)),
        }
    }

    /// As [`Liveness::while_answering`], of a call that runs a part of a query; `progress` follows that query.
    pub async fn while_query_runs<T>(
        &self,
        query: u64,
        progress: &RemoteProgress,
        call: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let does = "it is running a query fragment";
        tokio::select! {
            result = call => result.map_err(|failure| self.explain(does, failure)),
            () = self.hangs_in_query(query, progress, PROGRESS) => Err(self.give_up(does)),
        }
    }

    /// Asks for the progress of a query at once, and then until the leaf stops answering.
    pub async fn follow_query(&self, query: u64, progress: &RemoteProgress) {
        self.hangs_in_query(query, progress, Duration::ZERO).await;
        self.link.unanswered(self.silence);
    }

    /// Gives the connection up unless the leaf answers one status call.
    pub async fn check(&self) {
        if self.answered(self.leaf.status_request().send().promise).await.is_break() {
            self.link.unanswered(self.silence);
        }
    }

    fn give_up(&self, does: &str) -> Failure {
        self.link.unanswered(self.silence);
        self.explain(does, gone())
    }

    fn explain(&self, does: &str, failure: Failure) -> Failure {
        self.link.explain(&format!("{does} and"), failure)
    }

    /// Returns when the leaf has not answered in time.
    async fn hangs(&self) {
        loop {
            tokio::time::sleep(self.silence / 4).await;
            if self.answered(self.leaf.status_request().send().promise).await.is_break() {
                return;
            }
        }
    }

    async fn hangs_in_query(&self, query: u64, progress: &RemoteProgress, mut pause: Duration) {
        loop {
            tokio::time::sleep(std::mem::replace(&mut pause, PROGRESS).min(self.silence / 4)).await;
            let mut request = self.leaf.progress_request();
            request.get().set_query(query);
            match self.answered(request.send().promise).await {
                ControlFlow::Continue(Some(reply)) => {
                    if let Ok(now) = reply.get() {
                        progress.set(now.get_done(), now.get_total());
                    }
                }
                ControlFlow::Continue(None) => {}
                ControlFlow::Break(()) => return,
            }
        }
    }

    /// The reply to a call that returns at once, if it comes in time; `None` from a version without this call.
    async fn answered<T>(&self, reply: impl Future<Output = capnp::Result<T>>) -> ControlFlow<(), Option<T>> {
        match tokio::time::timeout(self.silence, reply).await {
            Ok(Ok(reply)) => ControlFlow::Continue(Some(reply)),
            Ok(Err(error)) if error.kind == capnp::ErrorKind::Unimplemented => ControlFlow::Continue(None),
            // The connection has ended: the call that runs fails too, with a more precise error. One that began after the end does not.
            Ok(Err(_)) => {
                tokio::time::sleep(LAST_ERROR).await;
                ControlFlow::Break(())
            }
            Err(_) => ControlFlow::Break(()),
        }
    }
}
