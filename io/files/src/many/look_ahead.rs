//! Opens the next remote Parquet files in the background. A scan of many small ones would otherwise wait for two requests per file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::thread::JoinHandle;

use parking_lot::Mutex;

use crate::{Cancel, Result, is_address, parquet};

/// The files that are opened before their turn. Their number starts at zero and grows with the scan, which a LIMIT may end.
const MAX_FILES: usize = 16;

/// The files of one scan, which are opened roughly in order.
#[derive(Default)]
pub(super) struct LookAhead(Mutex<State>);

#[derive(Default)]
struct State {
    /// No file from this one on was started.
    next: usize,
    started: BTreeMap<usize, JoinHandle<Result<parquet::File>>>,
}

impl LookAhead {
    pub fn open(&self, paths: &[PathBuf], file: usize, cancel: &Cancel) -> Result<parquet::File> {
        let mut state = self.0.lock();
        let (start, end) = (state.next.max(file + 1), paths.len().min(file + 1 + file.min(MAX_FILES)));
        state.next = start.max(end);
        for later in (start..end).filter(|later| is_address(&paths[*later])) {
            let (path, cancel) = (paths[later].clone(), cancel.clone());
            // Without a thread, the file is opened in its turn.
            let thread = std::thread::Builder::new().spawn(move || parquet::File::open(&path, &cancel));
            state.started.extend(thread.ok().map(|thread| (later, thread)));
        }
        let own = state.started.remove(&file);
        drop(state);
        own.and_then(|thread| thread.join().ok()).unwrap_or_else(|| parquet::File::open(&paths[file], cancel))
    }
}
