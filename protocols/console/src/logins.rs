//! Logins: each has a random token in a cookie and ends when it is not used for a while.
//!
//! A tab has no connection of its own. It sends heartbeats, and loses its transaction and locks when they stop.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hasher};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use stoa_engine::internal::Sessions;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError};
use stoa_server::{Backend, BackendSession, Capabilities, Tokens};

/// A login ends when it was not used for so long.
const IDLE: Duration = Duration::from_secs(60 * 60);
/// A login ends after so long in any case.
pub const LONGEST: Duration = Duration::from_secs(24 * 60 * 60);
/// Logins at once; the one that was not used for the longest time makes room.
const MOST: usize = 256;
/// Sessions that a login keeps.
pub const TABS: usize = 16;
/// Evicted tabs that a login remembers.
const EVICTED: usize = 4096;
/// A tab that is silent for so long is abandoned. Browsers run the timers of a hidden tab only once per minute.
const SILENCE: Duration = Duration::from_secs(150);
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

type Kept = Arc<Mutex<Box<dyn BackendSession>>>;

struct Tab {
    session: Kept,
    /// Its last request or heartbeat; `None` once it is abandoned.
    seen: Option<Instant>,
}

/// All logins, by token.
pub struct Logins(Tokens<Login>);

impl Default for Logins {
    fn default() -> Logins {
        Logins(Tokens::new(IDLE, MOST))
    }
}

/// A user in a browser.
pub struct Login {
    client: MySqlClient,
    /// Stands for the passwords of the user at the login: with others the login is over.
    stamp: String,
    /// The session that checked the password; it knows whether the account was dropped since.
    first: Box<dyn BackendSession>,
    began: Instant,
    /// Sessions that are kept between statements.
    tabs: Mutex<HashMap<String, Tab>>,
    /// The fingerprints of the tabs that lost their session to another tab and do not know it yet.
    evicted: Mutex<VecDeque<u64>>,
    /// Statements that run, by the name that the page gave them.
    running: Mutex<HashMap<String, Cancelled>>,
}

/// A statement can be cancelled until this is dropped.
pub struct Running<'a>(&'a Login, &'a str);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.lock().remove(self.1);
    }
}

fn token<'a>(name: &str, cookies: &'a str) -> Option<&'a str> {
    let mut pairs = cookies.split(';').filter_map(|cookie| cookie.trim().split_once('='));
    pairs.find(|(found, _)| *found == name).map(|(_, token)| token)
}

/// Stands for the name of a tab, which can have any length.
fn fingerprint(tab: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(tab.as_bytes());
    hasher.finish()
}

impl Logins {
    /// Starts a thread that sweeps them until they are dropped.
    pub fn start() -> Arc<Logins> {
        let logins = Arc::new(Logins::default());
        let weak = Arc::downgrade(&logins);
        let sweep = move || loop {
            std::thread::sleep(SWEEP_INTERVAL);
            let Some(logins) = weak.upgrade() else { break };
            logins.sweep(SILENCE);
        };
        if let Err(error) = std::thread::Builder::new().name("stoa-console".to_owned()).spawn(sweep) {
            tracing::warn!(%error, "abandoned console tabs will keep their locks");
        }
        logins
    }

    /// Ends expired logins, and releases the locks of tabs that have been silent for so long.
    pub fn sweep(&self, silence: Duration) {
        // Any lookup ends the expired logins.
        self.0.find("", Login::lasts);
        for login in self.0.all() {
            login.tabs.lock().values_mut().for_each(|tab| tab.sweep(silence));
        }
    }

    /// Notes that a tab is still open. This does not extend its login.
    pub fn heartbeat(&self, name: &str, cookies: &str, tab: &str) {
        let Some(login) = token(name, cookies).and_then(|token| self.0.peek(token)) else { return };
        if let Some(tab) = login.tabs.lock().get_mut(tab) {
            tab.touch();
        }
    }

    /// Ends the login of a browser, with the transactions of its tabs, if its user was dropped or has other passwords.
    pub fn end_if_revoked(&self, backend: &dyn Backend, name: &str, cookies: &str) -> bool {
        let login = token(name, cookies).and_then(|token| self.0.peek(token));
        login.filter(|login| login.is_revoked(backend)).inspect(|login| self.end(login)).is_some()
    }

    /// The login of a browser, if it has one that is not over.
    pub fn find(&self, name: &str, cookies: &str) -> Option<Arc<Login>> {
        self.0.find(token(name, cookies)?, Login::lasts)
    }

