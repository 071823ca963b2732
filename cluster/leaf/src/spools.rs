//! Which databases are archived. All their copies spool from the moment they are opened, because any may become a master.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_backup::internal::Followed;
use stoa_columnstore::Database;
use stoa_columnstore::internal::{ArchivedLog, replace_file};
use stoa_rpc::Result;

use crate::partition::io;

/// See the module.
pub(crate) struct Spools {
    file: PathBuf,
    fsync: bool,
    followed: Mutex<Followed>,
}

impl Spools {
    /// A lost file costs a gap in the archives.
    pub fn open(directory: &Path, fsync: bool) -> Spools {
        let file = directory.join("archives.json");
        let stored: Followed =
            std::fs::read(&file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        // RECOVER may have set the catalog back.
        Spools { file, fsync, followed: Mutex::new(Followed { version: 0, ..stored }) }
    }

    /// The location of a database's archive.
    pub fn location(&self, database: &str) -> Option<String> {
        self.followed.lock().locations.get(database).cloned()
    }

    /// Turns the spool of a copy on or off.
    pub fn apply(&self, database: &str, copy: &Arc<Database>) {
        let log = ArchivedLog(copy.clone());
        if self.location(database).is_none() {
            log.end();
        } else if let Err(error) = log.begin() {
            tracing::warn!(database, %error, "cannot create the archive's spool");
        }
    }

    /// Takes the leader's list, unless a newer one is known.
    pub fn follow(&self, next: Followed) -> Result<()> {
        self.change(|followed| *followed = if next.version >= followed.version { next } else { followed.clone() })
    }

    /// Lets the database that a split attempt builds spool like its parent.
    pub fn inherit(&self, parent: &str, child: &str, attempt: u64) -> Result<()> {
        self.change(|followed| {
            followed.locations.extend(followed.locations.get(parent).cloned().map(|location| (child.to_owned(), location)));
            followed.version = followed.version.max(attempt);
        })
    }

    fn change(&self, change: impl FnOnce(&mut Followed)) -> Result<()> {
        let mut followed = self.followed.lock();
        let mut next = followed.clone();
        change(&mut next);
        if next.locations != followed.locations {
            let write = || replace_file(&self.file, &serde_json::to_vec(&next)?, self.fsync);
            write().map_err(|error| io(&self.file, &error))?;
        }
        *followed = next;
        Ok(())
    }
}
