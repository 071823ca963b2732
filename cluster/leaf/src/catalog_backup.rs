//! The backup of the catalog that each leaf has. The leader sends it; RECOVER reads it when every coordinator is lost.
//!
//! `DIR/catalog` is readable only by its owner. From feature level 1 on it is a log: a whole catalog, then deltas. A torn or damaged record
//! ends it. Each checksum covers the version and the data.
//!
//! ```text
//! level 0    u64 version, data, u64 checksum
//! level 1    "STOACAT1", then for each record: u64 length of the rest, u64 version, data, u64 checksum
//! ```

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::checksum;
use stoa_columnstore::internal::replace_file;
use stoa_rpc::leaf::{CatalogReply, CatalogUpdate};
use stoa_rpc::{Failure, FailureKind, Result};

/// Its name in the leaf's folder.
const FILE: &str = "catalog";
const MAGIC: &[u8] = b"STOACAT1";
/// Deltas may take this much more than the catalog before them. Full copies thus cost a constant amount per change.
const SLACK: u64 = 256 << 10;

/// The file, and the version in it.
pub(crate) struct CatalogBackup {
    path: PathBuf,
    fsync: bool,
    state: Mutex<State>,
    /// Locked while the file is written. `None`: it takes no deltas.
    log: Mutex<Option<Log>>,
}

struct Log {
    /// The bytes up to the end of the last valid record.
    length: u64,
    max_length: u64,
}

impl Log {
    /// A log that has only its first record.
    fn new(length: usize) -> Log {
        Log { length: length as u64, max_length: 2 * length as u64 + SLACK }
    }
}

#[derive(Default)]
struct Contents {
    version: u64,
    /// The data of all records.
    data: Vec<u8>,
    log: Option<Log>,
}

#[derive(Default)]
struct State {
    /// 0: nothing is kept.
    version: u64,
    writing: bool,
}

impl CatalogBackup {
    /// What an earlier process kept in a folder. A file that is damaged counts as none.
    pub fn open(folder: &Path, fsync: bool) -> Arc<CatalogBackup> {
        let path = folder.join(FILE);
        let Contents { version, log, .. } = read(&path).unwrap_or_default();
        Arc::new(CatalogBackup { path, fsync, state: Mutex::new(State { version, writing: false }), log: Mutex::new(log) })
    }

    /// The version of the catalog that is kept; 0: none.
    pub fn version(&self) -> u64 {
        self.state.lock().version
    }

    /// The catalog that is kept; empty: none.
    pub fn catalog(&self) -> Vec<u8> {
        read(&self.path).unwrap_or_default().data
    }

    /// Stores an update durably. `cluster` is the leaf's cluster ID, and `ordered` the catalog version of its orders.
    pub fn store(&self, update: &CatalogUpdate, cluster: u64, ordered: u64) -> Result<CatalogReply> {
        let mut log = self.log.lock();
        let version = self.version();
        // A version can go back after RECOVER, but only to one that the leaf takes orders from.
        if update.cluster != cluster || (update.version < version && !(1..=update.version).contains(&ordered)) {
            return Err(Failure::new(FailureKind::Retryable, "the catalog is outdated or belongs to another cluster"));
        }
        let sealed = seal(update.version, &update.data);
        let record = [&(sealed.len() as u64).to_le_bytes()[..], &sealed].concat();
        match (update.base, &mut *log) {
            (None, log) => {
                *log = None;
                self.replace(&[MAGIC, &record].concat()).map_err(|error| {
                    tracing::warn!(path = %self.path.display(), %error, "cannot save the catalog copy");
                    crate::partition::io(&self.path, &error)
                })?;
                *log = Some(Log::new(MAGIC.len() + record.len()));
            }
            (Some(_), Some(_)) if update.version == version => {}
            (Some(base), Some(log)) if base == version && self.append(log, &record).unwrap_or(false) => {
                log.length += record.len() as u64;
            }
            _ => return Ok(CatalogReply::NeedsFull),
        }
        self.state.lock().version = update.version;
        Ok(CatalogReply::Stored)
    }

    /// Returns `false` if the log is full, or does not end with its last valid record.
    fn append(&self, log: &Log, record: &[u8]) -> io::Result<bool> {
        let mut file = OpenOptions::new().append(true).open(&self.path)?;
        if log.length + record.len() as u64 > log.max_length || file.metadata()?.len() != log.length {
            return Ok(false);
        }
        file.write_all(record)?;
        if self.fsync {
            file.sync_data()?;
        }
        Ok(true)
    }

    /// Writes the catalog of a heartbeat in the background, unless one is being written. The leader repeats it until the leaf reports it.
    pub fn keep(self: &Arc<Self>, version: u64, catalog: Vec<u8>) {
        {
            let mut state = self.state.lock();
            if state.writing || state.version == version {
                return;
            }
            state.writing = true;
        }
        let kept = Arc::clone(self);
        let write = move || {
            let mut log = kept.log.lock();
            *log = None;
            let written = kept.write(version, &catalog);
            let mut state = kept.state.lock();
            state.writing = false;
            match written {
                Ok(()) => state.version = version,
                Err(error) => tracing::warn!(path = %kept.path.display(), %error, "cannot save the catalog copy"),
            }
        };
        if std::thread::Builder::new().name("stoa-keep".into()).spawn(write).is_err() {
            self.state.lock().writing = false;
        }
    }

