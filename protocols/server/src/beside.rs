//! How several programs use one data directory: the one that has it open serves the others. They find its address and secret in a file
//! that only its owner can read.

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use stoa_columnstore::Error as StorageError;
use stoa_engine::{Error, Store};
use stoa_error::FailureKind;
use stoa_rpc::session::random_number;
use stoa_rpc::{Failure, Io, Limits, Listener, Result, Security, serve_coordinator};

use crate::Local;

/// The name of the file, in the data directory.
const FILE: &str = "server.json";

/// Where Stoa's own programs reach the server of a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beside {
    /// HOST:PORT.
    pub address: String,
    /// The secret of the port.
    pub secret: String,
}

/// The file, there until this is dropped.
struct Announced(PathBuf);

/// A port of this machine through which other programs use a data directory that is open here.
pub struct Sharing {
    listener: Listener,
    announced: Option<Announced>,
}

impl Sharing {
    /// Serves the tables of a store, which are in `directory`.
    ///
    /// # Errors
    /// If there is no port, or the file cannot be written.
    pub fn start(io: &Io, store: Arc<dyn Store>, directory: &Path) -> Result<Sharing> {
        let (secret, local) = (Beside::secret(), Arc::new(Local(store)));
        let listener = serve_coordinator(io, "127.0.0.1:0", &Security::new(secret.clone()), Limits::default(), local)?;
        let announced = Beside { address: listener.address().to_string(), secret }.announce(directory)?;
        Ok(Sharing { listener, announced: Some(announced) })
    }

    /// How many statements of other programs run.
    #[must_use]
    pub fn calls(&self) -> usize {
        self.listener.calls()
    }

    /// Takes no more connections.
    pub fn close(&mut self) {
        self.announced = None;
        self.listener.close();
    }

    /// Takes no more connections, and waits until the statements of others have ended, for a time.
    pub fn end(mut self, longest: Duration) {
        self.close();
        let began = Instant::now();
        while self.calls() > 0 && began.elapsed() < longest {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Beside {
    /// A secret for a server that begins.
    fn secret() -> String {
        (0..4).map(|_| format!("{:016x}", random_number())).collect()
    }

    /// Writes the file.
    ///
    /// # Errors
    /// If it cannot be written.
    fn announce(&self, directory: &Path) -> Result<Announced> {
        let path = directory.join(FILE);
        let failed = |error: std::io::Error| Failure::new(FailureKind::Fatal, format!("{}: {error}", path.display()));
        let text = serde_json::to_vec(self).map_err(|error| failed(error.into()))?;
        // One that is left over may have other rights.
        let _ = fs::remove_file(&path);
        let file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(&text)).map_err(failed)?;
        Ok(Announced(path))
    }

    /// The server of a data directory that could not be opened, if it is in use by one.
    #[must_use]
    pub fn find(directory: &Path, error: &Error) -> Option<Beside> {
        let Error::Storage(StorageError::Locked { .. }) = error else { return None };
        serde_json::from_slice(&fs::read(directory.join(FILE)).ok()?).ok()
    }
}

impl Drop for Announced {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
