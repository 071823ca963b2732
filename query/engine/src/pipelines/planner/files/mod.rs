//! Plans batches of files. Every listed byte is loaded, skipped with a reason, or pending and so part of the lag.
//!
//! A poll establishes the [`identity`] of each file, and then the [`readiness`] of those with unread bytes.

pub(crate) mod edits;
mod identity;
mod kin;
mod readiness;
#[cfg(test)]
mod tests;
mod unreadable;

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use identity::{Survey, Unread, Updates, Verdicts};
use readiness::{Assessor, Pending, Readable};
use stoa_files::Cancel;
use stoa_ingest::internal::{FileSlice, Found, OnReplace, Probe, Slice, SliceProgress, Unlisted};
use stoa_ingest::source::{FileSource, FolderEvents, FolderWatch};
use stoa_ingest::{Error, Result};
use stoa_plan::pipeline::RecordFormat;
use unreadable::Unreadable;

use super::{Batch, Limits, Mode};
use crate::PipelineStatus;
use crate::pipelines::state::{Change, ErrorRow, FileState, KnownFile, ListingStart, Presence, State};
use crate::pipelines::{Pipeline, now};

/// How long a foreground run waits for files that keep changing.
const FOREGROUND_WAIT: Duration = Duration::from_secs(10);
/// A listing is followed by a pause of this many times its duration, which bounds the cost of large folders.
const LISTING_PAUSE: u32 = 4;
/// The longest such pause.
const MAX_LISTING_PAUSE: Duration = Duration::from_secs(10);
/// The most names that a status lists.
const MAX_LISTED: usize = 100_000;
/// An ordered listing includes at least so many processed files, among which it finds late arrivals and appends.
const LOOK_BACK: usize = 100;
/// How long an ordered listing waits for an empty file to be written.
const EMPTY_FILE_WAIT: Duration = Duration::from_hours(24);
const REPLACED: &str = "the file changed after it was processed, and its new contents are not loaded: ALTER PIPELINE ... DROP FILE \
                        loads them, SKIP FILE discards them, and the CONFIG key replaced_files decides for all files";

/// How the records of a format end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    Lines,
    Json,
    Binary,
}

/// The inputs of a poll.
pub(crate) struct Context<'a> {
    source: &'a FileSource,
    state: &'a State,
    cancel: &'a Cancel,
    framing: Framing,
    /// Only later names are listed.
    after: &'a str,
    /// As [`ListingStart::selection`].
    selection: u64,
}

impl<'a> Context<'a> {
    /// One that lists all files.
    pub fn new(pipeline: &Pipeline, source: &'a FileSource, state: &'a State, cancel: &'a Cancel) -> Context<'a> {
        let definition = &pipeline.definition;
        let framing = match definition.format {
            RecordFormat::Csv(_) => Framing::Lines,
            RecordFormat::Json => Framing::Json,
            RecordFormat::Parquet | RecordFormat::Avro { .. } => Framing::Binary,
        };
        let selection = definition.config.0.values().fold(definition.location.clone(), |text, value| text + "\0" + value);
        Context { source, state, cancel, framing, after: "", selection: stoa_columnstore::checksum(selection.as_bytes()) }
    }

    fn probe<'f>(&self, found: &'f Found) -> Probe<'f>
    where
        'a: 'f,
    {
        Probe::new(self.source, found, self.cancel)
    }
}

/// The files of the last listing that need attention.
pub(crate) struct FileBacklog {
    mode: Mode,
    pending: BTreeMap<String, Pending>,
    /// Every change that stores a file must include these, because the file may have taken the name of another.
    updates: Updates,
    /// Warnings about pending files that are gone. Another listing would not find them again.
    vanished: Vec<ErrorRow>,
    /// A later start of the ordered listing, and whether that is worth a commit.
    listing_start: Option<(ListingStart, bool)>,
    stops_on_replace: bool,
    unreadable: Unreadable,
    unlisted: Vec<Unlisted>,
    verdicts: Verdicts,
    watch: FolderWatch,
    /// In the foreground, the time of the first listing, and those of its files that were not read yet.
    run: Option<(Instant, HashSet<String>)>,
    /// When the last listing began.
    listed_at: Instant,
    /// The end of the pause after it.
    reuse_until: Instant,
}

