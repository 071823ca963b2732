//! OPTIMIZE TABLE. A merge cannot be interrupted, but it changes no rows, so a statement that times out leaves it running.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_exec::scheduler::Task;
use stoa_exec::{CancelToken, Error};
use stoa_sql::Optimize;

use crate::statements::Queries;
use crate::{Result, Store};

const POLL: Duration = Duration::from_millis(10);

/// Held by the merge that may outlive its statement, so that abandoned ones do not pile up.
static DETACHED: Mutex<()> = Mutex::new(());

pub(crate) fn run(queries: &Queries, table: &str, how: Optimize, cancel: &CancelToken) -> Result<String> {
    let name = queries.names().described(table)?.name.clone();
    if cancel.time_left().is_none() || matches!(how, Optimize::Flush) {
        queries.store().optimize(&name, how)?;
    } else {
        run_detached(queries.cx().store.clone(), name.clone(), how, cancel)?;
    }
    queries.store().update_view_states(&name, cancel)?;
    Ok(format!("table {table} optimized"))
}

fn run_detached(store: Arc<dyn Store>, table: String, how: Optimize, cancel: &CancelToken) -> Result<()> {
    let ((sender, receiver), task) = (channel(), Task::current());
    let merge = move || {
        let _scope = task.enter();
        // Sending fails once the statement has ended.
        while sender.send(None).is_ok() {
            if let Some(_turn) = DETACHED.try_lock_for(POLL) {
                let done = store.optimize(&table, how);
                // The caller may close the data directory as soon as it has the result.
                drop(store);
                let _ = sender.send(Some(done));
                return;
            }
        }
    };
    let spawned = std::thread::Builder::new().name("stoa-optimize".to_owned()).spawn(merge);
    spawned.map_err(|error| Error::Overloaded(format!("cannot start a thread for OPTIMIZE TABLE ({error})")))?;
    loop {
        match receiver.recv_timeout(POLL) {
            Ok(Some(done)) => return done,
            Ok(None) | Err(RecvTimeoutError::Timeout) => cancel.check()?,
            Err(RecvTimeoutError::Disconnected) => return Err(Error::Internal("OPTIMIZE TABLE panicked".into()).into()),
        }
    }
}
