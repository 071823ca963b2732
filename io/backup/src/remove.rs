//! Removing backups, and the segments that no other one needs.
//!
//! A backup that is being made relies on segments that are there, and no removal may take them. A removal first writes a file to
//! `removing`, and then looks for backups that have begun; a backup first writes its file `begun`, and then looks for removals, and waits
//! for them. So one of the two sees the other, whatever nodes they run on. Both compare times of the place's own clock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path as Folder;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use stoa_columnstore::BackupContents;

use super::location::sync_folder;
use super::{BEGUN, Backup, CLUSTER, MANIFEST, Place, Result, now};

/// The folder with a file for every removal that is under way.
const REMOVING: &str = "removing";
/// How long such a file counts after it was written.
const LEASE: Duration = Duration::from_secs(600);
/// A backup that has not shown for this long that it is being made never will be whole.
const GIVEN_UP: Duration = Duration::from_secs(24 * 3600);
/// Objects that are removed before the lease is looked at.
const AT_ONCE: usize = 500;

/// What was removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Removed {
    /// Backups.
    pub backups: u64,
    /// Segment files.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The backup that is being made, if there is one: all segments stay.
    pub kept_for: Option<String>,
}

/// A removal that is under way.
struct Removal {
    path: Path,
    renewed: Instant,
}

fn micros(duration: Duration) -> i64 {
    duration.as_micros() as i64
}

impl Backup {
    /// Whether it may still be being made at a time of the place's clock.
    fn is_being_made(&self, now: i64) -> bool {
        !self.is_whole() && self.has(BEGUN) && now - self.changed < micros(GIVEN_UP)
    }
}

impl Place<'_> {
    /// When an object was written, by the clock of the place: microseconds.
    fn time(&self, path: &Path) -> Result<i64> {
        Ok(self.run(self.store.head(path))?.last_modified.timestamp_micros())
    }

    /// Waits for removals that may not have seen this object.
    pub(super) fn wait_for_removals(&self, own: &Path) -> Result<()> {
        let (began, mut written) = (Instant::now(), None);
        loop {
            let removals = self.list(REMOVING)?;
            if removals.is_empty() {
                return Ok(());
            }
            let since = match written {
                Some(time) => time,
                None => self.time(own)?,
            };
            written = Some(since);
            let oldest = since + micros(began.elapsed()) - micros(LEASE);
            if removals.iter().all(|removal| removal.last_modified.timestamp_micros() < oldest) {
                return Ok(());
            }
            self.run(async {
                tokio::time::sleep(Duration::from_millis(200)).await;
                Ok(())
            })?;
        }
    }

    /// Removes backups by their names, those that were given up, and the segments that no other one needs. One that is being made, or
    /// seems to be, is only removed by `force`.
    ///
    /// # Errors
    /// If there is none of a name, or one of the others cannot be read: then all segments stay. [`super::Error::Cancelled`].
    pub fn remove(&self, names: &BTreeSet<String>, force: bool) -> Result<Removed> {
        let path = self.path(&[REMOVING, &now().to_string()]);
        self.put(&path, b"")?;
        let mut removal = Removal { path, renewed: Instant::now() };
        let removed = self.remove_within(&mut removal, names, force);
        // One that stays counts for as long as its lease.
        let _ = self.run(self.store.delete(&removal.path));
        removed
    }

    fn remove_within(&self, removal: &mut Removal, names: &BTreeSet<String>, force: bool) -> Result<Removed> {
        let (time, all) = (self.time(&removal.path)?, self.backups()?);
        if let Some(unknown) = names.iter().find(|name| !all.iter().any(|backup| backup.name == **name)) {
            return Err(self.failed(format!("backup {unknown} does not exist")));
        }
        let (gone, rest): (Vec<Backup>, Vec<Backup>) =
            all.into_iter().partition(|backup| names.contains(&backup.name) || !backup.is_whole() && !backup.is_being_made(time));
        if let Some(backup) = gone.iter().find(|backup| !force && backup.is_being_made(time)) {
            let what = "is in progress, or was interrupted less than a day ago";
            return Err(self.failed(format!("backup {} {what}: use FORCE to remove it anyway", backup.name)));
        }
        for backup in &gone {
            self.remove_backup(removal, backup)?;
        }
        let mut removed = Removed { backups: gone.len() as u64, ..Removed::default() };
        removed.kept_for = rest.iter().find(|backup| !backup.is_whole()).map(|backup| backup.name.clone());
        if removed.kept_for.is_none() {
            let mut segments: BTreeMap<String, u64> = self.segments()?.into_iter().map(|(name, s)| (name, s.length)).collect();
            for backup in &rest {
                self.renew(removal)?;
                self.strike_needed(backup, &mut segments)?;
            }
            (removed.files, removed.bytes) = (segments.len() as u64, segments.values().sum());
            self.delete(removal, &segments.keys().map(|name| self.path(&["segments", name])).collect::<Vec<_>>())?;
        }
        Ok(removed)
    }

    /// Strikes the segments that a backup needs from a list.
    fn strike_needed(&self, backup: &Backup, segments: &mut BTreeMap<String, u64>) -> Result<()> {
        for file in backup.files.keys().filter(|file| ![BEGUN, CLUSTER].contains(&file.as_str())) {
            let manifest = self.read(&backup.name, file)?.unwrap_or_default();
            let contents = BackupContents::read(&manifest, Folder::new(""));
            let contents = contents.map_err(|error| self.in_place(error, (&backup.name, file)))?;
            for segment in contents.segments {
                segments.remove(&segment.name());
            }
        }
        Ok(())
    }

    /// Removes the files of a backup: what makes it whole goes first, and for good.
    fn remove_backup(&self, removal: &mut Removal, backup: &Backup) -> Result<()> {
        let path = |file: &String| self.path(&["backups", &backup.name, file]);
        let (first, others): (Vec<&String>, Vec<&String>) =
            backup.files.keys().partition(|file| [CLUSTER, MANIFEST].contains(&file.as_str()));
        for files in [first, others] {
            self.delete(removal, &files.into_iter().map(path).collect::<Vec<_>>())?;
            if let Some(folder) = &self.folder {
                let backups = folder.join("backups");
                for folder in [backups.join(&backup.name), backups].iter().filter(|folder| folder.exists()) {
                    sync_folder(folder).map_err(|e| self.failed(e))?;
                }
            }
        }
        Ok(())
    }

    fn delete(&self, removal: &mut Removal, paths: &[Path]) -> Result<()> {
        for some in paths.chunks(AT_ONCE) {
            self.renew(removal)?;
            let some: Vec<_> = some.iter().cloned().map(Ok).collect();
            let some = futures_util::stream::iter(some).boxed();
            // Another removal may take the same.
            let gone = |result: object_store::Result<Path>| async move {
                match result {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                    Err(e) => Err(e),
                }
            };
            self.run(self.store.delete_stream(some).then(gone).try_collect::<()>())?;
        }
        Ok(())
    }

    /// Goes on with a removal: backups wait for it as long as its file is young.
    fn renew(&self, removal: &mut Removal) -> Result<()> {
        if removal.renewed.elapsed() > LEASE / 2 {
            return Err(self.failed("the removal timed out and new backups may have started: run it again"));
        }
        if removal.renewed.elapsed() > LEASE / 20 {
            let renewed = Instant::now();
            self.put(&removal.path, b"")?;
            removal.renewed = renewed;
        }
        Ok(())
    }
}
