//! Plans batches of files. A file is identified by its name, so the order of arrival does not matter.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use stoa_files::Cancel;
use stoa_ingest::internal::{FileSlice, Slice};
use stoa_ingest::source::{FileSource, FolderWatch, ListedFile};
use stoa_ingest::{FileVersion, Origin};

use super::{Batch, Limits, Mode};
use crate::pipelines::state::{ErrorRow, FileState, KnownFile, State};
use crate::{PipelineStatus, Result};

/// A file in a folder counts as complete once it has not been modified for this long.
const SETTLE: Duration = Duration::from_secs(2);
/// The same in the foreground, unless the file is seen to change.
const FOREGROUND_SETTLE: Duration = Duration::from_millis(250);
/// How long a foreground run waits for files that keep changing.
const FOREGROUND_WAIT: Duration = Duration::from_secs(10);
/// A listing is followed by a pause of this many times its duration, which bounds the cost of large folders.
const LISTING_PAUSE: u32 = 4;
/// The longest such pause.
const MAX_LISTING_PAUSE: Duration = Duration::from_secs(10);
/// The most names that a status lists.
const MAX_LISTED: usize = 100_000;

struct Pending {
    file: FileVersion,
    /// The file is ready if a listing that begins at this time or later shows the same version.
    ready_at: Instant,
}

/// The files of the last listing that need attention.
pub(crate) struct FileBacklog {
    mode: Mode,
    /// By name.
    pending: Vec<Pending>,
    /// Modified after they were loaded, and not reported yet.
    changed: Vec<KnownFile>,
    watch: FolderWatch,
    first_listing: Option<Instant>,
    /// When the last listing began.
    listed_at: Instant,
    /// The end of the pause after it.
    reuse_until: Instant,
}

impl FileBacklog {
    pub(super) fn new(mode: Mode) -> FileBacklog {
        let (now, watch) = (Instant::now(), FolderWatch::default());
        FileBacklog { mode, pending: vec![], changed: vec![], watch, first_listing: None, listed_at: now, reuse_until: now }
    }

    /// Makes the next poll list the source. Required whenever the state changes other than by [`FileBacklog::committed`].
    pub fn invalidate(&mut self) {
        self.reuse_until = self.listed_at;
    }

    pub(super) fn poll(&mut self, source: &FileSource, state: &State, cancel: &Cancel) -> Result<()> {
        let (began, clock) = (Instant::now(), SystemTime::now());
        if began < self.reuse_until && self.has_backlog() {
            return Ok(());
        }
        let listing = source.list(cancel)?;
        let was_unsettled = self.unsettled().next().is_some();
        self.listed_at = began;
        self.update(listing, state, (source.files_can_grow() && self.mode != Mode::Inspect).then_some(clock));
        if let Some(root) = source.root().filter(|_| self.mode == Mode::Background || was_unsettled || self.is_waiting()) {
            self.apply_events(root);
        }
        self.reuse_until = Instant::now() + (began.elapsed() * LISTING_PAUSE).min(MAX_LISTING_PAUSE);
        Ok(())
    }

    /// `clock` is the time of the listing if files must settle.
    fn update(&mut self, listing: Vec<ListedFile>, state: &State, clock: Option<SystemTime>) {
        let before = std::mem::take(&mut self.pending);
        let before: HashMap<&str, &Pending> = before.iter().map(|pending| (pending.file.name.as_str(), pending)).collect();
        let is_foreground = self.mode == Mode::Foreground;
        let (now, settle) = (Instant::now(), if is_foreground { FOREGROUND_SETTLE } else { SETTLE });
        self.changed.clear();
        for ListedFile { file, modified } in listing {
            if let Some(known) = state.files.get(&file.name) {
                if known.file == file || known.state == FileState::Changed {
                    continue;
                }
                // A file that was read without yielding a row can be read again without duplicates.
                if known.rows > 0 || known.batch == 0 {
                    self.changed.push(KnownFile { state: FileState::Changed, ..known.clone() });
                    continue;
                }
            }
            let age = clock.map(|clock| clock.duration_since(modified).unwrap_or_default());
            let ready_at = match (before.get(file.name.as_str()), age) {
                (None, _) if is_foreground && self.first_listing.is_some() => continue,
                (Some(seen), _) if seen.file == file => seen.ready_at,
                (Some(_), Some(_)) => now + SETTLE,
                (None, Some(age)) if age < settle => now + (settle - age),
                _ => self.listed_at,
            };
            self.pending.push(Pending { file, ready_at });
        }
        self.first_listing.get_or_insert(now);
    }

    fn apply_events(&mut self, root: &Path) {
        let listed_at = self.listed_at;
        let unsettled = self.pending.iter().filter(|pending| pending.ready_at > listed_at);
        let folders: HashSet<&Path> =
            unsettled.filter_map(|pending| Path::new(&pending.file.name).parent()).chain([root]).collect();
        let events = self.watch.poll(&folders);
        for pending in &mut self.pending {
            let path = Path::new(&pending.file.name);
            if events.open.contains(path) {
                pending.ready_at = Instant::now() + SETTLE;
            } else if events.renamed.contains(path) {
                pending.ready_at = listed_at;
            }
        }
    }

