//! A full copy for a replica that cannot replay its master's log. It shares the segments that the replica has already.
//!
//! Either it has no space, or an update in the log needs rows of a damaged file that the master no longer has.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use super::{CopyReceiver, SegmentFile};
use crate::disk::reserve::{Purpose, Reserve};
use crate::error::io_error;
use crate::segment::{FileFingerprint, check_fingerprint};
use crate::{Database, Result};

/// The difference between a replica and the state of its master.
pub struct Resync {
    /// The names of the segment files that both have.
    pub shared: Vec<String>,
    /// Bytes to be written.
    needed: u64,
    /// Bytes that only the old copy uses.
    obsolete: u64,
    reserve: Arc<Reserve>,
}

impl Resync {
    /// Compares a replica with the master's files. `manifest_bytes` of the master replace the replica's `other_bytes` outside segments.
    /// `None` unless the disk is short of space, or the master cannot repair a damaged file.
    #[must_use]
    pub fn plan<'a>(
        replica: &Database,
        files: impl Iterator<Item = (&'a str, FileFingerprint)>,
        manifest_bytes: u64,
        other_bytes: u64,
    ) -> Option<Resync> {
        let (reserve, own_files) = (replica.files.reserve().cloned()?, replica.copy_source().files());
        let mut missing: HashMap<&str, FileFingerprint> = files.collect();
        let is_lost = |own: &SegmentFile| own.segment.file().is_damaged() && !missing.contains_key(own.name.as_str());
        if !reserve.is_short() && !own_files.iter().any(is_lost) {
            return None;
        }
        let (mut shared, mut obsolete) = (Vec::new(), other_bytes);
        for own in own_files {
            let wanted = missing.get(own.name.as_str());
            if wanted.is_some_and(|content| check_fingerprint(&*replica.files.disk, &own.path, *content).is_ok()) {
                missing.remove(own.name.as_str());
                shared.push(own.name);
            } else {
                obsolete += own.length;
            }
        }
        let needed = missing.values().map(|content| content.length).fold(manifest_bytes, u64::saturating_add);
        Some(Resync { shared, needed, obsolete, reserve })
    }

    fn purpose(&self) -> Purpose {
        if self.needed < self.obsolete { Purpose::Reclaim } else { Purpose::Accepted }
    }

    /// Whether the new copy can be written now.
    #[must_use]
    pub fn fits(&self) -> bool {
        self.reserve.shortfall(self.purpose(), self.needed) == 0
    }

    /// Whether it can be written once the old copy is deleted.
    #[must_use]
    pub fn fits_alone(&self) -> bool {
        self.reserve.shortfall(self.purpose(), self.needed) <= self.obsolete
    }

    /// Begins the new copy at `root`, with hard links to the shared files in `old`.
    ///
    /// # Errors
    /// [`crate::Error::Io`].
    pub fn begin(&self, old: &Path, root: &Path, fsync: bool) -> Result<CopyReceiver> {
        let copy = CopyReceiver { purpose: self.purpose(), ..CopyReceiver::begin(root, fsync)? };
        let disk = &copy.files.disk;
        let folders: BTreeSet<_> =
            self.shared.iter().flat_map(|name| Path::new(name).ancestors().skip(1)).map(|folder| root.join(folder)).collect();
        let link = || -> std::io::Result<()> {
            folders.iter().try_for_each(|folder| disk.create_folder(folder))?;
            self.shared.iter().try_for_each(|name| disk.link(&old.join(name), &root.join(name)))?;
            folders.iter().filter(|_| fsync).try_for_each(|folder| disk.sync_folder(folder))
        };
        link().map_err(io_error(root)).inspect_err(|_| drop(disk.remove_folder(root)))?;
        Ok(copy)
    }
}
