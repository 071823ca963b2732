//! A program's handle on the statements that run on its coordinator.

use std::sync::Arc;

use stoa_server::Connections;

/// What runs. [`crate::Coordinator::new`] connects it to the registry of sessions.
#[derive(Default)]
pub struct Processes(Arc<Connections>);

impl Processes {
    /// How many statements run.
    #[must_use]
    pub fn running(&self) -> usize {
        self.0.running()
    }

    /// Ends everything.
    pub fn kill_all(&self) {
        self.0.kill_all();
    }

    /// The same, for the server of the MySQL protocol.
    #[must_use]
    pub fn connections(&self) -> &Arc<Connections> {
        &self.0
    }
}
