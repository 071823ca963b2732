//! Removing backups, and the objects that no backup or archive needs.
//!
//! A backup that is being made relies on segments that are there, and no removal may take them. A removal first writes a file to
//! `removing`, and then looks for backups that have begun; a backup first writes its file `begun`, and then looks for removals, and waits
//! for them. So one of the two sees the other, whatever nodes they run on. Both compare times of the place's own clock.
//!
//! An archive must go on when a removal has died, so it waits only for those whose file lists a segment that it relies on. A removal writes
//! that list before it deletes a segment, and then looks at the archives again. An empty file, as earlier releases write it, stands for all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path as Folder;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use stoa_columnstore::BackupContents;

use super::location::sync_folder;
use super::objects::{SMALL_AT_ONCE, if_found};
use super::{BEGUN, Backup, CLUSTER, MANIFEST, Place, Result, archive, now};

/// The folder with a file for every removal that is under way.
const REMOVING: &str = "removing";
/// How long such a file counts after it was written.
const LEASE: Duration = Duration::from_secs(600);
const RENEWAL: Duration = Duration::from_secs(15);
/// A backup that has not shown for this long that it is being made never will be whole.
pub(crate) const GIVEN_UP: Duration = Duration::from_secs(24 * 3600);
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
    /// Of its file: the segments that it may delete.
    content: Vec<u8>,
    renewed: Instant,
}