impl FileBacklog {
    pub(super) fn new(mode: Mode) -> FileBacklog {
        let now = Instant::now();
        FileBacklog {
            mode,
            pending: BTreeMap::new(),
            updates: Updates::default(),
            vanished: vec![],
            listing_start: None,
            stops_on_replace: false,
            unreadable: Unreadable::default(),
            unlisted: vec![],
            verdicts: Verdicts::new(),
            watch: FolderWatch::default(),
            run: None,
            listed_at: now,
            reuse_until: now,
        }
    }

    /// Makes the next poll list the source. Required whenever the state changes other than by [`FileBacklog::committed`].
    pub fn invalidate(&mut self) {
        self.reuse_until = self.listed_at;
    }

    /// Follows a change of the state by another transaction, which may have loaded any pending file.
    pub fn reset(&mut self) {
        self.invalidate();
        self.pending.clear();
    }

    pub(super) fn poll(&mut self, mut cx: Context<'_>) -> Result<()> {
        let (began, clock, policy) = (Instant::now(), SystemTime::now(), cx.source.policy());
        if began < self.reuse_until && self.has_backlog() {
            return Ok(());
        }
        if let Some(start) = cx.state.totals.listing.as_ref().filter(|start| policy.is_ordered && start.selection == cx.selection)
        {
            cx.after = &start.after;
        }
        let Survey { listing, unlisted, unread, updates } = identity::survey(&cx, &mut self.verdicts)?;
        self.unlisted = unlisted;
        let pause = (began.elapsed() * LISTING_PAUSE).min(MAX_LISTING_PAUSE);
        (self.listed_at, self.updates, self.stops_on_replace) = (began, updates, policy.on_replace == OnReplace::Stop);
        self.follow_run(&unread);
        let (mut before, mut assessor) = (std::mem::take(&mut self.pending), Assessor::new(&cx, self.mode, began, clock));
        self.note_vanished(&cx, &before, &listing)?;
        let mut failed = vec![];
        for mut unread in unread {
            failed.extend(unread.error.take().map(|error| (unread.found.clone(), error)));
            if unread.known.state == FileState::Changed && policy.on_replace == OnReplace::Load {
                (unread.known, unread.is_new) = (KnownFile::new(&unread.found), true);
            }
            let name = unread.found.file.name.clone();
            self.pending.insert(name.clone(), assessor.observe(unread, before.remove(&name)));
        }
        self.unreadable.review(&cx, &|name| Some(&self.pending.get(name)?.found))?;
        failed.into_iter().try_for_each(|(found, error)| self.unreadable.add(&found, error))?;
        self.assess(&cx, &mut assessor)?;
        if self.mode == Mode::Foreground {
            self.run.get_or_insert_with(|| (began, self.pending.keys().cloned().collect()));
        }
        // An ordered listing would never return to a folder that it has passed.
        self.listing_start = (policy.is_ordered && self.unlisted.is_empty()).then(|| self.later_start(&cx, &listing)).flatten();
        self.reuse_until = Instant::now() + pause;
        Ok(())
    }

    /// Keeps the files of a foreground run in it when they are renamed.
    fn follow_run(&mut self, unread: &[Unread]) {
        let Some((_, names)) = &mut self.run else { return };
        let own = HashSet::<_>::from_iter(names.iter().filter_map(|name| Some(self.pending.get(name)?.found.id)));
        let kept = unread.iter().map(|unread| &unread.found).filter(|found| found.id.inode.is_some() && own.contains(&found.id));
        names.extend(kept.map(|found| found.file.name.clone()));
    }

    /// Reports the new files that were removed before they could be read.
    fn note_vanished(&mut self, cx: &Context<'_>, before: &BTreeMap<String, Pending>, listing: &[Found]) -> Result<()> {
        let at = |name: &str| listing.binary_search_by(|found| found.file.name.as_str().cmp(name));
        let is_missing = |old: &&Pending| {
            old.is_new
                && old.known.track().presence == Presence::Listed
                && !self.unlisted.iter().any(|folder| folder.contains(old.name()))
                && !at(old.name()).is_ok_and(|at| listing[at].id == old.found.id)
        };
        let mut missing = Vec::from_iter(before.values().filter(is_missing).map(|old| &old.known));
        if self.mode == Mode::Inspect || !identity::retain_lost(&mut missing, listing) {
            return Ok(());
        }
        identity::retain_lost(&mut missing, &cx.source.find_readable(cx.after, cx.cancel)?.0);
        self.vanished.extend(missing.iter().map(|old| identity::vanished(&old.file.name, old.file.size)));
        Ok(())
    }

