//! Expiry in a data directory.

use std::fs;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::internal::private_file;
use stoa_exec::CancelToken;

use super::{TtlOptions, TtlTimer, tables, ttl_warning};
use crate::recycle_bin::wall_clock;
use crate::{Embedded, Error, Result};

/// Holds the state of the timer.
const CLOCK_FILE: &str = "ttl-clock";

/// Runs the timer until it is dropped, which cancels a running round and releases the data directory.
pub(crate) struct TtlThread {
    state: Arc<Mutex<Option<(Embedded, TtlTimer)>>>,
    cancel: CancelToken,
}

impl TtlThread {
    pub fn start(store: Embedded) -> Result<TtlThread> {
        let stored = fs::read_to_string(store.database().root().join(CLOCK_FILE)).unwrap_or_default();
        let timer = TtlTimer { last_round: Some(Instant::now()), ..TtlTimer::new(TtlOptions::default(), &stored) };
        let (state, cancel) = (Arc::new(Mutex::new(Some((store, timer)))), CancelToken::default());
        let thread = TtlThread { state: state.clone(), cancel: cancel.clone() };
        let run = move || loop {
            std::thread::sleep(TtlTimer::TICK);
            match &mut *state.lock() {
                Some((store, timer)) => tick(store, timer, &cancel),
                None => return,
            }
        };
        let spawned = std::thread::Builder::new().name("stoa-ttl".to_owned()).spawn(run);
        spawned.map(|_| thread).map_err(|error| Error::Invalid(format!("cannot start a thread: {error}")))
    }
}

impl Drop for TtlThread {
    fn drop(&mut self) {
        self.cancel.cancel();
        self.state.lock().take();
    }
}

fn tick(store: &Embedded, timer: &mut TtlTimer, cancel: &CancelToken) {
    // Overwriting in place works on a full disk, and one sector is written atomically.
    let save = |state: String| {
        let file = private_file().create(true).truncate(false).open(store.database().root().join(CLOCK_FILE));
        let _ = file.and_then(|mut file| file.write_all(format!("{state:127}\n").as_bytes()));
    };
    if timer.tick(store, &save, cancel) {
        store.database().resume_maintenance();
    }
}

impl Embedded {
    /// Replaces the default settings of expiry.
    pub fn configure_ttl(&self, options: TtlOptions) {
        let Some(thread) = &self.ttl else { return };
        if let Some((store, timer)) = &mut *thread.state.lock() {
            // Expiry counts toward the limits that were set since the start. Its own copy must not keep the thread alive.
            store.clone_from(self);
            (store.ttl, timer.options) = (None, options);
        }
    }

    /// Runs a round of expiry on this thread if a TTL is older than one interval. Call it after opening a directory that may be closed
    /// again before the timer's first round.
    pub fn expire_overdue(&self) {
        let Some(thread) = &self.ttl else { return };
        if let Some((store, timer)) = &mut *thread.state.lock() {
            let oldest = tables(store).iter().filter_map(|(_, def)| Some(def.ttl()?.since)).min();
            if oldest.is_some_and(|since| Duration::from_micros(wall_clock().abs_diff(since)) >= timer.options.interval) {
                timer.last_round = None;
                tick(store, timer, &thread.cancel);
            }
        }
    }

    /// A warning for each table whose expiry is paused.
    #[must_use]
    pub fn ttl_warnings(&self) -> Vec<String> {
        tables(self).iter().filter_map(|(home, def)| ttl_warning(home.database_name(), def)).collect()
    }
}
