//! Waits while leaves build index files and the states of materialized views.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use stoa_engine::{Result, existing};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::OptimizeHow;

use super::Cluster;
use super::fragments::{at, in_parallel};

const POLL: Duration = Duration::from_millis(10);

impl Cluster {
    /// The calls to the leaves cannot be interrupted, so another thread makes them.
    pub(super) fn wait_for_build(
        &self,
        table: &str,
        cancel: &CancelToken,
        build: fn(&Cluster, &str) -> Result<()>,
    ) -> Result<()> {
        let (cluster, name, (sender, done)) = (self.on(&self.database), table.to_owned(), mpsc::channel());
        let run = move || drop(sender.send(build(&cluster, &name)));
        drop(std::thread::Builder::new().name("stoa-indexer".into()).spawn(run));
        loop {
            cancel.check()?;
            match done.recv_timeout(POLL) {
                Ok(built) => return built,
                Err(RecvTimeoutError::Timeout) => {}
                // The thread did not start.
                Err(RecvTimeoutError::Disconnected) => return build(self, table),
            }
        }
    }

    /// Builds the missing states on masters and in REFERENCE tables. Replicas build theirs in the background.
    pub(super) fn build_view_states(&self, table: &str) -> Result<()> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.build_view_states(table);
        }
        let (def, database) = (existing(self, table)?, self.view()?);
        // DDL recovery may not have reached a leaf that missed a new view yet. Its failure must not hold up the others.
        let sent = if def.revision() <= def.version() { self.send_definition(&def) } else { Ok(()) };
        in_parallel(&database.leaves, |address| {
            self.shared
                .leaves
                .leaf(address)?
                .optimize(&database.name, &def.name, OptimizeHow::ViewStates)
                .map_err(|e| at(address, e))
        })?;
        sent
    }
}
