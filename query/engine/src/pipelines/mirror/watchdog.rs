//! Keeps a mirror from harming its source, which cannot update a published table that has lost its replica identity.

use stoa_exec::CancelToken;
use stoa_ingest::internal::mirror::{ChangeSource, Described, Settings, SourceTable};

use super::{POLL_INTERVAL, open};
use crate::{Result, wait};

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
        let _stop = CancelOnDrop(&done);
        let watching = || {
            while wait(POLL_INTERVAL, &done).is_ok() {
                if let Err(error) = watch(settings, &done) {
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

/// Ends only with an error, or when it is cancelled.
fn watch(settings: &Settings, done: &CancelToken) -> Result<()> {
    let (mut source, mut checked) = (open(settings, done)?, None);
    loop {
        let digest = Some(source.digest(&[])?);
        if digest != checked {
            unpublish_unfit(&mut *source)?;
            checked = digest;
        }
        wait(POLL_INTERVAL, done)?;
    }
}