pub(crate) fn micros(duration: Duration) -> i64 {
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
        Ok(self.run(self.client.store.head(path))?.last_modified.timestamp_micros())
    }

    /// Waits for removals that may not have seen this object, and for whose file `matters` holds.
    pub(super) fn wait_for_removals(&self, own: &Path, matters: &dyn Fn(&Path) -> Result<bool>) -> Result<()> {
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
            let live = removals.iter().filter(|removal| removal.last_modified.timestamp_micros() >= oldest);
            if live.map(|removal| matters(&removal.location)).find(|found| !matches!(found, Ok(false))).transpose()?.is_none() {
                return Ok(());
            }
            self.pause()?;
        }
    }

    /// Whether the removal with this file may delete a segment for which `is_needed` holds.
    pub(super) fn may_remove(&self, removal: &Path, is_needed: impl Fn(&str) -> bool) -> Result<bool> {
        let lists_one = |content: Vec<u8>| {
            archive::decode::<Vec<String>>(self, removal, &content).ok().is_none_or(|all| all.iter().any(|name| is_needed(name)))
        };
        Ok(self.get(removal)?.is_some_and(lists_one))
    }

    /// Removes backups by their names, those that were given up, and the segments that no other one needs. One that is being made, or
    /// seems to be, is only removed by `force`.
    ///
    /// # Errors
    /// If there is none of a name, or one of the others cannot be read: then all segments stay. [`super::Error::Cancelled`].
    pub fn remove(&self, names: &BTreeSet<String>, force: bool) -> Result<Removed> {
        let path = self.path(&[REMOVING, &format!("{}-{:08x}", now(), archive::random() as u32)]);
        let mut removal = Removal { path, content: archive::encode(self, &Vec::<String>::new())?, renewed: Instant::now() };
        self.put(&removal.path, &removal.content)?;
        let removed = self.remove_within(&mut removal, names, force);
        // One that stays counts for as long as its lease.
        let _ = self.run(self.client.store.delete(&removal.path));
        removed
    }

    /// Waits for earlier removals that are still running, and returns the time. Otherwise one could delete a segment that was uploaded
    /// again after the other had deleted it.
    fn wait_for_turn(&self, removal: &mut Removal) -> Result<i64> {
        loop {
            let time = self.time(&removal.path)? + micros(removal.renewed.elapsed());
            let is_running = |other: &ObjectMeta| time - other.last_modified.timestamp_micros() < micros(2 * RENEWAL);
            if !self.list(REMOVING)?.iter().any(|other| other.location < removal.path && is_running(other)) {
                return Ok(time);
            }
            self.pause()?;
            self.renew(removal)?;
        }
    }

    fn pause(&self) -> Result<()> {
        self.run(async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            Ok(())
        })
    }

    fn remove_within(&self, removal: &mut Removal, names: &BTreeSet<String>, force: bool) -> Result<Removed> {
        let (time, all) = (self.wait_for_turn(removal)?, self.backups()?);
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
            // Listed before the roots are read: an archive announces a segment before it uploads it.
            let mut segments: BTreeMap<String, u64> = self.segments()?.into_iter().map(|(name, s)| (name, s.length)).collect();
            for backup in &rest {
                self.renew(removal)?;
                self.strike_needed(backup, &mut segments)?;
            }
            let mut garbage = archive::roots::garbage(self, time, &mut segments, &mut || self.renew(removal))?;
            if !segments.is_empty() {
                removal.content = archive::encode(self, &Vec::from_iter(segments.keys()))?;
                self.write_removal(removal)?;
                garbage = archive::roots::garbage(self, time, &mut segments, &mut || self.renew(removal))?;
            }
            let has_died = |other: &ObjectMeta| time - other.last_modified.timestamp_micros() > micros(LEASE);
            garbage.extend(self.list(REMOVING)?.into_iter().filter(has_died).map(|other| other.location));
            (removed.files, removed.bytes) = (segments.len() as u64, segments.values().sum());
            garbage.extend(segments.keys().map(|name| self.path(&["segments", name])));
            self.delete(removal, &garbage)?;
        }
        Ok(removed)
    }

    /// Strikes the segments that a backup needs from a list.
    fn strike_needed(&self, backup: &Backup, segments: &mut BTreeMap<String, u64>) -> Result<()> {
        for file in backup.files.keys().filter(|file| ![BEGUN, CLUSTER].contains(&file.as_str())) {
            // Another removal has dropped the backup.
            let Some(manifest) = self.read(&backup.name, file)? else { continue };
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
            if let Some(folder) = &self.client.folder {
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
            self.delete_all(some)?;
        }
        Ok(())
    }

    /// Deletes objects, unless another removal has.
    pub(crate) fn delete_all(&self, paths: &[Path]) -> Result<()> {
        let all = futures_util::stream::iter(paths).map(async |path| if_found(self.client.store.delete(path).await).map(drop));
        self.run(all.buffer_unordered(SMALL_AT_ONCE).try_collect())
    }

    /// Goes on with a removal: backups wait for it as long as its file is young.
    fn renew(&self, removal: &mut Removal) -> Result<()> {
        if removal.renewed.elapsed() > RENEWAL { self.write_removal(removal) } else { Ok(()) }
    }

    fn write_removal(&self, removal: &mut Removal) -> Result<()> {
        if removal.renewed.elapsed() > LEASE / 2 {
            return Err(self.failed("the removal timed out and new backups may have started: run it again"));
        }
        let renewed = Instant::now();
        self.put(&removal.path, &removal.content)?;
        removal.renewed = renewed;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_a_removal_lists_the_segments_that_it_deletes() {
        let folder = tempfile::tempdir().unwrap();
        let place = Place::open(folder.path().to_str().unwrap(), true, &|| false).unwrap();
        let (path, dead) = (place.path(&[REMOVING, "2"]), place.path(&[REMOVING, "1"]));
        place.put_all(vec![(path.clone(), vec![]), (dead.clone(), vec![])]).unwrap();
        let file = std::fs::File::open(folder.path().join("removing/1")).unwrap();
        file.set_modified(std::time::SystemTime::now() - 2 * LEASE).unwrap();
        let may_remove = |needed: &str| place.may_remove(&path, |name| name == needed).unwrap();
        assert!(may_remove("other"));

        place.put(&place.path(&["segments", "1-2-3.segment"]), b"123").unwrap();
        let mut removal = Removal { path: path.clone(), content: vec![], renewed: Instant::now() };
        assert_eq!(place.remove_within(&mut removal, &BTreeSet::new(), false).unwrap().files, 1);
        assert_eq!((may_remove("1-2-3.segment"), may_remove("other"), place.exists(&dead).unwrap()), (true, false, false));
    }
}
