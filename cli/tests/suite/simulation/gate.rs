//! Makes blocking commits deterministic.
//!
//! A commit waits for the other copies on its own thread, one at a time per copy. The simulation continues only while that thread is
//! parked or finished, so a seed always gives the same run.

use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::Replication;
use stoa_leaf::FedCopies;

use crate::faulty_disk::FaultyDisk;

/// What a master's commits wait for, as the leaf's own replication does.
#[derive(Default)]
pub struct Gate {
    state: Mutex<Waiting>,
    changed: Condvar,
}

#[derive(Default)]
struct Waiting {
    fed: FedCopies,
    /// Another copy is the master.
    over: bool,
    /// The record that a commit waits for.
    parked: Option<u64>,
    /// No commit runs.
    idle: bool,
    /// The machine stops when the next record is written, and not synced.
    stops: Option<Arc<FaultyDisk>>,
    /// What it finds when it is started again.
    stopped: Option<Arc<FaultyDisk>>,
}

impl Waiting {
    fn waits(&self) -> bool {
        self.parked.is_some_and(|lsn| !self.over && !self.fed.all_have(lsn))
    }
}

impl Gate {
    /// Changes what commits wait for; when this returns, what comes of that has come.
    pub fn change<T>(&self, change: impl FnOnce(&mut FedCopies) -> T) -> T {
        let mut state = self.state.lock();
        let changed = change(&mut state.fed);
        while !state.idle && !state.waits() {
            self.changed.notify_all();
            self.changed.wait(&mut state);
        }
        changed
    }

    pub fn begin(&self, stops: Option<Arc<FaultyDisk>>) {
        let mut state = self.state.lock();
        (state.idle, state.stops) = (false, stops);
    }

    pub fn finish(&self) {
        self.state.lock().idle = true;
        self.changed.notify_all();
    }

    pub fn end(&self) {
        self.state.lock().over = true;
        self.change(|_| ());
    }

    pub fn has_stopped(&self) -> bool {
        self.state.lock().stopped.is_some()
    }

    /// The machine has stopped: its disk when it starts again.
    pub fn stopped(&self) -> Option<Arc<FaultyDisk>> {
        self.state.lock().stopped.take()
    }

    pub fn is_idle(&self) -> bool {
        self.state.lock().idle
    }
}

impl Replication for Gate {
    fn written(&self, lsn: u64) {
        let mut state = self.state.lock();
        state.fed.written(lsn);
        if let Some(disk) = state.stops.take() {
            state.stopped = Some(disk.crash());
        }
    }

    fn wait(&self, lsn: u64) -> std::result::Result<(), String> {
        let mut state = self.state.lock();
        loop {
            if state.over {
                return Err("another copy is the master".into());
            }
            if state.fed.all_have(lsn) {
                state.parked = None;
                return Ok(());
            }
            state.parked = Some(lsn);
            self.changed.notify_all();
            self.changed.wait(&mut state);
        }
    }

    fn acknowledged(&self) -> u64 {
        self.state.lock().fed.acknowledged()
    }
}