    fn ready(&self) -> impl Iterator<Item = &FileVersion> {
        let may_load = !self.is_waiting();
        self.pending.iter().filter(move |pending| may_load && pending.ready_at <= self.listed_at).map(|pending| &pending.file)
    }

    /// The files that may still be growing.
    pub fn unsettled(&self) -> impl Iterator<Item = &FileVersion> {
        self.pending.iter().filter(|pending| pending.ready_at > self.listed_at).map(|pending| &pending.file)
    }

    /// A foreground run lets all its files settle first, so that it loads them in name order.
    pub fn is_waiting(&self) -> bool {
        let has_time = self.first_listing.is_some_and(|first| self.listed_at < first + FOREGROUND_WAIT);
        self.mode == Mode::Foreground && has_time && self.unsettled().next().is_some()
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.ready().next().is_some()
    }

    pub(super) fn next_poll(&self, due: Instant) -> Instant {
        let settled = self.pending.iter().map(|pending| pending.ready_at).max().filter(|time| *time > self.listed_at);
        match settled {
            Some(settled) if self.mode == Mode::Foreground => settled,
            _ => settled.map_or(due, |settled| settled.min(due)).max(self.reuse_until),
        }
    }

    pub(super) fn plan(&self, limits: Limits, batch: &mut Batch) {
        for known in &self.changed {
            let origin = Origin::File { name: known.file.name.clone(), line: None };
            let message = "the file changed after it was processed, and its new contents are not loaded: \
                           ALTER PIPELINE ... DROP FILE loads the whole file again";
            batch.change.add_error(ErrorRow::of_source(Some(origin), message.to_owned()));
            batch.change.files.push(known.clone());
        }
        let mut bytes = 0u64;
        for file in self.ready().take(limits.slices) {
            bytes = bytes.saturating_add(file.size);
            if bytes > limits.bytes && batch.slices.len() >= limits.readers {
                break;
            }
            batch.slices.push(Slice::File(FileSlice::whole(file.clone())));
        }
    }

    /// Follows a commit that stored these files.
    pub fn committed(&mut self, files: &[KnownFile]) {
        let names: HashSet<&str> = files.iter().map(|known| known.file.name.as_str()).collect();
        self.pending.retain(|pending| !names.contains(pending.file.name.as_str()));
        self.changed.retain(|known| !names.contains(known.file.name.as_str()));
    }

    pub(super) fn describe(&self, status: &mut PipelineStatus) {
        let files = || self.pending.iter().map(|pending| &pending.file);
        status.lag_files = self.pending.len() as u64;
        status.lag_bytes = files().map(|file| file.size).fold(0, u64::saturating_add);
        status.pending_files = files().take(MAX_LISTED).map(|file| (file.name.clone(), file.size)).collect();
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn listed(name: &str, size: u64, modified: SystemTime) -> ListedFile {
        ListedFile { file: FileVersion { name: name.to_owned(), size, version: String::new() }, modified }
    }

    fn planned(backlog: &mut FileBacklog, state: &State, listing: &[ListedFile]) -> Vec<Slice> {
        backlog.update(listing.to_vec(), state, Some(SystemTime::now()));
        let mut batch = Batch { slices: vec![], change: state.change() };
        backlog.plan(Limits { bytes: 100, readers: 1, slices: 10, offsets: 1 }, &mut batch);
        batch.slices
    }

    #[test]
    fn batches_are_bounded_but_take_a_large_file() {
        for (sizes, count) in [([500, 1, 1], 1), ([50, 50, 1], 2), ([1, 500, 1], 1)] {
            let listing: Vec<_> =
                ["a", "b", "c"].into_iter().zip(sizes).map(|(name, size)| listed(name, size, UNIX_EPOCH)).collect();
            assert_eq!(planned(&mut FileBacklog::new(Mode::Background), &State::default(), &listing).len(), count);
        }
    }

    #[test]
    fn files_settle_whatever_the_clock_of_their_writer() {
        let (mut backlog, state) = (FileBacklog::new(Mode::Background), State::default());
        assert!(planned(&mut backlog, &state, &[listed("a", 1, SystemTime::now() + HOUR)]).is_empty());
        assert!(planned(&mut backlog, &state, &[listed("a", 2, UNIX_EPOCH)]).is_empty());
        backlog.listed_at = Instant::now() + SETTLE;
        assert_eq!(planned(&mut backlog, &state, &[listed("a", 2, SystemTime::now() + HOUR)]).len(), 1);
    }

    #[test]
    fn one_late_file_is_found_among_many() {
        let listing: Vec<_> = (0..100_001).map(|number| listed(&format!("{number:06}"), 1, UNIX_EPOCH)).collect();
        let mut state = State::default();
        for ListedFile { file, .. } in &listing[1..] {
            state.files.insert(
                file.name.clone(),
                KnownFile { file: file.clone(), state: FileState::Loaded, rows: 1, batch: 1, time: 0 },
            );
        }
        assert_eq!(
            planned(&mut FileBacklog::new(Mode::Background), &state, &listing),
            [Slice::File(FileSlice::whole(listing[0].file.clone()))]
        );
    }
}
