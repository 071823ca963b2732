//! The connections of a server, by number: what KILL finds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use stoa_engine::{Activity, ClientProcess, Clients, without_password};
use stoa_rpc::session::Cancelled;

/// Bytes of a statement that the list shows.
const SHOWN: usize = 16 << 10;

/// See the module.
pub struct Connections(Mutex<BTreeMap<u32, Connection>>, Instant);

impl Default for Connections {
    fn default() -> Connections {
        Connections(Mutex::default(), Instant::now())
    }
}

struct Connection {
    /// The session that it has at this time.
    session: Arc<()>,
    user: String,
    host: String,
    database: String,
    /// Its statement, while one runs.
    text: Option<String>,
    /// When that began, or the last one ended.
    since: Arc<Mutex<Instant>>,
    /// What its session runs.
    activity: Option<Arc<Activity>>,
    /// Of the command that runs.
    running: Option<Cancelled>,
    /// It ends with its command.
    killed: Arc<AtomicBool>,
}

/// A connection, in the list until this is dropped.
pub(crate) struct Listed {
    connections: Arc<Connections>,
    session: Arc<()>,
    number: u32,
    since: Arc<Mutex<Instant>>,
    killed: Arc<AtomicBool>,
}

/// A command that runs until this is dropped.
pub(crate) struct Running(Arc<Connections>, u32);

impl Connections {
    /// Adds a connection of a user.
    pub(crate) fn add(self: &Arc<Self>, number: u32, user: &str, host: &str) -> Listed {
        let (session, since, killed) = (Arc::new(()), Arc::new(Mutex::new(Instant::now())), Arc::new(AtomicBool::new(false)));
        let connection = Connection {
            session: session.clone(),
            user: user.to_owned(),
            host: host.to_owned(),
            database: String::new(),
            text: None,
            since: since.clone(),
            activity: None,
            running: None,
            killed: killed.clone(),
        };
        self.0.lock().insert(number, connection);
        Listed { connections: self.clone(), session, number, since, killed }
    }

    /// How many commands run.
    #[must_use]
    pub fn running(&self) -> usize {
        self.0.lock().values().filter(|connection| connection.running.is_some()).count()
    }

    /// Cancels everything that runs.
    pub fn kill_all(&self) {
        let connections = self.0.lock();
        connections.values().filter_map(|connection| connection.running.as_ref()).for_each(cancel);
    }

    /// Whether there is a connection of this number.
    pub(crate) fn has(&self, number: u32) -> bool {
        self.0.lock().contains_key(&number)
    }

    /// Seconds since the server began, and how many connections it has.
    pub(crate) fn counts(&self) -> (u64, usize) {
        (self.1.elapsed().as_secs(), self.0.lock().len())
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
        let mut connections = self.0.lock();
        let Some(connection) = connections.get_mut(&number) else { return Some(false) };
        if !allowed(&connection.user) {
            return None;
        }
        connection.running.iter().for_each(cancel);
        connection.killed.fetch_or(whole, Ordering::Relaxed);
        Some(true)
    }
}

impl Clients for Connections {
    fn list(&self) -> Vec<ClientProcess> {
        let process = |(number, connection): (&u32, &Connection)| ClientProcess {
            id: (*number).into(),
            user: connection.user.clone(),
            host: connection.host.clone(),
            database: connection.database.clone(),
            time: connection.since.lock().elapsed(),
            text: connection.text.as_deref().map(without_password),
            progress: connection.activity.as_ref().map_or((0, 0), |activity| activity.progress()),
            pool: connection.activity.as_ref().and_then(|activity| activity.pool()),
            queued: connection.activity.as_ref().is_some_and(|activity| activity.is_queued()),
        };
        self.0.lock().iter().map(process).collect()
    }
}

fn cancel(cancelled: &Cancelled) {
    cancelled.store(true, Ordering::Relaxed);
}

impl Listed {
    /// A command begins, which setting `cancelled` ends.
    pub fn begin(&self, cancelled: &Cancelled) -> Running {
        if let Some(connection) = self.connections.0.lock().get_mut(&self.number) {
            connection.running = Some(cancelled.clone());
        }
        Running(self.connections.clone(), self.number)
    }

    /// Shows the progress of what a session runs.
    pub fn follows(&self, activity: &Arc<Activity>) {
        if let Some(connection) = self.connections.0.lock().get_mut(&self.number) {
            connection.activity = Some(activity.clone());
        }
    }

    /// The statement that runs, for SHOW PROCESSLIST.
    pub fn runs(&self, database: String, text: &str) {
        // The list hides passwords, but would miss the keyword of one in the part that is cut off.
        let mut text = if text.len() > SHOWN { without_password(text) } else { text.to_owned() };
        text.truncate(text.floor_char_boundary(SHOWN));
        text.shrink_to_fit();
        if let Some(connection) = self.connections.0.lock().get_mut(&self.number) {
            (connection.database, connection.text, *connection.since.lock()) = (database, Some(text), Instant::now());
        }
    }

    /// A statement has run that was too short to be listed.
    pub fn ended(&self) {
        *self.since.lock() = Instant::now();
    }

    /// Whether KILL ended the connection.
    pub fn is_killed(&self) -> bool {
        self.killed.load(Ordering::Relaxed)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(connection) = self.0.0.lock().get_mut(&self.1) {
            (connection.running, connection.text, *connection.since.lock()) = (None, None, Instant::now());
        }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        // A client that changed its user has another session under this number.
        let mut connections = self.connections.0.lock();
        if connections.get(&self.number).is_some_and(|connection| Arc::ptr_eq(&connection.session, &self.session)) {
            connections.remove(&self.number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kill_ends_the_command_that_runs_and_not_the_next_one() {
        let connections = Arc::new(Connections::default());
        let listed = connections.add(7, "ada", "localhost");
        let [first, second] = [Cancelled::default(), Cancelled::default()];
        let running = listed.begin(&first);
        assert_eq!(connections.running(), 1);
        assert_eq!(connections.kill(7, false, |user| user == "bob"), None);
        assert!(!first.load(Ordering::Relaxed));
        assert_eq!(connections.kill(7, false, |user| user == "ada"), Some(true));
        drop(running);
        // It comes between two commands: there is nothing to end.
        assert_eq!(connections.kill(7, false, |_| true), Some(true));
        let _running = listed.begin(&second);
        assert!(first.load(Ordering::Relaxed) && !second.load(Ordering::Relaxed) && !listed.is_killed());
        assert_eq!((connections.kill(7, true, |_| true), connections.kill(8, true, |_| true)), (Some(true), Some(false)));
        assert!(second.load(Ordering::Relaxed) && listed.is_killed());
        let changed = connections.add(7, "bob", "localhost");
        drop(listed);
        assert!(!changed.is_killed());
    }
}
