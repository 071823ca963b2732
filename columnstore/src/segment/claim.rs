//! Ownership of the paths of new segments.
//!
//! A new master may reuse the ID of a segment that its predecessor never logged. Receiving that file revokes the predecessor's claim,
//! so its unfinished writes can no longer create, replace, delete or commit the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use super::Segment;
use super::stored::StoredSegment;
use crate::{Error, Result};

/// The claims of a data directory.
#[derive(Clone, Default)]
pub(crate) struct Claims(Arc<Mutex<BTreeMap<PathBuf, Weak<RwLock<bool>>>>>);

/// The right to change the file at a path.
pub(crate) struct Claim {
    pub(crate) path: PathBuf,
    is_revoked: Arc<RwLock<bool>>,
    claims: Claims,
}

impl Claims {
    /// The caller holds the commit lock of a master.
    pub(crate) fn claim(&self, path: PathBuf) -> Claim {
        let is_revoked = Arc::new(RwLock::new(false));
        self.0.lock().insert(path.clone(), Arc::downgrade(&is_revoked));
        Claim { path, is_revoked, claims: self.clone() }
    }

    /// Takes a path from its owner, if it has one. Fails with a retryable error while the owner changes the file.
    pub(crate) fn revoke(&self, path: &Path) -> Result<()> {
        let Some(is_revoked) = self.0.lock().get(path).and_then(Weak::upgrade) else { return Ok(()) };
        let busy = || Error::Unreadable(format!("{} is still being written", path.display()));
        *is_revoked.try_write().ok_or_else(busy)? = true;
        Ok(())
    }
}

impl Claim {
    /// Prevents revocation while the guard lives. Fails if the claim is already revoked.
    pub(crate) fn hold(&self) -> Result<RwLockReadGuard<'_, bool>> {
        let is_revoked = self.is_revoked.read();
        if *is_revoked { Err(Error::NotMaster("the master changed during the write".into())) } else { Ok(is_revoked) }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut claims = self.claims.0.lock();
        if claims.get(&self.path).is_some_and(|owner| owner.ptr_eq(&Arc::downgrade(&self.is_revoked))) {
            claims.remove(&self.path);
        }
    }
}

impl StoredSegment {
    /// As [`Claim::hold`]. Segments that come from a log or manifest need no claim.
    pub(crate) fn hold_path(&self) -> Result<Option<RwLockReadGuard<'_, bool>>> {
        self.claim.get().map(Claim::hold).transpose()
    }
}

impl Segment {
    /// Makes a new segment the owner of its file, which is deleted on drop unless it is committed.
    pub(crate) fn own_file(&self, claim: Claim) {
        self.stored.claim.get_or_init(|| claim);
        self.stored.is_new.store(true, Ordering::Relaxed);
        self.set_delete_on_drop(true);
    }
}
