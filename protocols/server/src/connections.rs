//! A server's handle on the engine's registry of sessions.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use stoa_engine::internal::{Kill, KillOutcome, KillScope, Registry};
use stoa_engine::{ClientProcess, Clients, History};
use stoa_exec::CancelToken;

/// The sessions of a server, on all its ports.
pub struct Connections {
    registry: OnceLock<Arc<Registry>>,
    started: Instant,
}

impl Default for Connections {
    fn default() -> Connections {
        Connections { registry: OnceLock::new(), started: Instant::now() }
    }
}

impl Connections {
    /// Makes it refer to the sessions of a store.
    #[doc(hidden)]
    pub fn bind(&self, history: &History) {
        self.registry.get_or_init(|| history.sessions().clone());
    }

    /// How many statements run.
    #[must_use]
    pub fn running(&self) -> usize {
        self.registry.get().map_or(0, |registry| registry.running())
    }

    /// Cancels everything that runs.
    pub fn kill_all(&self) {
        if let Some(registry) = self.registry.get() {
            registry.cancel_all();
        }
    }

    /// Seconds since the server began, and how many connections it has.
    fn counts(&self) -> (u64, usize) {
        (self.started.elapsed().as_secs(), self.registry.get().map_or(0, |registry| registry.connected()))
    }

    /// The rows of SHOW STATUS.
    pub(crate) fn status(&self) -> Vec<[String; 2]> {
        let (uptime, threads) = self.counts();
        let rows = [
            ("Ssl_cipher", String::new()),
            ("Ssl_version", String::new()),
            ("Threads_connected", threads.to_string()),
            ("Threads_running", self.running().to_string()),
            ("Uptime", uptime.to_string()),
        ];
        rows.map(|(name, value)| [name.to_owned(), value]).to_vec()
    }

    /// A line about the server, as programs take it apart.
    pub(crate) fn statistics(&self) -> String {
        let (uptime, threads) = self.counts();
        format!("Uptime: {uptime}  Threads: {threads}  Running: {}", self.running())
    }

    /// Cancels what a connection runs at this time, and ends the connection if `whole`. False if there is none of that number, `None` if
    /// it is another user's.
    pub fn kill(&self, number: u32, whole: bool, allowed: impl Fn(&str) -> bool) -> Option<bool> {
        let Some(registry) = self.registry.get() else { return Some(false) };
        let Some(user) = registry.user_of(number.into()) else { return Some(false) };
        let scope = if whole { KillScope::Connection } else { KillScope::Query };
        let kill = allowed(&user).then_some(Kill { id: number.into(), scope, user: Some(user), account: None })?;
        Some(registry.kill(&kill, &CancelToken::default()) != KillOutcome::Unknown)
    }
}

impl Clients for Connections {
    fn list(&self) -> Vec<ClientProcess> {
        self.registry.get().map(|registry| registry.processes()).unwrap_or_default()
    }
}