    fn assess(&mut self, cx: &Context<'_>, assessor: &mut Assessor<'_>) -> Result<()> {
        let events = self.events(cx.source);
        for pending in self.pending.values_mut() {
            let is_replacement = pending.known.state == FileState::Changed;
            if self.unreadable.contains(pending.name()) || is_replacement && !pending.is_new {
                pending.readable = Readable::Nothing;
            } else if let Err(error) = assessor.assess(pending, &events) {
                self.unreadable.add(&pending.found, error)?;
            } else if is_replacement && pending.readable != Readable::Nothing {
                pending.known.track_mut().position.prefix = identity::fingerprint(cx, &pending.found)?;
                self.updates.put(pending.known.clone());
                self.updates.warnings.push(ErrorRow::of_file(pending.name(), REPLACED.to_owned()));
            }
        }
        Ok(())
    }

    fn events(&mut self, source: &FileSource) -> FolderEvents {
        let unsettled = self.pending.values().filter(|pending| pending.settles_at > self.listed_at);
        let mut folders = HashSet::from_iter(unsettled.filter_map(|pending| Path::new(pending.name()).parent()));
        match source.root() {
            Some(root) if self.mode == Mode::Background || !folders.is_empty() => folders.insert(root),
            _ => return FolderEvents::default(),
        };
        self.watch.poll(&folders)
    }

    fn later_start(&self, cx: &Context<'_>, listing: &[Found]) -> Option<(ListingStart, bool)> {
        let is_unwritten = |found: &Found| {
            found.file.size == 0
                && !cx.source.policy().takes_empty_files
                && !found.touched.elapsed().is_ok_and(|age| age > EMPTY_FILE_WAIT)
        };
        let processed =
            listing.iter().take_while(|found| !self.pending.contains_key(&found.file.name) && !is_unwritten(found)).count();
        let last = processed.checked_sub(LOOK_BACK + 1)?;
        Some((ListingStart { selection: cx.selection, after: listing[last].file.name.clone() }, last >= LOOK_BACK))
    }

    /// The pending files that this run may load.
    fn own(&self) -> impl Iterator<Item = &Pending> + Clone {
        self.pending.values().filter(|pending| self.run.as_ref().is_none_or(|(_, names)| names.contains(pending.name())))
    }

    /// The rest of a rotated file precedes the file that took its name.
    fn ready(&self) -> impl Iterator<Item = &Pending> {
        let may_load = !self.is_waiting();
        let ready = self
            .own()
            .filter(move |file| may_load && file.readable != Readable::Nothing && file.known.state != FileState::Changed);
        ready.clone().filter(|pending| !pending.is_new).chain(ready.filter(|pending| pending.is_new))
    }

    /// The times at which files will have settled. A log that keeps growing never does.
    fn settling(&self) -> impl Iterator<Item = Instant> {
        let files = self.own().filter(|pending| pending.is_new || !pending.is_changing);
        files.map(|pending| pending.settles_at).filter(|time| *time > self.listed_at)
    }

    /// The files that were left out, or whose last record was, because they may still be growing.
    pub fn incomplete(&self) -> impl Iterator<Item = &str> {
        let is_incomplete = |pending: &&Pending| pending.readable != Readable::All && pending.known.state != FileState::Changed;
        self.pending.values().filter(is_incomplete).map(Pending::name).filter(|name| !self.unreadable.contains(name))
    }

    /// The errors of the files and folders that are set aside.
    pub fn unreadable(&self) -> impl Iterator<Item = &Error> {
        self.unreadable.errors().chain(self.unlisted.iter().map(|folder| &folder.error))
    }

    /// A foreground run lets all its files settle first, so that it loads them in name order.
    pub fn is_waiting(&self) -> bool {
        self.run.as_ref().is_some_and(|(first, _)| self.listed_at < *first + FOREGROUND_WAIT) && self.settling().next().is_some()
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.ready().next().is_some()
    }

    pub(super) fn next_poll(&self, due: Instant) -> Instant {
        match self.settling().max() {
            Some(settled) if self.mode == Mode::Foreground => settled,
            settled => settled.map_or(due, |settled| settled.min(due)).max(self.reuse_until),
        }
    }