    /// Checks a password: the login and its token.
    ///
    /// # Errors
    /// If user and password do not fit, or there is no such database.
    pub fn begin(
        &self,
        backend: &dyn Backend,
        (user, password, database): (&str, &str, &str),
        from: IpAddr,
    ) -> Result<(Arc<Login>, String), MySqlError> {
        let mut client = MySqlClient {
            connection: 0,
            user: user.to_owned(),
            password: Some(password.to_owned()),
            database: database.to_owned(),
            capabilities: Capabilities::default(),
            attributes: vec![("program_name".to_owned(), "stoa console".to_owned())],
            from,
        };
        let first = backend.enter(&client)?;
        first.session().activity().set_connected(false);
        client.password = None;
        let (stamp, began) = (backend.password_stamp(user), Instant::now());
        Ok(self.0.add(Login {
            client,
            stamp,
            first,
            began,
            tabs: Mutex::default(),
            evicted: Mutex::default(),
            running: Mutex::default(),
        }))
    }

    /// Ends a login.
    pub fn end(&self, login: &Arc<Login>) {
        self.0.end(login);
    }
}

impl Tab {
    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.session) > 1
    }

    fn touch(&mut self) {
        if self.seen.replace(Instant::now()).is_none() {
            self.session.lock().session().activity().set_connected(true);
        }
    }

    /// The tab stays known, so that a page that returns learns of the rollback.
    fn sweep(&mut self, silence: Duration) {
        if self.is_in_use() {
            self.touch();
        } else if self.seen.take_if(|seen| seen.elapsed() >= silence).is_some() {
            let kept = self.session.lock();
            let session = kept.session();
            session.activity().set_connected(false);
            Sessions::of(&*session.store()).end_if_locking(session.activity(), session.in_transaction());
        }
    }
}

impl Login {
    fn lasts(&self) -> bool {
        self.began.elapsed() < LONGEST
    }

    fn is_revoked(&self, backend: &dyn Backend) -> bool {
        backend.password_stamp(&self.client.user) != self.stamp || self.first.session().check_login().is_err()
    }

    /// Ends the session of a tab, after its running statement.
    pub fn close(&self, tab: &str) {
        // Dropped after the lock is released.
        let _closed = self.tabs.lock().remove(tab);
    }

    /// What the page shows of it.
    pub fn described(&self, backend: &dyn Backend) -> serde_json::Value {
        let cluster = self.session(backend, "").is_ok_and(|session| session.lock().session().store().cluster().is_some());
        json!({ "user": self.client.user, "cluster": cluster, "version": env!("CARGO_PKG_VERSION") })
    }

    /// The session of a tab; without a name a new one.
    ///
    /// # Errors
    /// If the user may not log in.
    pub fn session(&self, backend: &dyn Backend, tab: &str) -> Result<Kept, MySqlError> {
        let new = || backend.enter(&self.client).map(|session| Arc::new(Mutex::new(session)));
        if tab.is_empty() {
            return new();
        }
        let mut tabs = self.tabs.lock();
        // A tab whose session was ended gets one error, and then a new session.
        let is_usable = |known: &Kept| known.try_lock().is_none_or(|known| !known.session().activity().has_reported_end());
        if let Some(known) = tabs.get_mut(tab).filter(|known| is_usable(&known.session)) {
            known.touch();
            return Ok(known.session.clone());
        }
        let session = new()?;
        tabs.remove(tab);
        self.make_room(&mut tabs);
        tabs.insert(tab.to_owned(), Tab { session: session.clone(), seen: Some(Instant::now()) });
        Ok(session)
    }

    /// Evicts idle tabs until there is room for one more. Open transactions go last.
    fn make_room(&self, tabs: &mut HashMap<String, Tab>) {
        let value = |tab: &Tab| tab.seen.map(|seen| (tab.session.lock().session().in_transaction(), seen));
        while tabs.len() >= TABS {
            let idle = tabs.iter().filter(|(_, tab)| !tab.is_in_use());
            let Some(name) = idle.min_by_key(|(_, tab)| value(tab)).map(|(name, _)| name.clone()) else { return };
            tabs.remove(&name);
            let mut evicted = self.evicted.lock();
            evicted.truncate(EVICTED - 1);
            evicted.push_front(fingerprint(&name));
        }
    }

    /// Whether a tab was evicted since the last call.
    pub fn take_eviction(&self, tab: &str) -> bool {
        let (mut evicted, tab) = (self.evicted.lock(), fingerprint(tab));
        let found = evicted.iter().position(|other| *other == tab);
        found.and_then(|at| evicted.remove(at)).is_some()
    }

    /// Lists what runs under a name.
    pub fn running<'a>(&'a self, id: &'a str, cancelled: &Cancelled) -> Running<'a> {
        self.running.lock().insert(id.to_owned(), cancelled.clone());
        Running(self, id)
    }

    /// Cancels what runs under a name; false if nothing does.
    pub fn cancel(&self, id: &str) -> bool {
        let running = self.running.lock();
        let found = running.get(id);
        found.iter().for_each(|cancelled| cancelled.store(true, std::sync::atomic::Ordering::Relaxed));
        found.is_some()
    }
}