    fn write(&self, version: u64, catalog: &[u8]) -> io::Result<()> {
        self.replace(&seal(version, catalog))
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        replace_file(&self.path, bytes, self.fsync)
    }
}

/// The catalog that the leaf in a folder keeps, as the coordinator wrote it and followed by its deltas, if there is one.
#[must_use]
pub fn kept_catalog(folder: &Path) -> Option<Vec<u8>> {
    read(&folder.join(FILE)).map(|contents| contents.data)
}

fn read(path: &Path) -> Option<Contents> {
    let bytes = fs::read(path).ok()?;
    let Some(mut rest) = bytes.strip_prefix(MAGIC) else {
        return unseal(&bytes).map(|(version, data)| Contents { version, data: data.to_vec(), log: None });
    };
    let mut contents = Contents::default();
    while let Some((length, after)) = rest.split_first_chunk::<8>()
        && let Some((record, after)) = after.split_at_checked(u64::from_le_bytes(*length) as usize)
        && let Some((version, data)) = unseal(record)
    {
        (contents.version, rest) = (version, after);
        contents.data.extend(data);
        let length = bytes.len() - rest.len();
        contents.log.get_or_insert_with(|| Log::new(length)).length = length as u64;
    }
    contents.log.is_some().then_some(contents)
}

fn seal(version: u64, data: &[u8]) -> Vec<u8> {
    let mut bytes = [&version.to_le_bytes()[..], data].concat();
    bytes.extend(checksum(&bytes).to_le_bytes());
    bytes
}

fn unseal(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (body, sum) = bytes.split_last_chunk::<8>()?;
    let (version, catalog) = body.split_first_chunk::<8>()?;
    (checksum(body) == u64::from_le_bytes(*sum)).then(|| (u64::from_le_bytes(*version), catalog))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits until a version is kept.
    fn wait(kept: &CatalogBackup, version: u64) {
        stoa_testing::wait_until("the version is stored", || kept.version() == version);
    }

    #[test]
    fn the_last_catalog_is_there_after_a_start() {
        let folder = tempfile::tempdir().unwrap();
        let kept = CatalogBackup::open(folder.path(), false);
        assert_eq!((kept.version(), kept.catalog()), (0, vec![]));
        kept.keep(7, b"seven".to_vec());
        wait(&kept, 7);
        kept.keep(8, b"eight".to_vec());
        wait(&kept, 8);
        let again = CatalogBackup::open(folder.path(), false);
        assert_eq!((again.version(), again.catalog()), (8, b"eight".to_vec()));
    }

    #[test]
    fn a_damaged_file_counts_as_none() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("catalog");
        let kept = CatalogBackup::open(folder.path(), false);
        kept.write(3, b"three").unwrap();
        let whole = fs::read(&path).unwrap();
        for damaged in [&whole[..whole.len() - 1], &whole[..3], &[]] {
            fs::write(&path, damaged).unwrap();
            assert_eq!(CatalogBackup::open(folder.path(), false).version(), 0);
        }
        let mut flipped = whole.clone();
        flipped[9] ^= 1;
        fs::write(&path, flipped).unwrap();
        assert_eq!(CatalogBackup::open(folder.path(), false).catalog(), b"");
    }

    fn update(base: Option<u64>, version: u64, data: &[u8]) -> CatalogUpdate {
        CatalogUpdate { cluster: 1, base, version, data: data.into() }
    }

    #[test]
    fn deltas_need_their_base_and_room() {
        let folder = tempfile::tempdir().unwrap();
        let open = || CatalogBackup::open(folder.path(), false);
        let stores =
            |base, version, data: &[u8]| open().store(&update(base, version, data), 1, version).unwrap() == CatalogReply::Stored;
        open().write(1, b"level 0").unwrap();
        assert!(!stores(Some(1), 2, b"x"));
        assert!(stores(None, 2, b"a") && stores(Some(2), 4, b"b") && stores(Some(2), 4, b"repeated"));
        assert!(!stores(Some(3), 5, b"x") && !stores(Some(4), 5, &vec![0; 2 * SLACK as usize]));
        assert!(open().store(&update(None, 3, b"former leader"), 1, 4).is_err());
        assert!(open().store(&update(None, 9, b"other cluster"), 2, 4).is_err());
        assert_eq!((open().version(), open().catalog()), (4, b"ab".to_vec()));
    }

    #[test]
    fn a_torn_delta_leaves_the_version_before_it() {
        let folder = tempfile::tempdir().unwrap();
        let (open, path) = (|| CatalogBackup::open(folder.path(), false), folder.path().join(FILE));
        let [first, whole] = [update(None, 1, b"a"), update(Some(1), 2, b"b")].map(|update| {
            open().store(&update, 1, 1).unwrap();
            fs::read(&path).unwrap()
        });
        for length in first.len() + 1..whole.len() {
            fs::write(&path, &whole[..length]).unwrap();
            assert_eq!((open().version(), open().catalog()), (1, b"a".to_vec()));
            assert_eq!(open().store(&update(Some(1), 2, b"b"), 1, 2).unwrap(), CatalogReply::NeedsFull);
        }
    }

    #[cfg(unix)]
    #[test]
    fn only_its_owner_may_read_it() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        CatalogBackup::open(folder.path(), false).write(1, b"one").unwrap();
        assert_eq!(fs::metadata(folder.path().join("catalog")).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