    /// Adds what the last poll found out.
    pub fn add_findings(&self, change: &mut Change) {
        self.updates.add_to(change);
        self.vanished.iter().for_each(|warning| change.add_error(warning.clone()));
        self.unreadable.report(change);
        self.unlisted
            .iter()
            .for_each(|folder| change.add_notice(&format!("{}; its files load once it can be read", folder.error)));
        if let Some((start, is_far)) = &self.listing_start {
            (change.totals.listing, change.moves_listing) = (Some(start.clone()), *is_far);
        }
    }

    pub(super) fn plan(&self, limits: Limits, batch: &mut Batch) -> Result<()> {
        let is_replacement =
            |file: &&Pending| file.known.state == FileState::Changed && (!file.is_new || file.readable != Readable::Nothing);
        if self.stops_on_replace
            && let Some(file) = self.pending.values().find(is_replacement)
        {
            return Err(Error::Invalid(format!("file '{}': {REPLACED}", file.name())));
        }
        self.add_findings(&mut batch.change);
        let mut bytes = 0u64;
        for pending in self.ready().take(limits.slices) {
            bytes = bytes.saturating_add(pending.bytes());
            if bytes > limits.bytes && batch.slices.len() >= limits.readers {
                break;
            }
            batch.slices.push(Slice::File(pending.slice()));
        }
        Ok(())
    }

    /// Records how far a slice was read. Returns whether that is progress.
    pub(super) fn advance(&self, slice: &FileSlice, read: &SliceProgress, change: &mut Change) -> bool {
        let Some((end, Pending { known, .. })) = read.end.zip(self.pending.get(&slice.file.name)) else { return false };
        if !slice.is_complete && end.resume == slice.start.resume && known.file == slice.file {
            return false;
        }
        let (file, rows) = (slice.file.clone(), known.rows + read.rows);
        let mut known =
            KnownFile { file, state: FileState::Loaded, rows, batch: change.batch(), time: now(), track: known.track };
        let track = known.track_mut();
        track.position = end;
        track.is_log |= !slice.is_complete || slice.start.prefix.bytes > 0;
        change.put_file(known);
        true
    }

    /// Skips the slice of a file that cannot be decoded. It is read again if the file changes.
    pub fn reject(&self, name: &str, change: &mut Change) {
        if let Some(Pending { found, known, .. }) = self.pending.get(name) {
            let (file, batch) = (found.file.clone(), change.batch());
            change.put_file(KnownFile { file, state: FileState::Skipped, batch, time: now(), ..known.clone() });
        }
    }

    /// Follows the failure of a batch.
    pub fn note_failure(&mut self, error: &Error, slices: &[Slice]) {
        self.unreadable.note_failure(error, names(slices).filter_map(|name| Some(self.pending.get(name)?.found.clone())));
    }

    /// Follows a batch that read these slices, and whose change has committed or is empty.
    pub fn committed(&mut self, slices: &[Slice], change: &Change) {
        (self.updates, self.vanished, self.listing_start) = Default::default();
        self.unreadable.committed();
        for name in names(slices) {
            self.run.iter_mut().for_each(|(_, names)| _ = names.remove(name));
            if let Some(pending) = self.pending.get_mut(name) {
                (pending.readable, pending.is_drained) = (Readable::Nothing, true);
            }
        }
        for (name, known) in &change.files {
            let Some(pending) = self.pending.get_mut(name).filter(|file| file.found.file == known.file && !known.is_gone())
            else {
                continue;
            };
            (pending.known, pending.is_new) = (known.clone(), false);
            if pending.bytes() == 0 {
                self.pending.remove(name);
            }
        }
    }

    pub(super) fn describe(&self, status: &mut PipelineStatus) {
        let files = self.pending.values().map(|pending| &pending.found.file);
        status.lag_files = self.pending.len() as u64;
        status.lag_bytes = self.pending.values().map(Pending::bytes).fold(0, u64::saturating_add);
        status.pending_files = files.take(MAX_LISTED).map(|file| (file.name.clone(), file.size)).collect();
    }
}

/// The names of the files among some slices.
fn names(slices: &[Slice]) -> impl Iterator<Item = &str> {
    slices.iter().filter_map(|slice| if let Slice::File(slice) = slice { Some(slice.file.name.as_str()) } else { None })
}
