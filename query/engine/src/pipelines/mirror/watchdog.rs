//! Keeps a mirror from harming its source, which cannot update a published table that has lost its replica identity.

use std::sync::mpsc::{self, RecvTimeoutError};

use stoa_exec::CancelToken;
use stoa_ingest::internal::mirror::{ChangeSource, Described, Settings, SourceTable};

use super::{POLL_INTERVAL, open};
use crate::Result;

/// The tables that can be published.
pub(super) fn fit_tables(found: &[Described]) -> Vec<&SourceTable> {
    found.iter().filter(|found| found.problem.is_none()).map(|found| &found.table).collect()
}

/// Removes the other tables from the mirror's own publication.
pub(super) fn unpublish_unfit(source: &mut dyn ChangeSource) -> Result<()> {
    let mut published = source.describe()?;
    published.retain(|found| !found.table.publication.is_empty());
    if published.iter().any(|found| found.problem.is_some()) {
        source.publish(&fit_tables(&published))?;
    }
    Ok(())
}

struct CancelOnDrop<'a>(&'a CancelToken);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Runs work that may take long, such as a copy or a large transaction. Meanwhile another thread polls the source's catalog.
pub(super) fn during<T>(settings: &Settings, work: impl FnOnce() -> T) -> T {
    if !settings.streams {
        return work();
    }
    let done = CancelToken::default();
    std::thread::scope(|scope| {
        // A waiter notices a cancellation only at intervals, which would delay every batch. The end of a channel wakes it at once.
        let (_running, ended) = mpsc::channel::<()>();
        let (_stop, done) = (CancelOnDrop(&done), &done);
        let watching = move || {
            let pause = || ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout);
            while pause() {
                if let Err(error) = watch(settings, done, &pause) {
                    tracing::debug!(%error, "stopped polling the catalog of a mirror's source");
                }
            }
        };
        if let Err(error) = std::thread::Builder::new().name("stoa-mirror".into()).spawn_scoped(scope, watching) {
            tracing::warn!(%error, "could not start the thread that polls the catalog of a mirror's source");
        }
        work()
    })
}

/// Polls until `pause` returns false.
fn watch(settings: &Settings, done: &CancelToken, pause: &dyn Fn() -> bool) -> Result<()> {
    let (mut source, mut checked) = (open(settings, done)?, None);
    loop {
        let digest = Some(source.digest(&[])?);
        if digest != checked {
            unpublish_unfit(&mut *source)?;
            checked = digest;
        }
        if !pause() {
            return Ok(());
        }
    }
}
